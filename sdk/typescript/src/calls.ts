/** Sends any API call, with retries and failover between replicas. */

import { randomUUID } from "node:crypto";
import {
  clone,
  create,
  type DescMessage,
  type DescMethod,
  type DescMethodServerStreaming,
  type DescMethodUnary,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import { Int32ValueSchema } from "@bufbuild/protobuf/wkt";
import { InterruptedError, OutcomeUnknownError, RefusedError, UnreachableError } from "./errors.js";
import { type Cluster, Failover, type Send } from "./failover.js";
import { AttemptFailed } from "./failure.js";
import { Events } from "./gen/index.js";
import { IS_READ, KEYED } from "./gen/methods.js";
import * as limits from "./limits.js";
import { Hedging, Silence } from "./patience.js";
import { type Attempt, Replica } from "./replica.js";
import { type ClientOptions, resolveSettings, type Settings } from "./settings.js";
import { checkMessage } from "./shape.js";
import { testing } from "./test-state.js";

type WatchInit = MessageInitShape<typeof Events.method.watch.input>;

/** gRPC's standard health check. Its response has the same encoding as an `Int32Value`. */
const HEALTH_CHECK = "/grpc.health.v1.Health/Check";
const NOT_SERVING = 2;
/** A health check of the service "?", which a replica refuses at once. */
const PING = Uint8Array.of(0x0a, 1, 0x3f);

export interface CallOptions {
  /** Ends the call with the signal's reason, or with `OutcomeUnknownError` if a write may have been sent. */
  signal?: AbortSignal;
}

/** The fields that have the same meaning in every message that has them. */
interface CommonFields {
  idempotencyKey?: string;
  wait?: string;
  start?: number;
  after?: string;
  afterName?: string;
  next?: string;
  nextName?: string;
}

/** The properties of an encoded request that decide its retries. */
export interface Sending extends CallOptions {
  /** The key that makes it safe to repeat. */
  key?: string;
  /** How long the replica may hold it. */
  waitMs?: number;
  /** The start of its timeout, by `performance.now`, and whether an earlier request may have had its effect. */
  startedAt?: number;
  mayHaveApplied?: boolean;
  /** Whether it is for several calls. It then ends at any refusal, which may concern only one of them. */
  isShared?: boolean;
}

type Connected = Cluster & { settings: Settings };

export class Calls {
  readonly #own: Connected;
  /** The test cluster that has replaced the default one. */
  #ofTest: (Connected & { address: string }) | undefined;
  readonly #followsDefaults: boolean;
  protected readonly timeoutMs: number;
  protected readonly injectTrace: ClientOptions["injectTrace"];

  /** Creates a client, which connects on its first call. By default it uses the same cluster as the command line. */
  constructor(options: ClientOptions = {}) {
    this.#own = connected(options);
    this.#followsDefaults = options.addresses === undefined && !options.context;
    this.timeoutMs = this.#own.settings.timeoutMs;
    this.injectTrace = options.injectTrace;
  }

  get #cluster(): Connected {
    const { address } = testing;
    if (!(address && this.#followsDefaults)) return this.#own;
    if (this.#ofTest?.address !== address) this.#ofTest = { ...connected({ addresses: address }), address };
    return this.#ofTest;
  }

  /** The caller's token. In a job, it is that job's. */
  protected get token(): string {
    return this.#cluster.settings.token();
  }

  /** Closes all connections and fails the calls in progress. An idle client does not keep the process alive. */
  close(): void {
    for (const replica of [...this.#own.replicas, ...(this.#ofTest?.replicas ?? [])]) replica.close();
  }

  /** Makes any unary call, such as `call(Queues.method.pauseQueue, { action: "scan" })`. */
  async call<I extends DescMessage, O extends DescMessage>(
    method: DescMethodUnary<I, O>,
    init: MessageInitShape<I>,
    { signal }: CallOptions = {},
  ): Promise<MessageShape<O>> {
    const request = withKey(method.input, init);
    const key = (KEYED.has(pathOf(method)) && request.idempotencyKey) || "";
    const sending = { signal, key, waitMs: milliseconds(request.wait ?? "") };
    return decode(method.output, await this.send(method, toBinary(method.input, request), sending));
  }

  /** Sends an encoded request, and returns the encoded response. */
  protected async send(method: DescMethod, request: Uint8Array, sending: Sending): Promise<Uint8Array> {
    const { signal, key = "", waitMs = 0, startedAt, isShared } = sending;
    const path = pathOf(method);
    const isRead = IS_READ[path];
    const isSafe = isRead !== undefined || key !== "";
    const attemptMs = method.parent.name === "Declarations" ? limits.DECLARE_TIMEOUT_MS : limits.ATTEMPT_TIMEOUT_MS;
    const failover = this.startFailover(signal, waitMs, startedAt);
    // A late copy of any other write could undo a later call.
    const extraMs = isRead || key ? waitMs + request.length * limits.HEDGE_MS_PER_BYTE : undefined;
    if (key) failover.preferLeader();
    let { mayHaveApplied = false } = sending;
    for (;;) {
      let failure: AttemptFailed;
      try {
        if (signal?.aborted) throw new AttemptFailed("aborted");
        if (extraMs === undefined) await probe(failover, signal);
        // A call that cannot be repeated gets all of the remaining time.
        const timeoutMs = Math.max(
          1,
          Math.min(failover.remainingMs, isSafe ? attemptMs + waitMs : limits.DEADLINE_MAX_MS),
        );
        const isLong = waitMs > 0;
        return await failover.race((to, own) => to.unary(path, request, { ...own, timeoutMs, isLong }), extraMs);
      } catch (error) {
        mayHaveApplied ||= failover.mayOtherHaveApplied && key !== "";
        if (error instanceof RefusedError) error.isRepetition = mayHaveApplied;
        if (error instanceof AttemptFailed) failure = error;
        // A temporary refusal does not reveal whether the earlier attempt was applied.
        else if (mayHaveApplied && !isShared && error instanceof RefusedError && error.retryAfterMs !== undefined) {
          failure = new AttemptFailed(error.message);
        } else throw mayHaveApplied && !(error instanceof RefusedError) ? new OutcomeUnknownError(key, error) : error;
      }
      mayHaveApplied ||= failure.mayHaveApplied && !isRead;
      if (mayHaveApplied && !isSafe) throw new OutcomeUnknownError(key, `${failover.replica.url}: ${failure.message}`);
      await failover.advance(failure).catch((error) => {
        throw mayHaveApplied ? new OutcomeUnknownError(key, error) : error;
      });
    }
  }

  /** Yields every page of a list or bulk operation. Some pages may be empty. */
  async *pages<I extends DescMessage, O extends DescMessage>(
    method: DescMethodUnary<I, O>,
    init: MessageInitShape<I>,
    options: CallOptions = {},
  ): AsyncGenerator<MessageShape<O>> {
    const request = withKey(method.input, init);
    for (;;) {
      const page = await this.call(method, request, options);
      const { next, nextName } = page as CommonFields;
      yield page;
      if (!next) return;
      const cursor = { after: next, afterName: nextName, next, start: 0 };
      Object.assign(request, Object.fromEntries(Object.entries(cursor).filter(([name]) => name in request)));
    }
  }

  /** Makes any streaming call, such as a watch, which resumes. Others throw `InterruptedError` once they have begun. */
  async *stream<I extends DescMessage, O extends DescMessage>(
    method: DescMethodServerStreaming<I, O>,
    request: MessageInitShape<I>,
    { signal }: CallOptions = {},
  ): AsyncGenerator<MessageShape<O>> {
    checkMessage(method.input, request, "request");
    if (pathOf(method) === pathOf(Events.method.watch)) {
      return yield* this.#watch(request as WatchInit, signal) as AsyncGenerator<MessageShape<O>>;
    }
    const failover = this.startFailover(signal);
    for (let hasStarted = false; ;) {
      try {
        for await (const response of read(failover.replica, method, request, { signal, timeoutMs: undefined })) {
          hasStarted = true;
          yield response;
        }
        return;
      } catch (error) {
        if (!(error instanceof AttemptFailed)) throw error;
        if (hasStarted || (error.mayHaveApplied && !IS_READ[pathOf(method)])) {
          throw new InterruptedError(`stream interrupted: ${failover.replica.url}: ${error.message}`);
        }
        await failover.advance(error);
      }
    }
  }

  /** Yields each event once and in order. Resuming within a log entry resends the whole entry. */
  async *#watch(init: WatchInit, signal: AbortSignal | undefined): AsyncGenerator<unknown> {
    const { watch } = Events.method;
    const request = clone(watch.input, create(watch.input, init));
    const attempt = { signal, timeoutMs: undefined, silence: new Silence() };
    let seen = { index: -1n, number: 0 };
    // A restarted replica retains fewer events than the others.
    const compacted = new Set<Replica>();
    for (const failover = this.startFailover(signal); ;) {
      let failure = new AttemptFailed("the replica closed the watch");
      let hasReceived = false;
      try {
        for await (const event of read(failover.replica, watch, request, attempt)) {
          hasReceived = true;
          compacted.clear();
          const isKnown = event.index < seen.index || (event.index === seen.index && event.number <= seen.number);
          if (!event.kind || event.next < (request.from ?? 0n) || (event.kind !== "bookmark" && isKnown)) continue;
          if (event.kind !== "bookmark") seen = event;
          request.from = request.fromIndex = event.next;
          yield event;
        }
      } catch (error) {
        const isCompacted = error instanceof RefusedError && error.code === "COMPACTED";
        if (isCompacted && compacted.add(failover.replica).size === this.#cluster.replicas.length) throw error;
        if (!(isCompacted || error instanceof AttemptFailed)) throw error;
        failure = error instanceof AttemptFailed ? error : new AttemptFailed(error.message);
      }
      if (hasReceived) failover.reset();
      await failover.advance(failure);
    }
  }

  /** Returns the time of a round trip to the current replica, or infinity if it does not answer within `limitMs`. */
  protected async ping(limitMs: number, signal: AbortSignal | undefined): Promise<number> {
    const [{ replica }, started] = [this.startFailover(signal), performance.now()];
    const attempt = { signal, timeoutMs: Math.ceil(limitMs), isLong: true };
    const error = await replica.unary(HEALTH_CHECK, PING, attempt).catch((error) => error);
    return error instanceof RefusedError ? performance.now() - started : Infinity;
  }

  protected startFailover(signal: AbortSignal | undefined, extraMs = 0, startedAt?: number): Failover {
    if (this.#cluster.replicas.length === 0) {
      throw new UnreachableError(
        'a job uses no saved context or default address: set submits = ["ACTION"] on its action for independent jobs, ' +
          "or children = true for jobs that it waits for, or pass an address and a token",
      );
    }
    return new Failover(this.#cluster, this.timeoutMs + extraMs, signal, startedAt);
  }
}

/** Makes one attempt of a streaming call. */
export async function* read<I extends DescMessage, O extends DescMessage>(
  replica: Replica,
  method: DescMethodServerStreaming<I, O>,
  init: MessageInitShape<I>,
  attempt: Attempt,
): AsyncGenerator<MessageShape<O>> {
  const request = toBinary(method.input, create(method.input, init));
  for await (const message of replica.stream(pathOf(method), request, attempt)) yield decode(method.output, message);
}

/** Decodes a response. Its fields of bytes are views of a plain copy, not of a buffer that other calls share. */
function decode<O extends DescMessage>(schema: O, response: Uint8Array): MessageShape<O> {
  return fromBinary(schema, new Uint8Array(response));
}

function connected(options: ClientOptions): Connected {
  const settings = resolveSettings(options);
  const replicas = settings.urls.map((url) => new Replica(url, settings));
  return { settings, replicas, hedging: new Hedging(), current: 0 };
}

/** Returns a copy of the request, with a generated idempotency key if it supports one and has none. */
function withKey<I extends DescMessage>(schema: I, init: MessageInitShape<I>): MessageShape<I> & CommonFields {
  // The methods pass their options on, with the signal.
  const { signal: _, ...fields }: CallOptions & object = init;
  checkMessage(schema, fields, "request");
  const request = clone(schema, create(schema, init)) as MessageShape<I> & CommonFields;
  // Version 0.4.0 ignores the key of a schedule's run, so a generated one would not make a repeat safe.
  if (request.idempotencyKey === "" && schema.name !== "RunCronRequest") request.idempotencyKey = randomUUID();
  return request;
}

/** Detects a silent or unready replica, before a call that cannot be repeated. If none is ready, any will do. */
async function probe(failover: Failover, signal: AbortSignal | undefined): Promise<void> {
  const timeoutMs = Math.min(failover.remainingMs, limits.ATTEMPT_TIMEOUT_MS);
  const send: Send<Uint8Array> = (replica, own) => replica.unary(HEALTH_CHECK, new Uint8Array(), { ...own, timeoutMs });
  const status = await failover.race(send, 0).catch((error) => {
    if (error instanceof AttemptFailed) throw new AttemptFailed(error.message, false, error.isPermanent);
  });
  if (signal?.aborted) throw new AttemptFailed("aborted");
  const isUnready = status && fromBinary(Int32ValueSchema, status).value === NOT_SERVING;
  if (isUnready && failover.hasUntriedReplica) throw new AttemptFailed("not ready");
}

export function pathOf(method: DescMethod): string {
  return `/${method.parent.typeName}/${method.name}`;
}

/** Converts a duration such as `1m30s`. The replica rejects an invalid one. */
function milliseconds(duration: string): number {
  const units: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 };
  const parts = [...duration.matchAll(/([\d.]+)(ms|[smh])/g)];
  return Math.ceil(parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (units[unit] ?? 0), 0)) || 0;
}
