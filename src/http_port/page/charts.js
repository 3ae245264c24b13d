// Draws the traffic charts.

/** @import { Content } from './types.js' */
/** @import { Point } from './traffic.js' */
import { block, element, heading, quiet, svg } from './dom.js';
import { duration } from './format.js';
import { traffic } from './traffic.js';

const WIDTH = 300;
const HEIGHT = 60;
const SPAN_MS_MIN = 10000;

/** @type {(value: number) => string} */
const rounded = (value) => value.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 });

/**
 * Splits a series at its gaps, and scales it to the chart. The latest point is at the right edge, and zero at
 * the bottom.
 * @type {(points: Point[], spanMs: number, top: number) => [number, number][][]}
 */
function segments(points, spanMs, top) {
  const endMs = points.at(-1)?.atMs ?? 0;
  /** @type {[number, number][][]} */
  const all = [[]];
  for (const { atMs, value } of points) {
    if (value === null) all.push([]);
    else all[all.length - 1].push([WIDTH * (1 - (endMs - atMs) / spanMs), HEIGHT * (1 - value / top)]);
  }
  return all.filter((segment) => segment.length > 0);
}

/** @type {(segment: [number, number][]) => Content} */
function draw(segment) {
  // Repeating the first point makes a single point visible.
  const line = [segment[0], ...segment].map(([x, y]) => `${x.toFixed(1)},${y.toFixed(1)}`).join(' ');
  const [left, right] = [segment[0][0], segment[segment.length - 1][0]];
  return [
    svg('polygon', { points: `${left.toFixed(1)},${HEIGHT} ${line} ${right.toFixed(1)},${HEIGHT}` }),
    svg('polyline', { points: line }),
  ];
}

/** @type {(title: string, points: Point[]) => Element} */
function chart(title, points) {
  const latest = points.at(-1);
  const spanMs = Math.max(SPAN_MS_MIN, latest ? latest.atMs - points[0].atMs : 0);
  const peak = Math.max(0, ...points.map(({ value }) => value ?? 0));
  const description = [`Peak ${rounded(peak)} in the last `, duration(Math.round(spanMs / 1000) * 1000)];
  return element('figure', { class: 'chart' },
    element('figcaption', {}, title, ' ', element('strong', {}, latest?.value == null ? '…' : rounded(latest.value))),
    svg('svg', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', 'aria-hidden': 'true' },
      segments(points, spanMs, Math.max(peak, 1)).map(draw)),
    quiet(latest ? description : 'Collecting samples'));
}

/** @type {(isOutdated: boolean) => Element} */
export function trafficCharts(isOutdated) {
  const series = traffic(isOutdated);
  if (!series) return block(heading('Traffic'), quiet('This node’s metrics are unavailable.'));
  return block(
    heading(`Traffic on node ${series.node}`),
    element('div', { class: 'charts' },
      chart('Lookups per second', series.lookups),
      chart('Writes per second', series.writes),
      chart('Connections', series.connections)));
}
