/**
 * One gRPC call on an HTTP/2 stream, as bytes.
 *
 * Connect's transport costs a short call more CPU time than the whole cluster spends on its job. So Connect only keeps
 * the sessions and reads the errors.
 */

import { type ClientHttp2Stream, constants, type Http2Session, type IncomingHttpHeaders } from "node:http2";
import { Code, ConnectError } from "@connectrpc/connect";
import { validateResponse, validateTrailer } from "@connectrpc/connect/protocol-grpc";
import { RESPONSE_BYTES_MAX, WINDOW_BYTES } from "./limits.js";

/** The compression flag and the length that precede a message. */
const PREFIX_BYTES = 5;
const widened = new WeakSet<Http2Session>();

/** One request, or a function that is called when the stream is open, and gets the function that sends one. */
export type Requests = Uint8Array | ((send: (request: Uint8Array) => void) => void);

export class Exchange {
  /** Whether the replica may have received the request. */
  isSent = false;
  headers: IncomingHttpHeaders = {};
  #stream: ClientHttp2Stream | undefined;
  #trailers: IncomingHttpHeaders = {};
  readonly #messages: Uint8Array[] = [];
  /** The start of the next message, its size, and the size at which it can be read. */
  #chunks: Buffer[] = [];
  #bytes = 0;
  #neededBytes = PREFIX_BYTES;
  #end: { error?: unknown } | undefined;
  #wake: (() => void) | undefined;

  /** Sends the request, unless the call has ended already. */
  start(stream: ClientHttp2Stream, requests: Requests, onData: () => void): void {
    this.#stream = stream.on("error", (error) => this.end(error));
    if (this.#end) {
      this.#cancel();
      return;
    }
    stream.on("response", (headers) => this.#onHeaders(headers));
    stream.on("data", (chunk: Buffer) => {
      onData();
      this.#onChunk(chunk);
    });
    stream.on("trailers", (trailers) => {
      this.#trailers = trailers;
    });
    stream.on("end", () => this.#onStatus());
    stream.on("close", () => this.#end ?? this.end(new Error(`the stream was reset with code ${stream.rstCode}`)));
    if (stream.session && !widened.has(stream.session)) {
      widened.add(stream.session);
      stream.session.setLocalWindowSize(WINDOW_BYTES);
    }
    this.isSent = true;
    if (typeof requests === "function") requests((request) => stream.writable && stream.write(frame(request)));
    else stream.end(frame(requests));
  }

  /** Returns the next message, or `undefined` after the last one. */
  async next(): Promise<Uint8Array | undefined> {
    while (this.#messages.length === 0 && !this.#end) {
      this.#stream?.resume();
      await new Promise<void>((wake) => {
        this.#wake = wake;
      });
    }
    if (this.#messages.length === 0 && this.#end?.error) throw this.#end.error;
    return this.#messages.shift();
  }

  /** Ends the call. `next` throws the error, if there is one, after the messages that have arrived. */
  end(error?: unknown): void {
    if (this.#end) return;
    this.#end = { error };
    this.#cancel();
    this.#wake?.();
  }

  #cancel(): void {
    const stream = this.#stream;
    if (!stream || (stream.readableEnded && stream.writableFinished)) return;
    stream.close(constants.NGHTTP2_CANCEL);
    stream.destroy();
  }

  #onHeaders(headers: IncomingHttpHeaders): void {
    this.headers = headers;
    const isGrpc = Number(headers[":status"]) === 200 && headers["content-type"]?.startsWith("application/grpc");
    if (!isGrpc || "grpc-status" in headers) this.#onStatus();
  }

  #onChunk(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    if (this.#bytes < this.#neededBytes) return;
    // A slow reader must hold up the replica.
    if (this.#messages.length > 0) this.#stream?.pause();
    let rest = this.#chunks.length > 1 ? Buffer.concat(this.#chunks) : chunk;
    for (;;) {
      this.#neededBytes = PREFIX_BYTES + (rest.length < PREFIX_BYTES ? 0 : rest.readUInt32BE(1));
      if (rest.length < this.#neededBytes) break;
      if (rest[0] !== 0) this.end(new Error("the response is compressed, which was not requested"));
      if (this.#end) return;
      this.#messages.push(rest.subarray(PREFIX_BYTES, this.#neededBytes));
      rest = rest.subarray(this.#neededBytes);
    }
    [this.#chunks, this.#bytes] = [rest.length > 0 ? [rest] : [], rest.length];
    if (this.#neededBytes > RESPONSE_BYTES_MAX) {
      this.end(new ConnectError(`the response has more than ${RESPONSE_BYTES_MAX} bytes`, Code.ResourceExhausted));
    }
    this.#wake?.();
  }

  #onStatus(): void {
    try {
      if (!this.#end && this.#trailers["grpc-status"] !== "0") checkStatus(this.headers, this.#trailers);
      this.end(this.#bytes > 0 ? new Error("the response ends within a message") : undefined);
    } catch (error) {
      this.end(error);
    }
  }
}

function frame(request: Uint8Array): Buffer {
  const framed = Buffer.allocUnsafe(PREFIX_BYTES + request.length);
  framed[0] = 0;
  framed.writeUInt32BE(request.length, 1);
  framed.set(request, PREFIX_BYTES);
  return framed;
}

/** Throws the error of a response, if it has one. */
function checkStatus(headers: IncomingHttpHeaders, trailers: IncomingHttpHeaders): void {
  if (!headers[":status"]) throw new Error("the stream was closed without a response");
  const convert = (all: IncomingHttpHeaders) =>
    new Headers(Object.entries(all).flatMap(([name, value]) => (name.startsWith(":") ? [] : [[name, `${value}`]])));
  const { headerError } = validateResponse(Number(headers[":status"]), convert(headers));
  if (headerError) throw headerError;
  validateTrailer(convert(trailers), convert(headers));
}
