// The grid of a workflow or of one of its schedules, with a row for each step and a column for each scheduled time.

import { h, header, keyed, region } from "./dom.js";
import { get } from "./api.js";
import { SKIP_REASONS, clock, span, zoned } from "./format.js";
import { duration, itemProgress, stateClass, stateName, stepAddress } from "./steps.js";

/**
 * @import { Run, State, Step } from "./steps.js"
 *
 * @typedef {object} Period
 * @property {string} scheduledFor
 * @property {string} scheduledDate
 * @property {string} [cronName]
 * @property {State | "unfinished" | "unknown"} outcome
 * @property {string} [skipReason]
 * @property {string} [since]
 * @property {Run} [run]
 *
 * @typedef {{key: string, label: string, id?: string, state?: State | "unknown", note?: string}} Column
 */

const RUNS_DEFAULT = 20;
// The API's limit for one page.
const RUNS_MAX = 100;

/** @type {Record<State | "unknown", string>} */
const SYMBOLS = { blocked: "·", waiting: "○", running: "●", succeeded: "✓", failed: "✕", canceled: "⊘", skipped: "–", unknown: "?" };

/**
 * @param {Column} column
 * @param {Step | undefined} step Absent if there is no run, or it did not have this step.
 */
function cell({ id, label }, step) {
  if (!step) return h("td");
  const { name } = step.definition;
  const ms = duration(step);
  const facts = [stateName(step), step.adopted && "in the earlier run", ms !== undefined && span(ms), itemProgress(step)];
  const title = `${name} of ${label}: ${facts.filter(Boolean).join(", ")}`;
  return h("td", h(`a.cell.${stateClass(step)}${step.adopted ? ".adopted" : ""}`, { href: stepAddress(step), title, "aria-label": title, "data-name": id }, SYMBOLS[step.state]));
}

/**
 * @param {Period} period
 * @param {boolean} isDaily
 * @param {boolean} showsName
 * @param {string} [zone] The zone of the only schedule.
 * @returns {Column}
 */
function columnOf({ scheduledFor, scheduledDate, cronName, outcome, skipReason, since, run }, isDaily, showsName, zone) {
  const id = run?.job.id;
  const label = [since && "…", isDaily ? scheduledDate : zone ? zoned(scheduledFor, zone, false).textContent.slice(4) : clock(scheduledFor), showsName && cronName].filter(Boolean).join(" ");
  const state = outcome !== "unfinished" ? outcome : run?.job.status === "waiting" ? "waiting" : "running";
  const why = skipReason ? SKIP_REASONS[skipReason] ?? skipReason : "no run in recent history";
  return { key: id ?? `${scheduledFor} ${cronName}`, label, id, state, note: id ? "" : `${since ? ` since ${clock(since)}` : ""} (${why})` };
}

/** @param {Column} column The first column has no state. */
function heading({ id, label, state, note }) {
  if (!state) return header(label);
  const title = `${label}: ${state}${note}`;
  const link = id ? { href: `/jobs/${id}`, "data-name": "open run" } : { role: "img" };
  return header([h("span.day", label), h(`${id ? "a" : "span"}.cell.is-${state}`, { ...link, title, "aria-label": title }, SYMBOLS[state])]);
}

/** @param {{name: string, cells: {column: Column, step?: Step}[]}} row */
const stepRow = ({ name, cells }) => h("tr", h("th", { scope: "row" }, name), cells.map(({ column, step }) => cell(column, step)));

/**
 * Creates the grid, which stays hidden while it has no columns.
 * @param {() => void} refresh Reloads the whole page's data.
 * @returns {{element: HTMLElement, load: (filter: {action: string, cron?: string, zone?: string}) => Promise<void>}}
 */
export function gridView(refresh) {
  let limit = RUNS_DEFAULT;
  const head = h("tr");
  const rows = h("tbody");
  const more = h("button.small", { type: "button", onclick: () => { limit = RUNS_MAX; refresh(); } }, "Show more");
  const area = region("div.scroll.bare", "Grid of runs", h("table.run-grid", h("thead", head), rows));
  const element = h("section.card", { id: "runs", "aria-labelledby": "runs-title", hidden: true },
    h("div.tools", h("h2", { id: "runs-title" }, "Steps by day"), h("span.faint", "oldest first"), h("span.push"), more), area);

  /** @param {{action: string, cron?: string, zone?: string}} filter */
  async function load({ zone, ...filter }) {
    /** @type {{periods?: Period[]}} */
    const { periods = [] } = await get("/runs", { ...filter, limit, byPeriod: true });
    const steps = periods.map(({ run }) => new Map(run?.steps.map((it) => [it.definition.name, it])));
    // Steps that only older runs have come last.
    const names = [...new Set(steps.flatMap((it) => [...it.keys()]))];
    const showsLatest = area.scrollLeft + area.clientWidth >= area.scrollWidth - 1;
    element.hidden = periods.length === 0;
    more.hidden = periods.length < limit || limit === RUNS_MAX;
    const isDaily = new Set(periods.map((it) => it.scheduledDate + it.cronName)).size === periods.length;
    const columns = periods.map((it) => columnOf(it, isDaily, !filter.cron, zone));
    keyed(head, [...columns, { key: "", label: "Run" }].reverse(), (/** @type {Column} */ it) => it.key, heading);
    // A row is redrawn when its data changes, so it gets only the fields that its cells show.
    const all = names.map((name) => ({ name, cells: columns.map(({ id, label }, at) => ({ column: { id, label }, step: steps[at].get(name) })).reverse() }));
    keyed(rows, all, (/** @type {{name: string}} */ it) => it.name, stepRow);
    if (showsLatest) area.scrollLeft = area.scrollWidth;
  }
  return { element, load };
}
