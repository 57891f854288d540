/** Lets the handles of one batch wait on one stream, instead of one request for each job. */

import type { CallOptions } from "./calls.js";
import type { Client } from "./client.js";
import type { Job } from "./gen/index.js";
import { refuseUnknown } from "./options.js";
import type { Result } from "./result.js";

/** The waiting calls by job id. `undefined` tells one to make its own request. */
type Waiters = Map<string, PromiseWithResolvers<Job | undefined>>;

export class SharedWaits {
  /** The calls that have not been sent yet, by their signal. */
  readonly #unsent = new Map<AbortSignal | undefined, Waiters>();

  constructor(private readonly client: Client) {}

  /** Like `Client.result`. Calls that are made together with the same signal, as for `Promise.all`, share a request. */
  async result(id: string, options: CallOptions = {}): Promise<Result> {
    refuseUnknown("wait", options, ["signal"]);
    const waiters = this.#unsent.getOrInsertComputed(options.signal, (signal) => {
      queueMicrotask(() => this.#send(signal));
      return new Map();
    });
    const job = await waiters.getOrInsertComputed(id, () => Promise.withResolvers()).promise;
    return job ? this.client.resultOf(job) : this.client.result(id, options);
  }

  async #send(signal: AbortSignal | undefined): Promise<void> {
    const waiters: Waiters = this.#unsent.get(signal) ?? new Map();
    this.#unsent.delete(signal);
    // After any failure, each call makes its own request, so that it gets the same retries and errors as without a batch.
    if (waiters.size > 1) await this.#stream(waiters, signal).catch(() => {});
    for (const { resolve } of waiters.values()) resolve(undefined);
  }

  async #stream(waiters: Waiters, signal: AbortSignal | undefined): Promise<void> {
    for await (const { id, job } of this.client.waitAll(waiters.keys(), { followRetries: true, signal })) {
      waiters.get(id)?.resolve(job);
      waiters.delete(id);
      // A job that waits for a batch must leave no stream behind.
      if (waiters.size === 0) return;
    }
  }
}
