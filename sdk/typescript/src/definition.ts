/** Typed job definitions, which a job's program and its callers share. They load neither the client nor the handler. */

import type { CallOptions } from "./calls.js";
import type { Client, JobParameters, SubmitOptions } from "./client.js";
import { NoRetry, Snooze } from "./control.js";
import { decode, encode, versionOf } from "./encoding.js";
import { MISFIT_ATTEMPTS_MAX, OTHER_CODE_SNOOZE_MS, VERSION_MAX } from "./limits.js";
import { refuseUnknown } from "./options.js";
import type { Result } from "./result.js";
import type { ServedRun } from "./run.js";
import { SharedWaits } from "./shared-waits.js";
import { onceDeployed } from "./undeclared.js";

/** The keys of a table in a jobs file. */
export type ActionKeys = Readonly<Record<string, unknown>>;

export interface DefinitionOptions<Payload> {
  /** Validates the decoded JSON, before a submission and before the handler. It throws if that is invalid.
   * `version` is that of the job's submitter, so it can also convert an older payload. */
  parse?: (payload: unknown, version: number) => Payload;
  /** Returns further parameters, such as one that the action's `concurrency_key` uses. */
  parameters?: (payload: Payload) => JobParameters;
  /** Raise it when older code would misread a payload. An application's older workers then leave the jobs. Default: 1. */
  version?: number;
}

/** A submitted job of a definition. */
export interface JobHandle<Output> {
  readonly id: string;
  /** Whether the submission created nothing, because this unfinished job has its unique key. */
  readonly existing: boolean;
  /** Waits for the job and its retries, and returns the handler's value. Throws `JobFailedError` unless it succeeds. */
  result(options?: CallOptions): Promise<Output>;
}

/** A handler for the jobs of one action. */
export type ActionHandler = ((run: ServedRun) => unknown) & {
  readonly action: string;
  readonly version?: number;
  readonly keys?: ActionKeys;
};

export interface JobDefinition<Payload, Output> {
  readonly action: string;
  submit(client: Client, payload: Payload, options?: SubmitOptions): Promise<JobHandle<Output>>;
  /** Submits a job and returns its handle's `result`. A short job takes one request. */
  submitAndWait(client: Client, payload: Payload, options?: SubmitOptions): Promise<Output>;
  /** Atomically submits one job for each payload, up to 10,000. */
  submitAll(
    client: Client,
    payloads: Iterable<Payload>,
    options?: Omit<SubmitOptions, "uniqueKey" | "uniqueUntil">,
  ): Promise<JobHandle<Output>[]>;
  /** Returns the handle of an existing job. */
  job(client: Client, id: string): JobHandle<Output>;
  /** Returns the handler to pass to `serve` or `serveApplication`, which deploys it with `keys`. */
  handle(handler: (payload: Payload, run: ServedRun) => Output | Promise<Output>, keys?: ActionKeys): ActionHandler;
}

/** Defines the types of an action's jobs. The payload travels as JSON in the parameter `payload`. */
export function defineJob<Payload = void, Output = void>(
  action: string,
  options: DefinitionOptions<Payload> = {},
): JobDefinition<Payload, Output> {
  refuseUnknown("definition", options, ["parse", "parameters", "version"]);
  const { version } = options;
  if (version !== undefined && !(Number.isInteger(version) && version >= 1 && version <= VERSION_MAX)) {
    throw new RangeError(`the version of ${action} must be an integer from 1 to ${VERSION_MAX}, not ${version}`);
  }
  const { parse, version: own = 1 } = options;
  // `parse` takes plain JSON, and makes its own dates.
  const read = (text: string, encoding: string): Payload => {
    const value = decode(text, encoding, !parse);
    return parse ? parse(value, versionOf(encoding) ?? own) : (value as Payload);
  };
  const parametersOf = (value: Payload): JobParameters => {
    const payload = value === undefined ? undefined : encode(`the payload of ${action}`, value, own, !parse);
    if (parse) read(payload?.text ?? "", payload?.encoding ?? "");
    return { ...options.parameters?.(value), payload };
  };
  const payloadOf = (run: ServedRun): Payload => {
    if ((run.version ?? own) > own)
      throw waitForCode(run, `its payload has version ${run.version}, but this code of ${action} has ${own}`);
    try {
      return read(run.parameter("payload", ""), run.encoding?.("payload") ?? "");
    } catch (cause) {
      throw new NoRetry(`the parameter "payload" of ${action} is invalid`, { cause });
    }
  };
  const outputOf = (result: Result): Output => {
    const written = versionOf(result.job.resultEncoding) ?? own;
    if (written > own)
      throw new TypeError(
        `the result of job ${result.job.id} has version ${written}, but this code of ${action} has ${own}`,
      );
    return result.json<Output>();
  };
  const handleOf = (
    waits: Client | SharedWaits,
    { id, existing = false }: { id: string; existing?: boolean },
  ): JobHandle<Output> => ({
    id,
    existing,
    result: async (given) => outputOf(await waits.result(id, given)),
  });
  return {
    action,
    submit: async (client, payload, given) =>
      handleOf(client, await onceDeployed(action, () => client.submit(action, parametersOf(payload), given))),
    submitAndWait: async (client, payload, given) => {
      const job = await onceDeployed(action, () =>
        client.submitAndWait(action, parametersOf(payload), { ...given, followRetries: true }),
      );
      return outputOf(await client.resultOf(job));
    },
    submitAll: async (client, payloads, given) => {
      const all = Array.from(payloads, parametersOf);
      const ids = await onceDeployed(action, () => client.submitAll(action, all, given));
      const waits = new SharedWaits(client);
      return ids.map((id) => handleOf(waits, { id }));
    },
    job: (client, id) => handleOf(client, { id }),
    handle: (handler, keys) => {
      const serve = async (run: ServedRun): Promise<unknown> => {
        const output = await handler(payloadOf(run), run);
        // A handle could not tell unchanged bytes from JSON.
        return output instanceof Uint8Array ? encode("the result", output, version) : output;
      };
      return Object.assign(serve, { action, version, keys });
    },
  };
}

/** Returns the error that lets a job wait for other code, and after about an hour fail. */
function waitForCode(run: ServedRun, reason: string): Error {
  if (run.attempt > MISFIT_ATTEMPTS_MAX) return new NoRetry(reason);
  console.error(`stint: waiting for code that fits: ${reason}`);
  return new Snooze(OTHER_CODE_SNOOZE_MS * run.attempt);
}
