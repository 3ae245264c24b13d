// What to do about one alert: its section in docs/runbooks/alerts.md, and the runbooks that its advice links to.

/** @import { Content, Context } from './types.js' */
import { get } from './api.js';
import { block, code, element, heading, paragraph } from './dom.js';
import { alertNotice } from './nodes.js';

/** @type {Document | undefined} The text is from the binary, and changes only with an upgrade. */
let loaded;

/** @type {() => Promise<Document>} */
async function load() {
  const response = await get('page/runbooks', new AbortController().signal);
  return new DOMParser().parseFromString(await response.text(), 'text/html');
}

/**
 * In a section's title, N stands for a node's ID and USE for a purpose.
 * @type {(title: Element, key: string) => boolean}
 */
const names = ({ innerHTML: pattern }, key) => new RegExp(`^${pattern.replace('USE', '.+').replace(/N$/, '\\d+')}$`).test(key);

/**
 * Copies a part of a runbook. The page lacks the rest of the manual, so a link becomes the command that prints its target.
 * @type {(node: Node) => Content}
 */
function copy(node) {
  if (!(node instanceof Element)) return node instanceof Text && node.data;
  if (node.localName === 'a') {
    const name = node.getAttribute('href')?.match(/([\w.-]+?)(?:\/README)?\.md/)?.[1];
    return [contentOf(node), name && [' (', code(`raft-namesrv docs ${name}`), ')']];
  }
  // The view has the only h1.
  const tag = node.localName.replace(/^h([1-5])$/, (_, level) => `h${Number(level) + 1}`);
  return element(tag, { start: node.getAttribute('start') ?? false }, tag === 'td' ? element('div', {}, contentOf(node)) : contentOf(node));
}

/** @type {(parent: Element) => Content} */
const contentOf = (parent) => [...parent.childNodes].map(copy);

/**
 * Returns the runbook that a link names, or only the section.
 * @type {(runbooks: Document, link: Element) => Content}
 */
function linked(runbooks, link) {
  const [file, anchor] = (link.getAttribute('href') ?? '').split('#');
  const parts = [...runbooks.getElementById(file)?.children ?? []];
  const isHeading = (/** @type {Element} */ part) => /^h\d$/.test(part.localName);
  const start = Math.max(0, parts.findIndex((part) => isHeading(part) && part.textContent?.toLowerCase().replaceAll(' ', '-') === anchor));
  const end = parts.findIndex((part, at) => at > start && isHeading(part) && part.localName <= parts[start].localName);
  return parts.length > 0 && element('article', {}, parts.slice(start, end < 0 ? undefined : end).map(copy));
}

/** @type {(runbooks: Document, key: string) => Content} */
function runbook(runbooks, key) {
  const meaning = [...runbooks.querySelectorAll('[id="alerts.md"] h3')].find((title) => names(title, key))?.nextElementSibling;
  const advice = meaning?.nextElementSibling;
  if (!meaning || !advice) return paragraph("There is no runbook for this alert. The alert's own text says what to do.");
  return [
    paragraph(contentOf(meaning)), heading('What to do'), paragraph(contentOf(advice)),
    [...advice.querySelectorAll('a')].map((link) => linked(runbooks, link)),
  ];
}

/** @type {(context: Context) => Promise<Content>} */
export async function alertView({ cluster, isOutdated, query: { key = '' } }) {
  if (!loaded && !isOutdated) loaded = await load().catch(() => undefined);
  const active = (await cluster).alerts.filter((alert) => alert.key === key);
  return [
    block(active.length > 0 ? active.map((alert) => alertNotice(alert)) : paragraph('This alert is not active.')),
    element('div', { class: 'runbook' }, loaded ? runbook(loaded, key) : paragraph('The runbook is unavailable.')),
    paragraph('To list or acknowledge alerts, see ', code('raft-namesrv docs alerts'), '.'),
  ];
}
