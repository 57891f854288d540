// The list of jobs: filtered, sorted, live; its state is in the address.

import { act, confirm, fill, h, header, keyed, region, toast } from "./dom.js";
import { get, may, me, post, query, remove } from "./api.js";
import { STATUS_NAMES, counted, ending, number, parameters, pill, short, span, statusName, time } from "./format.js";
import { exactName, namer } from "./names.js";
import { addUsualDurations, progressBar, runningTime } from "./progress.js";
import { ago } from "./time.js";
import { follow } from "./watch.js";
import { bulk } from "./bulk.js";
import { canDismiss, retryOnce } from "./retry.js";
import { submit } from "./submit.js";
import { parseField } from "./zone.js";

const BY_TIME = "scheduledAt";
const SIZES = [25, 50, 100, 250];
const ORDERS = [["", "newest first"], ["oldest", "oldest first"]];
const OVER = ["done", "error", "cancel", "worker_dead", "worker_shutdown", "deleted"];
const state = Object.fromEntries(new URLSearchParams(location.search));
const chosen = new Set();
let page = { jobs: [], next: undefined };
let behind = history.state?.behind ?? [];

// What the list asks for: everything of the address that is a filter.
export function filters() {
  const { action, tag, set, worker, status, text, since, until, parent, uses, cause, exitCode } = state;
  // A link to the jobs of a notifier's own action must show them.
  const withoutNotifications = !state.notifications && !action;
  const of = { action, tag, set, worker, status, text, parent, uses, cause, unresolved: Boolean(state.unresolved), since: instant(since), until: state.due ? [instant(until), new Date().toISOString()].sort()[0] : instant(until), withoutNotifications };
  return { ...Object.fromEntries(Object.entries(of).filter(([, value]) => value)), ...(exitCode && { exitCode: Number(exitCode) }) };
}

function instant(local) {
  const at = local && parseField(local);
  return at && !Number.isNaN(at.getTime()) ? at.toISOString() : undefined;
}

const isOver = (job) => Boolean(job.finishedAt);
const canCancel = (job) => may("CancelJob", job) && !isOver(job) && job.status !== "cancel_request";
const canRetry = (job) => may("RetryJob", job) && isOver(job) && !job.runID && !job.retriedByID && job.status !== "deleted" && job.status !== "done";

const main = document.getElementById("main");
const counts = h("ul.counts", { "aria-label": "Jobs by status" });
const rows = h("tbody");
const pages = h("div.pages");
const summary = h("p.faint", { role: "status", "aria-live": "polite" });
const chosenBar = h("div.chosen", { hidden: true });
const parentBar = h("p.chosen", { hidden: true });
const form = filterForm();
const head = h("tr");

// The time is sorted by the cluster, over all that there is; the others have no index, and sort the rows of
// the page that is shown.
const COLUMNS = [
  ["status", "Status", (job) => statusName(job.status)],
  ["action", "Action and parameters", (job) => `${job.action} ${parameters(job.parameters)}`],
  ["id", "Job", (job) => job.id, "id-cell"],
  [BY_TIME, "Scheduled", undefined, "when"],
  ["took", "Duration", (job) => took(job) ?? -1],
  ["workerID", "Worker", (job) => job.workerName, "wide-only"],
];

fill(main,
  h("div.title", h("h1", "Jobs"), counts,
    h("div.buttons",
      may("BulkJobs") && h("button", { type: "button", onclick: () => form.reportValidity() && bulk(filters()) }, "All matching jobs…"),
      may("SubmitJob") && h("button.primary", { type: "button", "data-key-press": "n", onclick: () => submit() }, "Submit a job"))),
  form, parentBar, chosenBar,
  region("div.scroll", "Job list",
    h("table.jobs", h("caption.aside", "Jobs that match the filters"), h("thead", head), rows)),
  h("div.under", summary, pages));
drawHead();

function filterForm() {
  const input = (name, label, props) => h("label.field", h("span", label), h("input", { name, value: state[name] ?? "", ...props }));
  const actions = h("datalist", { id: "actions" });
  get("/actions").then(({ actions: all }) => fill(actions, all.map((it) => h("option", { value: it.name })))).catch(() => {});
  const status = h("details.pick", h("summary", pickLabel()),
    h("fieldset", h("legend.aside", "Status"), STATUS_NAMES.filter((it) => it !== "deleted").map((name) =>
      h("label", h("input", { type: "checkbox", name: "status", value: name, checked: picked().includes(name) }), pill(name)))));
  const size = h("label.field", h("span", "Rows"), h("select", { name: "limit" },
    SIZES.map((it) => h("option", { value: it, selected: it === limit() }, it))));
  // Where it is narrow the column whose head has this choice is not there.
  const direction = h("label.field.narrow-only", h("span", "Order"), h("select", { name: "order" },
    ORDERS.map(([value, text]) => h("option", { value, selected: value === order() }, text))));
  const box = h("form.filters", { role: "search", "aria-label": "Filter the jobs" },
    h("label.field.grow", h("span", "Text in parameters"), h("input", { name: "text", type: "search", maxlength: 256, value: state.text ?? "", "data-search": "" })),
    input("action", "Action", { list: "actions", autocomplete: "off" }), actions, 
    input("tag", "Tag", { size: 7 }), input("set", "Set", { size: 7 }),
    input("uses", "Uses", { size: 7 }), input("cause", "Cause", { size: 12, maxlength: 256 }), input("exitCode", "Exit code", { type: "number", min: 0, max: 255 }),
    input("worker", "Worker", { size: 13, autocomplete: "off", spellcheck: "false" }),
    h("div.field", h("span", { "aria-hidden": "true" }, "Status"), status),
    input("since", "Scheduled since", { type: "datetime-local", step: 1 }),
    input("until", "until", { type: "datetime-local", step: 1 }), size, direction,
    h("label.check", h("input", { type: "checkbox", name: "due", checked: Boolean(state.due) }), "Not for later"),
    h("label.check", h("input", { type: "checkbox", name: "unresolved", checked: Boolean(state.unresolved) }), "Unresolved"),
    h("label.check", h("input", { type: "checkbox", name: "notifications", checked: Boolean(state.notifications) }), "Notification jobs"),
    h("button.quiet", { type: "button", onclick: clear }, "Clear"));
  // On a phone, the other filters would push the list off the first screen.
  const toggle = h("button.narrow-only", { type: "button", "data-name": "filters", "aria-expanded": "false", onclick: () => { toggle.ariaExpanded = toggle.ariaExpanded === "false"; } }, "Filters");
  box.firstChild.after(toggle);
  const apply = () => {
    // A date without a time of day has no value: the list would have more jobs than are meant.
    if (!box.reportValidity()) return;
    const data = new FormData(box);
    for (const name of ["text", "action", "tag", "set", "uses", "cause", "exitCode", "worker", "since", "until"]) state[name] = data.get(name).trim();
    state.status = data.getAll("status").join(",");
    state.notifications = data.get("notifications");
    state.unresolved = data.get("unresolved");
    state.due = data.get("due");
    state.limit = data.get("limit") === "50" ? "" : data.get("limit");
    // In an order of the page's own the cluster's would not be seen.
    if (data.get("order") !== order()) Object.assign(state, { order: data.get("order"), sort: "" });
    fill(status.querySelector("summary"), pickLabel());
    drawHead();
    turn();
  };
  let typing;
  box.addEventListener("submit", (event) => { event.preventDefault(); apply(); });
  box.addEventListener("change", apply);
  box.addEventListener("input", (event) => {
    if (event.target.type !== "search") return;
    clearTimeout(typing);
    typing = setTimeout(apply, 300);
  });
  addEventListener("click", (event) => { if (!status.contains(event.target)) status.open = false; });
  addEventListener("keydown", (event) => {
    if (event.key !== "Escape" || !status.open) return;
    status.open = false;
    status.querySelector("summary").focus();
  });
  return box;
}

function picked() {
  return (state.status ?? "").split(",").filter(Boolean);
}

function pickLabel() {
  const names = picked();
  return names.length === 0 ? "any" : names.length === 1 ? statusName(names[0]) : `${names.length} selected`;
}

function limit() {
  const asked = Number(state.limit);
  return SIZES.includes(asked) ? asked : 50;
}

function clear() {
  for (const name of ["text", "action", "tag", "set", "uses", "cause", "exitCode", "worker", "since", "until", "status", "parent", "notifications", "unresolved", "due"]) delete state[name];
  fillForm();
  turn();
}

// The form says what the address says.
function fillForm() {
  const values = { ...state, limit: limit(), order: order() };
  for (const input of form.elements) {
    if (input.type === "checkbox") input.checked = input.name === "status" ? picked().includes(input.value) : Boolean(state[input.name]);
    else if (input.name) input.value = values[input.name] ?? "";
  }
  fill(form.querySelector("summary"), pickLabel());
}

// Goes to another page of the list, the first one unless `after` says which, and notes it in the address.
function turn(after = "", kept = []) {
  behind = kept;
  state.after = after;
  chosen.clear();
  remember(after ? "push" : "replace");
  refresh();
}

function remember(how) {
  const values = Object.entries(state).filter(([, value]) => value);
  const text = new URLSearchParams(values).toString();
  history[`${how}State`]({ behind }, "", text ? `?${text}` : location.pathname);
}

addEventListener("popstate", (event) => {
  for (const name of Object.keys(state)) delete state[name];
  Object.assign(state, Object.fromEntries(new URLSearchParams(location.search)));
  behind = event.state?.behind ?? [];
  fillForm();
  drawHead();
  refresh();
});

function isOldestFirst() {
  return state.order === "oldest";
}

function order() {
  return isOldestFirst() ? "oldest" : "";
}

function drawHead() {
  const [sorted, isDown] = (state.sort ?? "").startsWith("-") ? [state.sort.slice(1), true] : [state.sort, false];
  const focus = (name) => head.querySelector(`[data-name="${name}"]`).focus();
  const cells = COLUMNS.map(([name, label, , kind]) => {
    const cell = (direction, title, sort) => h(`th${kind ? `.${kind}` : ""}`, { scope: "col", "aria-sort": direction },
      h("button.sort", { type: "button", onclick: sort, "data-name": name, title }, label));
    if (name === BY_TIME) {
      // In an order of the page's own the cluster's is not to be seen: then this goes back to it.
      const direction = sorted ? "none" : isOldestFirst() ? "ascending" : "descending";
      const turnRound = () => {
        if (sorted) state.sort = "";
        else state.order = isOldestFirst() ? "" : "oldest";
        fillForm();
        drawHead();
        turn();
        focus(name);
      };
      return cell(direction, "Sort all jobs, newest or oldest first", turnRound);
    }
    const direction = sorted === name ? (isDown ? "descending" : "ascending") : "none";
    const next = direction === "ascending" ? `-${name}` : direction === "none" ? name : "";
    const sort = () => { state.sort = next; remember("replace"); drawHead(); draw(); focus(name); };
    return cell(direction, "Sort the rows of this page only", sort);
  });
  const all = h("input", { type: "checkbox", "data-name": "all", "aria-label": "Select all jobs on this page", onchange: (event) => {
    for (const job of page.jobs) if (event.target.checked) chosen.add(job.id); else chosen.delete(job.id);
    draw();
  } });
  fill(head, may("CancelJob") && h("th.box-cell", { scope: "col" }, all), cells, header(h("span.aside", "Operations")));
}

function took(job) {
  const last = job.attempts.at(-1);
  if (!last) return undefined;
  return (last.endedAt ? Date.parse(last.endedAt) : Date.now()) - Date.parse(last.startedAt);
}

function tookCell(job) {
  const running = runningTime(job);
  if (running) return running;
  if (job.startedAt && job.finishedAt) return span(Date.parse(job.finishedAt) - Date.parse(job.startedAt));
  const last = job.attempts.at(-1);
  if (!last) return job.status === "waiting" ? ago(job.scheduledAt, Date.parse(job.scheduledAt) > Date.now() ? { before: "in " } : { before: "waiting " }) : h("span.faint", "–");
  return last.endedAt ? span(took(job)) : ago(last.startedAt);
}

function why(job) {
  if (job.waitReason) return h("span.why", job.waitReason);
  const last = job.attempts.at(-1);
  if (job.endReason === "expired") return h("span.why", job.errorLine ?? "expired before it started");
  if (last?.endedAt && job.status !== "done") return h("span.why", { title: last.reason }, `${ending(last)}${job.attempt > 1 ? `, attempt ${job.attempt}` : ""}${job.retriedByID ? ", retried" : job.dismissed ? ", dismissed" : ""}`);
  if (job.attempt > 1) return h("span.why", `attempt ${job.attempt}`);
  return null;
}

function row(job) {
  const label = `${job.action} ${job.shortID}`;
  const pick = h("input", { type: "checkbox", "aria-label": `Select job ${label}`, "data-name": "pick",
    onchange: (event) => { if (event.target.checked) chosen.add(job.id); else chosen.delete(job.id); drawChosen(); } });
  const words = parameters(job.parameters);
  return h("tr",
    may("CancelJob") && h("td.box-cell", pick),
    h("td", pill(job.status)),
    h("td.what", h("a", { href: `/jobs/${job.id}`, "data-name": "open" }, h("b", job.action)), " ", h("span.words", { title: words }, words), why(job), progressBar(job)),
    h("td.id-cell", h("code", { title: job.id }, job.shortID)),
    h("td.num.when", time(job.scheduledAt)),
    h("td.num.took", tookCell(job)),
    h("td.wide-only", job.workerID ? h("a.plain", { href: `/jobs?worker=${encodeURIComponent(exactName(job))}`, title: job.workerID }, job.workerName) : h("span.faint", "–")),
    h("td.acts",
      canCancel(job) && act("Cancel", { "aria-label": `Cancel ${label}`, kind: "small", "data-name": "cancel" }, () => post(`/jobs/${job.id}/cancel`)),
      canRetry(job) && act("Retry", { "aria-label": `Retry ${label}`, kind: "small", "data-name": "retry" }, () => retry(job))));
}

async function retry(job) {
  const created = await retryOnce(job);
  toast(`Retrying as job ${short(created.id)}.`);
}

async function load() {
  const { jobs, next, refusal } = await get("/jobs", { ...filters(), order: order(), after: state.after, limit: limit(), shortIDs: true }).catch((error) => {
    if (![400, 403, 404].includes(error.status)) throw error;
    return { jobs: [], refusal: error.message };
  });
  const name = namer(jobs);
  for (const job of jobs) job.workerName = name(job);
  await addUsualDurations(jobs);
  page = { jobs, next, refusal };
  draw();
  loadCounts().catch(() => {});
}

// How many there are of each status, of all that is kept; live ones by what they wait for.
async function loadCounts() {
  const now = new Date().toISOString();
  const [{ queues: all }, { jobs, notificationJobs }] = await Promise.all([get("/queues"), get("/statistics", { since: now })]);
  // Each count is the number of rows behind its link.
  const queues = all.filter((queue) => state.notifications || !queue.action.startsWith("notify "));
  for (const [status, amount] of Object.entries((state.notifications && notificationJobs) || {})) jobs[status] += amount;
  const sum = (name) => queues.reduce((all, queue) => all + queue[name], 0);
  const paused = queues.filter((queue) => queue.paused).length;
  const count = (label, amount, status) => h("li", h("a", { href: `/jobs${query({ status, notifications: state.notifications })}` }, h("b", number(amount)), ` ${label}`));
  const over = Object.entries(jobs ?? {}).filter(([status, amount]) => amount > 0 && OVER.includes(status));
  fill(counts, count(`waiting${sum("scheduled") ? ` (${number(sum("scheduled"))} for later)` : ""}`, jobs?.waiting ?? sum("due") + sum("scheduled"), "waiting"),
    count("running", jobs ? jobs.running + jobs.cancel_request : sum("running"), "running,cancel_request"),
    paused > 0 && h("li.warn", h("b", paused), " paused"),
    jobs && me.role && h("li.faint", over.length > 0 ? "history:" : "no history"),
    over.map(([status, amount]) => count(statusName(status), amount, status)));
}

function draw() {
  const [, label, of] = COLUMNS.find(([name]) => name === (state.sort ?? "").replace("-", "")) ?? [];
  const sign = (state.sort ?? "").startsWith("-") ? -1 : 1;
  const jobs = of ? [...page.jobs].sort((a, b) => (of(a) < of(b) ? -sign : of(a) > of(b) ? sign : 0)) : page.jobs;
  keyed(rows, jobs, (job) => job.id, row);
  // Boxes are ticked by people as well: what a row was drawn from does not say how its box is now.
  for (const it of rows.children) {
    const box = it.querySelector('[data-name="pick"]');
    if (box) box.checked = chosen.has(it.dataset.key);
  }
  const used = Object.keys(filters()).filter((it) => it !== "withoutNotifications");
  const isFiltered = used.length > 0;
  const collapsed = used.filter((it) => it !== "text").length;
  fill(form.querySelector('[data-name="filters"]'), collapsed ? `Filters (${collapsed})` : "Filters");
  const none = page.refusal ? h("span.problem", page.refusal) : page.next ? "No matches on this page. There are more pages to search." : isFiltered ? "No job matches." : "No jobs yet.";
  fill(summary, jobs.length === 0 ? none : `${counted(jobs.length, "job")}${behind.length ? `, page ${behind.length + 1}` : ""}${page.next ? ", and more" : ""}${isOldestFirst() ? ", oldest first" : ""}${of ? `; only this page is sorted by ${label.toLowerCase()}` : ""}`);
  parentBar.hidden = !state.parent;
  if (state.parent) fill(parentBar, h("span", "Children of ", h("a", { href: `/jobs/${encodeURIComponent(state.parent)}` }, h("code", short(state.parent))), " only"), h("button.quiet", { type: "button", onclick: () => { state.parent = ""; turn(); } }, "All jobs"));
  fill(pages,
    h("button", { type: "button", disabled: !state.after, onclick: () => turn() }, isOldestFirst() ? "Oldest" : "Newest"),
    h("button", { type: "button", disabled: !behind.length, onclick: () => turn(behind.at(-1), behind.slice(0, -1)) }, isOldestFirst() ? "Older" : "Newer"),
    h("button", { type: "button", disabled: !page.next, onclick: () => turn(page.next, [...behind, state.after ?? ""]) }, isOldestFirst() ? "Newer" : "Older"));
  drawChosen();
}

function drawChosen() {
  const jobs = page.jobs.filter((job) => chosen.has(job.id));
  chosenBar.hidden = jobs.length === 0;
  const all = head.querySelector('[data-name="all"]');
  if (all) {
    all.checked = jobs.length > 0 && jobs.length === page.jobs.length;
    all.indeterminate = jobs.length > 0 && jobs.length < page.jobs.length;
  }
  const each = (name, operation, fits, work, verb) => {
    const fitting = jobs.filter(fits);
    return may(operation) && act(`${name} ${fitting.length}`, { disabled: fitting.length === 0, kind: name === "Delete" ? "danger" : "" }, async () => {
      if (!await confirm(`${name} ${counted(fitting.length, "job")}?`, verb, name, name === "Retry" ? "primary" : "danger")) return;
      let refused = 0;
      let reason = "";
      for (const job of fitting) await work(job).catch((error) => { refused += 1; reason = error.message; });
      chosen.clear();
      toast(`${counted(fitting.length - refused, "job")}: done${refused ? `; ${counted(refused, "was", "were")} refused (${reason})` : ""}.`, refused ? "bad" : "");
      refresh();
    });
  };
  fill(chosenBar, h("span", `${jobs.length} selected`),
    each("Cancel", "CancelJob", canCancel, (job) => post(`/jobs/${job.id}/cancel`), "Running jobs will be stopped."),
    each("Retry", "RetryJob", canRetry, retryOnce, "Each will run again as a new job."),
    each("Dismiss", "DismissJob", (job) => may("DismissJob", job) && canDismiss(job), (job) => post(`/jobs/${job.id}/dismiss`), "This work will not be done. The jobs stay in history."),
    each("Delete", "DeleteJob", (job) => may("DeleteJob", job), (job) => remove(`/jobs/${job.id}`), "The jobs, their other tries and their output will be permanently deleted."),
    h("button.quiet", { type: "button", onclick: () => { chosen.clear(); draw(); } }, "Clear selection"));
}

const refresh = follow(["jobs", "queues"], load);
