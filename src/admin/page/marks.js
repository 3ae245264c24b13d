// The marks of broker names, which src/namesrv/health.rs defines.

/** @import { Content, Fleet, Level } from './types.js' */
import { badge, joined } from './dom.js';
import { link } from './place.js';

/**
 * @typedef {object} Mark
 * @property {string} id
 * @property {Level} level
 * @property {string} text
 * @property {string} phrase Follows "2 broker names".
 * @property {string} meaning
 */

/** @type {Mark[]} The most severe first. */
const MARKS = [
  {
    id: 'lost', level: 'bad', text: 'lost', phrase: 'lost',
    meaning: 'The last process died within the past hour, and its queues have left the routes.',
  },
  {
    id: 'no-master', level: 'bad', text: 'no master', phrase: 'without a master',
    meaning: 'Producers cannot send to a broker name that has no master.',
  },
  {
    id: 'held', level: 'bad', text: 'held by the eviction guard', phrase: 'held by the eviction guard',
    meaning: 'A process seems dead, but the mass eviction guard keeps it in the routes.',
  },
  {
    id: 'overdue', level: 'warn', text: 'heartbeat overdue', phrase: 'overdue',
    meaning: 'A process is late with its heartbeat, and will be removed at its timeout.',
  },
  {
    id: 'write-wiped', level: 'warn', text: 'write permission wiped', phrase: 'without write permission',
    meaning: 'None of the registered queues is writable.',
  },
  {
    id: 'drained', level: 'info', text: 'drained', phrase: 'drained',
    meaning: 'Producers send elsewhere, and consumers still read the backlog.',
  },
];

/** @type {(id: string) => Mark} */
export const markOf = (id) => MARKS.find((mark) => mark.id === id)
  ?? { id, level: 'warn', text: id, phrase: `marked ${id}`, meaning: 'A newer release reports this mark.' };

/** @type {(id: string) => number} */
const rank = (id) => MARKS.findIndex((mark) => mark.id === id);

/** @type {(ids: string[]) => Mark[]} */
export const bySeverity = (ids) => ids.toSorted((a, b) => rank(a) - rank(b)).map(markOf);

/**
 * A sort value that puts the most severe marks first, and no marks last.
 * @type {(ids: string[]) => number}
 */
export const urgency = (ids) => Math.min(MARKS.length, ...ids.map(rank));

/** @type {(ids: string[]) => Content} */
export const markBadges = (ids) => joined(bySeverity(ids).map(({ level, text }) => badge(level, text)), ' ');

/** @type {(fleet: Fleet | null) => (broker: string) => string[]} */
export function marksIn(fleet) {
  const marks = new Map(fleet?.groups.map((group) => [group.broker, group.marks]));
  return (broker) => marks.get(broker) ?? [];
}

/** @type {(name: string) => Element} */
export const brokerLink = (name) => link('broker', { name }, name);

/** @type {(name: string, marks: string[]) => Content} */
export const markedBrokerLink = (name, marks) => joined([brokerLink(name), markBadges(marks)], ' ');

/** @type {(topic: string) => Element} */
export const topicLink = (topic) => link('route', { topic }, topic);
