// Makes a double click or a repeated key count once, whatever has appeared under the pointer or taken the focus.

// Longer than the slowest usual double click, and shorter than reading a new button takes.
const REPEAT_MS = 700;
const POINTER_PIXELS = 8;
const STORED = "stint-gesture";

/** @typedef {{key: string, x: number, y: number, until: number}} Gesture A key or a click, and until when its repeat is ignored. */

// The second click of a pair may arrive on the next page. A browser that blocks cookies has no storage.
const storage = navigator.cookieEnabled ? sessionStorage : undefined;
/** @type {Gesture} */
let last = JSON.parse(storage?.getItem(STORED) ?? "null") ?? { key: "", x: 0, y: 0, until: 0 };
let isRepeat = false;

/** @type {(event: Event, key: string, x?: number, y?: number) => void} */
function note({ timeStamp }, key, x = 0, y = 0) {
  // A busy page handles an event long after it has happened.
  isRepeat = Date.now() - (performance.now() - timeStamp) < last.until && key === last.key && Math.hypot(x - last.x, y - last.y) < POINTER_PIXELS;
  if (!isRepeat) last = { key, x, y, until: 0 };
}

/** @param {Event} event */
function ignore(event) {
  event.preventDefault();
  event.stopImmediatePropagation();
}

addEventListener("pointerdown", (event) => note(event, "pointer", event.clientX, event.clientY), true);
addEventListener("keydown", (event) => {
  note(event, event.key);
  if (event.key === "Enter" && event.repeat && last.until) settle();
  if (event.key === "Enter" && isRepeat) ignore(event);
}, true);
// The press would move the focus.
for (const name of ["mousedown", "click"]) addEventListener(name, (event) => event.isTrusted && isRepeat && ignore(event), true);

/** Ignores a repeat of the last gesture for a moment, because that gesture has changed what the page offers. */
export function settle() {
  last.until = Date.now() + REPEAT_MS;
  storage?.setItem(STORED, JSON.stringify(last));
}

/**
 * Runs the work of a control, unless that is still running. The control keeps the focus, which a disabled one would lose.
 * @param {Element} control
 * @param {() => unknown} work
 */
export async function once(control, work) {
  if (control.ariaDisabled) return;
  control.ariaDisabled = "true";
  settle();
  try {
    await work();
  } finally {
    control.ariaDisabled = null;
    settle();
  }
}

/**
 * Sends a form once for each intention.
 * @param {HTMLFormElement} form
 * @param {() => unknown} work
 */
export function onSubmit(form, work) {
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    once(form.querySelector("button.primary") ?? form, work);
  });
}

/**
 * Lets Enter confirm a dialog from any of its fields but a list, and puts the focus into it.
 * @param {HTMLDialogElement} box An open dialog.
 */
export function confirmOnEnter(box) {
  /** @type {(selector: string) => HTMLElement | null} */
  const find = (selector) => box.querySelector(selector);
  const button = () => find(".buttons :is(.primary, .danger)");
  box.addEventListener("keydown", (event) => {
    const hasOwnUse = event.target instanceof Element && event.target.matches("button, a, summary, textarea, form input");
    if (event.key !== "Enter" || event.isComposing || hasOwnUse) return;
    event.preventDefault();
    if (!(event.target instanceof HTMLSelectElement)) return button()?.click();
    // A choice in a list can bring fields that the user has not seen yet.
    const controls = /** @type {HTMLElement[]} */ ([...box.querySelectorAll("input, select, textarea, button, summary")]).filter((it) => it.checkVisibility() && !it.matches(":disabled"));
    controls[controls.indexOf(event.target) + 1]?.focus();
    settle();
  });
  (find("[autofocus]") ?? find("input:not([type=hidden]), select") ?? button())?.focus();
}
