// The time of an output line.

import { h } from "./dom.js";
import { offset } from "./zone.js";

/**
 * Returns the time at which the cluster received a line, in the chosen zone. Output from earlier releases has none.
 * @param {{at?: string}} line
 */
export function lineTime({ at }) {
  if (!at) return h("span.at", "no time ");
  const ms = Date.parse(at);
  return h("time.at", { datetime: at }, new Date(ms - offset(ms)).toISOString().replace(/[TZ]/g, " "));
}
