// Three hundred brokers that share a topic.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Broker } from './support/broker.js';
import { firstCells, follow, health, inspect, next, open, page, text, until } from './support/browser.js';
import { write } from './support/cluster.js';

const BROKERS = 300;
const OWN_TOPICS = 8;
/** Leaves room for larger fonts. Without paging, the route is ten times as tall. */
const HEIGHT_PX_MAX = 6000;

const names = (first, count) => Array.from({ length: count }, (_, index) => `broker-${first + index}`);

async function inspectHeight(t, name) {
  const { phone, desk } = await inspect(name);
  t.diagnostic(`${name}: ${phone} px on a phone, ${desk} px on a desktop`);
  assert.ok(phone <= HEIGHT_PX_MAX, `${name} is ${phone} px tall on a phone`);
}

function startBroker(t, name) {
  const own = Array.from({ length: OWN_TOPICS }, (_, index) => [`events-${name}-${index}`, 4]);
  return Broker.start(t, { name, topics: { everywhere: 8, ...Object.fromEntries(own) } });
}

test('a large fleet is paged, with marked broker names first', async (t) => {
  await Promise.all(names(1, BROKERS).map((name) => startBroker(t, name)));
  await write('brokers', 'drain', 'broker-250', '--force');
  await open('route?topic=everywhere');
  await until(firstCells, ['broker-250', ...names(1, 24)]);
  await text('Producers can send to 299 of 300 broker names');
  await inspectHeight(t, 'large-route');
  await next();
  await until(firstCells, names(25, 25));
  await follow('Previous page');
  await text('1 to 25 of 300');
  await page.getByRole('searchbox').fill('broker-29');
  await until(firstCells, ['broker-29', ...names(290, 10)]);

  await open('brokers');
  await text('1 to 25 of 303');
  await inspectHeight(t, 'large-brokers');
  await follow('Broker name');
  await until(firstCells, names(1, 25));
  await page.getByLabel('Only marked').check();
  await until(firstCells, ['broker-250']);

  for (const [view, shown] of [['topics', 'of 3,601'], ['history', '1 to 25 of'], ['nodes', '8 topics not writable']]) {
    await open(view);
    await text(shown);
    await inspectHeight(t, `large-${view}`);
  }
  await write('brokers', 'undrain', 'broker-250');
  await health(/^Healthy$/);
});
