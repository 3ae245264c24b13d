// Address views.

import { test } from 'node:test';
import { Broker } from './support/broker.js';
import { firstCells, follow, inspect, open, row, text, until } from './support/browser.js';
import { write } from './support/cluster.js';

test('address views list their mappings, and a broker shows those that apply to it', async (t) => {
  await open('views');
  await text('There are no address views');
  const { address } = await Broker.start(t, { name: 'broker-a', topics: { orders: 8, payments: 4 } });
  const port = address.split(':')[1];
  await write('views', 'set', 'office', '--clients', '192.0.2.0/24,198.51.100.0/24', '--map', `${address}=mq.example:30911`);
  await write('views', 'set', 'vpn', '--clients', '203.0.113.0/24', '--map', '127.0.0.1=vpn.example');
  await row('office 192.0.2.0/24, 198.51.100.0/24 1');
  await row(`${address} mq.example:30911 office broker-a`);
  await row(/^127.0.0.1 vpn.example vpn broker-a/);
  await inspect('address-views');
  await follow('broker-a');
  await row(`office ${address} mq.example:30911`);
  await row(`vpn ${address} vpn.example:${port}`);
  await follow('office');
  await until(firstCells, ['office', address]);
  for (const name of ['office', 'vpn']) await write('views', 'delete', name);
  await text('There are no address views');
});
