// Orders of names. Pages from several nodes are merged, so these must match src/util/order.rs.

const encoder = new TextEncoder();

/**
 * Returns one character per UTF-8 byte, because JavaScript compares UTF-16 code units.
 * @type {(text: string) => string}
 */
const utf8 = (text) =>
  (/^[ -~]*$/.test(text) ? text : Array.from(encoder.encode(text), (byte) => String.fromCharCode(byte)).join(''));

/** @type {(a: string, b: string) => number} */
const compare = (a, b) => Number(a > b) - Number(a < b);

/** @type {(a: string, b: string) => number} */
const byBytes = (a, b) => compare(utf8(a), utf8(b));

/**
 * Lowercases ASCII, and rewrites each number as a zero, its length and its digits. The zero sorts against
 * other characters as any digit does.
 * @type {(text: string) => string}
 */
const naturalKey = (text) => utf8(text)
  .replace(/[A-Z]+/g, (letters) => letters.toLowerCase())
  .replace(/0*(\d+)/g, (_, digits) => `0${String.fromCharCode(digits.length)}${digits}`);

/**
 * Compares runs of digits by value and ignores ASCII case, so `broker-2` precedes `Broker-10`.
 * @type {(a: string, b: string) => number}
 */
export const natural = (a, b) => compare(naturalKey(a), naturalKey(b)) || byBytes(a, b);
