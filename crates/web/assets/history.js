// The card that leads the page of an action or a cron: key figures, and a chart of its runs.

import { fill, h } from "./dom.js";
import { get } from "./api.js";
import { DAY, HOUR, chart, legend, segments } from "./chart.js";
import { bytes, clock, counted, number, span } from "./format.js";
import { tone } from "./outcomes.js";
import { revisionNotes } from "./revisions.js";
import { MEASURES, percentile, periodLines, runPoints } from "./series.js";
import { isUTC } from "./zone.js";

/** @import { Percentiles, Run } from "./outcomes.js" */
/** @import { Revision } from "./revisions.js" */
/** @import { Measure, Period } from "./series.js" */

/**
 * @typedef {object} Stats
 * @property {Run[]} runs Newest first.
 * @property {Period[]} hours
 * @property {Period[]} days
 * @property {Period} [hoursTotal]
 * @property {Period} [daysTotal]
 * @property {Percentiles} [usualDurationMs]
 * @property {Revision[]} revisions Newest first.
 * @property {Undone} undone
 *
 * @typedef {{unresolved?: number, hasHoles?: boolean}} Undone Work that is not done. It may be older than the runs, or count as canceled.
 *
 * @typedef {"runs" | "hours" | "days"} Range
 */

// A trend compares the first and the last quarter of the durations. Each quarter needs three, to have a useful median.
const TREND_VALUES_MIN = 12;
// A smaller change is reported as steady.
const TREND_PERCENT_MIN = 10;

/**
 * Sums up runs in the same way as the cluster sums up a period.
 * @param {Run[]} runs Oldest first.
 * @returns {Period}
 */
function totalOf(runs) {
  /** @type {(all: (number | undefined)[]) => Percentiles | undefined} */
  const percentiles = (all) => {
    const values = all.filter((it) => it !== undefined);
    return values.length ? { median: percentile(values, 0.5) ?? 0, p95: percentile(values, 0.95) ?? 0, max: Math.max(...values) } : undefined;
  };
  const count = (/** @type {string} */ kind) => runs.filter((it) => tone(it.status) === kind).length;
  return {
    start: runs[0].finishedAt,
    runs: runs.length,
    failures: count("failed"),
    canceled: count("stopped"),
    cpuSeconds: runs.reduce((sum, it) => sum + (it.cpuSeconds ?? 0), 0),
    durationMs: percentiles(runs.filter((it) => tone(it.status) !== "stopped").map((it) => it.durationMs)),
    waitMs: percentiles(runs.map((it) => it.waitMs)),
    peakMemoryBytes: percentiles(runs.map((it) => it.peakMemoryBytes)),
  };
}

/**
 * @param {string} name
 * @param {string | undefined} value
 * @param {string | false | undefined} note
 * @param {string} [kind]
 */
const figure = (name, value, note, kind = "plain") => h("dl", { "data-name": name }, h("dt", name), h(`dd.${value ? kind : "faint"}`, value ?? "–"), h("dd.why", note));

/** @param {number[]} durations Oldest first. */
function trend(durations) {
  const quarter = Math.floor(durations.length / 4);
  const [before, now] = [durations.slice(0, quarter), durations.slice(-quarter)].map((it) => percentile(it, 0.5));
  if (durations.length < TREND_VALUES_MIN || !before || now === undefined) return figure("Trend", undefined, "too little history");
  const percent = Math.round((now / before - 1) * 100);
  const note = [before, now].map((it) => span(it).replaceAll(" ", "\u00a0")).join(" → ");
  if (Math.abs(percent) < TREND_PERCENT_MIN) return figure("Trend", "steady", note);
  return percent > 0 ? figure("Trend", `+${number(percent)}%`, note, "warn") : figure("Trend", `−${-percent}%`, note, "better");
}

/**
 * @param {Period} total
 * @param {number[]} durations The values for the trend, oldest first.
 * @param {Undone} undone
 */
function keyFigures({ start, runs, failures, canceled, cpuSeconds, durationMs, waitMs, peakMemoryBytes }, durations, { unresolved = 0, hasHoles }) {
  const decided = runs - canceled;
  // Rounded down, so that a single failure never shows as 100%.
  const rate = decided ? `${Math.floor(((decided - failures) / decided) * 1000) / 10}%` : undefined;
  return [
    figure("Runs", number(runs), `since ${clock(start).slice(0, -3)}`),
    unresolved > failures || (hasHoles && !failures) ? figure("Succeeded", `${number(decided - failures)} of ${number(runs)}`, unresolved ? `${number(unresolved)} unresolved` : "others did not run", "warn")
      : figure("Succeeded", rate, `${number(failures)} failed${canceled ? `, ${number(canceled)} canceled` : ""}`),
    figure("Median duration", durationMs && span(durationMs.median), durationMs && `p95 ${span(durationMs.p95)}`),
    trend(durations),
    figure("Median wait", waitMs && span(waitMs.median), waitMs && `p95 ${span(waitMs.p95)}`),
    figure("Peak memory", peakMemoryBytes && bytes(peakMemoryBytes.max), cpuSeconds > 0 && `CPU ${span((cpuSeconds * 1000) / runs)}/run`),
  ];
}

/**
 * Creates the card, which stays hidden until a job has finished.
 * @param {string} action
 * @returns {{element: HTMLElement, load: (path: string, undone: Undone) => Promise<Run[]>}} `load` returns the recent runs.
 */
export function historyView(action) {
  /** @type {Stats} */
  let stats = { runs: [], hours: [], days: [], revisions: [], undone: {} };
  /** @type {Range} */
  let range = "runs";
  let measure = MEASURES[0];
  const oldestFirst = () => stats.runs.toReversed();
  const usual = () => (measure === MEASURES[0] ? stats.usualDurationMs?.median : undefined);
  const figures = h("div.figures");
  const key = h("p.swatches");
  const edits = h("div.revisions.faint");
  const plot = chart((width) => {
    const size = { measure, revisions: stats.revisions, width, height: width < 500 ? 210 : 260 };
    const parts = stats[range].length === 0 ? []
      : range === "runs" ? runPoints({ runs: oldestFirst(), usual: usual(), ...size })
        : periodLines({ periods: stats[range], length: range === "days" ? DAY : HOUR, action, ...size });
    return { height: parts.length && size.height, label: `${measure.name} of the last ${counted(stats[range].length, range.slice(0, -1))}`, parts };
  });
  const element = h("section.card", { id: "history", "aria-labelledby": "history-heading", hidden: true },
    h("div.tools", h("h2", { id: "history-heading" }, "Recent runs"), h("span.faint", isUTC ? "in UTC" : "in local time"), h("span.push"),
      segments("Measure", MEASURES.map((it) => [it.name, it]), measure, (/** @type {Measure} */ it) => { measure = it; draw(); }),
      segments("Range", [["By run", "runs"], ["By hour", "hours"], ["By day", "days"]], range, (/** @type {Range} */ it) => { range = it; draw(); })),
    figures, plot.element, key, edits);

  function draw() {
    element.hidden = stats.runs.length === 0;
    if (element.hidden) return;
    plot.draw();
    fill(edits, revisionNotes(stats.revisions));
    const total = range === "runs" ? totalOf(oldestFirst()) : stats[`${range}Total`];
    const durations = range === "runs" ? oldestFirst().flatMap((it) => (it.status === "done" ? it.durationMs ?? [] : [])) : stats[range].flatMap((it) => it.durationMs?.median ?? []);
    fill(figures, total && keyFigures(total, durations, stats.undone));
    if (!total) return void fill(key, `No job finished in the last ${range === "hours" ? "48 hours" : "90 days"}.`);
    const line = usual();
    /** @type {[string, string][]} */
    const lines = range === "runs" ? (line === undefined ? [] : [["usual", `usual: ${span(line)}`]]) : measure.middle ? [["median", measure.middle]] : [["median", "median"], ["band", "up to p95"]];
    fill(key, legend([["ok", "succeeded"], ["failed", "failed"], ["stopped", "canceled"], ...lines]));
  }

  /** @type {(path: string, undone: Undone) => Promise<Run[]>} */
  async function load(path, undone) {
    const [runs, { revisions }] = await Promise.all([get(path), get("/revisions", { action })]);
    const fresh = { ...runs, revisions, undone, at: undefined };
    if (JSON.stringify(fresh) !== JSON.stringify(stats)) {
      stats = fresh;
      draw();
    }
    return stats.runs;
  }
  return { element, load };
}
