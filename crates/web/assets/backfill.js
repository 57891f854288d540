// Starts a cron's backfill and shows its progress, on the cron's page.

import { act, confirm, dialog, fill, h } from "./dom.js";
import { may, post } from "./api.js";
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

/**
 * Returns the button that starts a backfill. It shows what would run before it starts anything.
 * @param {{action: string, name: string | undefined, timeZone?: string, everywhere?: boolean, backfill?: Backfill}} cron
 * @param {() => void} refresh Reloads the page's data.
 */
export function backfillButton(cron, refresh) {
  if (!may("StartBackfill", cron) || cron.everywhere || cron.backfill?.status === "running") return null;
  return act("Backfill", { kind: "small", "data-name": "backfill" }, () => {
    const [from, to] = ["from", "to"].map((name) => h("input", { name, type: "date", required: true }));
    const rerun = h("select", { name: "rerun" }, Object.entries(RERUNS).map(([value, label]) => h("option", { value }, label)));
    const problem = h("p.bad", { role: "alert" });
    const start = async () => {
      if (!from.reportValidity() || !to.reportValidity()) return;
      const request = { from: from.value, to: to.value, rerun: rerun.value };
      /** @type {{total: number, skipped?: number, warnings?: string[]}} */
      const { total, skipped = 0, warnings = [] } = await post(place(cron, "/backfill"), { ...request, dryRun: true });
      const plan = [h("p", `It runs ${counted(total - skipped, "tick")} and skips ${number(skipped)}.`), warnings.map((it) => h("p.warn", it))];
      if (!await confirm("Start the backfill?", plan, "Start backfill", "primary")) return;
      await post(place(cron, "/backfill"), request);
      box.close();
      refresh();
    };
    const fields = [["First day", from], ["Last day", to], ["Ticks to run", rerun]].map(([label, input]) => h("label.field", h("span", label), input));
    const box = dialog("Backfill", h("div.stack", h("p.faint", `Days are those of ${cron.timeZone || "UTC"}, the time zone of the schedule.`), fields, problem),
      h("div.buttons", act("Preview", { kind: "primary" }, () => start().catch((error) => fill(problem, error.message)))));
  });
}

/**
 * Draws the cron's backfill into `card`, or hides the card if there is none.
 * @param {HTMLElement} card
 * @param {{action: string, name: string | undefined, timeZone?: string, backfill?: Backfill}} cron
 * @param {() => void} refresh Reloads the page's data.
 * @returns {void}
 */
export function drawBackfill(card, cron, refresh) {
  const { backfill } = cron;
  card.hidden = !backfill;
  if (!backfill) return;
  const { from, to, status, total, succeeded, failed, canceled, skipped, jobIDs } = backfill;
  const decided = succeeded + failed + canceled + skipped;
  const progress = `${number(decided)} of ${counted(total, "tick")}`;
  const bar = h(failed > 0 ? "span.fill.over" : "span.fill");
  bar.style.width = `${(decided / Math.max(total, 1)) * 100}%`;
  const cancel = async () => {
    if (!await confirm("Cancel the backfill?", "Its unfinished jobs are canceled, and the remaining ticks do not run.", "Cancel backfill")) return;
    await post(place(cron, "/backfill/cancel"));
    refresh();
  };
  /** @type {(name: string, value: unknown) => unknown} */
  const row = (name, value) => value ? [h("dt", name), h("dd", value)] : null;
  const failedJobs = `/jobs?action=${encodeURIComponent(cron.action)}&status=error`;
  fill(card,
    h("div.card-head", h("h2", "Backfill"), h(status === "stopped" ? "span.pill.warn" : "span.pill", status === "done" ? "finished" : status), h("span.push"),
      status === "running" && may("CancelBackfill", cron) && act("Cancel backfill", { kind: "danger.small", "data-name": "cancel-backfill" }, cancel)),
    h("div.meters", h("div.meter", { role: "img", "aria-label": progress }, h("span.gauge", bar), h("span.num", progress))),
    h("dl.facts", row("Days", `${from} to ${to}, ${cron.timeZone || "UTC"}`), row("Stopped because", backfill.stopReason),
      row("Succeeded", number(succeeded)), row("Failed", failed > 0 && h("a", { href: failedJobs }, number(failed))),
      row("Canceled", canceled > 0 && number(canceled)), row("Skipped", skipped > 0 && `${number(skipped)} that already had a job`),
      row("Unfinished", jobIDs.length > 0 && [jobIDs.slice(0, JOBS_SHOWN).map((id) => [h("a", { href: `/jobs/${id}` }, h("code", short(id, jobIDs))), " "]),
        jobIDs.length > JOBS_SHOWN && `and ${jobIDs.length - JOBS_SHOWN} more`]),
      row("Started", time(backfill.startedAt)), row("Ended", backfill.endedAt && time(backfill.endedAt))));
}
