/**
 * Joins the submissions that arrive during one request into the next one. Each job of the batch has its own key.
 *
 * A batch succeeds or fails as a whole. So only a success counts, and after anything else each call makes its own request
 * with the same key, which gives it its own error.
 */

import { onAbort } from "./aborts.js";
import { OutcomeUnknownError, RefusedError } from "./errors.js";
import type { SubmittedJob } from "./gen/index.js";
import { SHARED_BYTES_MAX, SHARED_JOBS_MAX } from "./limits.js";

export interface SharedSubmission {
  request: Uint8Array;
  key: string;
  signal?: AbortSignal;
  /** The start of the call's timeout, by `performance.now`. */
  startedAt: number;
}

/** The new job, or else whether a batch may have created it. */
export type Shared = { job: SubmittedJob } | { job?: undefined; mayHaveApplied: boolean };

/** Submits a batch, with failover until the timeout that began at `startedAt`. */
type SendBatch = (requests: Uint8Array[], startedAt: number, signal: AbortSignal) => Promise<SubmittedJob[]>;

interface Member extends SharedSubmission, Omit<PromiseWithResolvers<Shared>, "promise"> {
  batch?: { members: number; controller: AbortController };
}

export class SharedSubmissions {
  /** The unsent calls of each token that has a request in progress. */
  readonly #queues = new Map<string, Set<Member>>();

  constructor(
    private readonly send: SendBatch,
    private readonly timeoutMs: number,
  ) {}

  async submit(token: string, submission: SharedSubmission): Promise<Shared> {
    const { key, signal } = submission;
    signal?.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<Shared>();
    const member: Member = { ...submission, resolve, reject };
    const queue = this.#queues.getOrInsertComputed(token, () => {
      // The callers that have resumed together get their turn first.
      void Promise.resolve().then(() => this.#drain(token));
      return new Set();
    });
    queue.add(member);
    const stopWatching = onAbort(signal, () => {
      reject(queue.delete(member) ? signal?.reason : new OutcomeUnknownError(key, signal?.reason));
      if (member.batch && --member.batch.members === 0) member.batch.controller.abort();
    });
    try {
      return await promise;
    } finally {
      stopWatching?.();
    }
  }

  async #drain(token: string): Promise<void> {
    for (const queue = this.#queues.get(token); queue?.size;) await this.#sendBatch(take(queue));
    this.#queues.delete(token);
  }

  async #sendBatch(members: Member[]): Promise<void> {
    const batch = { members: members.length, controller: new AbortController() };
    for (const member of members) member.batch = batch;
    try {
      const requests = members.map(({ request }) => request);
      const jobs = await this.send(requests, members[0]?.startedAt ?? 0, batch.controller.signal);
      for (const [index, { resolve }] of members.entries()) {
        const job = jobs[index];
        // In a batch, `existing` also marks the repeat of a key.
        resolve(job?.existing === false ? { job } : { mayHaveApplied: true });
      }
    } catch (error) {
      const isUnknown = error instanceof OutcomeUnknownError;
      for (const { key, startedAt, resolve, reject } of members) {
        if (error instanceof RefusedError) resolve({ mayHaveApplied: error.isRepetition });
        else if (performance.now() < startedAt + this.timeoutMs) resolve({ mayHaveApplied: isUnknown });
        else reject(isUnknown ? new OutcomeUnknownError(key, error.cause) : error);
      }
    }
  }
}

/** Removes and returns the oldest calls that fit in a request. */
function take(queue: Set<Member>): Member[] {
  const members: Member[] = [];
  let bytes = 0;
  for (const member of queue) {
    if (members.length === SHARED_JOBS_MAX || bytes >= SHARED_BYTES_MAX) break;
    bytes += member.request.length;
    members.push(member);
    queue.delete(member);
  }
  return members;
}
