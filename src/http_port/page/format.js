// Formats numbers, times and lists.

/** @import { Content } from './types.js' */
import { element, joined, whole } from './dom.js';

/** @type {(value: number | null | undefined) => string | undefined} */
export const number = (value) => value?.toLocaleString('en');

/** @type {(count: number, noun: string) => string} */
export const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? '' : 's'}`;

/**
 * Lists the first items of a set of `total`.
 * @type {(items: Content[], total: number) => Content}
 */
export const firstOf = (items, total) =>
  [joined(items, ', '), total > items.length && ` and ${number(total - items.length)} more`];

/**
 * Uses the largest unit that the value reaches.
 * @type {(value: number | null | undefined, units: Record<string, number>) => Content}
 */
function scaled(value, units) {
  if (value == null) return null;
  const all = Object.entries(units);
  const [unit, size] = all.findLast(([, size]) => value >= size) ?? all[0];
  return whole(`${Number((value / size).toFixed(1))} ${unit}`);
}

/** @type {(ms: number | null | undefined) => Content} */
export const duration = (ms) => scaled(ms, { s: 1e3, min: 6e4, h: 36e5, d: 864e5 });

/** @type {(count: number | null | undefined) => Content} */
export const bytes = (count) => scaled(count, { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 });

const MINUTE_MS = 60000;

/**
 * Splits a time into the browser's day, time of day and zone. The tooltip has UTC, as the logs do. Another
 * machine's clock may report any number.
 * @type {(unixMs: number) => { day: string, clock: Content, zone?: string }}
 */
export function timeParts(unixMs) {
  if (unixMs === 0) return { day: 'Bootstrap', clock: null };
  const date = new Date(unixMs);
  const minutes = -date.getTimezoneOffset();
  const [utc, local] = [date.toJSON(), new Date(unixMs + minutes * MINUTE_MS).toJSON()];
  if (!utc || !local) return { day: `${unixMs} ms`, clock: null };
  const [day, clock] = local.split('T');
  const offset = new Date(Math.abs(minutes) * MINUTE_MS).toJSON().slice(11, 16);
  const zone = minutes === 0 ? 'UTC' : `UTC${minutes < 0 ? '-' : '+'}${offset}`;
  return { day, clock: element('time', { datetime: utc, title: utc }, clock.slice(0, 8)), zone };
}

/** @type {(unixMs: number) => Content} */
export function time(unixMs) {
  const { day, clock, zone } = timeParts(unixMs);
  return element('span', { class: 'whole' }, clock ? [day, ' ', clock, ' ', zone] : day);
}

/** @type {(id: number | string) => string} */
export const role = (id) => (Number(id) === 0 ? 'master' : `slave ${id}`);

/**
 * Quotes a name whose white space would not be seen, so that it differs from the name without it.
 * @type {(name: string) => string}
 */
export const distinct = (name) => (/^ | $|[^\S ]/.test(name)
  ? `"${name.replace(/[^\S ]/g, (space) => `\\u{${space.charCodeAt(0).toString(16)}}`)}"`
  : name);
