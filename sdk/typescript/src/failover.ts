/** The failover state of one call: which replica to try next, and how much time is left. */

import { setTimeout as pause } from "node:timers/promises";
import { onAbort } from "./aborts.js";
import { RefusedError, UnreachableError } from "./errors.js";
import { AttemptFailed } from "./failure.js";
import { ATTEMPT_TIMEOUT_MS, BACKOFF_MAX_MS, BACKOFF_MIN_MS, LEADER_BACKOFF_MS } from "./limits.js";
import type { Hedging } from "./patience.js";
import type { Replica } from "./replica.js";

/** The replicas of a client, and the one at which its calls start. */
export interface Cluster {
  readonly replicas: readonly Replica[];
  readonly hedging: Hedging;
  current: number;
}

/** Makes one attempt, and calls `onSend` once it is connected. */
export type Send<T> = (replica: Replica, attempt: { signal: AbortSignal; onSend: () => void }) => Promise<T>;

export class Failover {
  /** Whether an attempt may have taken effect besides the one whose outcome `race` has returned. */
  mayOtherHaveApplied = false;
  #started: number;
  readonly #failures = new Map<Replica, AttemptFailed>();
  #index: number;
  /** Whether the call has left the client's replica to look for the leader. */
  #isSearching = false;
  #attempts = 0;
  #pauseMs = BACKOFF_MIN_MS;

  constructor(
    private readonly cluster: Cluster,
    private readonly timeoutMs: number,
    private readonly signal: AbortSignal | undefined,
    startedAt = performance.now(),
  ) {
    this.#started = startedAt;
    this.#index = cluster.current;
  }

  get replica(): Replica {
    return this.cluster.replicas[this.#index] as Replica;
  }

  get remainingMs(): number {
    return Math.ceil(this.#started + this.timeoutMs - performance.now());
  }

  get hasUntriedReplica(): boolean {
    return this.#attempts + 1 < this.cluster.replicas.length;
  }

  /**
   * Starts a call that may be copied at the leader, which saves it and the later calls a hop. Until that is identified,
   * it starts at an unidentified replica.
   */
  preferLeader(): void {
    const [{ replicas }, { own, leader } = {}] = [this.cluster, this.replica.ids];
    // The other address may be dead, so the call needs time for a second attempt.
    if (!leader || own === leader || this.timeoutMs < 2 * ATTEMPT_TIMEOUT_MS) return;
    const usable = replicas.filter(({ failedAt }) => performance.now() - failedAt > LEADER_BACKOFF_MS);
    const next = usable.find(({ ids }) => ids?.own === leader) ?? usable.find(({ ids }) => !ids);
    if (next) [this.#index, this.#isSearching] = [replicas.indexOf(next), true];
  }

  /** Restarts the timeout and the backoff, after a stream has worked. */
  reset(): void {
    this.#started = performance.now();
    this.#pauseMs = BACKOFF_MIN_MS;
    this.#failures.clear();
  }

  /**
   * Makes an attempt. If it is overdue by `extraMs`, the first answer of it and of a copy counts, and this call and later
   * ones continue at that replica.
   */
  async race<T>(send: Send<T>, extraMs: number | undefined): Promise<T> {
    const [{ replicas, hedging }, first, ended] = [this.cluster, this.#index, new AbortController()];
    // The attempts that were sent, unless they are known to have had no effect.
    const open = new Set<number>();
    const ask = async (number: number) => {
      const [started, index] = [performance.now(), number % replicas.length];
      const answer = send(replicas[index] as Replica, { signal: ended.signal, onSend: () => open.add(number) });
      const isFinal = (error: unknown) => {
        if (!(error instanceof AttemptFailed && error.mayHaveApplied)) open.delete(number);
        return error instanceof RefusedError && error.code !== "TOO_MANY_REQUESTS";
      };
      const isAnswered = await answer.then(() => true, isFinal);
      return { answer, isAnswered, index, number, ms: performance.now() - started };
    };
    const original = ask(first);
    const copy = async () => {
      while (!hedging.spend()) await sleep(BACKOFF_MIN_MS / 2, ended.signal);
      // A single address may be a proxy, which chooses another replica.
      for (let step = 1; step < Math.max(replicas.length, 2) && !ended.signal.aborted; step++) {
        const outcome = await ask(first + step);
        if (outcome.isAnswered) return outcome;
      }
      return original;
    };
    const { promise: winner, resolve } = Promise.withResolvers<Awaited<typeof original>>();
    void original.then(resolve);
    let hasCopy = false;
    const startCopy = () => {
      hasCopy = true;
      copy().then(resolve, () => {});
    };
    const timer = extraMs === undefined ? undefined : setTimeout(startCopy, extraMs + hedging.delayMs);
    const stopWatching = onAbort(this.signal, () => ended.abort());
    const { answer, isAnswered, index, number, ms } = await winner;
    clearTimeout(timer);
    stopWatching?.();
    if (hasCopy) ended.abort();
    const isCopy = number !== first;
    open.delete(number);
    this.mayOtherHaveApplied ||= open.size > 0;
    if (isAnswered) hedging.record(extraMs !== undefined && extraMs < hedging.delayMs ? ms : undefined, isCopy);
    if (isCopy) this.replica.failedAt = performance.now();
    if (isCopy || (isAnswered && this.#isSearching)) this.cluster.current = this.#index = index;
    return answer;
  }

  /** Moves to the next replica, and pauses after each round. Throws `UnreachableError` when time is up. */
  async advance(failure: AttemptFailed): Promise<void> {
    this.signal?.throwIfAborted();
    const { replicas } = this.cluster;
    // An attempt that the overall timeout cut short is less informative than the previous error.
    if (this.remainingMs > 0 || !this.#failures.has(this.replica)) this.#failures.set(this.replica, failure);
    this.replica.failedAt = performance.now();
    const next = (this.#index + 1) % replicas.length;
    if (this.cluster.current === this.#index) this.cluster.current = next;
    this.#index = next;
    let pauseMs = 0;
    if (++this.#attempts % replicas.length === 0) {
      // Jitter keeps clients that failed together from retrying together.
      pauseMs = (this.#pauseMs * (1 + Math.random())) / 2;
      this.#pauseMs = Math.min(this.#pauseMs * 2, BACKOFF_MAX_MS);
    }
    if (pauseMs >= this.remainingMs || replicas.every((replica) => this.#failures.get(replica)?.isPermanent)) {
      const reasons = [...this.#failures].map(([{ url }, { message }]) => `${url}: ${message}`).join("; ");
      const seconds = ((performance.now() - this.#started) / 1000).toFixed(1);
      throw new UnreachableError(`no replica answered within ${seconds} s: ${reasons}`);
    }
    await sleep(pauseMs, this.signal);
  }
}

/** Pauses, and throws the signal's own reason if it is aborted. */
export async function sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
  if (ms > 0) await pause(ms, undefined, { signal }).catch(() => signal?.throwIfAborted());
}
