// One broker name: its marks, processes, controller state, address mappings and history.

/** @import { AddressView, Content, Context, Group, GroupMember, Place, Responses, TableOptions } from './types.js' */
import { mappedAddress } from './address-views.js';
import { optional } from './api.js';
import { controlledGroup } from './controller.js';
import { block, code, element, figures, heading, message, notice, paragraph, quiet, whole } from './dom.js';
import { counted, distinct, duration, number, role, time } from './format.js';
import { bySeverity, markBadges, urgency } from './marks.js';
import { link } from './place.js';
import { sortedTable } from './table.js';
import { fetchHistory, subjectHistory } from './timeline.js';
import { lostNotice, unlistedNotices } from './verdict.js';

/** @typedef {Responses['fleet']['lostTopics']} Lost */

/** @type {TableOptions<GroupMember>} */
const PROCESSES = {
  label: 'Processes',
  columns: [
    { head: 'Role', id: 'role', by: (member) => member.id, cell: (member) => whole(role(member.id)) },
    {
      head: 'State', id: 'state', layout: 'headline',
      by: (member) => urgency(member.marks),
      cell: ({ marks }) => (marks.length > 0 ? markBadges(marks) : 'ok'),
    },
    { head: 'Address', id: 'address', by: (member) => member.address, cell: (member) => whole(distinct(member.address)) },
    { head: 'HA address', cell: ({ haAddress }) => haAddress && whole(haAddress) },
    { head: 'Idle time', id: 'idle', by: (member) => member.idleMs, cell: (member) => duration(member.idleMs) ?? 'unknown' },
    { head: 'Timeout', cell: (member) => duration(member.timeoutMs) },
  ],
};

/** @type {TableOptions<{ view: string, registered: string, reported: string }>} */
const MAPPINGS = {
  label: 'Address mappings',
  prefix: 'mappings-',
  columns: [
    { head: 'View', id: 'view', by: (row) => row.view, cell: ({ view }) => link('views', { search: view }, view) },
    { head: 'Registered', id: 'registered', by: (row) => row.registered, cell: (row) => whole(row.registered) },
    { head: 'Reported as', id: 'reported', by: (row) => row.reported, cell: (row) => whole(row.reported) },
  ],
};

/** @type {(group: Group) => Content} */
const drainDetails = ({ drainedBy, drainedUnixMs, drainReason }) => [
  ' Requested', drainedBy && ` by ${drainedBy}`, drainedUnixMs != null && [' at ', time(drainedUnixMs)],
  drainReason && ` (${drainReason})`, '; ', code('raft-namesrv brokers undrain'), ' ends it.',
];

/** @type {(group: Group) => Content} */
const markNotices = (group) => bySeverity(group.marks).map(({ id, level, text, meaning }) =>
  notice(level, element('strong', { class: 'sentence' }, `${text}.`), ' ', message(meaning), id === 'drained' && drainDetails(group),
    id === 'conflict' && group.conflict && ` ${group.conflict}.`,
    id === 'refused' && group.refused?.map(({ address, reason }) => ` ${distinct(address)}: ${reason.replace(/\.$/, '')}.`),
    id.endsWith('lost') && group.lost?.map(({ id, address }) => ` The ${role(id)} was at ${distinct(address)}.`)));

/** @type {(lost: Lost | undefined) => Content} */
const thinnedNotice = (lost) => Boolean(lost?.withFewerQueues) && notice('warn',
  `${counted(lost?.withFewerQueues ?? 0, 'topic')} lost this broker's queues, and kept those of others. Its messages cannot be read until it returns.`);

/** @type {(group: Group, lost: Lost | undefined) => Content} */
function topicCount({ broker, topics }, lost) {
  if (topics > 0) return link('topics', { broker }, number(topics));
  return lost?.withFewerQueues == null ? 0 : `0, and ${number(lost.count + lost.withFewerQueues)} before it was lost`;
}

/** @type {(place: Place, group: Group, lost: Lost | undefined) => Content} */
const registration = (place, group, lost) => [
  markNotices(group),
  figures({
    Cluster: group.cluster,
    Topics: topicCount(group, lost),
  }),
  heading('Processes'),
  group.members.length > 0 ? sortedTable(place, group.members, PROCESSES) : quiet('None is registered.'),
];

/** @type {(name: string, controller: Responses['controller'] | Error) => Content} */
function controllerState(name, controller) {
  if (controller instanceof Error) return [heading('Controller'), quiet(`Unavailable: ${controller.message}`)];
  const group = controller.groups.find(({ broker }) => broker === name);
  return group && [heading('Controller'), controlledGroup(group)];
}

/** @type {(place: Place, group: Group, views: AddressView[]) => Content} */
function mappings(place, { broker, members }, views) {
  const master = { address: `master@${broker}` };
  const rows = views.flatMap((view) => (Object.hasOwn(view.addresses, master.address) ? [master] : members).flatMap(({ address }) => {
    const reported = mappedAddress(view, address);
    return reported === undefined ? [] : [{ view: view.name, registered: address, reported }];
  }));
  return rows.length > 0 && [heading('Address views'), sortedTable(place, rows, MAPPINGS)];
}

/** @type {(context: Context) => Promise<Content>} */
export async function brokerView(context) {
  const { api, query: { name = '' } } = context;
  const [fleet, controller, views, history] = await Promise.all([
    api('fleet', { stale: true, broker: name }),
    optional(api('controller', { broker: name })),
    api('views', { stale: true }),
    fetchHistory(context, name),
  ]);
  const [group] = fleet.groups;
  const lost = history instanceof Error ? undefined : history.lostTopics;
  return [
    block(lostNotice(lost, name), thinnedNotice(lost)),
    unlistedNotices(fleet.unlisted),
    block(group ? registration(context, group, lost) : paragraph('No broker with this name is registered.')),
    block(controllerState(name, controller)),
    block(group && mappings(context, group, views)),
    // The marks are at the top, so the records do not repeat them.
    subjectHistory(context, history, { ...fleet, groups: fleet.groups.map((one) => ({ ...one, marks: [] })) }),
  ];
}
