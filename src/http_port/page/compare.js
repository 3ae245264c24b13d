// Compares the responses of the nodes.

/** @import { Answered, Reply } from './types.js' */
import { badge, block, notice } from './dom.js';

/** @typedef {{ revision: number | null }} Revised */

/**
 * Returns the nodes that responded, newest revision first.
 * @type {<Answer extends Revised>(replies: Reply<Answer>[]) => Answered<Answer>[]}
 */
export const answered = (replies) => replies
  .flatMap(({ id, answer }) => (answer ? [{ id, answer }] : []))
  .sort((a, b) => (b.answer.revision ?? 0) - (a.answer.revision ?? 0));

/**
 * Groups the nodes by their content, the group with the newest revision first.
 * @type {<Answer extends Revised>(replies: Reply<Answer>[], content: (answer: Answer) => unknown) => Answered<Answer>[][]}
 */
export const variants = (replies, content) => [...Map.groupBy(answered(replies), (node) => content(node.answer)).values()];

/** @type {(nodes: { id: number }[]) => string} */
export const named = (nodes) =>
  `node${nodes.length > 1 ? 's' : ''} ${nodes.map((node) => node.id).sort((a, b) => a - b).join(', ')}`;

/**
 * Nodes at different revisions may differ. At the same revision they must not.
 * @type {(groups: Answered<Revised>[][]) => Element}
 */
export function agreement(groups) {
  if (groups.length === 1) return badge('plain', `${groups[0].length > 1 ? 'same on' : 'from'} ${named(groups[0])}`);
  const revisions = groups.flatMap((group) => [...new Set(group.map((node) => node.answer.revision))]);
  return new Set(revisions).size < revisions.length
    ? badge('bad', `diverged: ${groups.map(named).join(' vs. ')}`)
    : badge('warn', `differs on ${named(groups.slice(1).flat())} (behind)`);
}

/** @type {(replies: Reply<unknown>[]) => Element} */
export const notCompared = (replies) =>
  block(replies.map(({ id, error }) => error && notice('warn', `Node ${id} could not be compared: ${error}`)));
