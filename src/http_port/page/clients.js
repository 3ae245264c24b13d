// The callers that have looked up a topic. Only an operator may see them.

/** @import { Client, Content, Context, Responses, TableOptions } from './types.js' */
import { optional } from './api.js';
import { badge, block, code, heading, notice, quiet, whole } from './dom.js';
import { number, time } from './format.js';
import { sortedTable } from './table.js';

/** The node audits each request for callers, and clients poll their routes only this often. */
const REFRESH_MS = 30000;

/** @type {{ topic: string, unixMs: number, page: Responses['clients'] } | undefined} */
let last;

export function forgetClients() {
  last = undefined;
}

/** @type {(client: Client) => string} */
function userOf({ credential, user, secretNumber }) {
  if (credential === 'user') return `${user} (secret ${secretNumber})`;
  if (credential === 'revoked') return `${user} (revoked secret)`;
  if (credential === 'unproven') return `${user} (not proven)`;
  return credential === 'none' ? 'unsigned' : 'several callers';
}

/** @type {(client: Client) => string} */
const programOf = ({ language, release }) => [language, release].filter(Boolean).join(' ');

/** @type {(client: Client) => Content} */
function refusalOf({ lastRefusal }) {
  if (!lastRefusal) return 'none';
  const { verdict, unixMs, reason } = lastRefusal;
  return [verdict === 'refused' ? badge('bad', 'refused') : badge('warn', 'would be refused'), ' ', time(unixMs), quiet(reason)];
}

/** @type {TableOptions<Client>} */
const CLIENTS = {
  label: 'Clients',
  prefix: 'clients-',
  columns: [
    { head: 'Address', id: 'address', by: (client) => client.address, cell: (client) => whole(client.address) },
    { head: 'User', id: 'user', by: userOf, cell: userOf },
    { head: 'Client', id: 'client', by: programOf, cell: programOf },
    { head: 'Topics', id: 'topics', by: (client) => client.topicCount, cell: (client) => number(client.topicCount) ?? 'may use any' },
    { head: 'Connections', id: 'connections', by: (client) => client.connections, cell: (client) => number(client.connections) },
    { head: 'Last request', id: 'last', by: (client) => client.lastUnixMs, cell: (client) => time(client.lastUnixMs) },
    { head: 'Last refusal', id: 'refusal', layout: 'wide', by: (client) => client.lastRefusal?.unixMs, cell: refusalOf },
  ],
};

/** @type {(context: Context, topic: string, found: NonNullable<typeof last>) => Content} */
function listing(context, topic, { page: { items, next, nodes }, unixMs }) {
  const since = Math.max(...nodes.map(({ answer }) => answer?.droppedUntilUnixMs ?? answer?.sinceUnixMs ?? 0));
  return [
    nodes.map(({ id, error }) => error && notice('warn', `The callers of node ${id} are missing: ${error}.`)),
    block(items.length > 0 ? sortedTable(context, items, CLIENTS) : 'No lookup is recorded. That does not prove that the topic is unused.'),
    next && quiet('These are the lowest addresses. ', code(`raft-namesrv clients --topic ${topic}`), ' lists all.'),
    quiet('Recorded from ', time(since), ' to ', time(unixMs), '.'),
  ];
}

/** @type {(context: Context, topic: string) => Promise<Content>} */
async function clientsOf(context, topic) {
  const identity = await context.identity;
  if (identity?.role !== 'operator') return quiet('Sign in as an operator to see who has looked up this topic.');
  if (last?.topic !== topic || (!context.isOutdated && Date.now() - last.unixMs >= REFRESH_MS)) {
    const page = await optional(context.api('clients', { topic }));
    if (page instanceof Error) return quiet(`Unavailable: ${page.message}`);
    last = { topic, unixMs: Date.now(), page };
  }
  return listing(context, topic, last);
}

/** @type {(context: Context, topic: string) => Promise<Element>} */
export const topicClients = async (context, topic) => block(heading('Clients'), await clientsOf(context, topic));
