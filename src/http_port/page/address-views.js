// The address views, and their mappings.

/** @import { AddressView, Content, Context, Group, TableOptions } from './types.js' */
import { block, code, element, heading, paragraph, whole } from './dom.js';
import { counted, firstOf, number } from './format.js';
import { markedBrokerLink } from './marks.js';
import { natural } from './order.js';
import { matching, sortedTable } from './table.js';

const LISTED_NETWORKS_MAX = 8;
const LISTED_NAMES_MAX = 3;

/** @typedef {{ view: string, registered: string, reported: string, groups: Group[] }} Mapping */

/** @type {(address: string) => string} */
const hostOf = (address) => address.replace(/:[^:]*$/, '');

/**
 * Returns the address that a view reports instead of a registered one. A mapping of a host keeps the port,
 * and one with a port takes precedence.
 * @type {(view: AddressView, address: string) => string | undefined}
 */
export function mappedAddress({ addresses }, address) {
  if (Object.hasOwn(addresses, address)) return addresses[address];
  const host = hostOf(address);
  return Object.hasOwn(addresses, host) ? addresses[host] + address.slice(host.length) : undefined;
}

/**
 * Indexes the broker names by the addresses and the hosts of their processes.
 * @type {(groups: Group[]) => Map<string, Set<Group>>}
 */
function byAddress(groups) {
  const index = new Map();
  for (const group of groups) {
    index.set(`master@${group.broker}`, new Set([group]));
    for (const key of group.members.flatMap(({ address }) => [address, hostOf(address)])) {
      index.set(key, (index.get(key) ?? new Set()).add(group));
    }
  }
  return index;
}

/** @type {(mapping: Mapping) => Content} */
function brokerNames({ groups }) {
  const links = groups.slice(0, LISTED_NAMES_MAX).map(({ broker, marks }) => markedBrokerLink(broker, marks));
  return groups.length > 0 ? firstOf(links, groups.length) : 'none registered';
}

/** @type {(view: AddressView) => Content} */
function networks({ clients }) {
  if (clients.length <= LISTED_NETWORKS_MAX) return clients.join(', ');
  return element('details', {}, element('summary', {}, counted(clients.length, 'network')), clients.join(', '));
}

/** @type {(view: AddressView) => number} */
const mappingCount = (view) => Object.keys(view.addresses).length;

/** @type {TableOptions<AddressView>} */
const VIEWS = {
  label: 'Address views',
  prefix: 'views-',
  columns: [
    { head: 'View', id: 'name', by: (view) => view.name, cell: (view) => view.name },
    { head: 'Clients', cell: networks, layout: 'wide' },
    { head: 'Mappings', id: 'mappings', by: mappingCount, cell: (view) => number(mappingCount(view)) },
  ],
};

/** @type {TableOptions<Mapping>} */
const MAPPINGS = {
  label: 'Mappings',
  columns: [
    { head: 'Registered', id: 'registered', by: (row) => row.registered, cell: (row) => whole(row.registered) },
    { head: 'Reported as', id: 'reported', by: (row) => row.reported, cell: (row) => whole(row.reported) },
    { head: 'View', id: 'view', by: (row) => row.view, cell: (row) => row.view },
    { head: 'Broker names', id: 'broker', by: (row) => row.groups[0]?.broker, cell: brokerNames, layout: 'wide' },
  ],
};

/** @type {(context: Context) => Promise<Content>} */
export async function addressViewsView(context) {
  const views = await context.api('views', { stale: true });
  if (views.length === 0) {
    return paragraph(
      'There are no address views. A view reports other broker addresses to clients in given networks; see ',
      code('raft-namesrv views set --help'), '.');
  }
  const { groups } = await context.api('fleet', { stale: true });
  const groupsAt = byAddress(groups.sort((a, b) => natural(a.broker, b.broker)));
  const all = views.flatMap((view) => Object.entries(view.addresses)
    .map(([registered, reported]) => ({ view: view.name, registered, reported, groups: [...groupsAt.get(registered) ?? []] })));
  const found = matching(context, all, MAPPINGS.columns, (row) => row.groups.map((group) => group.broker));
  const shown = new Set([...found.map((row) => row.view), ...matching(context, views, VIEWS.columns).map((v) => v.name)]);
  return [
    sortedTable(context, views.filter((view) => shown.has(view.name)), VIEWS),
    block(found.length > 0 && [heading('Mappings'), sortedTable(context, found, MAPPINGS)]),
  ];
}
