// The page in a real browser. scripts/page-test.sh starts the cluster; the tests run in order, and the last ones break it.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import axe from 'axe-core';
import { chromium } from 'playwright-core';

const PATIENCE_MS = 60000;
const DESK = { width: 1280, height: 800 };
const PHONE = { width: 360, height: 740 };
const MARKUP = '<img src=//outside.invalid onerror=alert(1)>';

const { BIN, BASE_PORT, CHROMIUM, DIR, SCREENSHOTS } = process.env;
const address = `127.0.0.1:${BASE_PORT}`;
const origin = `http://127.0.0.1:${Number(BASE_PORT) + 200}`;
const run = promisify(execFile);
const nodes = (...words) => run(fileURLToPath(new URL('../../scripts/cluster.sh', import.meta.url)), words);

// An election may refuse a write.
async function write(...words) {
  for (const end = Date.now() + PATIENCE_MS; ; await sleep(200)) {
    try {
      return await run(BIN, [...words, '--addr', address]);
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

const browser = await chromium.launch({ executablePath: CHROMIUM, args: ['--disable-gpu', '--disable-quic'] });
after(() => browser.close());
const page = await browser.newPage({ viewport: DESK });
page.setDefaultTimeout(PATIENCE_MS);
const offences = [];
page.on('pageerror', (error) => offences.push(error.message));
page.on('console', (message) => message.text().includes('Content Security Policy') && offences.push(message.text()));
page.on('request', (request) => {
  if (request.method() !== 'GET' || !request.url().startsWith(`${origin}/`)) offences.push(request.url());
});

const open = (view) => page.goto(`${origin}/#${view}`);
const text = (wanted) => page.locator('#view').getByText(wanted).first().waitFor();
const row = (name) => page.getByRole('row', { name }).first().waitFor();
const health = (hasText) => page.getByRole('status').filter({ hasText }).waitFor();
const focused = () => page.evaluate(() => document.activeElement.id || document.activeElement.textContent);
const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);

// Checks what is shown against the rules of accessibility and the width of the screen, and keeps pictures.
async function inspect(name) {
  await page.evaluate(`window.axe || (() => { ${axe.source} })(); null`);
  for (const [device, viewport, colorScheme] of [['phone', PHONE, 'dark'], ['desk', DESK, 'light']]) {
    await page.setViewportSize(viewport);
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path: `${SCREENSHOTS}/${name}-${device}.png`, caret: 'initial' });
    const violations = await page.evaluate(async () => {
      // Later rows are like the first ones, and take long to check.
      const found = await axe.run({ exclude: 'tbody tr:nth-child(n+6)' }, { preload: false });
      return found.violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`);
    });
    assert.deepEqual(violations, [], device);
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${device}: too wide`);
  }
}

test('nodes and members of a healthy cluster', async () => {
  await open('');
  await health('Healthy');
  await text('1,200');
  await row(/^\d ready leader 127.0.0.1:\d+ \d+ \d+ 0 [\d.]+ .iB/);
  await inspect('nodes');
  await open('members');
  await row(new RegExp(`^1 voter.* ${address} .* connected`));
  await inspect('members');
});

test('topics come in pages', async () => {
  await open('topics');
  await row(/^play-topic-0 3 12 12 same on nodes 1, 2, 3/);
  await inspect('topics');
  await page.getByRole('link', { name: 'Next page' }).click();
  await text('51 to 100 of 1,200');
  await page.goBack();
  await text('1 to 50 of 1,200');
});

test('the keyboard leads to a route, and a refresh keeps focus and what is unfolded', async () => {
  const press = async (...keys) => {
    for (const key of keys) await page.keyboard.press(key);
  };
  await page.reload();
  await press('Tab', 'Enter', 'Tab');
  assert.equal(await focused(), 'search');
  await page.keyboard.type('TOPIC-1010');
  await page.getByRole('status').filter({ hasText: /^1 to 1 of 1$/ }).waitFor();
  await press('Tab', 'Enter');
  await row(/^play-broker-2 play-cluster 4 4 read and write .*master/);
  await row(/play-topic-1010 new on play-broker-0/);
  assert.equal(await focused(), 'title');
  await inspect('route');
  await press('Tab', 'Tab', 'Tab', 'Tab', 'Enter');
  const before = await page.locator('h2').first().textContent();
  await write('kv', 'put', 'ORDER_TOPIC_CONFIG', 'orders', 'play-broker-0:4');
  await page.getByText(before, { exact: true }).waitFor({ state: 'detached' });
  assert.equal(await focused(), 'Raw response');
  await text('"queueDatas"');
});

test('brokers have their idle time', async () => {
  await open('brokers');
  await row(/^play-broker-1 play-cluster master \S+ 1,200 [\d.]+ s 2 min/);
  await inspect('brokers');
});

test('KV and settings follow changes, and markup stays text', async () => {
  await open('kv');
  await row(/orders/);
  await write('kv', 'put', 'hostile', MARKUP, 'é'.repeat(1024));
  await text(MARKUP);
  await text('and 1 KiB more');
  await inspect('kv');
  await open('settings');
  await row(`listenPort ${BASE_PORT}`);
  await write('settings', 'set', 'orderMessageEnable', 'true');
  await row(/^orderMessageEnable true default: false/);
  await inspect('settings');
});

test('the history is searched', async () => {
  await open('history');
  await row(/orderMessageEnable/);
  await inspect('history');
  await page.getByRole('link', { name: 'Next page' }).click();
  await text('51 to 100 of');
  await page.getByRole('searchbox').fill('onerror');
  await text(/^1 to 1 of 1$/);
  await text(MARKUP);
  await page.getByRole('searchbox').fill('no such thing');
  await text('Nothing found');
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

test('routes that differ at one revision are called diverged', async (t) => {
  // No real cluster can be made to do this.
  const answer = (id, routeDigest) => ({ id, answer: { revision: 7, total: 1, offset: 0, items: [{ name: 'T', routeDigest }] } });
  await page.route('**/cluster/topics*', (route) => route.fulfill({ json: [answer(1, 'a'), answer(2, 'b'), answer(3, 'a')] }));
  t.after(() => page.unrouteAll());
  await open('topics');
  await text('diverged: nodes 1, 3 vs. node 2');
});

test('a dead node is an alert', async () => {
  await open('nodes');
  await nodes('kill', '3');
  await health('Degraded');
  await row(/^3 unreachable/);
  await text(/Alert \S+-3/);
  await inspect('node-down');
  await open('topics');
  await text('Node 3 could not be compared');
});

test('without a majority the page says so, and without its node it keeps what it had', async (t) => {
  // For the next test: a broker that node 3 misses, and a later entry with which node 1 stores that it is committed.
  const broker = spawn(BIN, ['play', '--addr', address, '--first', '7', '--brokers', '1', '--topics', '2'], { stdio: 'ignore' });
  t.after(() => broker.kill('SIGKILL'));
  await row(/^play-topic-0 4 /);
  await write('kv', 'put', 'later', 'entry', '1');
  await write('transfer', '--to', '2');
  process.kill(Number(readFileSync(`${DIR}/2.pid`)), 'SIGKILL');
  await open('nodes');
  await health('No leader');
  await inspect('no-leader');
  await nodes('kill', '1');
  await page.getByRole('alert').getByText('out of date').waitFor();
  await row(/^2 unreachable/);
  await inspect('no-answer');
});

test('the page finds its node again, and shows where a node that is behind disagrees', async (t) => {
  // Nodes 1 and 3 reach each other but hold no election, so node 3 stays behind.
  writeFileSync(`${DIR}/slow.properties`, 'electionTimeoutMinMillis=300000\nelectionTimeoutMaxMillis=600000\n');
  const members = [1, 2, 3].map((id) => `${id}=127.0.0.1:${Number(BASE_PORT) + 99 + id}`).join();
  for (const id of [1, 3]) {
    const node = spawn(BIN, ['serve', '-c', `${DIR}/slow.properties`, '--node-id', id, '--data', `${DIR}/${id}`,
      '--members', members, '--listen', `127.0.0.1:${Number(BASE_PORT) + id - 1}`], { stdio: 'ignore' });
    t.after(() => node.kill('SIGKILL'));
  }
  await page.getByRole('alert').getByText('may be stale').waitFor();
  await open('topics');
  await row(/^play-topic-0 4 .* differs on node 3/);
  await row(/^play-topic-10 3 .* same on nodes 1, 3/);
  await inspect('topics-disagree');
  await page.getByRole('link', { name: 'play-topic-0' }).click();
  await page.getByRole('table', { name: 'Route on node 1' }).getByText('play-broker-7 differs').waitFor();
  await page.getByRole('table', { name: 'Route on node 3' }).waitFor();
  await inspect('route-disagrees');
});

test('the page had no error, only read, and asked no other host', () => assert.deepEqual(offences, []));
