/** Classifies a gRPC error as a refusal, or as a failed attempt that another replica may complete. */

import { constants } from "node:http2";
import { fromBinary } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import { DurationSchema, durationMs } from "@bufbuild/protobuf/wkt";
import { Code, ConnectError } from "@connectrpc/connect";
import { RefusedError } from "./errors.js";

const { NGHTTP2_INADEQUATE_SECURITY } = constants;
/** The codes that say nothing about the outcome of a call. */
const AMBIGUOUS = [Code.Unavailable, Code.DeadlineExceeded, Code.Canceled, Code.Aborted];
/** Without stint's error details, these codes come from the transport or a proxy. */
const TRANSPORT = [Code.Unknown, Code.Internal, Code.DataLoss];

export class AttemptFailed extends Error {
  constructor(
    message: string,
    readonly mayHaveApplied = false,
    /** Whether the replica will fail in the same way until the configuration changes. */
    readonly isPermanent = false,
  ) {
    super(message);
  }
}

export function classify(cause: unknown): RefusedError | AttemptFailed {
  if (cause instanceof AttemptFailed) return cause;
  const error = ConnectError.from(cause);
  const status = Code[error.code].replace(/\B[A-Z]/g, "_$&").toUpperCase();
  const unsupported = "the replica does not support this call: upgrade the cluster";
  const message = error.rawMessage || (error.code === Code.Unimplemented ? unsupported : status);
  const detailOf = (type: string) =>
    error.details.flatMap((each) => ("type" in each && each.type === type ? [each.value] : []))[0];
  const info = detailOf("google.rpc.ErrorInfo");
  const reason = text(info, 1);
  const detail = Object.fromEntries(fields(info, 3).map((entry) => [text(entry, 1), text(entry, 2)]));
  if (reason === "NO_LEADER") return new AttemptFailed(message, detail.outcome === "unknown");
  // Connect reports a broken connection with various codes, but only a replica's response has this header.
  const isResponse = error.metadata.has("grpc-status");
  if (!isResponse && error.code === Code.ResourceExhausted) return new RefusedError("TOO_LARGE", message);
  if (isTlsRequired(error))
    return new AttemptFailed("the replica accepts only TLS: give a CA certificate", false, true);
  if (!isResponse || AMBIGUOUS.includes(error.code) || (!reason && TRANSPORT.includes(error.code))) {
    return new AttemptFailed(message, true);
  }
  const [delay] = fields(detailOf("google.rpc.RetryInfo"), 1);
  const code = reason || ([Code.ResourceExhausted, Code.OutOfRange].includes(error.code) ? "TOO_LARGE" : status);
  return new RefusedError(code, message, detail, delay && durationMs(fromBinary(DurationSchema, delay)));
}

/** Returns the code of the Node.js error that has caused a ConnectError, or an empty string. */
export function nodeCode(error: unknown): string {
  const cause = error instanceof ConnectError ? error.cause : error;
  return cause instanceof Error && "code" in cause ? String(cause.code) : "";
}

/** Detects the HTTP/2 error with which a TLS port answers plain text. Node.js has its number only in the message. */
function isTlsRequired(error: ConnectError): boolean {
  return nodeCode(error) === "ERR_HTTP2_SESSION_ERROR" && error.rawMessage.endsWith(` ${NGHTTP2_INADEQUATE_SECURITY}`);
}

/** Returns the values of a string or message field. Two small messages do not justify a dependency on google.rpc. */
function fields(message: Uint8Array | undefined, wanted: number): Uint8Array[] {
  const reader = new BinaryReader(message ?? new Uint8Array());
  const values = [];
  while (reader.pos < reader.len) {
    const [number, type] = reader.tag();
    if (number === wanted && type === WireType.LengthDelimited) values.push(reader.bytes());
    else reader.skip(type);
  }
  return values;
}

function text(message: Uint8Array | undefined, wanted: number): string {
  return new TextDecoder().decode(fields(message, wanted)[0]);
}
