// The table of the job list: a row for each job, its sorting, and the operations on selected rows.

import { act, confirm, fill, h, header, keyed, region, toast } from "./dom.js";
import { may, post, query, remove } from "./api.js";
import { counted, ending, parameters, pill, span, statusName, time } from "./format.js";
import { isOldestFirst } from "./jobfilters.js";
import { canCancel, canRetry, runTime } from "./jobtypes.js";
import { plain } from "./messages.js";
import { exactName, namer } from "./names.js";
import { progressBar, runningTime } from "./progress.js";
import { canDismiss, retryOnce } from "./retry.js";
import { endReason } from "./steps.js";
import { ago } from "./time.js";

/**
 * @import { ApiError, Job } from "./jobtypes.js"
 * @import { State } from "./jobfilters.js"
 * @typedef {Job & {workerName: string}} Row
 */

/** @type {{name: string, label: string, kind?: string, rank?: (job: Row) => string | number}[]} Only the time has an index. The others sort one page. */
const COLUMNS = [
  { name: "status", label: "Status", rank: (it) => statusName(it.status) },
  { name: "action", label: "Action and parameters", rank: (it) => `${it.action} ${parameters(it.parameters)}` },
  { name: "id", label: "Job", kind: "id-cell", rank: (it) => it.id },
  { name: "scheduledAt", label: "Scheduled", kind: "when" },
  { name: "took", label: "Duration", rank: (it) => runTime(it) ?? -1 },
  { name: "workerID", label: "Worker", kind: "wide-only", rank: (it) => it.workerName },
];

/** @param {State} state */
export const sortedBy = (state) => COLUMNS.find((it) => it.rank && it.name === state.sort?.replace("-", ""));

/** @param {Job} job */
function duration(job) {
  const ms = runTime(job);
  if (job.status === "waiting") return ago(job.scheduledAt, { before: job.waitDetail?.kind === "not_due" ? "in " : "waiting " });
  return runningTime(job) || (ms === undefined ? h("span.faint", "–") : span(ms));
}

/**
 * Says why a job waits or has failed, and which try it is.
 * @param {Job} job
 */
function explanation(job) {
  const last = job.attempts.at(-1);
  const retries = job.retriesTotal - job.retriesLeft;
  const how = job.status !== "done" && (last?.endedAt ? ending(last) : job.endDetail || (job.endReason && endReason(job.endReason)));
  const facts = [job.waitDetail?.kind !== "not_due" && plain(job.waitReason), how !== job.errorLine && how,
    job.retryFromID !== job.id && (retries > 0 ? `retry ${retries} of ${job.retriesTotal}` : "a retry"),
    job.attempt > 1 && `attempt ${job.attempt}`, job.retriedByID ? "retried" : job.dismissed && "dismissed"].filter(Boolean).join(", ");
  const error = job.status !== "done" && plain(job.errorLine);
  return (error || facts) && h("span.why", { title: [error, facts].filter(Boolean).join("\n") }, error && h("span.problem", error), error && facts && " · ", facts);
}

/** @type {(job: Row, select: (id: string, is: boolean) => void) => HTMLElement} */
function row(job, select) {
  const label = `${job.action} ${job.shortID}`;
  const words = parameters(job.parameters);
  const onchange = (/** @type {{target: HTMLInputElement}} */ event) => select(job.id, event.target.checked);
  return h("tr",
    may("CancelJob") && h("td.box-cell", h("input", { type: "checkbox", "aria-label": `Select job ${label}`, "data-name": "pick", onchange })),
    h("td", pill(job.status)),
    h("td.what", h("a", { href: `/jobs/${job.id}`, "data-name": "open" }, h("b", job.action)), " ", h("span.words", { title: words }, words), explanation(job), progressBar(job)),
    h("td.id-cell", h("code", { title: job.id }, job.shortID)),
    h("td.num.when", time(job.scheduledAt)),
    h("td.num.took", duration(job)),
    h("td.wide-only", job.workerID ? h("a.plain", { href: `/jobs${query({ worker: exactName(job) })}`, title: job.workerID }, job.workerName) : h("span.faint", "–")),
    h("td.acts",
      canCancel(job) && act("Cancel", { "aria-label": `Cancel ${label}`, kind: "small", "data-name": "cancel" }, () => post(`/jobs/${job.id}/cancel`).then(() => toast(`Canceled ${label}.`))),
      canRetry(job) && act("Retry", { "aria-label": `Retry ${label}`, kind: "small", "data-name": "retry" }, () => retryOnce(job).then(() => toast(`Retrying ${label}.`)))));
}

/** @type {{verb: string, done: string, fits: (job: Job) => boolean, send: (job: Job) => Promise<unknown>, effect: string}[]} */
const OPERATIONS = [
  { verb: "Cancel", done: "canceled", fits: canCancel, send: (it) => post(`/jobs/${it.id}/cancel`), effect: "Running jobs will be stopped." },
  { verb: "Retry", done: "retried", fits: canRetry, send: retryOnce, effect: "Each will run again." },
  { verb: "Dismiss", done: "dismissed", fits: (it) => may("DismissJob", it) && canDismiss(it), send: (it) => post(`/jobs/${it.id}/dismiss`), effect: "This work will not be done. The jobs stay in history." },
  { verb: "Delete", done: "deleted", fits: (it) => may("DeleteJob", it), send: (it) => remove(`/jobs/${it.id}`), effect: "The jobs, their other tries and their output will be permanently deleted." },
];

/** @type {(operation: typeof OPERATIONS[0], selected: Job[], clear: () => void) => unknown} */
function selectionButton({ verb, done, fits, send, effect }, selected, clear) {
  const jobs = selected.filter(fits);
  return may(`${verb}Job`) && act(`${verb} ${jobs.length}`, { disabled: jobs.length === 0, "data-name": verb.toLowerCase(), kind: verb === "Delete" ? "danger" : "" }, async () => {
    if (!await confirm(`${verb} ${counted(jobs.length, "job")}?`, effect, verb, verb === "Retry" ? "primary" : "danger")) return;
    /** @type {string[]} */
    const refusals = [];
    for (const job of jobs) await send(job).catch((/** @type {ApiError} */ error) => refusals.push(error.message));
    clear();
    toast(`${counted(jobs.length - refusals.length, "job")} ${done}.${refusals.length ? ` ${counted(refusals.length, "was", "were")} refused: ${refusals[0]}` : ""}`, refusals.length ? "bad" : "");
  });
}

/** @type {(column: typeof COLUMNS[0], state: State, change: (changes: State) => void) => HTMLElement} */
function heading({ name, label, kind, rank }, state, change) {
  const byTime = isOldestFirst(state) ? "ascending" : "descending";
  const direction = rank ? { [name]: "ascending", [`-${name}`]: "descending" }[state.sort ?? ""] : !sortedBy(state) && byTime;
  const changes = rank ? { sort: direction === "ascending" ? `-${name}` : direction ? undefined : name, after: state.after }
    : sortedBy(state) ? { sort: undefined } : { order: isOldestFirst(state) ? "newest" : "oldest" };
  return h(kind ? `th.${kind}` : "th", { scope: "col", "aria-sort": direction || "none" },
    h("button.sort", { type: "button", "data-name": name, title: rank ? "Sort the rows of this page only" : "Sort all jobs, newest or oldest first", onclick: () => change(changes) }, label));
}

/**
 * Creates the table, and the bar that appears while rows are selected.
 * @param {(changes: State) => void} change
 */
export function jobTable(change) {
  const [head, rows, bar] = [h("tr"), h("tbody"), h("div.chosen", { hidden: true })];
  /** @type {Map<string, Job>} A selected job stays selected when newer ones push it off the page. */
  const selected = new Map();
  /** @type {Map<string, Job>} The jobs of all rows, including any that wait for the pointer to leave. */
  let known = new Map();
  /** @type {() => HTMLElement[]} */
  const shown = () => [...rows.children];
  const all = h("input", { type: "checkbox", "data-name": "all", "aria-label": "Select all jobs on this page", onchange: () => {
    const { checked } = all;
    for (const it of shown()) select(it.dataset.key ?? "", checked);
  } });
  let drawnHead = "";

  /** @type {(id: string, is: boolean) => void} */
  function select(id, is) {
    const job = known.get(id);
    if (is && job) selected.set(id, job);
    else selected.delete(id);
    drawSelection();
  }

  function clear() {
    selected.clear();
    drawSelection();
  }

  /** @param {HTMLElement} it */
  const tick = (it, id = it.dataset.key ?? "") => Object.assign(it.querySelector("[data-name=pick]") ?? {}, { checked: selected.has(id) });

  function drawSelection() {
    for (const it of shown()) tick(it);
    all.checked = selected.size > 0 && shown().every((it) => selected.has(it.dataset.key ?? ""));
    all.indeterminate = selected.size > 0 && !all.checked;
    bar.hidden = selected.size === 0;
    fill(bar, h("span", `${selected.size} selected`), OPERATIONS.map((it) => selectionButton(it, [...selected.values()], clear)),
      h("button.quiet", { type: "button", onclick: clear }, "Clear selection"));
  }

  /** @type {(jobs: Job[], state: State) => void} */
  function draw(jobs, state) {
    const order = JSON.stringify([state.sort, isOldestFirst(state), state.after]);
    if (order !== drawnHead) fill(head, may("CancelJob") && h("th.box-cell", { scope: "col" }, all), COLUMNS.map((it) => heading(it, state, change)), header(h("span.aside", "Operations")));
    drawnHead = order;
    const name = namer(jobs);
    const items = jobs.map((it) => ({ ...it, workerName: name(it) }));
    const [rank, sign] = [sortedBy(state)?.rank, state.sort?.startsWith("-") ? -1 : 1];
    if (rank) items.sort((a, b) => sign * (Number(rank(a) > rank(b)) - Number(rank(a) < rank(b))));
    keyed(rows, items, (/** @type {Row} */ it) => it.id, (/** @type {Row} */ it) => {
      const drawn = row(it, select);
      tick(drawn, it.id);
      return drawn;
    });
    const ids = new Set(shown().map((it) => it.dataset.key));
    known = new Map([...[...known.values()].filter((it) => ids.has(it.id)), ...jobs].map((it) => [it.id, it]));
    for (const job of jobs) if (selected.has(job.id)) selected.set(job.id, job);
    drawSelection();
  }
  return { element: region("div.scroll", "Job list", h("table.jobs", h("caption.aside", "Jobs that match the filters"), h("thead", head), rows)), bar, draw, clear };
}
