/** The handle of a definition's job. The cluster resolves its id to the latest try of the work. */

import type { CallOptions } from "./calls.js";
import type { Client } from "./client.js";
import { versionOf } from "./encoding.js";
import type { Job, Progress } from "./gen/index.js";
import { type Duration, refuseUnknown } from "./options.js";
import type { PayloadFormat } from "./payload.js";
import type { Result } from "./result.js";

/** The changes to a waiting job. It keeps its payload and its time unless they are given. */
export interface JobUpdate<Payload> extends CallOptions {
  /** Replaces the whole payload. */
  payload?: Payload;
  /** The time until the job is due, by the cluster's clock. */
  delay?: Duration;
  scheduledAt?: Date;
}

/** A submitted job of a definition, together with its retries. */
export interface JobHandle<Output, Payload = unknown> {
  readonly id: string;
  /** Whether the submission created nothing, because this unfinished job has its unique key. */
  readonly existing: boolean;
  /** Waits for the job and its retries, and returns the handler's value. Throws `JobFailedError` unless it succeeds. */
  result(options?: CallOptions): Promise<Output>;
  /** Returns the record of the latest try. */
  job(options?: CallOptions): Promise<Job>;
  /** Returns the status of the latest try, such as `waiting`, `running`, `done` or `error`. */
  status(options?: CallOptions): Promise<string>;
  /** Returns the last report of `run.progress` in the latest try, if any. */
  progress(options?: CallOptions): Promise<Progress | undefined>;
  /** Cancels the job or its retry. The code `CONFLICT` means that the work has finished. */
  cancel(options?: CallOptions): Promise<void>;
  /** Changes the job or its retry while that waits. The code `CONFLICT` means that it is running or has finished. */
  update(changes: JobUpdate<Payload>): Promise<void>;
}

export function handleOf<Output, Payload>(
  format: PayloadFormat<Payload>,
  client: Client,
  { id, existing = false }: { id: string; existing?: boolean },
): JobHandle<Output, Payload> {
  const job = (options?: CallOptions) => client.job(id, { ...options, followRetries: true });
  return {
    id,
    existing,
    job,
    result: async (options) => outputOf<Output>(format, await client.result(id, options)),
    status: async (options) => (await job(options)).status,
    progress: async (options) => (await job(options)).progress,
    cancel: (options) => client.cancel(id, options),
    async update(changes) {
      refuseUnknown("update", changes, ["payload", "delay", "scheduledAt", "signal"]);
      const { payload, ...options } = changes;
      if ([payload, options.delay, options.scheduledAt].every((each) => each === undefined)) {
        throw new TypeError("update needs a payload, a delay or scheduledAt");
      }
      const parameters = payload === undefined ? undefined : format.write(payload);
      const old = parameters && (await job({ signal: options.signal }));
      if (old && old.action !== format.action) {
        throw new TypeError(`job ${id} belongs to the action ${old.action}, not to ${format.action}`);
      }
      // The old payload may have had further parameters that the new one lacks.
      const names = Object.keys(old?.parameters?.entries ?? {});
      const without = names.filter((name) => !Object.hasOwn(parameters ?? {}, name));
      await client.retry(id, { ...options, parameters, without, update: true });
    },
  };
}

/** Returns the value of a handler. */
export function outputOf<Output>({ version }: { version: number }, result: Result): Output {
  const written = versionOf(result.encoding) ?? version;
  if (written <= version) return result.json<Output>();
  const { id, action } = result.job;
  throw new TypeError(`the result of job ${id} has version ${written}, but this code of ${action} has ${version}`);
}
