// A rolling upgrade. The responses of older nodes are simulated.

import { test } from 'node:test';
import { firstCells, health, intercept, item, next, open, page, row, text, until } from './support/browser.js';

const OLDER = { id: 3, code: 'unsupported', error: 'it is stopping, or runs an older build' };

const hasParameter = (name) => (url) => url.searchParams.has(name);
const firstThree = async () => (await firstCells()).slice(0, 3);

test('an older member is compared in byte order, and left out of a chosen order', async (t) => {
  await intercept(t, hasParameter('sort'), async (route) => {
    const replies = await (await route.fetch()).json();
    await route.fulfill({ json: replies.with(2, OLDER) });
  });
  await open('topics');
  await text('Topics are in byte order and not filtered, because node 3 may run an older release');
  await until(firstThree, ['play-topic-0', 'play-topic-1', 'play-topic-10']);
  await row(/^play-topic-0 .* same on nodes 1, 2, 3/);
  await next();
  await text('26 to 50 of 1,200');
  await open('topics?sort=-name');
  await text('Node 3 could not be compared');
  await row(/^play-topic-1199 .* same on nodes 1, 2$/);
});

test('an older node behind the same address still serves the lists', async (t) => {
  const reject = (route) => route.fulfill({ status: 400, body: 'unknown field' });
  await intercept(t, hasParameter('sort'), reject);
  await page.route(hasParameter('sections'), reject);
  await page.route('**/api/v1/fleet*', (route) => route.fulfill({ status: 404 }));
  await open('topics?unwritable=true');
  await text('topics are in byte order and not filtered');
  await row(/^play-topic-0 /);
  await health(/^Broker health unknown$/);
  await open('history?sections=admin');
  await text('cannot filter by section');
  await item(/Revision \d+/);
  await open('kv');
  await text('entries are in byte order');
});
