/** Lets thousands of calls watch one signal. Adding a listener to a signal takes time for each that it already has. */

const watchers = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls `callback` when the signal is aborted, until the returned function is called. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): (() => void) | undefined {
  if (!signal) return undefined;
  const all = watchers.getOrInsertComputed(signal, () => new Set());
  if (all.size === 0) signal.addEventListener("abort", notify);
  all.add(callback);
  return () => {
    if (all.delete(callback) && all.size === 0) signal.removeEventListener("abort", notify);
  };
}

function notify(this: AbortSignal): void {
  for (const callback of watchers.get(this) ?? []) callback();
}
