// Notifiers, which tell people, and checks, by which jobs that run elsewhere report in.

import { act, confirm, dialog, fill, h, header, keyed } from "./dom.js";
import { get, may, post, query } from "./api.js";
import { declaredBy } from "./cron.js";
import { number, pill, time } from "./format.js";
import { lastRun, trouble } from "./health.js";
import { plain } from "./messages.js";
import { LOOK_MS, follow } from "./watch.js";
import { sited } from "./site.js";

const ROWS = 200;
const TONES = { failing: "bad", missing: "bad", slow: "warn", running: "running", ok: "good" };

const encode = encodeURIComponent;
const notifiers = section("Notifiers", ["Notifier", "State", "Last message"], notifierRow, "No notifiers. To be alerted when a job fails, declare one with stint apply or under Sets:",
  '[defaults]\nnotify = { failure = "ops", recovery = "ops" }\n\n[notifiers.ops]\nwebhook = { url = "{secret:chat-url}", form = "slack" }');
const checks = section("Checks", ["Check", "State", "Last run"], checkRow, "No checks. A check monitors a job that runs outside stint and alerts you if it stops reporting:",
  '[checks.old-backup]\nexpect_every = "25h"');
const more = h("button", { type: "button", hidden: true, onclick: () => { rowsMax += ROWS; refresh(); } }, "Show more");
let rowsMax = ROWS;
// The job of the last test that was sent from here, by notifier.
const tests = new Map();

fill(document.getElementById("main"), h("div.title", h("h1", "Alarms")), h("div.stack", notifiers.element, checks.element, more));

// A table, or how to get its first row.
function section(title, columns, row, hint, example) {
  const rows = h("tbody");
  const table = h("div.scroll", { tabindex: "0", role: "region", "aria-label": title, hidden: true }, h("table.alarms",
    h("thead", h("tr", [...columns, h("span.aside", "What to do")].map(header))), rows));
  const none = h("div.card", { hidden: true }, h("p.faint", hint), h("pre.text", { tabindex: "0" }, example));
  function show(all) {
    table.hidden = all.length === 0;
    none.hidden = all.length > 0;
    keyed(rows, all, (it) => it.name, row);
  }
  return { element: h("section", h("h2", title), table, none), show };
}

async function load() {
  const [told, expected] = await Promise.all([get("/notifiers"), get("/checks", { limit: rowsMax + 1 })]);
  for (const [name, job] of tests) {
    if (!["waiting", "running", "cancel_request"].includes(job.status)) continue;
    const now = await get(`/jobs/${job.id}`).catch(() => job);
    if (tests.get(name) === job) tests.set(name, now);
  }
  notifiers.show(told.notifiers.map((it) => ({ ...it, test: tests.get(it.name) })));
  checks.show(expected.checks.slice(0, rowsMax));
  more.hidden = expected.checks.length <= rowsMax;
}

function notifierRow(notifier) {
  const { name, kind, action, paused, pending, problem, health, test } = notifier;
  const [tone, state] = paused ? ["warn", "paused"] : problem ? ["bad", "stuck"] : health.failures ? ["bad", "failing"] : health.lastSuccess ? ["good", "ok"] : ["calm", "new"];
  const button = (label, key, work) => act(label, { kind: "small", "aria-label": `${label}: ${name}`, "data-name": key }, async () => { await work(); refresh(); });
  const verb = paused ? "Resume" : "Pause";
  return h("tr",
    h("td", h("a", { href: `/jobs${query({ action })}`, title: "View messages", "data-name": "open" }, h("b", name)), h("span.why", kind, kind === "action" && ` ${action}`, ", ", declaredBy(notifier))),
    h("td", h(`span.pill.${tone}`, state), trouble(health), problem && h("span.why", plain(problem)), pending > 0 && h("span.why", `${number(pending)} pending`)),
    h("td", lastRun(health.lastRun), test && h("a.line-of", { href: `/jobs/${test.id}#output`, "data-name": "tested" }, "your test ", pill(test.status))),
    h("td.acts", may("TestNotifier", { set: notifier.set }) && button("Send a test", "test", async () => tests.set(name, await post(`/notifiers/${encode(name)}/test`))),
      // The queue of an action may hold other jobs than messages.
      (paused || kind !== "action") && may(`${verb}Queue`, notifier) && button(verb, "pause", () => post(`/queues/${encode(action)}/${verb.toLowerCase()}`))));
}

function checkRow(check) {
  const { name, status, expectEvery, slow, startedAt, health } = check;
  return h("tr",
    h("td", h("b", name), h("span.why", expectEvery && `every ${expectEvery}, `, slow && `slow after ${slow}, `, declaredBy(check))),
    h("td", h(`span.pill.${TONES[status] ?? "calm"}`, status), trouble(health), startedAt && h("span.why", "started ", time(startedAt)),
      health.expectedBy && !health.missing && h("span.why", "expected by ", time(health.expectedBy))),
    h("td", lastRun(health.lastRun)),
    h("td.acts", may("CreateCheckUrl", check) && act("New URL", { kind: "small", "aria-label": `New URL: ${name}`, "data-name": "url" }, () => createURL(check))));
}

async function createURL({ name, hasURL }) {
  if (hasURL && !await confirm(`Replace the URL of ${name}?`, "The current URL will stop working.", "Replace")) return;
  const { path } = await post(`/checks/${encode(name)}/url`);
  dialog(`URL for ${name}`, h("p", "This URL contains a secret and is shown only once."), h("pre.secret", { tabindex: "0" }, location.origin + sited(path)),
    h("p.faint", "A GET or POST reports a success. Append /start, /fail or an exit code such as /3 to report that instead."));
  refresh();
}

const refresh = follow(["jobs", "workers", "queues"], load, LOOK_MS);
