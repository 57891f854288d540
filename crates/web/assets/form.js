// What people type into forms: read as it is meant, or refused in words. Nothing is guessed, and what nobody
// has touched goes back as it came.

import { fill, h } from "./dom.js";
import { parseField } from "./zone.js";

// What is wrong with one input.
class Slip extends Error {
  constructor(input, words) {
    super(`${input.closest("label")?.querySelector("span")?.textContent ?? input.ariaLabel}: ${words}`);
    this.input = input;
  }
}

// The instant of a date with a time of day, in the chosen zone; undefined if there is none. One that is
// half typed has no value, and yet is not nothing.
export function instant(input) {
  if (input.validity.badInput) throw new Slip(input, "enter both a date and a time");
  return input.value ? parseField(input.value).toISOString() : undefined;
}

// A number of things; undefined if there is none. 5.000 is a five to one reader and five thousand to another.
export function whole(input) {
  const text = input.value.trim();
  if (!text && !input.validity.badInput) return undefined;
  if (!/^\d{1,15}$/.test(text)) throw new Slip(input, "enter a whole number using only digits, like 5000");
  return Number(text);
}

// Says why a form was not taken: beside the input that is wrong, or else above the buttons.
export function tell(form, problem, error, input = error.input) {
  for (const former of form.querySelectorAll("[aria-invalid]")) former.removeAttribute("aria-invalid");
  if (input) (input.closest("label") ?? input.parentElement).after(problem);
  else form.querySelector(".buttons").before(problem);
  fill(problem, error.message);
  problem.hidden = false;
  if (!input) return problem.scrollIntoView({ block: "nearest" });
  input.closest("details")?.setAttribute("open", "");
  input.setAttribute("aria-invalid", "true");
  input.addEventListener("input", () => input.removeAttribute("aria-invalid"), { once: true });
  input.focus();
}

// A field for any text. Enter submits its form, as in a field of one line; with Shift it begins another line.
export function text(props, value) {
  const box = h("textarea", { rows: 1, spellcheck: "false", autocomplete: "off", ...props, value: value ?? "" });
  // A browser makes one line end of all that there are.
  box.given = { text: value, shown: box.value };
  const fit = () => { box.rows = Math.min(box.value.split("\n").length, 12); };
  box.addEventListener("input", fit);
  box.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    box.form.requestSubmit();
  });
  fit();
  return box;
}

// What such a field says; undefined if nobody has given anything.
export const textOf = (box) => (box.value === box.given.shown ? box.given.text : box.value || undefined);

// Parameters that have a field each, for their name and for their value.
export function freeFields(entries, label = "Add a parameter") {
  const rows = h("div.others", entries.map(field));
  const add = h("button.quiet", { type: "button", onclick: () => { rows.append(field()); rows.lastElementChild.querySelector("input").focus(); } }, label);
  const read = () => [...rows.children].map((row) => {
    const name = row.querySelector("input");
    const value = textOf(row.querySelector("textarea")) ?? "";
    if (!name.value && value) throw new Slip(name, `enter a name for the value “${value}”`);
    return [name.value, value];
  }).filter(([name]) => name);
  return { rows, add, read };
}

function field([name, value] = []) {
  const row = h("div.other", h("input", { "aria-label": "Parameter name", value: name ?? "", placeholder: "name", autocomplete: "off" }),
    text({ "aria-label": "Parameter value", placeholder: "value (Shift+Enter for a new line)" }, value));
  row.append(h("button.quiet", { type: "button", "aria-label": "Remove this parameter", onclick: () => row.remove() }, "✕"));
  return row;
}

// Whether a parameter can be said as one line of NAME=VALUE.
export const isLine = ([name, value]) => Boolean(name) && !/[=\r\n]/.test(name) && !/[\r\n]/.test(value) && name === name.trim() && value === value.trim();

// Reads lines of NAME=VALUE.
export function lines(input) {
  return input.value.split("\n").filter((line) => line.trim()).map((line) => {
    const [, name, value] = /^\s*([^=]*?)\s*=(.*)$/.exec(line) ?? [];
    if (!name) throw new Slip(input, `“${line.trim()}” must be NAME=VALUE`);
    return [name, value.trim()];
  });
}

// Parameters as the API takes them; undefined if there are none.
export function parametersOf(entries) {
  const twice = entries.find(([name], place) => entries.findIndex(([other]) => other === name) < place);
  if (twice) throw new Error(`The parameter “${twice[0]}” is given twice.`);
  return entries.length ? Object.fromEntries(entries) : undefined;
}
