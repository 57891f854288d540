// The buttons of a job's page, and their forms.

import { act, confirm, h, toast } from "./dom.js";
import { get, may, post, query, remove } from "./api.js";
import { editDialog } from "./edit.js";
import { freeFields, instant, parametersOf } from "./form.js";
import { clock, short, statusName } from "./format.js";
import { SENDER_PREFIX, canCancel } from "./jobtypes.js";
import { canDismiss, dismissButton, retryOnce, runAgain } from "./retry.js";
import { canResume, decisionButtons, resume } from "./run.js";
import { go } from "./site.js";
import { submit } from "./submit.js";
import { fieldValue, isUTC } from "./zone.js";

/** @import { ApiError, Job } from "./jobtypes.js" */

const TIME_LABEL = isUTC ? "UTC" : "local time";

/** @type {(id: string) => Promise<Job>} */
const latestTry = (id) => get(`/jobs/${id}`, { followRetries: true, versioned: true });

/** @param {Job} it */
const describe = (it) => ({ version: it.version ?? "", lines: [`try ${short(it.id)}: ${statusName(it.status)}${it.dismissed ? ", dismissed" : ""}`, `scheduled for ${clock(it.scheduledAt)}`,
  ...Object.entries(it.parameters ?? {}).map(([name, value]) => `${name} = ${JSON.stringify(value)}`)] });

/**
 * Opens a form that changes the latest try, or retries it.
 * @param {Job} job
 * @param {{title: string, verb: string, fields: unknown[], read: (current: Job) => object}} form
 */
function retryDialog(job, { read, ...form }) {
  let current = job;
  editDialog({
    ...form, subject: "this job", shown: describe(job),
    load: async () => describe(current = await latestTry(job.id)),
    reopen: () => location.reload(),
    save: (version) => post(`/jobs/${job.id}/retry${query({ update: !job.finishedAt, again: Boolean(job.finishedAt && job.role === "run") })}`, { ...read(current), ...version }),
    done: (/** @type {Job} */ saved) => (location.pathname.endsWith(saved.id) ? toast("Saved.") : go(`/jobs/${saved.id}`)),
  });
}

/** @param {Job} job */
function editParameters(job) {
  const fields = freeFields(Object.entries(job.parameters ?? {}));
  const at = h("input", { name: "scheduledAt", type: "datetime-local", step: 1 });
  fields.rows.querySelector("textarea")?.setAttribute("autofocus", "");
  const isRetry = Boolean(job.finishedAt);
  /** @param {Job} current */
  function read(current) {
    const [before, wanted] = [current.parameters ?? {}, parametersOf(fields.read()) ?? {}];
    const parameters = Object.fromEntries(Object.entries(wanted).filter(([name, value]) => before[name] !== value));
    const without = Object.keys(before).filter((name) => !Object.hasOwn(wanted, name));
    return { parameters, without, scheduledAt: instant(at) };
  }
  retryDialog(job, { title: isRetry ? "Edit and retry" : "Edit parameters", verb: isRetry ? "Retry" : "Save", read, fields: [
    job.role === "run" && isRetry && h("p.warn", "The workflow starts from the beginning, and repeats the steps that succeeded."),
    h("fieldset", h("legend", "Parameters"), fields.rows, fields.add), isRetry && h("label.field", h("span", `Not before (${TIME_LABEL}; empty: now)`), at)] });
}

/** @param {Job} job */
function reschedule(job) {
  const at = h("input", { name: "scheduledAt", type: "datetime-local", step: 1, value: fieldValue(Date.parse(job.scheduledAt)) });
  function read() {
    const scheduledAt = instant(at);
    if (!scheduledAt) throw Object.assign(new Error("Enter a date and a time."), { input: at });
    return { scheduledAt };
  }
  retryDialog(job, { title: "Reschedule", verb: "Reschedule", read, fields: [h("label.field", h("span", `Not before (${TIME_LABEL})`), at)] });
}

/** @param {Job} job */
async function retry(job) {
  const created = await retryOnce(job).catch(async (/** @type {ApiError} */ error) => {
    if (error.status !== 409) throw error;
    return await confirm("Run this job again?", error.message, "Run it anyway") && runAgain(job);
  });
  if (created) await go(`/jobs/${created.id}`);
}

/**
 * Returns the buttons for a piece of work. They are the same on the pages of all its tries.
 * @param {Job} shown The try on the page.
 * @param {Job} latest The latest try, with its version.
 * @param {() => void} refresh
 */
export function jobButtons(shown, latest, refresh) {
  // Requests keep the page's id, so that one whose answer was lost is the same when it is repeated.
  const job = { ...latest, id: shown.id };
  /** @type {(label: string, name: string, kind: string, work: () => unknown) => HTMLElement} */
  const button = (label, name, kind, work) => act(label, { kind, "data-name": name }, async () => { await work(); refresh(); });
  const [path, isSender] = [`/jobs/${job.id}`, job.action.startsWith(SENDER_PREFIX)];
  const mayRetry = may("RetryJob", job) && !job.runID && job.status !== "deleted";
  const isDelayed = job.waitDetail?.kind === "not_due";
  const isWaiting = job.status === "waiting" && job.waitDetail?.kind !== "after";
  const isResumable = canResume(job) && job.status !== "done";
  const mayEdit = mayRetry && !isSender && may("SubmitJob", job);
  return h("div.buttons",
    job.waitDetail?.kind === "approval" && job.approval && decisionButtons(job, refresh),
    isResumable && act("Resume", { kind: "primary", "data-name": "resume", title: "Start a run that keeps the steps that succeeded" }, () => resume(job)),
    may("RetryJob", job) && isDelayed && button("Run now", "run-now", "primary", () => post(`${path}/retry`).then(() => toast("The job is due now."))),
    mayRetry && isWaiting && button("Reschedule", "reschedule", "", () => reschedule(latest)),
    mayRetry && job.finishedAt && button("Retry", "retry", isResumable || job.status === "done" ? "" : "primary", () => retry(job)),
    mayEdit && (isWaiting ? button("Edit parameters", "edit", "", () => editParameters(latest))
      : job.finishedAt && job.status !== "done" && button("Edit and retry", "edit", "", () => editParameters(latest))),
    canDismiss(job) && dismissButton(job, refresh),
    may("SubmitJob", job) && !isSender && !job.runID && h("button", { type: "button", "data-key-press": "n", "data-name": "like", onclick: () => submit(shown) }, "Submit a copy"),
    may("CancelJob", job) && job.role === "run" && job.status === "cancel_request" && button("Force cancel", "force", "danger", async () =>
      await confirm("Cancel all steps?", "This also cancels the steps that always run, such as cleanup.", "Force cancel") && post(`${path}/cancel?force=true`)),
    canCancel(job) && button("Cancel", "cancel", "danger", () => post(`${path}/cancel`).then(() => toast("Cancellation requested."))),
    may("DeleteJob", job) && job.status !== "deleted" && act("Delete", { kind: "danger", "data-name": "delete" }, async () => {
      if (!await confirm("Delete this job?", "The job, its other tries and their output will be permanently deleted.", "Delete")) return;
      await remove(path);
      await go("/jobs");
    }));
}
