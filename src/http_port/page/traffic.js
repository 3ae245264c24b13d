// Samples the node's /metrics, and turns the samples into series. They last until the page is reloaded.

import { get } from './api.js';

const WINDOW_MS = 5 * 60 * 1000;
/** A rate over a shorter interval is mostly noise. */
const INTERVAL_MS_MIN = 1000;
/** A longer interval means that the page was paused or the node did not respond. */
const INTERVAL_MS_MAX = 30000;

/**
 * @typedef {object} Sample
 * @property {number} atMs
 * @property {number} startedSeconds
 * @property {number} lookups
 * @property {number} writes
 * @property {number} connections
 */

/** @typedef {{ atMs: number, value: number | null }} Point A null value interrupts the line. */

/** @type {Map<number, Sample[]>} By node, because a load balancer may alternate between nodes. */
const samplesByNode = new Map();
/** @type {number | undefined} */
let latestNode;
let hasFailed = false;

/** @type {(text: string, series: string) => number | undefined} */
function valueOf(text, series) {
  const line = text.split('\n').find((line) => line.startsWith(`${series} `));
  return line === undefined ? undefined : Number(line.slice(series.length));
}

/** @type {(text: string, atMs: number) => void} */
function record(text, atMs) {
  const node = valueOf(text, 'rocketmq_namesrv_node_id');
  if (node === undefined) throw new Error('not the metrics of a node');
  latestNode = node;
  const samples = (samplesByNode.get(node) ?? []).filter((sample) => atMs - sample.atMs <= WINDOW_MS);
  samplesByNode.set(node, samples);
  if (atMs - (samples.at(-1)?.atMs ?? -Infinity) < INTERVAL_MS_MIN) return;
  // A labeled series is absent until its first event.
  samples.push({
    atMs,
    startedSeconds: valueOf(text, 'process_start_time_seconds') ?? 0,
    lookups: valueOf(text, 'rocketmq_namesrv_requests_total{code="105"}') ?? 0,
    writes: valueOf(text, 'rocketmq_namesrv_raft_proposal_duration_seconds_count{outcome="done"}') ?? 0,
    connections: valueOf(text, 'rocketmq_namesrv_connections_open') ?? 0,
  });
}

/** @type {(canceled: AbortSignal) => Promise<void>} */
export async function sample(canceled) {
  try {
    const response = await get('metrics', canceled);
    record(await response.text(), performance.now());
    hasFailed = false;
  } catch {
    hasFailed ||= !canceled.aborted;
  }
}

/**
 * Counters reset when the process restarts, and may already have passed their old values.
 * @type {(before: Sample, after: Sample) => boolean}
 */
const isContinuous = (before, after) => after.atMs - before.atMs <= INTERVAL_MS_MAX
  && Math.abs(after.startedSeconds - before.startedSeconds) <= 1
  && after.lookups >= before.lookups
  && after.writes >= before.writes;

/** @type {(samples: Sample[], value: (before: Sample, after: Sample) => number) => Point[]} */
const series = (samples, value) => samples.slice(1).map((after, index) =>
  ({ atMs: after.atMs, value: isContinuous(samples[index], after) ? value(samples[index], after) : null }));

/** @type {(samples: Sample[], counter: 'lookups' | 'writes') => Point[]} */
const rates = (samples, counter) =>
  series(samples, (before, after) => ((after[counter] - before[counter]) * 1000) / (after.atMs - before.atMs));

/**
 * Returns the series of the node that responded last, or null if its metrics are unavailable. An outdated view
 * keeps the last series.
 * @type {(isOutdated: boolean) => { node: number, lookups: Point[], writes: Point[], connections: Point[] } | null}
 */
export function traffic(isOutdated) {
  if ((hasFailed && !isOutdated) || latestNode === undefined) return null;
  const samples = samplesByNode.get(latestNode) ?? [];
  return {
    node: latestNode,
    lookups: rates(samples, 'lookups'),
    writes: rates(samples, 'writes'),
    connections: series(samples, (_, after) => after.connections),
  };
}
