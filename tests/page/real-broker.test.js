// The marks of a real broker with default timeouts. scripts/interop.sh --page starts it and the cluster.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { follow, health, inspect, offenses, open, page, row, text } from './support/browser.js';
import { DIR, write } from './support/cluster.js';

// A broker is overdue after 72 s.
const OVERDUE_PATIENCE_MS = 110000;
// A new leader may grant it its whole timeout of 120 s.
const EXPIRY_PATIENCE_MS = 180000;

const signal = (name) => process.kill(Number(process.env.BROKER_PID), name);

async function warnsOfSends() {
  await open('route?topic=orders');
  await text('Sends may fail');
  await open('topics');
  await row(/^orders sends may fail /);
  await open('brokers');
}

test('a paused broker is frozen, then overdue, and recovers', async () => {
  await open('brokers');
  await row(/^broker-a ok /);
  signal('SIGSTOP');
  await row(/^broker-a frozen /);
  await health(/1 broker name frozen/);
  await warnsOfSends();
  await page.getByRole('row', { name: /^broker-a frozen heartbeat overdue / }).waitFor({ timeout: OVERDUE_PATIENCE_MS });
  await inspect('real-frozen');
  signal('SIGCONT');
  await row(/^broker-a ok /);
  await health(/^Healthy$/);
});

test('without a majority, a running broker is ok and a killed one is not, and later it is lost with its topic', async (t) => {
  const signalOthers = (name) => [2, 3].forEach((id) => process.kill(Number(readFileSync(`${DIR}/${id}.pid`)), name));
  await write('transfer', '--to', '2');
  signalOthers('SIGSTOP');
  t.after(() => signalOthers('SIGCONT'));
  await health('No leader');
  await row(/^broker-a ok /);
  await open('route?topic=orders');
  await text('Producers can send to 1 of 1 broker name.');
  signal('SIGKILL');
  await warnsOfSends();
  await row(/^broker-a state unknown /);
  signalOthers('SIGCONT');
  await page.getByRole('row', { name: /^broker-a lost / }).waitFor({ timeout: EXPIRY_PATIENCE_MS });
  await health(/^1 broker name lost 1 topic without a route$/);
  await follow('broker-a');
  await text('orders');
  await inspect('real-lost');
});

test('the page had no error', () => assert.deepEqual(offenses, []));
