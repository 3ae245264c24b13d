// Builds and updates elements. Text becomes text nodes only, so no name is ever parsed as markup.

/** @import { Content, Level } from './types.js' */

const NOWRAP_LENGTH_MAX = 34;

/** @type {(content: Content) => (Node | string)[]} */
function nodesOf(content) {
  if (Array.isArray(content)) return content.flatMap(nodesOf);
  if (content == null || content === false || content === '') return [];
  return [typeof content === 'number' ? String(content) : content];
}

/** @typedef {Record<string, string | number | false | undefined>} Attributes False and undefined ones are omitted. */

/** @type {(target: Element, attributes: Attributes, children: Content) => Element} */
function fill(target, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== false && value !== undefined) target.setAttribute(name, String(value));
  }
  target.append(...nodesOf(children));
  return target;
}

/** @type {(tag: string, attributes: Attributes, ...children: Content[]) => Element} */
export const element = (tag, attributes, ...children) => fill(document.createElement(tag), attributes, children);

/** @type {(tag: string, attributes: Attributes, ...children: Content[]) => Element} */
export const svg = (tag, attributes, ...children) =>
  fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);

/**
 * Changes only what differs, so that focus, selection and a screen reader's position survive a refresh.
 * @type {(parent: Element, ...children: Content[]) => void}
 */
export function update(parent, ...children) {
  const wanted = [...element('div', {}, children).childNodes];
  wanted.forEach((next, index) => {
    const old = parent.childNodes[index];
    if (!old) parent.append(next);
    else if (old.isEqualNode(next)) return;
    else if (old instanceof Element && next instanceof Element && old.nodeName === next.nodeName) patch(old, next);
    else old.replaceWith(next);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild?.remove();
}

/**
 * Like `update`, for content whose rows can move. Elements are reused by position, so a focused link may become another.
 * @type {(parent: Element, content: Content) => void}
 */
export function updateKeepingFocus(parent, content) {
  const link = document.activeElement instanceof HTMLAnchorElement && parent.contains(document.activeElement) && document.activeElement;
  const [href, text] = link ? [link.href, link.text] : [];
  update(parent, content);
  if (!link || (link.isConnected && (link.href === href || link.text === text))) return;
  const moved = [...parent.querySelectorAll('a')].find((other) => other.href === href && other.text === text);
  if (moved) moved.focus({ preventScroll: true });
  else link.blur();
}

/** @type {(old: Element, next: Element) => void} */
function patch(old, next) {
  for (const name of old.getAttributeNames()) {
    if (name !== 'open' && !next.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) old.setAttribute(name, value);
  // After a click, the property no longer follows the attribute.
  if (old instanceof HTMLInputElement) old.checked = next.hasAttribute('checked');
  update(old, ...next.childNodes);
}

/**
 * Wraps content whose number of elements varies, so that `update` leaves its siblings in place.
 * @type {(...content: Content[]) => Element}
 */
export const block = (...content) => element('div', {}, content);

/** @type {(...text: Content[]) => Element} */
export const heading = (...text) => element('h2', {}, text);

/** @type {(...text: Content[]) => Element} */
export const paragraph = (...text) => element('p', {}, text);

/** @type {(...text: Content[]) => Element} */
export const quiet = (...text) => element('div', { class: 'quiet' }, text);

/** @type {(text: string) => Element} */
export const code = (text) => element('code', {}, text);

/**
 * Shows a message of the node, which puts commands in backticks.
 * @type {(text: string) => Content}
 */
export const message = (text) => text.split(/`([^`]+)`/).map((part, index) => (index % 2 ? code(part) : part));

/**
 * Keeps a short text on one line. A long one, such as the name of a pod, must wrap to fit.
 * @type {(text: string | number | null | undefined) => Element}
 */
export const whole = (text) => element('span', { class: String(text).length <= NOWRAP_LENGTH_MAX && 'whole' }, text);

/** @type {(level: Level | 'plain', text: Content) => Element} */
export const badge = (level, text) => element('span', { class: `badge ${level}` }, text);

/** @type {(level: Level, ...text: Content[]) => Element} */
export const notice = (level, ...text) => element('p', { class: `notice ${level}` }, text);

/** @type {(items: Content[], separator: string) => Content} */
export const joined = (items, separator) =>
  items.filter((item) => nodesOf(item).length > 0).map((item, index) => [index > 0 && separator, item]);

/** @type {(values: Record<string, Content>) => Element} */
export function figures(values) {
  const items = Object.entries(values)
    .map(([name, value]) => block(element('dt', {}, name), element('dd', {}, value ?? 'unknown')));
  return element('dl', { class: 'figures' }, items);
}
