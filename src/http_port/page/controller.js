// The groups whose masters the controller elects.

/** @import { Column, Content, Context, ControlledGroup, Replica } from './types.js' */
import { badge, block, code, element, heading, joined, message, paragraph, quiet, whole } from './dom.js';
import { bytes, distinct, number } from './format.js';
import { markedBrokerLink, marksIn } from './marks.js';
import { matching, sortedTable } from './table.js';
import { timeline } from './timeline.js';

const LAST_ELECTIONS = 5;

/** @type {(group: ControlledGroup, replica: Replica) => Element} */
function replicaLine(group, { id, address, alive, inSync, lagBytes }) {
  const isMaster = id === group.master;
  return block(joined([
    whole(`${id}: ${distinct(address)}`),
    isMaster && badge(alive ? 'good' : 'bad', 'master'),
    !alive && badge('bad', 'dead'),
    !isMaster && badge(inSync ? 'good' : 'warn', inSync ? 'in sync' : 'not in sync'),
    (lagBytes ?? 0) > 0 && [bytes(lagBytes), ' behind'],
  ], ' '));
}

/** @type {(group: ControlledGroup) => Content} */
const replicaLines = (group) => [
  group.replicas.map((replica) => replicaLine(group, replica)),
  group.maintenance?.map(({ code, text, by }) => block([badge('warn', code.replaceAll('-', ' ')), quiet(`${text}; set by ${by}`)])),
];

/** @type {(group: ControlledGroup) => boolean} */
const isSingleCopy = (group) => group.syncStateSet.length === 1 && group.replicas.length > 1;

/** @type {(group: ControlledGroup) => Content} */
function groupState(group) {
  if (group.problem) return [badge('bad', group.problem.code.replaceAll('-', ' ')), quiet(message(group.problem.text))];
  return isSingleCopy(group) ? badge('warn', 'single copy') : badge('good', 'ok');
}

/**
 * Shows one group, for the view of its broker name.
 * @type {(group: ControlledGroup) => Element}
 */
export const controlledGroup = (group) => element('div', { class: 'card' },
  block(groupState(group)),
  block(`Master epoch ${group.masterEpoch}, set epoch ${group.syncStateSetEpoch}`),
  replicaLines(group));

/** @type {(marksOf: (broker: string) => string[]) => Column<ControlledGroup>[]} */
const columns = (marksOf) => [
  { head: 'Broker name', id: 'name', by: (group) => group.broker, cell: ({ broker }) => markedBrokerLink(broker, marksOf(broker)) },
  { head: 'State', id: 'state', layout: 'headline', by: (group) => (group.problem ? -2 : -Number(isSingleCopy(group))), cell: groupState },
  { head: 'Master epoch', id: 'masterEpoch', by: (group) => group.masterEpoch, cell: (group) => number(group.masterEpoch) },
  { head: 'Set epoch', id: 'setEpoch', by: (group) => group.syncStateSetEpoch, cell: (group) => number(group.syncStateSetEpoch) },
  { head: 'Replicas', cell: replicaLines, layout: 'wide' },
];

/** @type {(context: Context) => Promise<Content>} */
export async function controllerView(context) {
  const { api, marked } = context;
  const [{ enabled, groups }, elections, fleet] =
    await Promise.all([api('controller'), api('changes', { search: 'masterElected' }), marked]);
  if (!enabled) {
    return paragraph(
      'The controller is off. To elect the masters of brokers in controller mode, run ',
      code('raft-namesrv settings set enableControllerInNamesrv true'), '.');
  }
  const shown = columns(marksIn(fleet));
  const found = matching(context, groups, shown, (group) => [group.cluster]);
  return [
    sortedTable(context, found, { label: 'Controlled groups', columns: shown, sort: 'state' }),
    heading('Last elections'),
    timeline(elections.items.slice(0, LAST_ELECTIONS), fleet),
  ];
}
