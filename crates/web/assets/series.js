// Draws one measure of an action's or a cron's history: a point for each run, or percentiles by hour or day.

import { s } from "./dom.js";
import { query } from "./api.js";
import { DAY, HOUR, MINUTE, dayName, mark, timeAxis } from "./chart.js";
import { bytes, clock, counted, span, statusName } from "./format.js";
import { tone } from "./outcomes.js";
import { revisionLines } from "./revisions.js";
import { fieldValue } from "./zone.js";

/** @import { Percentiles, Run } from "./outcomes.js" */
/** @import { Revision } from "./revisions.js" */

/**
 * @typedef {object} Period The jobs that finished in one hour or day.
 * @property {string} start
 * @property {number} runs
 * @property {number} failures
 * @property {number} canceled
 * @property {number} cpuSeconds
 * @property {Percentiles} [durationMs]
 * @property {Percentiles} [waitMs]
 * @property {Percentiles} [peakMemoryBytes]
 *
 * @typedef {object} Measure
 * @property {string} name
 * @property {(run: Run) => number | undefined} ofRun
 * @property {(period: Period) => {median: number, p95?: number} | undefined} ofPeriod
 * @property {(value: number) => string} format
 * @property {number[]} steps The round distances between the lines of its axis, ascending.
 * @property {string} [middle] The name of the line through the periods, if it is not the median.
 */

const [LEFT, RIGHT, TOP] = [58, 8, 10];
// The room for the labels of the time axis, and for the bars that count each period's runs.
const [AXIS_HEIGHT, COUNTS_HEIGHT] = [22, 44];
const LINES_MAX = 5;
// A value above this multiple of the 90th percentile is drawn at the top edge, so that it does not flatten the rest.
const OUTLIER_FACTOR = 4;

const DURATION_STEPS = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10000, 15000, 30000, ...[1, 2, 5, 10, 15, 30].map((it) => it * MINUTE), ...[1, 2, 3, 6, 12].map((it) => it * HOUR), DAY];
const BYTE_STEPS = Array.from({ length: 31 }, (_, power) => 1024 * 2 ** power);

/** @type {Measure[]} */
export const MEASURES = [
  { name: "Duration", ofRun: (it) => it.durationMs, ofPeriod: (it) => it.durationMs, format: span, steps: DURATION_STEPS },
  { name: "Wait", ofRun: (it) => it.waitMs, ofPeriod: (it) => it.waitMs, format: span, steps: DURATION_STEPS },
  { name: "Memory", ofRun: (it) => it.peakMemoryBytes, ofPeriod: (it) => it.peakMemoryBytes, format: bytes, steps: BYTE_STEPS },
  {
    name: "CPU",
    ofRun: (it) => (it.cpuSeconds === undefined ? undefined : it.cpuSeconds * 1000),
    ofPeriod: (it) => (it.cpuSeconds ? { median: (it.cpuSeconds * 1000) / it.runs } : undefined),
    format: span,
    steps: DURATION_STEPS,
    middle: "mean",
  },
];

/**
 * Returns the value that this share of the values does not exceed.
 * @param {number[]} values
 * @param {number} share
 * @returns {number | undefined}
 */
export const percentile = (values, share) => values.toSorted((a, b) => a - b)[Math.ceil(values.length * share) - 1];

/**
 * Lays out both axes.
 * @param {{width: number, bottom: number, axisAt: number, from: number, until: number, values: number[], measure: Measure, revisions: Revision[]}} plot
 */
function axes({ width, bottom, axisAt, from, until, values, measure, revisions }) {
  const highest = Math.max(1, Math.min(Math.max(0, ...values), OUTLIER_FACTOR * (percentile(values, 0.9) || Infinity)));
  const step = measure.steps.find((it) => it * LINES_MAX >= highest) ?? Math.ceil(highest / LINES_MAX / DAY) * DAY;
  const lines = Math.ceil(highest / step);
  const top = lines * step;
  const x = (/** @type {number} */ at) => LEFT + ((at - from) / (until - from)) * (width - LEFT - RIGHT);
  const y = (/** @type {number} */ value) => bottom - (Math.min(value, top) / top) * (bottom - TOP);
  const rules = Array.from({ length: lines + 1 }, (_, line) => [
    s(line ? "line.rule" : "line.base", { x1: LEFT, x2: width - RIGHT, y1: y(line * step), y2: y(line * step) }),
    s("text", { x: LEFT - 8, y: y(line * step) + 4, "text-anchor": "end" }, line ? measure.format(line * step).replace(/\.0| 0+ \w$/, "").replace(" m ", "m ").replace(" h ", "h ") : "0")]);
  const area = { from, until, x, top: TOP, bottom: axisAt };
  return { x, y, top, grid: s("g", { "aria-hidden": "true" }, timeAxis(area), rules, revisionLines(revisions, area)) };
}

/**
 * Returns the shape of a run. Failures differ in shape as well as in color.
 * @param {string} kind
 * @param {{x: number, y: number, radius: number, isOutlier: boolean}} point
 */
function symbol(kind, { x, y, radius, isOutlier }) {
  const r = radius + 1.5;
  if (isOutlier) return s("path.symbol", { d: `M${x},${y - r}l${r},${2 * r}h${-2 * r}z` });
  return kind === "failed" ? s("path.symbol", { d: `M${x},${y - r}l${r},${r}l${-r},${r}l${-r},${-r}z` }) : s("circle.symbol", { cx: x, cy: y, r: radius });
}

/**
 * Draws a point for each run at the time that it finished, and a line at `usual`.
 * @param {{runs: Run[], measure: Measure, revisions: Revision[], usual?: number, width: number, height: number}} plot `runs` is oldest first.
 */
export function runPoints({ runs, measure, revisions, usual, width, height }) {
  const times = runs.map((it) => Date.parse(it.finishedAt));
  const [first, last] = [Math.min(...times), Math.max(...times)];
  const margin = Math.max(1000, (last - first) / 50);
  const bottom = height - AXIS_HEIGHT;
  const values = runs.flatMap((it) => measure.ofRun(it) ?? []);
  const { x, y, top, grid } = axes({ width, bottom, axisAt: bottom, from: first - margin, until: last + margin, values, measure, revisions });
  const radius = width / runs.length < 8 ? 2.5 : 4;
  const points = runs.map((run, index) => {
    const value = measure.ofRun(run) ?? 0;
    const point = { x: x(times[index]), y: y(value), radius, isOutlier: value > top };
    const facts = MEASURES.map(({ name, ofRun, format }) => {
      const amount = ofRun(run);
      return amount !== undefined && `${name}: ${format(amount)}`;
    });
    return mark(tone(run.status), `/jobs/${run.jobID}`, [`${statusName(run.status)}, ${clock(run.finishedAt)}`, ...facts],
      s("line.stem", { x1: point.x, x2: point.x, y1: bottom, y2: point.y }), s("circle.target", { cx: point.x, cy: point.y, r: 2 * radius + 2 }), symbol(tone(run.status), point));
  });
  return [grid, usual !== undefined && s("line.usual", { x1: LEFT, x2: width - RIGHT, y1: y(usual), y2: y(usual) }), points];
}

/**
 * Draws the median as a line, a band up to the 95th percentile, and below them a bar for each period's runs.
 * @param {{periods: Period[], length: number, action: string, measure: Measure, revisions: Revision[], width: number, height: number}} plot
 */
export function periodLines({ periods, length, action, measure, revisions, width, height }) {
  const starts = periods.map((it) => Date.parse(it.start));
  const [base, bottom] = [height - AXIS_HEIGHT, height - AXIS_HEIGHT - COUNTS_HEIGHT];
  const known = periods.flatMap((period, index) => {
    const value = measure.ofPeriod(period);
    return value ? [{ at: starts[index] + length / 2, low: value.median, high: value.p95 ?? value.median }] : [];
  });
  const { x, y, grid } = axes({ width, bottom, axisAt: base, from: starts[0], until: Math.max(...starts) + length, values: known.map((it) => it.high), measure, revisions });
  const line = known.map((it) => `${x(it.at)},${y(it.low)}`);
  const band = [...line, ...known.map((it) => `${x(it.at)},${y(it.high)}`).reverse()];
  const most = Math.max(...periods.map((it) => it.runs));
  const slot = x(length) - x(0);
  const barWidth = Math.min(slot * 0.7, 28);
  const columns = periods.map((period, index) => {
    const [start, value] = [starts[index], measure.ofPeriod(period)];
    /** @type {(kind: string, count: number) => unknown} */
    const bar = (kind, count) => {
      // One failure among a thousand runs is still visible.
      const size = Math.max(2, (count / most) * (COUNTS_HEIGHT - 12));
      return count > 0 && s(`rect.count.${kind}`, { x: x(start) + (slot - barWidth) / 2, y: base - size, width: barWidth, height: size });
    };
    const tip = [length === DAY ? `${dayName(new Date(start))} (UTC)` : clock(period.start).slice(0, -3), `${counted(period.runs, "run")}, ${period.failures} failed`,
      value && `${measure.middle ?? "median"}: ${measure.format(value.median)}`, value?.p95 !== undefined && `95th percentile: ${measure.format(value.p95)}`];
    return mark("period", `/jobs${query({ action, since: fieldValue(start), until: fieldValue(start + length), tries: true })}`, tip,
      s("rect.target", { x: x(start), y: TOP, width: slot, height: base - TOP }), bar("ok", period.runs), bar("stopped", period.failures + period.canceled), bar("failed", period.failures),
      value && s("circle.symbol", { cx: x(start) + slot / 2, cy: y(value.median), r: slot < 8 ? 2 : 3 }));
  });
  return [grid, s("text", { x: LEFT - 8, y: base - 8, "text-anchor": "end" }, "runs"), s("polygon.band", { points: band.join(" ") }), s("polyline.median", { points: line.join(" ") }), columns];
}
