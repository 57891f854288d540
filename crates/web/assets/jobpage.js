// The page of a job. It begins with the outcome and the error, followed by all tries and the output.

import { fill, h, visible } from "./dom.js";
import { get, query } from "./api.js";
import { errorLine } from "./failure.js";
import { bytes, ending, pill, selector, span, statusName, time } from "./format.js";
import { jobButtons } from "./jobcontrols.js";
import { drawDetails, fact, jobLink, loadChildren, notificationCard } from "./jobdetails.js";
import { runTime } from "./jobtypes.js";
import { logView } from "./log.js";
import { plain } from "./messages.js";
import { tone } from "./outcomes.js";
import { addUsualDurations, drawRunning, runningSince } from "./progress.js";
import { runView } from "./run.js";
import { ownPath, sited } from "./site.js";
import { endReason } from "./steps.js";
import { ago } from "./time.js";
import { drawTries } from "./tries.js";
import { follow } from "./watch.js";

/**
 * @import { ApiError, Job, WaitDetail } from "./jobtypes.js"
 * @import { Try } from "./tries.js"
 */

let id = decodeURIComponent(ownPath().split("/")[2]);
const main = document.getElementById("main");
/** @type {(label: string, id?: string) => HTMLElement} */
const card = (label, name) => h("section.card", { id: name, "aria-label": label, hidden: true });
const title = h("div.title", h("h1", "Job ", h("code", id)));
const [outcome, running, tries, result] = [card("Outcome", "outcome"), card("Progress", "running"), card("Tries", "tries"), card("Result", "result")];
const [details, children, output] = [card("Details"), card("Children"), h("div")];
const steps = runView(() => refresh());
const notifications = notificationCard();
/** @type {Job | undefined} */
let job;
let drawn = "";

fill(main, title, h("div.stack", outcome, running, steps.element,
  h("div.job-columns", h("div.stack", tries, children, output, result), h("div.stack", details, notifications.element))));

/** @returns {Promise<Job | undefined>} */
async function find() {
  try {
    return await get(`/jobs/${encodeURIComponent(id)}`, { shortIDs: true, versioned: true });
  } catch (error) {
    // The address may have the beginning of an id, which several jobs may have.
    const { status, message } = /** @type {ApiError} */ (error);
    if (status !== 404 && status !== 400) throw error;
    document.title = "No such job · stint";
    return void fill(main, h("h1", status === 404 ? "No such job" : "Ambiguous or invalid job ID"), h("p", message), h("p", h("a", { href: "/jobs" }, "All jobs")));
  }
}

async function load() {
  const found = await find();
  if (!found) return;
  const hasOthers = found.latestID || found.retryFromID !== found.id;
  /** @type {[Job, {tries?: Try[]}, unknown]} */
  const [latest, { tries: all = [found] }] = await Promise.all([found.latestID ? get(`/jobs/${found.id}`, { followRetries: true, versioned: true }) : found,
    hasOthers && found.status !== "deleted" ? get(`/jobs/${found.id}/attempts`) : {}, addUsualDurations([found])]);
  job = found;
  if (job.id !== id) history.replaceState(null, "", sited(`/jobs/${job.id}${location.hash}`));
  id = job.id;
  document.title = visible(`${statusName(job.status)}: ${job.action} ${job.shortID ?? id} · stint`);
  const state = JSON.stringify([job, latest, all]);
  if (state !== drawn) draw(job, latest, all);
  drawn = state;
  if (!output.firstChild && !job.role && job.status !== "deleted") {
    output.append(logView(id, () => job, refresh));
    if (location.hash === "#output" && output.getBoundingClientRect().top > innerHeight / 2) output.scrollIntoView({ block: "nearest" });
  }
  if (notifications.isStale(job)) refreshNotifications();
  if (job.role === "run" && job.status !== "deleted") await steps.load(id);
  else if (job.childrenLeft !== undefined || job.role === "fan_out") await loadChildren(children, job);
}

/** @type {(shown: Job, latest: Job, all: Try[]) => void} */
function draw(shown, latest, all) {
  fill(title, h("h1", shown.action, " ", h("code", shown.shortID ?? id)), pill(shown.status), jobButtons(shown, latest, refresh));
  drawOutcome(shown, latest, all);
  drawRunning(running, shown);
  drawTries(tries, all, shown.id);
  drawDetails(details, shown);
  details.hidden = false;
  output.hidden = Boolean(shown.role) || (shown.attempt === 0 && shown.lineCount === 0);
  output.firstChild?.markAttempts();
  const ended = latest.status === "done" && (latest.result || latest.resultReference) ? latest : shown;
  const large = ended.resultReference;
  result.hidden = !ended.result && !large;
  fill(result, h("h2", ended.status === "error" ? "Failure details" : ended.id === shown.id ? "Result" : "Result of the latest try"), large
    ? h("dl.params", fact("File", h("code", large.location)), fact("Size", bytes(large.bytes)), fact("SHA-256", h("code", large.sha256)))
    : h("pre.text", { tabindex: "0" }, ended.result));
}

/**
 * Says in one sentence what has become of a job.
 * @param {Job} it
 */
function headline(it) {
  const [last, ms, since] = [it.attempts.at(-1), runTime(it), runningSince(it)];
  const status = statusName(it.status).replace(/^./, (/** @type {string} */ letter) => letter.toUpperCase());
  if (it.waitDetail?.kind === "not_due") return ["Scheduled for ", time(it.scheduledAt), ago(it.scheduledAt, { before: ", in " })];
  if (it.status === "waiting") return ["Waiting", it.waitReason && `: ${plain(it.waitReason)}`, it.waitDetail && awaited(it, it.waitDetail)];
  if (since) return [`${status} for `, ago(since)];
  const how = it.endDetail || (it.endReason && endReason(it.endReason)) || (last && it.status === "error" && ending(last));
  return [status, it.finishedAt && [" at ", time(it.finishedAt)], ms !== undefined && `, after ${span(ms)}`, how && `: ${plain(how)}`];
}

/**
 * Links to what has to happen before a job can start.
 * @type {(it: Job, detail: WaitDetail) => unknown}
 */
function awaited(it, { kind, jobIDs = [], until, limit, where, action }) {
  if (kind === "wait_for") return [": ", h("a", { href: `/jobs${query({ action })}` }, "view its jobs"), until && [", times out at ", time(until)]];
  if (kind === "label") return [": ", selector(where)];
  if (kind === "rate" || (kind === "concurrency_key" && until)) return ["; the next job may start at ", time(until)];
  // The jobs of any action may hold a limit that has a name.
  if (kind === "limit" || (kind === "concurrency_key" && jobIDs.length === 0)) return [": ", h("a", { href: `/jobs${query({ action: limit ? "" : it.action, status: "running,cancel_request" })}` }, "view running jobs")];
  return jobIDs.length > 0 && [": ", jobIDs.map((other) => [jobLink(other, [it.id, ...jobIDs]), " "])];
}

/** @type {(shown: Job, latest: Job, all: Try[]) => void} */
function drawOutcome(shown, latest, all) {
  const place = all.findIndex((it) => it.id === shown.id) + 1;
  const previous = all[place - 2];
  const hasFailed = tone(shown.status) === "failed";
  const error = shown.status === "done" ? undefined : shown.role && hasFailed ? errorLine(shown.id) : shown.errorLine && h("span.error-line", h("code", plain(shown.errorLine)));
  const position = all.length > 1 && place > 0 && `This is try ${place} of ${all.length}. `;
  const note = shown.dismissed ? "It was dismissed." : hasFailed && shown.finishedAt && !shown.runID && ["No retry is pending. ", shown.cause && h("a", { href: `/jobs${query({ cause: shown.cause })}` }, "Unresolved jobs with this error")];
  outcome.hidden = false;
  outcome.className = `card ${tone(latest.status)}`;
  if (latest.id !== shown.id) {
    return void fill(outcome, h("p.headline", h("a", { href: `/jobs/${latest.id}`, "data-name": "latest" }, "The latest try"), ": ", pill(latest.status),
      latest.status === "waiting" && [", due at ", time(latest.scheduledAt)], latest.finishedAt && [" at ", time(latest.finishedAt)], latest.dismissed && ", and dismissed"),
    h("p", position, headline(shown)), error);
  }
  fill(outcome, h("p.headline", headline(shown)), error, (position || note) && h("p", position, note),
    !shown.finishedAt && previous && tone(previous.status) === "failed" && [h("p.faint", "The previous try failed:"), errorLine(previous.id)]);
}

const refreshNotifications = follow(["queues"], () => job && notifications.load(job));
const refresh = follow(["jobs", "queues"], load);
