/** Typed job definitions, which a job's program and its callers share. They load neither the client nor the handler. */

import type { Client } from "./client.js";
import { NoRetry, Snooze } from "./control.js";
import { encode } from "./encoding.js";
import type { Cron } from "./gen/index.js";
import { handleOf, type JobHandle, outputOf } from "./handle.js";
import { MISFIT_ATTEMPTS_MAX, OTHER_CODE_SNOOZE_MS } from "./limits.js";
import { type DefinitionOptions, PayloadFormat } from "./payload.js";
import type { ScheduleOptions, SubmitOptions } from "./requests.js";
import type { ServedRun } from "./run.js";
import { backendOf } from "./test-state.js";
import { onceDeployed } from "./undeclared.js";

export type { JobUpdate } from "./handle.js";
export type { DefinitionOptions, JobHandle };

/** The keys of a table in a jobs file. */
export type ActionKeys = Readonly<Record<string, unknown>>;

/** A handler for the jobs of one action. */
export type ActionHandler = ((run: ServedRun) => unknown) & {
  readonly action: string;
  readonly version?: number;
  readonly keys?: ActionKeys;
  /** The format of the definition's payloads. */
  readonly format?: Pick<PayloadFormat<unknown>, "oldestVersion" | "reads" | "read" | "write">;
};

export interface JobDefinition<Payload, Output> {
  readonly action: string;
  submit(client: Client, payload: Payload, options?: SubmitOptions): Promise<JobHandle<Output, Payload>>;
  /** Submits a job and returns its handle's `result`. A short job takes one request. */
  submitAndWait(client: Client, payload: Payload, options?: SubmitOptions): Promise<Output>;
  /** Atomically submits one job for each payload, up to 10,000. */
  submitAll(
    client: Client,
    payloads: Iterable<Payload>,
    options?: Omit<SubmitOptions, `unique${string}` | "delayMax">,
  ): Promise<JobHandle<Output, Payload>[]>;
  /** Creates or replaces the schedule with this `name`, whose jobs get the payload. */
  schedule(client: Client, payload: Payload, options: ScheduleOptions): Promise<Cron>;
  /** Returns the handle of an existing job. */
  job(client: Client, id: string): JobHandle<Output, Payload>;
  /** Returns the handler to pass to `serve` or `serveApplication`, which deploys it with `keys`. */
  handle(handler: (payload: Payload, run: ServedRun) => Output | Promise<Output>, keys?: ActionKeys): ActionHandler;
}

/** Defines the types of an action's jobs. The payload travels as JSON in the parameter `payload`. */
export function defineJob<Payload = void, Output = void>(
  action: string,
  options: DefinitionOptions<Payload> = {},
): JobDefinition<Payload, Output> {
  const [format, { version }] = [new PayloadFormat(action, options), options];
  return {
    action,
    submit: async (client, payload, given) => {
      const backend = backendOf(client);
      const job = await onceDeployed(action, given, (it) => backend.enqueue(action, format.write(payload), it));
      return handleOf(format, backend, job);
    },
    submitAndWait: async (client, payload, given) => {
      const backend = backendOf(client);
      const job = await onceDeployed(action, given, (it) =>
        backend.submitAndWait(action, format.write(payload), { ...it, followRetries: true }),
      );
      return outputOf<Output>(format, await backend.resultOf(job));
    },
    submitAll: async (client, payloads, given) => {
      const [backend, all] = [backendOf(client), Array.from(payloads, (payload) => format.write(payload))];
      const ids = await onceDeployed(action, given, (it) => backend.submitAll(action, all, it));
      return ids.map((id) => handleOf(format, backend, { id }));
    },
    schedule: async (client, payload, given) => backendOf(client).schedule(action, format.write(payload), given),
    job: (client, id) => handleOf(format, backendOf(client), { id }),
    handle: (handler, keys) => {
      const serve = async (run: ServedRun): Promise<unknown> => {
        const output = await handler(payloadOf(format, run), run);
        // A handle could not tell unchanged bytes from JSON.
        return output instanceof Uint8Array ? encode("the result", output, version) : output;
      };
      return Object.assign(serve, { action, version, keys, format });
    },
  };
}

/** Reads a job's payload. If that has another version, the job waits for other code, and after about an hour fails. */
function payloadOf<Payload>(format: PayloadFormat<Payload>, run: ServedRun): Payload {
  try {
    return format.read(run.parameter("payload", ""), run.encoding?.("payload") ?? "", run.version);
  } catch (cause) {
    if ((run.version ?? format.version) === format.version || run.attempt > MISFIT_ATTEMPTS_MAX) {
      throw new NoRetry(`the parameter "payload" of ${run.action} is invalid`, { cause });
    }
    console.error(`stint: waiting for code that fits: ${cause instanceof Error ? cause.message : cause}`);
    throw new Snooze(OTHER_CODE_SNOOZE_MS * run.attempt);
  }
}
