// The timeline.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect, item, next, open, page, text, until } from './support/browser.js';
import { MARKUP, write } from './support/cluster.js';

const sections = async () => [...new Set(await page.locator('.timeline .when .badge').allTextContents())].sort();

test('the history is searched', async () => {
  for (let number = 1; number <= 30; number++) await write('kv', 'put', 'numbered', `key-${number}`, 'value');
  await open('history');
  await item(/key-30 put/);
  await next();
  await item(/orderMessageEnable/);
  await text(/^26 to \d+ of/);
  await inspect('history');
  await page.getByRole('searchbox').fill('onerror');
  await text(/^1 to 1 of 1$/);
  await text(MARKUP);
  await page.getByRole('searchbox').fill('no such thing');
  await text('Nothing found');
});

test('cluster events and administrative changes can be isolated', async () => {
  await open('history');
  await page.getByRole('checkbox', { name: 'Cluster' }).check();
  await until(sections, ['Cluster']);
  await item(/node \d is the leader in term \d+/);
  await page.getByRole('checkbox', { name: 'Admin' }).check();
  await until(sections, ['Admin', 'Cluster']);
  await page.reload();
  await item(/orderMessageEnable changed from false to true/);
  assert.deepEqual(await sections(), ['Admin', 'Cluster']);
  await inspect('timeline');
  await page.goBack();
  await until(sections, ['Cluster']);
  assert.equal(await page.getByRole('checkbox', { name: 'Admin' }).isChecked(), false);
});

test('a record links to its broker', async () => {
  await open('history?sections=brokers');
  await page.getByRole('link', { name: 'play-broker-1', exact: true }).first().click();
  await page.getByRole('heading', { name: 'Broker play-broker-1' }).waitFor();
});
