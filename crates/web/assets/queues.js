// The page of the queues: how much work each action has, how fast it moves, and what limits it.

import { act, confirm, fill, h, header, keyed, region } from "./dom.js";
import { get, may, post, query } from "./api.js";
import { emptyIn, unresolvedJobs } from "./backlog.js";
import { counted, number, time } from "./format.js";
import { held, showContinuingSteps } from "./maintenance.js";
import { ago } from "./time.js";
import { LOOK_MS, follow } from "./watch.js";

/** @import { Queue } from "./backlog.js" */

const ROWS_MAX = 200;
const COLUMNS = ["Action", "Waiting", "Running", "Failed", "Scheduled", "Oldest", "In / min", "Out / min", "Empty in", "Limited by"];

const rows = h("tbody");
const summary = h("p.faint");
const rest = h("p.faint");
const search = h("input", { type: "search", name: "text", value: new URLSearchParams(location.search).get("text") ?? "", autocomplete: "off", "data-search": "", oninput: draw });
/** @type {Queue[]} */
let queues = [];

fill(document.getElementById("main"), h("div.title", h("h1", "Queues"), summary),
  h("form.filters", { role: "search", "aria-label": "Filter the queues", action: "/queues" }, h("label.field", h("span", "Action"), search)),
  region("div.scroll", "Queues", h("table.queues", h("thead", h("tr", COLUMNS.map(header), header(h("span.aside", "Operations")))), rows)), rest);

function draw() {
  // Sorting by the counts themselves would move a row from under the pointer.
  const rank = (/** @type {Queue} */ it) => (it.due || it.unresolved || it.paused || it.maintenance || it.running || it.completionsPerMinute ? 0 : 1);
  const matching = queues.filter((it) => it.action.toLowerCase().includes(search.value.trim().toLowerCase())).sort((a, b) => rank(a) - rank(b));
  const sum = (/** @type {"due" | "running" | "unresolved"} */ name) => number(matching.reduce((all, it) => all + it[name], 0));
  fill(summary, `${sum("due")} waiting, ${sum("running")} running, ${sum("unresolved")} failed and unresolved`);
  keyed(rows, matching.slice(0, ROWS_MAX), (/** @type {Queue} */ it) => it.action, row);
  fill(rest, matching.length === 0 && "No queue matches.", matching.length > ROWS_MAX && `Not shown: ${counted(matching.length - ROWS_MAX, "queue")}.`);
}

/** @param {Queue} queue */
function row(queue) {
  const { action } = queue;
  /** @type {(name: string, count: number, href: string) => unknown} */
  const jobs = (name, count, href) => count > 0 && h("a", { href, "data-name": name }, number(count));
  const figures = [
    jobs("waiting", queue.due, `/jobs${query({ action, status: "waiting", due: true })}`),
    jobs("running", queue.running, `/jobs${query({ action, status: "running,cancel_request" })}`),
    jobs("failed", queue.unresolved, unresolvedJobs(queue)),
    queue.scheduled && number(queue.scheduled),
    queue.oldestDue && ago(queue.oldestDue),
    queue.arrivalsPerMinute && number(queue.arrivalsPerMinute),
    queue.completionsPerMinute && number(queue.completionsPerMinute),
    queue.due && emptyIn(queue),
  ];
  return h("tr", h("td", h("a", { href: `/actions/${encodeURIComponent(action)}`, "data-name": "open" }, h("b", action))),
    figures.map((it, place) => (it ? h("td.num", { "data-label": COLUMNS[place + 1] }, it) : h("td.num.faint.wide-only", "–"))),
    h("td", limit(queue)), h("td.acts", pauseButton(queue)));
}

/** @param {Queue} queue */
function limit(queue) {
  if (!queue.paused) return held(queue.maintenance) ?? queue.limitedBy;
  return [h("span.pill.warn", "paused"), h("span.why", "since ", time(queue.pausedAt), queue.pausedBy && ` by ${queue.pausedBy}`, queue.pauseReason && `: ${queue.pauseReason}`), held(queue.maintenance)];
}

/** @param {Queue} queue */
function pauseButton(queue) {
  const verb = queue.paused ? "Resume" : "Pause";
  const label = `${verb} the queue of ${queue.action}`;
  const path = `/queues/${encodeURIComponent(queue.action)}`;
  return may(`${verb}Queue`, queue) && act(verb, { kind: "small", "aria-label": label, "data-name": "do" }, async () => {
    const reason = h("input", { name: "reason", maxlength: 256, autocomplete: "off" });
    const fields = [h("p", "No job of this action starts until the queue is resumed. Running jobs continue."), h("label.field", h("span", "Reason (visible to others)"), reason)];
    if (queue.paused) await post(`${path}/resume`);
    else if (await confirm(label, fields, verb, "primary")) showContinuingSteps(await post(`${path}/pause`, { reason: reason.value.trim() }));
    refresh();
  });
}

const refresh = follow(["jobs", "workers", "queues"], async () => {
  ({ queues } = await get("/queues"));
  draw();
}, LOOK_MS);
