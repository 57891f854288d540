/** Pairs a value's JSON with its encoding, and reads such a pair. The format is in docs/reference/values.md. */

import { kindOf, type Tree, toJson, toTypedJson } from "./values.js";

/** A program can load both builds of this package, so a class would not do. */
const ENCODED = Symbol.for("stint.encoded");

/** The JSON of a value, and how to read it. */
export interface Encoded {
  readonly [ENCODED]: true;
  readonly text: string;
  readonly encoding: string;
}

export function isEncoded(value: unknown): value is Encoded {
  return ENCODED in Object(value);
}

/** Encodes a value, in which dates and bytes keep their types. */
export function encode(what: string, value: unknown, version: number | undefined): Encoded {
  const { text, tree } = toTypedJson(what, value);
  return encoded(text, version, tree);
}

/** Adds an encoding to a text. Plain JSON makes no claim, so a Python step may read a string as a date. */
export function encoded(text: string, version: number | undefined, tree: Tree = { type: "any" }): Encoded {
  return { [ENCODED]: true, text, encoding: JSON.stringify({ ...tree, version }) };
}

/** Returns the text of a parameter: a string unchanged, and anything else as JSON. */
export function parameterText(name: string, value: unknown): string {
  return typeof value === "string" ? value : isEncoded(value) ? value.text : toJson(`the parameter "${name}"`, value);
}

/** Returns the parameters that are not `undefined`. */
export function parameterEntries(parameters: object | undefined): [string, unknown][] {
  // The entries of a `Map` or of `URLSearchParams` are no properties.
  if (Object.prototype.toString.call(parameters ?? {}) !== "[object Object]") {
    throw new TypeError(`the parameters must be an object with a property for each, not ${kindOf(parameters)}`);
  }
  return Object.entries(parameters ?? {}).filter(([, value]) => value !== undefined);
}

/** Returns the version that an encoding names, if any. */
export function versionOf(encoding: string): number | undefined {
  return encoding ? JSON.parse(encoding).version : undefined;
}

/** Returns the oldest version that these encodings name, if any. */
export function oldestVersionOf(encodings: readonly string[]): number | undefined {
  const versions = encodings.flatMap((encoding) => versionOf(encoding) ?? []);
  return versions.length > 0 ? Math.min(...versions) : undefined;
}

/** Decodes a text. Only dates and bytes are restored; the other types of Python stay as they are in JSON. */
export function decode(text: string, encoding: string, isTyped = true): unknown {
  const tree: Tree & { text?: boolean } = encoding ? JSON.parse(encoding) : {};
  const data = tree.text ? text : text ? JSON.parse(text) : undefined;
  return isTyped ? restore(data, tree) : data;
}

function restore(data: unknown, tree: Tree): unknown {
  if (typeof data !== "string") return restoreParts(data, tree);
  // A time without an offset is no instant.
  if (tree.type === "datetime" && /(Z|[+-]\d\d:\d\d)$/.test(data)) return new Date(data);
  if (tree.type === "base64" && tree.typedArray) return Uint8Array.fromBase64(data);
  if (tree.type === "base64" || tree.type === "bytes")
    return Buffer.from(data, tree.type === "bytes" ? "utf8" : "base64");
  return data;
}

function restoreParts(value: unknown, tree: Tree): unknown {
  const { items, at, fields, rest } = tree;
  if (Array.isArray(value))
    return items ? value.map((each, index) => restore(each, items[at?.[index] ?? 0] ?? {})) : value;
  if (typeof value !== "object" || value === null || !(fields || rest)) return value;
  const treeOf = (key: string): Tree => (fields && Object.hasOwn(fields, key) ? fields[key] : rest) ?? {};
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, restore(each, treeOf(key))]));
}
