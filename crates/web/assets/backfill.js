// Starts a cron's backfill and shows its progress, on the cron's page.

import { act, confirm, dialog, fill, h } from "./dom.js";
import { may, post, query } from "./api.js";
import { place } from "./cron.js";
import { counted, number, short, time } from "./format.js";

const JOBS_SHOWN = 8;
const RERUNS = { none: "Missing and canceled", failed: "Missing, canceled and failed", all: "All" };

/**
 * @typedef {object} Backfill
 * @property {string} from
 * @property {string} to
 * @property {"running" | "done" | "canceled" | "stopped"} status
 * @property {string} [stopReason]
 * @property {number} total
 * @property {number} succeeded
 * @property {number} failed
 * @property {number} canceled
 * @property {number} skipped
 * @property {string[]} jobIDs
 * @property {string} startedAt
 * @property {string} [endedAt]
 */

/** @typedef {{action: string, name: string | undefined, id?: string, timeZone?: string, everywhere?: boolean, backfill?: Backfill}} Cron */

/** @param {Cron} cron */
const mayStart = (cron) => may("StartBackfill", cron) && !cron.everywhere && cron.backfill?.status !== "running";

/**
 * Shows what a backfill would run, and starts it if the user agrees.
 * @type {(cron: Cron, request: object) => Promise<boolean>}
 */
async function previewAndStart(cron, request) {
  /** @type {{total: number, skipped?: number, warnings?: string[]}} */
  const { total, skipped = 0, warnings = [] } = await post(place(cron, "/backfill"), { ...request, dryRun: true });
  const plan = [h("p", `It starts ${counted(total - skipped, "run")} and skips ${number(skipped)}.`), warnings.map((it) => h("p.warn", it))];
  if (!await confirm("Start the backfill?", plan, "Start backfill", "primary")) return false;
  await post(place(cron, "/backfill"), request);
  return true;
}

/**
 * Returns the buttons that make up for days without a run, or give up on them.
 * @type {(cron: Cron, days: {from: string, to: string}, refresh: () => void) => unknown}
 */
export const holeButtons = (cron, { from, to }, refresh) => mayStart(cron) && [
  act("Run them", { "data-name": "make-up" }, () => previewAndStart(cron, { from, to, holes: true }).then(refresh)),
  act("Dismiss", { "data-name": "dismiss" }, async () => {
    if (await confirm("Dismiss these days?", "Their runs will not be made up.", "Dismiss")) await post(place(cron, "/backfill"), { from, to, dismiss: true });
  })];

/**
 * Returns the button that starts a backfill.
 * @param {Cron} cron
 * @param {() => void} refresh Reloads the page's data.
 */
export function backfillButton(cron, refresh) {
  if (!mayStart(cron)) return null;
  return act("Backfill", { kind: "small", "data-name": "backfill" }, () => {
    const [from, to] = ["from", "to"].map((name) => h("input", { name, type: "date", required: true }));
    const rerun = h("select", { name: "rerun" }, Object.entries(RERUNS).map(([value, label]) => h("option", { value }, label)));
    const problem = h("p.problem", { role: "alert" });
    const start = async () => {
      if (!from.reportValidity() || !to.reportValidity()) return;
      if (!await previewAndStart(cron, { from: from.value, to: to.value, rerun: rerun.value })) return;
      box.close();
      refresh();
    };
    const fields = [["First day", from], ["Last day", to], ["Runs to start", rerun]].map(([label, input]) => h("label.field", h("span", label), input));
    const box = dialog("Backfill", h("div.stack", h("p.faint", `Days are those of ${cron.timeZone || "UTC"}, the time zone of the schedule.`), fields, problem),
      h("div.buttons", act("Preview", { kind: "primary" }, () => start().catch((error) => fill(problem, error.message)))));
  });
}

/**
 * Draws the cron's backfill into `card`, or hides the card if there is none.
 * @param {HTMLElement} card
 * @param {Cron} cron
 * @param {{jobs: import("./jobtypes.js").Job[], next?: string}} unresolved The first page of the cron's unresolved jobs.
 * @param {() => void} refresh Reloads the page's data.
 * @returns {void}
 */
export function drawBackfill(card, cron, unresolved, refresh) {
  const { backfill } = cron;
  card.hidden = !backfill;
  if (!backfill) return;
  const { from, to, status, total, succeeded, failed, canceled, skipped, jobIDs } = backfill;
  const decided = succeeded + failed + canceled + skipped;
  const progress = `${number(decided)} of ${counted(total, "run")}`;
  // The cluster's count of failures never decreases.
  const isOwn = (/** @type {{backfill?: boolean, scheduledDate?: string}} */ { backfill: is, scheduledDate = "" }) => is && scheduledDate >= from && scheduledDate <= to;
  const stillFailed = unresolved.next ? failed : Math.min(failed, unresolved.jobs.filter(isOwn).length);
  const bar = h(stillFailed > 0 ? "span.fill.over" : "span.fill");
  bar.style.width = `${(decided / Math.max(total, 1)) * 100}%`;
  const cancel = async () => {
    if (!await confirm("Cancel the backfill?", "Its unfinished jobs are canceled, and the remaining runs do not start.", "Cancel backfill")) return;
    await post(place(cron, "/backfill/cancel"));
    refresh();
  };
  /** @type {(name: string, value: unknown) => unknown} */
  const row = (name, value) => value ? [h("dt", name), h("dd", value)] : null;
  const failedJobs = `/jobs${query({ action: cron.action, cron: cron.id, unresolved: true })}`;
  fill(card,
    h("div.card-head", h("h2", "Backfill"), h(status === "stopped" ? "span.pill.warn" : "span.pill", status === "done" ? "finished" : status), h("span.push"),
      status === "running" && may("CancelBackfill", cron) && act("Cancel backfill", { kind: "danger.small", "data-name": "cancel-backfill" }, cancel)),
    h("div.meters", h("div.meter", { role: "img", "aria-label": progress }, h("span.gauge", bar), h("span.num", progress))),
    h("dl.facts", row("Days", `${from} to ${to}, ${cron.timeZone || "UTC"}`), row("Stopped because", backfill.stopReason),
      row("Succeeded", number(succeeded)), row("Failed", stillFailed > 0 && h("a", { href: failedJobs }, number(stillFailed))),
      row("Resolved since", failed > stillFailed && `${number(failed - stillFailed)}, by a retry, a later run or a dismissal`),
      row("Canceled", canceled > 0 && number(canceled)), row("Skipped", skipped > 0 && `${number(skipped)} that already had a job`),
      row("Unfinished", jobIDs.length > 0 && [jobIDs.slice(0, JOBS_SHOWN).map((id) => [h("a", { href: `/jobs/${id}` }, h("code", short(id, jobIDs))), " "]),
        jobIDs.length > JOBS_SHOWN && `and ${jobIDs.length - JOBS_SHOWN} more`]),
      row("Started", time(backfill.startedAt)), row("Ended", backfill.endedAt && time(backfill.endedAt))));
}
