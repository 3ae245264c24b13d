// A node that enforces its users. It is a cluster of its own, because the other suites have no token.

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { focused, inspect, offenses, page, row, tab } from './support/browser.js';
import { BASE_PORT, BIN, DIR, origin, retry } from './support/cluster.js';

test('a node that enforces its users asks for a token, and shows data only with the right one', async (t) => {
  const [data, port] = [`${DIR}/enforcing`, Number(BASE_PORT) + 50];
  const run = (...words) => execFileSync(BIN, words, { encoding: 'utf8', stdio: 'pipe' });
  mkdirSync(data);
  const token = run('token', 'ops', '--add-to', `${data}/http-tokens`);
  writeFileSync(`${DIR}/token`, token, { mode: 0o600 });
  const node = spawn(BIN, ['serve', '--data', data, '--listen', `127.0.0.1:${port}`, '-DaclMode=enforce'], { stdio: 'ignore' });
  const exited = once(node, 'exit');
  const at = ['--addr', `127.0.0.1:${port}`];
  // The page keeps its origin, so that a request to any other host still counts as an offense.
  await page.goto('about:blank');
  await page.route(`${origin}/**`, async (route) => {
    const url = route.request().url().replace(origin, `http://127.0.0.1:${port + 200}`);
    await route.fulfill({ response: await route.fetch({ url, headers: { ...route.request().headers(), 'sec-fetch-site': 'same-origin' } }) });
  });
  t.after(async () => {
    await page.goto('about:blank');
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    node.kill();
    await exited;
  });
  const asOperator = ['--token-file', `${DIR}/token`, ...at];
  await retry(() => run('users', 'list', ...asOperator));
  writeFileSync(`${DIR}/token`, run('users', 'put', 'ops', '--role', 'operator', ...asOperator));
  run('kv', 'put', 'shop', 'key', 'made-up-value', ...asOperator);
  const viewer = run('users', 'put', 'viewer', '--role', 'client', ...asOperator);

  await page.goto(`${origin}/#nodes`);
  await page.getByText('shows its data only with a token').waitFor();
  await inspect('token');
  assert.equal(await focused(), 'token');
  await page.keyboard.type('half-a-tok');
  await tab('KV');
  await page.getByText('shows its data only with a token').waitFor();
  await page.getByLabel('Search').click();
  await Promise.all([page.waitForResponse(/search=sh/), page.keyboard.type('sh')]);
  await page.keyboard.type('op', { delay: 300 });
  assert.equal(await page.getByLabel('Search').inputValue(), 'shop');
  const enter = async (text) => {
    await page.getByLabel('Token').fill(text);
    await page.keyboard.press('Enter');
  };
  await enter('wrong');
  await page.getByText('does not know that token').waitFor();
  assert.doesNotMatch(await page.content(), /made-up-value/);
  await enter(` ${viewer.trim()}\u200b`);
  await row(/made-up-value/);
  assert.equal(await page.getByLabel('Token').isVisible(), false);
  await page.reload();
  await row(/made-up-value/);
  run('users', 'delete', 'viewer', ...asOperator);
  await page.getByText('does not know that token').waitFor();
  await page.reload();
  await page.getByText('shows its data only with a token').waitFor();

  const secret = 'open sesame: 芝麻开门';
  writeFileSync(`${DIR}/secret`, secret, { mode: 0o600 });
  run('users', 'put', 'viewer', '--role', 'client', '--secret-from', `${DIR}/secret`, ...asOperator);
  // Playwright's forwarding changes a header's bytes, so this part goes to the node directly.
  const direct = `http://127.0.0.1:${port + 200}/`;
  await page.goto(`${direct}#kv`);
  await enter(`viewer:${secret}`);
  await row(/made-up-value/);
  await page.goto('about:blank');
  offenses.splice(0, Infinity, ...offenses.filter((url) => !url.startsWith(direct)));
});
