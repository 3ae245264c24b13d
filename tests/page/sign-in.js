// Signing in to a node that would show its data anyway, and what an operator sees then.

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { focused, inspect, offenses, page, row } from './support/browser.js';
import { BASE_PORT, BIN, DIR, retry } from './support/cluster.js';

test("an operator signs in, sees a topic's clients and a refused broker, and signs out", async (t) => {
  const [data, port] = [`${DIR}/signing-in`, Number(BASE_PORT) + 51];
  const [at, direct] = [['--addr', `127.0.0.1:${port}`], `http://127.0.0.1:${port + 200}/`];
  const run = (...words) => execFileSync(BIN, words, { encoding: 'utf8', stdio: 'pipe' });
  const start = (...words) => {
    const child = spawn(BIN, words, { stdio: 'ignore' });
    const exited = once(child, 'exit');
    t.after(() => child.kill('SIGKILL') && exited);
  };
  t.after(async () => {
    await page.goto('about:blank');
    offenses.splice(0, Infinity, ...offenses.filter((url) => !url.startsWith(direct)));
  });
  mkdirSync(data);
  writeFileSync(`${data}.token`, run('token', 'first', '--add-to', `${data}/http-tokens`), { mode: 0o600 });
  start('serve', '--data', data, '--listen', `127.0.0.1:${port}`);
  const operate = (...words) => run(...words, '--token-file', `${data}.token`, ...at);
  await retry(() => operate('users', 'list'));
  const [operator, viewer] = ['operator', 'client'].map((role) => operate('users', 'put', `a-${role}`, '--role', role));
  start('play', ...at, '--brokers', '1', '--topics', '2');
  await retry(() => run('route', 'play-topic-0', ...at));

  const button = (name) => page.getByRole('button', { name });
  const signIn = async (token) => {
    await button('Sign in').click();
    assert.equal(await focused(), 'token');
    await page.keyboard.type(token.trim());
    await page.keyboard.press('Enter');
  };
  const hint = page.getByText('Sign in as an operator to see');
  await page.goto(`${direct}#route?topic=play-topic-0`);
  await hint.waitFor();
  await signIn('a-operator:wrong');
  await page.getByText('does not know that token').waitFor();
  await button('Sign out').click();
  await signIn(viewer);
  await page.getByText('Signed in: a-client, with the role client').waitFor();
  await hint.waitFor();
  assert.doesNotMatch(operate('why', '--refused'), /api/, 'the page provokes no refusals');
  await button('Sign out').click();

  await signIn(operator);
  await row(/127\.0\.0\.1.*unsigned.*would be refused/s);
  assert.equal(await page.getByLabel('Token').isVisible(), false);
  await inspect('clients');
  await page.reload();
  await row(/unsigned/);
  await button('Sign out').click();
  await hint.waitFor();
  assert.doesNotMatch(await page.content(), /unsigned/);
  await page.reload();
  await hint.waitFor();

  operate('settings', 'set', 'writeNetworks', '10.0.0.0/8', '--force');
  await page.goto(`${direct}#broker?name=play-broker-0`);
  await page.getByText(/lacks the permission to register.*not in writeNetworks/).waitFor({ timeout: 60000 });
});
