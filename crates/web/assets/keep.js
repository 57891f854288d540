// Keeps the focus and the open lists when a part of the page is drawn again.

import { noteHeir } from "./steady.js";

const CONTROLS = "a, button, input, select, summary, [tabindex]";

/** @param {Element} it */
const nameOf = (it) => `${it.localName} ${it.getAttribute("data-name") ?? it.getAttribute("href") ?? it.ariaLabel ?? (it.matches("a, button") ? it.textContent : "")}`;

/**
 * Notes the state of an element. The returned function gives it to the element that has replaced it, or to the same one.
 * @param {Element} old
 * @returns {(drawn: Element) => void}
 */
export function keep(old) {
  const active = document.activeElement;
  /** @type {(within: Element, like: Element) => Element[]} */
  const namesakes = (within, like) => [...within.querySelectorAll(CONTROLS)].filter((it) => nameOf(it) === nameOf(like));
  const place = active && old.contains(active) ? namesakes(old, active).indexOf(active) : -1;
  const open = [...old.querySelectorAll("details")].map((it) => it.open);
  return (drawn) => {
    if (open.includes(true)) drawn.querySelectorAll("details").forEach((it, at) => { it.open ||= open[at]; });
    const heir = active && place >= 0 && namesakes(drawn, active)[place];
    if (!active || !(heir instanceof HTMLElement || heir instanceof SVGElement)) return;
    heir.focus({ preventScroll: true });
    noteHeir(active, heir);
  };
}
