// The nameserver cluster itself: the overview of its nodes, and its members.

/** @import { Alert, Cluster, ClusterNode, Column, Content, Context, Member, Status, TableOptions } from './types.js' */
import { optional } from './api.js';
import { trafficCharts } from './charts.js';
import { badge, block, code, element, figures, heading, message, notice, paragraph, quiet, whole } from './dom.js';
import { bytes, duration, number } from './format.js';
import { link } from './place.js';
import { sortedTable } from './table.js';
import { timeline } from './timeline.js';
import { fleetNotices } from './verdict.js';
import { welcome } from './welcome.js';

const RECENT_EVENTS = 5;
/** Changes of topics and KV entries would crowd these out. */
const EVENT_SECTIONS = 'cluster,admin,removals,brokers';

/**
 * The leader knows best; without one, the node that has applied most.
 * @type {(cluster: Cluster) => Status | undefined}
 */
function bestStatus(cluster) {
  const statuses = cluster.nodes.flatMap((node) => node.status ?? []);
  return statuses.find((status) => status.leading) ?? statuses.sort((a, b) => (b.revision ?? 0) - (a.revision ?? 0))[0];
}

/** @type {(node: ClusterNode) => { rank: number, content: Content }} */
function nodeState({ status, error }) {
  if (!status) return { rank: 0, content: [badge('bad', 'unreachable'), quiet(error)] };
  if (status.drained) return { rank: 3, content: badge('warn', 'drained') };
  if (!status.ready) return { rank: 1, content: [badge('bad', 'not ready'), quiet(message(status.notReadyBecause))] };
  return status.stale ? { rank: 2, content: badge('warn', 'stale') } : { rank: 4, content: badge('good', 'ready') };
}

/**
 * A sortable column that is empty for an unreachable node.
 * @type {<Value extends string | number | null>(head: string, id: string, value: (status: Status) => Value,
 *   format: (value: Value) => Content) => Column<ClusterNode>}
 */
const statusColumn = (head, id, value, format) =>
  ({ head, id, by: ({ status }) => status && value(status), cell: ({ status }) => status && format(value(status)) });

/** @type {TableOptions<ClusterNode>} */
const NODES = {
  label: 'Nodes',
  columns: [
    { head: 'Node', id: 'id', by: (node) => node.id, cell: (node) => element('span', { class: 'node' }, node.id) },
    { head: 'State', id: 'state', layout: 'headline', by: (node) => nodeState(node).rank, cell: (node) => nodeState(node).content },
    statusColumn('Role', 'role', (status) => (status.leading ? 'leader' : status.role), whole),
    { head: 'Address', cell: (node) => node.clientAddress && whole(node.clientAddress) },
    { head: 'Term', cell: ({ status }) => status && whole(status.term) },
    { head: 'Revision', cell: ({ status }) => status && whole(status.revision) },
    statusColumn('Lag', 'lag', (status) => status.lagEntries, (entries) => whole(number(entries))),
    statusColumn('Disk free', 'disk', (status) => status.diskFreeBytes, (count) => bytes(count)),
    {
      head: 'Snapshot age',
      cell: ({ status }) => status && (status.snapshotAgeSeconds == null ? 'none yet' : duration(status.snapshotAgeSeconds * 1000)),
    },
    statusColumn('Version', 'version', (status) => status.version, whole),
  ],
};

/** @type {(alert: Alert, ...more: Content[]) => Element} */
export function alertNotice({ key, text, acknowledgedForSeconds: seconds }, ...more) {
  const level = key === 'no-quorum' ? 'bad' : 'warn';
  return notice(seconds == null ? level : 'info',
    element('strong', {}, `Alert ${key}: `), message(text), seconds != null && [' (acknowledged for ', duration(seconds * 1000), ')'],
    more);
}

/** @type {(...notices: Content[]) => Content} */
function worstFirst(...notices) {
  const all = [...block(notices).children];
  return ['bad', 'warn', 'info'].map((level) => all.filter((one) => one.classList.contains(level)));
}

/** @type {(context: Context) => Promise<Content>} */
export async function nodesView(context) {
  const [cluster, fleet, events] = await Promise.all([
    context.cluster,
    context.marked,
    optional(context.api('changes', { sections: EVENT_SECTIONS })),
    context.sampled,
  ]);
  const best = bestStatus(cluster);
  const alerts = cluster.alerts.map((alert) => alertNotice(alert, ' · ', link('alert', { key: alert.key }, 'Runbook')));
  return [
    block(worstFirst(alerts, fleetNotices(fleet))),
    await welcome(context),
    figures({
      Leader: best?.leader == null ? 'none' : `node ${best.leader}`,
      'Failure tolerance': cluster.failureTolerance,
      Brokers: number(best?.counts.brokers),
      Topics: number(best?.counts.topics),
    }),
    sortedTable(context, cluster.nodes, NODES),
    trafficCharts(context.isOutdated),
    heading('Recent events'),
    events instanceof Error ? quiet(`Unavailable: ${events.message}`) : timeline(events.items.slice(0, RECENT_EVENTS), fleet),
    paragraph(link('history', { sections: 'cluster,admin' }, 'Cluster events and administrative changes')),
  ];
}

/** @type {Column<Member>[]} Followers do not talk to each other, so only the leader knows these. */
const REPLICATION_COLUMNS = [
  {
    head: 'Connection', id: 'connection',
    by: (member) => Number(member.reachable),
    cell: (member) => (member.reachable ? badge('good', 'connected') : badge('bad', 'disconnected')),
  },
  { head: 'Matched index', id: 'matched', by: (member) => member.matchedIndex, cell: (member) => member.matchedIndex },
];

/** @type {(context: Context) => Promise<Content>} */
export async function membersView(context) {
  const cluster = await context.cluster;
  const status = bestStatus(cluster);
  if (!status?.members.length) return paragraph('This node is not part of a cluster yet.');
  /** @type {(member: Member) => ClusterNode | undefined} */
  const node = (member) => cluster.nodes.find(({ id }) => id === member.id);
  /** @type {(member: Member) => string} */
  const role = (member) => `${member.voter ? 'voter' : 'learner'}${member.id === status.leader ? ', leader' : ''}`;
  /** @type {Column<Member>[]} */
  const columns = [
    { head: 'Node', id: 'id', by: (member) => member.id, cell: (member) => element('span', { class: 'node' }, member.id) },
    { head: 'Role', id: 'role', by: role, cell: role },
    { head: 'Peer address', cell: (member) => member.address },
    { head: 'Client address', cell: (member) => node(member)?.clientAddress },
    { head: 'HTTP address', cell: (member) => node(member)?.httpAddress },
    ...(status.leading ? REPLICATION_COLUMNS : []),
  ];
  return [
    paragraph(`Cluster ${status.clusterId}, version ${status.clusterVersion}, according to node ${status.nodeId}.`),
    sortedTable(context, status.members, { label: 'Members', columns }),
    quiet('To change them: ', code('raft-namesrv members --help')),
  ];
}
