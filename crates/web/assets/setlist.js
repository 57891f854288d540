// The list of sets. It includes those that are now empty, so that the change that emptied one can be undone.

import { fill, h, header, keyed, region } from "./dom.js";
import { get, may, query } from "./api.js";
import { counted, time } from "./format.js";
import { go } from "./site.js";
import { LOOK_MS, follow } from "./watch.js";

/**
 * @import { Revision } from "./revisions.js"
 * @typedef {{name: string, actions: number, schedules: number, team?: string, revision?: Revision}} Row
 */

// The API's limit for a list of revisions.
const REVISED_MAX = 100;

const [rows, summary, rest] = [h("tbody"), h("p.faint", { role: "status" }), h("p.faint")];
const search = h("input", { type: "search", name: "text", autocomplete: "off", "data-search": "", "aria-label": "Search sets", placeholder: "Name of a set", oninput: () => draw() });
const table = region("div.scroll", "All sets", h("table.listing.sets", h("thead", h("tr", ["Set", "Contents", "Last change", h("span.aside", "Operations")].map(header))), rows));
/** @type {Row[]} */
let sets = [];
let isCut = false;

fill(document.getElementById("main"),
  h("div.title", h("h1", "Sets"), summary, h("div.buttons", may("Declare") && h("button.primary", { type: "button", "data-key-press": "n", onclick: () => go("/declare") }, "New set"))),
  h("div.search", search), table, rest);

/** @param {Row} set */
function row({ name, actions, schedules, team, revision }) {
  const editor = may("Declare", { set: name }) && `/declare${query({ set: name })}`;
  return h("tr", h("td", h("a", { href: editor || `/actions${query({ set: name })}`, "data-name": "open" }, h("b", name)), team && h("span.why", `team ${team}`)),
    h("td", actions ? h("a", { href: `/actions${query({ set: name })}` }, counted(actions, "action")) : h("span.faint", "no actions"),
      schedules > 0 && [", ", h("a", { href: `/crons${query({ set: name })}` }, counted(schedules, "schedule"))]),
    h("td.change", revision && [`r${revision.number}, `, time(revision.at), revision.user && ` by ${revision.user}`, h("span.why", revision.summary)]),
    h("td.acts", editor && [h("a.button", { href: editor }, "Edit"), " ", revision && h("a.button", { href: `${editor}#revisions` }, "Revisions")]));
}

function draw() {
  const matching = sets.filter((it) => it.name.toLowerCase().includes(search.value.trim().toLowerCase()));
  fill(summary, sets.length > 0 && counted(matching.length, "set"));
  table.hidden = matching.length === 0;
  keyed(rows, matching, (/** @type {Row} */ it) => it.name, row);
  fill(rest, sets.length === 0 ? "No sets yet. A set is the group of actions, schedules and notifiers that one jobs file declares." : matching.length === 0 && "No set matches. ",
    isCut && `A set without actions is listed only while it is among the ${REVISED_MAX} that have changed last.`);
}

let revised = "";
follow(["crons"], async () => {
  /** @type {Revision[]} */
  const revisions = (await get("/revisions", { latest: true })).revisions;
  // The other lists can be long, and a set changes only with a revision.
  if (JSON.stringify(revisions) === revised) return;
  const [{ actions }, { crons }] = await Promise.all([get("/actions"), get("/crons", { all: true })]);
  /** @type {Map<string, Row>} */
  const all = new Map();
  /** @type {(name: string) => Row} */
  const rowOf = (name) => all.get(name) ?? /** @type {Row} */ (all.set(name, { name, actions: 0, schedules: 0 }).get(name));
  for (const revision of revisions) rowOf(revision.set).revision ??= revision;
  for (const { set, team, stepOf } of actions) if (set && !stepOf) Object.assign(rowOf(set), { team, actions: rowOf(set).actions + 1 });
  for (const { set } of crons) if (set) rowOf(set).schedules += 1;
  [revised, isCut] = [JSON.stringify(revisions), revisions.length >= REVISED_MAX];
  sets = [...all.values()].sort((a, b) => a.name.localeCompare(b.name));
  draw();
}, LOOK_MS);
