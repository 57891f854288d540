// The run of a workflow on its job's page: pending approvals, the graph and the timeline.

import { act, confirm, fill, h, header, keyed, region, toast } from "./dom.js";
import { get, may, post } from "./api.js";
import { short, span, time } from "./format.js";
import { graphView } from "./graph.js";
import { held } from "./maintenance.js";
import { awaitsApproval, duration, endReason, itemProgress, stateClass, statePill, stepAddress } from "./steps.js";
import { ago } from "./time.js";
import { go } from "./site.js";

/** @import { Job, Run, Step } from "./steps.js" */

// How often the bars of an unfinished run grow.
const TIMELINE_MS = 1000;
// The width of the shortest bar, in percent.
const BAR_WIDTH_MIN = 0.6;

/** @param {Job} job */
const isFinished = (job) => ["done", "error", "cancel"].includes(job.status);

/**
 * Returns whether the user may resume this job. A nested run is resumed through the outermost one.
 * @param {Job} job
 */
export const canResume = (job) => may("ResumeJob", job) && job.role === "run" && !job.runID && isFinished(job);

/**
 * Starts a run that keeps the successful steps of this one, and opens it.
 * @param {Job} job
 * @param {string} [from] A step to repeat even if it succeeded.
 */
export async function resume(job, from) {
  const created = await post(`/jobs/${job.id}/resume`, { from });
  await go(`/jobs/${created.id}`);
}

/**
 * Returns the buttons that decide an approval step.
 * @param {Job} job The step's job.
 * @param {() => void} refresh
 */
export function decisionButtons(job, refresh) {
  /** @type {(verb: string, kind: string, done: string) => unknown} */
  const button = (verb, kind, done) => may(`${verb}Job`, job) && act(verb, { kind, "data-name": verb, "aria-label": `${verb} ${job.step}` }, async () => {
    const comment = h("input", { name: "comment", autocomplete: "off" });
    const result = verb === "Approve" && job.approval?.needsResult ? h("input", { name: "result", autocomplete: "off" }) : undefined;
    const question = [job.approval?.message && h("p", job.approval.message),
      result && h("label.field", h("span", "Result in JSON, which a later step reads"), result), h("label.field", h("span", "Comment (optional)"), comment)];
    if (!await confirm(`${verb} ${job.step}?`, question, verb, kind)) return;
    await post(`/jobs/${job.id}/${verb.toLowerCase()}`, { comment: comment.value, result: result?.value });
    toast(done);
    refresh();
  });
  return [button("Approve", "primary", "Approved."), button("Reject", "danger", "Rejected.")];
}

/**
 * @param {Job} job The job of an approval step.
 * @param {() => void} refresh
 */
function approvalRow(job, refresh) {
  const { message, timesOutAt } = job.approval ?? {};
  return h("li", h("div", h("b", job.step), " needs approval", message && `: ${message}`, timesOutAt && h("span.why", "times out ", ago(timesOutAt, { before: "in " }))),
    h("div.buttons", decisionButtons(job, refresh)));
}

/** @param {Step} step */
function explanation(step) {
  const { when, mayFail, kind } = step.definition;
  const awaited = kind === "wait" && ["blocked", "waiting"].includes(step.state) && "waits for another action";
  const condition = step.state === "blocked" && (when === "failure" ? "runs on failure" : when === "always" && "always runs");
  const parts = [step.adopted && "from the earlier run", itemProgress(step), step.endReason && endReason(step.endReason), mayFail && step.state === "failed" && "may fail", awaited, condition];
  return parts.filter(Boolean).join("; ");
}

/**
 * @param {Step} step
 * @param {Job | undefined} resumable The run's job, if it can be resumed.
 */
function timelineRow(step, resumable) {
  const { name } = step.definition;
  const ms = duration(step);
  const resumeHere = async () => {
    if (resumable && await confirm(`Resume from ${name}?`, "A new run repeats this step, the steps after it, and any others that did not succeed.", "Resume", "primary")) await resume(resumable, name);
  };
  return h("tr",
    h("td", h("a", { href: stepAddress(step), "data-name": "open" }, name)),
    h("td", statePill(step), " ", h("span.faint", explanation(step)), " ", held(step.maintenance)),
    h("td.num.wide-only", time(step.startedAt)),
    h("td.num", ms === undefined ? step.startedAt && ago(step.startedAt) : span(ms)),
    h("td.track", { "aria-hidden": "true" }, h("span.rail")),
    h("td.acts", resumable && step.state === "succeeded" && act("Resume from here", { kind: "small", "data-name": "resume", "aria-label": `Resume from here: ${name}` }, resumeHere)));
}

/**
 * Draws a pale bar for the time that each step waited, and a solid one for the time that it ran.
 * @param {Run} run
 * @param {HTMLElement} rows
 * @param {HTMLElement} scale The heading of the bars.
 */
function drawBars({ job, steps, startedAt }, rows, scale) {
  const begin = Date.parse(startedAt ?? job.scheduledAt);
  const times = steps.flatMap((it) => (it.adopted ? [] : [it.releasedAt, it.startedAt, it.endedAt])).map((it) => (it ? Date.parse(it) : 0));
  const end = Math.max(begin + 1, isFinished(job) ? 0 : Date.now(), ...times);
  /** @param {string | undefined} text */
  const percent = (text) => (text ? Math.max(0, (Date.parse(text) - begin) / (end - begin)) * 100 : 100);
  /** @type {(kind: string, from: string, until: string | undefined) => HTMLElement} */
  const bar = (kind, from, until) => {
    const element = h(`span.bar.${kind}`);
    element.style.left = `${Math.min(percent(from), 100 - BAR_WIDTH_MIN)}%`;
    element.style.width = `${Math.max(percent(until) - percent(from), BAR_WIDTH_MIN)}%`;
    return element;
  };
  rows.querySelectorAll(".rail").forEach((rail, index) => {
    const step = steps[index];
    if (step.adopted) return;
    fill(rail, step.releasedAt && bar("queued", step.releasedAt, step.startedAt ?? step.endedAt), step.startedAt && bar(stateClass(step), step.startedAt, step.endedAt));
  });
  fill(scale, "Timeline", startedAt && `: ${span(end - begin)}`);
}

/**
 * Creates the view for one run. `load` fetches the run and redraws what has changed.
 * @param {() => void} refresh Reloads the whole page's data.
 * @returns {{element: HTMLElement, load: (id: string) => Promise<void>}}
 */
export function runView(refresh) {
  const approvals = h("ul.approvals");
  const summary = h("p");
  const graph = graphView();
  const rows = h("tbody");
  const scale = h("th.track", { scope: "col" });
  const element = h("section.card", { id: "steps", "aria-labelledby": "steps-title", hidden: true },
    h("div.tools", h("h2", { id: "steps-title" }, "Steps"), summary), approvals, graph.element,
    region("div.scroll.bare", "Timeline of the steps", h("table",
      h("thead", h("tr", header("Step"), header("State"), h("th.wide-only", { scope: "col" }, "Started"),
        header("Duration"), scale, header(h("span.aside", "Operations")))), rows)));
  /** @type {Run | undefined} */
  let shown;
  setInterval(() => {
    if (shown && !isFinished(shown.job) && !document.hidden) drawBars(shown, rows, scale);
  }, TIMELINE_MS);

  /** @param {string} id */
  async function load(id) {
    /** @type {Run} */
    const run = await get(`/jobs/${id}/steps`);
    if (JSON.stringify(run) === JSON.stringify(shown)) return;
    const { job, steps, failedStep, failedJobID, resumedFromID } = run;
    /** @type {Job[]} */
    const pending = await Promise.all(steps.filter(awaitsApproval).map((it) => get(`/jobs/${it.jobID}`)));
    shown = run;
    element.hidden = false;
    fill(summary,
      resumedFromID && h("span.faint", "Resumes ", h("a", { href: `/jobs/${resumedFromID}` }, h("code", short(resumedFromID))), ". "),
      failedStep && h("span.problem", h("b", failedStep), " failed: ", h("a", { href: `/jobs/${failedJobID}#output` }, "view output")));
    keyed(approvals, pending, (/** @type {Job} */ it) => it.id, (/** @type {Job} */ it) => approvalRow(it, refresh));
    graph.draw(steps);
    /** @typedef {{step: Step, resumable: Job | undefined}} Row */
    const items = steps.map((step) => ({ step, resumable: canResume(job) ? job : undefined }));
    keyed(rows, items, (/** @type {Row} */ it) => it.step.definition.name, (/** @type {Row} */ it) => timelineRow(it.step, it.resumable));
    drawBars(run, rows, scale);
  }
  return { element, load };
}
