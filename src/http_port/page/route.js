// One topic: its route on each node, its clients and its history.

/** @import { Answered, Column, Content, Context, History, Place, Route, RouteAnswer, RouteBroker, RouteQueues } from './types.js' */
import { optional } from './api.js';
import { topicClients } from './clients.js';
import { agreement, named, notCompared, variants } from './compare.js';
import { badge, block, code, element, heading, joined, notice, paragraph, quiet, whole } from './dom.js';
import { counted, distinct, firstOf, number, role } from './format.js';
import { brokerLink, markBadges, markedBrokerLink, marksIn, silentMasters, urgency } from './marks.js';
import { matching, sortedTable } from './table.js';
import { fetchHistory, subjectHistory } from './timeline.js';
import { unlistedNotices } from './verdict.js';

const PERM_READ = 4;
const LISTED_NAMES_MAX = 5;

/** @typedef {Partial<RouteBroker> & Pick<RouteBroker, 'brokerAddrs'> & RouteQueues} Registered */
/** @typedef {Registered & { acceptsWrites: boolean }} Row */
/** @typedef {Row & { marks: string[], differs: boolean, isUnlisted: boolean, isHealthKnown: boolean, isSilent: boolean }} MarkedRow */

/** @type {(route: Route) => Registered[]} */
function rowsOf(route) {
  const brokers = new Map(route?.brokerDatas.map((broker) => [broker.brokerName, broker]));
  return route?.queueDatas.map((queues) => ({ brokerAddrs: {}, ...brokers.get(queues.brokerName), ...queues })) ?? [];
}

/** @type {(row: Registered) => boolean} */
const hasMaster = (row) => '0' in row.brokerAddrs;

/** @type {(row: Row) => string} */
function access({ perm, acceptsWrites }) {
  if ((perm & PERM_READ) !== 0) return acceptsWrites ? 'read and write' : 'read only';
  return acceptsWrites ? 'write only' : 'no access';
}

/** @type {(row: MarkedRow) => Content} */
function state({ differs, marks, isUnlisted, isHealthKnown }) {
  if (!differs && marks.length === 0 && !isUnlisted) return isHealthKnown ? 'ok' : 'unknown';
  return joined([differs && badge('warn', 'differs'), markBadges(marks), isUnlisted && badge('warn', 'not listed')], ' ');
}

/** @type {Column<MarkedRow>[]} */
const COLUMNS = [
  { head: 'Broker name', id: 'name', by: (row) => row.brokerName, cell: (row) => brokerLink(row.brokerName) },
  {
    head: 'State', id: 'state', layout: 'headline',
    by: (row) => (row.differs ? -Infinity : urgency(row.marks) - (row.isUnlisted ? 0.5 : 0)),
    cell: state,
  },
  { head: 'Access', id: 'access', layout: 'headline', by: access, cell: (row) => whole(access(row)) },
  { head: 'Read queues', id: 'readQueues', by: (row) => row.readQueueNums, cell: (row) => row.readQueueNums },
  { head: 'Write queues', id: 'writeQueues', by: (row) => row.writeQueueNums, cell: (row) => row.writeQueueNums },
  { head: 'Cluster', id: 'cluster', by: (row) => row.cluster, cell: (row) => row.cluster },
  {
    head: 'Addresses', id: 'address', layout: 'bare',
    by: (row) => Object.values(row.brokerAddrs)[0],
    cell: (row) => Object.entries(row.brokerAddrs).map(([id, address]) => block(`${distinct(address)} (${role(id)})`)),
  },
];

/** @type {(rows: MarkedRow[], writable: boolean) => Element} */
function writability(rows, writable) {
  const accepting = rows.filter((row) => row.acceptsWrites);
  const alone = accepting.filter((row) => row.marks.includes('single-copy')).length;
  const silent = accepting.filter((row) => row.isSilent).length;
  if (writable && silent === accepting.length && silent > 0) {
    return notice('bad', element('strong', {}, 'Sends may fail: '), 'no master that producers are sent to is known to answer.');
  }
  if (writable) {
    return paragraph(
      `Producers can send to ${number(accepting.length)} of ${counted(rows.length, 'broker name')}.`,
      silent > 0 && ` Sends may fail at ${number(silent)} whose master is not known to answer.`,
      alone > 0 && ` Sends may be refused by ${number(alone)} with one copy left.`);
  }
  return notice('bad', element('strong', {}, 'Not writable: '), 'producers have no queue to send to.');
}

/** @type {(place: Place, nodes: Answered<RouteAnswer>[], mark: (row: Registered) => Omit<MarkedRow, 'acceptsWrites'>) => Element} */
function routeOn(place, nodes, mark) {
  const { route, revision, writable, orderEntry } = nodes[0].answer;
  const title = heading(`On ${named(nodes)}, revision ${revision ?? 0}`);
  if (!route) return block(title, paragraph('No route.'));
  const writableOn = new Set(nodes[0].answer.writableOn);
  const rows = rowsOf(route).map((row) => ({ ...mark(row), acceptsWrites: writableOn.has(row.brokerName) }));
  const found = matching(place, rows, COLUMNS);
  return block(
    title,
    block(!(writable && orderEntry?.problem) && writability(rows, writable)),
    block(orderEntry?.problem && notice('bad', element('span', { class: 'sentence' }, `${orderEntry.problem}.`))),
    block(orderEntry && paragraph('Producers take their queues from the order entry ', code(orderEntry.value), '.')),
    sortedTable(place, found, { label: `Route on ${named(nodes)}`, columns: COLUMNS, sort: 'state' }),
    element('details', {},
      element('summary', {}, 'Raw response'),
      element('pre', { tabindex: 0 }, JSON.stringify(route, null, 2))));
}

/**
 * A lost broker name has left the route, so only the history connects it to the topic.
 * @type {(history: History | Error) => Content}
 */
function lostBrokers(history) {
  const lost = history instanceof Error ? [] : (history.marked ?? []).filter(({ marks }) => marks.includes('lost'));
  const links = lost.slice(0, LISTED_NAMES_MAX).map(({ broker }) => markedBrokerLink(broker, ['lost']));
  return lost.length > 0 && notice('bad', 'No longer in this route: ', firstOf(links, lost.length));
}

/** @type {(context: Context) => Promise<Content>} */
export async function routeView(context) {
  const { topic = '' } = context.query;
  const [replies, history, fleet, hosts, clients] = await Promise.all([
    context.api('cluster/route', { topic }),
    fetchHistory(context, topic),
    context.marked,
    // The whole fleet's findings name only the first topics of each master.
    optional(context.api('fleet', { marked: true, stale: true, topic })),
    topicClients(context, topic),
  ]);
  const unlisted = hosts instanceof Error ? [] : hosts.unlisted ?? [];
  const groups = variants(replies, (answer) => JSON.stringify(answer.route));
  const rowSets = groups.map(([{ answer }]) => new Set(rowsOf(answer.route).map((row) => JSON.stringify(row))));
  const [marksOf, silent] = [marksIn(fleet), silentMasters(fleet)];
  /** @type {(row: Registered) => Omit<MarkedRow, 'acceptsWrites'>} */
  const mark = (row) => ({
    ...row,
    // The route may come from another node than the marks.
    marks: [...new Set([...marksOf(row.brokerName), ...(hasMaster(row) ? [] : ['no-master'])])],
    differs: !rowSets.every((rows) => rows.has(JSON.stringify(row))),
    isUnlisted: hasMaster(row) && unlisted.some(({ broker }) => broker === row.brokerName),
    isSilent: silent.has(row.brokerName),
    isHealthKnown: fleet !== null && !(hosts instanceof Error),
  });
  return [
    notCompared(replies),
    groups.length > 0 ? paragraph(agreement(groups)) : quiet('No node responded.'),
    block(lostBrokers(history)),
    unlistedNotices(unlisted),
    block(groups.map((nodes) => routeOn(context, nodes, mark))),
    clients,
    subjectHistory(context, history, fleet),
  ];
}
