/** Typed job definitions, which a job's program and its callers share. They load neither the client nor the handler. */

import type { CallOptions } from "./calls.js";
import type { Client, JobParameters, SubmitOptions } from "./client.js";
import { NoRetry } from "./control.js";
import { toJson, warnAboutUnknown } from "./options.js";
import type { ServedRun } from "./run.js";

export interface DefinitionOptions<Payload> {
  /** Validates the decoded JSON, before a submission and before the handler. It throws if that is invalid. */
  parse?: (payload: unknown) => Payload;
  /** Returns further parameters, such as one that the action's `concurrency_key` uses. */
  parameters?: (payload: Payload) => JobParameters;
}

/** A submitted job of a definition. */
export interface JobHandle<Output> {
  readonly id: string;
  /** Waits for the job and its retries, and returns the handler's value. Throws `JobFailedError` unless it succeeds. */
  result(options?: CallOptions): Promise<Output>;
}

/** A handler for the jobs of one action. */
export type ActionHandler = ((run: ServedRun) => unknown) & { readonly action: string };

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
  /** Returns the handler to pass to `serve`. */
  handle(handler: (payload: Payload, run: ServedRun) => Output | Promise<Output>): ActionHandler;
}

/** Defines the types of an action's jobs. The payload travels as JSON in the parameter `payload`. */
export function defineJob<Payload = void, Output = void>(
  action: string,
  options: DefinitionOptions<Payload> = {},
): JobDefinition<Payload, Output> {
  warnAboutUnknown("definition", options, ["parse", "parameters"]);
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
      handleOf(client, (await client.submit(action, encode(payload), given)).id),
    submitAndWait: async (client, payload, given) => {
      const job = await client.submitAndWait(action, encode(payload), { ...given, followRetries: true });
      return (await client.resultOf(job)).json<Output>();
    },
    submitAll: async (client, payloads, given) =>
      (await client.submitAll(action, Array.from(payloads, encode), given)).map((id) => handleOf(client, id)),
    handle: (handler) => Object.assign((run: ServedRun) => handler(payloadOf(run), run), { action }),
  };
}
