/** Runs a function as a job's process: for one job, or with `reuse` for many in sequence. */

import { AsyncLocalStorage } from "node:async_hooks";
import { writeFileSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import { inspect } from "node:util";
import { type Application, describe, namesOf } from "./application.js";
import { directiveOf, isSnooze, NoRetry, Snooze } from "./control.js";
import type { ActionHandler } from "./definition.js";
import { encode, isEncoded } from "./encoding.js";
import { Leftovers } from "./leftovers.js";
import { OTHER_CODE_SNOOZE_MS, REASON_LENGTH_MAX, WAKE_PAUSE_MIN_MS, WAKE_TURNS } from "./limits.js";
import { refuseUnknown } from "./options.js";
import { type Run, runOf, type ServedRun, type Variables } from "./run.js";
import { type Attempt, isShared, serveShared } from "./shared.js";
import { Stop } from "./stop.js";
import { flushTransports } from "./transports.js";
import { ownActions } from "./undeclared.js";
import { mayBegin, nextJob, ResultWriter, withLargeValues } from "./worker.js";

export { NoRetry, RetryAfter, Snooze } from "./control.js";
export * from "./definition.js";
export type { Application, Run, ServedRun };

type Handler = (run: ServedRun) => unknown;

/** Functions that run with each job, under its lease. Each may be asynchronous. */
export interface Hooks {
  /** Runs first. If it throws, the job fails without its handler. */
  before?(run: ServedRun): unknown;
  /** Wraps the handler, as in a span. It must call `next` and wait for it, and cannot change its outcome. */
  around?(run: ServedRun, next: () => Promise<unknown>): unknown;
  /** Runs if the job fails, but not for a `Snooze`. It has the handler's context. Its own error is only printed. */
  onFailure?(run: ServedRun, error: unknown): unknown;
  /** Runs after `onFailure` if the job gets no retry. Its own error is only printed. */
  onFinalFailure?(run: ServedRun, error: unknown): unknown;
  /** Runs last, whatever the outcome. Its own error is only printed. */
  after?(run: ServedRun): unknown;
}

/** A job that the process is running. */
interface CurrentJob extends Attempt {
  /** Calls a function in the asynchronous context that the `around` hook has given the handler. */
  inHandlerContext?: (call: () => unknown) => unknown;
}

/**
 * Calls `handler` for each job that the worker gives this process, and then exits the process. From a list, it calls
 * the one for the job's action.
 *
 * The returned value becomes the job's result: a `Uint8Array` unchanged, and anything else as JSON. If the handler
 * throws, the job fails with the error as its reason. With `concurrency`, the process runs several jobs at once.
 * Otherwise it exits if a job leaves work behind, so that no other job inherits it.
 */
export async function serve(handler: Handler | readonly ActionHandler[], hooks: Hooks = {}): Promise<never> {
  if (process.env.STINT_DESCRIBE) {
    describe(typeof handler === "function" ? undefined : handler);
    process.exit(0);
  }
  if (!process.env.STINT_RESULT && !isShared) {
    throw new Error("STINT_RESULT is not set: run this program as the command of a stint action");
  }
  refuseUnknown("serve", hooks, ["before", "around", "onFailure", "onFinalFailure", "after"]);
  const run = (job: Attempt) => runJob(handlerOf(handler, job.run.action), hooks, job);
  return isShared ? serveShared(run) : serveInSequence(run, hooks.after !== undefined);
}

async function serveInSequence(run: (job: Attempt) => Promise<number>, hasAfterHook: boolean): Promise<never> {
  if (process.env.STINT_REUSE && !mayBegin() && !nextJob("skip", "")) process.exit(0);
  const leftovers = process.env.STINT_REUSE ? new Leftovers() : undefined;
  delete process.env.STINT_REUSE;
  const stop = new Stop();
  const results = new ResultWriter(leftovers !== undefined);
  // Otherwise a store that one job has set with `enterWith` would stay for the next.
  const inFirstContext = AsyncLocalStorage.snapshot();
  for (let variables: Variables = { ...process.env }; ;) {
    const work = () => stop.protect((signal) => run(attemptOf(variables, signal, results)));
    const code = await inFirstContext(() => (leftovers ? leftovers.track(work) : work()));
    let isBroken = false;
    // The outcome is decided. An error in what the job left behind must not make it run again.
    const onLateError = (error: unknown) => {
      console.error("stint: an error occurred after the job had ended:", error);
      isBroken = true;
    };
    process.on("uncaughtException", onLateError);
    const left = await leftovers?.find();
    if (left) console.error(`stint: the job left ${left} behind, so its process exits; await all work in the handler`);
    await flushTransports();
    await flushOutput();
    if (!leftovers || isBroken || left || stop.isRequested) process.exit(code);
    const pausedAt = performance.now();
    variables = nextJob(code, results.takeInline(hasAfterHook)) ?? process.exit(0);
    process.off("uncaughtException", onLateError);
    // Connection pools must see the timers that expired and the sockets that closed while the process was stopped.
    const turns = performance.now() - pausedAt < WAKE_PAUSE_MIN_MS ? 0 : WAKE_TURNS;
    for (let turn = 0; turn < turns; turn++) await setImmediate();
  }
}

/** Runs the command in the program's arguments, `deploy` or `declare`, or else the worker's jobs, as `serve` does. */
export async function serveApplication(application: Application, hooks: Hooks = {}): Promise<never> {
  refuseUnknown("application", application, ["name", "jobs", "defaults"]);
  if (process.argv.length <= 2 && (isShared || process.env.STINT_RESULT || process.env.STINT_DESCRIBE)) {
    for (const { action } of application.jobs) ownActions.add(action);
    return serve(application.jobs, hooks);
  }
  // A job's process does not need the client.
  const { runCommand } = await import("./deploy.js");
  const code = await runCommand(application).catch((error: Error) => {
    // The cluster's line numbers refer to the generated file, which the user has not seen.
    console.error(`error: ${error.message.replace(/text:\d+:\d+: /g, "")}`);
    return 1;
  });
  await flushOutput();
  process.exit(code);
}

/** Waits for output that is queued behind a full pipe. It would be lost at exit, or count as the next job's. */
function flushOutput(): Promise<unknown> {
  const queued = [process.stdout, process.stderr].filter((out) => out.writableLength > 0);
  return Promise.all(queued.map((out) => new Promise((done) => out.write("", done))));
}

function handlerOf(served: Handler | readonly ActionHandler[], action: string): Handler {
  if (typeof served === "function") return served;
  return served.find((each) => namesOf(each).includes(action)) ?? withoutHandler;
}

function withoutHandler(run: ServedRun): never {
  // The worker has checked the job, but the files may have changed since.
  if (ownActions.size > 0) throw new Snooze(OTHER_CODE_SNOOZE_MS);
  throw new Error(`this program has no handler for the action "${run.action}": pass one to serve`);
}

/** Runs `work`, and fails if the process would end before it has. Node.js exits with 0 once nothing is left to wait for. */
async function expectingReturn<T>(file: string, work: () => Promise<T>): Promise<T> {
  const { promise: outcome, resolve, reject } = Promise.withResolvers<T>();
  const onIdle = () =>
    reject(new Error("the handler never returns: it awaits a promise that nothing can settle any more"));
  const onExit = (code: number) => {
    if (code !== 0) return;
    // Its work may be done or not, so it gets no retry.
    writeFileSync(file, "::stint-no-retry\nthe process exited with 0 before its handler had returned: return instead");
    process.exitCode = 1;
  };
  process.on("beforeExit", onIdle).on("exit", onExit);
  try {
    // The loser of a `Promise.race` would stay pending, and cost each job a garbage collection in `Leftovers`.
    work().then(resolve, reject);
    return await outcome;
  } finally {
    process.off("beforeExit", onIdle).off("exit", onExit);
  }
}

/** Returns the attempt of a job that has the process to itself. */
function attemptOf(variables: Variables, signal: () => AbortSignal, results: ResultWriter): Attempt {
  const file = variables.STINT_RESULT ?? "";
  const progress = (line: string) => process.env.STINT_LEASE === variables.STINT_LEASE && process.stderr.write(line);
  process.exitCode = 0;
  return {
    run: runOf(withLargeValues(variables), signal, progress),
    hasEncodings: variables.STINT_PROTOCOL !== undefined,
    supervise: (work) => expectingReturn(file, work),
    succeed: (result) => results.keep(variables, typeof result === "string" ? Buffer.from(result) : result),
    fail(reason) {
      writeFileSync(file, reason);
      // A hook may leave nothing to wait for.
      process.exitCode = 1;
    },
  };
}

/** Calls the hooks and the handler, and returns the job's exit code. */
async function runJob(handler: Handler & { version?: number }, hooks: Hooks, job: CurrentJob): Promise<number> {
  const { run } = job;
  try {
    const value = await job.supervise(async () => {
      if (hooks.before) await hooks.before(run);
      return callHandler(handler, hooks, run, job);
    });
    keepResult(job, value, handler.version);
    return 0;
  } catch (error) {
    const [directive, reason] = [directiveOf(error), inspect(error)];
    // The text of an error must not pass for a directive.
    const start = directive ? `::stint-${directive}\n` : /^\s*::stint-/.test(reason) ? " " : "";
    job.fail(start + reason.slice(0, REASON_LENGTH_MAX));
    if (!isSnooze(error)) {
      const { inHandlerContext = (call) => call() } = job;
      // Sentry records console output in the current scope.
      inHandlerContext(() => console.error(reason));
      await callHook("onFailure", () => inHandlerContext(() => hooks.onFailure?.(run, error)));
      if (run.retriesLeft === 0 || directive === "no-retry")
        await callHook("onFinalFailure", () => inHandlerContext(() => hooks.onFinalFailure?.(run, error)));
    }
    return 1;
  } finally {
    if (hooks.after) await callHook("after", () => hooks.after?.(run));
  }
}

async function callHandler(handler: Handler, hooks: Hooks, run: ServedRun, job: CurrentJob): Promise<unknown> {
  if (!hooks.around) return handler(run);
  let outcome: Promise<unknown> | undefined;
  const start = async () => {
    job.inHandlerContext = AsyncLocalStorage.snapshot();
    return handler(run);
  };
  const next = () => (outcome ??= start());
  try {
    await hooks.around(run, next);
  } catch (error) {
    if (!outcome) throw error;
    await outcome;
    console.error("stint: the around hook failed:", error);
  }
  if (!outcome) throw new Error("the around hook did not call next, so the job has not run");
  return outcome;
}

async function callHook(name: keyof Hooks, call: () => unknown): Promise<void> {
  try {
    await call();
  } catch (error) {
    console.error(`stint: the ${name} hook failed:`, error);
  }
}

function keepResult(job: Attempt, value: unknown, version: number | undefined): void {
  try {
    if (value instanceof Uint8Array) job.succeed(value);
    else if (value !== undefined) {
      const { text, encoding } = isEncoded(value) ? value : encode("the result", value, version);
      job.succeed(job.hasEncodings ? `::stint-encoding ${encoding}\t${text}` : text);
    }
  } catch (cause) {
    throw new NoRetry("the job ran, but its result cannot be kept", { cause });
  }
}
