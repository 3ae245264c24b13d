// The cluster that scripts/page-test.sh started, and commands against it.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

export const PATIENCE_MS = 60000;
export const MARKUP = '<img src=//outside.invalid onerror=alert(1)>';

export const { BIN, BASE_PORT, DIR } = process.env;
export const address = `127.0.0.1:${BASE_PORT}`;
export const origin = `http://127.0.0.1:${Number(BASE_PORT) + 200}`;

const run = promisify(execFile);
export const nodes = (...words) => run(fileURLToPath(new URL('../../../scripts/cluster.sh', import.meta.url)), words);

export async function retry(attempt) {
  for (const end = Date.now() + PATIENCE_MS; ; await sleep(200)) {
    try {
      return await attempt();
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

// An election may refuse a write.
export const write = (...words) => retry(() => run(BIN, [...words, '--addr', address]));

// Simulates brokers until the test ends. They unregister then.
export function play(t, ...flags) {
  const brokers = spawn(BIN, ['play', '--addr', address, ...flags], { stdio: 'ignore' });
  const exited = once(brokers, 'exit');
  t.after(() => {
    brokers.kill();
    return exited;
  });
}
