// The page of a schedule: its next runs, the work that is not done, and its history. Its times are in its own zone.

import { act, confirm, fill, h, header, keyed, region, toast, visible } from "./dom.js";
import { get, may, query, remove } from "./api.js";
import { backfillButton, drawBackfill, holeButtons } from "./backfill.js";
import { called, cronButtons, declaredBy, hasNextRun, lastJob, nextRun, outcome, place, skippedTicks, ticksOf } from "./cron.js";
import { SKIP_REASONS, amounts, counted, number, parameters, pill, short, shownZone, span, zoned } from "./format.js";
import { gridView } from "./grid.js";
import { historyView } from "./history.js";
import { fact } from "./jobdetails.js";
import { canRetry } from "./jobtypes.js";
import { tagLinks } from "./listing.js";
import { plain } from "./messages.js";
import { lookUpNames, workerLink } from "./names.js";
import { dismissButton, retryOnce } from "./retry.js";
import { go, ownPath } from "./site.js";
import { ago } from "./time.js";
import { LOOK_MS, follow } from "./watch.js";
import { isUTC } from "./zone.js";

/**
 * @import { ApiError, Job } from "./jobtypes.js"
 * @import { Run } from "./outcomes.js"
 *
 * @typedef {{from: string, to: string}} Hole
 * @typedef {Record<string, any> & {action: string, name: string | undefined, timeZone?: string, holes?: Hole[]}} Cron
 * @typedef {{first: string, last?: string, count: number, decidedAt: string, jobID?: string, jobStatus?: string, skipReason?: string,
 *   detail?: string, workerID?: string, origin?: string}} Tick
 * @typedef {Tick & {zone?: string, workerName?: string, durationMs?: number, job?: {id: string, status: string, errorLine?: string}}} HistoryRow
 */

const NEXT_SHOWN = 5;
const UNRESOLVED_SHOWN = 5;
const JOBS_MAX = 100;
const ROWS_MAX = 200;

const action = decodeURIComponent(ownPath().split("/")[2]);
const asked = new URLSearchParams(location.search);
const main = document.getElementById("main");
const title = h("div.title", h("h1", action));
const [next, undone, backfill, details] = ["Upcoming runs", "Not done", "Backfill", "Schedule details"].map((it) => h("section.card", { "aria-label": it, hidden: true }));
const [rows, undoneRows, undoneRest, zoneNote, none] = [h("tbody"), h("ul.day-list"), h("p.faint"), h("span.faint"), h("p.faint")];
const table = region("div.scroll.bare.tall", "History", h("table.history", h("thead", h("tr", ["Scheduled for", "Outcome", "Duration", "Note"].map(header))), rows));
const chart = historyView(action);
const grid = gridView(() => refreshGrid());
/** @type {{action: string, cron: string, zone?: string} | false | undefined} False if the action is no workflow. */
let gridFilter;
let drawn = "";

fill(undone, h("h2", "Not done"), undoneRows, undoneRest);
fill(main, title, h("div.stack", h("div.halves", next, undone),
  h("section.card", { "aria-labelledby": "history-title" }, h("div.card-head", h("h2", { id: "history-title" }, "History"), zoneNote), table, none),
  backfill, grid.element, chart.element, details));

/** @returns {Promise<Cron | undefined>} */
async function find() {
  try {
    // A job knows the id of its schedule, and not the name.
    const name = asked.has("id") ? (await get("/crons", { all: true, action })).crons.find((/** @type {Cron} */ it) => it.id === asked.get("id"))?.name : asked.get("name");
    return await get(place({ action, name }));
  } catch (error) {
    const { status, message } = /** @type {ApiError} */ (error);
    if (status !== 404 && status !== 403) throw error;
    return void fill(main, h("div.title", h("h1", "No such schedule")), h("p", message), h("p", h("a", { href: "/crons" }, "All schedules")));
  }
}

async function load() {
  const cron = await find();
  if (!cron) return;
  // The schedule was deleted, and exists again.
  if (!title.isConnected) return location.reload();
  document.title = visible(`${called(cron)} · schedules · stint`);
  const own = { action, cron: cron.id, limit: JOBS_MAX };
  const [ahead, { history }, { jobs }, unresolved] = await Promise.all([get("/schedules/next", { action, name: cron.name, n: NEXT_SHOWN }),
    get(place(cron, "/history")), get("/jobs", own), get("/jobs", { ...own, unresolved: true })]);
  const runs = await chart.load(place(cron, "/stats"), { unresolved: unresolved.jobs.length, hasHoles: Boolean(cron.holes?.length) });
  const all = await historyRows(cron, history, jobs, runs);
  if (gridFilter !== false) await loadGridFilter(cron);
  const state = JSON.stringify([cron, ahead.ticks, all, unresolved]);
  if (state === drawn) return;
  drawn = state;
  drawTitle(cron);
  fill(next, h("h2", "Next runs"), cron.isPaused ? h("p.warn", "This schedule is paused and creates no jobs until it is resumed.")
    : [cron.maintenance && h("p.warn", "The runs before the end of the maintenance count as missed."), ticksOf(ahead, cron.ends)]);
  drawUndone(cron, unresolved.jobs, Boolean(unresolved.next));
  drawBackfill(backfill, cron, unresolved, refresh);
  drawHistory(cron, all, runs.length > 0);
  drawDetails({ ...cron, recent: { runs } });
  for (const it of [next, undone, details]) it.hidden = false;
}

/** @param {Cron} cron */
async function loadGridFilter(cron) {
  const isFirst = gridFilter === undefined;
  const isWorkflow = !isFirst || await get(`/actions/${encodeURIComponent(action)}`).then((it) => it.steps?.length > 0, (/** @type {ApiError} */ error) => {
    if (error.status !== 404) throw error;
    return false;
  });
  gridFilter = isWorkflow && { action, cron: cron.id, zone: cron.timeZone || "UTC" };
  if (isFirst) refreshGrid();
}

/** @param {Cron} cron */
function drawTitle(cron) {
  const state = cron.isPaused || cron.maintenance ? nextRun(cron) : hasNextRun(cron) ? h("span", "next ", ago(cron.nextRun, { before: "in " })) : h("span.faint", "no more runs");
  fill(title, h("h1", called(cron)), state, cron.lastJobID && h("span", "last ", lastJob(cron)),
    h("div.buttons", cronButtons(cron, refresh), backfillButton(cron, refresh), may("DeleteCron", cron) && act("Delete", { kind: "danger.small" }, async () => {
      if (!await confirm(`Delete the schedule of ${called(cron)}?`, "The jobs it created are kept.", "Delete")) return;
      await remove(place(cron));
      await go("/crons");
    })));
}

/** @param {Job} job */
const scheduledFor = (job) => job.scheduledFor ?? job.cronTick ?? job.scheduledAt;

/** @type {(cron: Cron, jobs: Job[], hasMore: boolean) => void} */
function drawUndone(cron, jobs, hasMore) {
  /** @param {Job} job */
  const failedRow = (job) => h("li", h("div", pill(job.status), " ", h("a", { href: `/jobs/${job.id}` }, zoned(scheduledFor(job), cron.timeZone, true)), job.errorLine && h("span.error-line", h("code", plain(job.errorLine)))),
    h("span.buttons", canRetry(job) && act("Retry", { "data-name": "retry" }, () => retryOnce(job).then(() => toast("Retrying."))), dismissButton(job, refresh)));
  /** @param {Hole} hole */
  const holeRow = (hole) => h("li", h("div", h("span.pill.warn", "not run"), " ", hole.from, hole.to !== hole.from && ` to ${hole.to}`,
    h("span.why", `Runs were skipped or canceled, and no job has covered them. Days in ${cron.timeZone || "UTC"}.`)), h("span.buttons", holeButtons(cron, hole, refresh)));
  const items = [...jobs.slice(0, UNRESOLVED_SHOWN), ...cron.holes ?? []].map((it) => ({ ...it, zone: cron.timeZone, isBackfilling: cron.backfill?.status === "running" }));
  keyed(undoneRows, items, (/** @type {Job | Hole} */ it) => ("id" in it ? it.id : it.from), (/** @type {Job | Hole} */ it) => ("id" in it ? failedRow(it) : holeRow(it)));
  fill(undoneRest, items.length === 0 && "Nothing. No failed run is unresolved, and no run has to be made up.",
    jobs.length > UNRESOLVED_SHOWN && h("a", { href: `/jobs${query({ action, cron: cron.id, unresolved: true })}` }, `All ${hasMore ? "" : `${number(jobs.length)} `}unresolved runs`));
}

/**
 * Merges the recorded ticks with the jobs. The cluster records only the latest ticks, and neither backfills nor manual runs.
 * @type {(cron: Cron, ticks: Tick[], jobs: Job[], runs: Run[]) => Promise<HistoryRow[]>}
 */
async function historyRows(cron, ticks, jobs, runs) {
  const byID = new Map(jobs.map((it) => [it.id, it]));
  const unrecorded = jobs.filter((job) => job.retryFromID === job.id && !ticks.some((it) => !it.skipReason && it.jobID === job.id));
  /** @type {Tick[]} */
  const all = [...ticks, ...unrecorded.map((it) => ({ first: scheduledFor(it), decidedAt: it.scheduledAt, count: 1, jobID: it.id, origin: it.backfill ? "backfill" : it.cronTick ? "" : "started by hand" }))];
  all.sort((a, b) => Date.parse(b.decidedAt) - Date.parse(a.decidedAt) || Date.parse(b.first) - Date.parse(a.first));
  const names = await lookUpNames(all.flatMap((it) => it.workerID ?? []));
  return all.map((it) => {
    let job = it.skipReason ? undefined : byID.get(it.jobID ?? "");
    while (job?.retriedByID && byID.has(job.retriedByID)) job = byID.get(job.retriedByID);
    const run = it.skipReason ? undefined : runs.find(({ jobID }) => jobID === (job?.id ?? it.jobID));
    return { ...it, jobStatus: it.jobStatus ?? run?.status, zone: cron.timeZone, workerName: names.get(it.workerID ?? ""), durationMs: run?.durationMs, job: job && { id: job.id, status: job.status, errorLine: job.errorLine } };
  });
}

/** @param {HistoryRow} it */
function historyRow(it) {
  const status = it.job?.status ?? it.jobStatus;
  const lateMs = it.origin === undefined ? Date.parse(it.decidedAt) - Date.parse(it.last ?? it.first) : 0;
  const notes = it.skipReason ? [SKIP_REASONS[it.skipReason] ?? it.detail, it.jobID && [" (", h("a", { href: `/jobs/${it.jobID}` }, h("code", short(it.jobID))), ")"], it.skipReason === "bad_parameters" && h("span.why", it.detail)]
    : [[it.origin, it.job && it.job.id !== it.jobID && "retried", lateMs > 60000 && `created ${span(lateMs)} late`].filter(Boolean).join(", "), status !== "done" && it.job?.errorLine && h("span.why.bad", plain(it.job.errorLine))];
  return h("tr", h("td.num", zoned(it.first, it.zone), it.count > 1 && h("span.why", "to ", zoned(it.last, it.zone))),
    h("td", it.skipReason ? h("span.pill.warn", it.count > 1 ? `${number(it.count)} skipped` : "skipped") : h("a", { href: `/jobs/${it.job?.id ?? it.jobID}` }, status ? pill(status) : "no longer in history"),
      it.workerID && [" on ", workerLink(it.workerID, it.workerName)]),
    h("td.num", it.durationMs === undefined ? h("span.faint", "–") : span(it.durationMs)), h("td", notes));
}

/** @type {(cron: Cron, all: HistoryRow[], hasRun: boolean) => void} */
function drawHistory(cron, all, hasRun) {
  fill(zoneNote, "Times in ", h("b", shownZone(!isUTC && cron.timeZone)));
  // One tick of a thousand workers has as many rows, and those without a job matter most.
  const shown = all.length > ROWS_MAX ? all.toSorted((a, b) => Number(!a.skipReason) - Number(!b.skipReason)).slice(0, ROWS_MAX) : all;
  table.hidden = all.length === 0;
  keyed(rows, shown, (/** @type {HistoryRow} */ it) => `${it.first} ${it.decidedAt} ${it.workerID} ${it.jobID}`, historyRow);
  fill(none, all.length === 0 && (hasRun || cron.backfill ? "None of its runs is among the latest jobs in history." : "No runs yet."),
    shown !== all && `Showing ${ROWS_MAX} of ${number(all.length)}, skipped runs first.`);
}

/** @param {Cron} cron */
function drawDetails(cron) {
  /** @type {Record<string, string>} */
  const words = { one: "one run makes up for all", all: "each is made up, in order", allow: "the next starts anyway", replace: "it is canceled for the next", wait: "the next waits" };
  const missed = cron.isMissedAuto && cron.needsEveryPeriod ? "each is made up, in order, because every period needs its own run" : words[cron.missed] ?? "they are not made up";
  const overlap = cron.isOverlapAuto ? `${words.allow}; runs that have not started ${cron.needsEveryPeriod ? "stay in order" : "are merged"}` : words[cron.overlap] ?? "the next is skipped";
  fill(details, h("h2", "Schedule details"), h("dl.facts",
    fact("Action", h("a", { href: `/actions/${encodeURIComponent(action)}` }, action), " (", h("a", { href: `/jobs${query({ action, cron: cron.id })}` }, "jobs"), ")"),
    fact("Declared by", declaredBy({ set: cron.set })), fact("Tags", tagLinks("/crons", cron.tags)),
    fact("When", h("code", cron.schedule), h("span.why", cron.inWords)), fact("Time zone", cron.timeZone || "UTC"),
    fact("First day", cron.starts), fact("Last day", cron.ends), fact("Only every", cron.every), fact("Jitter", cron.jitter && `each run is delayed by the same part of ${cron.jitter}`),
    fact("Skips days in", cron.except?.join(", ")), fact("Only days in", cron.only?.join(", ")), fact("On an excluded day", cron.shift && `runs on the ${cron.shift} allowed day`),
    fact("Everywhere", cron.everywhere && "one job per worker that can run the action"),
    fact("If runs are missed", missed, h("span.why", `A run is missed once it is ${cron.missedWindow} late.`)), fact("If a run is still going", overlap),
    fact("If a run cannot start", cron.expires && `it is skipped after ${cron.expires}`),
    fact("Parameters", parameters(cron.parameters)), fact("Capacity", cron.capacityMap && amounts(cron.capacityMap)), fact("Retries", cron.noRetries ? "none" : String(cron.retries || "as the action says")),
    fact(isUTC ? "Last run" : "Last run, local time", outcome(cron)), fact("Last success", cron.health?.lastSuccess && zoned(cron.health.lastSuccess, cron.timeZone, true)), fact("Success expected by", cron.health?.expectedBy && zoned(cron.health.expectedBy, cron.timeZone, true)),
    fact("Started so far", counted(cron.fired, "scheduled run")), fact("Skipped so far", skippedTicks(cron))));
}

const refreshGrid = follow(["jobs", "crons"], () => gridFilter && grid.load(gridFilter));
const refresh = follow(["crons", "cron jobs", "queues"], load, LOOK_MS);
