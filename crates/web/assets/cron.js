// One cron: where it is, how it is called, how its last job stands, and the form for it.

import { act, dialog, fill, h, toast } from "./dom.js";
import { get, may, post } from "./api.js";
import { differences } from "./diff.js";
import { ABSENT, versioned } from "./edit.js";
import { held } from "./maintenance.js";
import { freeFields, isLine, lines, parametersOf, tell, whole } from "./form.js";
import { SKIP_REASONS, number, parseAmounts, pill, short, shownZone, zoned } from "./format.js";
import { lastRun, trouble } from "./health.js";
import { onSubmit } from "./once.js";
import { ago } from "./time.js";
import { isUTC } from "./zone.js";

const encode = encodeURIComponent;
// Where a cron is, here as in the API, and how it is called: an action has one without a name, and others.
export const place = ({ action, name }, what = "") => `/crons/${encode(action)}${what}${name ? `?name=${encode(name)}` : ""}`;
export const called = ({ action, name }) => (name ? `${action} ${name}` : action);

// A schedule in English, with its time zone.
export const inWords = ({ inWords: words, timeZone }) => h("span.why", words && `${words}, `, timeZone || "UTC");

// What became of the last tick that was a job, with the way to it.
export function lastJob(cron) {
  if (!cron.lastJobID) return h("span.faint", "none yet");
  if (!cron.lastJobStatus) return h("span.faint", "no longer in history");
  return h("a.plain", { href: `/jobs/${cron.lastJobID}`, "data-name": "job", title: `Last job of ${called(cron)}` }, pill(cron.lastJobStatus));
}

// How its last run ended, whether another is under way, and since when it has been failing. Of runs from before
// an upgrade only the job knows.
export function outcome(cron) {
  // Health does not count the jobs of a backfill, but statistics do.
  const [newest] = cron.lastJobID ? [] : cron.recent?.runs ?? [];
  const run = cron.health?.lastRun ?? (newest && { ...newest, at: newest.finishedAt });
  const isUnderWay = ["waiting", "running", "cancel_request"].includes(cron.lastJobStatus);
  return [run ? lastRun(run) : lastJob(cron), trouble(cron.health), run && isUnderWay && h("span.why", "now ", lastJob(cron))];
}

// The API states the year 9999 for a schedule without a next run.
export const hasNextRun = (cron) => cron.nextRun < "9999";

// When it comes next, by its own clock.
export function nextRun(cron) {
  if (cron.isPaused || cron.maintenance) return [cron.isPaused && [h("span.pill.warn", "paused"), " "], held(cron.maintenance)];
  if (!hasNextRun(cron)) return h("span.faint", "no more runs");
  return [ago(cron.nextRun, { before: "in " }), h("span.why", zoned(cron.nextRun, cron.timeZone))];
}

// Who says what it is. A set leads administrators to its text.
export function declaredBy({ set }) {
  if (!set) return h("span.faint", "manual");
  return ["set ", may("Declare", { set }) ? h("a", { href: `/declare?set=${encode(set)}`, "data-name": "set" }, set) : h("b", set)];
}

// Ticks to come, by the clock of the zone that their schedule speaks of.
export function ticksOf({ ticks, timeZone, inWords: words }, lastDay) {
  if (!ticks.length) return h("p.faint", `This schedule has no more runs${lastDay ? `: its last day is ${lastDay}` : ""}.`);
  return [h("p.faint", words && `Runs ${words}${isUTC && timeZone ? `, ${timeZone}` : ""}. `, "Times in ", h("b", shownZone(!isUTC && timeZone))),
    h("ol.ticks", ticks.map((it) => h("li", zoned(it, timeZone), h("span.faint", " ", ago(it, { before: "in " })))))];
}

export const skippedTicks = (cron) => {
  const reasons = Object.entries(cron.skipped ?? {}).filter(([, count]) => count > 0);
  return reasons.length ? reasons.map(([reason, count]) => h("span.why", `${number(count)}: ${SKIP_REASONS[reason] ?? reason}`)) : h("span.faint", "none");
};

export function cronButtons(cron, refresh) {
  const button = (label, name, work, kind = "small") => act(label, { kind, "aria-label": `${label} ${called(cron)}`, "data-name": name }, async () => { await work(); refresh(); });
  return [
    may("RunCron", cron) && button("Run now", "run", async () => { const job = await post(place(cron, "/run")); toast(`Submitted job ${short(job.id)}.`); }),
    cron.isPaused
      ? may("ResumeCron", cron) && button("Resume", "pause", () => post(place(cron, "/resume")))
      : may("PauseCron", cron) && button("Pause", "pause", () => post(place(cron, "/pause"))),
    may("PutCron", cron) && h("button.small", { type: "button", "aria-label": `Edit ${called(cron)}`, "data-name": "edit", onclick: () => edit(cron, refresh) }, "Edit"),
  ];
}

// What is put, as lines of a file of declarations.
function written(it) {
  const keys = {
    schedule: it.schedule, time_zone: it.timeZone, capacity: it.capacityMap, retries: it.retries, deadline: it.deadline, stop_timeout: it.stopTimeout,
    missed: it.isMissedAuto ? "auto" : it.missed, missed_window: it.missedWindow ?? "10s", overlap: it.isOverlapAuto ? "auto" : it.overlap, jitter: it.jitter, expires: it.expires, shift: it.shift, starts: it.starts, ends: it.ends, every: it.every, paused: it.paused || undefined,
    except: it.except?.length ? it.except : undefined, only: it.only?.length ? it.only : undefined, everywhere: it.everywhere || undefined,
  };
  const said = Object.entries(keys).filter(([, value]) => value !== undefined && value !== null && value !== "");
  const told = Object.entries(it.parameters ?? {}).map(([name, value]) => [`parameters.${name}`, value]);
  return [...said, ...told].map(([key, value]) => `${key} = ${JSON.stringify(value)}`);
}

const stored = (cron) => written({ ...cron, paused: cron.isPaused, retries: cron.noRetries ? 0 : cron.retries || undefined });
const versionOf = (cron) => (cron ? { version: cron.version, lines: stored(cron) } : ABSENT);
const current = (cron) => get(place(cron)).catch((error) => {
  if (error.status !== 404) throw error;
});

// What changes if `wanted` is put where `former` is, written as the cluster writes it of declarations.
function change(former, wanted) {
  const [before, after] = [stored(former), written({ paused: former.isPaused, ...wanted })];
  const signed = (sign, some, others) => some.filter((line) => !others.includes(line)).map((line) => `\n    ${sign} ${line}`);
  const changed = [...signed("-", before, after), ...signed("+", after, before)];
  return changed.length ? differences([`~ schedule ${former.name ? `${former.name} ` : ""}of ${former.action}${changed.join("")}`]) : h("p.faint", "No changes.");
}

// Makes a cron, or changes one; says at once when it would come, and what would change. Of a new one `like`
// may say the action.
export async function edit(cron, refresh = () => location.reload(), like = {}) {
  const known = (await get("/actions")).actions.filter((it) => may("PutCron", { action: it.name }));
  const zones = Intl.supportedValuesOf?.("timeZone") ?? [];
  const field = (name, label, value, props = {}) => h("label.field", h("span", label), h("input", { name, value: value ?? "", autocomplete: props.type ? undefined : "off", ...props }));
  const select = (name, label, value, options) => h("label.field", h("span", label), h("select", { name }, options.map(([it, text]) => h("option", { value: it, selected: it === value }, text))));
  const preview = h("div", { id: "preview", role: "status", "aria-live": "polite" });
  const changes = h("div", { id: "changes" });
  const problem = h("p.problem", { role: "alert", hidden: true });
  const given = Object.entries(cron?.parameters ?? {});
  const long = freeFields(given.filter((it) => !isLine(it)), "Add a multi-line parameter");
  async function reopen() {
    const now = cron && await current(cron);
    box.close();
    await (now ? edit(now, refresh) : refresh());
  }
  const saver = versioned({ subject: cron ? "this schedule" : "a schedule of this action and name", shown: versionOf(cron), load: () => current(read()).then(versionOf), discard: reopen, repeat: () => form.requestSubmit() });
  const form = h("form.submit",
    cron?.set && h("p.warn", `This schedule is declared in the set ${cron.set}. Changes made here last until that set is applied again.`),
    cron ? h("input", { type: "hidden", name: "action", value: cron.action })
      : h("label.field", h("span", "Action"), h("select", { name: "action" }, known.map((it) => h("option", { value: it.name, selected: it.name === like.action }, it.name)))),
    cron ? h("input", { type: "hidden", name: "name", value: cron.name ?? "" }) : field("name", "Name (optional for one schedule per action)", "", { maxlength: 64, pattern: "[A-Za-z0-9._\\-]*", spellcheck: "false" }),
    field("schedule", "When", cron?.schedule ?? "@every 1h", { required: true, "aria-describedby": "preview", spellcheck: "false", autofocus: true }),
    h("p.faint", "(seconds) minutes hours day-of-month month day-of-week, or a shorthand such as @daily or @every 10m"),
    field("timeZone", "Time zone (empty: UTC)", cron?.timeZone, { list: "zones" }), h("datalist", { id: "zones" }, zones.map((it) => h("option", { value: it }))),
    h("label.check", h("input", { type: "checkbox", name: "paused", checked: cron?.isPaused }), " Paused: create no jobs until resumed"),
    h("label.check", h("input", { type: "checkbox", name: "everywhere", checked: cron?.everywhere }), " Everywhere: one job per worker that can run the action"),
    h("fieldset", h("legend", "Next ten runs"), preview),
    h("details", h("summary", "More: parameters, missed runs, overlap"), h("div.grid",
      select("missed", "Missed runs", cron && !cron.isMissedAuto ? cron.missed : "auto", [["auto", "as the action needs"], ["one", "run once"], ["skip", "skip"], ["all", "run each"]]),
      field("missedWindow", "Missed after", cron?.missedWindow === "10s" ? "" : cron?.missedWindow, { placeholder: "10s" }),
      select("overlap", "On overlap", cron && !cron.isOverlapAuto ? cron.overlap : "auto", [["auto", "as the action needs"], ["allow", "run anyway"], ["skip", "skip the new run"], ["replace", "cancel the previous job"], ["wait", "wait for the previous job"]]),
      field("expires", "Skip if not started within", cron?.expires, { placeholder: "no limit" }),
      field("starts", "First day", cron?.starts, { type: "date" }), field("ends", "Last day", cron?.ends, { type: "date" }),
      field("every", "Only every few days, weeks or months", cron?.every, { placeholder: "3d, 2w or 3mo" }),
      field("jitter", "Jitter", cron?.jitter, { placeholder: "none" }),
      field("except", "Skip days in these calendars", cron?.except?.join(", "), { placeholder: "holidays" }),
      field("only", "Only days in these calendars", cron?.only?.join(", "), { placeholder: "workdays" }),
      select("shift", "On an excluded day", cron?.shift ?? "", [["", "skip"], ["next", "run on the next allowed day"], ["previous", "run on the previous allowed day"]]),
      field("capacityMap", "Capacity", Object.entries(cron?.capacityMap ?? {}).map(([name, amount]) => `${name}=${amount}`).join(", "), { placeholder: "scan=1" }),
      field("retries", "Retries (empty: action default)", cron?.noRetries ? 0 : cron?.retries || "", { type: "number", min: 0 }),
      field("deadline", "Deadline", cron?.deadline), field("stopTimeout", "Stop timeout", cron?.stopTimeout)),
    h("label.field", h("span", "Parameters (NAME=VALUE, one per line)"), h("textarea", { name: "parameters", rows: 3, spellcheck: "false" }, given.filter(isLine).map((it) => it.join("=")).join("\n"))),
      long.rows, long.add),
    cron && h("fieldset", h("legend", "Changes"), changes),
    saver.element, problem, h("div.buttons", h("button.primary", cron ? "Save" : "Create"), h("button", { type: "button", onclick: () => box.close() }, "Cancel")));
  const box = dialog(cron ? `Edit schedule ${called(cron)}` : "New schedule", form);

  const calendars = (name) => form.elements[name].value.split(",").map((it) => it.trim()).filter(Boolean);
  function read() {
    const data = new FormData(form);
    const value = { action: data.get("action"), schedule: data.get("schedule").trim(), missed: data.get("missed"), overlap: data.get("overlap") };
    for (const name of ["name", "timeZone", "missedWindow", "expires", "shift", "starts", "ends", "every", "jitter", "deadline", "stopTimeout"]) if (data.get(name).trim()) value[name] = data.get(name).trim();
    for (const name of ["except", "only"]) if (calendars(name).length) value[name] = calendars(name);
    if (data.has("everywhere")) value.everywhere = true;
    value.retries = whole(form.elements.retries);
    if (data.get("capacityMap").trim()) value.capacityMap = parseAmounts(data.get("capacityMap"));
    value.parameters = parametersOf([...lines(form.elements.parameters), ...long.read()]);
    // Somebody else may pause or resume it meanwhile: that stays, unless it is changed here.
    const { checked } = form.elements.paused;
    if (checked !== Boolean(cron?.isPaused)) value.paused = checked;
    return value;
  }
  function compare() {
    if (!cron) return;
    try {
      fill(changes, change(cron, read()));
    } catch {
      fill(changes, h("p.faint", "The form has an invalid value."));
    }
  }
  let round = 0;
  let typing;
  async function look() {
    round += 1;
    const mine = round;
    const data = new FormData(form);
    compare();
    const asked = { schedule: data.get("schedule"), timeZone: data.get("timeZone"), except: calendars("except").join(), only: calendars("only").join(), shift: data.get("shift"), starts: data.get("starts"), ends: data.get("ends"), every: data.get("every").trim(), jitter: data.get("jitter").trim() };
    for (const name of Object.keys(asked)) form.elements[name].removeAttribute("aria-invalid");
    try {
      const next = await get("/schedules/next", { ...asked, ...(asked.jitter && { action: data.get("action"), name: data.get("name").trim() }), n: 10 });
      if (mine === round) fill(preview, ticksOf(next, asked.ends));
    } catch (error) {
      if (mine !== round) return;
      fill(preview, h("p.problem", error.detail?.problem ?? error.message));
      (form.elements[error.detail?.field] ?? form.elements.schedule).setAttribute("aria-invalid", "true");
    }
  }
  form.addEventListener("input", () => { clearTimeout(typing); typing = setTimeout(look, 150); });
  onSubmit(form, async () => {
    problem.hidden = true;
    try {
      if (!await saver.send((version) => post("/crons", { ...read(), ...version }))) return;
      box.close();
      refresh();
    } catch (error) {
      tell(form, problem, error);
    }
  });
  look();
}
