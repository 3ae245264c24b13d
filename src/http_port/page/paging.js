// Splits lists into pages.

/** @import { Content, Parameters, Place } from './types.js' */
import { block, element } from './dom.js';
import { number } from './format.js';
import { FIRST_PAGE, href } from './place.js';

/** At most the size of the API's pages. */
export const PAGE_ITEMS = 25;

/**
 * @typedef {object} Range The part of a list that is shown.
 * @property {number} total
 * @property {number} offset
 * @property {number} count
 * @property {Parameters} first The changes to the URL that lead to the first page.
 * @property {Parameters} previous
 * @property {Parameters} next
 */

/** @type {(place: Place, prefix?: string) => number} */
function offsetOf({ query }, prefix = '') {
  const offset = Number(query[`${prefix}offset`]);
  return Number.isSafeInteger(offset) && offset > 0 ? offset : 0;
}

/** @type {(page: { total: number, offset: number }, prefix?: string, size?: number) => Range} */
export function offsetRange({ total, offset }, prefix = '', size = PAGE_ITEMS) {
  const at = (/** @type {number} */ offset) => ({ [`${prefix}offset`]: offset > 0 ? offset : undefined });
  const count = Math.min(size, total - offset);
  return { total, offset, count, first: at(0), previous: at(offset - size), next: at(offset + size) };
}

/** @type {(page: { total: number, offset: number, count: number }, previous: Parameters, next: Parameters) => Range} */
export const cursorRange = (page, previous, next) =>
  ({ ...page, first: FIRST_PAGE, previous: page.offset > PAGE_ITEMS ? previous : FIRST_PAGE, next });

/** @type {(total: number, size?: number) => number} */
const lastOffset = (total, size = PAGE_ITEMS) => Math.max(0, Math.ceil(total / size) - 1) * size;

/**
 * Fetches the current page of a list that the node splits. If the list has shrunk, that is its last page.
 * @type {<Found extends { total: number, offset: number }>(place: Place, fetchAt: (offset: number) => Promise<Found>,
 *   prefix?: string) => Promise<Found>}
 */
export async function fetchPage(place, fetchAt, prefix) {
  const page = await fetchAt(offsetOf(place, prefix));
  return page.total > 0 && page.offset >= page.total ? fetchAt(lastOffset(page.total)) : page;
}

/**
 * Selects the current page of a complete list. If the list has shrunk, that is its last page.
 * @type {<Item>(place: Place, all: Item[], prefix?: string, size?: number) => { items: Item[], range: Range }}
 */
export function pageOf(place, all, prefix = '', size = PAGE_ITEMS) {
  const offset = Math.min(offsetOf(place, prefix), lastOffset(all.length, size));
  return { items: all.slice(offset, offset + size), range: offsetRange({ total: all.length, offset }, prefix, size) };
}

/** @type {(place: Place, range: Range) => Content} */
function pageLinks(place, { total, offset, count, first, previous, next }) {
  // A disabled link stays in place, so that it keeps the focus.
  /** @type {(text: string, changes: Parameters, isEnabled: boolean) => Element} */
  const pageLink = (text, changes, isEnabled) => element('a', {
    'aria-label': `${text} page`,
    ...(isEnabled ? { href: href(place, changes) } : { role: 'link', 'aria-disabled': 'true', tabindex: -1 }),
  }, text);
  return count < total && [
    pageLink('First', first, offset > 0),
    pageLink('Previous', previous, offset > 0),
    pageLink('Next', next, offset + count < total),
  ];
}

/**
 * Surrounds a page with its position in the list, and links to the other pages.
 * @type {(place: Place, range: Range, content: Content) => Element}
 */
export function paged(place, range, content) {
  const { total, offset, count } = range;
  const position = count > 0 ? `${number(offset + 1)} to ${number(offset + count)} of ${number(total)}` : 'Nothing found.';
  // The position of a short, complete list is only of use to a screen reader.
  const isObvious = count > 0 && count === total && !place.query.search;
  return element('div', { class: 'paged' },
    element('p', { class: isObvious ? 'unseen' : 'pager' },
      element('span', { class: 'count', tabindex: -1 }, position), pageLinks(place, range)),
    block(content),
    count > 0 && count < total && element('p', { class: 'pager bottom' }, pageLinks(place, range)));
}
