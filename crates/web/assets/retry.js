// Retries and dismisses jobs in the forms that are safe to repeat.

import { act, h, toast } from "./dom.js";
import { may, post } from "./api.js";
import { counted } from "./format.js";
import { plain } from "./messages.js";

/**
 * @typedef {{id: string, action: string, status: string, lastUpdated: string, finishedAt?: string, cause?: string,
 *   dismissed?: boolean, retriedByID?: string, runID?: string}} Job
 * @typedef {{changed: number, skipped: Record<string, number>}} Totals
 */

const FAILED = ["error", "worker_dead", "worker_shutdown"];

/** @param {Job} job */
const hasFailed = (job) => Boolean(job.finishedAt) && (FAILED.includes(job.status) || Boolean(job.cause));

/**
 * Runs the work of a job only if it is undone. Resolves to the new job.
 * @param {Job} job
 */
export const retryOnce = (job) => post(`/jobs/${job.id}/retry?failed=${hasFailed(job) && !job.dismissed}`);

/**
 * Runs a job again, whatever became of its work.
 * @param {Job} job
 */
export const runAgain = (job) => post(`/jobs/${job.id}/retry?again=true`);

/** @param {Job} job */
export const canDismiss = (job) => hasFailed(job) && !job.dismissed && !job.retriedByID && !job.runID;

/** @type {(job: {id: string, action: string}, refresh: () => void) => unknown} */
export const dismissButton = (job, refresh) => may("DismissJob", job) && act("Dismiss", { "data-name": "dismiss", title: "Give up on this work" }, async () => {
  await post(`/jobs/${job.id}/dismiss`);
  toast("Dismissed. The job stays in history.");
  refresh();
});

/**
 * Counts the jobs of a bulk operation. With the returned `selection`, the operation changes no others.
 * @param {object} request
 * @param {(matched: number) => boolean} [goesOn] Called between requests.
 */
export async function countAll(request, goesOn = () => true) {
  const all = { skipped: {}, ...await post("/jobs/bulk", { ...request, dryRun: true }) };
  while (all.next && goesOn(all.matched)) {
    const { matched, skipped, ids, next } = await post("/jobs/bulk", { ...request, dryRun: true, next: all.next, selection: all.selection });
    addSkipped(all.skipped, skipped);
    Object.assign(all, { matched: all.matched + matched, ids: all.ids.length ? all.ids : ids, next });
  }
  return all;
}

/**
 * Runs a bulk operation to its end.
 * @param {object} request
 * @param {(totals: Totals) => void} report Called between requests.
 */
export async function applyToAll(request, report) {
  /** @type {Totals} */
  const totals = { changed: 0, skipped: {} };
  let next = "";
  do {
    const part = await post("/jobs/bulk", { ...request, next });
    totals.changed += part.changed;
    addSkipped(totals.skipped, part.skipped);
    next = part.next;
    if (next) report(totals);
  } while (next);
  return totals;
}

/** @type {(sums: Totals["skipped"], more?: Totals["skipped"]) => void} */
function addSkipped(sums, more = {}) {
  for (const [reason, count] of Object.entries(more)) sums[reason] = (sums[reason] ?? 0) + count;
}

/** @param {Totals["skipped"]} skipped */
export const skipReasons = (skipped) => Object.entries(skipped).map(([reason, count]) => h("span.why", `Skipped ${counted(count, "job")}: ${plain(reason)}.`));
