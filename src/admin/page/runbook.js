// What to do about one alert, from the table in docs/runbooks/alerts.md.

/** @import { Content, Context } from './types.js' */
import { get } from './api.js';
import { code, heading, paragraph } from './dom.js';

/** @type {Promise<string> | undefined} The text changes only with an upgrade. */
let runbook;

/**
 * In the table, N stands for a node's ID and USE for a purpose.
 * @type {(cell: string, key: string) => boolean}
 */
const names = (cell, key) => [...cell.matchAll(/`([\w-]+)`/g)]
  .some(([, pattern]) => new RegExp(`^${pattern.replace('USE', '.+').replace(/N$/, '\\d+')}$`).test(key));

/**
 * The page has no other runbooks, so a link becomes the command that prints its target.
 * @type {(markdown: string) => Content}
 */
const prose = (markdown) => markdown
  .replace(/\[([^\]]+)\]\((?:\.\.\/)?([\w-]+)\.md[^)]*\)/g, '$1 (`raft-namesrv docs $2`)')
  .split('`')
  .map((part, index) => (index % 2 === 1 ? code(part) : part));

/** @type {(context: Context) => Promise<Content>} */
export async function alertView({ query: { key = '' } }) {
  runbook ??= get('page/alerts.md', new AbortController().signal).then((response) => response.text());
  const text = await runbook.catch((error) => {
    runbook = undefined;
    throw error;
  });
  const row = text.split('\n').map((line) => line.split('|')).find((cells) => cells.length > 3 && names(cells[1], key));
  return [
    row
      ? [paragraph(prose(row[2])), heading('What to do'), paragraph(prose(row[3]))]
      : paragraph("The alert's own text says what to do."),
    paragraph('To list or acknowledge alerts, see ', code('raft-namesrv docs alerts'), '.'),
  ];
}
