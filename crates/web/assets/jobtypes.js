// The API's type for a job, and the facts about jobs that several views need.

import { may } from "./api.js";

/**
 * @typedef {import("./progress.js").Attempt & {number: number, workerID: string, workerHost?: string, lease: number, end: string,
 *   exitCode?: number, signal?: number, reason: string}} Attempt
 *
 * @typedef {{kind: string, jobIDs?: string[], until?: string, limit?: string, where?: string, action?: string}} WaitDetail
 *
 * @typedef {{id: string, shortID?: string, version?: string, action: string, status: string, attempt: number, attempts: Attempt[], lineCount: number,
 *   scheduledAt: string, lastUpdated: string, startedAt?: string, finishedAt?: string, expiresAt?: string,
 *   parameters?: Record<string, string>, capacityMap?: Record<string, number>, priority: number, uniqueKey?: string,
 *   deadline: string, stopTimeout: string, where?: string, prefer?: string, revision?: number,
 *   workerID: string, workerHost?: string, pinnedWorkerID?: string, pinnedWorkerHost?: string,
 *   waitReason?: string, waitDetail?: WaitDetail, endReason?: string, endDetail?: string, errorLine?: string, cause?: string,
 *   dismissed?: boolean, retriesLeft: number, retriesTotal: number, retryFromID: string, retriedByID?: string, latestID?: string,
 *   parentID?: string, childrenLeft?: number, childrenFailed?: number, submitter?: string, submittedByID?: string,
 *   cronID?: string, cronTick?: string, scheduledFor?: string, scheduledDate?: string, backfill?: boolean,
 *   role?: "run" | "fan_out" | "approval" | "wait", runID?: string, step?: string, item?: number, after?: string[], when?: string,
 *   approval?: {message?: string, timesOutAt?: string, decision?: string, by?: string, comment?: string, needsResult?: boolean},
 *   result?: string, resultReference?: {location: string, bytes: number, sha256: string},
 *   progress?: {percent?: number, message?: string}}} Job
 *
 * @typedef {Error & {status?: number, detail?: Record<string, string>}} ApiError
 */

/** The actions of mail and webhook notifiers begin with this. They take no submissions and have no page. */
export const SENDER_PREFIX = "notify ";

/** @param {Job} job */
export const canCancel = (job) => may("CancelJob", job) && !job.finishedAt && job.status !== "cancel_request";

/** @param {Job} job */
export const canRetry = (job) => may("RetryJob", job) && Boolean(job.finishedAt) && !job.runID && !job.retriedByID && !["deleted", "done"].includes(job.status);

/**
 * Returns how long a job has run in milliseconds, unless it has not started.
 * @param {Job} job
 */
export function runTime({ attempts, startedAt, finishedAt }) {
  const last = attempts.at(-1);
  const [from, until] = last ? [last.startedAt, last.endedAt] : [startedAt, finishedAt];
  return from ? (until ? Date.parse(until) : Date.now()) - Date.parse(from) : undefined;
}
