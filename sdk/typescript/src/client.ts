/** The client's methods that submit, list and wait for jobs, and read their output. */

import { type CallOptions, Calls } from "./calls.js";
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

/** A client for a stint cluster. One instance serves any number of concurrent calls. */
export class Client extends Calls {
  /** Submits a job exactly once, even if the request is retried. */
  async submit(action: string, parameters?: JobParameters, options: SubmitOptions = {}): Promise<v0.Job> {
    return this.call(rpc.submitJob, { ...fieldsOf(parameters, this.#completed(options)), action }, options);
  }

  /** Combines `submit` and `wait`. A short job takes one request. */
  async submitAndWait(
    action: string,
    parameters?: JobParameters,
    { followRetries = true, ...options }: SubmitOptions & WaitOptions = {},
  ): Promise<v0.Job> {
    const request = { ...fieldsOf(parameters, this.#completed(options)), action, followRetries };
    const job = await this.call(rpc.submitJob, { ...request, wait: `${limits.SUBMIT_WAIT_MS}ms` }, options);
    if (job.finishedAt) return job;
    return { ...(await this.wait(job.id, { followRetries, signal: options.signal })), existing: job.existing };
  }

  /** Atomically submits one job for each set of parameters, up to 10,000, and returns their ids. */
  async submitAll(
    action: string,
    parameters: Iterable<JobParameters>,
    { idempotencyKey, ...options }: Omit<SubmitOptions, "uniqueKey" | "uniqueUntil"> = {},
  ): Promise<string[]> {
    const completed = this.#completed(options);
    const jobs = Array.from(parameters, (each) => ({ ...fieldsOf(each, completed), action }));
    if (!jobs[0]) return [];
    return (await this.call(rpc.submitJobs, { jobs, idempotencyKey }, options)).jobs.map(({ id }) => id);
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
  async wait(id: string, { followRetries = true, signal, ...others }: WaitOptions = {}): Promise<v0.Job> {
    refuseUnknown("wait", others, ["followRetries", "signal"]);
    const request = { id, followRetries, wait: `${limits.HOLD_MS}ms` };
    for (let pauseMs = limits.BACKOFF_MIN_MS; ; pauseMs = Math.min(pauseMs * 1.5, limits.BACKOFF_MAX_MS)) {
      const started = performance.now();
      const job = await this.call(rpc.getJob, request, { signal }).catch((error) => {
        if (!isRefused(error, "TOO_MANY_REQUESTS")) throw error;
        return sleep(error.retryAfterMs ?? limits.BACKOFF_MAX_MS, signal);
      });
      if (!job) continue;
      if (job.finishedAt) return job;
      // A replica that has too many waiters responds at once.
      await sleep(started + pauseMs - performance.now(), signal);
    }
  }

  /** Yields each of these full ids once, as soon as its job has finished. `job` is absent if it does not exist. */
  async *waitAll(ids: Iterable<string>, options: WaitOptions = {}): AsyncGenerator<v0.WaitedJob> {
    refuseUnknown("wait", options, ["followRetries", "signal"]);
    const { followRetries = true, signal } = options;
    const pending = new Set(ids);
    const attempt = { signal, timeoutMs: undefined, silence: new Silence() };
    for (const failover = this.startFailover(signal); pending.size > 0;) {
      const request = { ids: [...pending].slice(0, limits.WAIT_IDS_MAX), followRetries };
      try {
        for await (const { jobs } of failover.replica.stream(v0.Waits.method.waitJobs, request, attempt)) {
          yield* jobs.filter(({ id }) => pending.delete(id));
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
    return Result.of(await this.wait(id, { ...options, followRetries: true }));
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
        for await (const { lines } of failover.replica.stream(
          rpc.getJobLogs,
          { id, stream: follow, offset, followRetries },
          attempt,
        )) {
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

  /** Checks the names of a submission's options, and adds the caller's trace context. */
  #completed(options: SubmitOptions): SubmitOptions {
    refuseUnknown("job", options, SUBMIT_OPTIONS);
    if (options.traceparent || !this.injectTrace) return options;
    const carrier: Record<string, string> = {};
    this.injectTrace(carrier);
    return { ...options, traceparent: carrier.traceparent, tracestate: carrier.tracestate };
  }
}
