/** The values of one job, which stay the same when its process moves on to another. */

import { oldestVersionOf, versionOf } from "./encoding.js";
import { kindOf } from "./values.js";

/** The job that a handler is called for. */
export interface Run {
  readonly id: string;
  readonly action: string;
  /** The number of this attempt. It starts at 1 and continues across retries. */
  readonly attempt: number;
  /** The fencing token, which is higher for a newer run. */
  readonly lease: bigint;
  /** Aborted when the job is canceled, its deadline passes, or its worker shuts down. */
  readonly signal: AbortSignal;
  /** Returns a parameter, or `fallback` if the job has none of that name. Without a fallback, it throws. */
  parameter(name: string, fallback?: string): string;
  /** Reports a percentage from 0 to 100, if known, and a message. The worker limits the rate of updates. */
  progress(percent: number | undefined, message?: string): void;
}

/** The run that `serve` passes. `Run` gains no members, because tests build their own. */
export interface ServedRun extends Run {
  /** The number of retries that a failure of this job still has. */
  readonly retriesLeft: number;
  /** The time at which the job is stopped, if it has a deadline. */
  readonly deadline: Date | undefined;
  /** The submitter's trace context, as a carrier for OpenTelemetry's `propagation.extract`. */
  readonly trace: { readonly traceparent?: string; readonly tracestate?: string };
  /** The `version` of the definition that has submitted the job, if one has. */
  readonly version?: number;
  /** Returns the encoding of a parameter, or an empty text. */
  encoding?(name: string): string;
}

/** The environment variables of one job. */
export type Variables = Readonly<Record<string, string | undefined>>;

/** Returns the run that has these variables. `report` writes a progress line to its output. */
export function runOf(own: Variables, signal: () => AbortSignal, report: (line: string) => unknown): ServedRun {
  const suffix = (name: string) => name.replace(/[^a-zA-Z0-9]/gu, "_").toUpperCase();
  const encodings = () => Object.keys(own).flatMap((name) => (name.startsWith("STINT_ENCODING_") && own[name]) || []);
  return {
    version: versionOf(own.STINT_ENCODING_PAYLOAD ?? "") ?? oldestVersionOf(encodings()),
    encoding: (name) => own[`STINT_ENCODING_${suffix(name)}`] ?? "",
    id: own.STINT_JOB_ID ?? "",
    action: own.STINT_ACTION ?? "",
    attempt: Number(own.STINT_ATTEMPT ?? 1),
    retriesLeft: Number(own.STINT_RETRIES_LEFT ?? 0),
    deadline: own.STINT_DEADLINE_MS ? new Date(Number(own.STINT_DEADLINE_MS)) : undefined,
    trace: { traceparent: own.STINT_TRACEPARENT, tracestate: own.STINT_TRACESTATE },
    lease: BigInt(own.STINT_LEASE ?? 0),
    get signal() {
      return signal();
    },
    parameter(name, fallback) {
      const value = own[`STINT_PARAM_${suffix(name)}`] ?? fallback;
      if (value === undefined) throw new Error(`the job has no parameter "${name}"`);
      return value;
    },
    progress(percent = Number.NaN, message = "") {
      if (typeof percent !== "number" || typeof message !== "string") {
        throw new TypeError(`progress takes a number and a string, not ${kindOf(percent)} and ${kindOf(message)}`);
      }
      const amount = Number.isNaN(percent) ? "-" : Math.floor(Math.min(Math.max(percent, 0), 100));
      report(`::stint-progress ${amount} ${message.replace(/[\r\n]/g, " ").slice(0, 200)}\n`);
    },
  };
}
