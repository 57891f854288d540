// The API's types for the run of a workflow, and the words and links for its steps.

import { h } from "./dom.js";
import { counted, number } from "./format.js";

/**
 * @typedef {object} Job The fields of a job that matter for workflows.
 * @property {string} id
 * @property {string} action
 * @property {string} status
 * @property {string} scheduledAt
 * @property {string} lastUpdated
 * @property {string} [retriedByID]
 * @property {"run" | "fan_out" | "approval" | "wait"} [role]
 * @property {string} [runID] The run that the job is a step of.
 * @property {string} [step]
 * @property {Approval} [approval]
 *
 * @typedef {object} Approval
 * @property {string} [message]
 * @property {string} [timesOutAt]
 * @property {boolean} [needsResult]
 *
 * @typedef {object} Definition
 * @property {string} name
 * @property {string} kind
 * @property {string[]} [after]
 * @property {string} [when]
 * @property {boolean} [mayFail]
 *
 * @typedef {"blocked" | "waiting" | "running" | "succeeded" | "failed" | "canceled" | "skipped"} State
 *
 * @typedef {object} Step
 * @property {Definition} definition
 * @property {State} state
 * @property {string} jobID
 * @property {boolean} [adopted] Whether its result comes from the run that was resumed.
 * @property {string} [endReason]
 * @property {string} [releasedAt]
 * @property {string} [startedAt]
 * @property {string} [endedAt]
 * @property {{total?: number, succeeded?: number, failed?: number, skipped?: number}} [items]
 * @property {import("./maintenance.js").Hold} [maintenance]
 *
 * @typedef {object} Run
 * @property {Job} job
 * @property {Step[]} steps Each step comes after its predecessors.
 * @property {string} [startedAt]
 * @property {string} [failedStep]
 * @property {string} [failedJobID]
 * @property {string} [resumedFromID]
 */

/** @type {Record<string, string>} */
const END_REASONS = {
  expired: "expired before it started",
  upstream_failed: "an earlier step or job failed",
  upstream_skipped: "an earlier step or job was skipped",
  nothing_failed: "nothing failed",
  replaced: "a later submission replaced it",
  run_canceled: "the run was canceled",
  skipped: "its exit code means skip",
  bad_input: "its input is invalid",
  rejected: "rejected",
  approval_timeout: "nobody approved in time",
  wait_timeout: "the awaited action did not succeed in time",
  deadline: "deadline exceeded",
  step_failed: "a step failed",
  marked_done: "marked as succeeded",
};

/** @param {string} reason A job's or step's `endReason`. */
export const endReason = (reason) => END_REASONS[reason] ?? reason;

/** @param {Step} step */
export const awaitsApproval = (step) => step.definition.kind === "approval" && step.state === "waiting";

/** @param {Step} step */
export const stateName = (step) => (awaitsApproval(step) ? "needs approval" : step.state);

/**
 * Returns the CSS class that sets the step's color.
 * @param {Step} step
 */
export const stateClass = (step) => (awaitsApproval(step) ? "is-undecided" : `is-${step.state}`);

/** @param {Step} step */
export const statePill = (step) => h(`span.pill.${stateClass(step)}`, stateName(step));

/**
 * Returns the address of the step's job, scrolled to its output if it has started.
 * @param {Step} step
 */
export const stepAddress = (step) => `/jobs/${step.jobID}${step.startedAt ? "#output" : ""}`;

/**
 * Returns how long the step ran in milliseconds, or `undefined` unless it has started and ended.
 * @param {Step} step
 */
export const duration = ({ startedAt, endedAt }) => (startedAt && endedAt ? Date.parse(endedAt) - Date.parse(startedAt) : undefined);

/**
 * Describes the items of a `for_each` step, such as "3 of 5 items, 1 failed".
 * @param {Step} step
 */
export function itemProgress({ items }) {
  if (!items?.total) return "";
  const { total, succeeded = 0, failed = 0, skipped = 0 } = items;
  const ended = succeeded + failed + skipped;
  return `${ended < total ? `${number(ended)} of ` : ""}${counted(total, "item")}${failed ? `, ${number(failed)} failed` : ""}`;
}
