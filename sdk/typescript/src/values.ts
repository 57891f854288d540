/**
 * Converts payloads, parameters and results to JSON, and refuses each value that is not known to arrive as it was passed.
 *
 * `JSON.stringify` turns most objects into `{}`, and Node.js keeps gaining classes. So this is a list of what is accepted.
 */

/** The types that JSON loses, in the shape of their value. The format is in docs/reference/values.md. */
export interface Tree {
  type?: string;
  /** Set for bytes that are a `Uint8Array`, and not a `Buffer`. */
  typedArray?: boolean;
  items?: Tree[];
  at?: number[];
  fields?: Record<string, Tree>;
  rest?: Tree;
}

/** A value that JSON holds exactly, and the tree that restores the original, if that is another one. */
interface Converted {
  data: unknown;
  tree?: Tree;
}

type Path = readonly (string | number)[];

/** Converts an instance of a class, or returns `undefined` to refuse it. */
type Rule = (value: object, path: Path) => Converted | undefined;

/** The number of members from which an object is a dictionary, whose tree must not grow with each key. */
const DICTIONARY_KEYS_MIN = 16;

/** Returns the JSON and the tree of a value for a reader of this package, which restores dates and bytes. */
export function toTypedJson(what: string, value: unknown): { text: string; tree?: Tree } {
  const { data, tree } = new Converter(what, restorable).convert(value);
  return { text: JSON.stringify(data), tree };
}

/** Returns the JSON of a value for any program. An instance must have a JSON form of its own, as a `Date` or `URL` does. */
export function toJson(what: string, value: unknown): string {
  return JSON.stringify(new Converter(what, ownForm).convert(value).data);
}

/** Returns the JSON of a value that `parse` will read, and checks that it restores each instance of a class. */
export function toParsedJson(what: string, value: unknown, parse: (text: string) => unknown): string {
  const instances: [Path, object][] = [];
  const converter: Converter = new Converter(what, (instance, path) => {
    instances.push([[...path], instance]);
    if (instance instanceof Uint8Array) return { data: instance };
    return ownForm(instance) ?? (tagOf(instance) === "Object" ? converter.convertFields(instance) : undefined);
  });
  const text = JSON.stringify(converter.convert(value).data);
  const parsed = parse(text);
  for (const [path, sent] of instances) {
    const arrived = path.reduce((parent, key) => Object(parent)[key], parsed);
    if (arrived instanceof sent.constructor && JSON.stringify(arrived) === JSON.stringify(sent)) continue;
    throw new TypeError(`${what} has ${kindOf(sent)}${at(path)}, which parse gets as JSON and does not restore`);
  }
  return text;
}

/** Returns whether a value is an object literal, also without a prototype or from another realm, as in Jest. */
export function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (tagOf(value) !== "Object") return false;
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null) return true;
  return Object.getPrototypeOf(prototype) === null && Object.keys(prototype).length === 0;
}

/** Names a value for an error, without its content. */
export function kindOf(value: unknown): string {
  if (value === undefined || value === null || (typeof value === "number" && !Number.isFinite(value)))
    return `${value}`;
  if (typeof value !== "object") return `a ${typeof value}`;
  if (tagOf(value) === "Date" && Number.isNaN(Number(value))) return "an invalid Date";
  return `an instance of ${value.constructor?.name || tagOf(value)}`;
}

class Converter {
  readonly #path: (string | number)[] = [];
  readonly #parents = new Set<object>();

  constructor(
    private readonly what: string,
    private readonly rule: Rule,
  ) {}

  convert(value: unknown): Converted {
    if (Object.is(value, -0)) return { data: JSON.rawJSON("-0") };
    if (value === null || typeof value === "string" || typeof value === "boolean" || Number.isFinite(value)) {
      return { data: value };
    }
    if (typeof value !== "object") throw this.#refusal(kindOf(value));
    if (this.#parents.has(value)) throw this.#refusal("a circular reference");
    this.#parents.add(value);
    const converted = this.#convertObject(value);
    this.#parents.delete(value);
    if (!converted) throw this.#refusal(kindOf(value));
    return converted;
  }

  /** Converts an object's members. One that is `undefined` is left out, and so reads the same. */
  convertFields(value: object): Converted {
    if (Object.getOwnPropertySymbols(value).some((key) => Object.prototype.propertyIsEnumerable.call(value, key))) {
      throw this.#refusal("an object with a symbol as a key");
    }
    const [data, parts, trees]: [Record<string, unknown>, Converted[], [string, Tree][]] = [{}, [], []];
    for (const [key, each] of Object.entries(value)) {
      if (each === undefined) continue;
      const part = this.#convertPart(key, each);
      // Assigning this key would replace the prototype.
      if (key === "__proto__") Object.defineProperty(data, key, { value: part.data, enumerable: true });
      else data[key] = part.data;
      parts.push(part);
      if (part.tree) trees.push([key, part.tree]);
    }
    if (!trees[0]) return { data };
    const isDictionary = parts.length >= DICTIONARY_KEYS_MIN && !treeOfItems(parts).at;
    return { data, tree: isDictionary ? { rest: trees[0][1] } : { fields: Object.fromEntries(trees) } };
  }

  #convertObject(value: object): Converted | undefined {
    if (isPlainObject(value) && !JSON.isRawJSON(value)) return this.convertFields(value);
    if (!(Array.isArray(value) && value.constructor.name === "Array")) return this.rule(value, this.#path);
    const parts = Array.from(value, (each, index) => this.#convertPart(index, each));
    if (Object.keys(value).length > value.length) throw this.#refusal("an array with named properties");
    const data = parts.map((part) => part.data);
    return parts.some((part) => part.tree) ? { data, tree: treeOfItems(parts) } : { data };
  }

  #convertPart(key: string | number, value: unknown): Converted {
    this.#path.push(key);
    const converted = this.convert(value);
    this.#path.pop();
    return converted;
  }

  #refusal(kind: string): TypeError {
    return new TypeError(`${this.what} has ${kind}${at(this.#path)}, which would not arrive as it is: use plain data`);
  }
}

function treeOfItems(parts: readonly Converted[]): Tree {
  const indexes = new Map<string, number>();
  const at = parts.map(({ tree = {} }) => indexes.getOrInsert(JSON.stringify(tree), indexes.size));
  return { items: Array.from(indexes.keys(), (text) => JSON.parse(text)), at: indexes.size > 1 ? at : undefined };
}

/** Accepts the classes that `decode` restores, but not their subclasses. */
function restorable(value: object): Converted | undefined {
  const [tag, name] = [tagOf(value), value.constructor?.name];
  if (tag === "Date" && name === "Date") {
    const data = (value as Date).toJSON();
    return data ? { data, tree: { type: "datetime" } } : undefined;
  }
  if (tag !== "Uint8Array" || !(name === "Uint8Array" || name === "Buffer")) return undefined;
  const tree = { type: "base64", typedArray: name === "Uint8Array" || undefined };
  return { data: (value as Uint8Array).toBase64(), tree };
}

function ownForm(value: object): Converted | undefined {
  if (JSON.isRawJSON(value)) return { data: value };
  const data = "toJSON" in value && typeof value.toJSON === "function" ? value.toJSON() : undefined;
  // An invalid date gives `null`.
  return data === undefined || data === null ? undefined : { data };
}

function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

function at(path: Path): string {
  return path.length > 0 ? ` at "${path.join(".")}"` : "";
}
