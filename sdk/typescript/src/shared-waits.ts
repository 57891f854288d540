/**
 * Joins concurrent waits into a few streams.
 *
 * A stream's ids are fixed, so the waits that arrive while one opens get the next one. Beyond `STREAMS_MAX`, that also
 * takes over the streams that are not much larger than itself, so an id is sent again only when its stream has grown.
 */

import { onAbort } from "./aborts.js";
import { UnreachableError } from "./errors.js";
import { ABANDONED_MS, STREAMS_MAX, WAIT_IDS_MAX } from "./limits.js";
import type { JobRecord, Waited } from "./wire.js";

/** Yields each message for the ids in `pending`, or `undefined` after a failed attempt, until the caller has removed all. */
type OpenStream = (pending: Map<string, unknown>, signal: AbortSignal) => AsyncGenerator<Waited[] | undefined>;

interface Waiter extends Omit<PromiseWithResolvers<JobRecord | undefined>, "promise"> {
  group: Group;
}

/** The waits of one stream. */
class Group {
  readonly waiters = new Map<string, Waiter[]>();
  readonly controller = new AbortController();
  /** Whether its last attempt has answered. Taking over another stream would restart that one's timeout. */
  isHealthy = false;
  /** When a caller first gave up on an id that the stream still waits for. */
  abandonedAt: number | undefined;

  add(id: string, waiter: Waiter): void {
    waiter.group = this;
    this.waiters.getOrInsert(id, []).push(waiter);
  }

  remove(id: string, waiter: Waiter): void {
    const others = this.waiters.get(id)?.filter((each) => each !== waiter) ?? [];
    if (others.length > 0) this.waiters.set(id, others);
    else if (this.waiters.delete(id)) this.abandonedAt ??= performance.now();
    if (this.waiters.size === 0) this.controller.abort(null);
  }

  /** Ends the stream, and gives its waits to another group. */
  moveTo(other: Group): void {
    for (const [id, all] of this.waiters) for (const waiter of all) other.add(id, waiter);
    this.waiters.clear();
    this.controller.abort(null);
  }
}

/** The waits that have the same token. */
export class SharedWaits {
  readonly #queued: Group[] = [];
  readonly #open = new Set<Group>();
  /** The group whose stream has yet to answer or fail. */
  #opening: Group | undefined;

  constructor(
    private readonly openStream: OpenStream,
    private readonly onIdle: () => void,
  ) {}

  /** Returns the last try of a job, or `undefined` if the caller must make its own request to get its own error. */
  wait(id: string, signal: AbortSignal | undefined): Promise<JobRecord | undefined> {
    const { promise, resolve, reject } = Promise.withResolvers<JobRecord | undefined>();
    const waiter: Waiter = { group: this.#groupWithSpace(1), resolve, reject };
    waiter.group.add(id, waiter);
    const stopWatching = onAbort(signal, () => {
      waiter.group.remove(id, waiter);
      reject(signal?.reason);
    });
    return stopWatching ? promise.finally(stopWatching) : promise;
  }

  #groupWithSpace(ids: number): Group {
    const last = this.#queued.at(-1);
    if (last && !last.controller.signal.aborted && last.waiters.size + ids <= WAIT_IDS_MAX) return last;
    const group = new Group();
    this.#queued.push(group);
    // The callers that have resumed together get their turn first.
    void Promise.resolve().then(() => this.#openNext());
    return group;
  }

  #openNext(): void {
    const group = this.#opening ? undefined : this.#queued.shift();
    if (!group) return;
    if (this.#open.size >= STREAMS_MAX) this.#takeOver(group);
    this.#opening = group;
    this.#open.add(group);
    void this.#read(group);
  }

  #takeOver(group: Group): void {
    const healthy = [...this.#open].filter(({ isHealthy }) => isHealthy);
    for (const other of healthy.sort((a, b) => a.waiters.size - b.waiters.size)) {
      const [own, more] = [group.waiters.size, other.waiters.size];
      if (more > 2 * own || own + more > WAIT_IDS_MAX) return;
      other.moveTo(group);
    }
  }

  async #read(group: Group): Promise<void> {
    const { waiters, controller } = group;
    try {
      for await (const message of this.openStream(waiters, controller.signal)) {
        group.isHealthy = message !== undefined;
        for (const { id, record } of message ?? []) {
          for (const { resolve } of waiters.get(id) ?? []) resolve(record);
          waiters.delete(id);
        }
        // A job lends its place for as long as a stream has the id of a job that it has waited for.
        const isStale = performance.now() > (group.abandonedAt ?? Infinity) + ABANDONED_MS;
        if (message && isStale && waiters.size > 0) group.moveTo(this.#groupWithSpace(waiters.size));
        if (waiters.size === 0) break;
        this.#onOpened(group);
      }
    } catch (error) {
      for (const { resolve, reject } of [...waiters.values()].flat()) {
        if (error instanceof UnreachableError) reject(error);
        else resolve(undefined);
      }
    }
    this.#open.delete(group);
    this.#onOpened(group);
    if (this.#open.size + this.#queued.length === 0) this.onIdle();
  }

  #onOpened(group: Group): void {
    if (this.#opening !== group) return;
    this.#opening = undefined;
    this.#openNext();
  }
}
