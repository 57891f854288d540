/** Records the types that JSON loses, in a tree of the value's shape. The format is in docs/reference/values.md. */

import { toJson } from "./options.js";

interface Tree {
  type?: string;
  items?: Tree[];
  at?: number[];
  fields?: Record<string, Tree>;
  rest?: Tree;
}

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

/** Encodes a value. With `isTyped`, dates and bytes keep their types. */
export function encode(what: string, value: unknown, version: number | undefined, isTyped = true): Encoded {
  const tree = isTyped ? describe(value) : undefined;
  const text = toJson(what, tree ? withBase64(value, tree) : value);
  // Plain JSON makes no claim, so that a Python step may read a string as a date, or an object as a model.
  return { [ENCODED]: true, text, encoding: JSON.stringify({ ...(tree ?? { type: "any" }), version }) };
}

/** Returns the version that an encoding names, if any. */
export function versionOf(encoding: string): number | undefined {
  return encoding ? JSON.parse(encoding).version : undefined;
}

/** Decodes a text. Only dates and bytes are restored; the other types of Python stay as they are in JSON. */
export function decode(text: string, encoding: string, isTyped = true): unknown {
  const tree: Tree & { text?: boolean } = encoding ? JSON.parse(encoding) : {};
  const data = tree.text ? text : text ? JSON.parse(text) : undefined;
  return isTyped ? restore(data, tree) : data;
}

/** Returns the tree of a value, or `undefined` if JSON holds it exactly. */
function describe(value: unknown, parents: unknown[] = []): Tree | undefined {
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? undefined : { type: "datetime" };
  if (value instanceof Uint8Array) return { type: "base64" };
  // `toJson` reports a cycle.
  if (typeof value !== "object" || value === null || "toJSON" in value || parents.includes(value)) return undefined;
  const inner = [...parents, value];
  if (Array.isArray(value)) {
    const texts = Array.from(value, (each) => JSON.stringify(describe(each, inner) ?? {}));
    const distinct = new Map([...new Set(texts)].map((text, index) => [text, index]));
    if (texts.every((text) => text === "{}")) return undefined;
    const at = distinct.size > 1 ? texts.map((text) => distinct.get(text) ?? 0) : undefined;
    return { items: Array.from(distinct.keys(), (text) => JSON.parse(text)), at };
  }
  const fields = Object.entries(value).flatMap(([key, each]) => {
    const tree = describe(each, inner);
    return tree ? [[key, tree] as const] : [];
  });
  return fields.length > 0 ? { fields: Object.fromEntries(fields) } : undefined;
}

function withBase64(value: unknown, tree: Tree): unknown {
  return value instanceof Uint8Array ? Buffer.from(value).toString("base64") : mapParts(value, tree, withBase64);
}

function restore(data: unknown, tree: Tree): unknown {
  if (typeof data !== "string") return mapParts(data, tree, restore);
  // A time without an offset is no instant.
  if (tree.type === "datetime" && /(Z|[+-]\d\d:\d\d)$/.test(data)) return new Date(data);
  if (tree.type === "base64" || tree.type === "bytes")
    return Buffer.from(data, tree.type === "bytes" ? "utf8" : "base64");
  return data;
}

function mapParts(value: unknown, tree: Tree, convert: (part: unknown, tree: Tree) => unknown): unknown {
  const { items, at, fields, rest } = tree;
  if (Array.isArray(value))
    return items ? value.map((each, index) => convert(each, items[at?.[index] ?? 0] ?? {})) : value;
  if (typeof value !== "object" || value === null || !(fields || rest)) return value;
  const treeOf = (key: string): Tree => (fields && Object.hasOwn(fields, key) ? fields[key] : rest) ?? {};
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, convert(each, treeOf(key))]));
}
