// How the runs of a cron, a check or a notifier have ended, which is known for longer than their jobs are kept.

import { h } from "./dom.js";
import { number, pill, time } from "./format.js";

// How a run has ended and when, with the way to its job if it had one.
export function lastRun(run) {
  if (!run) return h("span.faint", "none yet");
  const status = pill(run.status);
  return [run.jobID ? h("a.plain", { href: `/jobs/${run.jobID}`, "data-name": "last" }, status) : status,
    h("span.why", time(run.at), Boolean(run.exitCode) && `, exit ${run.exitCode}`)];
}

// Since when it has been failing or missing; nothing if it is well.
export function trouble(health) {
  return [
    health?.failingSince && h("span.why.bad", "failing since ", time(health.failingSince), health.failures > 1 && `, ${number(health.failures)} times`),
    health?.missing && h("span.why.bad", "missing since ", time(health.expectedBy)),
  ];
}
