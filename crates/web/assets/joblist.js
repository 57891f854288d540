// The list of jobs, with one row for each piece of work. Jobs that are scheduled for later have their own tab.

import { fill, h } from "./dom.js";
import { get, may, me, query } from "./api.js";
import { counted, number, statusName } from "./format.js";
import { filterForm, filterOf, isOldestFirst, laterTab, pageSize, tabBar } from "./jobfilters.js";
import { jobTable, sortedBy } from "./jobrows.js";
import { SENDER_PREFIX } from "./jobtypes.js";
import { changeMatching, conditions } from "./matching.js";
import { addUsualDurations } from "./progress.js";
import { submit } from "./submit.js";
import { follow } from "./watch.js";

/**
 * @import { Queue } from "./backlog.js"
 * @import { State } from "./jobfilters.js"
 * @import { ApiError, Job } from "./jobtypes.js"
 * @import { Filter } from "./matching.js"
 * @typedef {{jobs: Job[], next?: string, refusal?: string, isByID?: boolean}} Page
 */

// The later jobs that are read, to mention them and to find retries that wait for their backoff.
const LATER_MAX = 20;
const ID_PREFIX = /^[0-9a-f]{6,8}(-[0-9a-f-]*)?$/i;

const readState = () => Object.fromEntries([...new URLSearchParams(location.search)].filter(([, value]) => value));
/** @type {State} */
let state = readState();
/** @type {string[]} The cursors of the earlier pages. */
let behind = history.state?.behind ?? [];
/** @type {Queue[] | undefined} */
let queues;

const form = filterForm(change);
const tabs = tabBar((next) => show(next, "push"));
const table = jobTable(change);
const [said, pages, stored] = [h("div.said"), h("div.pages"), h("p.counts.faint")];
const summary = h("p.faint", { role: "status" });
const matching = h("button", { type: "button", onclick: async () => form.element.reportValidity() && changeMatching(await currentFilter()) }, "All matching jobs…");

fill(document.getElementById("main"),
  h("div.title", h("h1", "Jobs"), h("div.buttons", may("BulkJobs") && matching,
    may("SubmitJob") && h("button.primary", { type: "button", "data-key-press": "n", onclick: () => submit() }, "Submit a job"))),
  form.element, tabs.element, said, table.element, h("div.under", summary, pages), stored, table.bar);
form.draw(state);
tabs.draw(state, {});
table.draw([], state);

addEventListener("popstate", (event) => show(readState(), "replace", event.state?.behind));

/**
 * Changes some filters, and goes to the first page unless they name another.
 * @param {State} changes
 */
function change(changes) {
  show({ ...state, after: undefined, ...changes }, "replace", changes.after ? behind : []);
}

/** @type {(next: State, how: "push" | "replace", earlier?: string[]) => void} */
function show(next, how, earlier = []) {
  [state, behind] = [next, earlier];
  history[`${how}State`]({ behind }, "", location.pathname + query(state));
  form.draw(state);
  table.clear();
  refresh();
}

/** @returns {Promise<Queue[]>} */
const loadQueues = async () => queues = (await get("/queues")).queues;

async function currentFilter(shown = state) {
  const names = shown.text ? (queues ?? await loadQueues()).map((it) => it.action) : [];
  return filterOf(shown, names.filter((it) => shown.notifications || !it.startsWith(SENDER_PREFIX)));
}

/**
 * Returns the work that has an id which begins with the searched text, or else a page of the list.
 * @type {(shown: State, filter: Filter) => Promise<Page>}
 */
async function loadPage(shown, filter) {
  try {
    const found = ID_PREFIX.test(shown.text ?? "") && await get(`/jobs/${shown.text}`, { shortIDs: true, followRetries: !shown.tries }).catch((/** @type {ApiError} */ error) => {
      if (error.status !== 404 && error.status !== 403) throw error;
    });
    if (found) return { jobs: [found], isByID: true };
    return await get("/jobs", { ...filter, order: isOldestFirst(shown) ? "oldest" : "", after: shown.after, limit: pageSize(shown), shortIDs: true });
  } catch (error) {
    const { status = 0, message } = /** @type {ApiError} */ (error);
    if (![400, 403, 404].includes(status)) throw error;
    return { jobs: [], refusal: message };
  }
}

async function load() {
  const shown = state;
  const filter = await currentFilter(shown);
  const hasLater = filter.due === true && !filter.status && !shown.after;
  /** @type {[Page, Page]} */
  const [page, later] = await Promise.all([loadPage(shown, filter),
    hasLater ? get("/jobs", { ...filter, status: "waiting", due: false, order: "oldest", limit: LATER_MAX, shortIDs: true }).catch(() => ({ jobs: [] })) : { jobs: [] }]);
  // Work that waits for its next retry is recent, and its failed tries have no row.
  const retries = page.isByID || isOldestFirst(shown) ? [] : later.jobs.filter((it) => it.retryFromID !== it.id && !page.jobs.some(({ id }) => id === it.id));
  const jobs = [...retries.reverse(), ...page.jobs];
  await addUsualDurations(jobs);
  if (shown !== state) return;
  table.draw(jobs, state);
  matching.disabled = Boolean(page.isByID || page.refusal);
  const narrowing = conditions({ ...filter, status: undefined, due: undefined, unresolved: undefined });
  drawConditions(page.isByID ? ["job ID"] : narrowing, filter, page.isByID ? 0 : later.jobs.length - retries.length, Boolean(later.next));
  drawPages({ ...page, jobs }, conditions(filter).length > 0, later.jobs.length > 0);
  await loadCounts(narrowing.length === 0);
}

/** @type {(narrowing: string[], filter: Filter, later: number, hasMore: boolean) => void} */
function drawConditions(narrowing, filter, later, hasMore) {
  /** @type {(label: string, next: State) => HTMLElement} */
  const button = (label, next) => h("button.quiet", { type: "button", onclick: () => show(next, "push") }, label);
  const { status, due, unresolved } = state;
  fill(said, narrowing.length > 0 && [narrowing.map((it) => h("span", it)),
    filter.actionText && !filter.text && button("Search parameters instead", { ...state, text: `"${state.text}"` }),
    later > 0 && button(`${hasMore ? "Many jobs" : counted(later, "more job")} scheduled for later`, laterTab(state)),
    button("Clear", { status, due, unresolved })]);
}

/** @type {(page: Page, isFiltered: boolean, hasLater: boolean) => void} */
function drawPages({ jobs, next, refusal }, isFiltered, hasLater) {
  const [isOldest, column] = [isOldestFirst(state), sortedBy(state)];
  const onlyLater = ["Only jobs that are ", h("a", { href: `/jobs${query(laterTab(state))}` }, "scheduled for later"), " match."];
  const none = refusal ? h("span.problem", refusal) : next ? "No matches on this page. There are more pages to search." : hasLater ? onlyLater : isFiltered ? "No job matches." : "No jobs yet.";
  const facts = [counted(jobs.length, "job"), behind.length > 0 && `page ${behind.length + 1}`, next && "and more", isOldest && "oldest first", column && `only this page is sorted by ${column.label.toLowerCase()}`];
  fill(summary, jobs.length ? facts.filter(Boolean).join(", ") : none);
  /** @type {(label: string, isPossible: unknown, after: string | undefined, earlier: string[]) => HTMLElement} */
  const button = (label, isPossible, after, earlier) => h("button", { type: "button", disabled: !isPossible, onclick: () => show({ ...state, after }, "push", earlier) }, label);
  fill(pages, (next || state.after) && [button(isOldest ? "Oldest" : "Newest", state.after, undefined, []),
    button(isOldest ? "Older" : "Newer", behind.length, behind.at(-1), behind.slice(0, -1)), button(isOldest ? "Newer" : "Older", next, next, [...behind, state.after ?? ""])]);
}

/**
 * Counts the jobs of the tab "Later". The count of the queues also has the jobs that wait for others, so it is used only
 * where those matter little.
 * @param {number} notDue
 */
async function countLater(notDue) {
  /** @type {Page} */
  const page = notDue ? await get("/jobs", { status: "waiting", due: false, withoutNotifications: !state.notifications, limit: LATER_MAX + 1 }) : { jobs: [] };
  return page.jobs.length > LATER_MAX ? notDue : page.jobs.length;
}

/**
 * Draws the tabs. The cluster counts only all jobs, so a filtered list has no counts.
 * @param {boolean} isWhole
 */
async function loadCounts(isWhole) {
  if (!isWhole) tabs.draw(state, {});
  const [all, { jobs, notificationJobs }] = await Promise.all([loadQueues(), isWhole ? get("/statistics", { since: new Date().toISOString() }) : { jobs: undefined }]);
  const listed = all.filter((it) => state.notifications || !it.action.startsWith(SENDER_PREFIX));
  const sum = (/** @type {"due" | "scheduled" | "running" | "unresolved"} */ name) => listed.reduce((total, it) => total + it[name], 0);
  const count = (/** @type {string} */ status) => (jobs?.[status] ?? 0) + (state.notifications ? notificationJobs?.[status] ?? 0 : 0);
  const later = isWhole ? await countLater(sum("scheduled")) : 0;
  const live = jobs ? { Waiting: Math.max(0, count("waiting") - later), Running: count("running") + count("cancel_request") } : { Waiting: sum("due"), Running: sum("running") };
  if (isWhole) tabs.draw(state, { ...live, Unresolved: sum("unresolved"), Later: later });
  const ended = ["done", "error", "cancel"].filter(count).map((it) => `${number(count(it))} ${statusName(it)}`);
  fill(stored, me.role && ended.length > 0 && `In history, with all tries: ${ended.join(", ")}.`);
}

const refresh = follow(["jobs", "queues"], load);
