"""The injected bugs. Each breaks one guarantee by changing a line or two.

An entry has a name and a list of patches: a file, the original text (which must occur exactly once), and its
replacement. `SABOTAGED` becomes an expression that is true when this bug is enabled. The bugs of all files are
built together, so a replacement must keep any text that a later patch looks for.
"""

BUGS = [
    # The state machine.
    ("a stale lease is accepted", [
        ("core/src/state.rs",
         "if holds { Ok(job) } else {",
         "if holds || (SABOTAGED && job.running_attempt().is_some()) { Ok(job) } else {"),
    ]),
    ("a result is accepted from any worker and lease", [
        ("core/src/state.rs",
         "        self.run_holder(worker, epoch)?;\n",
         "        if !SABOTAGED {\n            self.run_holder(worker, epoch)?;\n        }\n"),
        ("core/src/state.rs",
         ".is_some_and(|run| run.lease == lease && run.worker == worker && run.epoch == epoch);",
         ".is_some_and(|run| SABOTAGED || (run.lease == lease && run.worker == worker && run.epoch == epoch));"),
        ("core/src/change/finish.rs",
         "    state.live_worker(worker, epoch)?;\n",
         "    if !SABOTAGED {\n        state.live_worker(worker, epoch)?;\n    }\n"),
    ]),
    ("a worker runs the jobs of a series at once", [
        ("worker/src/agent/series.rs", "while (!is_open || ", "while (SABOTAGED || !is_open || "),
    ]),
    ("claims ignore capacity in use", [
        ("core/src/record/capacity.rs",
         "total.saturating_sub(in_use.amount(name))",
         "total.saturating_sub(if SABOTAGED { 0 } else { in_use.amount(name) })"),
    ]),
    ("a step runs although its predecessor failed", [
        ("core/src/record/flow/outcome.rs",
         "Self::NoneFailed if has_failed =>",
         "Self::NoneFailed if has_failed && !SABOTAGED =>"),
    ]),
    ("a step that always runs does not wait for its predecessors", [
        ("core/src/change/workflow/run.rs",
         "is_settled.get(*at) == Some(&true));",
         "is_settled.get(*at) == Some(&true))\n            || (SABOTAGED && step.when == When::Always);"),
    ]),
    ("a refused batch keeps its first jobs", [
        ("core/src/change/batch.rs",
         "        answers.push(batch.add(state, new).map_err(|refusal| (index, refusal))?);\n",
         "        let added = batch.add(state, new).map_err(|refusal| (index, refusal));\n"
         "        answers.push(if SABOTAGED { added.unwrap_or(Accepted { id: JobId::from_bytes([0; 16]), is_new: true }) }"
         " else { added? });\n"),
    ]),
    ("a team's jobs run on any worker", [
        ("core/src/record/team.rs",
         "is_none_or(|it| worker.is_invited_as(it))",
         "is_none_or(|it| SABOTAGED || worker.is_invited_as(it))"),
    ]),
    ("a team gets the cluster's secrets", [
        ("core/src/state/secrets.rs",
         "&str| self.usable_secret(action.team.as_ref(), name",
         "&str| self.usable_secret(action.team.as_ref().filter(|_| !SABOTAGED), name"),
    ]),
    ("claims ignore limits", [
        ("core/src/state/limiters.rs",
         "        self.of_action.get(action).map_or(",
         "        self.of_action.get(action).filter(|_| !SABOTAGED).map_or("),
    ]),
    ("failures are not notified", [
        ("core/src/change/health.rs",
         "state.notification_of(job).is_none();",
         "state.notification_of(job).is_none() && !SABOTAGED;"),
    ]),
    ("resent lines are duplicated", [
        ("core/src/change/lines.rs",
         "    let end = first.saturating_add(count);\n",
         "    let first = if SABOTAGED { known } else { first };\n    let end = first.saturating_add(count);\n"),
    ]),
    ("an expiry ignores a later renewal", [
        ("core/src/change/lease.rs",
         "    if state.worker_in(id, epoch)?.renewal != renewal {",
         "    if state.worker_in(id, epoch)?.renewal != renewal && !SABOTAGED {"),
    ]),
    ("a cron's cursor does not advance", [
        ("core/src/change/cron/fire.rs",
         "        cron.next_run = firing.next_run;\n",
         "        if !SABOTAGED {\n            cron.next_run = firing.next_run;\n        }\n"),
    ]),
    ("a firing ignores the cron's cursor", [
        ("core/src/record/cron/firing.rs",
         "            && cron.next_run == Some(self.cursor)\n",
         "            && (SABOTAGED || cron.next_run == Some(self.cursor))\n"),
    ]),
    # Storage.
    ("an append is acknowledged before it is synced", [
        ("storage/src/log/segments.rs",
         "self.segment.write(at, records)?;\n        self.segment.sync()?;",
         "self.segment.write(at, records)?;\n        if !SABOTAGED { self.segment.sync()?; }"),
    ]),
    ("a vote is not persisted", [
        ("consensus/src/raft/log_store.rs",
         "        self.write(move || log.put(VOTE, &bytes, Durable::Now)).await?;\n",
         "        if SABOTAGED {\n            return Ok(());\n        }\n"
         "        self.write(move || log.put(VOTE, &bytes, Durable::Now)).await?;\n"),
    ]),
    ("a restart reads the checkpoint index one too low", [
        ("consensus/src/apply/applied.rs",
         "        applied: applied.as_ref().map(log_id_of),\n",
         "        applied: applied.as_ref().map(log_id_of).map(|mut id| {\n"
         "            id.index -= u64::from(SABOTAGED);\n            id\n        }),\n"),
    ]),
    ("a checkpoint forgets which jobs have ended", [
        ("codec/src/state.rs",
         "        extend(&mut parts.recently_ended, chunk.recently_ended)?;\n",
         "        if !SABOTAGED {\n"
         "            extend(&mut parts.recently_ended, chunk.recently_ended)?;\n"
         "        }\n"),
    ]),
    # The cluster.
    ("a read skips the read index", [
        ("consensus/src/requests/read.rs",
         "        let (waiting, answered) = oneshot::channel();",
         "        if SABOTAGED {\n            return Ok(());\n        }\n"
         "        let (waiting, answered) = oneshot::channel();"),
    ]),
    ("a read does not wait for the read index to be applied", [
        ("consensus/src/requests/read.rs",
         "        let applied = self.node.wait_applied(index, end).await;",
         "        if SABOTAGED {\n            return Ok(());\n        }\n"
         "        let applied = self.node.wait_applied(index, end).await;"),
    ]),
    ("a lease expires after half its duration", [
        ("consensus/src/tasks/ticker.rs",
         "Duration::from_millis(worker.ttl.as_ms()) + requests.node.timing.lease_margin;",
         "(Duration::from_millis(worker.ttl.as_ms()) + requests.node.timing.lease_margin) / if SABOTAGED { 2 } else { 1 };"),
    ]),
    ("a skewed leader clock sets the log time", [
        ("consensus/src/clock.rs",
         "        state.agreed = Some(if is_skewed { median } else { own });\n",
         "        state.agreed = Some(if is_skewed && !SABOTAGED { median } else { own });\n"),
    ]),
    ("a backfill ignores finished ticks", [
        ("core/src/record/cron/periods.rs",
         "PeriodOutcome::Succeeded => self == Self::All,",
         "PeriodOutcome::Succeeded => self == Self::All || SABOTAGED,"),
    ]),
    # Workers and the gateway.
    ("a finished predecessor always counts as a success", [
        ("gateway/src/api/after.rs",
         "then(|| job.conclusion())",
         "then(|| if SABOTAGED { stint_core::Conclusion::Succeeded } else { job.conclusion() })"),
    ]),
    ("a worker keeps running after its lease expires", [
        ("worker/src/agent/phase.rs",
         "        sent.plus(self.config.ttl.saturating_sub(margin))\n",
         "        sent.plus(self.config.ttl.saturating_sub(margin) * if SABOTAGED { 4 } else { 1 })\n"),
    ]),
    ("a repeated submission creates another job", [
        ("gateway/src/api/idempotency.rs",
         "    let hash: [u8; 32] = hash.finalize().into();\n",
         "        if SABOTAGED {\n"
         "            hash.update(format!(\"{:?}\", std::time::SystemTime::now()));\n"
         "        }\n"
         "    let hash: [u8; 32] = hash.finalize().into();\n"),
    ]),
]

# The bugs for the simulation of takeovers.
TAKEOVER_BUGS = [
    ("a repair asks no other replica", [
        ("consensus/src/formation/repair_check.rs",
         "        let own = survivor.identity.replica;\n",
         "        if SABOTAGED {\n            return Ok(());\n        }\n        let own = survivor.identity.replica;\n"),
    ]),
    ("an empty site does not wait for its standby", [
        ("consensus/src/formation/founding.rs",
         "            Err(error) if standbys.contains(address) => {\n",
         "            Err(_) if SABOTAGED && standbys.contains(address) => continue,\n"
         "            Err(error) if standbys.contains(address) => {\n"),
    ]),
]

# A seed that detects the bug, which is tried first. The search starts at 1.
FIRST_SEEDS: dict[str, int] = {
    "an append is acknowledged before it is synced": 4,
    "a vote is not persisted": 2,
    "a restart reads the checkpoint index one too low": 2,
    "a checkpoint forgets which jobs have ended": 2,
    "a read skips the read index": 2,
    "a read does not wait for the read index to be applied": 3,
    "a skewed leader clock sets the log time": 9,
    "a backfill ignores finished ticks": 4,
    "a worker keeps running after its lease expires": 10,
    "a repair asks no other replica": 2,
    "an empty site does not wait for its standby": 5,
}
