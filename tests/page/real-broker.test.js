// The marks of a real broker with default timeouts. scripts/interop.sh --page starts it and the cluster.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { follow, health, inspect, offenses, open, page, row, text } from './support/browser.js';

// A broker is overdue after 72 s.
const OVERDUE_PATIENCE_MS = 110000;

const signal = (name) => process.kill(Number(process.env.BROKER_PID), name);

test('a paused broker is frozen, then overdue, and recovers', async () => {
  await open('brokers');
  await row(/^broker-a ok /);
  signal('SIGSTOP');
  await row(/^broker-a frozen /);
  await health(/1 broker name frozen/);
  await page.getByRole('row', { name: /^broker-a frozen heartbeat overdue / }).waitFor({ timeout: OVERDUE_PATIENCE_MS });
  await inspect('real-frozen');
  signal('SIGCONT');
  await row(/^broker-a ok /);
  await health(/^Healthy$/);
});

test('a killed broker is lost, with its topic', async () => {
  signal('SIGKILL');
  await row(/^broker-a lost /);
  await health(/^1 broker name lost 1 topic without a route$/);
  await follow('broker-a');
  await text('orders');
  await inspect('real-lost');
});

test('the page had no error', () => assert.deepEqual(offenses, []));
