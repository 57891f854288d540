// The revisions of a set, and the dialog that previews a change to one.

import { act, dialog, fill, h, keyed } from "./dom.js";
import { declare, declareAsShown, get } from "./api.js";
import { differences, outdated } from "./diff.js";
import { revisionNote } from "./revisions.js";
import { LOOK_MS, follow } from "./watch.js";

/** @import { Revision } from "./revisions.js" */

/**
 * Shows what a declaration would change, and then makes exactly those changes.
 * @param {{title: string, note: string, verb: string, request: object, done: () => unknown}} change
 */
export async function preview(change, isAgain = false) {
  const { title, note, verb, request, done } = change;
  const planned = await declare({ ...request, dryRun: true });
  const apply = async () => (await declareAsShown(request, planned) ? done() : preview(change, true));
  const texts = planned.differences.map((/** @type {{text: string}} */ it) => it.text);
  const box = dialog(title, h("div.stack", isAgain && outdated(), h("p", planned.changed ? note : "Nothing would change."),
    planned.warnings?.map((/** @type {string} */ it) => h("p.warn", it)), planned.changed && differences(texts, planned.leftOut),
    h("div.buttons", planned.changed && act(verb, { kind: "danger" }, apply), h("button", { type: "button", onclick: () => box.close() }, "Go back"))));
  // A second Enter must not agree to what nobody has read.
  if (isAgain) box.querySelector("button.quiet").focus();
}

/**
 * Returns the list of a set's revisions.
 * @param {string} set
 * @param {() => unknown} done Called after a rollback.
 */
export function revisionList(set, done) {
  const list = h("ul.revisions");
  const element = h("section.card", { id: "revisions", "aria-label": "Revisions", hidden: true }, h("h2", "Revisions"), list);
  /** @param {number} number */
  const load = (number) => get(`/revisions/${encodeURIComponent(set)}`, { number });
  /** @param {number} number */
  async function rollBack(number) {
    const { text } = await load(number);
    if (!text) throw new Error("The set was too large to keep with this revision. Apply your own copy of its file.");
    await preview({ title: `Roll back to r${number}?`, note: "This becomes a new revision. Paused schedules stay paused.", verb: "Roll back", request: { text, rollbackOf: number }, done });
  }
  /** @param {Revision & {isLatest: boolean}} it */
  function row(it) {
    const body = h("div");
    const show = () => body.firstChild || load(it.number).then(
      (found) => fill(body, differences(found.differences.trim().split(/\n+(?=\S)/))), (error) => fill(body, h("p.problem", error.message)));
    return h("li", h("details", { ontoggle: show }, h("summary", revisionNote(it)), body),
      !it.isLatest && act("Roll back", { kind: "small", "aria-label": `Roll back to r${it.number}` }, () => rollBack(it.number)));
  }
  follow(["crons"], async () => {
    /** @type {Revision[]} */
    const all = (await get("/revisions", { set })).revisions;
    const isFirst = element.hidden;
    element.hidden = all.length === 0;
    keyed(list, all.map((it, place) => ({ ...it, isLatest: place === 0 })), (/** @type {Revision} */ it) => it.number, row);
    if (isFirst && location.hash === "#revisions") element.scrollIntoView();
  }, LOOK_MS);
  return element;
}
