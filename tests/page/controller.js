// Brokers in controller mode.

import { test } from 'node:test';
import { inspect, item, open, page, row, text } from './support/browser.js';
import { play, write } from './support/cluster.js';

test('the controller shows a failover, and so does the view of the broker', async (t) => {
  await open('controller');
  await text('The controller is off');
  await write('settings', 'set', 'enableControllerInNamesrv', 'true');
  play(t, '--first', '20', '--brokers', '2', '--topics', '2', '--replicas', '3');
  await row(/^play-broker-21 ok 1 \d+ .*master/);
  await row(/^play-broker-20 ok 1 \d+ .*master/);
  await write('controller', 'elect', 'play-broker-20');
  await row(/^play-broker-20 ok 2 \d+ .*in sync/);
  await item(/elected master in epoch 2: an operator asked for a switchover; candidates/);
  await write('controller', 'pause', '--reason', '<b>rewiring');
  await text('automatic elections are paused (<b>rewiring)');
  await inspect('controller');
  await write('controller', 'pause', '--undo');
  await page.getByRole('table').getByRole('link', { name: 'play-broker-20' }).click();
  await text(/^Master epoch 2, set epoch \d+$/);
  await inspect('broker-controlled');
});
