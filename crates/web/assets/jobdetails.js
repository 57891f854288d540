// The cards beside a job's output: its details, its children and its notifications.

import { fill, h, keyed } from "./dom.js";
import { get, query } from "./api.js";
import { amounts, pill, selector, short, time } from "./format.js";
import { SENDER_PREFIX } from "./jobtypes.js";
import { plain } from "./messages.js";
import { workerLink } from "./names.js";
import { progressText, runningSince } from "./progress.js";

/** @import { Job } from "./jobtypes.js" */

const CHILDREN_SHOWN = 50;
const VALUE_CHARS_SHOWN = 80;
// Enough for the largest fan-out with a retry of each item.
const ITEM_PAGES_MAX = 40;

/** @type {(id: string, among: string[]) => HTMLElement} */
export const jobLink = (id, among) => h("a", { href: `/jobs/${id}`, title: id }, h("code", short(id, among)));

/** @type {(name: string, ...value: unknown[]) => unknown} */
export const fact = (name, ...value) => value.flat().some(Boolean) && [h("dt", name), h("dd", value)];

/** @param {Job} job */
const stepName = ({ step, item }) => (item === undefined ? step : `${step}[${item}]`);

/** @type {(card: HTMLElement, job: Job) => void} */
export function drawDetails(card, job) {
  const link = (/** @type {string | undefined} */ id) => id && jobLink(id, [job.id, ...job.after ?? []]);
  const { approval } = job;
  const given = Object.entries(job.parameters ?? {});
  fill(card, h("h2", "Parameters"),
    given.length ? h("dl.params", given.map(([name, value]) => [h("dt", name), h("dd", h("code", value))])) : h("p.faint", "No parameters."),
    h("h2.apart", "Details"), h("dl.facts",
      fact("ID", h("code", job.id)),
      fact("Step", job.runID && [h("b", stepName(job)), " of run ", link(job.runID)]),
      job.action.startsWith(SENDER_PREFIX) ? [fact("Notifier", h("a", { href: "/alarms" }, job.action.slice(SENDER_PREFIX.length))), fact("About job", link(job.parameters?.job))]
        : job.role !== "approval" && job.role !== "wait" && fact("Action", h("a", { href: `/actions/${encodeURIComponent(job.action)}` }, job.action)),
      fact("Schedule", job.cronID && h("a", { href: `/crons/${encodeURIComponent(job.action)}?id=${job.cronID}` }, job.action), job.cronTick && [", due at ", time(job.cronTick)]),
      fact("For the day", (job.cronID || job.runID) && job.scheduledDate && `${job.scheduledDate}${job.backfill ? " (backfill)" : ""}`),
      fact("Scheduled", time(job.scheduledAt)), fact("Last updated", time(job.lastUpdated)), fact("Expires", job.expiresAt && time(job.expiresAt)),
      fact("Submitted by", job.submitter, link(job.submittedByID)), fact("Parent", job.parentID !== job.runID && link(job.parentID)),
      fact("After", job.after?.map((it) => [link(it), " "])), fact("When", job.when),
      fact("Question", approval?.message), fact("Times out", job.status === "waiting" && approval?.timesOutAt && time(approval.timesOutAt)),
      fact("Decision", approval?.decision && `${approval.decision}${approval.by ? ` by ${approval.by}` : ""}`), fact("Comment", approval?.comment),
      fact("Last progress", !runningSince(job) && job.status !== "done" && progressText(job)),
      fact("Worker", job.workerID && workerLink(job.workerID, job.workerHost)), fact("Where", selector(job.where)), fact("Prefer", job.prefer),
      fact("Only on", job.pinnedWorkerID && workerLink(job.pinnedWorkerID, job.pinnedWorkerHost)), fact("Capacity", job.capacityMap && amounts(job.capacityMap)),
      fact("Deadline", job.deadline), fact("Stop timeout", job.stopTimeout), fact("Revision", job.revision && `r${job.revision}`),
      fact("Priority", String(job.priority)), fact("Unique key", job.uniqueKey && h("code", job.uniqueKey)),
      fact("Retries", !job.role && job.retriesTotal > 0 && `${job.retriesLeft} of ${job.retriesTotal} left`),
      fact("Retry of", job.retryFromID !== job.id && link(job.retryFromID))));
}

/**
 * Returns the first failed items. A page scans only so many jobs, so they can be on any page.
 * @param {Job} job
 */
async function failedItems(job) {
  /** @type {Job[]} */
  const found = [];
  let after = "";
  for (let pages = 0; pages < ITEM_PAGES_MAX && found.length < Math.min(job.childrenFailed ?? 0, CHILDREN_SHOWN); pages += 1) {
    const page = await get("/jobs", { parent: job.id, failed: true, since: job.startedAt, limit: CHILDREN_SHOWN, after });
    found.push(...page.jobs);
    after = page.next;
    if (!after) break;
  }
  return found;
}

/** @type {(card: HTMLElement, job: Job) => Promise<void>} */
export async function loadChildren(card, job) {
  /** @type {[{jobs: Job[], next?: string}, Job[]]} */
  const [{ jobs: latest, next }, failed] = await Promise.all([get("/jobs", { parent: job.id, since: job.role && job.startedAt, limit: CHILDREN_SHOWN }), job.role ? failedItems(job) : []]);
  const others = latest.filter((it) => !failed.some((other) => other.id === it.id));
  const jobs = [failed, others].flatMap((some) => some.sort((a, b) => (a.item ?? 0) - (b.item ?? 0)));
  const ids = [job, ...jobs].map((it) => it.id);
  const values = (/** @type {Job} */ it) => Object.entries(it.parameters ?? {}).map(([name, value]) => `${name}=${value.slice(0, VALUE_CHARS_SHOWN)}`).join(" ");
  card.hidden = false;
  fill(card, h("h2", job.role ? "Items" : "Children", job.childrenLeft !== undefined && h("span.faint", ` ${job.childrenLeft} unfinished, ${job.childrenFailed} failed`)),
    h("ul.family", jobs.map((it) => h("li", pill(it.status), " ", it.step ? stepName(it) : it.action, " ", jobLink(it.id, ids), job.role && h("span.faint", ` ${values(it)}`)))),
    next && h("p", h("a", { href: `/jobs${query({ parent: job.id })}` }, "View all")));
}

/** Creates the card of a job's notifications. The replica has to search for them, so they are read only when they may have changed. */
export function notificationCard() {
  const list = h("ul.family");
  const element = h("section.card", { "aria-label": "Notifications", hidden: true }, h("h2", "Notifications"), list);
  /** @type {Job[]} */
  let messages = [];
  let loadedFor = "";
  const stage = (/** @type {Job} */ job) => `${job.status} ${job.lastUpdated}`;
  /** @param {Job} it */
  const row = (it) => h("li", pill(it.status), " ", h("a", { href: `/jobs/${it.id}`, "data-name": "open" }, `${it.parameters?.event.replace("_", " ")} to ${it.parameters?.notifier}`), " ",
    h("span.faint", time(it.lastUpdated), it.retriedByID && ", retried"), it.waitReason && h("span.why", plain(it.waitReason)));
  return {
    element,
    isStale: (/** @type {Job} */ job) => loadedFor !== stage(job) || messages.some((it) => it.status === "running" || it.waitDetail?.kind === "soon"),
    /** @param {Job} job */
    async load(job) {
      if (job.action.startsWith(SENDER_PREFIX) || (loadedFor === stage(job) && [job, ...messages].every((it) => it.finishedAt))) return;
      messages = (await get(`/jobs/${job.id}/notifications`)).jobs;
      loadedFor = stage(job);
      element.hidden = messages.length === 0;
      keyed(list, messages, (/** @type {Job} */ it) => it.id, row);
    },
  };
}
