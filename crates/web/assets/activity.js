// The top of the home page: what runs and waits now, with a chart of the last hour or day.

import { fill, h, s } from "./dom.js";
import { get, query } from "./api.js";
import { DAY, HOUR, MINUTE, chart, legend, mark, segments, timeAxis } from "./chart.js";
import { clock, counted, number, span } from "./format.js";
import { plain } from "./messages.js";
import { tone } from "./outcomes.js";
import { recentSamples } from "./samples.js";
import { ago } from "./time.js";
import { LOOK_MS, follow } from "./watch.js";
import { fieldValue } from "./zone.js";

/**
 * @import { Queue } from "./backlog.js"
 * @import { Sample } from "./samples.js"
 * @typedef {{from: number, until: number, due: number, running: number, waitMs: number, ended: number, failed: number}} Slice
 */

const RANGES = /** @type {[string, number][]} */ ([["1 hour", HOUR], ["24 hours", DAY]]);
const SLICES = 60;
const [LEFT, TOP, LINES_HEIGHT, BARS_HEIGHT, AXIS_HEIGHT] = [46, 8, 84, 40, 22];
// A wait beyond this is shown as a warning.
const LONG_WAIT_MS = MINUTE;

/**
 * Merges the samples of a range into slices of equal length, with the peaks and the sums of each.
 * @type {(samples: Sample[], from: number, step: number) => Slice[]}
 */
function slicesOf(samples, from, step) {
  /** @type {Map<number, Slice>} */
  const all = new Map();
  for (const { at, ended, due, running, oldestDueMs } of samples.filter((it) => Date.parse(it.at) > from + step)) {
    const start = Math.floor((Date.parse(at) - 1) / step) * step;
    const it = all.get(start) ?? { from: start, until: start, due: 0, running: 0, waitMs: 0, ended: 0, failed: 0 };
    Object.assign(it, { until: Date.parse(at), due: Math.max(it.due, due), running: Math.max(it.running, running), waitMs: Math.max(it.waitMs, oldestDueMs) });
    for (const [status, count] of Object.entries(ended)) {
      it.ended += count;
      it.failed += tone(status) === "failed" ? count : 0;
    }
    all.set(start, it);
  }
  return [...all.values()];
}

/**
 * Draws the waiting and running jobs as lines, and below them the finished ones as bars.
 * @param {{slices: Slice[], now: {due: number, running: number}, from: number, until: number, step: number, width: number}} view
 */
function drawChart({ slices, now, from, until, step, width }) {
  const x = (/** @type {number} */ at) => LEFT + ((Math.min(at, until) - from) / (until - from)) * (width - LEFT - 4);
  const [middle, bottom] = [TOP + LINES_HEIGHT, TOP + LINES_HEIGHT + BARS_HEIGHT];
  const points = [...slices, { ...now, until }];
  const [peak, most] = [Math.max(1, ...points.flatMap((it) => [it.due, it.running])), Math.max(1, ...slices.map((it) => it.ended))];
  const y = (/** @type {number} */ count) => middle - (count / peak) * LINES_HEIGHT;
  const line = (/** @type {"due" | "running"} */ name) => points.map((it) => `${x(it.until)},${y(it[name])}`).join(" ");
  const widthOf = (/** @type {Slice} */ it) => Math.max(2, x(it.from + step) - x(it.from));
  /** @type {(kind: string, it: Slice, count: number) => unknown} */
  const bar = (kind, it, count) => {
    const height = Math.max(2, (count / most) * (BARS_HEIGHT - 10));
    return count > 0 && s(`rect.count.${kind}`, { x: x(it.from) + 1, y: bottom - height, width: widthOf(it) - 1, height });
  };
  /** @type {(at: number, text: string) => unknown} */
  const label = (at, text) => s("text", { x: LEFT - 6, y: at + 4, "text-anchor": "end" }, text);
  const axes = s("g", { "aria-hidden": "true" }, timeAxis({ from, until, x, top: TOP, bottom }), [middle, bottom].map((it) => s("line.base", { x1: LEFT, x2: width, y1: it, y2: it })),
    label(TOP, number(peak)), label(middle - 4, "0"), slices.some((it) => it.ended) && label(middle + 14, number(most)),
    s("polygon.band.queued", { points: `${x(points[0].until)},${middle} ${line("due")} ${x(until)},${middle}` }),
    s("polyline.median.queued", { points: line("due") }), s("polyline.median", { points: line("running") }),
    s("circle.symbol.queued", { cx: x(until), cy: y(now.due), r: 4 }), s("circle.symbol.active", { cx: x(until), cy: y(now.running), r: 4 }));
  const marks = slices.map((it) => mark("slice", `/jobs${query({ since: fieldValue(it.from), until: fieldValue(it.until), tries: true })}`,
    [clock(new Date(it.until).toISOString()), `${number(it.due)} waiting, ${number(it.running)} running`, it.waitMs > 0 && `oldest wait ${span(it.waitMs)}`, `${number(it.ended)} finished, ${number(it.failed)} failed`],
    s("rect.target", { x: x(it.from), y: TOP, width: widthOf(it), height: bottom - TOP }), bar("ok", it, it.ended), bar("failed", it, it.failed)));
  return { height: bottom + AXIS_HEIGHT, label: "Waiting, running and finished jobs over time", parts: [axes, marks] };
}

/** Creates the card, and keeps it current. */
export function activity() {
  /** @type {Sample[]} */
  let samples = [];
  let [length, chosen, drawn, now] = [HOUR, HOUR, "", { due: 0, running: 0 }];
  const [figures, since] = [h("div.figures"), h("span")];
  const plot = chart((width) => {
    const until = Math.max(Date.now(), Date.parse(samples.at(-1)?.at ?? "") || 0);
    const [step, first] = [length / SLICES, Date.parse(samples[0]?.at ?? "") || until];
    // The few samples of a young replica would be a sliver at the edge.
    const from = Math.max(until - length, Math.min(first - 2 * step, until - length / 4));
    fill(since, first > until - length + 2 * step && `This replica has no figures from before ${clock(new Date(first).toISOString())}.`);
    return drawChart({ slices: slicesOf(samples, from, step), now, from, until, step, width });
  });
  const element = h("section.card", { id: "activity", "aria-label": "Now" },
    h("div.now", figures, segments("Time range", RANGES, length, (it) => { chosen = it; refreshChart(); })), plot.element,
    h("p.swatches", since, legend([["median.queued", "waiting"], ["median", "running"], ["ok", "finished"], ["failed", "failed"]])));

  /** @param {Queue[]} queues */
  function drawFigures(queues) {
    const sum = (/** @type {"due" | "running" | "scheduled" | "completionsPerMinute"} */ name) => queues.reduce((all, it) => all + it[name], 0);
    const backlogs = queues.filter((it) => it.due > 0).sort((a, b) => b.due - a.due);
    const [oldest] = backlogs.toSorted((a, b) => Date.parse(a.oldestDue ?? "") - Date.parse(b.oldestDue ?? ""));
    const kind = oldest && Date.now() - Date.parse(oldest.oldestDue ?? "") > LONG_WAIT_MS ? "warn" : "plain";
    const busy = queues.filter((it) => it.running > 0);
    now = { due: sum("due"), running: sum("running") };
    /** @type {(name: string, href: string, value: unknown, note: unknown, kind?: string) => HTMLElement} */
    const figure = (name, href, value, note, color = "plain") => h("dl", { "data-name": name }, h("dt", name), h("dd", h(`a.${color}`, { href }, value)), h("dd.why", note || "\u00a0"));
    const all = [
      figure("Running", "/jobs?status=running,cancel_request", number(now.running), busy.length === 1 ? busy[0].action : busy.length > 1 && counted(busy.length, "action")),
      figure("Waiting", "/queues", number(now.due), backlogs.length === 1 ? backlogs[0].action : backlogs.length > 1 && `${number(backlogs[0].due)} of ${backlogs[0].action}`, kind),
      figure("Oldest wait", `/queues${query({ text: oldest?.action })}`, oldest ? ago(oldest.oldestDue) : "none", oldest && plain(oldest.limitedBy?.includes(oldest.action) ? oldest.limitedBy : `${oldest.action}: ${oldest.limitedBy}`), kind),
      figure("Finished a minute", "/jobs", number(Math.round(sum("completionsPerMinute"))), ""),
    ];
    const state = all.map((it) => it.outerHTML).join();
    if (state !== drawn) fill(figures, all);
    drawn = state;
  }

  async function loadSamples() {
    [length, { samples }] = [chosen, await recentSamples(chosen)];
    plot.draw();
  }
  drawFigures([]);
  figures.style.visibility = "hidden";
  follow(["jobs", "queues"], async () => {
    drawFigures((await get("/queues")).queues);
    figures.style.visibility = "";
    plot.draw();
  }, 3 * LOOK_MS);
  const refreshChart = follow([], loadSamples);
  return element;
}
