// Workers: what they have, what they hold, what runs where.

import { act, confirm, dialog, fill, h, keyed, toast } from "./dom.js";
import { get, may, me, post, query } from "./api.js";
import { editCapacity } from "./capacity.js";
import { counted, number, parameters, short, time } from "./format.js";
import { plain } from "./messages.js";
import { exactName, named, namer } from "./names.js";
import { onSubmit } from "./once.js";
import { ago } from "./time.js";
import { timelineView } from "./timeline.js";
import { follow } from "./watch.js";

// Fills rows of two, three and four cards.
const PAGE = 24;
const RUNS_SHOWN = 12;
const LEASE_LOOK_MS = 3000;

const main = document.getElementById("main");
const cards = h("div.cards");
const timeline = timelineView();
const summary = h("p.faint", { role: "status" });
const refusals = h("div", { id: "refused" });
const mistake = h("p.problem", { role: "alert", hidden: true });
const pages = h("nav.buttons.under", { "aria-label": "Pages of workers" });
// The filter and the page are in the address, and the browser's history leads back.
const { where = "", status = "", id: only, after } = Object.fromEntries(new URLSearchParams(location.search));
const filters = h("form.filters", { role: "search", "aria-label": "Filter the workers", action: "/workers" },
  h("label.field.grow", h("span", "Labels"), h("input", { name: "where", type: "search", value: where, placeholder: "gpu && zone != us", spellcheck: "false", "data-search": "" })),
  h("label.field", h("span", "Status"), h("select", { name: "status" }, [["", "any"], ["running", "live"], ["dead", "dead"], ["shutdown", "stopped"]].map(([value, text]) => h("option", { value, selected: value === status }, text)))),
  h("button", "Filter"));

fill(main,
  h("div.title", h("h1", "Workers"), summary), refusals, filters, mistake, h("div.stack", timeline.element, cards), pages);

let seen;

async function loadPage() {
  try {
    return await get("/workers", { where: where.trim(), status, id: only, after, limit: PAGE });
  } catch (error) {
    if (error.status !== 400) throw error;
    if (mistake.hidden) fill(mistake, error.message).hidden = false;
    return { workers: [] };
  }
}

async function load() {
  const [page, { jobs }, { queues: all }] = await Promise.all([
    loadPage(), get("/jobs", { running: true, worker: only, limit: 200 }), get("/queues")]);
  seen = { page, jobs, all };
  draw(seen);
}

// Renewals are no events, since they come all the time; what runs and what waits does not change without.
async function lookAtLeases() {
  if (document.hidden || !seen) return;
  const page = await loadPage();
  seen = { ...seen, page };
  draw(seen);
}

function draw({ page: { workers, next, refused = [], total, live }, jobs, all }) {
  const ids = jobs.map((job) => job.id);
  const name = namer(workers.map(named));
  workers = workers.map((it) => ({ ...it, name: name(named(it)) })).sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  timeline.show(workers.map((it) => ({ id: it.id, name: it.name })));
  const isFiltered = where || status || only;
  const running = counted(all.reduce((sum, it) => sum + it.running, 0), "job running", "jobs running");
  fill(summary, total ? `${number(live)} of ${number(total)} live${isFiltered ? "" : `, ${running}`}`
    : isFiltered ? "No worker matches." : !me.role ? "No worker runs the jobs of your teams. An administrator of the cluster can add one." : ["No workers yet: ", h("code", "stint worker invite"), " adds one."]);
  keyed(refusals, [...new Set(refused)], String, (it) => h("p.warn", it));
  const links = [isFiltered && ["All workers", {}], after && ["First page", { where, status }], next && ["Next page", { where, status, after: next }]];
  keyed(pages, links.filter(Boolean), ([text]) => text, ([text, values]) => h("a", { href: `/workers${query(values)}` }, text));
  keyed(cards, workers.map((worker) => ({ ...worker, runs: jobs.filter((job) => job.workerID === worker.id).map(({ id, action, parameters: map, attempts, status }) => ({ id, shortID: short(id, ids), action, map, status, since: attempts.at(-1)?.startedAt })) })), (it) => it.id, card);
}

function card(worker) {
  const isLive = worker.status === "running";
  const names = [...new Set([...Object.keys(worker.capacityMap), ...Object.keys(worker.capacityInUse)])].sort();
  const actions = [...new Set([...worker.actions, ...worker.declaredActions ?? []])].sort();
  const state = worker.revoked ? "revoked" : !isLive ? (worker.status === "dead" ? "dead" : "stopped") : worker.draining ? "draining" : "live";
  return h("section.card.worker", { id: worker.id, "aria-labelledby": `w-${worker.id}` },
    h("div.card-head", h("h2", { id: `w-${worker.id}` }, worker.name),
      h(`span.pill.${{ live: "good", draining: "warn", dead: "bad", revoked: "bad", stopped: "calm" }[state]}`, state),
      h("span.push.faint", [worker.kind === "machine" ? "remote" : worker.kind, worker.version].filter(Boolean).join(" "))),
    h("p.labels", Object.entries(worker.labels ?? {}).map(label)),
    worker.warnings?.map((it) => h("p.warn", plain(it))),
    h("p.faint", h("code", worker.id), ", epoch ", worker.epoch, ", ", !worker.epoch ? "joined but not started yet" : isLive ? ago(worker.heartbeatExpiration, { before: "lease expires in " }) : ["lease ended at ", time(worker.heartbeatExpiration)],
      worker.drainStopsAt && [", remaining jobs stop at ", time(worker.drainStopsAt)]),
    names.length > 0 && h("div.meters", names.map((name) => meter(name, worker.capacityInUse[name] ?? 0, worker.capacityMap[name] ?? 0))),
    h("ul.runs", worker.runs.slice(0, RUNS_SHOWN).map((job) => h("li", h("a", { href: `/jobs/${job.id}`, "data-name": job.id }, h("b", job.action), " ", h("code", job.shortID)), " ", h("span.words", parameters(job.map)), h("span.push.num", job.since && ago(job.since))))),
    worker.running > worker.runs.slice(0, RUNS_SHOWN).length
      ? h("p", h("a", { href: `/jobs?worker=${encodeURIComponent(exactName(named(worker)))}&status=running,cancel_request` }, `view all ${number(worker.running)} running jobs`))
      : worker.running === 0 && h("p.faint", "No running jobs."),
    h("details", h("summary", worker.hasMoreDeclaredActions && "more than ", counted(actions.length, "action")), h("p.words", actions.join(", ") || "none")),
    h("div.buttons",
      may("SetWorkerCapacity") && !worker.revoked && h("button.small", { type: "button", "data-name": "capacity", onclick: () => editCapacity(worker, worker.name, refresh) }, "Capacity"),
      may("DrainWorker") && !worker.draining && isLive && h("button.small", { type: "button", "data-name": "drain", onclick: () => drain(worker) }, "Drain"),
      may("ResumeWorker") && worker.draining && !worker.revoked && act("Resume", { kind: "small", "data-name": "resume" }, async () => { await post(`/workers/${worker.id}/resume`); refresh(); }),
      may("RevokeWorker") && worker.kind === "machine" && !worker.revoked && act("Revoke", { kind: "danger.small", "data-name": "revoke" }, () => revoke(worker))));
}

// It leads to all workers that have it.
function label([name, value]) {
  const quote = /^[\w./-]+$/.test(value) ? "" : value.includes('"') ? "'" : '"';
  return h("a", { href: `/workers${query({ where: value ? `${name} == ${quote}${value}${quote}` : name })}`, "data-name": `label ${name}` }, value ? `${name}=${value}` : name);
}

async function revoke({ id, name }) {
  const text = "The worker is disconnected immediately and its running jobs are treated as lost. It needs a new invitation to rejoin.";
  if (!await confirm(`Revoke ${name}?`, text, "Revoke")) return;
  await post(`/workers/${id}/revoke`);
  refresh();
}

function meter(name, used, all) {
  const bar = h("span.fill");
  bar.style.width = `${all ? Math.min(100, (used / all) * 100) : used ? 100 : 0}%`;
  if (used > all) bar.classList.add("over");
  return h("div.meter", { role: "img", "aria-label": `${name}: ${used} of ${all} in use` }, h("span.meter-name", name), h("span.gauge", bar), h("span.num", `${number(used)} of ${number(all)} used, ${number(Math.max(0, all - used))} free`));
}

function form(title, fields, verb, work) {
  const problem = h("p.problem", { role: "alert", hidden: true });
  const body = h("form.submit", fields, problem, h("div.buttons", h("button.primary", verb), h("button", { type: "button", onclick: () => box.close() }, "Cancel")));
  const box = dialog(title, body);
  onSubmit(body, async () => {
    try {
      await work(new FormData(body));
      box.close();
      refresh();
    } catch (error) {
      fill(problem, error.message);
      problem.hidden = false;
    }
  });
}

function drain(worker) {
  form(`Drain ${worker.name}`, [
    h("p", "The worker takes no new jobs until it is resumed. Running jobs continue until they finish or reach the time limit, after which they restart elsewhere."),
    h("label.field", h("span", "Time limit (empty: none)"), h("input", { name: "limit", placeholder: "10m", autocomplete: "off" }))],
  "Drain", async (data) => {
    const limit = data.get("limit").trim();
    await post(`/workers/${worker.id}/drain`, limit ? { limit } : undefined);
    toast("The worker is draining.");
  });
}

const refresh = follow(["jobs", "workers", "queues"], load);
follow(["jobs"], timeline.load);
setInterval(() => lookAtLeases().catch(() => {}), LEASE_LOOK_MS);
