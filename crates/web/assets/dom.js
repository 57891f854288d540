// Elements: made, kept in step with what there is, and said aloud.

import { keep } from "./keep.js";
import { confirmOnEnter, once, settle } from "./once.js";
import { sited } from "./site.js";
import { noteDrawn, pinnedRows, steadyOrder } from "./steady.js";

const SVG = "http://www.w3.org/2000/svg";

// Replaces the bidi controls, with which a user's text could reorder the text around it.
export const visible = (text) => text.replace(/[\u202a-\u202e\u2066-\u2069]/g, "\ufffd");

// An element: h("td.wide", {title: "x", onclick: f}, "text", other elements, lists, or nothing).
export function h(what, ...rest) {
  return build(document.createElement(what.split(".")[0]), what, rest);
}

// The same of SVG.
export function s(what, ...rest) {
  return build(document.createElementNS(SVG, what.split(".")[0]), what, rest);
}

/** @param {unknown} title */
export const header = (title) => h("th", { scope: "col" }, title);

/**
 * Creates a named area that the keyboard can scroll.
 * @type {(what: string, label: string, ...content: unknown[]) => ReturnType<typeof h>}
 */
export const region = (what, label, ...content) => h(what, { tabindex: "0", role: "region", "aria-label": label }, content);

function build(element, what, rest) {
  const classes = what.split(".").slice(1);
  if (classes.length) element.classList.add(...classes);
  const [first] = rest;
  const isPlain = first && typeof first === "object" && !(first instanceof Node) && !Array.isArray(first);
  if (isPlain) {
    rest.shift();
    for (const [name, value] of Object.entries(first)) set(element, name, value);
  }
  element.append(...nodes(element, rest));
  return element;
}

function set(element, name, value) {
  if (value === undefined || value === null || value === false) return;
  if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
  else if (name === "value" || name === "checked" || name === "disabled" || name === "selected") element[name] = value;
  else if (name === "href" || name === "action") element.setAttribute(name, sited(value));
  else if (name === "title") element.setAttribute(name, visible(String(value)));
  else element.setAttribute(name, value === true ? "" : value);
}

function nodes(parent, things) {
  const all = things.flat(Infinity).filter((it) => it !== undefined && it !== null && it !== false && it !== "");
  // The text of a textarea is sent back to the cluster, so it must stay as it is.
  return parent.localName === "textarea" ? all : all.map((it) => (typeof it === "string" ? visible(it) : it));
}

// Puts these in the place of what an element has.
export function fill(element, ...things) {
  const restore = keep(element);
  element.replaceChildren(...nodes(element, things));
  restore(element);
  return element;
}

// Makes the children of an element those of a list, and leaves alone what has not changed, so that
// neither the focus nor a selection is lost.
export function keyed(parent, items, keyOf, draw) {
  const known = new Map([...parent.children].map((child) => [child.dataset.key, child]));
  const wanted = new Map(items.map((item) => [String(keyOf(item)), item]));
  const pinned = pinnedRows(parent);
  const order = steadyOrder([...wanted.keys()], pinned.map((it) => it.dataset.key), (key) => known.has(key));
  const before = [...known.keys()];
  let isBehind = pinned.length > 0 && order.join() !== [...wanted.keys()].join();
  let place = parent.firstElementChild;
  for (const [index, key] of order.entries()) {
    const state = JSON.stringify(wanted.get(key));
    let child = known.get(key);
    known.delete(key);
    child?.classList.toggle("gone", !wanted.has(key));
    if (wanted.has(key) && child?.state !== state) {
      let drawn = draw(wanted.get(key));
      drawn.dataset.key = key;
      drawn.state = state;
      if (child) {
        const [restore, isFirst] = [keep(child), place === child];
        const height = index < pinned.length - 1 && child.offsetHeight;
        child.replaceWith(drawn);
        if (height && Math.abs(drawn.offsetHeight - height) > 1) {
          drawn.replaceWith(drawn = child);
          isBehind = true;
        }
        if (isFirst) place = drawn;
        restore(drawn);
      }
      child = drawn;
    }
    if (child === place) place = place.nextElementSibling;
    else parent.insertBefore(child, place);
  }
  for (const child of known.values()) child.remove();
  const hasShifted = before.some((key, index) => index < order.length && order[index] !== key);
  noteDrawn(parent, hasShifted, isBehind && { row: parent.children[pinned.length - 1], redraw: () => keyed(parent, items, keyOf, draw) });
}

// Says something for a few seconds, also to those who listen.
export function toast(text, kind = "") {
  const place = document.getElementById("toasts");
  const note = h(`p.toast${kind && `.${kind}`}`, text);
  place.append(note);
  setTimeout(() => note.remove(), kind === "bad" ? 12000 : 5000);
}

let dialogs = 0;

// A dialog that is gone when it is closed. There may be one above another.
export function dialog(title, ...content) {
  // A button that first asks the cluster may have been pressed again meanwhile.
  for (const it of document.querySelectorAll("dialog")) if (it.querySelector("h2").textContent === title) it.close();
  const id = `dialog-title-${dialogs += 1}`;
  const heading = h("h2", { id }, title);
  const close = h("button.quiet", { type: "button", "aria-label": "Close", onclick: () => box.close() }, "✕");
  const box = h("dialog", { "aria-labelledby": id }, h("div.dialog-head", heading, close), content);
  box.addEventListener("close", () => { box.remove(); settle(); });
  document.body.append(box);
  box.showModal();
  confirmOnEnter(box);
  settle();
  return box;
}

// Asks before something is done that cannot be undone. Resolves to whether it is to be done.
export function confirm(title, text, verb, kind = "danger") {
  return new Promise((resolve) => {
    let answer = false;
    const yes = h(`button.${kind}`, { type: "button", onclick: () => { answer = true; box.close(); } }, verb);
    const no = h("button", { type: "button", onclick: () => box.close() }, "Go back");
    const box = dialog(title, h(typeof text === "string" ? "p" : "div.stack", text), h("div.buttons", yes, no));
    box.addEventListener("close", () => resolve(answer));
  });
}

// A button that does something, and says so when it cannot.
export function act(label, props, work) {
  const { kind = "", ...others } = props;
  const button = h(`button${kind && `.${kind}`}`, { type: "button", ...others }, label);
  button.addEventListener("click", () => once(button, work).catch((error) => toast(error.message, "bad")));
  return button;
}
