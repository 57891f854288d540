// Saves an edit with the version that its form showed, so that it cannot overwrite a change that its author has not seen.

import { dialog, fill, h } from "./dom.js";
import { differences } from "./diff.js";
import { tell } from "./form.js";
import { onSubmit, settle } from "./once.js";

/**
 * @typedef {{version: string, lines: string[]}} Shown The version of a thing, and its description.
 *
 * @typedef {object} Edit
 * @property {string} subject Such as "this schedule".
 * @property {Shown} shown
 * @property {() => Promise<Shown>} load Reads the thing as it is now.
 * @property {() => unknown} discard Shows the thing as it is now, in place of the edit.
 * @property {() => unknown} repeat Tries again, after the user has chosen to overwrite.
 * @property {string} [overwrite] The label of that choice.
 */

/** @type {Shown} */
export const ABSENT = { version: "none", lines: [] };

/**
 * Returns the lines that only one of two descriptions has.
 * @type {(before: string[], after: string[]) => string[]}
 */
function changedLines(before, after) {
  /** @type {(sign: string, some: string[], others: string[]) => string[]} */
  const signed = (sign, some, others) => {
    const left = new Map();
    for (const line of others) left.set(line, (left.get(line) ?? 0) + 1);
    return some.filter((line) => line && left.set(line, (left.get(line) ?? 0) - 1).get(line) < 0).map((line) => `${sign} ${line}`);
  };
  return [...signed("-", before, after), ...signed("+", after, before)];
}

/**
 * Returns the function through which a form sends its requests, and the element in which a conflict appears.
 * @param {Edit} edit
 */
export function versioned({ subject, shown, load, discard, repeat, overwrite = "Overwrite their change" }) {
  const element = h("div.conflict");
  let seen = shown;

  /** @param {Shown} theirs */
  function showConflict(theirs) {
    const [isDeleted, isCreated] = [theirs === ABSENT, seen === ABSENT];
    /** @type {(label: string, work: () => unknown) => HTMLElement} */
    const choice = (label, work) => h("button", { type: "button", onclick: () => { settle(); seen = theirs; fill(element); work(); } }, label);
    const lines = isDeleted ? [] : changedLines(seen.lines, theirs.lines);
    const what = isCreated ? `${subject} already exists` : `someone has ${isDeleted ? "deleted" : "changed"} ${subject} since you opened it`;
    const message = h("p", { role: "alert", tabindex: "-1" }, h("b", "Nothing was saved: "), what, ".");
    fill(element, message, lines.length > 0 && differences([[isCreated ? "The existing one" : "Their change", ...lines].join("\n")]),
      h("div.choices", choice("Discard my edit", discard), choice(isDeleted ? "Create it again" : isCreated ? "Replace it" : overwrite, repeat)));
    message.focus();
    element.scrollIntoView({ block: "nearest" });
  }

  /**
   * Resolves to undefined after a conflict.
   * @template T
   * @param {(version: {ifVersion: string}) => Promise<T>} request
   */
  async function send(request) {
    fill(element);
    try {
      return await request({ ifVersion: seen.version });
    } catch (error) {
      if (/** @type {{detail?: {field?: string}}} */ (error).detail?.field !== "ifVersion") throw error;
      return void showConflict(await load());
    }
  }
  return { element, send };
}

/**
 * Opens a form that edits one thing.
 * @param {Pick<Edit, "subject" | "shown" | "load"> & {title: string, verb: string, fields: unknown[], reopen: () => unknown,
 *   save: (version: {ifVersion: string}) => Promise<any>, done: (answer: any) => unknown}} options
 */
export function editDialog({ title, verb, fields, reopen, save, done, ...thing }) {
  const edit = versioned({ ...thing, discard: () => { box.close(); reopen(); }, repeat: () => form.requestSubmit() });
  const problem = h("p.problem", { role: "alert", hidden: true });
  const form = h("form.submit", { novalidate: true }, fields, edit.element, problem,
    h("div.buttons", h("button.primary", verb), h("button", { type: "button", onclick: () => box.close() }, "Cancel")));
  const box = dialog(title, form);
  onSubmit(form, async () => {
    problem.hidden = true;
    try {
      const answer = await edit.send(save);
      if (answer === undefined) return;
      box.close();
      await done(answer);
    } catch (error) {
      tell(form, problem, error);
    }
  });
}
