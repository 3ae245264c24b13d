// The list of topics. Each node sorts and filters its own table, and this module merges their pages.

/** @import { Answered, Content, Context, LostTopic, Page, Parameters, Reply, TableOptions, Topic } from './types.js' */
/** @import { Sort } from './table.js' */
import { optional } from './api.js';
import { agreement, answered, notCompared, variants } from './compare.js';
import { badge, block, element, heading, joined, paragraph } from './dom.js';
import { number } from './format.js';
import { brokerLink, markedBrokerLink, marksIn, topicLink } from './marks.js';
import { natural } from './order.js';
import { PAGE_ITEMS, cursorRange, offsetOf, offsetRange, paged } from './paging.js';
import { FIRST_PAGE, checkbox, filters, href, isSet } from './place.js';
import { sortOf, table } from './table.js';

/** @typedef {Topic & { groups: Answered<Page<Topic>>[][] }} Row */

/** Each is hidden until the user ticks its box or searches. `hide` is the API's parameter. */
const CLASSES = [
  { name: 'showSystem', hide: 'hideSystem', label: 'Show system topics' },
  { name: 'showRetry', hide: 'hideRetry', label: 'Show retry topics' },
];

/** @type {(topic: Topic) => Content} */
function state({ writable, class: kind }) {
  // Some system topics are never writable.
  return writable ? 'writable' : badge(kind === 'system' ? 'plain' : 'bad', 'not writable');
}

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
    { head: 'Write queues', id: 'writeQueues', by: (topic) => topic.writeQueues, cell: (topic) => number(topic.writeQueues) },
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

/** @type {(context: Context, sort: Sort) => Promise<Reply<Page<Topic>>[]>} */
function fetchPages(context, sort) {
  const { api, query } = context;
  /** @type {Parameters} */
  const chosen = { search: query.search, after: query.after, broker: query.broker, unwritable: isSet(context, 'unwritable') || undefined };
  const hidden = Object.fromEntries(CLASSES.map(({ name, hide }) => [hide, !query.search && !isSet(context, name)]));
  const afterValue = Number.isSafeInteger(Number(query.afterValue)) ? Number(query.afterValue) : undefined;
  const order = { sort: sort.id, descending: sort.descending, afterValue };
  return api('cluster/topics', { ...chosen, ...hidden, ...order });
}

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
  const page = await optional(context.api('topics/lost', { search, broker, offset: offsetOf(context, LOST.prefix) }));
  return !(page instanceof Error) && page.total > 0 && [
    heading('Without a route'),
    paged(context, offsetRange(page, LOST.prefix), table(context, page.items.slice(0, PAGE_ITEMS), LOST)),
    heading('With a route'),
  ];
}

/** @type {(context: Context) => Promise<Content>} */
export async function topicsView(context) {
  const sort = sortOf(context, TABLE);
  const [replies, lost] = await Promise.all([fetchPages(context, sort), lostTopics(context)]);
  const merged = merge(replies, comparator(sort));
  const rows = merged.slice(0, PAGE_ITEMS);
  const pages = answered(replies).map(({ answer }) => answer);
  const offset = Math.max(0, ...pages.map((page) => page.offset));
  const total = offset + Math.max(merged.length, ...pages.map((page) => page.total - page.offset));
  const last = rows.at(-1);
  const next = { after: last?.name, afterValue: (last && sortValue(sort, last)) || undefined };
  return [
    notCompared(replies),
    block(await brokerFilter(context)),
    block(lost),
    filters('Filters', checkbox(context, 'Only not writable', 'unwritable'),
      !context.query.search && CLASSES.map(({ name, label }) => checkbox(context, label, name))),
    paged(context, cursorRange({ total, offset, count: rows.length }, next), table(context, rows, TABLE)),
  ];
}
