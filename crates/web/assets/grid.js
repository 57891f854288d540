// The recent runs of a workflow or of one of its schedules, as a grid with a row for each step and a column for each
// scheduled time.

import { h, header, keyed, region } from "./dom.js";
import { get } from "./api.js";
import { clock, span } from "./format.js";
import { duration, itemProgress, stateClass, stateName, stepAddress } from "./steps.js";

/** @import { Job, Run, State, Step } from "./steps.js" */

const RUNS_DEFAULT = 20;
// The API's limit for one page.
const RUNS_MAX = 100;

/** @type {Record<State, string>} */
const SYMBOLS = { blocked: "·", waiting: "○", running: "●", succeeded: "✓", failed: "✕", canceled: "⊘", skipped: "–" };

/** @type {Record<string, State>} */
const RUN_STATES = { waiting: "waiting", done: "succeeded", error: "failed", cancel: "canceled" };

/** @param {Job} job */
const scheduledFor = (job) => job.scheduledFor ?? job.cronTick ?? job.scheduledAt;

/**
 * @param {Job} job
 * @param {Step | undefined} step Absent if the workflow did not have this step at the time.
 */
function cell(job, step) {
  if (!step) return h("td");
  const { name } = step.definition;
  const ms = duration(step);
  const facts = [stateName(step), step.adopted && "in the earlier run", ms !== undefined && span(ms), itemProgress(step)];
  const title = `${name} of ${clock(scheduledFor(job))}: ${facts.filter(Boolean).join(", ")}`;
  return h("td", h(`a.cell.${stateClass(step)}${step.adopted ? ".adopted" : ""}`, { href: stepAddress(step), title, "aria-label": title, "data-name": job.id }, SYMBOLS[step.state]));
}

/**
 * Returns the runs in the order of their scheduled times, without those that a later run has replaced.
 * @param {Run[]} runs
 */
function columnsOf(runs) {
  const ids = new Set(runs.map((it) => it.job.id));
  const current = runs.filter(({ job }) => !ids.has(job.retriedByID ?? ""))
    .sort((a, b) => Date.parse(a.job.lastUpdated) - Date.parse(b.job.lastUpdated));
  const latest = new Map(current.map((it) => [it.job.cronID ? `${it.job.cronID} ${scheduledFor(it.job)}` : it.job.id, it]));
  return [...latest.values()].sort((a, b) => Date.parse(scheduledFor(a.job)) - Date.parse(scheduledFor(b.job)));
}

/** @param {{job?: Job, label: string}} column The first column has no job. */
function heading({ job, label }) {
  if (!job) return header(label);
  const state = RUN_STATES[job.status] ?? "running";
  const title = `Run of ${clock(scheduledFor(job))}: ${state}`;
  return header(h("span.day", label),
    h(`a.cell.is-${state}`, { href: `/jobs/${job.id}`, title, "aria-label": title, "data-name": "open run" }, SYMBOLS[state]));
}

/** @param {{name: string, cells: {job: Job, step?: Step}[]}} row */
const stepRow = ({ name, cells }) => h("tr", h("th", { scope: "row" }, name), cells.map(({ job, step }) => cell(job, step)));

/**
 * Creates the grid, which stays hidden while there are no runs.
 * @param {() => void} refresh Reloads the whole page's data.
 * @returns {{element: HTMLElement, load: (filter: {action: string, cron?: string}) => Promise<void>}}
 */
export function gridView(refresh) {
  let limit = RUNS_DEFAULT;
  const head = h("tr");
  const rows = h("tbody");
  const more = h("button.small", { type: "button", onclick: () => { limit = RUNS_MAX; refresh(); } }, "Show more");
  const area = region("div.scroll.bare", "Grid of runs", h("table.run-grid", h("thead", head), rows));
  const element = h("section.card", { id: "runs", "aria-labelledby": "runs-title", hidden: true },
    h("div.tools", h("h2", { id: "runs-title" }, "Steps by day"), h("span.faint", "oldest first"), h("span.push"), more), area);

  /** @param {{action: string, cron?: string}} filter */
  async function load(filter) {
    /** @type {{runs: Run[], next?: string}} */
    const { runs, next } = await get("/runs", { ...filter, limit });
    // Steps that only older runs have come last.
    const names = [...new Set(runs.flatMap((run) => run.steps.map((it) => it.definition.name)))];
    const showsLatest = area.scrollLeft + area.clientWidth >= area.scrollWidth - 1;
    element.hidden = runs.length === 0;
    more.hidden = !next || limit === RUNS_MAX;
    const columns = columnsOf(runs);
    const isDaily = new Set(columns.map((it) => it.job.scheduledDate)).size === columns.length;
    const headings = columns.map(({ job }) => ({ job, label: (isDaily && job.scheduledDate) || clock(scheduledFor(job)) }));
    keyed(head, [{ label: "Step" }, ...headings], (/** @type {{job?: Job}} */ it) => it.job?.id ?? "", heading);
    const steps = columns.map((run) => new Map(run.steps.map((it) => [it.definition.name, it])));
    // A row is redrawn when its data changes, so it gets only the fields that its cells show.
    const jobs = columns.map(({ job }) => ({ id: job.id, scheduledAt: scheduledFor(job) }));
    const all = names.map((name) => ({ name, cells: jobs.map((job, at) => ({ job, step: steps[at].get(name) })) }));
    keyed(rows, all, (/** @type {{name: string}} */ it) => it.name, stepRow);
    if (showsLatest) area.scrollLeft = area.scrollWidth;
  }
  return { element, load };
}
