// What an output line shows: its visible text, its colours, its time and the start of an attempt.

import { h } from "./dom.js";
import { lookAfter, pieces } from "./ansi.js";
import { offset } from "./zone.js";

/** @typedef {{data: string, source: string, at?: string, look?: object, attempt?: number, lower?: string}} Line */

/**
 * Returns the text that a search sees.
 * @param {Line} line
 */
export const searched = (line) => line.lower ??= pieces(line.data).map((it) => it.text).join("").toLowerCase();

/**
 * Returns a function that takes the lines in order, and notes in each its attempt and the colours that earlier lines left.
 * @param {{number: number, startedAt: string}[]} attempts
 */
export function lineReader(attempts) {
  const starts = attempts.map((it) => Date.parse(it.startedAt));
  const looks = new Map();
  /** @type {number | undefined} */
  let current;
  return (/** @type {Line} */ line) => {
    const at = attempts.length > 1 ? Date.parse(line.at ?? "") : NaN;
    line.attempt = attempts[starts.findLastIndex((start) => start < at)]?.number;
    if (line.attempt !== current) looks.clear();
    current = line.attempt;
    line.look = looks.get(line.source);
    looks.set(line.source, lookAfter(line.data, line.look));
  };
}

/**
 * Draws the text of a line, and marks the searched words, also where a colour changes within them.
 * @param {Line} line
 * @param {string} words In lower case.
 */
export function lineText(line, words) {
  /** @type {number[]} The offsets at which marks begin and end. */
  const edges = [];
  for (let at = words ? searched(line).indexOf(words) : -1; at >= 0; at = searched(line).indexOf(words, at + words.length)) edges.push(at, at + words.length);
  let [start, passed] = [0, 0];
  return pieces(line.data, line.look).map(({ text, classes, color, back }) => {
    const parts = [];
    for (let from = 0; from < text.length;) {
      while (edges[passed] <= start + from) passed += 1;
      const until = (edges[passed] ?? Infinity) - start;
      parts.push(passed % 2 ? h("mark", text.slice(from, until)) : text.slice(from, until));
      from = until;
    }
    start += text.length;
    const element = h("span", { class: classes || undefined }, parts);
    Object.assign(element.style, { color: color ?? "", backgroundColor: back ?? "" });
    return element;
  });
}

/**
 * Returns the time at which the cluster received a line, in the chosen zone. Output from earlier releases has none.
 * @param {{at?: string}} line
 */
export function lineTime({ at }) {
  if (!at) return h("span.at", "no time ");
  const ms = Date.parse(at);
  return h("time.at", { datetime: at }, new Date(ms - offset(ms)).toISOString().replace(/[TZ]/g, " "));
}
