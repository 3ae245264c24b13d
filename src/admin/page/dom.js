// Builds and updates elements. Text becomes text nodes only, so no name is ever read as markup.

const WHOLE_MAX = 34;

const present = (children) => children.flat(Infinity).filter((child) => child != null && child !== false && child !== '');

export function element(tag, attributes, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...present(children));
  return made;
}

// Changes only what differs, so that focus, selection and a screen reader's place survive a refresh.
export function update(parent, ...children) {
  const wanted = [...element('div', {}, children).childNodes];
  wanted.forEach((next, at) => {
    const old = parent.childNodes[at];
    if (!old) parent.append(next);
    else if (old.isEqualNode(next)) return;
    else if (old.nodeName !== next.nodeName || next instanceof Text) old.replaceWith(next);
    else {
      for (const name of old.getAttributeNames()) {
        if (name !== 'open' && !next.hasAttribute(name)) old.removeAttribute(name);
      }
      for (const { name, value } of next.attributes) old.setAttribute(name, value);
      update(old, ...next.childNodes);
    }
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
}

export const heading = (text) => element('h2', {}, text);
export const quiet = (...text) => element('div', { class: 'quiet' }, text);
// Keeps a short text on one line. A long one, such as the name of a pod, must break to fit.
export const whole = (text) => element('span', { class: String(text).length > WHOLE_MAX ? '' : 'whole' }, text);
export const badge = (level, text) => element('span', { class: `badge ${level}` }, text);
export const notice = (level, ...text) => element('p', { class: `notice ${level}` }, text);
export const link = (view, query, text) => element('a', { href: `#${view}?${new URLSearchParams(query)}` }, text);

// `columns` maps each head to the function that makes its cell of a row.
export function table(label, rows, columns) {
  if (rows.length === 0) return null;
  const heads = Object.keys(columns);
  const cell = (row, head) => element('td', { 'data-label': head }, element('div', {}, columns[head](row)));
  return element('table', { 'aria-label': label },
    element('thead', {}, element('tr', {}, heads.map((head) => element('th', { scope: 'col' }, head)))),
    element('tbody', {}, rows.map((row) => element('tr', {}, heads.map((head) => cell(row, head))))));
}

export function figures(values) {
  const figure = ([name, value]) => element('div', {}, element('dt', {}, name), element('dd', {}, value ?? 'unknown'));
  return element('dl', { class: 'figures' }, Object.entries(values).map(figure));
}

export const number = (value) => value?.toLocaleString('en');

// In the largest of the units that the value reaches.
function scaled(value, units) {
  if (value == null) return null;
  const [unit, size] = Object.entries(units).findLast(([, size], at) => at === 0 || value >= size);
  return whole(`${Number((value / size).toFixed(1))} ${unit}`);
}

export const duration = (ms) => scaled(ms, { s: 1e3, min: 6e4, h: 36e5, d: 864e5 });
export const bytes = (count) => scaled(count, { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 });

// In UTC, as the logs have it. The clock of another machine may give any number.
export function time(unixMs) {
  if (unixMs === 0) return 'bootstrap';
  const text = new Date(unixMs).toJSON();
  return text ? element('time', { datetime: text }, text.slice(0, 19).replace('T', ' ')) : `${unixMs} ms`;
}
