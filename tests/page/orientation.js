// What tells an operator where and when they are: the cluster's name, local times, and the runbook of an alert.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect, intercept, open, page, text, until } from './support/browser.js';
import { MARKUP, address, nodes } from './support/cluster.js';

test('the header and the title name the cluster', async () => {
  await open('members');
  await page.locator('#cluster').filter({ hasText: /^127\.0\.0\.1 \([0-9a-f]{8}\)$/ }).waitFor();
  const name = await page.locator('#cluster').textContent();
  await text(`Cluster ${name.slice(-9, -1)}`);
  await until(() => page.title(), `Members · ${name} · raft-namesrv`);
});

test('times are local', async (t) => {
  const session = await page.context().newCDPSession(page);
  t.after(() => session.detach());
  await session.send('Emulation.setTimezoneOverride', { timezoneId: 'Asia/Kolkata' });
  await open('history');
  await text(/^\d{4}-\d\d-\d\d \(UTC\+05:30\)$/);
  const [utc, shown] = await page.locator('#view time').first().evaluate((time) => [time.dateTime, time.textContent]);
  assert.equal(shown, new Date(Date.parse(utc) + 330 * 60000).toJSON().slice(11, 19));
});

test('an alert links to its runbook', async (t) => {
  await intercept(t, '**/api/v1/cluster?*', async (route) => {
    const alerts = ['unreachable-3', 'credentials-peer-secret-2', 'newer'].map((key) => ({ key, text: 'made up' }));
    await route.fulfill({ json: { ...await (await route.fetch()).json(), healthy: false, alerts } });
  });
  for (const [key, advice] of [
    ['credentials-peer-secret-2', 'Replace the file.'],
    ['newer', 'own text says what to do'],
    ['unreachable-3', 'replace it (raft-namesrv docs members)'],
  ]) {
    await open('nodes');
    await page.locator('.notice', { hasText: key }).getByRole('link', { name: 'Runbook' }).click();
    await text(advice);
  }
  await text('raft-namesrv members replace');
  await inspect('runbook');
});

test("a runbook has the alert's own text while it is active", async (t) => {
  const alerts = [
    { key: 'unreachable-3', text: `node 3: ${MARKUP}` },
    { key: 'unreachable-2', text: 'node 2 is away', acknowledgedForSeconds: 120 },
    { key: 'newer', text: 'do this' },
  ];
  await intercept(t, '**/api/v1/cluster?*', async (route) => route.fulfill({ json: { ...await (await route.fetch()).json(), alerts } }));
  for (const [key, shown] of [['unreachable-3', `node 3: ${MARKUP}`], ['newer', 'do this'], ['unreachable-2', 'node 2 is away (acknowledged for 2 min)']]) {
    await open(`alert?key=${key}`);
    await until(() => page.locator('#view .notice').allTextContents(), [`Alert ${key}: ${shown}`]);
  }
  // The line breaks of the runbook's source are not part of its text.
  assert.doesNotMatch((await page.locator('article p').allInnerTexts()).join(), /\n/);
  alerts.length = 0;
  await text('This alert is not active');
  await text('What to do');
});

test('the most severe banner is first', async (t) => {
  const alerts = [{ key: 'seen', text: '', acknowledgedForSeconds: 60 }, { key: 'minor', text: '' }, { key: 'no-quorum', text: '' }];
  const groups = [{ broker: 'b', topics: 0, marks: ['no-master'], members: [] }];
  await intercept(t, /api\/v1\/(cluster|fleet)\?/, async (route) => route.fulfill({ json: { ...await (await route.fetch()).json(), alerts, groups } }));
  await open('nodes');
  await until(() => page.locator('#view .notice strong').allTextContents(),
    ['Alert no-quorum: ', '1 broker name without a master: ', 'Alert minor: ', 'Alert seen: ']);
  await open('members');
});

test('an empty cluster says how to start a broker, unless it has lost them', async (t) => {
  let brokerNames = 0;
  await intercept(t, '**/api/v1/fleet?*', async (route) => route.fulfill({ json: { ...await (await route.fetch()).json(), brokerNames } }));
  await page.route('**/api/v1/cluster?*', async (route) => {
    const json = await (await route.fetch()).json();
    for (const { status } of json.nodes) if (status) status.counts.brokers = 0;
    await route.fulfill({ json });
  });
  await open('nodes');
  await text(`raft-namesrv play -n '${address};`);
  await page.getByText('namesrvAddr=').click();
  assert.equal((await page.evaluate(() => String(getSelection()))).trim(), `namesrvAddr=${(await nodes('addresses')).stdout.trim()}`);
  await inspect('empty');
  brokerNames = 1;
  await page.getByText('No broker is registered').waitFor({ state: 'detached' });
});
