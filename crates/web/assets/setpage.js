// The editor for a set, for one action of it, or for new declarations. It previews the changes before it applies them.

import { act, fill, h, toast } from "./dom.js";
import { declare, declareAsShown, get, may, me, query } from "./api.js";
import { differences, outdated, summary } from "./diff.js";
import { versioned } from "./edit.js";
import { textEditor } from "./editor.js";
import { plain } from "./messages.js";
import { onSubmit } from "./once.js";
import { revisionList } from "./sets.js";
import { go } from "./site.js";

/**
 * @import { Mark } from "./editor.js"
 * @import { ApiError } from "./jobtypes.js"
 * @typedef {{plan: string, changed: boolean, remaining: string[], warnings?: string[], leftOut: number,
 *   differences: {kind: string, change: string, action: string, text: string}[]}} Plan
 */

const CHECK_AFTER_MS = 700;

const asked = new URLSearchParams(location.search);
const [set, action] = [asked.get("set") ?? "", asked.get("action") ?? ""];
const main = document.getElementById("main");
const heading = !set ? "New declarations" : action ? `Edit action ${action}` : `Edit set ${set}`;
const hint = set ? "Anything you delete here is removed from the cluster. Other sets are not affected." : "Write a jobs file. If its set exists, each action in it replaces the one of that name, with all its schedules. The other actions stay.";

function example() {
  // Set and action names are shared by all teams, so a team's example has its name as a prefix.
  const team = me.role !== "admin" && Object.keys(me.teams).find((it) => me.teams[it] === "admin");
  const prefix = team ? `${team}-` : "";
  const hello = /^[\w-]*$/.test(prefix) ? `${prefix}hello` : JSON.stringify(`${prefix}hello`);
  return [`set = "${prefix}page"`, team && `team = ${JSON.stringify(team)}`, "", `[actions.${hello}]`, 'description = "Prints a greeting."',
    team && me.users[team] && `user = ${JSON.stringify(me.users[team])}`, `shell = 'echo "hello, $STINT_PARAM_NAME"'`, 'parameters.NAME = { default = "world" }', "",
    `[[actions.${hello}.schedules]]`, 'schedule = "0 9 * * MON-FRI"', `time_zone = "${Intl.DateTimeFormat().resolvedOptions().timeZone ?? "UTC"}"`, ""].filter((it) => typeof it === "string").join("\n");
}

async function load() {
  /** @type {{text: string, version: string}} */
  const { text, version } = set ? await get("/declarations", { set, action }) : { text: example(), version: "" };
  return { version, lines: text.split("\n") };
}

/**
 * Returns the request for a text. It names the set, so that no text can change another one.
 * @param {string} text
 */
function requestFor(text) {
  const lines = text.split("\n");
  const top = lines.findIndex((it) => /^\s*(\[|["']?set["']?\s*=)/.test(it));
  const [, named = set] = /^\s*(?:["']?set["']?\s*=\s*["']|\[+\s*sets\.["']?)([\w-]*(?:\.[\w.-]+(?=["']))?)/.exec(lines[top] ?? "") ?? [];
  if (set && named !== set) {
    throw Object.assign(new Error(`this editor changes only the set ${set}, and not ${named}`), { detail: { positions: `${top + 1}:1` } });
  }
  return set ? { text, set, action, prune: true } : { text, keep: true };
}

/**
 * Pairs each line of an error with its position, which the line then need not repeat.
 * @type {(error: ApiError) => Mark[]}
 */
function marksOf({ message, detail }) {
  const positions = detail?.positions?.split(",") ?? [];
  return message.split("\n").map((said, place) => {
    const [line, column] = (positions[place] ?? "0:0").split(":").map(Number);
    return { line, column, words: said.replace(/^text(:\d+:\d+)?: /i, "").replace(/(?<=\?\)); expected one of .*/, "") };
  });
}

/**
 * Returns the page that shows the result of a plan.
 * @param {Plan} plan
 */
function pageAfter({ differences: all }) {
  if (all.every((it) => ["defaults", "notifier", "check"].includes(it.kind))) return "/alarms";
  const named = all.filter((it) => it.kind === "action" && it.change !== "remove");
  const one = named.length === 1 ? named[0].action : !all.some((it) => it.kind === "action") && action;
  return one ? `/actions/${encodeURIComponent(one)}` : "/sets";
}

/** @param {import("./edit.js").Shown} shown */
function open(shown) {
  const { area, element, mark, goTo } = textEditor(shown.lines.join("\n"), "Declarations");
  const problems = h("div", { role: "alert", id: "problems" });
  const outcome = h("section", { "aria-live": "polite", "aria-label": "Planned changes" });
  let [isSaved, typing] = [true, 0];
  /** @param {string} path */
  const leave = (path) => { isSaved = true; return go(path); };
  const reload = () => { isSaved = true; location.reload(); };
  const edit = versioned({ subject: action ? "this action" : "this set", shown, load, discard: reload, repeat: () => preview(), overwrite: "Preview undoing their change" });
  const form = h("form.stack", element, problems, h("div.buttons", h("button.primary", "Preview changes"),
    h("button", { type: "button", onclick: () => leave(action ? `/actions/${encodeURIComponent(action)}` : "/sets") }, "Cancel")), edit.element, outcome);
  fill(main, h("div.title", h("h1", heading), h("p.faint", hint)), h("div.stack", form, set && revisionList(set, () => leave(`/declare${query({ set })}`))));
  if (!location.hash) area.focus({ preventScroll: true });
  area.setSelectionRange(0, 0);

  /**
   * Sends the text, and marks its errors unless it has changed since.
   * @template T
   * @param {(request: object) => Promise<T>} send
   */
  async function withMarks(send) {
    const text = area.value;
    /** @type {Mark[]} */
    let marks = [];
    const answer = await Promise.resolve(text).then(requestFor).then(send).catch((error) => void (marks = marksOf(error)));
    if (area.value !== text) return undefined;
    mark(marks.filter((it) => it.line));
    fill(problems, marks.length > 0 && h("ul.wrongs", marks.map((it) => h("li", it.line > 0 && [h("button.small", { type: "button", onclick: () => goTo(it) }, `Line ${it.line}`), " "], it.words))));
    return answer;
  }

  async function preview(isAgain = false) {
    clearTimeout(typing);
    fill(outcome);
    /** @type {Plan | undefined} */
    const plan = await withMarks((request) => edit.send((version) => declare({ ...request, ...version, dryRun: true })));
    if (!plan) return;
    if (!plan.changed) return void fill(outcome, h("p.pill.good", plan.remaining.length ? `Nothing would change. ${plain(plan.remaining.join(". "))}.` : "The cluster already matches: nothing would change."));
    const apply = act("Apply", { kind: "primary" }, async () => {
      const isDone = await withMarks((request) => edit.send((version) => declareAsShown({ ...request, ...version }, plan)));
      if (isDone) await leave(pageAfter(plan));
      else if (isDone === false) await preview(true);
      else fill(outcome);
    });
    fill(outcome, h("div.card", h("h2", "Planned changes"), isAgain && outdated(), h("p.faint", summary(plan)), plan.warnings?.map((it) => h("p.warn", { role: "alert" }, plain(it))),
      differences(plan.differences.map((it) => it.text), plan.leftOut), h("div.buttons", apply)));
    // A second Enter must not agree to what nobody has read.
    (isAgain ? outcome.querySelector(".diffs") : apply).focus();
  }

  onSubmit(form, () => preview());
  addEventListener("beforeunload", (event) => isSaved || event.preventDefault());
  area.addEventListener("input", () => {
    isSaved = area.value === shown.lines.join("\n");
    for (const it of [outcome, problems]) fill(it);
    clearTimeout(typing);
    typing = setTimeout(() => withMarks((request) => declare({ ...request, dryRun: true })), CHECK_AFTER_MS);
  });
}

document.title = `${heading} · stint`;
if (may("Declare", set ? { set } : undefined)) load().then(open).catch((error) => toast(error.message, "bad"));
else fill(main, h("div.title", h("h1", "Declarations")), h("p", may("Declare") ? "You are not an administrator of this set. " : "Only administrators can edit declarations. ", h("a", { href: "/sets" }, "All sets")));
