// The list of broker names.

/** @import { Content, Context, Group, TableOptions } from './types.js' */
import { block, quiet } from './dom.js';
import { distinct, duration, number, role } from './format.js';
import { brokerLink, markBadges, urgency } from './marks.js';
import { checkbox, filters, isSet } from './place.js';
import { matching, sortedTable } from './table.js';
import { welcome } from './welcome.js';

/**
 * The longest idle time among the processes; undefined if the leader reported none.
 * @type {(group: Group) => number | undefined}
 */
function idleMs({ members }) {
  const known = members.flatMap((member) => member.idleMs ?? []);
  return known.length > 0 ? Math.max(...known) : undefined;
}

/** @type {TableOptions<Group>} */
const TABLE = {
  label: 'Broker names',
  sort: 'state',
  columns: [
    { head: 'Broker name', id: 'name', by: (group) => group.broker, cell: (group) => brokerLink(group.broker) },
    {
      head: 'State', id: 'state', layout: 'headline',
      by: (group) => urgency(group.marks),
      cell: ({ marks, drainReason }) => (marks.length > 0 ? [markBadges(marks), drainReason && quiet(drainReason)] : 'ok'),
    },
    { head: 'Cluster', id: 'cluster', by: (group) => group.cluster, cell: (group) => group.cluster },
    { head: 'Topics', id: 'topics', by: (group) => group.topics, cell: (group) => number(group.topics) },
    {
      head: 'Idle time', id: 'idle', by: idleMs,
      cell: (group) => group.members.length > 0 && (duration(idleMs(group)) ?? 'unknown'),
    },
    {
      head: 'Addresses', id: 'address', layout: 'bare',
      by: (group) => group.members[0]?.address,
      cell: ({ members, lost }) => [
        members.map(({ id, address }) => block(`${distinct(address)} (${role(id)})`)),
        lost?.map(({ id, address }) => block(`${distinct(address)} (${role(id)}, lost)`)),
      ],
    },
  ],
};

/** @type {(context: Context) => Promise<Content>} */
export async function brokersView(context) {
  const { groups } = await context.api('fleet', { stale: true, marked: isSet(context, 'marked') });
  const found = matching(context, groups, TABLE.columns);
  return [filters('Filters', checkbox(context, 'Only marked', 'marked')), sortedTable(context, found, TABLE), await welcome(context)];
}
