// The same to all jobs that match a filter: first counted, then done.

import { act, dialog, fill, h } from "./dom.js";
import { counted, number, short } from "./format.js";
import { applyToAll, countAll, skipReasons } from "./retry.js";

const WORDS = {
  cancel: ["Cancel", ["unfinished job will be canceled", "unfinished jobs will be canceled"]],
  retry: ["Retry", ["finished job will run again as a new job", "finished jobs will run again as new jobs"]],
  dismiss: ["Dismiss", ["failed job will no longer count as unresolved", "failed jobs will no longer count as unresolved"]],
  delete: ["Delete", ["job and its output will be permanently deleted", "jobs and their output will be permanently deleted"]],
};

export function bulk(filter) {
  const names = Object.entries(filter).filter(([name]) => name !== "withoutNotifications");
  const said = names.length
    ? h("ul.said", names.map(([name, value]) => h("li", h("b", name), ` ${value}`)))
    : h("p.warn", "No filter is set, so this applies to all jobs.");
  const result = h("div", { role: "status", "aria-live": "polite" });
  const choice = h("fieldset.choice", h("legend", "Operation"), Object.entries(WORDS).map(([name, [label]], place) =>
    h("label", h("input", { type: "radio", name: "operation", value: name, checked: place === 0, onchange: () => count() }), label)));
  const box = dialog("All matching jobs", said, filter.withoutNotifications && h("p.faint", "Notification jobs are left out, as in the list."), choice, result);
  const operation = () => choice.querySelector(":checked").value;
  const form = (more) => ({ operation: operation(), filter, all: names.length === 0, ...more });
  let round = 0;

  async function count() {
    round += 1;
    const mine = round;
    fill(result, h("p.faint", "Counting…"));
    const isWanted = () => mine === round && box.open;
    const all = await countAll(form(), (matched) => isWanted() && Boolean(fill(result, h("p.faint", `Counting… ${number(matched)}`)))).catch((error) => ({ error }));
    if (!isWanted()) return;
    if (all.error) return void fill(result, h("p.problem", all.error.message));
    const { matched, skipped, ids, selection } = all;
    const [verb, [one, many]] = WORDS[operation()];
    fill(result, h("p", h("b", { class: "matched" }, number(matched)), ` ${matched === 1 ? one : many}.`, skipReasons(skipped)),
      ids.length > 0 && h("p.faint", ids.map((id) => [h("a", { href: `/jobs/${id}` }, h("code", short(id, ids))), " "]), matched > ids.length && "…"),
      h("div.buttons", act(`${verb} ${counted(matched, "job")}`, { kind: operation() === "retry" ? "primary" : "danger", disabled: matched === 0 }, () => carryOut(selection)),
        h("button", { type: "button", onclick: () => box.close() }, "Go back")));
  }

  async function carryOut(selection) {
    for (const radio of choice.elements) radio.disabled = true;
    const { changed, skipped } = await applyToAll(form({ selection }), (part) => fill(result, h("p", `${number(part.changed)} done, continuing…`)));
    fill(result, h("p", `${number(changed)} done.`, skipReasons(skipped)));
    result.append(h("div.buttons", h("button.primary", { type: "button", onclick: () => box.close() }, "Close")));
    result.querySelector("button").focus();
  }
  count();
}
