// Keeps a live list still under the pointer, so that a click reaches the row that it was aimed at.
//
// While the pointer is on a row with controls, that row and those above it keep their places. The list catches up when
// the pointer leaves.

// A pointer that has rested this long aims at nothing, and a finger leaves no pointer behind.
const RESTING_MS = 60000;
const TOUCH_MS = 5000;
// A tap this soon after rows have moved was aimed at another row.
const REACTION_MS = 600;

/** @type {{x: number, y: number} | undefined} */
let pointer;
let expiry = 0;
/** @type {Map<Element, {row: Element, redraw: () => void}>} The lists that are out of date. */
const behind = new Map();
/** @type {WeakMap<Element, number>} */
const shiftedAt = new WeakMap();
const note = Object.assign(document.createElement("p"), { className: "held-list", textContent: "The list waits until the pointer leaves this row." });

const pointedAt = () => (pointer ? document.elementFromPoint(pointer.x, pointer.y) : null);

function catchUp() {
  if (behind.size === 0) return;
  const target = pointedAt();
  for (const { row, redraw } of [...behind.values()]) if (!row.contains(target)) redraw();
}

function release() {
  pointer = undefined;
  catchUp();
}

/** @param {PointerEvent} event */
function track({ clientX: x, clientY: y, pointerType }) {
  pointer = { x, y };
  clearTimeout(expiry);
  expiry = setTimeout(release, pointerType === "touch" ? TOUCH_MS : RESTING_MS);
  catchUp();
}

/** @param {PointerEvent} event */
function ignoreLateTap(event) {
  const list = event.target instanceof Element && event.target.closest("button")?.closest("[data-key]")?.parentElement;
  if (event.pointerType !== "touch" || !list || event.timeStamp - (shiftedAt.get(list) ?? -Infinity) > REACTION_MS) return;
  event.preventDefault();
  event.stopImmediatePropagation();
}

addEventListener("pointermove", track, { passive: true });
addEventListener("pointerdown", track, { passive: true });
addEventListener("click", ignoreLateTap, true);
addEventListener("scroll", catchUp, { passive: true });
// A typed filter or a step in the history asks for another list.
for (const name of ["keydown", "popstate", "blur"]) addEventListener(name, release);
document.documentElement.addEventListener("pointerleave", (event) => event.pointerType === "touch" || release());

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
