// The home page's summary of the last 24 hours and the next 24.

import { fill, h, keyed } from "./dom.js";
import { get, query } from "./api.js";
import { called, inWords, place } from "./cron.js";
import { errorLine } from "./failure.js";
import { counted, number, span, time } from "./format.js";
import { follow } from "./watch.js";

/**
 * @typedef {{action: string, runs: number, failures: number, recovered: boolean, unresolved: number, jobID?: string, failedAt: string}} Failures
 * @typedef {{action: string, jobID?: string, durationMs: number, usualMs?: number}} Slowest
 * @typedef {{action: string, name: string, nextRun: string, ticks: number, inWords: string, timeZone: string}} Upcoming
 */

const ROWS_AT_FIRST = 10;
const DELAYED_SHOWN = 3;
// The cluster counts no further.
const DELAYED_MAX = 10000;
const REFRESH_MS = 60000;
// The pause after a load, and the same as a multiple of its duration, which spares a cluster with many actions.
const PAUSE_MIN_MS = 2000;
const PAUSE_FACTOR = 20;

/** @param {{action: string, jobID?: string}} item */
const link = ({ action, jobID }) => h("a", { href: jobID ? `/jobs/${jobID}#output` : `/actions/${encodeURIComponent(action)}`, "data-name": "open" }, h("b", action));

/**
 * Omits the error of unresolved work, which the list above shows once for all actions.
 * @param {Failures} it
 */
const failureRow = (it) => h("li",
  h("div", link(it), h("span.why", h("a", { href: `/jobs${query({ action: it.action, status: "error,worker_dead,worker_shutdown", tries: true })}` }, `${number(it.failures)} of ${counted(it.runs, "run")} failed`),
    it.jobID ? ", last at " : ", last in the hour from ", time(it.failedAt)), it.jobID && !it.unresolved && errorLine(it.jobID)),
  it.recovered && !it.unresolved ? h("span.pill.good", "recovered") : h("span.pill.bad", it.unresolved ? `${number(it.unresolved)} unresolved` : "failed"));

/** @param {Slowest} it */
const slowRow = (it) => h("li", link(it), h("span", it.usualMs !== undefined && h("span.faint", `usually ${span(it.usualMs)} · `), h("span.num", span(it.durationMs))));

/** @param {Upcoming} it */
const upcomingRow = (it) => h("li", h("div", h("a", { href: place(it), "data-name": "open" }, h("b", called(it))), inWords(it)),
  h("span", h("span.num", time(it.nextRun)), it.ticks > 1 && h("span.why", `and ${number(it.ticks - 1)} more`)));

/**
 * Creates a list that shows its first rows, and the others on request. It is hidden while it is empty.
 * @template T
 * @param {string} title
 * @param {(item: T) => HTMLElement} row
 */
function shortList(title, row) {
  const [list, rest] = [h("ul.day-list", { "aria-label": title }), h("p.faint")];
  const element = h("div", h("h3", title), list, rest);
  let rowsMax = ROWS_AT_FIRST;
  /** @type {(items: T[], total: number) => void} */
  function draw(items, total) {
    element.hidden = total === 0;
    keyed(list, items.slice(0, rowsMax), called, row);
    const more = h("button.quiet", { type: "button", onclick: () => { rowsMax = Infinity; draw(items, total); } }, "Show more");
    fill(rest, items.length > rowsMax ? more : total > items.length && `${number(total - items.length)} more are not shown.`);
  }
  return { element, draw };
}

/** @type {(name: string, count: number, kind?: string) => HTMLElement} */
const figure = (name, count, kind = "plain") => h("dl", { "data-name": name }, h("dt", name), h(`dd.${count ? kind : "faint"}`, number(count)));

/**
 * Shows the next jobs that were submitted for later.
 * @type {(element: HTMLElement, count: number) => Promise<void>}
 */
async function loadDelayed(element, count) {
  /** @type {import("./jobtypes.js").Job[]} */
  const jobs = count ? (await get("/jobs", { status: "waiting", due: false, withoutNotifications: true, order: "oldest", limit: Math.min(count, DELAYED_SHOWN) })).jobs : [];
  fill(element, jobs.length > 0 && [h("h3", "Delayed jobs"), h("ul.day-list", { "aria-label": "Delayed jobs" },
    jobs.map((it) => h("li", h("a", { href: `/jobs/${it.id}` }, h("b", it.action)), h("span.num", time(it.scheduledAt))))),
  count > jobs.length && h("p", h("a", { href: "/jobs?status=waiting&due=false" }, "All later jobs"))]);
}

/** Creates the two cards, and keeps them current. */
export function overview() {
  const [since, past, future] = [h("span.faint"), h("div.figures"), h("div.figures")];
  const delayed = h("div");
  const [failed, slowest, upcoming] = [shortList("Failures", failureRow), shortList("Slowest", slowRow), shortList("Next runs", upcomingRow)];
  /** @type {(title: string, note: unknown, ...content: unknown[]) => HTMLElement} */
  const card = (title, note, ...content) => h("section.card", { "aria-label": title }, h("div.card-head", h("h2", title), note), content);
  const element = h("div.halves.days", { hidden: true },
    card("Last 24 hours", since, past, failed.element, slowest.element), card("Next 24 hours", "", future, upcoming.element, delayed));
  let lastMs = 0;
  follow(["jobs", "crons"], async () => {
    const began = performance.now();
    const day = await get("/overview");
    element.hidden = false;
    fill(since, "since ", time(day.since));
    fill(past, figure("Runs", day.runs), figure("Succeeded", day.runs - day.failures - day.canceled, "better"), figure("Failed", day.failures, "problem"), figure("Canceled", day.canceled));
    fill(future, figure("Runs", day.upcomingTicks + day.upcomingJobs), figure("Of schedules", day.upcomingTicks), figure("Delayed jobs", day.upcomingJobs));
    if (day.upcomingJobs >= DELAYED_MAX) for (const it of future.querySelectorAll("dl:nth-child(odd) dd")) it.append("+");
    await loadDelayed(delayed, day.upcomingJobs);
    failed.draw(day.failed, day.failedActions);
    slowest.draw(day.slowest, day.slowest.length);
    upcoming.draw(day.upcoming, day.upcomingCrons);
    // One slow load, such as the first, must not leave the figures stale.
    const tookMs = performance.now() - began;
    const pause = Math.min(REFRESH_MS, Math.max(PAUSE_MIN_MS, PAUSE_FACTOR * Math.min(tookMs, lastMs)));
    lastMs = tookMs;
    await new Promise((resume) => { setTimeout(resume, pause); });
  }, REFRESH_MS);
  return element;
}
