// The URL's fragment holds a view's whole state, so a link, a reload or the back button restores it.

/** @import { Content, Parameters, Place } from './types.js' */
import { element } from './dom.js';

/** The changes that return a list to its first page. */
export const FIRST_PAGE = { offset: undefined, after: undefined, afterValue: undefined, backward: undefined, 'lost-offset': undefined };

/** @type {(parameters: Parameters) => string} */
export function queryString(parameters) {
  const present = Object.entries(parameters).filter(([, value]) => value !== undefined);
  return String(new URLSearchParams(present.map(([name, value]) => [name, String(value)])));
}

/** @type {() => Place} */
export function currentPlace() {
  const [view, ...query] = location.hash.slice(1).split('?');
  return { view, query: Object.fromEntries(new URLSearchParams(query.join('?'))) };
}

/** @type {(place: Place, changes?: Parameters) => string} */
export function href({ view, query }, changes = {}) {
  const parameters = queryString({ ...query, ...changes });
  return parameters ? `#${view}?${parameters}` : `#${view}`;
}

/** @type {(view: string, parameters: Parameters, ...text: Content[]) => Element} */
export const link = (view, parameters, ...text) => element('a', { href: href({ view, query: {} }, parameters) }, text);

/** @type {(place: Place, name: string) => string[]} */
export const valuesOf = ({ query }, name) => query[name]?.split(',').filter(Boolean) ?? [];

/** @type {(place: Place, name: string) => boolean} */
export const isSet = ({ query }, name) => query[name] === 'true';

/**
 * A filter that adds a value to a comma-separated parameter.
 * @type {(place: Place, label: string, name: string, value?: string) => Element}
 */
export function checkbox(place, label, name, value = 'true') {
  const checked = valuesOf(place, name).includes(value) && '';
  return element('label', {}, element('input', { type: 'checkbox', name, value, checked }), ' ', label);
}

/** @type {(label: string, ...checkboxes: Content[]) => Element} */
export const filters = (label, ...checkboxes) =>
  element('div', { class: 'filters', role: 'group', 'aria-label': label }, checkboxes);

/**
 * Returns the URL that reflects a click on a `checkbox`.
 * @type {(place: Place, input: HTMLInputElement) => string}
 */
export function toggled(place, { name, value, checked }) {
  const values = valuesOf(place, name).filter((other) => other !== value);
  if (checked) values.push(value);
  return href(place, { ...FIRST_PAGE, [name]: values.join() || undefined });
}
