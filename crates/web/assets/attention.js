// What needs you: all that is wrong, the worst first, each with what can be done about it.

import { act, fill, h, keyed, toast } from "./dom.js";
import { get, may, post, query } from "./api.js";
import { activity } from "./activity.js";
import { place } from "./cron.js";
import { counted, number, short, time } from "./format.js";
import { endButton, progressOf, showContinuingSteps, startButton, withDetails } from "./maintenance.js";
import { canResume, resume } from "./run.js";
import { ago } from "./time.js";
import { LOOK_MS, bus, follow, status } from "./watch.js";
import { errorLine } from "./failure.js";
import { plain } from "./messages.js";
import { overview } from "./overview.js";
import { dismissButton } from "./retry.js";
import { groupRow, remarks, withGroups } from "./unresolved.js";
import { addVariants } from "./variants.js";

const GRAVE = ["critical", "failing", "missing", "failed", "stuck", "dead"];
const ON_PURPOSE = ["paused", "maintenance", "draining", "waiting"];
// The status of the jobs that an item of this kind counts.
const COUNTED = { failed: "error,worker_dead,worker_shutdown", stuck: "waiting", late: "waiting", slow: "running", paused: "waiting" };

const encode = encodeURIComponent;
const summary = h("p.faint", { role: "status" });
const heading = h("div.card-head", { hidden: true }, h("h2", "Needs attention"), summary);
const list = h("ul.card.needs", { hidden: true });
const rest = h("p.faint");
const calm = h("section.card.all-well", { hidden: true }, h("h2", h("span.dot.good"), " Nothing needs attention"),
  h("p.faint", "Nothing is failing, stuck or paused, and no alarm is raised."));
// The retries that were started here, by the job that failed: its item stays until they succeed.
const retries = new Map();
// The failed jobs of the items, by id. A finished job does not change, so each is fetched once.
let failedJobs = new Map();

fill(document.getElementById("main"), h("div.title", h("h1", "Overview"), h("div.buttons", startButton())), h("div.stack", activity(), heading, list, calm, rest, overview()));

// That all is well is said only while it is known.
bus.addEventListener("status", () => { calm.hidden ||= !status.replica || !status.leader; });

async function load() {
  const { items, leftOut, unresolved, maintenance = [] } = await get("/attention").catch((error) => {
    calm.hidden = true;
    throw error;
  });
  const rows = [...withGroups(items, unresolved), ...await withDetails(maintenance)];
  await Promise.all([loadFailedJobs(rows), addVariants(unresolved?.groups ?? [])]);
  const others = Object.entries(leftOut ?? {});
  const count = others.reduce((sum, [, more]) => sum + more, rows.length);
  const said = count ? counted(count, "item") : "";
  // Screen readers read it out whenever it is written.
  if (summary.textContent !== said) fill(summary, said);
  list.hidden = heading.hidden = count === 0;
  calm.hidden = count > 0;
  keyed(list, withKeys(rows), (it) => it.key, (it) => (it.group ? groupRow(it.group, refresh) : row(it)));
  fill(rest, others.length > 0 && `Not shown: ${others.map(([kind, more]) => `${number(more)} more ${kind}`).join(", ")}.`, remarks(unresolved));
}

async function loadFailedJobs(items) {
  const ids = items.filter((it) => may("ResumeJob", it) && it.jobID && ["failing", "failed"].includes(it.kind)).map((it) => it.jobID);
  failedJobs = new Map(await Promise.all(ids.map(async (id) => [id, failedJobs.get(id) ?? await get(`/jobs/${id}`).catch(() => undefined)])));
}

// Items have no ids, and several may be about the same: warnings, or jobs that are stuck for different reasons.
function withKeys(items) {
  const seen = new Map();
  return items.map((item) => {
    if (item.group) return item;
    const about = [item.kind, item.subject, item.action, item.name, item.workerID].filter(Boolean).join(" ");
    const before = seen.get(about) ?? 0;
    seen.set(about, before + 1);
    return { ...item, key: before ? `${about} #${before}` : about, retryID: retries.get(item.jobID), isResumable: canResume(failedJobs.get(item.jobID) ?? {}) };
  });
}

function row(item) {
  const { kind, since, health } = item;
  const description = plain(item.description);
  const tone = GRAVE.includes(kind) ? "bad" : ON_PURPOSE.includes(kind) ? "calm" : "warn";
  return h("li", h(`span.pill.${tone}`, kind === "maintenance" ? "held" : kind),
    h("div", h("a.plain", { href: pageOf(item), "data-name": "open" }, description[0].toUpperCase() + description.slice(1)),
      h("span.why", since && ["since ", time(since), ago(since, { before: " (", after: ")" })],
        item.maintenance && progressOf(item.maintenance),
        health?.lastSuccess && [", last success ", time(health.lastSuccess)], item.retrying && "; a retry is under way"),
      item.holes?.length > 0 && h("span.why", h("a", { href: place(item) }, "Run or dismiss these days")),
      item.jobID && ["failing", "failed"].includes(kind) && errorLine(item.jobID)),
    h("div.buttons", { role: "group", "aria-label": description }, links(item), buttons(item)));
}

function pageOf(item) {
  if (item.cronID) return place(item);
  if (item.maintenance) return "/jobs?status=waiting&due=true";
  const action = `/actions/${encode(item.action)}`;
  return { action, schedule: action, check: "/alarms", notifier: "/alarms", queue: "/queues", worker: `/workers?id=${item.workerID}` }[item.subject] ?? "/cluster";
}

function links({ kind, action, count, jobID, retryID }) {
  const link = (label, name, href) => h("a.button", { href, "data-name": name }, label);
  return [
    jobID && (["late", "stuck", "approval", "waiting"].includes(kind) ? link(kind === "approval" ? "Review" : "Job", "job", `/jobs/${jobID}`) : link("Output", "job", `/jobs/${jobID}#output`)),
    COUNTED[kind] && count > (jobID ? 1 : 0) && link("Jobs", "jobs", `/jobs${query({ action, status: COUNTED[kind], due: COUNTED[kind] === "waiting" || "" })}`),
    retryID && link("View retry", "retry", `/jobs/${retryID}`),
  ];
}

function buttons(item) {
  const { kind, subject, jobID, cronID } = item;
  const button = (label, name, operation, path, then) => may(operation, item) && act(label, { "data-name": name }, async () => {
    const answer = await post(path);
    then?.(answer);
    refresh();
  });
  const started = (job) => toast(`Submitted job ${short(job.id)}.`);
  const hasFailed = kind === "failing" || kind === "failed";
  const queue = `/queues/${encode(item.action)}`;
  return [
    item.isResumable && !item.retrying && act("Resume run", { kind: "primary", "data-name": "resume run", title: "Start a run that keeps the steps that succeeded" }, () => resume(failedJobs.get(jobID))),
    hasFailed && jobID && !item.retryID && !item.retrying && button("Retry", "retry", "RetryJob", `/jobs/${jobID}/retry?failed=true`, (job) => { retries.set(jobID, job.id); started(job); }),
    item.cause && dismissButton({ id: jobID, action: item.action }, refresh),
    cronID && !jobID && kind !== "paused" && button("Run now", "run", "RunCron", place(item, "/run"), started),
    cronID && (item.cronPaused ? button("Resume", "pause", "ResumeCron", place(item, "/resume")) : button("Pause", "pause", "PauseCron", place(item, "/pause"))),
    hasFailed && subject === "notifier" && button("Send a test", "test", "TestNotifier", `/notifiers/${encode(item.name)}/test`, started),
    item.queuePaused ? button("Resume queue", "queue", "ResumeQueue", `${queue}/resume`) : kind === "failed" && button("Pause queue", "queue", "PauseQueue", `${queue}/pause`, showContinuingSteps),
    kind === "draining" && button("Resume", "resume", "ResumeWorker", `/workers/${item.workerID}/resume`),
    item.maintenance && endButton(item.maintenance),
  ];
}

const refresh = follow(["jobs", "workers", "crons", "queues"], load, LOOK_MS);
