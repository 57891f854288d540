/** Resolves addresses and credentials from a client's options, the environment, or a saved context. */

import { existsSync, readFileSync } from "node:fs";
import { dirname, isAbsolute, join, resolve } from "node:path";
import { createSecureContext, type SecureContext } from "node:tls";
import { parse, TomlError } from "smol-toml";
import { currentJob } from "./current-job.js";
import { ConfigurationError } from "./errors.js";
import { TIMEOUT_MS } from "./limits.js";
import { refuseUnknown } from "./options.js";

/** A local replica, and those of `stint dev`. */
const DEFAULT_ADDRESSES = "127.0.0.1:7400,127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403";

/** The CA certificates of Debian, Fedora, SUSE, and Alpine or macOS. */
const SYSTEM_BUNDLES = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
];

export interface ClientOptions {
  /** The replicas, as `HOST:PORT` or URLs. Defaults to `STINT_ADDRESS`, then to the current context of `stint login`. */
  addresses?: string | readonly string[];
  /** A context that `stint login` has saved. It takes precedence over the environment variables. */
  context?: string;
  /** The API token. Defaults to `STINT_TOKEN`. */
  token?: string;
  /** The CA certificate file for replicas. Setting it enables TLS. Defaults to `STINT_CA`, then to the system's CAs. */
  ca?: string;
  /** The name to expect in certificates. Defaults to the host of each address. */
  serverName?: string;
  /** The timeout of a call, including retries on other replicas. Defaults to 30 s. */
  timeoutMs?: number;
  /** Adds the caller's `traceparent` and `tracestate` to a submission, as OpenTelemetry's `propagation.inject` does. */
  injectTrace?: (carrier: Record<string, string>) => void;
}

export interface Settings {
  /** The replicas. Empty in a job that would need a saved context or the default addresses. */
  urls: string[];
  token: () => string;
  /** The parsed CA certificates. Parsing the system's blocks the event loop, so it must not be part of each connection. */
  secureContext: SecureContext | undefined;
  serverName: string | undefined;
  timeoutMs: number;
}

type Context = Pick<ClientOptions, "addresses" | "token" | "ca">;

export function resolveSettings(options: ClientOptions): Settings {
  refuseUnknown("client", options, ["addresses", "context", "token", "ca", "serverName", "timeoutMs", "injectTrace"]);
  const variable = (name: string) => (options.context ? undefined : process.env[name]?.trim() || undefined);
  const given = options.addresses ?? variable("STINT_ADDRESS");
  // An address alone means another cluster, which must not get the context's token.
  const needsContext = !!options.context || given === undefined;
  // The id is empty while an application is loaded.
  const isInJob = process.env.STINT_JOB_ID !== undefined;
  const saved = needsContext && !isInJob ? loadContext(options.context || variable("STINT_CONTEXT")) : {};
  const addresses = given ?? saved.addresses ?? DEFAULT_ADDRESSES;
  const caFile = options.ca ?? variable("STINT_CA") ?? saved.ca;
  const token = (options.token ?? variable("STINT_TOKEN") ?? saved.token ?? "").trim();
  const { serverName, timeoutMs = TIMEOUT_MS } = options;
  if (!/^[!-~]*$/.test(token)) throw new ConfigurationError("the token has characters that are invalid in a header");
  if (!(timeoutMs > 0)) throw new ConfigurationError(`timeoutMs must be greater than 0, got ${timeoutMs}`);
  const urls = (typeof addresses === "string" ? addresses.split(",") : addresses).map((text) => toUrl(text, !!caFile));
  if (urls.length === 0) throw new ConfigurationError("a client needs at least one address, such as 127.0.0.1:7400");
  const needsSystem = !caFile && urls.some((url) => url.startsWith("https:"));
  const ca = caFile ? readAuthority(caFile) : needsSystem ? systemAuthorities() : undefined;
  const secureContext = caFile || needsSystem ? createSecureContext({ ca }) : undefined;
  // A client can serve many jobs of a process, and each job has its own token. It depends on the asynchronous context.
  const usesJobToken = isInJob && options.token === undefined && !options.context;
  const currentToken = () => (usesJobToken && (currentJob.getStore()?.token() ?? variable("STINT_TOKEN"))) || token;
  // Only calls fail without replicas, because a module may create a client that its jobs never use.
  return { urls: isInJob && needsContext ? [] : urls, token: currentToken, secureContext, serverName, timeoutMs };
}

function toUrl(text: string, hasAuthority: boolean): string {
  const [, scheme, address, port, prefix] =
    /^(?:(https?):\/\/)?((?:[\w.-]+|\[[\da-f:.]+\])(?::(\d+))?)((?:\/[\w.~-]+)*)\/*$/i.exec(text.trim()) ?? [];
  if (!(scheme || (port && !prefix)) || Number(port) === 0 || !URL.canParse(`http://${address}`)) {
    throw new ConfigurationError(`"${text}" is not a valid address: use HOST:PORT, such as 127.0.0.1:7400, or a URL`);
  }
  return `${scheme?.toLowerCase() ?? (hasAuthority ? "https" : "http")}://${address}${prefix}`;
}

/** Reads the system's CAs, because Node.js has its own list, without a company's. That list remains the fallback. */
function systemAuthorities(): string | undefined {
  const bundle = process.env.SSL_CERT_FILE || SYSTEM_BUNDLES.find(existsSync);
  const extra = [process.env.NODE_EXTRA_CA_CERTS ?? ""].filter(existsSync);
  return bundle && [...new Set([bundle, ...extra])].map(readAuthority).join("\n");
}

function readAuthority(file: string): string {
  let data: Buffer;
  try {
    data = readFileSync(file);
  } catch (cause) {
    throw new ConfigurationError(`cannot read the CA certificate: ${(cause as Error).message}`, { cause });
  }
  // Windows tools write UTF-16 with a byte order mark.
  const text = new TextDecoder(data[0] === 0xff ? "utf-16le" : "utf-8").decode(data);
  if (!text.includes("-----BEGIN CERTIFICATE-----")) throw new ConfigurationError(`${file} has no PEM certificate`);
  return text;
}

/** Returns the named or the current context, or an empty one if there is no current context. */
function loadContext(name: string | undefined): Context {
  const bases = [process.env.XDG_CONFIG_HOME ?? "", join(process.env.HOME ?? "", ".config")];
  const file = bases.filter(isAbsolute).map((base) => join(base, "stint/contexts.toml"))[0];
  const { current, contexts } = file ? readContexts(file) : {};
  const wanted = name ?? current;
  if (!wanted) return {};
  const saved = contexts?.[wanted];
  if (!file || !Array.isArray(saved?.addresses)) {
    throw new ConfigurationError(
      `there is no context "${wanted}"; see \`stint context list\`, or add it with \`stint login\``,
    );
  }
  return { ...saved, ca: saved.ca && resolve(dirname(file), saved.ca) };
}

function readContexts(file: string): { current?: string; contexts?: Record<string, Context> } {
  try {
    return parse(readFileSync(file, "utf8"));
  } catch (error) {
    // Another user's file counts as missing, which is common after `su`.
    if (["ENOENT", "ENOTDIR", "EACCES"].includes((error as NodeJS.ErrnoException).code ?? "")) return {};
    // The parser's own message could quote a token.
    const problem = error instanceof TomlError ? `line ${error.line} is invalid` : (error as Error).message;
    throw new ConfigurationError(`${file}: ${problem}; fix the file, or remove it and run \`stint login\``);
  }
}
