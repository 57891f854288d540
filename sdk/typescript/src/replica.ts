/** The connections to one replica, and single attempts over them. */

import type { ClientSessionRequestOptions, OutgoingHttpHeaders } from "node:http2";
import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import type {
  DescMessage,
  DescMethodStreaming,
  DescMethodUnary,
  MessageInitShape,
  MessageShape,
} from "@bufbuild/protobuf";
import type { Transport } from "@connectrpc/connect";
import { createGrpcTransport, Http2SessionManager } from "@connectrpc/connect-node";
import { StintError } from "./errors.js";
import { AttemptFailed, classify, nodeCode } from "./failure.js";
import * as limits from "./limits.js";
import type { Silence } from "./patience.js";
import type { Settings } from "./settings.js";

interface Connection {
  session: Http2SessionManager;
  transport: Transport;
  /** Ends the session and its socket, which would otherwise keep the process alive while it connects. */
  abort: (reason?: Error) => void;
  calls: number;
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
  /** Short calls share the first connection. Long ones use the others, so that they cannot block it. */
  readonly #connections: Connection[] = [];
  readonly #settings: Settings;
  #isClosed = false;

  constructor(
    readonly url: string,
    settings: Settings,
  ) {
    this.#settings = settings;
    this.#add();
  }

  async unary<I extends DescMessage, O extends DescMessage>(
    method: DescMethodUnary<I, O>,
    request: MessageInitShape<I>,
    { signal, timeoutMs, isLong = false, onSend }: Attempt,
  ): Promise<MessageShape<O>> {
    const connection = this.#acquire(isLong);
    try {
      const leftMs = await this.#connect(connection, signal, timeoutMs);
      if (signal?.aborted) throw new AttemptFailed("aborted");
      onSend?.();
      return (await connection.transport.unary(method, signal, leftMs, this.#headers, request)).message;
    } catch (error) {
      throw classify(error);
    } finally {
      connection.calls--;
    }
  }

  async *stream<I extends DescMessage, O extends DescMessage>(
    method: DescMethodStreaming<I, O>,
    request: MessageInitShape<I>,
    { signal, timeoutMs, silence }: Attempt,
  ): AsyncGenerator<MessageShape<O>> {
    signal?.throwIfAborted();
    const connection = this.#acquire(true);
    // Connect leaves a stream open if its reader stops early.
    const controller = new AbortController();
    const abort = () => controller.abort();
    signal?.addEventListener("abort", abort);
    const input = (async function* () {
      yield request;
    })();
    let messages: AsyncIterator<MessageShape<O>> | undefined;
    const watchSilence = () => (silence ? setTimeout(abort, silence.timeoutMs) : undefined);
    let timer = watchSilence();
    try {
      const leftMs = await this.#connect(connection, controller.signal, timeoutMs);
      const headers = { ...this.#headers, ...(silence && { "stint-heartbeats": "1" }) };
      const response = await connection.transport.stream(method, controller.signal, leftMs, headers, input);
      messages = response.message[Symbol.asyncIterator]();
      for (let next = await messages.next(); !next.done; next = await messages.next()) {
        clearTimeout(timer);
        if (silence) silence.attempts = 0;
        yield next.value;
        timer = watchSilence();
      }
    } catch (error) {
      signal?.throwIfAborted();
      if (!(silence && controller.signal.aborted)) throw classify(error);
      silence.attempts++;
      throw new AttemptFailed("the stream has gone silent");
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
      abort();
      // Only a failed read clears Connect's timer, which would keep the process alive.
      const drain = async () => {
        while (messages && !(await messages.next()).done);
      };
      await drain().catch(() => {});
      connection.calls--;
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const { abort } of this.#connections) abort();
  }

  get #headers(): Record<string, string> {
    const token = this.#settings.token();
    return token ? { authorization: `Bearer ${token}` } : {};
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
    signal?.addEventListener("abort", giveUp);
    const state = await Promise.race([session.connect(), gaveUp]);
    // A pending promise would cost a job that makes this call a garbage collection in `Leftovers`.
    giveUp();
    signal?.removeEventListener("abort", giveUp);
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
    const session = new SessionManager(
      this.url,
      { pingIntervalMs: limits.KEEPALIVE_MS, pingTimeoutMs: limits.KEEPALIVE_MS },
      {
        createConnection,
        maxSessionMemory: limits.SESSION_MEGABYTES_MAX,
        settings: { maxHeaderListSize: limits.HEADER_BYTES_MAX },
      },
    );
    const options = { baseUrl: this.url, sessionManager: session, readMaxBytes: limits.RESPONSE_BYTES_MAX };
    const abort = (reason?: Error) => {
      isAborted = true;
      session.abort(reason);
      socket?.destroy();
    };
    return { session, abort, transport: createGrpcTransport({ ...options, acceptCompression: [] }), calls: 0 };
  }
}

/** Sets the authority of each request. Node.js would drop the brackets of an IPv6 address, which makes it invalid. */
class SessionManager extends Http2SessionManager {
  readonly #host = new URL(this.authority).host;

  override request(method: string, path: string, headers: OutgoingHttpHeaders, options: ClientSessionRequestOptions) {
    return super.request(method, path, { ...headers, ":authority": this.#host }, options);
  }
}

function connectFailure(error: unknown): AttemptFailed {
  const reason = error instanceof Error ? error.message.replace(/^\[\w+\] /, "") : "the connection was closed";
  const code = nodeCode(error);
  if (code === "ERR_SSL_WRONG_VERSION_NUMBER") return new AttemptFailed("the replica does not use TLS", false, true);
  // Node.js names its errors for certificates after OpenSSL's.
  return new AttemptFailed(reason, false, /CERT|UNABLE_TO_VERIFY_LEAF_SIGNATURE|INVALID_PURPOSE/.test(code));
}
