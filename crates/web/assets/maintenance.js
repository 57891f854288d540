// Maintenance: the form that starts it, the button that ends it, and the note on held work.

import { act, confirm, dialog, fill, h, toast } from "./dom.js";
import { get, may, post, remove } from "./api.js";
import { counted, time } from "./format.js";
import { onSubmit } from "./once.js";

/**
 * @typedef {{id: string, by: string, reason: string, until: string}} Hold
 * @typedef {Hold & {actions: string[], actionCount: number, running: number, mayEnd: boolean}} Maintenance
 */

const SELECTIONS = {
  actions: "actions with these names",
  tags: "actions with these tags",
  sets: "the actions of these sets",
  uses: "actions that use these shared limits",
  all: "all my actions",
};

/**
 * Says who holds work, why, and until when.
 * @param {Hold | undefined} hold
 */
export const held = (hold) => hold && [h("span.pill.warn", "held"),
  h("span.why", hold.by && `by ${hold.by} `, "until ", time(hold.until), hold.reason && `: ${hold.reason}`)];

/**
 * Names the steps that a pause does not hold.
 * @param {{continuingSteps?: string[]}} queue The response to the pause.
 */
export function showContinuingSteps({ continuingSteps }) {
  if (continuingSteps?.length) toast(`Unfinished runs still start these steps: ${continuingSteps.join(", ")}. To hold them, start maintenance.`);
}

/**
 * Returns the button that opens the form.
 * @param {string} [action] The action to suggest.
 */
export function startButton(action) {
  return may("StartMaintenance", action && { action }) && act("Start maintenance", { "data-name": "maintenance" }, () => openForm(action));
}

/**
 * Adds the details to the attention items about maintenance.
 * @param {{maintenance: Hold}[]} items
 */
export async function withDetails(items) {
  /** @type {Maintenance[]} */
  const all = items.length ? (await get("/maintenance")).maintenance : [];
  return items.map((item) => ({ ...item, maintenance: all.find((it) => it.id === item.maintenance.id) }));
}

/**
 * Describes when maintenance ends, whether its jobs have stopped, and what it holds.
 * @param {Maintenance} maintenance
 */
export function progressOf({ until, running, actions, actionCount }) {
  const more = actionCount > actions.length && ` and ${actionCount - actions.length} more`;
  return [", until ", time(until), "; ", running ? h("b", `${counted(running, "job")} still running`) : "nothing is running",
    actionCount > 1 && ["; ", actions.join(", "), more]];
}

/**
 * Returns the button that ends maintenance, if the user may.
 * @param {Maintenance} maintenance
 */
export function endButton({ id, mayEnd }) {
  return mayEnd && act("End maintenance", { "data-name": "end" }, async () => {
    if (await confirm("End the maintenance?", "Its held jobs start now.", "End now", "primary")) await remove(`/maintenance/${id}`);
  });
}

/** @param {string} [action] */
function openForm(action) {
  const kind = h("select", { name: "kind" }, Object.entries(SELECTIONS).map(([value, label]) => h("option", { value }, label)));
  const names = h("input", { name: "names", value: action, required: true, autocomplete: "off" });
  const duration = h("input", { name: "duration", value: "1h", required: true });
  const reason = h("input", { name: "reason", maxlength: 256 });
  const problem = h("p.problem", { role: "alert" });
  kind.addEventListener("change", () => { names.disabled = kind.value === "all"; });
  const start = async () => {
    const selected = names.disabled || names.value.split(/[\s,]+/).filter(Boolean);
    /** @type {Maintenance} */
    const started = await post("/maintenance", { [kind.value]: selected, duration: duration.value.trim(), reason: reason.value });
    box.close();
    toast(`Holding ${counted(started.actionCount, "action")}.`);
  };
  const fields = [["Hold", kind], ["Names, separated by commas", names], ["Duration, such as 30m or 2h", duration], ["Reason", reason]];
  const form = h("form.stack",
    h("p.faint", "Jobs, workflow steps and ticks wait, and their alarms are silent. Running jobs continue."),
    fields.map(([label, input]) => h("label.field", h("span", label), input)), problem, h("div.buttons", h("button.primary", "Hold jobs")));
  onSubmit(form, () => start().catch((error) => fill(problem, error.message)));
  const box = dialog("Start maintenance", form);
}
