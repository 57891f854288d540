// Keeps a live list still under the pointer, so that a click reaches the row that it was aimed at.
//
// While the pointer is on a row with controls, that row and those above it keep their places. The list catches up when
// the pointer leaves. If something above the list grows, the page scrolls by as much. A button that takes the place of
// another one ignores clicks until the user can have seen it.

// A pointer that has rested this long aims at nothing, and a finger leaves no pointer behind.
const RESTING_MS = 60000;
const TOUCH_MS = 5000;
// A tap this soon after rows have moved was aimed at another row.
const REACTION_MS = 600;
// The time in which a user notices that a button has another label, and holds back a click.
const READING_MS = 1500;

/** @type {{x: number, y: number} | undefined} */
let pointer;
let expiry = 0;
/** @type {Map<Element, {row: Element, redraw: () => void}>} The lists that are out of date. */
const behind = new Map();
/** @type {WeakMap<Element, number>} */
const shiftedAt = new WeakMap();
/** @type {{list: Element, top: number, scroll: number} | undefined} The list under the pointer, and its place. */
let anchor;
/** The control under the pointer, when it came there by itself, and whether the user's click is about to replace it. */
let aim = { meaning: "", since: -Infinity, isClicked: false };
/** @type {{control?: Element, since: number}} The control that has inherited the focus from a different one. */
let heir = { since: -Infinity };
/** @type {Element | undefined} */
let clicked;
const note = Object.assign(document.createElement("p"), { className: "held-list", textContent: "The list waits until the pointer leaves this row." });

const pointedAt = () => (pointer ? document.elementFromPoint(pointer.x, pointer.y) : null);

/** @param {EventTarget | null} target */
const controlOf = (target) => (target instanceof Element && target.closest("button, input[type=checkbox]")) || undefined;

/**
 * Returns what a control does, and to which row. A count in its label may change.
 * @param {Element} [control]
 */
const meaningOf = (control) => (control ? `${control.closest("[data-key]")?.getAttribute("data-key")} ${control.textContent.replace(/[\d,]/g, "")}` : "");

/**
 * Notes what is under the pointer.
 * @param {boolean} isByUser Whether the user has moved the pointer or the page.
 */
function takeAim(isByUser) {
  const target = pointedAt();
  const meaning = meaningOf(controlOf(target));
  if (meaning !== aim.meaning) aim = { meaning, since: isByUser || aim.isClicked ? -Infinity : performance.now(), isClicked: false };
  const row = target?.closest("main [data-key]:has(button, input)");
  const list = row?.closest("dialog") ? undefined : row?.parentElement;
  anchor = list ? { list, top: list.getBoundingClientRect().top, scroll: scrollY } : undefined;
}

/** Scrolls the list back under the pointer, if what is above it has changed its height. */
function keepAnchor() {
  if (!anchor?.list.checkVisibility()) return;
  const shift = anchor.list.getBoundingClientRect().top - anchor.top;
  if (Math.abs(shift) < 1 || Math.abs(shift + scrollY - anchor.scroll) < 1) return;
  // A short page has no room to scroll.
  if (shift > 0) document.body.style.minHeight = `${Math.ceil(scrollY + shift + innerHeight)}px`;
  scrollBy({ top: shift, behavior: "instant" });
}

function catchUp() {
  if (behind.size === 0) return;
  const target = pointedAt();
  for (const { row, redraw } of [...behind.values()]) if (!row.contains(target)) redraw();
}

function release() {
  pointer = undefined;
  takeAim(true);
  catchUp();
}

/** @param {PointerEvent} event */
function track({ clientX: x, clientY: y, pointerType }) {
  pointer = { x, y };
  clearTimeout(expiry);
  expiry = setTimeout(release, pointerType === "touch" ? TOUCH_MS : RESTING_MS);
  takeAim(true);
  catchUp();
}

/** @param {PointerEvent} event */
function ignoreLateTap(event) {
  const list = event.target instanceof Element && event.target.closest("button")?.closest("[data-key]")?.parentElement;
  if (event.pointerType !== "touch" || !list || event.timeStamp - (shiftedAt.get(list) ?? -Infinity) > REACTION_MS) return;
  event.preventDefault();
  event.stopImmediatePropagation();
}

/** @param {PointerEvent} event */
function ignoreReplaced(event) {
  const control = controlOf(event.target);
  if (!control || !event.isTrusted) return;
  const isKey = event.detail === 0;
  const since = isKey ? heir.control === control && heir.since : aim.meaning === meaningOf(control) && aim.since;
  if (since === false || event.timeStamp - since > READING_MS) {
    clicked = control;
    aim.isClicked = !isKey;
    return;
  }
  event.preventDefault();
  event.stopImmediatePropagation();
  const said = Object.assign(document.createElement("p"), { className: "toast", textContent: "Nothing was done, because this button has just changed." });
  document.getElementById("toasts")?.append(said);
  setTimeout(() => said.remove(), 5000);
}

new MutationObserver(() => {
  if (!pointer) return;
  keepAnchor();
  takeAim(false);
}).observe(document.body, { subtree: true, childList: true, characterData: true, attributeFilter: ["hidden"] });
addEventListener("click", ignoreReplaced, true);
addEventListener("pointermove", track, { passive: true });
addEventListener("pointerdown", track, { passive: true });
addEventListener("click", ignoreLateTap, true);
addEventListener("scroll", () => {
  if (scrollY === 0) document.body.style.minHeight = "";
  takeAim(true);
  catchUp();
}, { passive: true });
// A typed filter or a step in the history asks for another list.
for (const name of ["keydown", "popstate", "blur"]) addEventListener(name, release);
document.documentElement.addEventListener("pointerleave", (event) => event.pointerType === "touch" || release());

/**
 * Records that the focus has passed to a control that was drawn again.
 * @type {(old: Element, control: Element) => void}
 */
export function noteHeir(old, control) {
  if (meaningOf(old) !== meaningOf(control) && old !== clicked) heir = { control, since: performance.now() };
  else if (heir.control === old) heir.control = control;
}

/**
 * Returns the rows that must stay where they are, down to the one under the pointer.
 * @param {Element} list
 */
export function pinnedRows(list) {
  const [rows, target] = [[...list.children], list.firstChild && pointedAt()];
  const last = rows.findIndex((it) => it.contains(target));
  return rows[last]?.querySelector("button, input") ? rows.slice(0, last + 1) : [];
}

/**
 * Orders the keys of a list so that the pinned rows keep their places, and leaves out new rows that belong among them.
 * @param {string[]} wanted
 * @param {string[]} pinned
 * @param {(key: string) => boolean} isShown
 */
export function steadyOrder(wanted, pinned, isShown) {
  const kept = new Set(pinned);
  const last = wanted.findLastIndex((key) => kept.has(key));
  return [...pinned, ...wanted.filter((key, place) => !kept.has(key) && (place > last || isShown(key)))];
}

/**
 * Records how a list was drawn.
 * @param {Element} list
 * @param {boolean} hasShifted Whether rows have changed their places.
 * @param {{row: Element, redraw: () => void} | false} waiting The row that keeps it out of date, if one does.
 */
export function noteDrawn(list, hasShifted, waiting) {
  if (hasShifted) shiftedAt.set(list, performance.now());
  if (waiting) behind.set(list, waiting);
  else behind.delete(list);
  if (behind.size === 0) note.remove();
  else if (!note.isConnected) document.body.append(note);
}
