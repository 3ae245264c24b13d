// Returns to the same place on the way back. The browser cannot, because the view is still loading when it tries.

/** @type {Map<unknown, number>} By the state of the browser's history entry. */
const positions = new Map();
/** @type {unknown} */
let entry;
/** @type {number | undefined} */
let wanted;

/** Call this when the URL has changed, and before the view does. */
export function leavePosition() {
  history.scrollRestoration = 'manual';
  positions.set(entry, wanted ?? scrollY);
  if (history.state === null) history.replaceState(Math.random(), '');
  entry = history.state;
  wanted = positions.get(entry);
}

/** Call this when the view has its content. */
export function restorePosition() {
  if (wanted !== undefined) scrollTo(0, wanted);
  wanted = undefined;
}
