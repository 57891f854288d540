// Shows the edits of an action with the chart of its runs, so that a change in its results can be traced to one.

import { h, s } from "./dom.js";
import { clock } from "./format.js";

/** @typedef {{set: string, number: number, at: string, user: string, summary: string, rollbackOf?: number}} Revision */

const LISTED_MAX = 3;
// The least distance between two labels, in pixels.
const LABEL_WIDTH = 30;

/**
 * Draws a line at each revision within a chart's range.
 * @param {Revision[]} revisions Newest first.
 * @param {{from: number, until: number, x: (at: number) => number, top: number, bottom: number}} area
 */
export function revisionLines(revisions, { from, until, x, top, bottom }) {
  let labeled = Infinity;
  return revisions.flatMap((revision) => {
    const at = Date.parse(revision.at);
    if (at < from || at > until) return [];
    const hasLabel = labeled - x(at) >= LABEL_WIDTH;
    if (hasLabel) labeled = x(at);
    return s("g.revision", s("line", { x1: x(at), x2: x(at), y1: top, y2: bottom }),
      hasLabel && s("text", { x: x(at) - 4, y: top + 12, "text-anchor": "end" }, `r${revision.number}`));
  });
}

/** @param {Revision} revision */
export const revisionNote = ({ set, number, at, user, summary, rollbackOf }) =>
  [h("b", `r${number}`), ` of ${set}, ${clock(at)}${user ? ` by ${user}` : ""}${rollbackOf ? `, rollback to r${rollbackOf}` : ""}: ${summary}`];

/** @param {Revision[]} revisions Newest first. */
export const revisionNotes = (revisions) => revisions.slice(0, LISTED_MAX).map((it) => h("div", revisionNote(it)));
