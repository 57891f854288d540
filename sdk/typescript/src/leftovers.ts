/**
 * Detects the work that a job leaves behind in a warm process, where it would continue under the next job's lease.
 *
 * JavaScript cannot cancel such work, so the process has to exit. Open connections and the timers of libraries do not
 * count, because every connection pool has them. Code that waits for a library has a pending promise, which does count.
 * A library's `Promise.race` against its own timer does not: when that timer loses, no code is left waiting for it.
 */

import { AsyncLocalStorage, createHook } from "node:async_hooks";
import { setImmediate, setTimeout } from "node:timers/promises";
import { promiseHooks, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { LEFTOVER_COLLECT_MS, LEFTOVER_WAIT_MS } from "./limits.js";

/** The types of asynchronous resources that call back once. */
const REQUESTS = /^Immediate$|^FSREQCALLBACK$|REQWRAP$|CONNECTWRAP$|^QUERYWRAP$/;
/** The files that lie between a call of `setTimeout` or `then` and its hook. */
const HOOK_INTERNALS = /^node:(internal\/)?(timers|async_hooks|promise_hooks)/;

export class Leftovers {
  readonly #isInJob = new AsyncLocalStorage<boolean>();
  /** The unsettled promises of `await` and `then`. One that nothing waits for cannot run any code. */
  readonly #promises = new Set<object>();
  /** The other unsettled promises, such as the unawaited reply of a library. They can still be rejected. */
  readonly #roots = new Set<Promise<unknown>>();
  /** The promises that have settled while `#forgetUnreachable` runs. */
  #settled: WeakSet<object> | undefined;
  /** The descriptions of pending callbacks, by asynchronous id. */
  readonly #callbacks = new Map<number, string>();
  /** The promises that a library has created just before a timer, and those that it has derived from them. */
  readonly #timeouts = new WeakSet<object>();
  /** The job's newest promise, unless that was derived from another one. */
  #newestRoot: object | undefined;

  constructor() {
    const onPromise = (promise: Promise<unknown>, parent: Promise<unknown> | undefined) => {
      if (!this.#isInJob.getStore()) return;
      this.#newestRoot = parent ? undefined : promise;
      if (!parent) this.#roots.add(promise);
      else if (this.#timeouts.has(parent)) this.#subscribeToTimeout(promise, parent, framesAbove(onPromise));
      else this.#promises.add(promise);
    };
    promiseHooks.createHook({
      init: onPromise,
      settled: (promise) =>
        this.#roots.delete(promise) || this.#promises.delete(promise) || this.#settled?.add(promise),
    });
    const init = (id: number, type: string) => {
      if (type === "PROMISE" || !this.#isInJob.getStore()) return;
      if (REQUESTS.test(type) || type === "HTTPCLIENTREQUEST") this.#callbacks.set(id, "a callback");
      if (type !== "Timeout") return;
      if (isCalledByApplication(framesAbove(init))) this.#callbacks.set(id, "a timer");
      else if (this.#newestRoot) this.#timeouts.add(this.#newestRoot);
    };
    createHook({ init, destroy: (id) => this.#callbacks.delete(id) }).enable();
  }

  /** Runs a job, and records the work that it starts. */
  track<T>(job: () => T): T {
    return this.#isInJob.run(true, job);
  }

  /** Waits briefly for the recorded work to end, and describes what is left. */
  async find(): Promise<string | undefined> {
    await setImmediate();
    for (let waitedMs = 0; ; waitedMs++) {
      this.#catchRejections();
      if (waitedMs === LEFTOVER_COLLECT_MS && this.#promises.size > 0) await this.#forgetUnreachable();
      const [left] = this.#promises.size > 0 ? ["a pending promise"] : this.#callbacks.values();
      if (!left || waitedMs === LEFTOVER_WAIT_MS) return left;
      await setTimeout(1);
    }
  }

  /** Records a promise that waits for a library's timeout, unless it is that library's entry in a race. */
  #subscribeToTimeout(promise: object, timeout: object, frames: NodeJS.CallSite[]): void {
    const isLibrary = !isCalledByApplication(frames);
    if (isLibrary && frames[frames.findIndex(isCaller) - 1]?.getFunctionName() === "race") {
      this.#promises.delete(timeout);
      return;
    }
    this.#promises.add(promise);
    if (isLibrary) this.#timeouts.add(promise);
  }

  /** Keeps a late rejection from crashing a later job. Its error may hold this job's data, so it is not printed. */
  #catchRejections(): void {
    const report = () =>
      console.error("stint: a promise was rejected after its job had ended; await it in the handler");
    for (const promise of this.#roots) Promise.prototype.then.call(promise, undefined, report);
    this.#roots.clear();
  }

  /** Forgets the promises that can never settle, such as the canceled timeout of a `Promise.race`. */
  async #forgetUnreachable(): Promise<void> {
    const references = Array.from(this.#promises, (promise) => new WeakRef(promise));
    this.#promises.clear();
    this.#settled = new WeakSet();
    // A new WeakRef keeps its target until the event loop turns.
    await setImmediate();
    setFlagsFromString("--expose-gc");
    runInNewContext("globalThis.gc?.()");
    for (const promise of references.map((reference) => reference.deref())) {
      if (promise && !this.#settled.has(promise)) this.#promises.add(promise);
    }
    this.#settled = undefined;
  }
}

/** Returns the calls that have led to the running `hook`, innermost first. */
function framesAbove(hook: (...given: never[]) => void): NodeJS.CallSite[] {
  const { prepareStackTrace, stackTraceLimit } = Error;
  const trace: { stack?: NodeJS.CallSite[] } = {};
  Object.assign(Error, { prepareStackTrace: (_: Error, frames: NodeJS.CallSite[]) => frames, stackTraceLimit: 10 });
  Error.captureStackTrace(trace, hook);
  const frames = trace.stack ?? [];
  Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  return frames;
}

/** Returns whether the innermost caller is outside Node.js and its packages. */
function isCalledByApplication(frames: NodeJS.CallSite[]): boolean {
  return !/^node:|\/node_modules\//.test(frames.find(isCaller)?.getFileName() ?? "node:");
}

function isCaller(frame: NodeJS.CallSite): boolean {
  const file = frame.getFileName();
  return !!file && !HOOK_INTERNALS.test(file);
}
