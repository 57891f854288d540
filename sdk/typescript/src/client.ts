/** The client's methods that submit, list and wait for jobs, and read their output. */

import { create, type DescMessage, type Message } from "@bufbuild/protobuf";
import { type Timestamp, timestampFromDate } from "@bufbuild/protobuf/wkt";
import { type CallOptions, Calls } from "./calls.js";
import { isEncoded } from "./encoding.js";
import { isRefused } from "./errors.js";
import { sleep } from "./failover.js";
import { AttemptFailed } from "./failure.js";
import * as v0 from "./gen/index.js";
import * as limits from "./limits.js";
import { type Duration, delayText, refuseUnknown, toJson } from "./options.js";
import { Silence } from "./patience.js";
import { Result } from "./result.js";

/** The fields of a request as options, with dates instead of timestamps. */
type Fields<M, Without = never> = {
  [K in Exclude<keyof M, keyof Message | Without>]?: NonNullable<M[K]> extends Timestamp ? Date : M[K];
};

/** The options of a job. Omitted ones use the action's defaults. Durations are strings, such as `1h30m`. */
export interface SubmitOptions
  extends CallOptions,
    Fields<
      v0.SubmitJobRequest,
      "action" | "parameters" | "encodings" | "capacityMap" | "delay" | "uniqueUntil" | "wait"
    > {
  /** The time until the job is due, by the cluster's clock. */
  delay?: Duration;
  /** How long the job holds its `uniqueKey`. Defaults to `finished`. */
  uniqueUntil?: "finished" | "started";
  /** The worker capacity that the job requires. */
  capacity?: Record<string, number>;
}

export interface JobFilter extends CallOptions, Fields<v0.ListJobsRequest, "start" | "limit" | "after"> {}

export interface WaitOptions extends CallOptions {
  /** Whether to wait for the last retry of a failed job, which is another job. */
  followRetries?: boolean;
}

export interface LogOptions extends CallOptions {
  /** Whether to keep reading until the job finishes. */
  follow?: boolean;
  /** The number of the first line, counting from 0. */
  offset?: number | bigint;
}

/** The parameters of a job. A string is passed unchanged, `undefined` not at all, and anything else as JSON. */
export type JobParameters = Readonly<Record<string, unknown>>;

const rpc = v0.Jobs.method;
const SUBMIT_OPTIONS = [
  ...optionNames(v0.SubmitJobRequestSchema, "action", "parameters", "encodings", "capacityMap", "wait"),
  "capacity",
];
const FILTER_OPTIONS = optionNames(v0.ListJobsRequestSchema, "limit");

/** A client for a stint cluster. One instance serves any number of concurrent calls. */
export class Client extends Calls {
  /** Submits a job exactly once, even if the request is retried. */
  async submit(action: string, parameters?: JobParameters, options: SubmitOptions = {}): Promise<v0.Job> {
    return this.call(rpc.submitJob, submission(action, parameters, this.#completed(options)), options);
  }

  /** Combines `submit` and `wait`. A short job takes one request. */
  async submitAndWait(
    action: string,
    parameters?: JobParameters,
    { followRetries, ...options }: SubmitOptions & WaitOptions = {},
  ): Promise<v0.Job> {
    const request = submission(action, parameters, this.#completed(options), `${limits.SUBMIT_WAIT_MS}ms`);
    const job = await this.call(rpc.submitJob, request, options);
    if (job.finishedAt && !(followRetries && job.retriedById)) return job;
    return { ...(await this.wait(job.id, { followRetries, signal: options.signal })), existing: job.existing };
  }

  /** Atomically submits one job for each set of parameters, up to 10,000, and returns their ids. */
  async submitAll(
    action: string,
    parameters: Iterable<JobParameters>,
    { idempotencyKey, ...options }: Omit<SubmitOptions, "uniqueKey" | "uniqueUntil"> = {},
  ): Promise<string[]> {
    const completed = this.#completed(options);
    const jobs = Array.from(parameters, (each) => submission(action, each, completed));
    if (!jobs[0]) return [];
    return (await this.call(rpc.submitJobs, { jobs, idempotencyKey }, options)).jobs.map(({ id }) => id);
  }

  /** Returns the current state of a job. */
  async job(id: string, options?: CallOptions): Promise<v0.Job> {
    return this.call(rpc.getJob, { id }, options);
  }

  /** Yields all matching jobs, most recently scheduled first, and fetches pages as needed. */
  async *jobs(filter: JobFilter = {}): AsyncGenerator<v0.Job> {
    refuseUnknown("filter", filter, FILTER_OPTIONS);
    for await (const page of this.pages(rpc.listJobs, { ...withTimestamps(filter), limit: 0 }, filter))
      yield* page.jobs;
  }

  /** Cancels a job. The code `CONFLICT` means that it has finished. A run executes its `always` steps unless `force`. */
  async cancel(id: string, options: CallOptions & { force?: boolean } = {}): Promise<void> {
    refuseUnknown("cancel", options, ["force", "signal"]);
    await this.call(rpc.cancelJob, { id, force: options.force }, options).catch(async (error) => {
      // An earlier attempt whose response was lost may have canceled the job.
      const mayBeOurs = isRefused(error, "CONFLICT") && error.isRepetition;
      if (!mayBeOurs || (await this.job(id, options)).status !== "cancel") throw error;
    });
  }

  /** Deletes a job and its output, canceling it first if it has not finished. */
  async delete(id: string, options?: CallOptions): Promise<void> {
    await this.call(rpc.deleteJob, { id }, options).catch((error) => {
      if (!(isRefused(error, "NO_SUCH_JOB") && error.isRepetition)) throw error;
    });
  }

  /** Runs a job's undone work, and returns the new job. Work that is done is a `CONFLICT`, unless `again` is set. */
  async retry(
    id: string,
    options: CallOptions &
      Fields<v0.RetryJobRequest, "id" | "parameters"> & { parameters?: Record<string, string> } = {},
  ): Promise<v0.Job> {
    refuseUnknown("retry", options, optionNames(v0.RetryJobRequestSchema, "id"));
    const parameters = options.parameters && { entries: options.parameters };
    return this.call(rpc.retryJob, { ...withTimestamps(options), id, parameters }, options);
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

  /** Waits until the job has finished, and returns it. Check its `status`. */
  async wait(id: string, { followRetries, signal, ...others }: WaitOptions = {}): Promise<v0.Job> {
    refuseUnknown("wait", others, ["followRetries", "signal"]);
    for (let pauseMs = limits.BACKOFF_MIN_MS; ; pauseMs = Math.min(pauseMs * 1.5, limits.BACKOFF_MAX_MS)) {
      const started = performance.now();
      const job = await this.call(rpc.getJob, { id, wait: `${limits.HOLD_MS}ms` }, { signal }).catch((error) => {
        if (!isRefused(error, "TOO_MANY_REQUESTS")) throw error;
        return sleep(error.retryAfterMs ?? limits.BACKOFF_MAX_MS, signal);
      });
      if (!job) continue;
      if (followRetries && job.retriedById) id = job.retriedById;
      else if (job.finishedAt) return job;
      // A replica that has too many waiters responds at once.
      else await sleep(started + pauseMs - performance.now(), signal);
    }
  }

  /** Yields each of these full ids once, as soon as its job has finished. `job` is absent if it does not exist. */
  async *waitAll(ids: Iterable<string>, options: WaitOptions = {}): AsyncGenerator<v0.WaitedJob> {
    refuseUnknown("wait", options, ["followRetries", "signal"]);
    const { followRetries, signal } = options;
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

  /** Yields a job's output. Each line comes once and in order, even across a failover. */
  async *logs(id: string, options: LogOptions = {}): AsyncGenerator<v0.LogLine> {
    refuseUnknown("log", options, ["follow", "offset", "signal"]);
    const { follow = false, offset: first = 0, signal } = options;
    let offset = BigInt(first);
    const attempt = { signal, timeoutMs: undefined, silence: new Silence() };
    for (let failover = this.startFailover(signal); ;) {
      const [startOffset, started] = [offset, performance.now()];
      let failure: AttemptFailed | undefined;
      try {
        for await (const { lines } of failover.replica.stream(
          rpc.getJobLogs,
          { id, stream: follow, offset },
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
      const job = await this.job(id, { signal }).catch((error) => {
        if (failure || !isRefused(error, "NO_SUCH_JOB")) throw error;
      });
      // If a request made no progress, no replica has the remaining lines.
      if (!job || (!failure && job.finishedAt && (job.lineCount <= offset || offset === startOffset))) return;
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

function optionNames(request: DescMessage, ...without: string[]): string[] {
  return [...request.fields.map(({ localName }) => localName).filter((name) => !without.includes(name)), "signal"];
}

function submission(action: string, parameters: JobParameters | undefined, options: SubmitOptions, wait = "") {
  const given = Object.entries(parameters ?? {}).filter(([, value]) => value !== undefined);
  const encodings = given.flatMap(([name, value]) => (isEncoded(value) ? [[name, value.encoding]] : []));
  const texts = given.map(([name, value]) => [
    name,
    isEncoded(value) ? value.text : typeof value === "string" ? value : toJson(`the parameter "${name}"`, value),
  ]);
  const amounts = Object.entries(options.capacity ?? {}).map(([name, amount]) => [name, BigInt(amount)]);
  return create(v0.SubmitJobRequestSchema, {
    ...withTimestamps(options),
    action,
    wait,
    delay: options.delay === undefined ? undefined : delayText(options.delay),
    parameters: parameters && { entries: Object.fromEntries(texts) },
    encodings: encodings.length > 0 ? { entries: Object.fromEntries(encodings) } : undefined,
    capacityMap: options.capacity && { entries: Object.fromEntries(amounts) },
  });
}

function withTimestamps(options: object): object {
  const convert = (value: unknown) => (value instanceof Date ? timestampFromDate(value) : value);
  return Object.fromEntries(Object.entries(options).map(([name, value]) => [name, convert(value)]));
}
