// The recent runs of a workflow or of one of its schedules, as a grid of runs by steps.

import { fill, h, keyed } from "./dom.js";
import { get } from "./api.js";
import { clock, pill, span, time } from "./format.js";
import { duration, itemProgress, stateClass, stateName, stepAddress } from "./steps.js";

/** @import { Job, Run, State, Step } from "./steps.js" */

const RUNS_DEFAULT = 20;
// The API's limit for one page.
const RUNS_MAX = 100;

/** @type {Record<State, string>} */
const SYMBOLS = { blocked: "·", waiting: "○", running: "●", succeeded: "✓", failed: "✕", canceled: "⊘", skipped: "–" };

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
  return h("td", h(`a.cell.${stateClass(step)}${step.adopted ? ".adopted" : ""}`, { href: stepAddress(step), title, "aria-label": title, "data-name": name }, SYMBOLS[step.state]));
}

/** @param {{run: Run, names: string[]}} row */
function runRow({ run: { job, steps, resumedFromID }, names }) {
  const byName = new Map(steps.map((it) => [it.definition.name, it]));
  return h("tr",
    h("th.num", { scope: "row" }, h("a", { href: `/jobs/${job.id}`, "data-name": "open run" }, time(scheduledFor(job)))),
    h("td.status", pill(job.status), resumedFromID && h("span.faint", " (resumed)")),
    names.map((name) => cell(job, byName.get(name))));
}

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
  const element = h("section.card", { id: "runs", "aria-labelledby": "runs-title", hidden: true },
    h("div.tools", h("h2", { id: "runs-title" }, "Runs by step"), h("span.faint", "newest first"), h("span.push"), more),
    h("div.scroll.bare", { tabindex: "0", role: "region", "aria-label": "Grid of runs" }, h("table.run-grid", h("thead", head), rows)));

  /** @param {{action: string, cron?: string}} filter */
  async function load(filter) {
    /** @type {{runs: Run[], next?: string}} */
    const { runs, next } = await get("/runs", { ...filter, limit });
    // Steps that only older runs have come last.
    const names = [...new Set(runs.flatMap((run) => run.steps.map((it) => it.definition.name)))];
    element.hidden = runs.length === 0;
    more.hidden = !next || limit === RUNS_MAX;
    fill(head, ["Scheduled for", "Status", ...names].map((it) => h("th", { scope: "col" }, it)));
    keyed(rows, runs.map((run) => ({ run, names })), (/** @type {{run: Run}} */ it) => it.run.job.id, runRow);
  }
  return { element, load };
}
