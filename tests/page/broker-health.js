// The marks of brokers and topics, the verdict, and the view of one broker name.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Broker, TEMPLATE_TOPIC } from './support/broker.js';
import { firstCells, focused, follow, health, inspect, intercept, item, open, page, row, text, until } from './support/browser.js';
import { MARKUP, origin, write } from './support/cluster.js';

const TOPICS = { orders: 8, payments: 4 };

const greenVerdicts = () => page.locator('#health .good').count();

test('a dead master turns the verdict, and its topics are not writable', async (t) => {
  const master = await Broker.start(t, { name: 'broker-a', topics: TOPICS });
  await Broker.start(t, { name: 'broker-a', id: 1, topics: TOPICS });
  await open('route?topic=orders');
  await row(/^broker-a ok read and write 8 8 shop/);
  await health(/^Healthy$/);
  master.die();
  await health(/^1 broker name without a master 2 topics not writable$/);
  assert.equal(await greenVerdicts(), 0);
  await row(/^broker-a no master read only 8 8 shop \S+ \(slave 1\)$/);
  await text('Not writable');
  await inspect('dead-master-route');
  await follow('broker-a');
  await text('Producers cannot send to a broker name that has no master');
  await row(/^slave 1 ok /);
  await item(/broker-a id 0 at \S+ removed: it closed its last connection/);
  await inspect('dead-master-broker');
  await open('nodes');
  await text(/^1 broker name without a master: broker-a\.$/);
  await inspect('dead-master-nodes');
  await follow('2 topics not writable');
  await until(firstCells, ['orders', 'payments']);
  await row(/^orders not writable 1 8 0 of 8/);
  await master.register();
  await health(/^Healthy$/);
});

test('the topics that lost their last route are counted, listed and found', async (t) => {
  const topics = Object.fromEntries(Array.from({ length: 30 }, (_, index) => [`down-${index + 10}`, 4]));
  const broker = await Broker.start(t, { name: 'broker-d', topics });
  await Broker.start(t, { name: 'broker-e', topics: { 'down-10': 4, other: 4 } });
  broker.die();
  await open('nodes');
  await health(/^1 broker name lost 29 topics without a route$/);
  await text(/^29 topics without a route: down-11, .* and 24 more/);
  await open('broker?name=broker-d');
  await page.locator('#view').getByRole('link', { name: '29 topics without a route' }).click();
  await row(/^down-11 broker-d$/);
  await inspect('lost-topics');
  await page.getByRole('link', { name: 'Next page' }).first().click();
  await row(/^down-39 broker-d$/);
  await page.getByRole('searchbox').fill('WN-22');
  await row(/^down-22 broker-d$/);
  await broker.register();
  await health(/^Healthy$/);
});

test('a lost broker says how many topics have lost its queues', async (t) => {
  const topics = (count) => Object.fromEntries(Array.from({ length: count }, (_, index) => [`shared-${index}`, 4]));
  const broker = await Broker.start(t, { name: 'broker-d', topics: { ...topics(105), [TEMPLATE_TOPIC]: 8 } });
  await Broker.start(t, { name: 'broker-e', topics: { ...topics(100), [TEMPLATE_TOPIC]: 8 } });
  await open('broker?name=broker-d');
  await row(/^master ok/);
  broker.die();
  await text('5 topics without a route');
  await text("100 topics lost this broker's queues");
  await text('0, and 105 before it was lost');
});

test("the focus stays on a broker's link when the rows move", async (t) => {
  await Broker.start(t, { name: 'zz-last', topics: TOPICS });
  await open('brokers');
  await page.getByRole('link', { name: 'play-broker-1' }).focus();
  await write('brokers', 'drain', 'zz-last', '--force');
  t.after(() => write('brokers', 'undrain', 'zz-last'));
  await until(async () => (await firstCells())[0], 'zz-last');
  assert.equal(await focused(), 'play-broker-1');
});

test('a route shows its order entry, and says if that makes sends fail', async (t) => {
  await Broker.start(t, { name: 'broker-o', topics: { ordered: 4, other: 4 } });
  await write('settings', 'set', 'orderMessageEnable', 'true');
  t.after(() => write('settings', 'set', 'orderMessageEnable', 'false'));
  t.after(() => write('kv', 'delete', 'ORDER_TOPIC_CONFIG', 'ordered'));
  await write('kv', 'put', 'ORDER_TOPIC_CONFIG', 'ordered', 'broker-o:8');
  await open('route?topic=ordered');
  await text('from the order entry broker-o:8');
  await text('8 queues on "broker-o", which has 4');
  await write('kv', 'put', 'ORDER_TOPIC_CONFIG', 'ordered', 'broker-o:4');
  await text('Producers can send to 1 of 1');
});

test('a broker name whose only process died is lost', async (t) => {
  const broker = await Broker.start(t, { name: 'broker-b', topics: { refunds: 4, returns: 4 } });
  await open('route?topic=refunds');
  await row(/^broker-b ok/);
  broker.die();
  await health(/^1 broker name lost 2 topics without a route$/);
  await text('No route.');
  await text('No longer in this route: broker-b lost');
  await page.locator('#health').getByRole('link').first().click();
  await until(firstCells, ['broker-b']);
  await row(/^broker-b lost no master shop .* \(master, lost\)$/);
});

test('a master whose slave has died may refuse sends', async (t) => {
  await Broker.start(t, { name: 'broker-d', topics: TOPICS });
  const slave = await Broker.start(t, { name: 'broker-d', id: 1, topics: TOPICS });
  slave.die();
  await open('route?topic=orders');
  await health('1 broker name with one copy left');
  await text('Sends may be refused by 1 with one copy left');
  await follow('broker-d');
  await text(/The slave 1 was at \S+:\d+/);
  await inspect('dead-slave');
  await slave.register();
});

test('a drain is a notice, unless it leaves a topic without a writable queue', async (t) => {
  await Broker.start(t, { name: 'broker-a', topics: TOPICS });
  await Broker.start(t, { name: 'broker-b', topics: TOPICS });
  await write('brokers', 'drain', 'broker-b');
  await open('brokers');
  await health(/^Healthy, 1 broker name drained$/);
  assert.equal(await greenVerdicts(), 0);
  await row(/^broker-b drained shop/);
  assert.equal((await firstCells())[0], 'broker-b');
  await inspect('drained-brokers');
  await follow('broker-b');
  await text(/Requested by \S+ at \d{4}-/);
  await inspect('drained-broker');
  await follow('2');
  await until(firstCells, ['orders', 'payments']);
  await text('Topics on broker-b drained');
  await row(/^orders writable 2 16 8 of 16 /);
  await follow('orders');
  await row(/^broker-b drained read only 8 8 shop/);
  await text('Producers can send to 1 of 2 broker names');
  await write('brokers', 'drain', 'broker-a', '--force');
  await health(/^2 broker names drained 2 topics not writable$/);
  for (const name of ['broker-a', 'broker-b']) await write('brokers', 'undrain', name);
  await health(/^Healthy$/);
});

test('the reason for a drain is in the list and in each timeline, where it outlasts the drain', async (t) => {
  await Broker.start(t, { name: 'broker-r', topics: TOPICS });
  await write('brokers', 'drain', 'broker-r', '--force');
  await write('brokers', 'undrain', 'broker-r');
  await write('brokers', 'drain', 'broker-r', '--force', '--reason', MARKUP);
  try {
    for (const view of ['history', 'nodes', 'broker?name=broker-r', 'route?topic=orders']) {
      await open(view);
      await until(() => page.locator('.timeline li > div > :first-child', { hasText: 'broker-r drained' }).allTextContents(),
        [`broker-r drained (${MARKUP})`, 'broker-r drained']);
    }
    await open('brokers');
    await row(`broker-r drained ${MARKUP}`);
  } finally {
    await write('brokers', 'undrain', 'broker-r');
  }
  await open('history');
  await text('broker-r undrained');
  await text(`broker-r drained (${MARKUP})`);
});

test('names that differ only in white space look different', async (t) => {
  for (const name of ['twin', 'twin ', 'twin\u00a0']) await Broker.start(t, { name, topics: TOPICS });
  await open('brokers?search=twin');
  await until(async () => (await firstCells()).sort(), ['"twin "', '"twin\\u{a0}"', 'twin']);
});

test('a node that does not remember the lost topics says so in their list', async (t) => {
  await intercept(t, '**/topics/lost?*', (route) => route.fulfill({ json: { total: 0, offset: 0, items: [], incomplete: true } }));
  await open('topics');
  await text('Ask a node that ran when the broker was lost.');
});

test('a topic that its master does not list is shown in its route and with its broker', async (t) => {
  // The fleet's own sample of 20 topics does not reach the last one.
  const lost = Object.fromEntries(Array.from({ length: 21 }, (_, index) => [`lost-${index + 10}`, 4]));
  const kept = { 'broker-u': 1, [TEMPLATE_TOPIC]: 8, kept: 4 };
  const broker = await Broker.start(t, { name: 'broker-u', topics: { ...kept, ...lost } });
  await Broker.start(t, { name: 'broker-a', topics: { 'lost-30': 4, other: 4 } });
  broker.topics = kept;
  await open('route?topic=lost-30');
  // It takes three registrations, or more if an election intervenes.
  await until(async () => {
    await broker.register();
    return (await (await fetch(`${origin}/api/v1/fleet`)).json()).unlisted.length;
  }, 1);
  await row(/^broker-u not listed read and write/);
  await row(/^broker-a ok/);
  assert.deepEqual(await firstCells(), ['broker-u', 'broker-a']);
  await text('The master of broker-u does not list 1 routed topic: lost-30.');
  await text('mqadmin updateTopic');
  await inspect('not-listed');
  await follow('broker-u');
  await text(/does not list 21 routed topics: lost-10, .* and 16 more/);
  await open('route?topic=kept');
  await row(/^broker-u ok/);
  await open('route?topic=lost-30');
  await broker.wipeWritePermission();
  await row(/^broker-u write permission wiped not listed/);
  broker.topics = { ...kept, ...lost };
  await broker.register();
  await page.getByText('not listed').waitFor({ state: 'detached' });
});

test('a route does not call a broker ok whose health is unknown', async (t) => {
  await intercept(t, '**/api/v1/fleet?*', (route) => route.fulfill({ status: 500 }));
  await open('route?topic=play-topic-0');
  await row(/^play-broker-0 unknown read and write/);
});

test('a wiped write permission is marked', async (t) => {
  const broker = await Broker.start(t, { name: 'broker-c', topics: TOPICS });
  await broker.wipeWritePermission();
  await open('brokers');
  await row(/^broker-c write permission wiped/);
  await health('1 broker name without write permission');
});

test('overdue, held and unknown marks are shown in words', async (t) => {
  // On real brokers, the first two last only until a timeout.
  const group = (broker, marks) => ({ broker, cluster: 'shop', topics: 2, marks, members: [] });
  const groups = [group('late', ['overdue']), group('kept', ['overdue', 'held'])];
  await intercept(t, '**/api/v1/fleet*', async (route) => route.fulfill({ json: { ...await (await route.fetch()).json(), groups } }));
  await open('brokers');
  await row(/^kept held by the eviction guard heartbeat overdue shop/);
  await row(/^late heartbeat overdue shop/);
  await health(/^1 broker name held by the eviction guard, 1 more marked$/);
  await inspect('held');
  groups.splice(0, 2, group('new', ['on-fire']));
  await row(/^new on-fire shop/);
  await health(/^1 broker name marked on-fire$/);
});

test('hostile names stay text, and their links work', async (t) => {
  const name = `${MARKUP}&name=x#?%zz${'w'.repeat(100)}`;
  const topic = `${MARKUP}&topic=y`;
  const topics = { [topic]: 1, ['__proto__']: 1 };
  await Broker.start(t, { name, id: 1, cluster: MARKUP, topics });
  const master = await Broker.start(t, { name, cluster: MARKUP, topics });
  master.die();
  await open('nodes');
  await text(/^2 topics not writable: /);
  await inspect('hostile-nodes');
  await follow(name);
  await page.getByRole('heading', { name: `Broker ${name}` }).waitFor();
  await row(/^slave 1 ok/);
  await inspect('hostile-broker');
  await follow('2');
  await until(firstCells, [topic, '__proto__']);
  await follow(topic);
  await until(firstCells, [name]);
  await inspect('hostile-route');
  assert.equal(await page.locator('img').count(), 0);
});

test('an unknown broker name has a view too', async () => {
  await open('broker?name=nobody');
  await text('No broker with this name is registered');
  await health(/^Healthy$/);
});
