// The search box, the tabs and the further filters of the job list. Their state is in the URL.

import { fill, h, keyed } from "./dom.js";
import { query } from "./api.js";
import { number } from "./format.js";
import { parseField } from "./zone.js";

/**
 * @import { Filter } from "./matching.js"
 * @typedef {Record<string, string | undefined>} State The parameters of the URL.
 */

const TYPING_MS = 300;
const SIZES = ["25", "50", "100", "250"];

/** @type {[string, State][]} */
const TABS = [
  ["Recent", {}],
  ["Waiting", { status: "waiting" }],
  ["Running", { status: "running,cancel_request" }],
  ["Unresolved", { unresolved: "true" }],
  ["Failed", { status: "error,worker_dead,worker_shutdown" }],
  ["Succeeded", { status: "done" }],
  ["Canceled", { status: "cancel" }],
  ["Later", { status: "waiting", due: "false" }],
];

/** @type {[string, string, object][]} */
const FIELDS = [
  ["action", "Exact action", {}], ["tag", "Tag", {}], ["set", "Set", {}], ["uses", "Shared limit", {}], ["worker", "Worker", {}],
  ["cause", "Unresolved error", { maxlength: 256 }], ["exitCode", "Exit code", { type: "number", min: 0, max: 255 }],
  ["since", "Scheduled since", { type: "datetime-local", step: 1 }], ["until", "Scheduled until", { type: "datetime-local", step: 1 }],
];
const CHECKS = [["tries", "Earlier tries"], ["notifications", "Notification jobs"]];
const FURTHER = [...FIELDS, ...CHECKS].map(([name]) => name);

/** @param {State} state */
export const isOldestFirst = (state) => (state.order ?? (state.due === "false" ? "oldest" : "")) === "oldest";

/** @param {State} state */
export const pageSize = (state) => Number(SIZES.find((it) => it === state.limit) ?? 50);

/** @param {string} [text] */
function instant(text) {
  const at = text && parseField(text);
  return at && !Number.isNaN(at.getTime()) ? at.toISOString() : undefined;
}

/**
 * Reads the search box. Its first word selects actions if a name contains it, and the rest is looked for in parameters.
 * @param {string} text
 * @param {string[]} actions
 * @returns {{actionText?: string, text?: string}}
 */
function parseSearch(text, actions) {
  const quoted = /^"(.+)"$/.exec(text)?.[1];
  if (quoted || !text) return { text: quoted };
  const namesAction = (/** @type {string} */ part) => actions.some((it) => it.toLowerCase().includes(part.toLowerCase()));
  if (namesAction(text)) return { actionText: text };
  const [first, ...rest] = text.split(/\s+/);
  return namesAction(first) ? { actionText: first, text: rest.join(" ") } : { text };
}

/**
 * Returns the API's filter for a state.
 * @type {(state: State, actions: string[]) => Filter}
 */
export function filterOf(state, actions) {
  const { action, tag, set, worker, status, parent, cron, uses, cause, exitCode } = state;
  const [since, until] = [instant(state.since), instant(state.until)];
  // A range of time says by itself whether it includes later jobs.
  const hidesLater = !since && !until && (status ? status.includes("waiting") : !state.unresolved && !cause && !parent);
  const all = {
    ...parseSearch(state.text ?? "", actions), action, tag, set, worker, status, parent, cron, uses, cause, since, until,
    unresolved: Boolean(state.unresolved), latest: !state.tries,
    // A link to the jobs of a notifier's own action must show them.
    withoutNotifications: !state.notifications && !action,
  };
  const due = state.due ? { true: true, false: false }[state.due] : hidesLater || undefined;
  return { ...Object.fromEntries(Object.entries(all).filter(([, value]) => value)), due, exitCode: exitCode ? Number(exitCode) : undefined };
}

/**
 * Returns the state of a tab, with the other filters of the current one.
 * @type {(state: State, tab: State) => State}
 */
const inTab = (state, tab) => ({ ...state, status: undefined, due: undefined, unresolved: undefined, after: undefined, order: undefined, ...tab });

/** @param {State} state */
export const laterTab = (state) => inTab(state, TABS[TABS.length - 1][1]);

/** @type {(state: State, tab: State) => boolean} */
const isCurrent = (state, tab) => state.status === tab.status && Boolean(state.unresolved) === Boolean(tab.unresolved) && (state.due === "false") === (tab.due === "false");

/**
 * Creates the tabs.
 * @param {(state: State) => void} show
 */
export function tabBar(show) {
  const element = h("nav.tabs", { "aria-label": "Jobs by status" });
  /** @param {{label: string, state: State, isOpen: boolean, count?: number}} tab */
  const link = ({ label, state, isOpen, count }) => h("a", { href: `/jobs${query(state)}`, "aria-current": isOpen && "true", "data-name": label, onclick: (/** @type {MouseEvent} */ event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    show(state);
  } }, label, Boolean(count) && h(label === "Unresolved" ? "b.problem" : "b", ` ${number(count)}`));
  /** @type {(state: State, counts: Record<string, number>) => void} */
  const draw = (state, counts) => keyed(element, TABS.map(([label, tab]) => ({ label, state: inTab(state, tab), isOpen: isCurrent(state, tab), count: counts[label] })), (/** @type {{label: string}} */ it) => it.label, link);
  return { element, draw };
}

/**
 * Creates the search box, with the other filters behind a button.
 * @param {(changes: State) => void} change
 */
export function filterForm(change) {
  /** @type {(label: string, input: HTMLElement) => HTMLElement} */
  const field = (label, input) => h("label.field", h("span", label), input);
  /** @type {(name: string, options: string[][]) => HTMLElement} */
  const select = (name, options) => h("select", { name }, options.map(([value, text = value]) => h("option", { value }, text)));
  const search = h("input", { name: "text", type: "search", maxlength: 256, autocomplete: "off", spellcheck: "false", "data-search": "", "aria-label": "Search jobs", placeholder: "Job ID, action or name=value" });
  const further = h("div.filters", { id: "further", hidden: true },
    FIELDS.map(([name, label, props]) => field(label, h("input", { name, size: 10, autocomplete: "off", ...props }))),
    field("Rows", select("limit", SIZES.map((it) => [it]))), field("Order", select("order", [["newest", "newest first"], ["oldest", "oldest first"]])),
    CHECKS.map(([name, label]) => h("label.check", h("input", { type: "checkbox", name }), label)));
  const toggle = h("button", { type: "button", "data-name": "filters", "aria-expanded": "false", "aria-controls": "further", onclick: () => {
    further.hidden = !further.hidden;
    toggle.ariaExpanded = String(!further.hidden);
  } });
  const element = h("form", { role: "search", "aria-label": "Filter the jobs" }, h("div.search", search, toggle), further);
  let typing = 0;
  /** @param {HTMLInputElement} input */
  function apply(input) {
    clearTimeout(typing);
    // A date without a time has no value, so the list would have more jobs than are meant.
    if (!element.reportValidity()) return;
    const value = input.type === "checkbox" ? input.checked && "true" : input.value.trim();
    change({ text: search.value.trim() || undefined, [input.name]: value || undefined, ...(input.name === "order" && { sort: undefined }) });
  }
  element.addEventListener("submit", (/** @type {Event} */ event) => event.preventDefault());
  further.addEventListener("change", (/** @type {{target: HTMLInputElement}} */ event) => apply(event.target));
  search.addEventListener("keydown", (/** @type {KeyboardEvent} */ event) => event.key === "Enter" && apply(search));
  search.addEventListener("input", () => { clearTimeout(typing); typing = setTimeout(apply, TYPING_MS, search); });

  /** @param {State} state */
  function draw(state) {
    /** @type {State} */
    const values = { ...state, limit: String(pageSize(state)), order: isOldestFirst(state) ? "oldest" : "newest" };
    for (const input of element.elements) {
      if (input.type === "checkbox") input.checked = Boolean(state[input.name]);
      else if (input.name && input.value.trim() !== (values[input.name] ?? "")) input.value = values[input.name] ?? "";
    }
    const used = FURTHER.filter((name) => state[name]).length;
    fill(toggle, used ? `Filters (${used})` : "Filters");
  }
  return { element, draw };
}
