// Requests that fail while the cluster stays intact. failures.js has nodes that really die.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { firstCells, follow, health, inspect, intercept, open, page, row, tab, text, until, warning } from './support/browser.js';

const ANY_DATA = /\/(api\/v1\/|metrics)/;

const refuse = (route) => route.fulfill({ status: 503, json: { error: 'made-up refusal' } });
const disconnect = (route) => route.abort();

// A reload makes the page forget its data.
async function openAfresh(view) {
  await open(view);
  await page.reload();
}

const isWarningOnTop = () => page.getByRole('alert').locator('.notice').last().evaluate((notice) => {
  const { left, top, width, height } = notice.getBoundingClientRect();
  return scrollY > 0 && notice.contains(document.elementFromPoint(left + width / 2, top + height / 2));
});

test('a view whose request is refused says so, and the header keeps its verdict', async (t) => {
  await intercept(t, /api\/v1\/(controller|settings|kv\/entries)\?/, refuse);
  await openAfresh('members');
  for (const name of ['Controller', 'Settings', 'KV']) {
    await tab(name);
    await warning('This data is unavailable: made-up refusal.');
    await text('No data.');
    await health(/^Healthy$/);
    assert.equal(await page.getByRole('alert').getByRole('link').count(), 0);
  }
  await tab('Members');
  await row(/^1 voter/);
  assert.equal(await page.getByRole('alert').textContent(), '');
});

test('the header does not wait for a view', async (t) => {
  await intercept(t, '**/api/v1/settings?*', () => {});
  await openAfresh('settings');
  await health(/^Healthy$/);
  await text('Loading…');
});

test('a view that is refused later keeps its data, marked as out of date', async (t) => {
  await open('kv?search=orders');
  await row(/orders/);
  await intercept(t, '**/api/v1/kv/entries?*', refuse);
  await warning(/out of date: made-up refusal\. Last updated \d{4}-/);
  await row(/orders/);
  await health(/^Healthy$/);
});

test('a warning is in sight at the end of a long page', async (t) => {
  const desk = page.viewportSize();
  t.after(() => page.setViewportSize(desk));
  await openAfresh('history');
  await text('1 to 25 of');
  const expectInSight = async (wanted) => {
    await warning(wanted);
    for (const viewport of [{ width: 360, height: 740 }, desk]) {
      await page.setViewportSize(viewport);
      await page.evaluate(() => scrollTo(0, document.documentElement.scrollHeight));
      await until(isWarningOnTop, true);
    }
  };
  await intercept(t, '**/api/v1/status?*', (route) => route.fulfill({ json: { nodeId: 1, ready: true, leader: null } }));
  await expectInSight('may be stale');
  await page.route(ANY_DATA, disconnect);
  await expectInSight('out of date');
});

test('without its node, each tab keeps its last data', async (t) => {
  await openAfresh('nodes');
  await text('Traffic on node 1');
  await tab('Topics');
  await row(/^play-topic-0 /);
  await tab('Brokers');
  await row(/^play-broker-0 /);
  await intercept(t, ANY_DATA, disconnect);
  await health('Unknown');
  await tab('Topics');
  await row(/^play-topic-0 /);
  await warning(/out of date: this node is not responding\. Last updated \d{4}-/);
  await tab('Nodes');
  await text('Traffic on node 1');
  await tab('Members');
  await row(/^1 voter/);
  await tab('KV');
  await warning('This data is unavailable: this node is not responding.');
  await text('No data.');
  await inspect('no-data');
  await tab('Brokers');
  await follow('Broker name');
  await until(firstCells, ['play-broker-0', 'play-broker-1', 'play-broker-2']);
  await page.getByRole('searchbox').fill('broker-1');
  await until(firstCells, ['play-broker-1']);
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await health(/^Healthy$/);
  await until(() => page.getByRole('alert').textContent(), '');
  assert.equal(await page.locator('.outdated').count(), 0);
});

test('without its node, a search does not pass off the old rows as its result', async (t) => {
  await openAfresh('topics');
  await row(/^play-topic-0 /);
  await intercept(t, ANY_DATA, disconnect);
  await page.getByRole('searchbox').fill('topic-77');
  await text('No data.');
  await page.getByRole('searchbox').fill('');
  await row(/^play-topic-0 /);
});

test('the last data does not wait for a node that hangs', async (t) => {
  await openAfresh('brokers');
  await row(/^play-broker-0 /);
  await intercept(t, ANY_DATA, disconnect);
  await health('Unknown');
  await page.route(ANY_DATA, () => {});
  const asked = page.waitForRequest('**/api/v1/changes?*');
  await tab('Nodes');
  await asked;
  assert.deepEqual(await firstCells(), ['1', '2', '3']);
});

test('the links to other pages omit a node that was unreachable', async (t) => {
  await intercept(t, '**/api/v1/cluster?*', async (route) => {
    const json = await (await route.fetch()).json();
    Object.assign(json.nodes[1], { status: null, error: 'made up' });
    await route.fulfill({ json });
  });
  await openAfresh('nodes');
  await row(/^2 unreachable/);
  await page.route(ANY_DATA, disconnect);
  await until(() => page.getByRole('alert').getByRole('link').allTextContents(), ['node 3']);
});

test('data that the node has since refused for lack of a token does not return', async (t) => {
  await openAfresh('kv?search=orders');
  await row(/orders/);
  await intercept(t, ANY_DATA, (route) => route.fulfill({ status: 401 }));
  await warning('only with a token');
  await page.route(ANY_DATA, disconnect);
  t.after(() => page.evaluate(() => sessionStorage.clear()));
  await page.getByLabel('Token').fill('any');
  await page.keyboard.press('Enter');
  await text('No data.');
});
