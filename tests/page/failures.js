// Nodes that lag or die. These tests break the cluster, so they run last.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { health, inspect, open, page, row, tab, text, warning } from './support/browser.js';
import { BASE_PORT, BIN, DIR, address, nodes, retry, write } from './support/cluster.js';

test('routes that differ at one revision are called diverged', async (t) => {
  // No real cluster can be made to do this.
  const answer = (id, routeDigest) => ({ id, answer: { revision: 7, total: 1, offset: 0, items: [{ name: 'T', routeDigest }] } });
  await page.route('**/cluster/topics*', (route) => route.fulfill({ json: [answer(1, 'a'), answer(2, 'b'), answer(3, 'a')] }));
  t.after(() => page.unrouteAll());
  await open('topics');
  await text('diverged: nodes 1, 3 vs. node 2');
});

test('clicks do not put off the warning about a frozen node', async (t) => {
  const pid = Number(readFileSync(`${DIR}/1.pid`));
  await open('members');
  await health(/^Healthy$/);
  process.kill(pid, 'SIGSTOP');
  t.after(() => process.kill(pid, 'SIGCONT'));
  let clicks = 0;
  await retry(async () => {
    await tab(clicks++ % 2 ? 'Members' : 'KV');
    assert.equal(await page.locator('#health').textContent(), 'Unknown');
  });
  await warning('this node is not responding');
  process.kill(pid, 'SIGCONT');
  await health(/^Healthy$/);
});

test('clicks do not blame this node for another that is frozen', async (t) => {
  const pid = Number(readFileSync(`${DIR}/3.pid`));
  await write('transfer', '--to', '1');
  await open('members');
  await health(/^Healthy$/);
  process.kill(pid, 'SIGSTOP');
  t.after(() => process.kill(pid, 'SIGCONT'));
  let clicks = 0;
  await retry(async () => {
    await tab(clicks++ % 2 ? 'Members' : 'KV');
    assert.match(await page.locator('#health').textContent(), /Degraded: node.* 3/);
  });
  process.kill(pid, 'SIGCONT');
  await health(/^Healthy$/);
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
  await page.getByRole('link', { name: 'Degraded: node 3' }).click();
  await row(/^3 unreachable/);
  await open('topics');
});

test('without a majority the page says so, and without its node it keeps what it had', async (t) => {
  // For the next test: a broker that node 3 misses, and a later entry with which node 1 stores that it is committed.
  const broker = spawn(BIN, ['play', '--addr', address, '--first', '7', '--brokers', '1', '--topics', '2'], { stdio: 'ignore' });
  t.after(() => broker.kill('SIGKILL'));
  await row(/^play-topic-0 writable 4 /);
  await write('kv', 'put', 'later', 'entry', '1');
  await write('transfer', '--to', '2');
  process.kill(Number(readFileSync(`${DIR}/2.pid`)), 'SIGKILL');
  await open('nodes');
  await health('No leader');
  await page.locator('#view code').getByText('raft-namesrv docs lost-quorum').waitFor();
  assert.doesNotMatch(await page.locator('#view').textContent(), /`/);
  await inspect('no-leader');
  await t.test('the controller is unavailable, and the other tabs still have data', async () => {
    await page.reload();
    await tab('Controller');
    await warning('This data is unavailable: ');
    await text('No data.');
    await health('No leader');
    assert.equal(await page.getByRole('alert').getByRole('link').count(), 0);
    await inspect('no-controller');
    for (const [name, shown] of [
      ['Topics', 'play-topic-0'], ['Brokers', 'play-broker-0'], ['Views', 'no address views'], ['Members', 'voter'],
      ['History', 'later/entry'], ['KV', 'later'], ['Settings', 'listenPort'], ['Nodes', 'unreachable'],
    ]) {
      await tab(name);
      await text(shown);
      await health('No leader');
      assert.doesNotMatch(await page.getByRole('alert').textContent(), /This data/, name);
    }
  });
  await nodes('kill', '1');
  await page.getByRole('alert').getByText('out of date').waitFor();
  await row(/^2 unreachable/);
  const links = await page.getByRole('alert').getByRole('link').evaluateAll((all) => all.map((link) => `${link.text} ${link.href}`));
  assert.deepEqual(links, [2, 3].map((id) => `node ${id} http://127.0.0.1:${Number(BASE_PORT) + 199 + id}/#nodes`));
  await warning('It could not reach the other nodes');
  await inspect('no-answer');
  await tab('Brokers');
  await row(/^play-broker-0 /);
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
  // Whether sends may fail depends on whether the restarted nodes have heard the brokers yet.
  await row(/^play-topic-0 \D+ 4 .* differs on node 3/);
  await row(/^play-topic-10 \D+ 3 .* same on nodes 1, 3/);
  await inspect('topics-disagree');
  await page.getByRole('link', { name: 'play-topic-0', exact: true }).click();
  await page.getByRole('table', { name: 'Route on node 1' }).getByRole('row', { name: /^play-broker-7 differs/ }).waitFor();
  await page.getByRole('table', { name: 'Route on node 3' }).waitFor();
  await inspect('route-disagrees');
});
