// Actions: what jobs can run, who says what they are, and when they run by themselves.

import { act, fill, h, header, keyed, region, visible } from "./dom.js";
import { get, may } from "./api.js";
import { backlogNotice } from "./backlog.js";
import { called, declaredBy, edit, inWords, nextRun, outcome, place } from "./cron.js";
import { amounts, counted, number, parameters, selector } from "./format.js";
import { graphView } from "./graph.js";
import { gridView } from "./grid.js";
import { historyView } from "./history.js";
import { held, startButton } from "./maintenance.js";
import { lookUpNames, workerLink } from "./names.js";
import { outcomeStrip, summaries } from "./outcomes.js";
import { revisionNote } from "./revisions.js";
import { preview } from "./sets.js";
import { submit } from "./submit.js";
import { LOOK_MS, follow } from "./watch.js";
import { go, ownPath } from "./site.js";
import { listFilters, tagLinks } from "./listing.js";

const WORKERS_NAMED = 12;
const ROWS = 200;
// Of one action the others are on its own page.
const CRONS_SHOWN = 4;
const CRONS_MAX = 1000;

const chosen = decodeURIComponent(ownPath().split("/")[2] ?? "");
const main = document.getElementById("main");
const encode = encodeURIComponent;
const columns = (...names) => h("thead", h("tr", names.map(header)));

if (chosen) one();
else all();

// Who says what an action is.
function sayer(action) {
  if (action.builtIn) return h("span.faint", "built in");
  return action.set ? declaredBy(action) : h("span.faint", "worker config");
}

const isWorkflow = (action) => action.steps?.length > 0;
const runners = ({ workerCount, set }) => (workerCount ? counted(workerCount, "worker") : h("span.pill.warn", { title: set && "A worker must allow this action in declared_actions and have matching labels" }, "no worker"));

function all() {
  const rows = h("tbody");
  const summary = h("p.faint", { role: "status" });
  const search = listFilters("Filter the actions", () => refresh());
  const more = h("button", { type: "button", hidden: true, onclick: () => { rowsMax += ROWS; refresh(); } }, "Show more");
  let rowsMax = ROWS;
  let items = [];
  fill(main,
    h("div.title", h("h1", "Actions"), summary, h("div.buttons", may("Declare") && h("button.primary", { type: "button", "data-key-press": "n", onclick: () => go("/declare") }, "New action"))),
    search.form, h("div.stack", region("div.scroll", "All actions", h("table.listing", columns("Action", "Last 20 runs", "Schedules", "Declared by", "Offered by"), rows)), more));
  const row = ({ action, crons, isCut, recent }) => h("tr",
    h("td", h("a", { href: `/actions/${encode(action.name)}`, "data-name": "open" }, h("b", action.name)), h("span.why", action.description), tagLinks("/actions", action.tags)),
    h("td.recent", outcomeStrip(recent)),
    h("td", crons.slice(0, CRONS_SHOWN).map((cron) => h("span.line-of", h("a", { href: place(cron), "data-name": cron.id }, cron.name || "unnamed"), " ", h("code", cron.schedule), inWords(cron))),
      (crons.length > CRONS_SHOWN || isCut) && h("a", { href: `/crons?text=${encode(action.name)}` }, isCut ? "all schedules" : `and ${number(crons.length - CRONS_SHOWN)} more`),
      !crons.length && !isCut && h("span.faint", "no schedules")),
    h("td", sayer(action), action.team && h("span.why", `team ${action.team}`)),
    h("td", isWorkflow(action) ? h("span.faint", `workflow of ${counted(action.steps.length, "step")}`) : runners(action), action.maintenance && h("div", held(action.maintenance))));
  async function load() {
    const { text, tag, set } = search.values();
    const [{ actions }, { crons }] = await Promise.all([get("/actions", { text, tag, set, limit: search.limit(rowsMax) }), get("/crons", { all: true, text, tag, limit: CRONS_MAX })]);
    more.hidden = actions.length <= rowsMax;
    const shown = actions.slice(0, rowsMax);
    fill(summary, shown.length ? `${more.hidden ? "" : "first "}${counted(shown.length, "action")}` : "No action matches.");
    // Both lists are in the order of the actions: of those behind the last cron nothing is known.
    const end = crons.length === CRONS_MAX ? crons.at(-1).action : undefined;
    const brief = ({ id, action, name, schedule, timeZone, inWords, nextRun }) => ({ id, action, name, schedule, timeZone, inWords, nextRun });
    const of = new Map(crons.map((it) => [it.action, []]));
    for (const cron of crons) of.get(cron.action).push(brief(cron));
    items = actions.map((action) => ({ action, tags: action.tags, set: action.set, nextRun: of.get(action.name)?.map((it) => it.nextRun).sort()[0],
      crons: of.get(action.name) ?? [], isCut: end !== undefined && action.name >= end }));
    await loadOutcomes();
  }
  async function loadOutcomes() {
    const listed = items;
    const recent = await summaries("actions", listed.map((it) => it.action.name));
    if (listed === items) keyed(rows, search.arrange(listed.map((it) => ({ ...it, recent: recent.get(it.action.name) }))).slice(0, rowsMax), (it) => it.action.name, row);
  }
  follow(["ended jobs"], loadOutcomes);
  const refresh = follow(["crons", "workers", "queues"], load);
}

function one() {
  const title = h("div.title", h("h1", chosen));
  const facts = h("section.card", { "aria-label": "Action details" });
  const told = h("section.card", { "aria-label": "Parameters" });
  const rows = h("tbody");
  const none = h("p.faint", { hidden: true }, "This action has no schedules. It only runs when a job is submitted.");
  const table = region("div.scroll", "Table of schedules", h("table.listing", columns("Schedule", "Last 20 runs", "Last run", "When", "Next", "Declared by"), rows));
  const definition = h("section.card", { "aria-labelledby": "definition-title", hidden: true });
  const grid = gridView(() => refresh());
  const history = historyView(chosen);
  const workflow = h("section.card", { id: "workflow", "aria-label": "Workflow", hidden: true });
  let hasSteps = false;
  let drawnSteps;
  fill(main, title, h("div.stack", backlogNotice(chosen), workflow, grid.element, history.element, h("div.halves", facts, told),
    h("section", { "aria-labelledby": "crons-title" },
      h("div.tools", h("h2", { id: "crons-title" }, "Schedules"), h("span.push"), may("PutCron", { action: chosen }) && h("button", { type: "button", "data-key-press": "n", onclick: () => edit(undefined, refresh, { action: chosen }) }, "New schedule")), table, none),
    definition));
  const row = (cron) => h("tr",
    h("td", h("a", { href: place(cron), "data-name": "open", title: called(cron) }, h("b", cron.name || "unnamed")), h("span.why", parameters(cron.parameters))),
    h("td.recent", outcomeStrip(cron.recent)),
    h("td.outcome", outcome(cron)),
    h("td", h("code", cron.schedule), inWords(cron)),
    h("td", nextRun(cron)), h("td", declaredBy(cron)));

  async function load() {
    let action;
    try {
      action = await get(`/actions/${encode(chosen)}`);
    } catch (error) {
      if (error.status !== 404 && error.status !== 403) throw error;
      return void fill(main, h("div.title", h("h1", "No such action")), h("p", error.message), h("p", h("a", { href: "/actions" }, "All actions")));
    }
    const { crons } = await get("/crons", { all: true, action: chosen, limit: CRONS_MAX });
    const [recent, names, { revisions }] = await Promise.all([summaries("crons", crons.map((it) => it.id)), lookUpNames(action.workerCount > WORKERS_NAMED ? [] : action.workers), get("/revisions", { action: chosen })]);
    for (const cron of crons) cron.recent = recent.get(cron.id);
    document.title = visible(`${chosen} · actions · stint`);
    hasSteps = isWorkflow(action);
    workflow.hidden = !hasSteps;
    if (hasSteps && drawnSteps !== (drawnSteps = JSON.stringify(action.steps))) {
      const graph = graphView();
      fill(workflow, h("h2", counted(action.steps.length, "step")), graph.element);
      graph.draw(action.steps.map((definition) => ({ definition })));
    }
    const canRun = hasSteps || action.workers.length > 0;
    fill(title, h("h1", chosen), !canRun && runners(action), held(action.maintenance), h("div.buttons",
      may("SubmitJob", { action: chosen }) && canRun && !action.stepOf && h("button", { type: "button", onclick: () => submit({ action: chosen }) }, "Submit a job"),
      startButton(chosen),
      may("Declare", action) && action.set && !action.stepOf && [
        h("button", { type: "button", onclick: () => go(`/declare?set=${encode(action.set)}&action=${encode(chosen)}`) }, "Edit action"),
        act("Remove", { kind: "danger" }, () => removal(action))]));
    drawFacts(action, names, revisions[0]);
    table.hidden = !crons.length;
    none.hidden = crons.length > 0;
    keyed(rows, crons, called, row);
    if (hasSteps) await grid.load({ action: chosen });
    if (!action.set || action.stepOf || !may("GetDeclarations", action)) return void (definition.hidden = true);
    const { text } = await get("/declarations", { set: action.set, action: chosen });
    fill(definition, h("h2", { id: "definition-title" }, "Definition"), h("pre.text", { tabindex: "0" }, text));
    definition.hidden = false;
  }

  function drawFacts(action, names, revision) {
    const row = (name, ...value) => (value.flat().some((it) => it) ? [h("dt", name), h("dd", value)] : []);
    const { first, factorPercent, max } = action.backoff;
    fill(facts, h("h2", "Action details"), action.description && h("p", action.description), h("dl.facts",
      row("Declared by", sayer(action)), row("Team", action.team), row("Tags", tagLinks("/actions", action.tags)),
      row("Last change", revision && [revisionNote(revision), may("Declare", action) && [" ", h("a", { href: `/declare?set=${encode(action.set)}#revisions` }, "all revisions")]]),
      row("Step of", action.stepOf && h("a", { href: `/actions/${encode(action.stepOf)}` }, action.stepOf)),
      !hasSteps && row("Offered by", action.workerCount > WORKERS_NAMED ? runners(action) : action.workers.map((it, index) => [index > 0 && ", ", workerLink(it, names.get(it))])),
      row("Where", selector(action.where)), row("Prefer", action.prefer),
      row("Jobs", h("a", { href: `/jobs?action=${encode(chosen)}` }, "view all")),
      row("Deadline", action.deadline || "none"), row("Stop timeout", action.stopTimeout),
      !hasSteps && row("Retries", action.retries ? `${number(action.retries)}, after ${first}${factorPercent > 100 ? `, backing off up to ${max}` : ""}` : "none"),
      row("Capacity", action.capacityMap && Object.keys(action.capacityMap).length > 0 && amounts(action.capacityMap)),
      !hasSteps && row("On worker loss", { reclaim: "run on another worker", abandon: "do not run again" }[action.onWorkerLoss]),
      row("Children", action.children && "jobs can submit child jobs")));
    const rule = (it) => [it.required && "required", it.default !== undefined && `default ${JSON.stringify(it.default)}`, it.minimum !== undefined && `at least ${it.minimum}`, it.maximum !== undefined && `at most ${it.maximum}`,
      it.values?.length > 0 && `one of ${it.values.join(", ")}`, it.pattern && `matches ${it.pattern}`, it.bytesMax !== undefined && `at most ${counted(it.bytesMax, "byte")}`].filter(Boolean).join("; ");
    fill(told, h("h2", "Parameters"), action.parameters.length > 0 && h("dl.facts", action.parameters.map((it) => [h("dt", h("code", it.name)), h("dd", it.description, h("span.why", rule(it)))])),
      h("p.faint", action.onlyDeclared ? action.parameters.length ? "No other parameters are accepted." : "No parameters." : action.parameters.length ? "Other parameters are accepted too." : "Any parameters are accepted."));
  }

  // Shows what would go, with the schedules that came with it, before it does.
  function removal({ set }) {
    const request = { text: `set = ${JSON.stringify(set)}\n`, prune: true, action: chosen };
    return preview({ title: `Remove ${chosen}?`, note: "New jobs will be rejected. Existing jobs will still run.", verb: "Remove", request, done: () => go("/actions") });
  }
  const refresh = follow(["crons", "cron jobs", "workers", "queues"], load, LOOK_MS);
  // `load` reports an action that the user may not see.
  const loadHistory = async () => history.load(`/actions/${encode(chosen)}/stats`, { unresolved: (await get("/failures", { action: chosen })).total });
  follow(["ended jobs"], () => loadHistory().catch((error) => { if (error.status !== 403) throw error; }), LOOK_MS);
  follow(["jobs"], () => hasSteps && grid.load({ action: chosen }));
}
