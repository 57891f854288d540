/** Checks and converts the values that JavaScript callers pass without the help of a type checker. */

/** Milliseconds, or a string such as `1h30m`. */
export type Duration = number | string;

/** The counterparts of BullMQ's options. */
const HINTS = new Map([
  ["attempts", "use retries, which does not count the first attempt"],
  ["backoff", "set backoff on the action"],
  ["jobId", "use idempotencyKey"],
  ["deduplication", "use uniqueKey, and uniqueReplace to debounce"],
  ["repeat", "declare a schedule"],
]);

/** Throws for an option that is not `known`, because the call would otherwise do something else than was asked. */
export function refuseUnknown(kind: string, options: object, known: readonly string[]): void {
  const name = Object.keys(options).find((each) => !known.includes(each));
  if (name === undefined) return;
  throw new TypeError(`unknown ${kind} option "${name}": ${HINTS.get(name) ?? `use ${known.join(", ")}`}`);
}

/** Returns a delay in the API's syntax. A negative number is a moment that has passed, so it means no delay. */
export function delayText(delay: Duration): string {
  const text = typeof delay === "number" ? `${Math.max(0, Math.ceil(delay))}ms` : delay;
  if (isDuration(text)) return text;
  throw new TypeError(`"${delay}" is not a valid delay: use a number of milliseconds, or a string such as "30s"`);
}

export function isDuration(text: string): boolean {
  return /^(0|((\d+(\.\d+)?|\.\d+)([nuµm]?s|[mhdw]))+)$/.test(text);
}
