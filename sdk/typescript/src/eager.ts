/** Runs the jobs of definitions at once in this process. It replaces only the cluster, so values take their usual way. */

import { AsyncLocalStorage } from "node:async_hooks";
import { randomUUID } from "node:crypto";
import { inspect } from "node:util";
import { create, type DescMethod, fromBinary, toBinary } from "@bufbuild/protobuf";
import { timestampNow } from "@bufbuild/protobuf/wkt";
import { onAbort } from "./aborts.js";
import { type Application, namesOf } from "./application.js";
import type { CallOptions } from "./calls.js";
import { Client } from "./client.js";
import { directiveOf, isSnooze, NoRetry } from "./control.js";
import type { ActionHandler, ActionKeys } from "./definition.js";
import { checkSubmission, invalid, isRepeat, skipReason } from "./eager-rules.js";
import { decode, encode, isEncoded, versionOf } from "./encoding.js";
import { RefusedError } from "./errors.js";
import * as v0 from "./gen/index.js";
import type { Hooks } from "./job.js";
import * as limits from "./limits.js";
import type { ServedRun } from "./run.js";
import { testing } from "./test-state.js";

/** One submission in eager mode. */
export interface EagerJob {
  readonly id: string;
  readonly action: string;
  /** The payload, decoded without the definition's `parse`. */
  readonly payload: unknown;
  /** The submission as a cluster would get it, with its options. */
  readonly request: v0.SubmitJobRequest;
  /** The job that has submitted this one, if this one is its child. */
  readonly parent: EagerJob | undefined;
  status: "waiting" | "running" | "done" | "error" | "cancel";
  attempts: number;
  /** The error of the last attempt, if that has failed. */
  error?: unknown;
}

/** Makes each submission of a definition run its handler at once, until the returned object is disposed of. */
export function eager(served: Application | readonly ActionHandler[], hooks: Hooks = {}): Eager {
  return new Eager(served, hooks);
}

export class Eager implements Disposable {
  /** All submissions so far, in order. */
  readonly jobs: EagerJob[] = [];
  /** All calls of `schedule` so far. They create no jobs. */
  readonly schedules: v0.PutCronRequest[] = [];
  /** The size of the largest result, or at least 1 MiB in an application. Raise it for a `results_dir`. */
  resultBytesMax = limits.RESULT_BYTES_MAX;
  readonly #handlers: readonly ActionHandler[];
  readonly #application: Application | undefined;
  readonly #records = new Map<string, v0.Job>();
  readonly #byKey = new Map<string, EagerJob>();
  readonly #running = new AsyncLocalStorage<{ job: EagerJob; keys: ActionKeys; children: EagerJob[]; depth: number }>();
  /** The jobs that wait for unfinished ones in their `after`, each with the function that runs it. */
  readonly #blocked = new Map<EagerJob, () => Promise<void>>();
  /** A worker's process does not see the stores of the caller either. */
  readonly #inFirstContext = AsyncLocalStorage.snapshot();
  readonly #client = new EagerClient((method, request) => this.#answer(method, request));

  constructor(
    served: Application | readonly ActionHandler[],
    private readonly hooks: Hooks,
  ) {
    [this.#application, this.#handlers] = "jobs" in served ? [served, served.jobs] : [undefined, served];
    testing.eager.push(this.#client);
  }

  /** Ends eager mode. Handles keep their results. */
  stop(): void {
    testing.eager = testing.eager.filter((client) => client !== this.#client);
  }

  [Symbol.dispose](): void {
    this.stop();
  }

  async #answer({ name }: DescMethod, request: Uint8Array): Promise<Uint8Array> {
    if (name === "SubmitJob") {
      const one = fromBinary(v0.SubmitJobRequestSchema, request);
      return toBinary(v0.JobSchema, await this.#submit(one, this.#check(one, one.idempotencyKey), one.idempotencyKey));
    }
    if (name === "SubmitJobs") {
      const { jobs, idempotencyKey } = fromBinary(v0.SubmitJobsRequestSchema, request);
      if (request.length > limits.BATCH_BYTES_MAX) throw new RefusedError("TOO_LARGE", "a batch has at most 4 MiB");
      if (jobs.length > limits.BATCH_JOBS_MAX) throw invalid(`a batch has at most ${limits.BATCH_JOBS_MAX} jobs`);
      const response = create(v0.SubmitJobsResponseSchema);
      for (const [index, [one, handler]] of jobs
        .map((one) => [one, this.#check(one, idempotencyKey)] as const)
        .entries()) {
        const { id } = await this.#submit(one, handler, `${idempotencyKey} ${index}`);
        response.jobs.push(create(v0.SubmittedJobSchema, { id }));
      }
      return toBinary(v0.SubmitJobsResponseSchema, response);
    }
    if (name === "PutCron") {
      const cron = fromBinary(v0.PutCronRequestSchema, request);
      this.schedules.push(cron);
      const { action, name, schedule, parameters } = cron;
      return toBinary(v0.CronSchema, create(v0.CronSchema, { action, name, schedule, parameters }));
    }
    const schema = { GetJob: v0.GetJobRequestSchema, CancelJob: v0.CancelJobRequestSchema }[name];
    const record = this.#record(fromBinary(schema ?? v0.RetryJobRequestSchema, request).id);
    if (name === "GetJob") return toBinary(v0.JobSchema, record);
    throw new RefusedError("CONFLICT", `job ${record.id} ran when it was submitted`);
  }

  #record(id: string): v0.Job {
    const record = this.#records.get(id);
    if (!record) throw new RefusedError("NO_SUCH_JOB", `job ${id} was not submitted in this eager mode`);
    return record;
  }

  #keysOf(handler: ActionHandler): ActionKeys {
    return { ...(this.#application && { large_values: true, ...this.#application.defaults }), ...handler.keys };
  }

  /** Returns the handler of a submission, or refuses it as a cluster would. */
  #check(request: v0.SubmitJobRequest, key: string): ActionHandler {
    const { action, after } = request;
    const handler = this.#handlers.find((each) => namesOf(each).includes(action));
    if (!handler) throw new RefusedError("NO_SUCH_ACTION", `no handler has the action ${action}: pass one to eager`);
    checkSubmission(request, key, this.#keysOf(handler).large_values === true);
    for (const id of after) this.#record(id);
    return handler;
  }

  async #submit(request: v0.SubmitJobRequest, handler: ActionHandler, given: string): Promise<v0.Job> {
    const [{ action, parameters, encodings }, caller] = [request, this.#running.getStore()];
    const key = `${caller?.job.id} ${given}`;
    const [earlier, depth] = [this.#byKey.get(key), (caller?.depth ?? 0) + 1];
    // The retry of a parent submits its failed children again.
    const isRedone = earlier?.parent && earlier.status !== "done" && !caller?.children.includes(earlier);
    if (earlier && !isRedone) {
      if (isRepeat(earlier.request, request)) return this.#record(earlier.id);
      throw new RefusedError("CONFLICT", `the idempotency key belongs to job ${earlier.id}`);
    }
    if (depth > limits.EAGER_DEPTH_MAX) {
      throw invalid(`${depth} jobs have submitted each other in a chain, because eager mode has no delays`);
    }
    const [id, parent] = [randomUUID(), caller && this.#isChild(caller.job, caller.keys, action) ? caller : undefined];
    const payload = decode(parameters?.entries.payload ?? "", encodings?.entries.payload ?? "");
    const job: EagerJob = { id, action, payload, request, parent: parent?.job, status: "waiting", attempts: 0 };
    const record = create(v0.JobSchema, { id, action, parameters, encodings, status: job.status });
    this.jobs.push(job);
    this.#byKey.set(key, job);
    this.#records.set(id, record);
    parent?.children.push(job);
    this.#blocked.set(job, () => this.#run(job, record, handler, depth));
    await this.#release(job);
    return record;
  }

  /** Runs or cancels a job if all of its `after` have finished, and then the jobs that have waited for it. */
  async #release(job: EagerJob): Promise<void> {
    const [run, record] = [this.#blocked.get(job), this.#record(job.id)];
    const predecessors = job.request.after.map((id) => this.#record(id));
    if (!run || predecessors.some(({ finishedAt }) => !finishedAt)) return;
    this.#blocked.delete(job);
    const endReason = skipReason(job.request.when, predecessors);
    record.status = job.status = endReason ? "cancel" : "running";
    if (!endReason) await run();
    Object.assign(record, { status: job.status, endReason: endReason ?? "", finishedAt: timestampNow() });
    for (const other of [...this.#blocked.keys()]) await this.#release(other);
  }

  #isChild({ action: own }: EagerJob, keys: ActionKeys, action: string): boolean {
    if (Array.isArray(keys.submits) && keys.submits.includes(action)) return false;
    if (keys.children) return true;
    if (this.#application && keys.submits_application !== false) return false;
    const advice = `set submits = ["${action}"] or children = true on it`;
    process.emitWarning(`on a cluster with tokens, ${own} cannot submit: ${advice}`, "MissingSubmitsWarning");
    return false;
  }

  async #run(job: EagerJob, record: v0.Job, handler: ActionHandler, depth: number): Promise<void> {
    const keys = this.#keysOf(handler);
    for (let retriesLeft = job.request.retries ?? Number(keys.retries ?? 0); ;) {
      const children: EagerJob[] = [];
      Object.assign(job, { status: "running", attempts: job.attempts + 1, error: undefined });
      const attempt = () => this.#attempt(job, record, handler, runOf(job, record, retriesLeft));
      await this.#inFirstContext(() => this.#running.run({ job, keys, children, depth }, attempt));
      const failed = children.filter(({ status }) => status !== "done").length;
      if (job.status === "done" && failed > 0)
        [job.status, record.result] = ["error", `${failed} of its children failed`];
      if (job.status === "done" || directiveOf(job.error) === "no-retry") return;
      if (!(isSnooze(job.error) && job.attempts < limits.EAGER_ATTEMPTS_MAX) && retriesLeft-- <= 0) return;
    }
  }

  async #attempt(job: EagerJob, record: v0.Job, handler: ActionHandler, run: ServedRun): Promise<void> {
    const { hooks } = this;
    Object.assign(record, { result: undefined, resultEncoding: "", progress: undefined });
    try {
      await hooks.before?.(run);
      let outcome: Promise<unknown> | undefined;
      const next = () => (outcome ??= (async () => handler(run))());
      await (async () => (hooks.around ? hooks.around(run, next) : next()))().catch((error) => {
        if (!outcome) throw error;
      });
      if (!outcome) throw new Error("the around hook did not call next, so the job has not run");
      this.#keep(record, handler, await outcome);
      job.status = "done";
    } catch (error) {
      [job.status, job.error, record.result] = ["error", error, inspect(error)];
      if (isSnooze(error)) return;
      await printFailure(() => hooks.onFailure?.(run, error));
      const isFinal = run.retriesLeft === 0 || directiveOf(error) === "no-retry";
      if (isFinal) await printFailure(() => hooks.onFinalFailure?.(run, error));
    } finally {
      await printFailure(() => hooks.after?.(run));
    }
  }

  #keep(record: v0.Job, handler: ActionHandler, value: unknown): void {
    if (value === undefined) return;
    try {
      const { text, encoding } = isEncoded(value) ? value : encode("the result", value, handler.version);
      const bytesMax = Math.max(
        this.resultBytesMax,
        this.#keysOf(handler).large_values ? limits.LARGE_RESULT_BYTES_MAX : 0,
      );
      if (Buffer.byteLength(text) > bytesMax) throw new RangeError(`the result has more than ${bytesMax} bytes`);
      [record.result, record.resultEncoding] = [text, encoding];
    } catch (cause) {
      throw new NoRetry("the job ran, but its result cannot be kept", { cause });
    }
  }
}

/** A client whose requests never leave the process. */
class EagerClient extends Client {
  protected override readonly sharesRequests = false;

  constructor(private readonly answer: (method: DescMethod, request: Uint8Array) => Promise<Uint8Array>) {
    super({ addresses: "eager.invalid:1", token: "", ca: "" });
  }

  protected override async send(method: DescMethod, request: Uint8Array, { signal }: CallOptions): Promise<Uint8Array> {
    signal?.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>();
    // As on a cluster, the job continues without its caller.
    const stopWatching = onAbort(signal, () => reject(signal?.reason));
    this.answer(method, request).then(resolve, reject);
    return promise.finally(stopWatching);
  }
}

function runOf({ id, action, attempts, request }: EagerJob, record: v0.Job, retriesLeft: number): ServedRun {
  const encoding = (name: string) => request.encodings?.entries[name] ?? "";
  return {
    id,
    action,
    attempt: attempts,
    retriesLeft,
    lease: BigInt(attempts),
    signal: new AbortController().signal,
    deadline: undefined,
    trace: { traceparent: request.traceparent || undefined, tracestate: request.tracestate || undefined },
    version: versionOf(Object.values(request.encodings?.entries ?? {})[0] ?? ""),
    encoding,
    parameter(name, fallback) {
      const value = request.parameters?.entries[name] ?? fallback;
      if (value === undefined) throw new Error(`the job has no parameter "${name}"`);
      return value;
    },
    progress(percent, message) {
      const amount = percent === undefined ? undefined : Math.floor(Math.min(Math.max(percent, 0), 100)) || 0;
      record.progress = create(v0.ProgressSchema, { percent: amount, message, at: timestampNow() });
    },
  };
}

async function printFailure(hook: () => unknown): Promise<void> {
  await (async () => hook())().catch((error) => console.error("stint: a hook failed:", error));
}
