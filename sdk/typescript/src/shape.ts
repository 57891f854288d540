/** Checks a request against its schema. Protobuf checks scalars, but silently drops the unknown keys of a message. */

import { type DescField, type DescMessage, isMessage } from "@bufbuild/protobuf";
import { refuseUnknown } from "./options.js";
import { isPlainObject, kindOf } from "./values.js";

/** The keys that the values of each message may have. */
const knownKeys = new WeakMap<DescMessage, string[]>();

/** Throws a `TypeError` for any part of a request that would not be sent as it is. */
export function checkMessage(schema: DescMessage, value: unknown, path: string): void {
  if (!isPlainObject(value) || (isMessage(value) && !isMessage(value, schema))) {
    const hint = schema.name === "Timestamp" ? ", as from timestampFromDate" : "";
    throw new TypeError(`${path} must be a ${schema.name}${hint}, not ${Object(value).$typeName ?? kindOf(value)}`);
  }
  const known = knownKeys.getOrInsertComputed(schema, () => schema.members.map(({ localName }) => localName));
  const { $typeName, $unknown, ...given }: Record<string, unknown> = value;
  refuseUnknown(path, given, known);
  for (const field of schema.fields) {
    const part = given[field.localName];
    if (part !== undefined && part !== null) checkField(field, part, `${path}.${field.localName}`);
  }
}

function checkField(field: DescField, value: unknown, path: string): void {
  const isCollection = field.fieldKind === "list" || field.fieldKind === "map";
  if (isCollection && !(field.fieldKind === "list" ? Array.isArray(value) : isPlainObject(value))) {
    throw new TypeError(
      `${path} must be ${field.fieldKind === "list" ? "an array" : "a plain object"}, not ${kindOf(value)}`,
    );
  }
  if (!field.message) return;
  if (!isCollection) checkMessage(field.message, value, path);
  else for (const [key, each] of Object.entries(value as object)) checkMessage(field.message, each, `${path}.${key}`);
}
