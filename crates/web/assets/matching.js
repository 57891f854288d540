// Applies one operation to all jobs that match a filter, after counting them.

import { act, dialog, fill, h } from "./dom.js";
import { clock, counted, number, short, statusName } from "./format.js";
import { applyToAll, countAll, skipReasons } from "./retry.js";

/** @typedef {Record<string, string | number | boolean | undefined>} Filter */

const OPERATIONS = {
  cancel: { verb: "Cancel", done: "canceled", kind: "unfinished job", effect: "will be canceled" },
  retry: { verb: "Retry", done: "retried", kind: "finished job", effect: "will run again" },
  dismiss: { verb: "Dismiss", done: "dismissed", kind: "failed job", effect: "will no longer count as unresolved" },
  delete: { verb: "Delete", done: "deleted", kind: "job", effect: "will be permanently deleted, with all output" },
};

/** @type {Record<string, (value: string) => string | false>} */
const PHRASES = {
  actionText: (it) => `action contains “${it}”`,
  text: (it) => (/^[\p{L}\p{N}_.-]+=/u.test(it) ? `parameter ${it}` : `parameters contain “${it}”`),
  status: (it) => it.split(",").map(statusName).join(" or "),
  since: (it) => `scheduled since ${clock(it)}`,
  until: (it) => `scheduled until ${clock(it)}`,
  due: (it) => it === "false" && "scheduled for later",
  unresolved: () => "unresolved",
  cause: (it) => (/^[0-9a-f]{12}$/.test(it) ? `cause ${it}` : `error contains “${it}”`),
  exitCode: (it) => `exit code ${it}`,
  uses: (it) => `uses the limit ${it}`,
  parent: (it) => `children of ${short(it)}`,
  cron: () => "of one schedule",
  latest: () => false,
  withoutNotifications: () => false,
};

/**
 * Describes each condition of a filter.
 * @param {Filter} filter
 */
export const conditions = (filter) => Object.entries(filter).flatMap(([name, value]) => (value === undefined ? [] : (PHRASES[name]?.(String(value)) ?? `${name} ${value}`) || []));

/**
 * Opens the dialog. Jobs that are scheduled for later are left out of a filter with `due`, until the user includes them.
 * @param {Filter} filter
 * @param {{title?: string, only?: keyof typeof OPERATIONS}} [options]
 */
export function changeMatching(filter, { title = "All matching jobs", only } = {}) {
  const said = conditions(filter);
  const result = h("div", { role: "status" });
  const withLater = h("input", { type: "checkbox", name: "later", onchange: () => count() });
  const laterText = h("span");
  const later = h("label.check.later-jobs", { hidden: true }, withLater, laterText);
  const choice = h("fieldset.choice", { hidden: Boolean(only) }, h("legend", "Operation"), Object.entries(OPERATIONS).map(([name, { verb }]) =>
    h("label", h("input", { type: "radio", name: "operation", value: name, checked: name === (only ?? "cancel"), onchange: () => count() }), verb)));
  const box = dialog(title, said.length ? h("ul.said", said.map((it) => h("li", it))) : h("p.warn", "No filter is set, so this applies to the jobs of all actions."),
    filter.withoutNotifications && h("p.faint", "Notification jobs are left out, as in the list."), choice, later, result);
  const operation = () => /** @type {keyof typeof OPERATIONS} */ (choice.querySelector(":checked").value);
  /** @param {Filter[string]} due */
  const request = (due) => ({ operation: operation(), filter: { ...filter, due }, all: said.length === 0 });
  let round = 0;

  async function count() {
    const mine = round += 1;
    const isWanted = () => mine === round && box.open;
    const wanted = request(withLater.checked ? undefined : filter.due);
    fill(result, h("p.faint", "Counting…"));
    try {
      const progress = (/** @type {number} */ matched) => isWanted() && Boolean(fill(result, h("p.faint", `Counting… ${number(matched)}`)));
      const [all, delayed] = await Promise.all([countAll(wanted, progress), filter.due === true ? countAll(request(false), isWanted) : undefined]);
      if (!isWanted()) return;
      later.hidden = !delayed?.matched && !withLater.checked;
      fill(laterText, `Include ${counted(delayed?.matched ?? 0, "job")} scheduled for later`);
      offer(wanted, all, withLater.checked ? delayed?.matched : 0);
    } catch (error) {
      if (isWanted()) fill(result, h("p.problem", /** @type {Error} */ (error).message));
    }
  }

  /** @type {(wanted: object, all: {matched: number, skipped: Record<string, number>, ids: string[], selection: string}, delayed?: number) => void} */
  function offer(wanted, { matched, skipped, ids, selection }, delayed) {
    const { verb, kind, effect } = OPERATIONS[operation()];
    const mayBeLater = filter.due === undefined && ["cancel", "delete"].includes(operation()) && (!filter.status || String(filter.status).includes("waiting"));
    fill(result, h("p", h("b.matched", counted(matched, kind)), ` ${effect}`, delayed ? `, including ${number(delayed)} scheduled for later.` : mayBeLater ? ", including any that are scheduled for later." : ".", skipReasons(skipped)),
      operation() === "delete" && filter.latest && h("p.faint", "Earlier tries stay. To delete them too, tick “Earlier tries” under Filters."),
      ids.length > 0 && h("p.faint", ids.map((id) => [h("a", { href: `/jobs/${id}` }, h("code", short(id, ids))), " "]), matched > ids.length && "…"),
      h("div.buttons", act(`${verb} ${counted(matched, "job")}`, { kind: operation() === "retry" ? "primary" : "danger", disabled: matched === 0 }, () => apply({ ...wanted, selection }, matched, skipped)),
        h("button", { type: "button", onclick: () => box.close() }, "Go back")));
  }

  /** @type {(wanted: object, matched: number, skippedBefore: Record<string, number>) => Promise<void>} */
  async function apply(wanted, matched, skippedBefore) {
    for (const input of [...choice.elements, withLater]) input.disabled = true;
    const { done } = OPERATIONS[operation()];
    const totals = await applyToAll(wanted, (part) => fill(result, h("p", `${number(part.changed)} ${done}, continuing…`)));
    const close = h("button.primary", { type: "button", onclick: () => box.close() }, "Close");
    fill(result, h("p", outcomeOf(done, matched, totals, skippedBefore)), h("div.buttons", close));
    close.focus();
  }
  count();
}

/**
 * Accounts for every job that was counted.
 * @param {string} done The verb in the past tense.
 * @param {number} matched
 * @param {import("./retry.js").Totals} totals
 * @param {Record<string, number>} skippedBefore The jobs that the count has left out already.
 */
export function outcomeOf(done, matched, { changed, skipped }, skippedBefore) {
  if (changed >= matched) return `${counted(changed, "job")} ${done}.`;
  /** @type {Record<string, number>} */
  const reasons = {};
  let rest = matched - changed;
  for (const [reason, count] of Object.entries(skipped)) {
    const more = Math.min(rest, count - (skippedBefore[reason] ?? 0));
    if (more <= 0) continue;
    reasons[reason] = more;
    rest -= more;
  }
  if (rest > 0) reasons["started, finished or handled by someone else since the count"] = rest;
  return [`${number(changed)} of ${counted(matched, "job")} ${done}.`, skipReasons(reasons)];
}
