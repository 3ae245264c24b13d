// The history as a timeline: the whole of it, or that of one name.

/** @import { Change, Content, Context, Fleet, History, Place } from './types.js' */
import { optional } from './api.js';
import { badge, block, element, heading, quiet } from './dom.js';
import { counted, timeParts } from './format.js';
import { brokerLink, markBadges, marksIn, topicLink } from './marks.js';
import { PAGE_ITEMS, fetchPage, offsetRange, pageOf, paged } from './paging.js';
import { checkbox, filters, valuesOf } from './place.js';

const SUBJECT_RECORDS_MAX = 100;
const SUBJECT_PAGE_ITEMS = 10;

const SECTIONS = new Map([
  ['cluster', 'Cluster'],
  ['admin', 'Admin'],
  ['removals', 'Removals'],
  ['brokers', 'Brokers'],
  ['topics', 'Topics'],
  ['kv', 'KV'],
]);

/**
 * Returns the index of a name as a whole word, or -1.
 * @type {(text: string, name: string) => number}
 */
function indexOfWord(text, name) {
  for (let index = text.indexOf(name); index >= 0; index = text.indexOf(name, index + 1)) {
    if ((text[index - 1] ?? ' ') === ' ' && ' :,'.includes(text[index + name.length] ?? ' ')) return index;
  }
  return -1;
}

/**
 * Links the names in a record's sentence. A sentence names its topic before its broker.
 * @type {(record: Change) => Content}
 */
function sentence({ what, topic, broker }) {
  /** @type {Content[]} */
  const parts = [];
  let rest = what;
  for (const { name, toLink } of [{ name: topic, toLink: topicLink }, { name: broker, toLink: brokerLink }]) {
    const index = name ? indexOfWord(rest, name) : -1;
    if (!name || index < 0) continue;
    parts.push(rest.slice(0, index), toLink(name));
    rest = rest.slice(index + name.length);
  }
  return [parts, rest];
}

/** @type {(record: Change, marks: string[]) => Element} */
function entry(record, marks) {
  const { section, peer, node, revision } = record;
  const isProminent = section === 'cluster' || section === 'admin';
  return element('li', { class: isProminent && 'prominent' },
    element('div', { class: 'when' },
      timeParts(record.unixMs).clock, ' ',
      section && badge(isProminent ? 'info' : 'plain', SECTIONS.get(section) ?? section)),
    block(
      block(sentence(record)),
      quiet(
        `Revision ${revision}, ${peer ? `${peer} at ` : ''}node ${node}`,
        marks.length > 0 && ['. Now: ', markBadges(marks)])));
}

/**
 * Shows records under their days. `fleet` supplies the current marks of the broker names.
 * @type {(records: Change[], fleet: Fleet | null) => Content}
 */
export function timeline(records, fleet) {
  if (records.length === 0) return quiet('No records.');
  const marksOf = marksIn(fleet);
  // The nodes' clocks differ, so a day may recur. The order of the revisions takes precedence.
  /** @type {{ day: string, entries: Element[] }[]} */
  const days = [];
  for (const record of records) {
    const { day, zone } = timeParts(record.unixMs);
    const label = zone ? `${day} (${zone})` : day;
    if (days.at(-1)?.day !== label) days.push({ day: label, entries: [] });
    days[days.length - 1].entries.push(entry(record, record.broker ? marksOf(record.broker) : []));
  }
  return element('div', { class: 'timeline' },
    days.map(({ day, entries }) => [element('div', { class: 'day' }, day), element('ol', { 'aria-label': day }, entries)]));
}

/**
 * A node that is not ready refuses this request. The rest of a view is most useful just then.
 * @type {(context: Context, about: string) => Promise<History | Error>}
 */
export const fetchHistory = ({ api }, about) => optional(api('history', { about, limit: SUBJECT_RECORDS_MAX }));

/**
 * Shows the history of a topic or broker name.
 * @type {(place: Place, history: History | Error, fleet: Fleet | null) => Element}
 */
export function subjectHistory(place, history, fleet) {
  if (history instanceof Error) return block(heading('History'), quiet(`Unavailable: ${history.message}`));
  const { items, range } = pageOf(place, history.records.toReversed(), 'history-', SUBJECT_PAGE_ITEMS);
  return block(
    heading('History'),
    items.length > 0 ? paged(place, range, timeline(items, fleet)) : quiet('No records.'),
    history.leftOut > 0 && quiet(`${counted(history.leftOut, 'older record')} not shown.`));
}

/** @type {(context: Context) => Promise<Content>} */
export async function historyView(context) {
  const { api, query } = context;
  const sections = valuesOf(context, 'sections').filter((section) => SECTIONS.has(section)).join() || undefined;
  const page = await fetchPage(context, (offset) => api('changes', { search: query.search, offset, sections }));
  const records = page.items.slice(0, PAGE_ITEMS);
  return [
    filters('Sections', quiet('Only:'), [...SECTIONS].map(([id, label]) => checkbox(context, label, 'sections', id))),
    paged(context, offsetRange(page), records.length > 0 && timeline(records, await context.marked)),
  ];
}
