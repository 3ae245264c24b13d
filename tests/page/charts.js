// The traffic charts.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { health, inspect, intercept, open, page, text, until } from './support/browser.js';
import { play } from './support/cluster.js';

const chart = (title) => page.getByRole('figure', { name: title });
const lines = (title) => chart(title).locator('polyline').count();

test('the charts follow the traffic of the node', async (t) => {
  play(t, '--first', '10', '--brokers', '1', '--topics', '5', '--change-every-ms', '200', '--lookups', '1');
  await open('nodes');
  await page.reload();
  await text('Traffic on node 1');
  for (const title of ['Lookups per second', 'Writes per second', 'Connections']) {
    await chart(title).locator('strong').filter({ hasText: /[1-9]/ }).waitFor();
  }
  await inspect('charts');
});

test('a counter reset interrupts the line', async (t) => {
  let lookups = 1e9;
  let started = 1000;
  await intercept(t, '**/metrics', (route) => route.fulfill({
    body: [
      'rocketmq_namesrv_node_id 7',
      `process_start_time_seconds ${started}`,
      `rocketmq_namesrv_requests_total{code="105"} ${lookups += 100}`,
    ].join('\n'),
  }));
  await text('Traffic on node 7');
  await until(() => lines('Lookups'), 1);
  lookups = 0;
  await until(() => lines('Lookups'), 2);
  // After this restart, the counter has already passed its old value.
  [lookups, started] = [1e9, 2000];
  await until(() => lines('Lookups'), 3);
  assert.match(await chart('Lookups').locator('.quiet').textContent(), /^Peak [\d.]{1,3} in the last/);
});

test('the overview works without metrics', async (t) => {
  await intercept(t, '**/metrics', (route) => route.fulfill({ status: 403 }));
  await text('metrics are unavailable');
  await health(/^Healthy$/);
});
