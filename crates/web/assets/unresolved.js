// The home page's rows for unresolved work: one for each cause.

import { act, confirm, h, toast } from "./dom.js";
import { may, query } from "./api.js";
import { counted, number, time } from "./format.js";
import { outcomeOf } from "./matching.js";
import { plain } from "./messages.js";
import { applyToAll, countAll } from "./retry.js";
import { ago } from "./time.js";
import { errorLines, loadGroup } from "./variants.js";

/**
 * @typedef {{cause: string, errorLine: string, count: number, actions: Record<string, number>, actionCount: number,
 *   since: string, jobID: string}} Group
 * @typedef {{groups: Group[], total: number, removed: number}} Summary
 * @typedef {{kind: string, action?: string, cause?: string, cronPaused?: boolean, queuePaused?: boolean, retrying?: boolean}} Item
 */

const ACTIONS_NAMED = 4;
const OPERATIONS = {
  retry: { verb: "Retry", done: "retried", kind: "primary", effect: "Each piece of work runs once, even if someone else retries it too. Workflow runs keep the steps that succeeded." },
  dismiss: { verb: "Dismiss", done: "dismissed", kind: "danger", effect: "This work will not be done. The jobs stay in history." },
};

/**
 * Returns the rows of the home page. A group replaces the items with its cause, unless one item already shows all of it.
 * After "Retry all" those items have no group, so they share another row until their retries end.
 * @type {(items: Item[], summary?: Summary) => object[]}
 */
export function withGroups(items, summary) {
  const groups = (summary?.groups ?? []).filter((group) => group.count > 1 || !items.some((it) => it.cause === group.cause));
  const causes = new Set(groups.map((it) => it.cause));
  const retrying = items.filter((it) => it.retrying && !it.cronPaused && !it.queuePaused);
  const merged = retrying.length > 1 ? retrying : [];
  const others = items.filter((it) => (it.cronPaused || !causes.has(it.cause ?? "")) && !merged.includes(it));
  const actions = [...new Set(merged.map((it) => it.action))].join(", ");
  const retries = actions ? [{ kind: "retrying", subject: "queue", description: `failed jobs are being retried: ${actions}` }] : [];
  const rows = groups.map((group) => ({ key: `cause ${group.cause}`, group }));
  return [...others.filter((it) => it.kind === "critical"), ...rows, ...retries, ...others.filter((it) => it.kind !== "critical")];
}

/**
 * Describes the unresolved work that has no row.
 * @param {Summary} [summary]
 */
export function remarks(summary) {
  if (!summary) return [];
  const omitted = summary.groups.reduce((rest, it) => rest - it.count, summary.total);
  return [omitted > 0 && [" ", h("a", { href: "/jobs?unresolved=true" }, `${counted(omitted, "more unresolved job")} with other causes.`)],
    summary.removed > 0 && ` Retention has recently removed ${counted(summary.removed, "unresolved job")}.`];
}

/** @type {(group: Group, refresh: () => void) => HTMLElement} */
export function groupRow(group, refresh) {
  const title = counted(group.count, "failed job is unresolved", "failed jobs are unresolved");
  const jobs = `/jobs${query({ cause: group.cause })}`;
  const actions = Object.entries(group.actions).sort(([, a], [, b]) => b - a);
  const named = actions.slice(0, ACTIONS_NAMED).map(([action, count], place) => [place > 0 && ", ",
    h("a", { href: `/actions/${encodeURIComponent(action)}`, "data-name": `action ${place}` }, action), ` (${number(count)})`]);
  /** @param {keyof typeof OPERATIONS} operation */
  const button = (operation) => act(`${OPERATIONS[operation].verb} all`, { "data-name": operation }, () => applyToGroup(operation, group).finally(refresh));
  return h("li", h("span.pill.bad", "failed"),
    h("div", h("a.plain", { href: jobs, "data-name": "open" }, title),
      h("span.why", named, group.actionCount > named.length && ` and ${number(group.actionCount - named.length)} more`,
        ", since ", time(group.since), ago(group.since, { before: " (", after: ")" })),
      errorLines(group)),
    h("div.buttons", { role: "group", "aria-label": `${title}: ${plain(group.errorLine)}` },
      h("a.button", { href: `/jobs/${group.jobID}#output`, "data-name": "job" }, "Output"), h("a.button", { href: jobs, "data-name": "jobs" }, "Jobs"),
      actions.some(([action]) => may("BulkJobs", { action })) && [button("retry"), button("dismiss")]));
}

/** @type {(operation: keyof typeof OPERATIONS, group: Group) => Promise<void>} */
async function applyToGroup(operation, group) {
  const { verb, done, kind, effect } = OPERATIONS[operation];
  const request = { operation, filter: { cause: group.cause, unresolved: true } };
  const { matched, skipped, selection } = await countAll(request);
  const errors = errorLines(await loadGroup(group.cause) ?? group);
  const label = `${verb} ${counted(matched, "job")}`;
  if (!await confirm(`${label}?`, [errors, h("p", effect)], label, kind)) return;
  const totals = await applyToAll({ ...request, selection }, (part) => toast(`${number(part.changed)} ${done} so far. Keep this page open.`));
  toast(outcomeOf(done, matched, totals, skipped));
}
