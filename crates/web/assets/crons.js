// Crons: when each comes next, what became of its ticks, and the schedules themselves.

import { act, confirm, fill, h, header, keyed, region, s, toast, visible } from "./dom.js";
import { get, may, post, remove } from "./api.js";
import { backfillButton, drawBackfill } from "./backfill.js";
import { segments } from "./chart.js";
import { called, declaredBy, edit, hasNextRun, inWords, lastJob, nextRun, outcome, place, ticksOf } from "./cron.js";
import { SKIP_REASONS, amounts, clock, counted, number, parameters, pill, short, span, time } from "./format.js";
import { gridView } from "./grid.js";
import { historyView } from "./history.js";
import { lookUpNames, workerLink } from "./names.js";
import { outcomeStrip, summaries } from "./outcomes.js";
import { ago } from "./time.js";
import { follow } from "./watch.js";
import { go, ownPath } from "./site.js";
import { offset } from "./zone.js";
import { listFilters, tagLinks } from "./listing.js";

const HOUR = 3600000;
const WINDOWS = [["1 hour", HOUR], ["24 hours", 24 * HOUR], ["7 days", 7 * 24 * HOUR]];
const TICKS_MAX = 200;
const STRIPS_MAX = 40;
const JOBS_MAX = 100;
const ROWS = 200;

const chosen = decodeURIComponent(ownPath().split("/")[2] ?? "");
const asked = new URLSearchParams(location.search);
const main = document.getElementById("main");
let width = 24 * HOUR;

if (chosen) one();
else all();

function all() {
  const rows = h("tbody");
  const strips = h("div.strips");
  const summary = h("p.faint", { role: "status" });
  const pick = segments("Time range", WINDOWS, width, (ms) => { width = ms; loadStrips().catch(() => {}); });
  const search = listFilters("Filter the schedules", () => refresh());
  const more = h("button", { type: "button", hidden: true, onclick: () => { rowsMax += ROWS; refresh(); } }, "Show more");
  let rowsMax = ROWS;
  let crons = [];
  let stripped;
  // The ticks that are known, by `timing`: as time goes by they are drawn anew, and not asked for.
  let ahead = new Map();
  fill(main,
    h("div.title", h("h1", "Schedules"), summary, h("div.buttons", may("PutCron") && h("button.primary", { type: "button", "data-key-press": "n", onclick: () => edit() }, "New schedule"))),
    search.form, h("div.stack",
      region("div.scroll", "All schedules", h("table.listing",
        h("thead", h("tr", ["Schedule", "Last 20 runs", "Last run", "When", "Next"].map(header), ["Ticks fired", "Skipped"].map((it) => h("th.wide-only", { scope: "col" }, it)),
          header("Declared by"), header(h("span.aside", "Operations")))), rows)), more,
      h("section.card", { "aria-labelledby": "strip-title" }, h("div.tools", h("h2", { id: "strip-title" }, "Upcoming runs"), h("span.push"), pick), strips)));
  const row = (cron) => h("tr",
    h("td", h("a", { href: place(cron), "data-name": "open" }, h("b", cron.action), cron.name && ` ${cron.name}`), h("span.why", parameters(cron.parameters)), tagLinks("/crons", cron.tags)),
    h("td.recent", outcomeStrip(cron.recent)),
    h("td.outcome", outcome(cron)),
    h("td", h("code", cron.schedule), inWords(cron), cron.everywhere && h("span.why", "everywhere")),
    h("td", nextRun(cron)),
    h("td.num.wide-only", number(cron.fired)), h("td.wide-only", skipped(cron)),
    h("td", declaredBy(cron), h("span.why", h("a", { href: `/actions/${encodeURIComponent(cron.action)}`, "data-name": "action" }, "view action"))),
    h("td.acts", actions(cron, refresh)));
  async function load() {
    const filter = search.values();
    const { crons: found } = await get("/crons", { all: true, ...filter, limit: search.limit(rowsMax) });
    const recent = await summaries("crons", found.map((it) => it.id));
    more.hidden = found.length <= rowsMax;
    crons = search.arrange(found.map((it) => ({ ...it, recent: recent.get(it.id) }))).slice(0, rowsMax);
    const paused = crons.filter((it) => it.isPaused).length;
    const failing = crons.filter((it) => it.health?.failingSince).length;
    const none = Object.values(filter).some(Boolean) ? "No schedule matches." : "No schedules yet.";
    const said = crons.length ? `${more.hidden ? "" : "first "}${counted(crons.length, "schedule")}${failing ? `, ${failing} failing` : ""}${paused ? `, ${paused} paused` : ""}` : none;
    if (summary.textContent !== said) fill(summary, said);
    keyed(rows, crons, called, row);
    const state = crons.map((it) => [timing(it), it.isPaused]).join();
    if (state !== stripped || crons.some(hasCalendars)) await loadStrips();
    stripped = state;
  }
  async function loadStrips() {
    const live = crons.filter((it) => !it.isPaused).slice(0, STRIPS_MAX);
    const from = Date.now();
    const known = await Promise.all(live.map(async (cron) => {
      const [id, { action, name }] = [timing(cron), cron];
      const left = ahead.get(id)?.filter((it) => it >= from);
      // Of a cron that comes often only so many are known; the others are all that the window can have.
      const isEnough = left && !hasCalendars(cron) && (left.length >= TICKS_MAX / 2 || ahead.get(id).length < TICKS_MAX && left.length > 0);
      return [id, isEnough ? ahead.get(id) : (await get("/schedules/next", { action, name, n: TICKS_MAX })).ticks.map((it) => Date.parse(it))];
    }));
    ahead = new Map(known);
    const drawn = live.map((cron) => strip(cron, ahead.get(timing(cron)).filter((it) => it >= from), from, ahead.get(timing(cron)).length === TICKS_MAX));
    fill(strips, drawn.length ? [axis(from), drawn] : h("p.faint", "Nothing is scheduled."), crons.filter((it) => !it.isPaused).length > live.length && h("p.faint", `showing the first ${STRIPS_MAX}`));
  }
  const refresh = follow(["crons", "cron jobs", "queues"], load);
  setInterval(() => { if (!document.hidden) loadStrips().catch(() => {}); }, 30000);
}

// All that decides the ticks of a cron, except for the days of its calendars.
const timing = ({ id, schedule, timeZone, jitter, shift, starts, ends, every, except, only }) => JSON.stringify([id, schedule, timeZone, jitter, shift, starts, ends, every, except, only]);
const hasCalendars = (cron) => cron.except?.length > 0 || cron.only?.length > 0;

const skipped = (cron) => {
  const reasons = Object.entries(cron.skipped ?? {}).filter(([, count]) => count > 0);
  return reasons.length ? reasons.map(([reason, count]) => h("span.why", `${number(count)}: ${SKIP_REASONS[reason] ?? reason}`)) : h("span.faint", "none");
};

// The ticks of one cron within the window, as marks on a line.
function strip(cron, ticks, from, goesOn) {
  const near = ticks.filter((it) => it < from + width);
  // Whether there are more within the window than are known.
  const isCut = goesOn && near.length > 0 && near.length === ticks.length;
  const isDense = isCut || near.length > 120;
  const x = (at) => Math.max(0, ((at - from) / width) * 1000);
  const says = near.length === 0 ? "none" : `${isDense ? "many" : near.length}, first at ${clock(new Date(near[0]).toISOString())}`;
  const marks = isDense ? [s("rect", { class: "dense", x: x(near[0]), y: 5, width: x(isCut ? from + width : near.at(-1)) - x(near[0]), height: 10 })]
    : near.map((at) => s("rect", { class: "tick", x: x(at), y: 3, width: 3, height: 14 }, s("title", clock(new Date(at).toISOString()))));
  return h("div.strip", h("a", { href: place(cron) }, called(cron)), s("svg", { viewBox: "0 0 1000 20", preserveAspectRatio: "none", role: "img", "aria-label": `${called(cron)}: ${says}` }, s("line", { x1: 0, x2: 1000, y1: 10, y2: 10 }), marks));
}

function axis(from) {
  const step = width === HOUR ? HOUR / 6 : width === 24 * HOUR ? 4 * HOUR : 24 * HOUR;
  const zone = offset(from);
  const labels = [];
  for (let at = Math.ceil((from - zone) / step) * step + zone; at < from + width; at += step) {
    const share = ((at - from) / width) * 100;
    if (share > 94) break;
    const text = new Date(at);
    const label = h("span", width > 24 * HOUR ? new Date(at - zone).toLocaleDateString("en-US", { timeZone: "UTC", weekday: "short", day: "numeric" }) : clock(text.toISOString()).slice(-8, -3));
    label.style.left = `${share}%`;
    labels.push(label);
  }
  return h("div.strip.axis", { "aria-hidden": "true" }, h("span"), h("span.rail-labels", labels));
}

function actions(cron, refresh) {
  const button = (label, name, work, kind = "small") => act(label, { kind, "aria-label": `${label} ${called(cron)}`, "data-name": name }, async () => { await work(); refresh(); });
  return [
    may("RunCron", cron) && button("Run now", "run", async () => { const job = await post(place(cron, "/run")); toast(`Submitted job ${short(job.id)}.`); }),
    cron.isPaused
      ? may("ResumeCron", cron) && button("Resume", "pause", () => post(place(cron, "/resume")))
      : may("PauseCron", cron) && button("Pause", "pause", () => post(place(cron, "/pause"))),
    may("PutCron", cron) && h("button.small", { type: "button", "aria-label": `Edit ${called(cron)}`, "data-name": "edit", onclick: () => edit(cron, refresh) }, "Edit"),
  ];
}

function one() {
  const title = h("div.title", h("h1", chosen));
  const facts = h("section.card", { "aria-label": "Schedule details" });
  const next = h("section.card", { "aria-label": "Upcoming runs" });
  const backfill = h("section.card", { "aria-label": "Backfill", hidden: true });
  const rows = h("tbody");
  const none = h("p.faint", { hidden: true });
  const grid = gridView(() => refreshGrid());
  // The filter for the grid, or false if the action is not a workflow.
  let runFilter;
  const chart = historyView(chosen);
  fill(main, title, h("div.stack", chart.element, backfill, grid.element, h("div.halves", facts, next),
    h("section", { "aria-labelledby": "history-title" }, h("h2.apart", { id: "history-title" }, "Run history"),
      region("div.scroll", "History", h("table",
        h("thead", h("tr", ["Scheduled", "Count", "Outcome", "Delay", "Duration", "Reason"].map(header))), rows)), none)));
  let drawn = "";
  // A job knows the id of its cron, and not the name.
  async function name() {
    if (!asked.has("id")) return asked.get("name");
    const { crons } = await get("/crons", { all: true, action: chosen });
    return crons.find((it) => it.id === asked.get("id"))?.name;
  }
  async function load() {
    let cron;
    try {
      cron = await get(place({ action: chosen, name: await name() }));
    } catch (error) {
      if (error.status !== 404 && error.status !== 403) throw error;
      return void fill(main, h("div.title", h("h1", "No such schedule")), h("p", error.message), h("p", h("a", { href: "/crons" }, "All schedules")));
    }
    document.title = visible(`${called(cron)} · schedules · stint`);
    const [ahead, { history }, runs, { jobs }] = await Promise.all([get("/schedules/next", { action: chosen, name: cron.name, n: 10 }), get(place(cron, "/history")), chart.load(place(cron, "/stats")),
      get("/jobs", { action: chosen, cron: cron.id, limit: JOBS_MAX })]);
    cron.recent = { runs };
    history.push(...jobs.filter((job) => job.retryFromID === job.id && !history.some((it) => !it.skipReason && it.jobID === job.id)).map(asTick));
    for (const it of history) it.repair = latestRetry(it.jobID, jobs);
    history.sort((a, b) => Date.parse(b.decidedAt) - Date.parse(a.decidedAt) || Date.parse(b.first) - Date.parse(a.first));
    const names = await lookUpNames(history.map((it) => it.workerID).filter(Boolean));
    if (runFilter === undefined) {
      const action = await get(`/actions/${encodeURIComponent(chosen)}`).catch((error) => {
        if (error.status !== 404) throw error;
      });
      runFilter = action?.steps?.length > 0 && { action: chosen, cron: cron.id };
      refreshGrid();
    }
    const state = JSON.stringify([cron, ahead.ticks, history, runs[0]]);
    if (state === drawn) return;
    drawn = state;
    drawBackfill(backfill, cron, refresh);
    fill(title, h("h1", called(cron)), cron.isPaused || cron.maintenance ? nextRun(cron) : hasNextRun(cron) ? h("span", "next ", ago(cron.nextRun, { before: "in " })) : h("span.faint", "no more runs"),
      cron.lastJobID && h("span", "last ", lastJob(cron)),
      h("div.buttons", actions(cron, refresh), backfillButton(cron, refresh), may("DeleteCron", cron) && act("Delete", { kind: "danger.small" }, async () => {
        if (!await confirm(`Delete the schedule of ${called(cron)}?`, "The jobs it created are kept.", "Delete")) return;
        await remove(place(cron));
        await go("/crons");
      })));
    const row = (name, value) => value && [h("dt", name), h("dd", value)];
    fill(facts, h("h2", "Schedule details"), h("dl.facts", row("Action", h("a", { href: `/actions/${encodeURIComponent(cron.action)}` }, cron.action)), row("Declared by", declaredBy(cron)),
      row("Last run", outcome(cron)), row("Last success", cron.health?.lastSuccess && time(cron.health.lastSuccess)),
      row("Success expected by", cron.health?.expectedBy && time(cron.health.expectedBy)),
      row("Tags", tagLinks("/crons", cron.tags)), row("When", [h("code", cron.schedule), h("span.why", cron.inWords)]), row("Time zone", cron.timeZone || "UTC"),
      row("Everywhere", cron.everywhere && "one job per worker that can run the action"),
      row("Needs", cron.needsEveryPeriod ? "every period" : "only the latest"), row("Missed runs", cron.isMissedAuto && cron.needsEveryPeriod ? "run each, in order" : { one: "run once", skip: "skip", all: "run each" }[cron.missed]), row("Missed after", cron.missedWindow),
      row("On overlap", { allow: "run anyway", skip: "skip the new run", replace: "cancel the previous job", wait: "wait for the previous job" }[cron.overlap]), row("Jitter", cron.jitter),
      row("First day", cron.starts), row("Last day", cron.ends), row("Only every", cron.every),
      row("Skips days in", cron.except?.join(", ")), row("Only days in", cron.only?.join(", ")),
      row("On an excluded day", cron.shift && `run on the ${cron.shift} allowed day`), row("Expires after", cron.expires),
      row("Holes", cron.holes?.map((it) => `${it.from} to ${it.to}`).join(", ")),
      row("Parameters", parameters(cron.parameters)), row("Capacity", cron.capacityMap && amounts(cron.capacityMap)), row("Retries", cron.noRetries ? "none" : cron.retries ? String(cron.retries) : "action default"),
      row("Jobs", h("a", { href: `/jobs?action=${encodeURIComponent(chosen)}` }, "view those of the action")), row("Ticks fired", number(cron.fired)), row("Skipped", skipped(cron))));
    fill(next, h("h2", "Upcoming runs"), cron.isPaused && h("p.warn", "This schedule is paused and creates no jobs until it is resumed."),
      cron.maintenance && h("p.warn", "The ticks before the end of the maintenance count as missed."), !cron.isPaused && ticksOf(ahead));
    fill(none, runs.length || cron.backfill ? "None of its runs is among the latest jobs in history." : "No runs yet.");
    none.hidden = history.length > 0 && history.length <= ROWS;
    if (history.length > ROWS) {
      // One tick of a thousand workers: those that got no job matter most.
      fill(none, `Showing ${ROWS} of ${number(history.length)}, skipped runs first. `, h("code", "stint cron history"), " lists all of them.");
      history.sort((a, b) => !a.skipReason - !b.skipReason).splice(ROWS);
    }
    const ids = history.map((it) => it.jobID).filter(Boolean);
    keyed(rows, history.map((it) => ({ ...it, shortID: it.jobID && short(it.jobID, ids), workerName: names.get(it.workerID), run: !it.skipReason && runs.find((run) => run.jobID === it.jobID) })), (it) => `${it.first} ${it.decidedAt} ${it.workerID} ${it.jobID}`, historyRow);
  }
  const refreshGrid = follow(["jobs", "crons"], () => runFilter && grid.load(runFilter));
  const refresh = follow(["crons", "cron jobs", "queues"], load);
}

// The cluster records only the latest ticks, and neither backfills nor manual runs. Their rows come from their jobs.
function asTick(job) {
  return { first: job.scheduledFor ?? job.cronTick ?? job.scheduledAt, decidedAt: job.scheduledAt, count: 1, jobID: job.id, origin: job.backfill ? "backfill" : "" };
}

function latestRetry(id, jobs) {
  const next = jobs.find((it) => it.id === id)?.retriedByID;
  const retry = jobs.find((it) => it.id === next);
  return retry && (latestRetry(next, jobs) ?? { id: next, status: retry.status });
}

function historyRow(it) {
  const status = it.repair?.status ?? it.jobStatus ?? it.run?.status;
  const late = Date.parse(it.decidedAt) - Date.parse(it.last ?? it.first);
  return h("tr",
    h("td.num", time(it.first), it.count > 1 && [" – ", time(it.last)]), h("td.num", number(it.count)),
    h("td", it.skipReason ? h("span.pill.warn", "skipped") : h("a", { href: `/jobs/${it.repair?.id ?? it.jobID}` }, status ? [pill(status), " "] : "job ", h("code", it.repair ? short(it.repair.id) : it.shortID)),
      !it.skipReason && it.repair && h("span.faint", " as a retry"),
      it.workerID && [" on ", workerLink(it.workerID, it.workerName)]),
    h("td.num", late >= 0 && it.origin === undefined ? span(late) : h("span.faint", "–")),
    h("td.num", it.run?.durationMs === undefined ? h("span.faint", "–") : span(it.run.durationMs)),
    h("td", it.skipReason ? [SKIP_REASONS[it.skipReason] ?? it.skipReason, it.detail && h("span.why", it.detail), it.jobID && h("a", { href: `/jobs/${it.jobID}` }, h("code", it.shortID))] : it.origin));
}
