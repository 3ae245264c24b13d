// Sorting, filtering and paging.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Broker } from './support/broker.js';
import { firstCells, focused, follow, inspect, next, open, page, press, row, tabTo, text, until } from './support/browser.js';
import { origin, write } from './support/cluster.js';

const numbered = (prefix, first, count, step = 1) => Array.from({ length: count }, (_, index) => `${prefix}${first + index * step}`);
const sortedColumn = () => page.locator('th[aria-sort]').evaluate((head) => `${head.textContent} ${head.ariaSort}`);

test('topics are in natural order across pages, in both directions', async () => {
  await open('topics?sort=name');
  await until(firstCells, numbered('play-topic-', 0, 25));
  await next();
  await until(firstCells, numbered('play-topic-', 25, 25));
  await follow('Topic');
  await until(firstCells, numbered('play-topic-', 1199, 25, -1));
  await page.getByRole('link', { name: 'Next page' }).last().click();
  await until(firstCells, numbered('play-topic-', 1174, 25, -1));
  assert.equal(await focused(), '26 to 50 of 1,200');
});

test('the keyboard sorts, and the order survives a refresh, a search and a reload', async (t) => {
  const topics = Object.fromEntries(numbered('wide-', 1, 30).map((name, index) => [name, 100 + index]));
  const broker = await Broker.start(t, { name: 'wide', topics });
  await open('topics');
  await page.reload();
  await text('of 1,230');
  await tabTo('Read queues');
  await press('Enter');
  await until(sortedColumn, 'Read queues ascending');
  await press('Enter');
  await until(firstCells, numbered('wide-', 30, 25, -1));
  broker.topics['wide-31'] = 130;
  await broker.register();
  await until(firstCells, numbered('wide-', 31, 25, -1));
  assert.equal(await focused(), 'Read queues');
  await next();
  await until(firstCells, [...numbered('wide-', 6, 6, -1), ...numbered('play-topic-', 0, 19)]);
  await page.getByRole('searchbox').fill('wide-3');
  await page.reload();
  await until(firstCells, ['wide-31', 'wide-30', 'wide-3']);
  assert.equal(await sortedColumn(), 'Read queues descending');
});

test('system and retry topics are hidden until asked for', async (t) => {
  await Broker.start(t, { name: 'mixed', topics: { '%DLQ%billing': 1, '%RETRY%billing': 1, BenchmarkTest: 8, billing: 8 } });
  await open('topics?broker=mixed');
  await until(firstCells, ['billing']);
  await page.getByLabel('Show system topics').check();
  await until(firstCells, ['BenchmarkTest system', 'billing']);
  await page.getByLabel('Show retry topics').check();
  await until(firstCells, ['%DLQ%billing retry', '%RETRY%billing retry', 'BenchmarkTest system', 'billing']);
  await inspect('topic-classes');
  await follow('Show all');
  await text('1 to 25 of 1,204');
  await open('topics?search=dlq');
  await until(firstCells, ['%DLQ%billing retry']);
});

test('topics that are not writable come first', async (t) => {
  await Broker.start(t, { name: 'closed', topics: { yes: 1, zero: 0 } });
  await open('topics');
  await until(firstCells, ['zero', ...numbered('play-topic-', 0, 24)]);
  await next();
  await until(firstCells, numbered('play-topic-', 24, 25));
});

test('the page and the nodes agree on the natural order', async (t) => {
  const names = ['n', 'n-02', 'n-2', 'n-2b', 'N-10', 'n-99999999999999999999999', 'n0', 'n00', 'n:', 'n_', 'nA', 'na', 'né', 'n～', 'n😀'];
  await Broker.start(t, { name: 'odd', topics: Object.fromEntries(names.map((name) => [name, 1])) });
  const response = await fetch(`${origin}/api/v1/topics?broker=odd&sort=name`);
  assert.deepEqual((await response.json()).items.map(({ name }) => name), names);
  await open('topics?broker=odd');
  await until(firstCells, names);
});

test('KV entries are sorted across pages', async () => {
  await write('kv', 'put', 'numbered', 'key-100', 'value');
  await open('kv?search=numbered&sort=-key');
  await row(/^numbered key-100/);
  await next();
  await until(() => page.locator('td[data-label="Key"]').allTextContents(), numbered('key-', 6, 6, -1));
});

test('invalid parameters in the URL are ignored', async () => {
  await open('brokers?sort=-nothing&offset=9999');
  await until(firstCells, numbered('play-broker-', 0, 3));
  await open('topics?sort=constructor&afterValue=x&showRetry=maybe&unknown=1');
  await text('1 to 25 of 1,200');
  await open('history?sections=nothing&offset=-1');
  await text('1 to 25 of');
});
