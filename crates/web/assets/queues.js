// The page of the queues: how much work each action has, how fast it moves, and what limits it.

import { act, confirm, fill, h, header, keyed, region } from "./dom.js";
import { get, may, post, query } from "./api.js";
import { emptyIn, unresolvedJobs } from "./backlog.js";
import { counted, number, time } from "./format.js";
import { held, showContinuingSteps } from "./maintenance.js";
import { changeMatching } from "./matching.js";
import { plain } from "./messages.js";
import { ago } from "./time.js";
import { LOOK_MS, follow } from "./watch.js";

/** @import { Queue } from "./backlog.js" */

const ROWS_MAX = 200;
const COLUMNS = ["Action", "Waiting", "Running", "Failed", "Later", "Oldest", "In / min", "Out / min", "Empty in", "Limited by"];

const rows = h("tbody");
const summary = h("p.faint");
const rest = h("p.faint");
const search = h("input", { type: "search", name: "text", value: new URLSearchParams(location.search).get("text") ?? "", autocomplete: "off", "data-search": "",
  "aria-label": "Search queues", placeholder: "Part of an action's name", oninput: draw });
const table = region("div.scroll", "Queues", h("table.queues", h("thead", h("tr", COLUMNS.map(header), header(h("span.aside", "Operations")))), rows));
const idleButton = h("button", { type: "button", hidden: true, onclick: () => { showsIdle = !showsIdle; draw(); } });
/** @type {Queue[]} */
let queues = [];
let showsIdle = false;

table.hidden = true;
fill(document.getElementById("main"), h("div.title", h("h1", "Queues"), summary), h("div.search", search), h("div.stack", table, rest, h("div", idleButton)));

/**
 * Orders the queues by urgency. Only backlogs go by their size, and in powers of two, so that rows seldom trade places.
 * @param {Queue} it
 */
function rank(it) {
  if (it.due > 0) return -1 - Math.floor(Math.log2(it.due));
  return [it.paused || it.maintenance, it.unresolved, it.running, it.scheduled, it.completionsPerMinute, true].findIndex(Boolean);
}

/** @param {Queue} it */
const isIdle = (it) => !(it.due || it.paused || it.maintenance || it.unresolved || it.running || it.completionsPerMinute || it.scheduled);

function draw() {
  const text = search.value.trim().toLowerCase();
  const matching = queues.filter((it) => it.action.toLowerCase().includes(text)).sort((a, b) => rank(a) - rank(b));
  const shown = text || showsIdle ? matching : matching.filter((it) => !isIdle(it));
  const sum = (/** @type {"due" | "running" | "unresolved"} */ name) => number(matching.reduce((all, it) => all + it[name], 0));
  fill(summary, `${sum("due")} waiting, ${sum("running")} running, ${sum("unresolved")} failed and unresolved`);
  keyed(rows, shown.slice(0, ROWS_MAX), (/** @type {Queue} */ it) => it.action, row);
  table.hidden = shown.length === 0;
  rest.hidden = shown.length > 0 && shown.length <= ROWS_MAX;
  fill(rest, shown.length ? `Not shown: ${counted(shown.length - ROWS_MAX, "queue")}.` : text ? "No queue matches." : "All queues are idle: no job is waiting or running.");
  const idle = matching.filter(isIdle).length;
  idleButton.hidden = Boolean(text) || idle === 0;
  fill(idleButton, `${showsIdle ? "Hide" : "Show"} ${counted(idle, "idle queue")}`);
}

/** @param {Queue} queue */
function row(queue) {
  const { action } = queue;
  /** @type {(name: string, count: number, href: string) => unknown} */
  const jobs = (name, count, href) => count > 0 && h("a", { href, "data-name": name }, number(count));
  const figures = [
    jobs("waiting", queue.due, `/jobs${query({ action, status: "waiting" })}`),
    jobs("running", queue.running, `/jobs${query({ action, status: "running,cancel_request" })}`),
    jobs("failed", queue.unresolved, unresolvedJobs(queue)),
    // These include the jobs that wait for others, although their own time has come.
    jobs("later", queue.scheduled, `/jobs${query({ action, status: "waiting", due: "any" })}`),
    queue.oldestDue && ago(queue.oldestDue),
    queue.arrivalsPerMinute && number(queue.arrivalsPerMinute),
    queue.completionsPerMinute && number(queue.completionsPerMinute),
    queue.due && emptyIn(queue),
  ];
  return h(queue.due ? "tr.backlog" : "tr", h("td", h("a", { href: `/actions/${encodeURIComponent(action)}`, "data-name": "open" }, h("b", action))),
    figures.map((it, place) => (it ? h("td.num", { "data-label": COLUMNS[place + 1] }, it) : h("td.num.faint.wide-only", "–"))),
    h("td", limit(queue)), h("td.acts", cancelButton(queue), pauseButton(queue)));
}

/** @param {Queue} queue */
function cancelButton(queue) {
  const { action } = queue;
  const title = `Cancel waiting jobs of ${action}`;
  return queue.due > 0 && may("BulkJobs", queue) && act("Cancel waiting", { kind: "small.danger", "aria-label": title, "data-name": "cancel" },
    () => changeMatching({ action, status: "waiting", due: true }, { title, only: "cancel" }));
}

/** @param {Queue} queue */
function limit(queue) {
  if (!queue.paused) return held(queue.maintenance) ?? plain(queue.limitedBy);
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
