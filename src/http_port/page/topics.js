// The list of topics. Each node sorts and filters its own table, and this module merges their pages.

/** @import { Answered, Content, Context, LostTopic, Page, Parameters, Reply, TableOptions, Topic } from './types.js' */
/** @import { Sort } from './table.js' */
import { optional } from './api.js';
import { agreement, answered, notCompared, variants } from './compare.js';
import { badge, block, element, heading, joined, notice, paragraph } from './dom.js';
import { number } from './format.js';
import { brokerLink, markedBrokerLink, marksIn, silentMasters, topicLink } from './marks.js';
import { natural } from './order.js';
import { PAGE_ITEMS, cursorRange, fetchPage, offsetRange, paged } from './paging.js';
import { FIRST_PAGE, checkbox, filters, href, isSet } from './place.js';
import { sortOf, table } from './table.js';

/** @typedef {Topic & { groups: Answered<Page<Topic>>[][], isSilent?: boolean }} Row */
/** @typedef {{ after?: string, afterValue?: number, backward?: true }} Cursor The page after a topic, or before it. */

/** Each is hidden until the user ticks its box or searches. `hide` is the API's parameter. */
const CLASSES = [
  { name: 'showSystem', hide: 'hideSystem', label: 'Show system topics' },
  { name: 'showRetry', hide: 'hideRetry', label: 'Show retry topics' },
];

/** @type {(topic: Row) => Content} */
function state({ writable, class: kind, isSilent }) {
  if (writable && isSilent) return badge('bad', 'sends may fail');
  // Some system topics are never writable.
  return writable ? 'writable' : badge(kind === 'system' ? 'plain' : 'bad', 'not writable');
}

/** @type {(topic: Topic) => Content} */
const writeQueues = ({ openWriteQueues: open, writeQueues: all }) => [open < all && `${number(open)} of `, number(all)];

/** @type {TableOptions<Row>} The IDs are the API's values of `sort`. */
const TABLE = {
  label: 'Topics',
  sort: 'writable',
  columns: [
    {
      head: 'Topic', id: 'name',
      cell: (topic) => joined([topicLink(topic.name), topic.class !== 'user' && badge('plain', topic.class)], ' '),
    },
    { head: 'State', id: 'writable', layout: 'headline', by: (topic) => Number(topic.writable), cell: state },
    { head: 'Broker names', id: 'brokerNames', by: (topic) => topic.brokerNames, cell: (topic) => number(topic.brokerNames) },
    { head: 'Read queues', id: 'readQueues', by: (topic) => topic.readQueues, cell: (topic) => number(topic.readQueues) },
    { head: 'Write queues', id: 'writeQueues', by: (topic) => topic.writeQueues, cell: writeQueues },
    { head: 'Route', layout: 'bare', cell: (topic) => agreement(topic.groups) },
  ],
};

/** @type {TableOptions<LostTopic>} */
const LOST = {
  label: 'Topics without a route',
  prefix: 'lost-',
  columns: [
    { head: 'Topic', cell: (topic) => topicLink(topic.name) },
    { head: 'Lost with', cell: (topic) => joined(topic.brokers.map(brokerLink), ', ') },
  ],
};

/** @type {(sort: Sort, topic: Row) => number} */
const sortValue = (sort, topic) => Number(TABLE.columns.find(({ id }) => id === sort.id)?.by?.(topic) ?? 0);

/** @type {(sort: Sort) => (a: Row, b: Row) => number} */
function comparator(sort) {
  const direction = sort.descending ? -1 : 1;
  if (sort.id === 'name') return (a, b) => direction * natural(a.name, b.name);
  return (a, b) => direction * (sortValue(sort, a) - sortValue(sort, b)) || natural(a.name, b.name);
}

/** @type {(context: Context, sort: Sort, cursor: Cursor) => Promise<Reply<Page<Topic>>[]>} */
function fetchPages(context, sort, cursor) {
  const { api, query } = context;
  /** @type {Parameters} */
  const chosen = { search: query.search, broker: query.broker, unwritable: isSet(context, 'unwritable') || undefined };
  const hidden = Object.fromEntries(CLASSES.map(({ name, hide }) => [hide, !query.search && !isSet(context, name)]));
  return api('cluster/topics', { ...chosen, ...hidden, ...cursor, sort: sort.id, descending: sort.descending });
}

/** @type {(context: Context) => Cursor} */
const cursorOf = (context) => ({
  after: context.query.after,
  afterValue: Number.isSafeInteger(Number(context.query.afterValue)) ? Number(context.query.afterValue) : undefined,
  backward: isSet(context, 'backward') || undefined,
});

/**
 * If a node has one of the first topics of all pages together, it has that topic on its own page.
 * @type {(replies: Reply<Page<Topic>>[], compare: (a: Row, b: Row) => number) => Row[]}
 */
function merge(replies, compare) {
  /** @type {Row[]} */
  const all = answered(replies).flatMap(({ answer }) => answer.items.map((topic) => ({ ...topic, groups: [] })));
  return [...Map.groupBy(all.sort(compare), (topic) => topic.name)].map(([name, copies]) => ({
    ...copies[0],
    groups: variants(replies, (page) => page.items.find((topic) => topic.name === name)?.routeDigest),
  }));
}

/** @type {(context: Context) => Promise<Content>} */
async function brokerFilter(context) {
  const { broker } = context.query;
  if (broker === undefined) return null;
  return paragraph(
    'Topics on ', markedBrokerLink(broker, marksIn(await context.marked)(broker)), '. ',
    element('a', { href: href(context, { ...FIRST_PAGE, broker: undefined }) }, 'Show all'));
}

/** @type {(context: Context) => Promise<Content>} */
async function lostTopics(context) {
  const { search, broker } = context.query;
  const page = await optional(fetchPage(context, (offset) => context.api('topics/lost', { search, broker, offset }), LOST.prefix));
  return !(page instanceof Error) && (page.total > 0 || page.incomplete) && [
    heading('Without a route'),
    page.incomplete && notice('warn', 'More topics may have lost their route than this node remembers, as after its restart. ',
      'Ask a node that ran when the broker was lost.'),
    page.total > 0 && paged(context, offsetRange(page, LOST.prefix), table(context, page.items.slice(0, PAGE_ITEMS), LOST)),
    heading('With a route'),
  ];
}

/**
 * Fetches and merges the nodes' pages. A cursor beyond an end of the list selects the page at that end.
 * @type {(context: Context, sort: Sort, cursor: Cursor) =>
 *   Promise<{ replies: Reply<Page<Topic>>[], rows: Row[], offset: number, total: number }>}
 */
async function fetchRows(context, sort, cursor) {
  const replies = await fetchPages(context, sort, cursor);
  const merged = merge(replies, comparator(sort));
  if (merged.length === 0 && cursor.after !== undefined) return fetchRows(context, sort, cursor.backward ? {} : { backward: true });
  const pages = answered(replies).map(({ answer }) => answer);
  const most = (/** @type {(page: Page<Topic>) => number} */ value) => Math.max(0, ...pages.map(value));
  if (cursor.backward) {
    const rows = merged.slice(-PAGE_ITEMS);
    const end = Math.max(merged.length, most((page) => page.offset + page.items.length));
    return { replies, rows, offset: end - rows.length, total: end + most((page) => page.total - page.offset - page.items.length) };
  }
  const offset = most((page) => page.offset);
  const total = offset + Math.max(merged.length, most((page) => page.total - page.offset));
  return { replies, rows: merged.slice(0, PAGE_ITEMS), offset, total };
}

/** @type {(context: Context) => Promise<Content>} */
export async function topicsView(context) {
  const sort = sortOf(context, TABLE);
  const [{ replies, rows, offset, total }, lost] = await Promise.all([fetchRows(context, sort, cursorOf(context)), lostTopics(context)]);
  /** @type {(row: Row | undefined, backward?: true) => Cursor} */
  const beside = (row, backward) => ({ after: row?.name, afterValue: (row && sortValue(sort, row)) || undefined, backward });
  const range = cursorRange({ total, offset, count: rows.length }, beside(rows[0], true), beside(rows.at(-1)));
  const silent = silentMasters(await context.marked);
  for (const row of rows) row.isSilent = row.firstWritableOn?.length > 0 && row.firstWritableOn.every((name) => silent.has(name));
  return [
    notCompared(replies),
    block(await brokerFilter(context)),
    block(lost),
    filters('Filters', checkbox(context, 'Only not writable', 'unwritable'),
      !context.query.search && CLASSES.map(({ name, label }) => checkbox(context, label, name))),
    paged(context, range, table(context, rows, TABLE)),
  ];
}
