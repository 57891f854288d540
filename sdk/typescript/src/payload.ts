/** Writes and reads the payload of one definition. Submissions, schedules and corrections all pass through here. */

import { decode, type Encoded, encode, encoded, parameterEntries, parameterText, versionOf } from "./encoding.js";
import { VERSION_MAX } from "./limits.js";
import { refuseUnknown } from "./options.js";
import type { JobParameters } from "./requests.js";
import { toParsedJson } from "./values.js";

/** Carries the version of a job that has no other parameter. */
const VERSION_PARAMETER = "stint_version";

export interface DefinitionOptions<Payload> {
  /** Validates the decoded JSON, before a submission and before the handler. It throws if that is invalid.
   * If it declares the parameter `version`, it also gets the payloads of older versions, and must convert them. */
  parse?: (payload: unknown, version: number) => Payload;
  /** Returns further parameters, such as one that the action's `concurrency_key` uses. */
  parameters?: (payload: Payload) => JobParameters;
  /** Raise it when the meaning of a payload changes. A job waits for code that reads its version. Default: 1. */
  version?: number;
}

export class PayloadFormat<Payload> {
  /** The version that this code writes. */
  readonly version: number;
  /** The oldest version that this code reads. A `parse` that cannot tell versions apart only validates. */
  readonly oldestVersion: number;

  constructor(
    readonly action: string,
    private readonly options: DefinitionOptions<Payload>,
  ) {
    refuseUnknown("definition", options, ["parse", "parameters", "version"]);
    const { version = 1, parse } = options;
    if (!(Number.isInteger(version) && version >= 1 && version <= VERSION_MAX)) {
      throw new RangeError(`the version of ${action} must be an integer from 1 to ${VERSION_MAX}, not ${version}`);
    }
    this.version = version;
    this.oldestVersion = parse && parse.length >= 2 ? 1 : version;
  }

  /** Returns the parameters of a job with this payload, each with its encoding. */
  write(payload: Payload): Record<string, Encoded> {
    const own = this.#encode(payload);
    const further = parameterEntries(this.options.parameters?.(payload)).filter(([name]) => name !== "payload");
    const entries = further.map(([name, value]) => [name, encoded(parameterText(name, value), this.version)]);
    if (!own && entries.length === 0) return { [VERSION_PARAMETER]: encoded(`${this.version}`, this.version) };
    return { ...Object.fromEntries(entries), ...(own && { payload: own }) };
  }

  /** Returns the payload that a parameter holds. One without a version counts as current. */
  read(text: string, encoding: string, version: number = versionOf(encoding) ?? this.version): Payload {
    const { parse } = this.options;
    if (!this.reads(version)) {
      const hint = version < this.version ? "; to convert it, add parse(payload, version)" : "";
      throw new TypeError(
        `the payload has version ${version}, but this code of ${this.action} has ${this.version}${hint}`,
      );
    }
    // `parse` takes plain JSON, and makes its own dates.
    return parse ? parse(decode(text, encoding, false), version) : (decode(text, encoding) as Payload);
  }

  reads(version: number): boolean {
    return version >= this.oldestVersion && version <= this.version;
  }

  #encode(payload: Payload): Encoded | undefined {
    const what = `the payload of ${this.action}`;
    if (payload === undefined) return void this.read("", "");
    if (!this.options.parse) return encode(what, payload, this.version);
    const text = toParsedJson(what, payload, (json) => this.read(json, ""));
    return encoded(text, this.version);
  }
}
