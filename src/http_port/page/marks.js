// The marks of broker names. The node serves their severity and wording.

/** @import { Content, Fleet, GroupMember, Mark } from './types.js' */
import { badge, joined } from './dom.js';
import { distinct } from './format.js';
import { link } from './place.js';

/** @type {Mark[]} The most severe first. */
let legend = [];

export const hasLegend = () => legend.length > 0;

/** @type {(fleet: Fleet) => Fleet} */
export function learnLegend(fleet) {
  legend = fleet.legend;
  return fleet;
}

/** @type {(id: string) => Mark} */
export const markOf = (id) => legend.find((mark) => mark.id === id)
  ?? { id, level: 'warn', text: id, phrase: `marked ${id}`, meaning: 'Another release reports this mark.' };

/** @type {(id: string) => number} */
const rank = (id) => legend.findIndex((mark) => mark.id === id);

/** @type {(ids: string[]) => Mark[]} */
export const bySeverity = (ids) => ids.toSorted((a, b) => rank(a) - rank(b)).map(markOf);

/**
 * A sort value that puts the most severe marks first, and no marks last.
 * @type {(ids: string[]) => number}
 */
export const urgency = (ids) => Math.min(legend.length, ...ids.map(rank));

/** @type {(ids: string[]) => Content} */
export const markBadges = (ids) => joined(bySeverity(ids).map(({ level, text }) => badge(level, text)), ' ');

/** @type {(fleet: Fleet | null) => (broker: string) => string[]} */
export function marksIn(fleet) {
  const marks = new Map(fleet?.groups.map((group) => [group.broker, group.marks]));
  return (broker) => marks.get(broker) ?? [];
}

/** With these marks, a process stays in the routes although it may take no messages. */
const SILENT = ['frozen', 'held', 'overdue', 'unheard'];

/**
 * Returns the broker names whose master may not answer.
 * @type {(fleet: Fleet | null) => Set<string>}
 */
export function silentMasters(fleet) {
  const isSilent = (/** @type {GroupMember} */ { id, marks }) => id === 0 && marks.some((mark) => SILENT.includes(mark));
  return new Set(fleet?.groups.filter(({ members }) => members.some(isSilent)).map(({ broker }) => broker));
}

/** @type {(name: string) => Element} */
export const brokerLink = (name) => link('broker', { name }, distinct(name));

/** @type {(name: string, marks: string[]) => Content} */
export const markedBrokerLink = (name, marks) => joined([brokerLink(name), markBadges(marks)], ' ');

/** @type {(topic: string) => Element} */
export const topicLink = (topic) => link('route', { topic }, topic);
