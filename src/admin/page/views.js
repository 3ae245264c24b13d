// The views. Each asks the JSON API and returns its elements.

import { badge, bytes, duration, element, figures, heading, link, notice, number, quiet, table, time, whole } from './dom.js';

const PAGE_ITEMS = 50;
const LAST_CHANGES = 5;

const leaderOf = (cluster) => cluster.nodes.find((node) => node.status?.leading)?.status;

// The leader knows best; without one, the node that has applied most.
const bestStatus = (cluster) => leaderOf(cluster)
  ?? cluster.nodes.flatMap((node) => node.status ?? []).sort((a, b) => b.revision - a.revision)[0];

export function health(cluster) {
  if (cluster.healthy) return badge('good', 'Healthy');
  return cluster.nodes.some((node) => node.status?.leader != null) ? badge('warn', 'Degraded') : badge('bad', 'No leader');
}

const matching = (items, search = '', text) =>
  items.filter((item) => text(item).toLowerCase().includes(search.trim().toLowerCase()));

// Says which part of a list is shown, and links to the others. `next` is the query of the next page.
function pager(view, { search = '' }, { total, offset, items }, next = { offset: offset + items.length }) {
  const end = offset + items.length;
  const count = items.length ? `${number(offset + 1)} to ${number(end)} of ${number(total)}` : 'Nothing found.';
  return element('p', { class: 'bar' },
    element('span', { id: 'count' }, count),
    offset > 0 && link(view, { search }, 'First page'),
    end < total && link(view, { search, ...next }, 'Next page'));
}

function nodeState({ status, error }) {
  if (!status) return [badge('bad', 'unreachable'), quiet(error)];
  if (status.drained) return badge('warn', 'drained');
  if (!status.ready) return [badge('bad', 'not ready'), quiet(status.notReadyBecause)];
  return status.stale ? badge('warn', 'stale') : badge('good', 'ready');
}

const alertNotice = ({ key, text, acknowledgedForSeconds: seconds }) => notice(key === 'no-quorum' ? 'bad' : 'warn',
  element('strong', {}, `Alert ${key}: `), text, seconds != null && [' (acknowledged for ', duration(seconds * 1000), ')']);

const changeTable = (records) => table('Changes', records, {
  'Time (UTC)': (record) => time(record.unixMs),
  Revision: (record) => whole(record.revision),
  Change: (record) => record.what,
  'Requested by': (record) => whole(record.peer ? `${record.peer} at node ${record.node}` : `node ${record.node}`),
});

async function nodes({ api, cluster: asked }) {
  const [cluster, changes] = await Promise.all([asked, api('changes')]);
  const best = bestStatus(cluster);
  return [
    element('div', {}, cluster.alerts.map(alertNotice), cluster.alerts.length > 0 && quiet(
      'Run ', element('code', {}, 'raft-namesrv docs alerts'), ' for what to do.')),
    figures({
      Leader: best?.leader == null ? 'none' : `node ${best.leader}`,
      'Failure tolerance': cluster.failureTolerance,
      Brokers: number(best?.counts.brokers),
      Topics: number(best?.counts.topics),
    }),
    table('Nodes', cluster.nodes, {
      Node: (node) => node.id,
      State: nodeState,
      Role: ({ status }) => status && whole(status.leading ? 'leader' : status.role),
      Address: (node) => node.clientAddress && whole(node.clientAddress),
      Term: ({ status }) => status && whole(status.term),
      Revision: ({ status }) => status && whole(status.revision),
      Lag: ({ status }) => status && whole(number(status.lagEntries)),
      'Disk free': ({ status }) => bytes(status?.diskFreeBytes),
      'Snapshot age': ({ status }) => status && (status.snapshotAgeSeconds == null ? 'none yet' : duration(status.snapshotAgeSeconds * 1000)),
      Version: ({ status }) => status?.version,
    }),
    heading('Recent changes'),
    changeTable(changes.items.slice(0, LAST_CHANGES)) ?? quiet('None yet.'),
  ];
}

// Groups the nodes that answered by what they have, the group with the newest revision first.
function variants(all, content) {
  const answered = all.filter((node) => node.answer).sort((a, b) => b.answer.revision - a.answer.revision);
  return [...Map.groupBy(answered, (node) => content(node.answer)).values()];
}

const named = (group) => `node${group.length > 1 ? 's' : ''} ${group.map((node) => node.id).sort((a, b) => a - b).join(', ')}`;

// Nodes at different revisions may differ. At the same revision they must not.
function agreement(groups) {
  if (groups.length === 1) return badge('good', `${groups[0].length > 1 ? 'same on' : 'from'} ${named(groups[0])}`);
  const revisions = groups.flatMap((group) => [...new Set(group.map((node) => node.answer.revision))]);
  return new Set(revisions).size < revisions.length
    ? badge('bad', `diverged: ${groups.map(named).join(' vs. ')}`)
    : badge('warn', `differs on ${named(groups.slice(1).flat())} (behind)`);
}

const notCompared = (all) =>
  element('div', {}, all.map((node) => node.error && notice('warn', `Node ${node.id} could not be compared: ${node.error}`)));

// The order of the nodes' lists: by the bytes of UTF-8.
function byBytes(...names) {
  const [a, b] = names.map((name) => new TextEncoder().encode(name));
  const at = a.findIndex((byte, place) => byte !== b[place]);
  return at < 0 || at >= b.length ? a.length - b.length : a[at] - b[at];
}

async function topics({ api, query }) {
  const all = await api('cluster/topics', query);
  const pages = all.flatMap((node) => node.answer ?? []);
  // A node that has one of the first names of all pages together has it on its own page.
  const names = [...new Set(pages.flatMap((page) => page.items.map((topic) => topic.name)))].sort(byBytes);
  const items = names.slice(0, PAGE_ITEMS).map((name) => {
    const find = (page) => page.items.find((topic) => topic.name === name);
    const groups = variants(all, (page) => find(page)?.routeDigest);
    return { name, ...find(groups[0][0].answer), groups };
  });
  const offset = Math.max(...pages.map((page) => page.offset));
  const total = offset + Math.max(names.length, ...pages.map((page) => page.total - page.offset));
  return [
    notCompared(all),
    pager('topics', query, { total, offset, items }, { after: items.at(-1)?.name }),
    table('Topics', items, {
      Topic: ({ name }) => link('route', { topic: name }, name),
      'Broker names': (topic) => topic.brokerNames ?? 0,
      'Read queues': (topic) => number(topic.readQueues ?? 0),
      'Write queues': (topic) => number(topic.writeQueues ?? 0),
      Route: (topic) => agreement(topic.groups),
    }),
  ];
}

const role = (id) => (Number(id) === 0 ? 'master' : `slave ${id}`);
const permission = (perm) => ['no access', 'write only', 'read only', 'read and write'][(perm >> 1) & 3];

function routeRows(route) {
  const brokers = new Map(route?.brokerDatas.map((broker) => [broker.brokerName, broker]));
  return route?.queueDatas.map((queues) => ({ brokerAddrs: {}, ...brokers.get(queues.brokerName), ...queues })) ?? [];
}

// `rowsOfAll`: the rows of each different route, as a set of texts.
function routeOf(group, rowsOfAll) {
  const { route, revision } = group[0].answer;
  const title = heading(`On ${named(group)}, revision ${revision ?? 0}`);
  if (!route) return element('div', {}, title, element('p', {}, 'No route.'));
  const differs = (row) => !rowsOfAll.every((rows) => rows.has(JSON.stringify(row)));
  return element('div', {}, title,
    table(`Route on ${named(group)}`, routeRows(route), {
      'Broker name': (row) => [
        link('brokers', { search: row.brokerName }, row.brokerName),
        differs(row) && [' ', badge('warn', 'differs')],
      ],
      Cluster: (row) => row.cluster,
      'Read queues': (row) => row.readQueueNums,
      'Write queues': (row) => row.writeQueueNums,
      Permission: (row) => permission(row.perm),
      Addresses: (row) => Object.entries(row.brokerAddrs).map(([id, at]) => element('div', {}, `${at} (${role(id)})`)),
    }),
    element('details', {}, element('summary', {}, 'Raw response'), element('pre', {}, JSON.stringify(route, null, 2))));
}

async function route({ api, query: { topic = '' } }) {
  // A node that is not ready gives no history of a name; the routes are of most use just then.
  const history = api('history', { about: topic, limit: PAGE_ITEMS })
    .then(({ records }) => changeTable(records.reverse()) ?? quiet('No records.'), (error) => quiet(error.message));
  const all = await api('cluster/route', { topic });
  const groups = variants(all, (answer) => JSON.stringify(answer.route));
  const rowsOfAll = groups.map(([{ answer }]) => new Set(routeRows(answer.route).map((row) => JSON.stringify(row))));
  return [
    notCompared(all),
    element('p', {}, agreement(groups)),
    element('div', {}, groups.map((group) => routeOf(group, rowsOfAll))),
    heading('History'),
    await history,
  ];
}

function idleTime({ idleMs, timeoutMs }) {
  if (idleMs == null) return 'unknown';
  return [duration(idleMs), idleMs > timeoutMs / 2 && [' ', badge('warn', idleMs > timeoutMs ? 'overdue' : 'late')]];
}

async function brokers({ api, query }) {
  const found = matching(await api('brokers', { stale: true }), query.search, (b) => `${b.cluster} ${b.broker} ${b.address}`);
  const { compare } = new Intl.Collator('en', { numeric: true });
  found.sort((a, b) => compare(a.cluster, b.cluster) || compare(a.broker, b.broker) || a.id - b.id);
  const offset = Number(query.offset) || 0;
  const items = found.slice(offset, offset + PAGE_ITEMS);
  return [
    pager('brokers', query, { total: found.length, offset, items }),
    table('Brokers', items, {
      'Broker name': ({ broker }) => link('history', { search: broker }, broker),
      Cluster: (broker) => broker.cluster,
      Role: (broker) => role(broker.id),
      Address: (broker) => broker.address,
      Topics: (broker) => number(broker.topics),
      'Idle time': idleTime,
      Timeout: (broker) => duration(broker.timeoutMs),
    }),
  ];
}

async function members({ cluster: asked }) {
  const cluster = await asked;
  const status = bestStatus(cluster);
  if (!status?.members.length) return element('p', {}, 'This node is not part of a cluster yet.');
  const node = (member) => cluster.nodes.find(({ id }) => id === member.id);
  return [
    element('p', {}, `Cluster ${status.clusterId}, version ${status.clusterVersion}, according to node ${status.nodeId}.`),
    table('Members', status.members, {
      Node: (member) => member.id,
      Role: (member) => [member.voter ? 'voter' : 'learner', member.id === status.leader && ', leader'],
      'Peer address': (member) => member.address,
      'Client address': (member) => node(member)?.clientAddress,
      'HTTP address': (member) => node(member)?.httpAddress,
      // Followers do not talk to each other, so only the leader can tell.
      ...(status.leading && {
        Connection: (member) => (member.reachable ? badge('good', 'connected') : badge('bad', 'disconnected')),
        'Matched index': (member) => member.matchedIndex,
      }),
    }),
    quiet('To change them: ', element('code', {}, 'raft-namesrv members --help')),
  ];
}

async function history({ api, query }) {
  const page = await api('changes', query);
  return [pager('history', query, page), changeTable(page.items)];
}

async function kv({ api, query }) {
  const page = await api('kv/entries', query);
  return [
    pager('kv', query, page),
    table('KV entries', page.items, {
      Namespace: (entry) => entry.namespace,
      Key: (entry) => entry.key,
      Value: (entry) => [entry.value, entry.bytesLeftOut > 0 && quiet('and ', bytes(entry.bytesLeftOut), ' more; see raft-namesrv kv get')],
    }),
  ];
}

async function settings({ api, query }) {
  const all = await api('settings');
  const [cluster, node] = [all.cluster, all.node].map((list) => matching(list, query.search, ({ name }) => name));
  const Name = (setting) => whole(setting.name);
  return [
    element('p', { id: 'count' }, `${cluster.length} cluster settings, ${node.length} node settings`),
    heading('Cluster settings'),
    table('Cluster settings', cluster, {
      Name,
      Value: (setting) => [whole(setting.value), setting.value !== setting.default && quiet(whole(`default: ${setting.default}`))],
      Description: (setting) => setting.help,
    }),
    heading('Node settings'),
    table('Node settings', node, { Name, Value: (setting) => setting.value }),
  ];
}

export const views = {
  nodes: { title: () => 'Nodes', show: nodes },
  topics: { title: () => 'Topics', show: topics, search: 'topic' },
  route: { title: ({ topic = '' }) => `Route of ${topic}`, show: route, under: 'topics' },
  brokers: { title: () => 'Brokers', show: brokers, search: 'name, cluster or address' },
  members: { title: () => 'Members', show: members },
  history: { title: () => 'History', show: history, search: 'topic, broker, key or address' },
  kv: { title: () => 'KV', show: kv, search: 'namespace or key' },
  settings: { title: () => 'Settings', show: settings, search: 'name' },
};
