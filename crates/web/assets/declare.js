// What the cluster runs, as text: written here by administrators, compared with what there is, and then done.
//
// The address says which text is opened: that of an action, that of a set, or the beginning of a new one. What is
// taken out of one that was there is removed.

import { fill, h, toast } from "./dom.js";
import { declare, declareAsShown, get, may, me } from "./api.js";
import { differences, outdated, summary } from "./diff.js";
import { once, onSubmit } from "./once.js";
import { changedLines, revisionList } from "./sets.js";
import { go } from "./site.js";

const asked = new URLSearchParams(location.search);
const [set, action] = [asked.get("set") ?? "", asked.get("action") ?? ""];
const main = document.getElementById("main");

const HINTS = {
  action: "Anything you delete here is removed from the cluster.",
  set: "Anything you delete here is removed from the cluster. Other sets are not affected.",
  new: "Use the TOML format of stint apply. Other declarations are not affected.",
};
const kind = !set ? "new" : action ? "action" : "set";
const heading = { action: `Edit action ${action}`, set: `Edit set ${set}`, new: "New action" }[kind];

// Set and action names are shared by all teams, so a team's example has its name as a prefix.
const team = me.role !== "admin" && Object.keys(me.teams).find((it) => me.teams[it] === "admin");
const prefix = team ? `${team}-` : "";
const line = (key, value) => (value ? `${key} = ${JSON.stringify(value)}\n` : "");
const hello = /^[\w-]*$/.test(prefix) ? `${prefix}hello` : JSON.stringify(`${prefix}hello`);

const beginning = () => `set = "${prefix}page"
${line("team", team)}
[actions.${hello}]
description = "Prints a greeting."
${line("user", team && me.users[team])}shell = 'echo "hello, $STINT_PARAM_NAME"'
parameters.NAME = { default = "world" }

[[actions.${hello}.schedules]]
schedule = "0 9 * * MON-FRI"
time_zone = "${Intl.DateTimeFormat().resolvedOptions().timeZone ?? "UTC"}"
`;

if (may("Declare", set ? { set } : undefined)) open().catch((error) => toast(error.message, "bad"));
else fill(main, h("div.title", h("h1", "Declarations")), h("p", may("Declare") ? "You are not an administrator of this set. " : "Only administrators can edit declarations. ", h("a", { href: "/actions" }, "All actions")));

async function open() {
  const stored = async () => (kind === "new" ? beginning() : (await get("/declarations", { set, action })).text);
  // The text that the edit began with.
  let text = await stored();
  const problems = h("div", { role: "alert", id: "problems" });
  const outcome = h("section", { "aria-live": "polite", "aria-label": "Planned changes" });
  const look = h("button.primary", "Preview changes");
  const { area, editor, mark } = textEditor(text, "Declarations");
  const form = h("form.stack", editor, problems, h("div.buttons", look, h("button", { type: "button", onclick: () => leave(kind === "action" ? `/actions/${encodeURIComponent(action)}` : "/actions") }, "Cancel")), outcome);
  document.title = `${heading} · stint`;
  fill(main, h("div.title", h("h1", heading), h("p.faint", HINTS[kind])), h("div.stack", form, set && revisionList(set, () => leave(`/declare?set=${encodeURIComponent(set)}`))));
  area.focus();
  area.setSelectionRange(0, 0);

  // What is left without being done would be lost.
  let isKept = true;
  addEventListener("beforeunload", (event) => { if (!isKept) event.preventDefault(); });
  function leave(path) {
    isKept = true;
    return go(path);
  }

  area.addEventListener("input", () => {
    isKept = area.value === text;
    // What was shown is of another text.
    fill(outcome);
    fill(problems);
    mark([]);
  });
  const wanted = () => ({ text: area.value, prune: kind !== "new", keep: kind === "new", action: kind === "action" ? action : undefined });
  // Sends the text, and says what is wrong with it beside its lines.
  async function send(work) {
    fill(problems);
    mark([]);
    try {
      return await work();
    } catch (error) {
      const positions = error.detail?.positions?.split(",") ?? [];
      const wrong = error.message.split("\n").map((said, index) => place(said, positions[index]));
      mark(wrong.map((it) => it.line));
      fill(problems, h("ul.wrongs", wrong.map((it) => h("li", it.line && [h("button.small", { type: "button", onclick: () => goTo(area, it) }, `Line ${it.line}`), " "], it.words))));
      return undefined;
    }
  }
  onSubmit(form, () => compare());
  function showConflict(theirs) {
    const keepMine = () => { text = theirs; compare(); };
    const takeTheirs = () => { area.value = text = theirs; area.dispatchEvent(new Event("input")); };
    fill(outcome, h("div.card", h("h2", "Conflict"), h("p.warn", { role: "alert" }, "Nothing was applied: someone has changed these declarations since you opened them."), changedLines(text, theirs),
      h("div.buttons", h("button", { type: "button", onclick: takeTheirs }, "Discard my edit"), h("button.danger", { type: "button", onclick: keepMine }, "Preview undoing their change"))));
    outcome.querySelector(".diffs").focus();
  }
  async function compare(isAgain = false) {
    fill(outcome);
    const request = wanted();
    const planned = await send(() => declare({ ...request, dryRun: true }));
    // The plan is bound to what it saw, so a change after this check cannot slip through.
    const theirs = planned && await send(stored);
    if (theirs === undefined || area.value !== request.text) return;
    if (theirs !== text && planned.changed) return showConflict(theirs);
    if (!planned.changed) return void fill(outcome, h("p.pill.good", planned.remaining.length ? `Nothing would change. ${planned.remaining.join(". ")}.` : "The cluster already matches: nothing would change."));
    const apply = h("button.primary", { type: "button" }, "Apply");
    apply.addEventListener("click", () => once(apply, async () => {
      const done = await send(() => declareAsShown(request, planned));
      if (done === false) return compare(true);
      if (!done) return void fill(outcome);
      if (planned.differences.every((it) => ["defaults", "notifier", "check"].includes(it.kind))) return leave("/alarms");
      const named = planned.differences.filter((it) => it.kind === "action" && it.change !== "remove");
      const one = named.length === 1 ? named[0].action : kind === "action" && !planned.differences.some((it) => it.kind === "action") && action;
      await leave(one ? `/actions/${encodeURIComponent(one)}` : "/actions");
    }));
    fill(outcome, h("div.card", h("h2", "Planned changes"), isAgain && outdated(), h("p.faint", summary(planned)), (planned.warnings ?? []).map((it) => h("p.warn", { role: "alert" }, it)), differences(planned.differences.map((it) => it.text), planned.leftOut), h("div.buttons", apply)));
    // A second Enter must not agree to what nobody has read.
    (isAgain ? outcome.querySelector(".diffs") : apply).focus();
  }
}

// Combines one line of the cluster's error with its position, which the line then need not repeat.
function place(said, position = "0:0") {
  const [line, column] = position.split(":").map(Number);
  return line ? { line, column, words: said.replace(`text:${position}: `, "") } : { words: said.replace(/^text: /, "") };
}

function goTo(area, { line, column }) {
  const before = area.value.split("\n").slice(0, line - 1).join("\n").length + (line > 1 ? 1 : 0);
  const end = area.value.indexOf("\n", before);
  area.focus();
  area.setSelectionRange(before + column - 1, end < 0 ? area.value.length : end);
  area.scrollTop = (line - 4) * parseFloat(getComputedStyle(area).lineHeight);
}

// A text with the numbers of its lines beside it.
function textEditor(text, label) {
  const numbers = h("pre.numbers", { "aria-hidden": "true" });
  const area = h("textarea", { "aria-label": label, "aria-describedby": "problems", spellcheck: "false", autocomplete: "off", autocapitalize: "off", wrap: "off", value: text });
  let wrong = [];
  let drawn = "";
  function draw() {
    const count = area.value.split("\n").length;
    const state = `${count} ${wrong}`;
    if (state === drawn) return;
    drawn = state;
    const marked = new Set(wrong);
    const parts = [];
    for (let line = 1; line <= count; line += 1) {
      if (marked.has(line)) parts.push(h("b", line), "\n");
      else if (typeof parts.at(-1) === "string") parts.push(`${parts.pop()}${line}\n`);
      else parts.push(`${line}\n`);
    }
    fill(numbers, parts);
    area.rows = Math.min(Math.max(count + 1, 14), 36);
  }
  const follow = () => { numbers.scrollTop = area.scrollTop; };
  area.addEventListener("input", draw);
  area.addEventListener("scroll", follow);
  draw();
  const mark = (lines) => { wrong = lines.filter(Boolean); draw(); follow(); area.setAttribute("aria-invalid", String(wrong.length > 0)); };
  return { area, editor: h("div.editor", numbers, area), mark };
}
