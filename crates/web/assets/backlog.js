// Describes the backlog of a queue, for the page of the queues and that of an action.

import { h, header, keyed, region } from "./dom.js";
import { get, query } from "./api.js";
import { counted, number, span } from "./format.js";
import { plain } from "./messages.js";
import { ago } from "./time.js";
import { LOOK_MS, follow } from "./watch.js";

/**
 * @typedef {{action: string, due: number, running: number, scheduled: number, unresolved: number, oldestDue?: string,
 *   arrivalsPerMinute: number, completionsPerMinute: number, limitedBy?: string, emptyInSeconds?: number,
 *   paused: boolean, pausedAt?: string, pausedBy?: string, pauseReason?: string, maintenance?: import("./maintenance.js").Hold,
 *   keys?: {key: string, due: number, running: number, limitedBy: string}[]}} Queue
 */

// A job that has waited less is about to start, and the notice would only flicker.
const NOTICE_AFTER_MS = 2000;
// The rates of a younger backlog are mostly those of the burst that has filled it.
const MEASURED_AFTER_MS = 60000;

/**
 * Says when a backlog will be gone. It calls one "not shrinking" only if that is known.
 * @param {Queue} queue
 */
export function emptyIn({ emptyInSeconds, paused, maintenance, running, oldestDue = "", arrivalsPerMinute, completionsPerMinute }) {
  if (emptyInSeconds !== undefined) return span(emptyInSeconds * 1000);
  const age = Date.now() - Date.parse(oldestDue);
  const isStopped = paused || maintenance || (running === 0 && completionsPerMinute === 0 && age >= NOTICE_AFTER_MS);
  const isOutpaced = age >= MEASURED_AFTER_MS && completionsPerMinute > 0 && arrivalsPerMinute >= completionsPerMinute;
  return isStopped || isOutpaced ? "not shrinking" : "no estimate yet";
}

/** @param {Queue} queue */
export const unresolvedJobs = ({ action }) => `/jobs${query({ action, unresolved: true })}`;

/**
 * Returns a notice about an action's waiting and unresolved jobs, which its statistics do not show.
 * @param {string} action
 */
export function backlogNotice(action) {
  const element = h("section.card", { "aria-label": "Backlog", hidden: true });
  /** @param {Queue} it */
  const isWaiting = (it) => Date.now() - Date.parse(it.oldestDue ?? "") >= NOTICE_AFTER_MS;
  /** @param {Queue} it */
  const draw = (it) => h("div",
    it.due > 0 && h("p", h("a", { href: `/queues${query({ text: action })}`, "data-name": "queue" }, h("b", counted(it.due, "job is waiting", "jobs are waiting"))),
      ", the oldest for ", ago(it.oldestDue), `: ${plain(it.limitedBy)}`, it.emptyInSeconds === undefined ? ` (${emptyIn(it)}).` : `. The queue will be empty in about ${emptyIn(it)}.`),
    it.keys && region("div.scroll", "Largest backlogs by key", h("table.backlogs",
      h("thead", h("tr", ["Key", "Waiting", "Running", "Limited by"].map(header))),
      h("tbody", it.keys.map(({ key, due, running, limitedBy }) =>
        h("tr", h("td", key || h("i.faint", "empty")), h("td.num", number(due)), h("td.num", number(running)),
          h("td", plain(limitedBy.replace(`key ${JSON.stringify(key)}`, "key")))))))),
    it.unresolved > 0 && h("p", h("a", { href: unresolvedJobs(it), "data-name": "unresolved" }, h("b", counted(it.unresolved, "failed job is unresolved", "failed jobs are unresolved")))));
  follow(["jobs", "queues"], async () => {
    /** @type {Queue[]} */
    const all = (await get("/queues", { action })).queues;
    const shown = all.filter((it) => it.action === action && (isWaiting(it) || it.unresolved > 0));
    element.hidden = shown.length === 0;
    keyed(element, shown, () => action, draw);
  }, LOOK_MS);
  return element;
}
