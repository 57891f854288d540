/** The connections to one replica, and single attempts over them. */

import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { Http2SessionManager } from "@connectrpc/connect-node";
import { onAbort } from "./aborts.js";
import { StintError } from "./errors.js";
import { Exchange, type Requests } from "./exchange.js";
import { AttemptFailed, classify, nodeCode } from "./failure.js";
import * as limits from "./limits.js";
import type { Silence } from "./patience.js";
import type { Settings } from "./settings.js";

interface Connection {
  session: Http2SessionManager;
  /** Ends the session and its socket, which would otherwise keep the process alive while it connects. */
  abort: (reason?: Error) => void;
  calls: number;
  /** When the last data arrived, by `performance.now`. */
  answeredAt: number;
}

export interface Attempt {
  signal: AbortSignal | undefined;
  timeoutMs: number | undefined;
  /** Whether the replica may hold the call for a long time. */
  isLong?: boolean;
  /** Called when the connection is ready, just before a unary request is sent. */
  onSend?: () => void;
  /** Gives a stream empty messages, and fails it if even those stay out. */
  silence?: Silence;
}

export class Replica {
  /** Its own id and the leader's, from its last response. An id that it does not report is empty. */
  ids: { own: string; leader: string } | undefined;
  /** When it last failed or was overtaken by a copy, by `performance.now`. */
  failedAt = -Infinity;
  /** Short calls share the first connection. Long ones use the others, so that they cannot block it. */
  readonly #connections: Connection[] = [];
  readonly #settings: Settings;
  readonly #host: string;
  readonly #pathPrefix: string;
  #isClosed = false;

  constructor(
    readonly url: string,
    settings: Settings,
  ) {
    this.#settings = settings;
    const { host, pathname } = new URL(url);
    [this.#host, this.#pathPrefix] = [host, pathname.replace(/\/$/, "")];
    this.#add();
  }

  async unary(path: string, request: Uint8Array, attempt: Attempt): Promise<Uint8Array> {
    const { signal, timeoutMs, isLong = false } = attempt;
    const [connection, exchange] = [this.#acquire(isLong), new Exchange()];
    const end = (reason: string) => exchange.end(new AttemptFailed(reason, exchange.isSent));
    const stopWatching = onAbort(signal, () => end("aborted"));
    let timer: NodeJS.Timeout | undefined;
    try {
      const leftMs = isInUse(connection) ? timeoutMs : await this.#connect(connection, signal, timeoutMs);
      if (signal?.aborted) throw new AttemptFailed("aborted");
      if (leftMs) timer = setTimeout(end, leftMs, "the operation timed out");
      this.#start(connection, exchange, path, request, { ...attempt, timeoutMs: leftMs });
      const response = await exchange.next();
      if (!response || (await exchange.next())) throw new Error("the response does not have exactly one message");
      const { "stint-replica": own = "", "stint-leader": leader = "" } = exchange.headers;
      this.ids = { own: `${own}`, leader: `${leader}` };
      return response;
    } catch (error) {
      throw classify(error);
    } finally {
      clearTimeout(timer);
      stopWatching?.();
      exchange.end();
      connection.calls--;
    }
  }

  async *stream(path: string, request: Requests, attempt: Attempt): AsyncGenerator<Uint8Array> {
    const { signal, silence } = attempt;
    signal?.throwIfAborted();
    const [connection, exchange] = [this.#acquire(true), new Exchange()];
    let [isSilent, timer]: [boolean, NodeJS.Timeout?] = [false];
    const watchSilence = () => {
      timer = setTimeout(() => {
        isSilent = true;
        exchange.end(new AttemptFailed("the stream has gone silent"));
      }, silence?.timeoutMs);
    };
    const stopWatching = onAbort(signal, () => exchange.end());
    try {
      if (silence) watchSilence();
      if (!isInUse(connection)) await this.#connect(connection, signal, silence?.timeoutMs);
      signal?.throwIfAborted();
      this.#start(connection, exchange, path, request, attempt);
      for (let message = await exchange.next(); message && !signal?.aborted; message = await exchange.next()) {
        clearTimeout(timer);
        if (silence) silence.attempts = 0;
        yield message;
        if (silence) watchSilence();
      }
      signal?.throwIfAborted();
    } catch (error) {
      signal?.throwIfAborted();
      if (silence && isSilent) silence.attempts++;
      throw classify(error);
    } finally {
      clearTimeout(timer);
      stopWatching?.();
      exchange.end();
      connection.calls--;
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const { abort } of this.#connections) abort();
  }

  #start(connection: Connection, exchange: Exchange, path: string, request: Requests, attempt: Attempt): void {
    const { session } = connection;
    // Node.js would drop the brackets of an IPv6 address from the authority, which makes it invalid.
    const headers: Record<string, string> = {
      ":authority": this.#host,
      "content-type": "application/grpc",
      te: "trailers",
    };
    const token = this.#settings.token();
    if (token) headers.authorization = `Bearer ${token}`;
    if (attempt.timeoutMs) headers["grpc-timeout"] = `${attempt.timeoutMs}m`;
    if (attempt.silence) headers["stint-heartbeats"] = "1";
    session
      .request("POST", this.#pathPrefix + path, headers, {})
      .then((stream) => {
        exchange.start(stream, request, () => {
          connection.answeredAt = performance.now();
          session.notifyResponseByteRead(stream);
        });
        if (exchange.isSent) attempt.onSend?.();
      })
      .catch((error) => exchange.end(connectFailure(error)));
  }

  #acquire(isLong: boolean): Connection {
    if (this.#isClosed) throw new StintError("the client is closed");
    const fits = ({ calls }: Connection, index: number) => !isLong || (index > 0 && calls < limits.LONG_CALLS_MAX);
    const connection = this.#connections.find(fits) ?? this.#add();
    connection.calls++;
    return connection;
  }

  /**
   * Connects before a call, and returns the time that is left. Connect has no timeout or signal for that, never ends its
   * check of an idle connection to a silent replica, and does not say whether a failed call was sent.
   */
  async #connect(connection: Connection, signal: AbortSignal | undefined, timeoutMs: number | undefined) {
    const [{ session }, started, limitMs] = [connection, performance.now(), limits.CONNECT_TIMEOUT_MS];
    const { promise: gaveUp, resolve } = Promise.withResolvers<undefined>();
    const giveUp = () => resolve(undefined);
    const timer = setTimeout(giveUp, Math.min(timeoutMs ?? limitMs, limitMs));
    const stopWatching = onAbort(signal, giveUp);
    const state = await Promise.race([session.connect(), gaveUp]);
    // A pending promise would cost a job that makes this call a garbage collection in `Leftovers`.
    giveUp();
    stopWatching?.();
    clearTimeout(timer);
    const tookMs = Math.floor(performance.now() - started);
    if (state === "error") throw connectFailure(session.error());
    if (state) return timeoutMs && Math.max(1, timeoutMs - tookMs);
    const index = this.#connections.indexOf(connection);
    if (index >= 0 && (connection.calls === 1 || tookMs >= limitMs - 1)) {
      connection.abort(new Error("timed out while connecting"));
      this.#connections[index] = this.#create();
    }
    throw new AttemptFailed("timed out while connecting");
  }

  #add(): Connection {
    const connection = this.#create();
    this.#connections.push(connection);
    return connection;
  }

  #create(): Connection {
    const { secureContext, serverName } = this.#settings;
    let socket: Socket | undefined;
    let isAborted = false;
    const createConnection = ({ protocol, hostname, port }: URL) => {
      // Connect dials again when its check of an idle connection is aborted.
      if (isAborted) throw new Error("the connection was closed");
      const [host, isTls] = [hostname.replace(/^\[|\]$/g, ""), protocol === "https:"];
      const target = { host, port: Number(port || (isTls ? 443 : 80)) };
      const servername = serverName || (isIP(host) ? undefined : host);
      socket = isTls ? connectTls({ ...target, secureContext, servername, ALPNProtocols: ["h2"] }) : connect(target);
      return socket;
    };
    const session = new Http2SessionManager(
      this.url,
      { pingIntervalMs: limits.KEEPALIVE_MS, pingTimeoutMs: limits.KEEPALIVE_MS },
      {
        createConnection,
        maxSessionMemory: limits.SESSION_MEGABYTES_MAX,
        settings: { maxHeaderListSize: limits.HEADER_BYTES_MAX, initialWindowSize: limits.WINDOW_BYTES },
      },
    );
    const abort = (reason?: Error) => {
      isAborted = true;
      session.abort(reason);
      socket?.destroy();
    };
    return { session, abort, calls: 0, answeredAt: -Infinity };
  }
}

/** Detects a connection that is open, and has answered so recently that Connect will not check it before a call. */
function isInUse({ session, answeredAt }: Connection): boolean {
  const state = session.state();
  return (state === "open" || state === "idle") && performance.now() - answeredAt < limits.KEEPALIVE_MS / 2;
}

function connectFailure(error: unknown): AttemptFailed {
  const reason = error instanceof Error ? error.message.replace(/^\[\w+\] /, "") : "the connection was closed";
  const code = nodeCode(error);
  if (code === "ERR_SSL_WRONG_VERSION_NUMBER") return new AttemptFailed("the replica does not use TLS", false, true);
  // Node.js names its errors for certificates after OpenSSL's.
  return new AttemptFailed(reason, false, /CERT|UNABLE_TO_VERIFY_LEAF_SIGNATURE|INVALID_PURPOSE/.test(code));
}
