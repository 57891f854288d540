/** The errors with which a job decides about its own retry. */

import { type Duration, delayText } from "./options.js";

/** A program can load both builds of this package, so `instanceof` would miss the errors of the other one. */
const DIRECTIVE = Symbol.for("stint.directive");

class RetryControl extends Error {
  override name = this.constructor.name;

  constructor(directive: string, message?: string, options?: { cause?: unknown }) {
    super(message, options);
    Object.defineProperty(this, DIRECTIVE, { value: directive });
  }
}

/** Fails the job without a retry. */
export class NoRetry extends RetryControl {
  constructor(message?: string, options?: { cause?: unknown }) {
    super("no-retry", message, options);
  }
}

interface RetryAfterOptions {
  /** Keeps all jobs with the same concurrency key from starting during the delay. */
  holdKey?: boolean;
  cause?: unknown;
}

/** Fails the job. Its retry, if one is left, is due after `delay` instead of the backoff. */
export class RetryAfter extends RetryControl {
  constructor(delay: Duration, options?: RetryAfterOptions);
  constructor(delay: Duration, message?: string, options?: RetryAfterOptions);
  constructor(delay: Duration, second?: string | RetryAfterOptions, third?: RetryAfterOptions) {
    const [message, options] = typeof second === "object" ? [undefined, second] : [second, third];
    super(`retry-after ${delayText(delay)}${options?.holdKey ? " hold-key" : ""}`, message, options);
  }
}

/** Runs the same job again after `delay`. This is no failure, and uses no retry. */
export class Snooze extends RetryControl {
  constructor(delay: Duration) {
    super(`snooze ${delayText(delay)}`);
  }
}

/** Returns the instruction for the worker if `error` is one of these classes. */
export function directiveOf(error: unknown): string | undefined {
  return Object(error)[DIRECTIVE];
}

export function isSnooze(error: unknown): boolean {
  return directiveOf(error)?.startsWith("snooze ") ?? false;
}
