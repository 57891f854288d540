/** The rules of a cluster that eager mode applies to a submission. */

import { isDeepStrictEqual } from "node:util";
import { RefusedError } from "./errors.js";
import type { Job, SubmitJobRequest } from "./gen/index.js";
import * as limits from "./limits.js";
import { isDuration } from "./options.js";

const CONDITIONS = ["", "success", "failure", "always", "none_failed"];

/** Refuses an invalid submission. `isLarge` is the action's `large_values`. */
export function checkSubmission(request: SubmitJobRequest, key: string, isLarge: boolean): void {
  const { parameters, when, retries = 0, priority = 0, deadline, stopTimeout } = request;
  const sizes = Object.entries(parameters?.entries ?? {}).map((entry) => Buffer.byteLength(entry.join("")));
  const bytesMax = isLarge ? limits.LARGE_PARAMETERS_BYTES_MAX : limits.PARAMETERS_BYTES_MAX;
  const fitsEach = isLarge || sizes.every((size) => size < limits.VARIABLE_BYTES_MAX);
  const rules: [boolean, string][] = [
    [fitsEach && sizes.reduce((sum, size) => sum + size, 0) <= bytesMax, "the parameters are too large"],
    [/^[!-~]{1,255}$/.test(key), "idempotencyKey must have 1 to 255 visible ASCII characters"],
    [CONDITIONS.includes(when), `when must be one of ${CONDITIONS.slice(1).join(", ")}`],
    [retries <= limits.RETRIES_MAX, `retries must be at most ${limits.RETRIES_MAX}`],
    [priority <= limits.PRIORITY_MAX, `priority must be at most ${limits.PRIORITY_MAX}`],
    [[deadline, stopTimeout].every((it) => !it || isDuration(it)), 'a timeout must be a duration, such as "30s"'],
    [!(request.delay && request.scheduledAt), "delay cannot be combined with scheduledAt"],
    [
      !request.uniqueUntil || request.uniqueKey !== "" || request.uniqueUntil === "finished",
      "uniqueUntil needs a uniqueKey",
    ],
  ];
  const broken = rules.find(([holds]) => !holds);
  if (broken) throw invalid(`${request.action}: ${broken[1]}`);
}

/** Returns whether a submission repeats another one, as its idempotency key requires. */
export function isRepeat(one: SubmitJobRequest, other: SubmitJobRequest): boolean {
  const ignored = { wait: "", followRetries: false, traceparent: "", tracestate: "", delay: "" };
  return isDeepStrictEqual({ ...one, ...ignored }, { ...other, ...ignored });
}

/** Returns the `endReason` with which a job is canceled after these finished jobs, or `undefined` if it runs. */
export function skipReason(when: string, predecessors: readonly Job[]): string | undefined {
  const hasFailure = predecessors.some(
    ({ status, endReason }) => status === "error" || endReason === "upstream_failed",
  );
  if (when === "always") return undefined;
  if (when === "failure") return hasFailure ? undefined : "nothing_failed";
  if (hasFailure) return "upstream_failed";
  return when === "none_failed" || predecessors.every(({ status }) => status === "done")
    ? undefined
    : "upstream_skipped";
}

export function invalid(message: string): RefusedError {
  return new RefusedError("INVALID_PARAMETERS", message);
}
