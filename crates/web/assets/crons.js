// Crons: when each comes next, what became of its ticks, and the schedules themselves.

import { fill, h, header, keyed, region, s } from "./dom.js";
import { get, may } from "./api.js";
import { segments } from "./chart.js";
import { called, cronButtons, declaredBy, edit, inWords, nextRun, outcome, place, skippedTicks } from "./cron.js";
import { clock, counted, number, parameters } from "./format.js";
import { outcomeStrip, summaries } from "./outcomes.js";
import { follow } from "./watch.js";
import { offset } from "./zone.js";
import { listFilters, tagLinks } from "./listing.js";

const HOUR = 3600000;
const WINDOWS = [["1 hour", HOUR], ["24 hours", 24 * HOUR], ["7 days", 7 * 24 * HOUR]];
const TICKS_MAX = 200;
const STRIPS_MAX = 40;
const ROWS = 200;

const main = document.getElementById("main");
let width = 24 * HOUR;

all();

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
        h("thead", h("tr", ["Schedule", "Last 20 runs", "Last run", "When", "Next"].map(header), ["Started", "Skipped"].map((it) => h("th.wide-only", { scope: "col" }, it)),
          header("Declared by"), header(h("span.aside", "Operations")))), rows)), more,
      h("section.card", { "aria-labelledby": "strip-title" }, h("div.tools", h("h2", { id: "strip-title" }, "Upcoming runs"), h("span.push"), pick), strips)));
  const row = (cron) => h("tr",
    h("td", h("a", { href: place(cron), "data-name": "open" }, h("b", cron.action), cron.name && ` ${cron.name}`), h("span.why", parameters(cron.parameters)), tagLinks("/crons", cron.tags)),
    h("td.recent", outcomeStrip(cron.recent)),
    h("td.outcome", outcome(cron)),
    h("td", h("code", cron.schedule), inWords(cron), cron.everywhere && h("span.why", "everywhere")),
    h("td", nextRun(cron)),
    h("td.num.wide-only", number(cron.fired)), h("td.wide-only", skippedTicks(cron)),
    h("td", declaredBy(cron), h("span.why", h("a", { href: `/actions/${encodeURIComponent(cron.action)}`, "data-name": "action" }, "view action"))),
    h("td.acts", cronButtons(cron, refresh)));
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
    rows.closest(".scroll").hidden = crons.length === 0;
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
