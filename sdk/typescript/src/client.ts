/** The client's methods that submit, list and wait for jobs, and read their output. */

import { randomUUID } from "node:crypto";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { type CallOptions, Calls, pathOf, read, type Sending } from "./calls.js";
import { isRefused } from "./errors.js";
import { sleep } from "./failover.js";
import { AttemptFailed } from "./failure.js";
import * as v0 from "./gen/index.js";
import * as limits from "./limits.js";
import { refuseUnknown } from "./options.js";
import { Silence } from "./patience.js";
import {
  ARGUMENTS,
  type Fields,
  fieldsOf,
  type JobParameters,
  optionNames,
  type RetryOptions,
  type ScheduleOptions,
  type SubmitOptions,
  withTimestamps,
} from "./requests.js";
import { Result } from "./result.js";
import { checkMessage } from "./shape.js";
import { SharedSubmissions } from "./shared-submissions.js";
import { SharedWaits } from "./shared-waits.js";
import { JobRecord, readWaited, writeBatch, writeSubmission } from "./wire.js";

export interface JobFilter extends CallOptions, Fields<v0.ListJobsRequest, "start" | "limit" | "after"> {}

export interface WaitOptions extends CallOptions {
  /** Whether to continue with the retries of a failed job, which are other jobs. Defaults to true. */
  followRetries?: boolean;
}

export interface LogOptions extends WaitOptions {
  /** Whether to keep reading until the job finishes. */
  follow?: boolean;
  /** The number of the first line, counting from 0. */
  offset?: number | bigint;
}

const rpc = v0.Jobs.method;
const SUBMIT_OPTIONS = [...optionNames(v0.SubmitJobRequestSchema, ...ARGUMENTS, "wait", "followRetries"), "capacity"];
const SCHEDULE_OPTIONS = [...optionNames(v0.PutCronRequestSchema, ...ARGUMENTS, "noRetries"), "capacity"];
const RETRY_OPTIONS = [...optionNames(v0.RetryJobRequestSchema, ...ARGUMENTS), "parameters"];
const FILTER_OPTIONS = optionNames(v0.ListJobsRequestSchema, "limit");
const WAIT_OPTIONS = ["followRetries", "signal"];
const FULL_ID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
/** The encoded fields that make a submission wait for its job, without and with its retries. */
const WAITING = [false, true].map((followRetries) =>
  encodeOptions({ wait: `${limits.SUBMIT_WAIT_MS}ms`, followRetries }),
);

/** An encoded submission. */
interface Prepared extends Sending {
  request: Uint8Array;
  key: string;
  startedAt: number;
  /** Whether a batch would answer it in the same way. */
  mayShare: boolean;
}

/** A client for a stint cluster. One instance serves any number of concurrent calls. */
export class Client extends Calls {
  protected readonly sharesRequests: boolean = true;
  /** The submissions and the waits that have their own requests now. */
  readonly #alone = { submissions: 0, waits: 0 };
  /** The duration of the quickest request, which shows the distance to the cluster. */
  #quickestMs: number | undefined;
  #distantCalls = 0;
  readonly #waitsByToken = new Map<string, SharedWaits>();
  readonly #submissions = new SharedSubmissions(async (requests, startedAt, signal) => {
    // Each job has its own key.
    const sending = { key: "of each job", signal, startedAt, isShared: true };
    return fromBinary(rpc.submitJobs.output, await this.#timed(rpc.submitJobs, writeBatch(requests), sending)).jobs;
  }, this.timeoutMs);

  /** Submits a job exactly once, even if the request is retried. */
  async submit(action: string, parameters?: JobParameters, options: SubmitOptions = {}): Promise<v0.Job> {
    return this.#submitAlone(this.#prepare(action, parameters, options));
  }

  /** Like `submit`, but returns only the job's `id` and `existing`, so that concurrent calls can share a request. */
  async enqueue(action: string, parameters?: JobParameters, options: SubmitOptions = {}): Promise<v0.SubmittedJob> {
    const prepared = this.#prepare(action, parameters, options);
    const shared = this.#shouldShare(prepared) && (await this.#share(prepared));
    const { id, existing } = shared || (await this.#submitAlone(prepared));
    return create(v0.SubmittedJobSchema, { id, existing });
  }

  /** Combines `submit` and `wait`. A short job takes one request, or concurrent ones share two. */
  async submitAndWait(
    action: string,
    parameters?: JobParameters,
    { followRetries = true, ...options }: SubmitOptions & WaitOptions = {},
  ): Promise<v0.Job> {
    const [prepared, { signal }] = [this.#prepare(action, parameters, options), options];
    const shared = followRetries && this.#shouldShare(prepared) && (await this.#share(prepared));
    if (shared) return (await this.#finished(shared.id, { signal }, true)).decode();
    const request = Buffer.concat([prepared.request, WAITING[followRetries ? 1 : 0] as Uint8Array]);
    const job = await this.#submitAlone({ ...prepared, request, waitMs: limits.SUBMIT_WAIT_MS });
    if (job.finishedAt) return job;
    return { ...(await this.wait(job.id, { followRetries, signal })), existing: job.existing };
  }

  /** Atomically submits one job for each set of parameters, up to 10,000, and returns their ids. */
  async submitAll(
    action: string,
    parameters: Iterable<JobParameters>,
    given: Omit<SubmitOptions, `unique${string}` | "delayMax"> = {},
  ): Promise<string[]> {
    const [options, key] = [this.#encode(given), given.idempotencyKey || randomUUID()];
    const jobs = Array.from(parameters, (each) => ({ action, parameters: each, options }));
    if (jobs.length === 0) return [];
    const response = await this.send(rpc.submitJobs, writeBatch(jobs, key), { key, signal: given.signal });
    return fromBinary(rpc.submitJobs.output, response).jobs.map(({ id }) => id);
  }

  /** Creates or replaces the action's schedule with this `name`. It keeps its pause and its history. */
  async schedule(action: string, parameters: JobParameters | undefined, options: ScheduleOptions): Promise<v0.Cron> {
    refuseUnknown("schedule", options, SCHEDULE_OPTIONS);
    const request = { ...fieldsOf(parameters, options), action, noRetries: options.retries === 0 };
    return this.call(v0.Crons.method.putCron, request, options);
  }

  /** Returns the current state of a job, or with `followRetries` of its latest retry. */
  async job(id: string, options: CallOptions & { followRetries?: boolean } = {}): Promise<v0.Job> {
    return this.call(rpc.getJob, { id, followRetries: options.followRetries }, options);
  }

  /** Yields all matching jobs, most recently scheduled first, and fetches pages as needed. */
  async *jobs(filter: JobFilter = {}): AsyncGenerator<v0.Job> {
    refuseUnknown("filter", filter, FILTER_OPTIONS);
    for await (const page of this.pages(rpc.listJobs, { ...withTimestamps(filter), limit: 0 }, filter))
      yield* page.jobs;
  }

  /** Cancels a job or its retry. `CONFLICT` means that it has finished. A run executes its `always` steps unless `force`. */
  async cancel(id: string, options: CallOptions & { force?: boolean } = {}): Promise<void> {
    refuseUnknown("cancel", options, ["force", "signal"]);
    await this.call(rpc.cancelJob, { id, force: options.force }, options).catch(async (error) => {
      // An earlier attempt whose response was lost may have canceled the job.
      const mayBeOurs = isRefused(error, "CONFLICT") && error.isRepetition;
      if (!mayBeOurs || (await this.job(id, { ...options, followRetries: true })).status !== "cancel") throw error;
    });
  }

  /** Deletes a job, its retries and their output. A running one is canceled first. */
  async delete(id: string, options?: CallOptions): Promise<void> {
    await this.call(rpc.deleteJob, { id }, options).catch((error) => {
      if (!(isRefused(error, "NO_SUCH_JOB") && error.isRepetition)) throw error;
    });
  }

  /** Runs a job's undone work, as a new job or by moving its waiting one. Done work is a `CONFLICT`, unless `again`. */
  async retry(id: string, options: RetryOptions = {}): Promise<v0.Job> {
    refuseUnknown("retry", options, RETRY_OPTIONS);
    return this.call(rpc.retryJob, { ...fieldsOf(options.parameters, options), id }, options);
  }

  /** Gives up on the work of a failed job. The code `CONFLICT` means that it has succeeded or is unfinished. */
  async dismiss(id: string, options?: CallOptions): Promise<void> {
    await this.call(v0.Failures.method.dismissJob, { id }, options);
  }

  /** Counts the unresolved work by cause. */
  async failures(filter: CallOptions & Fields<v0.ListFailuresRequest> = {}): Promise<v0.ListFailuresResponse> {
    refuseUnknown("filter", filter, optionNames(v0.ListFailuresRequestSchema));
    return this.call(v0.Failures.method.listFailures, withTimestamps(filter), filter);
  }

  /** Waits until the job and its retries have finished, and returns the last one. Check its `status`. */
  async wait(id: string, options: WaitOptions = {}): Promise<v0.Job> {
    refuseUnknown("wait", options, WAIT_OPTIONS);
    return (await this.#finished(id, options)).decode();
  }

  /** Yields each of these full ids once, as soon as its job has finished. `job` is absent if it does not exist. */
  async *waitAll(ids: Iterable<string>, options: WaitOptions = {}): AsyncGenerator<v0.WaitedJob> {
    refuseUnknown("wait", options, WAIT_OPTIONS);
    const pending = new Set(ids);
    const { followRetries = true, signal } = options;
    const [{ waitJobs }, attempt] = [v0.Waits.method, { signal, timeoutMs: undefined, silence: new Silence() }];
    for (const failover = this.startFailover(signal); pending.size > 0;) {
      const some = pending.keys().take(limits.WAIT_IDS_MAX).toArray();
      const request = toBinary(waitJobs.input, create(waitJobs.input, { ids: some, followRetries }));
      try {
        for await (const message of failover.replica.stream(pathOf(waitJobs), request, attempt)) {
          for (const { key: id, record } of readWaited(message)) {
            if (pending.delete(id)) yield create(v0.WaitedJobSchema, { id, job: record?.decode() });
          }
          failover.reset();
        }
      } catch (error) {
        if (!(error instanceof AttemptFailed || isRefused(error, "TOO_MANY_REQUESTS"))) throw error;
        await failover.advance(new AttemptFailed(error.message));
        await sleep(limits.BACKOFF_MIN_MS, signal);
      }
    }
  }

  /** Waits for the job and its retries, and returns its result. Throws `JobFailedError` unless it succeeds. */
  async result(id: string, options: CallOptions = {}): Promise<Result> {
    refuseUnknown("wait", options, WAIT_OPTIONS);
    return Result.of(await this.#finished(id, { signal: options.signal }));
  }

  /** Returns the result of a finished job. Throws `JobFailedError` unless it has succeeded. */
  async resultOf(job: v0.Job): Promise<Result> {
    return Result.of(job);
  }

  /** Yields the output of a job and its retries. Each line comes once and in order, even across a failover. */
  async *logs(id: string, options: LogOptions = {}): AsyncGenerator<v0.LogLine> {
    refuseUnknown("log", options, ["follow", "followRetries", "offset", "signal"]);
    const { follow = false, followRetries = true, offset: first = 0, signal } = options;
    let offset = BigInt(first);
    const attempt = { signal, timeoutMs: undefined, silence: new Silence() };
    for (let failover = this.startFailover(signal); ;) {
      const [startOffset, started] = [offset, performance.now()];
      let failure: AttemptFailed | undefined;
      try {
        const request = { id, stream: follow, offset, followRetries };
        for await (const { lines } of read(failover.replica, rpc.getJobLogs, request, attempt)) {
          for (const line of lines.filter(({ lineNum }) => lineNum >= offset)) {
            offset = line.lineNum + 1n;
            yield line;
          }
        }
        if (!follow) return;
      } catch (error) {
        if (!(error instanceof AttemptFailed)) throw error;
        failure = error;
      }
      const isHealthy = offset > startOffset || (follow && performance.now() - started > limits.BACKOFF_MAX_MS);
      // A stream also ends when its replica stops. The replica that answers this is current, so continue there.
      const job = await this.job(id, { signal, followRetries }).catch((error) => {
        if (failure || !isRefused(error, "NO_SUCH_JOB")) throw error;
      });
      if (!job) return;
      // A retry counts only its own lines. If a request made no progress, no replica has the remaining ones.
      const isComplete = (job.id.startsWith(id) && job.lineCount <= offset) || offset === startOffset;
      if (!failure && job.finishedAt && isComplete) return;
      if (isHealthy) failover = this.startFailover(signal);
      else await failover.advance(failure ?? new AttemptFailed("the stream ended before the job did"));
    }
  }

  #prepare(action: string, parameters: JobParameters | undefined, options: SubmitOptions): Prepared {
    const [encoded, key] = [this.#encode(options), options.idempotencyKey || randomUUID()];
    const request = writeSubmission({ action, parameters, options: encoded }, key);
    const mayShare = !options.uniqueKey && !options.after?.length && request.length <= limits.SHARED_REQUEST_BYTES_MAX;
    return { request, key, mayShare, signal: options.signal, startedAt: performance.now() };
  }

  /** Checks and encodes a submission's options other than its key, and adds the caller's trace context. */
  #encode(given: SubmitOptions): Uint8Array {
    refuseUnknown("job", given, SUBMIT_OPTIONS);
    const { idempotencyKey, signal, ...options } = given;
    if (!options.traceparent && this.injectTrace) {
      const carrier: Record<string, string> = {};
      this.injectTrace(carrier);
      Object.assign(options, { traceparent: carrier.traceparent, tracestate: carrier.tracestate });
    }
    return Object.keys(options).length > 0 ? encodeOptions(fieldsOf(undefined, options)) : new Uint8Array();
  }

  #shouldShare({ mayShare }: Prepared): boolean {
    if (!(mayShare && this.sharesRequests && this.#alone.submissions >= limits.ALONE_MIN)) return false;
    return !this.#seemsDistant || ++this.#distantCalls % limits.DISTANCE_CHECK_CALLS === 0;
  }

  get #seemsDistant(): boolean {
    return this.#alone.submissions < Math.min((this.#quickestMs ?? 0) / limits.REQUEST_COST_MS, limits.LONG_CALLS_MAX);
  }

  /** Returns the new job, or `undefined` if the call must make its own request. */
  async #share(prepared: Prepared): Promise<v0.SubmittedJob | undefined> {
    if (this.#seemsDistant) {
      const roundTripMs = await this.ping(this.#quickestMs ?? 0, prepared.signal);
      this.#quickestMs = Math.min(this.#quickestMs ?? 0, roundTripMs);
      return undefined;
    }
    const shared = await this.#submissions.submit(this.token, prepared);
    if (!shared.job) prepared.mayHaveApplied = shared.mayHaveApplied;
    return shared.job;
  }

  async #submitAlone(prepared: Prepared): Promise<v0.Job> {
    this.#alone.submissions++;
    try {
      return fromBinary(v0.JobSchema, await this.#timed(rpc.submitJob, prepared.request, prepared));
    } finally {
      this.#alone.submissions--;
    }
  }

  async #timed(...call: Parameters<Calls["send"]>): Promise<Uint8Array> {
    const started = performance.now();
    const response = await this.send(...call);
    this.#quickestMs = Math.min(this.#quickestMs ?? Infinity, performance.now() - started);
    return response;
  }

  /** Waits for a job, on the shared stream if enough other waits are in progress. */
  async #finished(id: string, options: WaitOptions, isOfBatch = false): Promise<JobRecord> {
    const { followRetries = true, signal } = options;
    signal?.throwIfAborted();
    const isCrowded = this.sharesRequests && (isOfBatch || this.#alone.waits >= limits.ALONE_MIN);
    if (followRetries && isCrowded && FULL_ID.test(id)) {
      const record = await this.#sharedWaits().wait(id, signal);
      if (record) return record;
    }
    this.#alone.waits++;
    try {
      return await this.#waitAlone(id, followRetries, signal);
    } finally {
      this.#alone.waits--;
    }
  }

  #sharedWaits(): SharedWaits {
    return this.#waitsByToken.getOrInsertComputed(this.token, (token) => {
      const onIdle = () => this.#waitsByToken.delete(token);
      return new SharedWaits((signal, startedAt) => this.startFailover(signal, 0, startedAt), this.timeoutMs, onIdle);
    });
  }

  async #waitAlone(id: string, followRetries: boolean, signal: AbortSignal | undefined): Promise<JobRecord> {
    const { input } = rpc.getJob;
    const request = toBinary(input, create(input, { id, followRetries, wait: `${limits.HOLD_MS}ms` }));
    for (let pauseMs = limits.BACKOFF_MIN_MS; ; pauseMs = Math.min(pauseMs * 1.5, limits.BACKOFF_MAX_MS)) {
      const started = performance.now();
      const response = await this.send(rpc.getJob, request, { signal, waitMs: limits.HOLD_MS }).catch((error) => {
        if (!isRefused(error, "TOO_MANY_REQUESTS")) throw error;
        return sleep(error.retryAfterMs ?? limits.BACKOFF_MAX_MS, signal);
      });
      if (!response) continue;
      const record = new JobRecord(response);
      if (record.isFinished) return record;
      // A replica that has too many waiters responds at once.
      await sleep(started + pauseMs - performance.now(), signal);
    }
  }
}

function encodeOptions(fields: object): Uint8Array {
  checkMessage(v0.SubmitJobRequestSchema, fields, "request");
  return toBinary(v0.SubmitJobRequestSchema, create(v0.SubmitJobRequestSchema, fields));
}
