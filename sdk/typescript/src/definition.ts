/** Typed job definitions, which a job's program and its callers share. They load neither the client nor the handler. */

import type { CallOptions } from "./calls.js";
import type { Client, JobParameters, SubmitOptions } from "./client.js";
import { NoRetry } from "./control.js";
import { VERSION_MAX } from "./limits.js";
import { refuseUnknown, toJson } from "./options.js";
import type { ServedRun } from "./run.js";
import { onceDeployed } from "./undeclared.js";

/** The keys of a table in a jobs file. */
export type ActionKeys = Readonly<Record<string, unknown>>;

export interface DefinitionOptions<Payload> {
  /** Validates the decoded JSON, before a submission and before the handler. It throws if that is invalid. */
  parse?: (payload: unknown) => Payload;
  /** Returns further parameters, such as one that the action's `concurrency_key` uses. */
  parameters?: (payload: Payload) => JobParameters;
  /** Raise it when older code would misread a payload. An application's older workers then leave the jobs. Default: 1. */
  version?: number;
}

/** A submitted job of a definition. */
export interface JobHandle<Output> {
  readonly id: string;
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
  const decode = (text: string | undefined): Payload => {
    const value = text ? JSON.parse(text) : undefined;
    return options.parse ? options.parse(value) : value;
  };
  const encode = (value: Payload): JobParameters => {
    const payload = value === undefined ? undefined : toJson(`the payload of ${action}`, value);
    if (options.parse) decode(payload);
    return { ...options.parameters?.(value), payload };
  };
  const payloadOf = (run: ServedRun): Payload => {
    try {
      return decode(run.parameter("payload", ""));
    } catch (cause) {
      throw new NoRetry(`the parameter "payload" of ${action} is invalid`, { cause });
    }
  };
  const handleOf = (client: Client, id: string): JobHandle<Output> => ({
    id,
    result: async (given) => (await client.result(id, given)).json<Output>(),
  });
  return {
    action,
    submit: async (client, payload, given) =>
      handleOf(client, (await onceDeployed(action, () => client.submit(action, encode(payload), given))).id),
    submitAndWait: async (client, payload, given) => {
      const job = await onceDeployed(action, () =>
        client.submitAndWait(action, encode(payload), { ...given, followRetries: true }),
      );
      return (await client.resultOf(job)).json<Output>();
    },
    submitAll: async (client, payloads, given) => {
      const all = Array.from(payloads, encode);
      return (await onceDeployed(action, () => client.submitAll(action, all, given))).map((id) => handleOf(client, id));
    },
    handle: (handler, keys) =>
      Object.assign((run: ServedRun) => handler(payloadOf(run), run), { action, version, keys }),
  };
}
