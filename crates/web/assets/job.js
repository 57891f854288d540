// One job: what it is, what became of it, and its output.

import { act, confirm, fill, h, header, keyed, region, toast, visible } from "./dom.js";
import { get, may, post, query, remove } from "./api.js";
import { amounts, bytes, clock, ending, pill, selector, short, span, statusName, time } from "./format.js";
import { ago } from "./time.js";
import { follow } from "./watch.js";
import { logView } from "./log.js";
import { namer, workerLink } from "./names.js";
import { addUsualDurations, drawRunning, progressText, runningSince, usage } from "./progress.js";
import { canDismiss, dismissButton, retryOnce, runAgain } from "./retry.js";
import { canResume, decisionButtons, resume, runView } from "./run.js";
import { endReason } from "./steps.js";
import { submit } from "./submit.js";
import { go, ownPath, sited } from "./site.js";

const CHILDREN_SHOWN = 50;
const VALUE_CHARS_SHOWN = 80;
// Enough for the largest fan-out with a retry of each item.
const ITEM_PAGES_MAX = 40;

// How the actions of mail and webhook notifiers begin. Nobody submits to them, and they have no page.
const SENDER_PREFIX = "notify ";

let id = decodeURIComponent(ownPath().split("/")[2]);
const main = document.getElementById("main");
const title = h("div.title");
const running = h("section.card", { id: "running", "aria-label": "Progress", hidden: true });
const facts = h("section.card", { "aria-label": "Details" });
const runs = h("section.card", { "aria-label": "Attempts" });
const family = h("section.card", { "aria-label": "Children", hidden: true });
const messages = h("ul.family");
const told = h("section.card", { "aria-label": "Notifications", hidden: true }, h("h2", "Notifications"), messages);
const result = h("section.card", { id: "result", "aria-label": "Result", hidden: true });
const output = h("div");
const steps = runView(() => refresh());
let job;
// The latest try of its work, which may be the job itself.
let latest;
let drawn = "";
// Its notifications, and how the job was when they were asked for.
let notifications = { jobs: [], of: "" };

fill(main, title, h("div.stack", running, steps.element, h("div.halves", facts, h("div.stack", runs, family, told)), result, output));
fill(title, h("h1", "Job ", h("code", id)));

const isLive = (it) => !it.finishedAt;
const isSender = () => job.action.startsWith(SENDER_PREFIX);
const stepName = ({ step, item }) => (item === undefined ? step : `${step}[${item}]`);
const link = (other, among) => h("a", { href: `/jobs/${other}`, title: other }, h("code", short(other, [id, ...among ?? []])));

async function load() {
  try {
    const found = await get(`/jobs/${encodeURIComponent(id)}`, { shortIDs: true });
    await addUsualDurations([found]);
    latest = found.latestID ? await get(`/jobs/${found.id}`, { followRetries: true }) : found;
    job = found;
  } catch (error) {
    // The address may have the beginning of an id, which several jobs may have.
    if (error.status !== 404 && error.status !== 400) throw error;
    document.title = "No such job · stint";
    return void fill(main, h("h1", error.status === 404 ? "No such job" : "Ambiguous or invalid job ID"), h("p", error.message), h("p", h("a", { href: "/jobs" }, "All jobs")));
  }
  if (job.id !== id) {
    id = job.id;
    history.replaceState(null, "", sited(`/jobs/${id}${location.hash}`));
  }
  document.title = visible(`${statusName(job.status)}: ${job.action} ${job.shortID ?? id} · stint`);
  const state = JSON.stringify([job, latest]);
  if (state !== drawn) draw();
  drawn = state;
  if (!output.firstChild && !job.role && job.status !== "deleted") {
    output.append(logView(id, () => job, refresh));
    if (location.hash === "#output") output.scrollIntoView({ block: "nearest" });
  }
  if (notifications.of !== stage() || notifications.jobs.some((it) => it.status === "running" || it.waitDetail?.kind === "soon")) refreshNotifications();
  if (job.role === "run" && job.status !== "deleted") await steps.load(id);
  else if (job.childrenLeft !== undefined || job.role === "fan_out") await loadChildren();
}

function draw() {
  fill(title, h("h1", job.action, " ", h("code", job.shortID ?? id)), pill(job.status), job.waitReason && h("span.warn", job.waitReason), buttons());
  output.firstChild?.markAttempts();
  drawRunning(running, job);
  const row = (name, ...value) => (value.flat().some((it) => it) ? [h("dt", name), h("dd", value)] : []);
  fill(facts, h("h2", "Details"), h("dl.facts",
    row("ID", h("code", id)),
    row("Step", job.runID && [h("b", stepName(job)), " of run ", link(job.runID)]),
    isSender() ? [row("Notifier", h("a", { href: "/alarms" }, job.action.slice(SENDER_PREFIX.length))), row("About job", job.parameters?.job && link(job.parameters.job))]
      : !["approval", "wait"].includes(job.role) && row("Action", h("a", { href: `/actions/${encodeURIComponent(job.action)}` }, job.action)),
    row("Wait reason", job.waitReason, job.waitDetail && waitsFor(job.waitDetail)),
    row("Scheduled", time(job.scheduledAt)),
    row("Last updated", time(job.lastUpdated)),
    row("Expires", job.expiresAt && time(job.expiresAt)),
    row("Ended", job.endDetail || (job.endReason && endReason(job.endReason))),
    row("After", job.after?.map((it) => [link(it, job.after), " "])), row("When", job.when),
    row("Question", job.approval?.message), row("Times out", job.status === "waiting" && job.approval?.timesOutAt && time(job.approval.timesOutAt)),
    row("Decision", job.approval?.decision && `${job.approval.decision}${job.approval.by ? ` by ${job.approval.by}` : ""}`), row("Comment", job.approval?.comment),
    row("Last progress", !runningSince(job) && job.status !== "done" && progressText(job)),
    row("Worker", job.workerID && workerLink(job.workerID, job.workerHost)),
    row("Where", selector(job.where)), row("Prefer", job.prefer),
    row("Only on", job.pinnedWorkerID && workerLink(job.pinnedWorkerID, job.pinnedWorkerHost)),
    row("Capacity", job.capacityMap && amounts(job.capacityMap)),
    row("Deadline", job.deadline), row("Stop timeout", job.stopTimeout),
    row("Revision", job.revision && `r${job.revision}`), row("Priority", String(job.priority)), row("Unique key", job.uniqueKey && h("code", job.uniqueKey)),
    row("Retries", !job.role && `${job.retriesLeft} of ${job.retriesTotal} left`),
    row("Retry of", job.retryFromID !== id && link(job.retryFromID)),
    row("Retried by", job.retriedByID && link(job.retriedByID)),
    row("Latest try", latest !== job && [link(latest.id), " ", pill(latest.status)]),
    row("Error", job.errorLine && [h("a", { href: `/jobs${query({ cause: job.cause })}`, title: "Unresolved jobs with this cause" }, job.errorLine), job.dismissed && " (dismissed)"]),
    row("Parent", job.parentID && job.parentID !== job.runID && link(job.parentID)),
    row("Submitted by", job.submitter, job.submittedByID && link(job.submittedByID)),
    row("Scheduled date", job.scheduledDate && `${job.scheduledDate}${job.backfill ? " (backfill)" : ""}`),
    row("Schedule", job.cronID && h("a", { href: `/crons/${encodeURIComponent(job.action)}?id=${job.cronID}` }, job.action), job.cronTick && [", tick ", time(job.cronTick)])),
  h("h3", "Parameters"),
  job.parameters && Object.keys(job.parameters).length
    ? h("dl.facts.params", Object.entries(job.parameters).map(([name, value]) => [h("dt", name), h("dd", h("code", value))]))
    : h("p.faint", "No parameters."));
  runs.hidden = Boolean(job.role);
  drawRuns(job.attempts, job.attempt);
  const large = job.resultReference;
  result.hidden = !job.result && !large;
  fill(result, h("h2", job.status === "error" ? "Failure details" : "Result"), large
    ? h("dl.facts", row("File", h("code", large.location)), row("Size", bytes(large.bytes)), row("SHA-256", h("code", large.sha256)))
    : h("pre.text", { tabindex: "0" }, job.result));
}

// What has to end or come before it can start.
function waitsFor({ kind, jobIDs, until, limit, where, action }) {
  if (kind === "wait_for") return [": ", h("a", { href: `/jobs${query({ action })}` }, "view its jobs"), until && h("span.why", "times out at ", time(until))];
  if (kind === "label") return [": ", selector(where)];
  if (kind === "rate") return ["; the next job may start at ", time(until)];
  // The jobs of any action may hold a limit that has a name.
  if (kind === "limit" || kind === "concurrency_key") return [": ", h("a", { href: `/jobs${query({ action: limit ? "" : job.action, status: "running,cancel_request" })}` }, "view running jobs")];
  return jobIDs?.length > 0 && [": ", jobIDs.map((it) => [link(it, jobIDs), " "])];
}

function buttons() {
  const canCancel = isLive(latest) && latest.status !== "cancel_request";
  const isDelayed = latest.waitDetail?.kind === "not_due";
  const isResumable = canResume(job) && job.status !== "done";
  return h("div.buttons",
    job.waitDetail?.kind === "approval" && job.approval && decisionButtons(job, refresh),
    isResumable && act("Resume", { kind: "primary", "data-name": "resume", title: "Start a run that keeps the steps that succeeded" }, () => resume(job)),
    may("CancelJob", job) && job.role === "run" && job.status === "cancel_request" && act("Force cancel", { kind: "danger", "data-name": "force" }, async () => {
      if (!await confirm("Cancel all steps?", "This also cancels the steps that always run, such as cleanup.", "Force cancel")) return;
      await post(`/jobs/${id}/cancel?force=true`);
      refresh();
    }),
    may("CancelJob", job) && canCancel && act("Cancel", { kind: "danger", "data-name": "cancel" }, async () => {
      await post(`/jobs/${id}/cancel`);
      toast("Cancellation requested.");
      refresh();
    }),
    may("RetryJob", job) && isDelayed && act("Run now", { kind: "primary", "data-name": "run-now" }, async () => {
      await post(`/jobs/${id}/retry`);
      toast("The job is due now.");
      refresh();
    }),
    may("RetryJob", job) && !isLive(job) && !isDelayed && !job.runID && job.status !== "deleted" && act("Retry", { kind: isResumable ? "" : "primary", "data-name": "retry" }, async () => {
      const created = await retryOnce(job).catch(async (error) => {
        if (error.status !== 409) throw error;
        return await confirm("Run this job again?", error.message, "Run it anyway") && runAgain(job);
      });
      if (created) await go(`/jobs/${created.id}`);
    }),
    canDismiss(job) && dismissButton(job, refresh),
    may("SubmitJob", job) && !isSender() && !job.runID && h("button", { type: "button", "data-key-press": "n", "data-name": "like", onclick: () => submit(job) }, "Submit a copy"),
    may("DeleteJob", job) && job.status !== "deleted" && act("Delete", { kind: "danger", "data-name": "delete" }, async () => {
      if (!await confirm("Delete this job?", "The job, its other tries and their output will be permanently deleted.", "Delete")) return;
      await remove(`/jobs/${id}`);
      await go("/jobs");
    }));
}

// The attempts as rows with bars, all on one scale of time.
function drawRuns(attempts, total) {
  if (!attempts.length) return void fill(runs, h("h2", "Attempts"), h("p.faint", "No attempts yet."));
  const begin = Math.min(Date.parse(attempts[0].startedAt), Date.parse(job.scheduledAt));
  const end = Math.max(...attempts.map((it) => (it.endedAt ? Date.parse(it.endedAt) : Date.now())), begin + 1);
  const at = (text) => ((Date.parse(text) - begin) / (end - begin)) * 100;
  const name = namer(attempts);
  const used = usage(attempts.at(-1));
  const rows = attempts.map((it) => {
    const bar = h(`span.bar.${it.end === "" ? "runs" : it.exitCode === 0 ? "good" : "bad"}`);
    const until = it.endedAt ? at(it.endedAt) : 100;
    bar.style.left = `${at(it.startedAt)}%`;
    bar.style.width = `${Math.max(until - at(it.startedAt), 0.6)}%`;
    return h("tr", h("td.num", it.number), h("td", workerLink(it.workerID, name(it))),
      h("td.num", time(it.startedAt)), h("td.num", it.endedAt ? span(Date.parse(it.endedAt) - Date.parse(it.startedAt)) : ago(it.startedAt)),
      h("td", h("span", { title: `lease ${it.lease}` }, ending(it)), it.reason && it.end !== "exited" && h("span.why", it.reason),
        it !== attempts.at(-1) && h("span.why", usage(it).map((one) => `${one.name} ${one.text}`).join(", "))),
      h("td.track", { "aria-hidden": "true" }, h("span.rail", bar)));
  });
  fill(runs, h("h2", "Attempts", total > attempts.length && h("span.faint", ` last ${attempts.length} of ${total}`)),
    region("div.scroll.bare", "Table of attempts", h("table.attempts", h("thead", h("tr", ["No.", "Worker", "Started", "Duration", "Outcome"].map(header), h("th.track", { scope: "col" }, h("span.faint", `${clock(new Date(begin).toISOString())} – ${attempts.at(-1).endedAt ? clock(new Date(end).toISOString()) : "now"}`)))), h("tbody", rows))),
    used.length > 0 && h("div.figures.usage", used.map((it) => h("dl", h("dt", it.name), h("dd", it.text)))));
}

// Returns the first failed items. A page scans only so many jobs, so they can be on any page.
async function failedItems() {
  const found = [];
  let after;
  for (let pages = 0; pages < ITEM_PAGES_MAX && found.length < Math.min(job.childrenFailed ?? 0, CHILDREN_SHOWN); pages += 1) {
    const page = await get("/jobs", { parent: id, failed: true, since: job.startedAt, limit: CHILDREN_SHOWN, after });
    found.push(...page.jobs);
    after = page.next;
    if (!after) break;
  }
  return found;
}

const itemValues = (item) => Object.entries(item.parameters ?? {}).map(([name, value]) => `${name}=${value.slice(0, VALUE_CHARS_SHOWN)}`).join(" ");

async function loadChildren() {
  const [{ jobs: latest, next }, failed] = await Promise.all([get("/jobs", { parent: id, since: job.role && job.startedAt, limit: CHILDREN_SHOWN }), job.role ? failedItems() : []]);
  const others = latest.filter((it) => !failed.some((other) => other.id === it.id));
  const jobs = [failed, others].flatMap((some) => some.sort((a, b) => (a.item ?? 0) - (b.item ?? 0)));
  family.hidden = false;
  fill(family, h("h2", job.role ? "Items" : "Children", job.childrenLeft !== undefined && h("span.faint", ` ${job.childrenLeft} unfinished, ${job.childrenFailed} failed`)),
    h("ul.family", jobs.map((it) => h("li", pill(it.status), " ", it.step ? stepName(it) : it.action, " ", link(it.id, jobs.map((other) => other.id)), job.role && h("span.faint", ` ${itemValues(it)}`)))),
    next && h("p", h("a", { href: `/jobs?parent=${id}` }, "View all")));
}

const stage = () => `${job.status} ${job.lastUpdated}`;

// The replica has to search for them, so they are not asked for whenever some other job changes.
async function loadNotifications() {
  if (!job || isSender()) return;
  const of = stage();
  if (notifications.of === of && ![job, ...notifications.jobs].some(isLive)) return;
  const { jobs } = await get(`/jobs/${id}/notifications`);
  notifications = { jobs, of };
  told.hidden = jobs.length === 0;
  keyed(messages, jobs, (it) => it.id, (it) => h("li", pill(it.status), " ",
    h("a", { href: `/jobs/${it.id}`, "data-name": "open" }, `${it.parameters.event.replace("_", " ")} to ${it.parameters.notifier}`), " ",
    h("span.faint", time(it.lastUpdated), it.retriedByID && ", retried"), it.waitReason && h("span.why", it.waitReason)));
}

const refreshNotifications = follow(["queues"], loadNotifications);
const refresh = follow(["jobs", "queues"], load);
