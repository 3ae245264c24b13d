// Sortable tables. A heading is a link, and the URL holds the order: `sort=name`, or `sort=-name` for descending.

/** @import { Column, Content, Place, TableOptions } from './types.js' */
import { block, element } from './dom.js';
import { natural } from './order.js';
import { pageOf, paged } from './paging.js';
import { FIRST_PAGE, href } from './place.js';

/** @typedef {{ id: string | undefined, descending: boolean }} Sort */

/**
 * Returns the order that the URL selects, or the default if it names no column of this table.
 * @type {<Row>(place: Place, options: TableOptions<Row>) => Sort}
 */
export function sortOf({ query }, { columns, sort, prefix = '' }) {
  const chosen = query[`${prefix}sort`] ?? '';
  const id = chosen.replace(/^-/, '');
  if (columns.some((column) => column.id === id)) return { id, descending: chosen !== id };
  return { id: sort ?? columns[0].id, descending: false };
}

/** @type {<Row>(place: Place, options: TableOptions<Row>, column: Column<Row>) => Element} */
function columnHead(place, options, { head, id }) {
  if (!id) return element('th', { scope: 'col' }, head);
  const { prefix } = options;
  const sort = sortOf(place, options);
  const isSorted = sort.id === id;
  const changes = {
    ...(prefix ? { [`${prefix}offset`]: undefined } : FIRST_PAGE),
    [`${prefix ?? ''}sort`]: isSorted && !sort.descending ? `-${id}` : id,
  };
  const direction = isSorted && (sort.descending ? 'descending' : 'ascending');
  return element('th', { scope: 'col', 'aria-sort': direction }, element('a', { href: href(place, changes) }, head));
}

/**
 * Shows rows that are already sorted.
 * @type {<Row>(place: Place, rows: Row[], options: TableOptions<Row>) => Content}
 */
export function table(place, rows, options) {
  if (rows.length === 0) return null;
  const { label, columns } = options;
  const body = rows.map((row) => element('tr', {}, columns.map(({ head, cell, layout }) =>
    element('td', { 'data-label': head, class: layout }, block(cell(row))))));
  return element('table', { 'aria-label': label },
    element('thead', {}, element('tr', {}, columns.map((column) => columnHead(place, options, column)))),
    element('tbody', {}, body));
}

/** @type {<Row>(column: Column<Row> | undefined, a: Row, b: Row) => number} */
function compareBy(column, a, b) {
  const [x, y] = [column?.by?.(a), column?.by?.(b)];
  if (x == null || y == null) return Number(x != null) - Number(y != null);
  return typeof x === 'number' && typeof y === 'number' ? x - y : natural(String(x), String(y));
}

/**
 * Sorts a complete list, and shows one page of it. The first column breaks ties.
 * @type {<Row>(place: Place, rows: Row[], options: TableOptions<Row>, pageSize?: number) => Element}
 */
export function sortedTable(place, rows, options, pageSize) {
  const { columns, prefix } = options;
  const { id, descending } = sortOf(place, options);
  const column = columns.find((column) => column.id === id);
  const sorted = rows.toSorted((a, b) => compareBy(column, a, b) * (descending ? -1 : 1) || compareBy(columns[0], a, b));
  const { items, range } = pageOf(place, sorted, prefix, pageSize);
  return paged(place, range, table(place, items, options));
}

/**
 * Selects the rows that the search finds. It reads the cells themselves, so it finds whatever the table shows, and
 * also a row's `unshown` texts.
 * @type {<Row>(place: Place, rows: Row[], columns: Column<Row>[], unshown?: (row: Row) => string[]) => Row[]}
 */
export function matching({ query }, rows, columns, unshown = () => []) {
  const search = query.search?.trim().toLowerCase();
  if (!search) return rows;
  const matches = (/** @type {string | null} */ text) => text?.toLowerCase().includes(search);
  return rows.filter((row) => unshown(row).some(matches) || columns.some(({ cell }) => matches(block(cell(row)).textContent)));
}
