// The form for the retention of job history.

import { fill, h, toast } from "./dom.js";
import { get, may, post } from "./api.js";
import { versioned } from "./edit.js";
import { tell, whole } from "./form.js";
import { onSubmit } from "./once.js";

/** @typedef {{jobHistoryCompactionEnabled: boolean, jobHistoryToKeep: number, jobHistoryMaxAge: string, forgetWorkersAfter: string, version: string}} Settings */

/** @returns {Promise<Settings>} */
const load = () => get("/meta/settings", { versioned: true });

/** @param {Settings} it */
const describe = (it) => ({ version: it.version, lines: [
  `Remove old jobs: ${it.jobHistoryCompactionEnabled ? "yes" : "no"}`, `Maximum number of jobs: ${it.jobHistoryToKeep || "no limit"}`,
  `Maximum age: ${it.jobHistoryMaxAge || "no limit"}`, `Forget offline workers after: ${it.forgetWorkersAfter}`] });

/**
 * Fills the card with the current settings.
 * @param {HTMLElement} card
 * @param {string} [outcome] The result of the last save.
 */
export async function drawRetention(card, outcome) {
  const settings = await load();
  const enabled = h("input", { type: "checkbox", name: "enabled", checked: settings.jobHistoryCompactionEnabled });
  const keep = h("input", { name: "keep", type: "number", min: 0, value: settings.jobHistoryToKeep || "", placeholder: "no limit" });
  const age = h("input", { name: "age", value: settings.jobHistoryMaxAge, placeholder: "no limit, or e.g. 30d", autocomplete: "off" });
  const [note, problem] = [h("p.faint", { role: "status" }, outcome), h("p.problem", { role: "alert", hidden: true })];
  const redraw = (/** @type {string | undefined} */ said = undefined) => drawRetention(card, said).catch((error) => toast(error.message, "bad"));
  const edit = versioned({ subject: "this setting", shown: describe(settings), load: () => load().then(describe), discard: () => redraw(), repeat: () => form.requestSubmit() });
  const canChange = may("ChangeSettings");
  const form = h("form.submit.narrow", h("label.check", enabled, " Remove old jobs and their output"),
    h("label.field", h("span", "Maximum number of jobs"), keep), h("label.field", h("span", "Maximum age"), age), edit.element, problem,
    canChange ? h("div.buttons", h("button.primary", "Save")) : h("p.faint", "Only administrators of the cluster can change this."), note);
  for (const input of [enabled, keep, age]) input.disabled = !canChange;
  onSubmit(form, async () => {
    fill(note);
    problem.hidden = true;
    try {
      const wanted = { jobHistoryCompactionEnabled: enabled.checked, jobHistoryToKeep: whole(keep) ?? 0, jobHistoryMaxAge: age.value.trim() };
      if (await edit.send((version) => post("/meta/settings", { ...wanted, ...version }))) await redraw("Saved. This takes effect at the next cleanup of history.");
    } catch (error) {
      tell(form, problem, error);
    }
  });
  fill(card, h("h2", { id: "retention-title" }, "Job history"), form);
  card.hidden = false;
}
