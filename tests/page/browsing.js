// Browsing a healthy cluster.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { firstCells, focused, follow, health, inspect, item, next, open, page, press, row, tabTo, text, until } from './support/browser.js';
import { BASE_PORT, MARKUP, PATIENCE_MS, address, write } from './support/cluster.js';

const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);

test('nodes and members of a healthy cluster', async () => {
  await open('');
  await health(/^Healthy$/);
  await text('1,200');
  await row(/^\d ready leader 127.0.0.1:\d+ \d+ \d+ 0 [\d.]+ .iB/);
  await inspect('nodes');
  await open('members');
  await row(new RegExp(`^1 voter.* ${address} .* connected`));
  await inspect('members');
});

test('topics come in pages', async () => {
  await open('topics');
  await row(/^play-topic-0 writable 3 12 12 same on nodes 1, 2, 3/);
  await inspect('topics');
  await next();
  await text('26 to 50 of 1,200');
  await page.goBack();
  await text('1 to 25 of 1,200');
});

test('each page leads back to the one before', async () => {
  await next();
  await text('26 to 50 of 1,200');
  const second = await firstCells();
  await next();
  await text('51 to 75 of 1,200');
  await follow('Previous page');
  await text('26 to 50 of 1,200');
  assert.deepEqual(await firstCells(), second);
  await follow('Previous page');
  await text('1 to 25 of 1,200');
});

test('a link beyond the end of a list shows its last page', async () => {
  await open('history?offset=100000');
  await text(/^\d+ to (\d+) of \1$/);
  await open('topics?sort=name&after=zzz');
  await text('1,176 to 1,200 of 1,200');
  await follow('Previous page');
  await text('1,151 to 1,175 of 1,200');
});

test('going back returns to the same place', async () => {
  await open('topics');
  await text('1 to 25 of 1,200');
  const link = page.getByRole('link', { name: 'play-topic-24', exact: true });
  await link.scrollIntoViewIfNeeded();
  const position = () => page.evaluate(() => scrollY);
  const before = await position();
  assert.ok(before > 0);
  await link.click();
  await text('Raw response');
  await page.goBack();
  await text('1 to 25 of 1,200');
  await until(position, before);
});

test('the keyboard leads to a route, and a refresh keeps focus and what is unfolded', async () => {
  await page.reload();
  await press('Tab', 'Enter', 'Tab');
  assert.equal(await focused(), 'search');
  await page.keyboard.type('TOPIC-1010');
  await page.getByRole('status').filter({ hasText: /^1 to 1 of 1$/ }).waitFor();
  await tabTo('play-topic-1010');
  await press('Enter');
  await row(/^play-broker-2 ok read and write 4 4 play-cluster .*master/);
  await item(/play-broker-0 id 0 at \S+ registered/);
  assert.equal(await focused(), 'title');
  await inspect('route');
  await tabTo('Raw response');
  await press('Enter');
  const before = await page.locator('h2').first().textContent();
  await write('kv', 'put', 'ORDER_TOPIC_CONFIG', 'orders', 'play-broker-0:4');
  await page.getByText(before, { exact: true }).waitFor({ state: 'detached' });
  assert.equal(await focused(), 'Raw response');
  await text('"queueDatas"');
});

test('brokers have their idle time', async () => {
  await open('brokers');
  await row(/^play-broker-1 ok play-cluster 1,200 [\d.]+ s \S+ \(master\)/);
  await inspect('brokers');
});

test('KV and settings follow changes, and markup stays text', async () => {
  await open('kv');
  await row(/orders/);
  await write('kv', 'put', 'hostile', MARKUP, 'é'.repeat(1024));
  await text(MARKUP);
  await text('and 1 KiB more');
  await inspect('kv');
  await follow('Show all');
  await until(() => page.locator('#view pre').textContent(), 'é'.repeat(1024));
  await inspect('kv-entry');
  await open('kv?search=éé');
  await text('not values');
  await open('settings');
  await row(`listenPort ${BASE_PORT}`);
  await write('settings', 'set', 'orderMessageEnable', 'true');
  await row(/^orderMessageEnable true default: false/);
  await inspect('settings');
});

test('a chosen theme wins over that of the system, and stays', async () => {
  const light = await background();
  await page.getByLabel('Theme').selectOption('dark');
  await page.reload();
  assert.notEqual(await background(), light);
  await page.getByLabel('Theme').selectOption('');
  assert.equal(await background(), light);
});

test("a browser's EventSource reads a watch", { timeout: PATIENCE_MS }, async () => {
  const [id, data] = await page.evaluate(() => new Promise((resolve) => {
    const watch = () => {
      const source = new EventSource('api/v1/watch?from=0');
      source.addEventListener('error', () => source.readyState === EventSource.CLOSED && watch());
      source.addEventListener('changes', (event) => {
        source.close();
        resolve([event.lastEventId, JSON.parse(event.data)]);
      });
    };
    watch();
  }));
  assert.equal(Number(id), data.revision);
});
