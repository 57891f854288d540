/** Joins concurrent waits into one stream, which is open for as long as there are any. */

import { onAbort } from "./aborts.js";
import { UnreachableError } from "./errors.js";
import type { Failover } from "./failover.js";
import { AttemptFailed } from "./failure.js";
import { BACKOFF_MIN_MS, WAIT_CHANGES_MAX } from "./limits.js";
import { Silence } from "./patience.js";
import { type JobRecord, readEndedWaits, writeWaitChanges } from "./wire.js";

const PATH = "/stint.v0.Waits/StreamWaits";

interface Waiter extends Omit<PromiseWithResolvers<JobRecord | undefined>, "promise"> {
  id: string;
  since: number;
}

/** The waits that have the same token. It must not be used after it has called `onIdle`. */
export class SharedWaits {
  readonly #waiters = new Map<number, Waiter>();
  readonly #controller = new AbortController();
  #count = 0;
  /** The numbers of the waits that have begun or were given up since the last request. */
  #changed: number[] = [];
  #send: ((request: Uint8Array) => void) | undefined;

  constructor(
    private readonly startFailover: (signal: AbortSignal, startedAt: number) => Failover,
    private readonly timeoutMs: number,
    private readonly onIdle: () => void,
  ) {}

  /** Returns the last try of a job, or `undefined` if the caller must make its own request to get its own error. */
  wait(id: string, signal: AbortSignal | undefined): Promise<JobRecord | undefined> {
    const { promise, resolve, reject } = Promise.withResolvers<JobRecord | undefined>();
    const number = ++this.#count;
    this.#waiters.set(number, { id, since: performance.now(), resolve, reject });
    this.#onChange(number);
    if (number === 1) void this.#run();
    const stopWatching = onAbort(signal, () => {
      this.#take(number)?.reject(signal?.reason);
      this.#onChange(number);
    });
    return stopWatching ? promise.finally(stopWatching) : promise;
  }

  #take(number: number): Waiter | undefined {
    const waiter = this.#waiters.get(number);
    if (this.#waiters.delete(number) && this.#waiters.size === 0) {
      this.#controller.abort(null);
      this.onIdle();
    }
    return waiter;
  }

  #onChange(number: number): void {
    // The callers that have resumed together get their turn first.
    if (this.#send && this.#changed.push(number) === 1) void Promise.resolve().then(() => this.#flush());
  }

  #flush(): void {
    while (this.#changed.length > 0) {
      this.#send?.(writeWaitChanges(this.#changed.splice(0, WAIT_CHANGES_MAX), this.#waiters));
    }
  }

  async #run(): Promise<void> {
    // Each round has the timeout of the oldest wait that is left, which starts again with every message.
    for (let { since } of this.#waiters.values()) {
      try {
        await this.#read(this.startFailover(this.#controller.signal, since), () => {
          since = performance.now();
        });
      } catch (error) {
        const overdue = Math.max(since, performance.now() - this.timeoutMs) + BACKOFF_MIN_MS;
        for (const [number, waiter] of this.#waiters) {
          if (!(error instanceof UnreachableError)) this.#take(number)?.resolve(undefined);
          else if (waiter.since <= overdue) this.#take(number)?.reject(error);
        }
      }
    }
  }

  async #read(failover: Failover, onMessage: () => void): Promise<void> {
    const attempt = { signal: this.#controller.signal, timeoutMs: undefined, silence: new Silence() };
    const onOpen = (send: (request: Uint8Array) => void) => {
      [this.#send, this.#changed] = [send, [...this.#waiters.keys()]];
      this.#flush();
    };
    for (;;) {
      try {
        for await (const message of failover.replica.stream(PATH, onOpen, attempt)) {
          for (const { key, record } of readEndedWaits(message)) this.#take(key)?.resolve(record);
          if (this.#waiters.size === 0) return;
          failover.reset();
          onMessage();
        }
        throw new AttemptFailed("the stream has ended early");
      } catch (error) {
        if (!(error instanceof AttemptFailed)) throw error;
        await failover.advance(error);
      }
    }
  }
}
