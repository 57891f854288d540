"""What the sabotages are: one promise each, broken in a line or two.

Each has a name, and what is put in the place of what (which stands there exactly once) in which files.
`SABOTAGED` is whether it is its turn.
"""

SABOTAGES = [
    # The specification.
    ("a stale lease is taken", [
        ("core/src/state.rs",
         "if holds { Ok(job) } else {",
         "if holds || (SABOTAGED && job.run().is_some()) { Ok(job) } else {"),
    ]),
    ("a result is taken from whoever sends it, under whatever lease", [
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
    ("a claim does not count what is in use", [
        ("core/src/record/capacity.rs",
         "total.saturating_sub(in_use.amount(name))",
         "total.saturating_sub(if SABOTAGED { 0 } else { in_use.amount(name) })"),
    ]),
    ("a claim does not ask the limits", [
        ("core/src/state/limiters.rs",
         "        self.of_action.get(action).map_or(",
         "        self.of_action.get(action).filter(|_| !SABOTAGED).map_or("),
    ]),
    ("a failure is told to nobody", [
        ("core/src/change/health.rs",
         "state.notification_of(job).is_none();",
         "state.notification_of(job).is_none() && !SABOTAGED;"),
    ]),
    ("lines that are sent twice are taken twice", [
        ("core/src/change/lines.rs",
         "    let end = first.saturating_add(count);\n",
         "    let first = if SABOTAGED { known } else { first };\n    let end = first.saturating_add(count);\n"),
    ]),
    ("an expiry holds under a later renewal", [
        ("core/src/change/lease.rs",
         "    if state.worker_in(id, epoch)?.renewal != renewal {",
         "    if state.worker_in(id, epoch)?.renewal != renewal && !SABOTAGED {"),
    ]),
    ("the mark of a cron does not move", [
        ("core/src/change/cron/fire.rs",
         "        cron.next_run = firing.next_run;\n",
         "        if !SABOTAGED {\n            cron.next_run = firing.next_run;\n        }\n"),
    ]),
    ("a firing holds for any mark", [
        ("core/src/record/cron/firing.rs",
         "            && cron.next_run == Some(self.cursor)\n",
         "            && (SABOTAGED || cron.next_run == Some(self.cursor))\n"),
    ]),
    # The disk.
    ("an append is answered before it is synced", [
        ("storage/src/log/segments.rs",
         "self.segment.write(at, records)?;\n        self.segment.sync()?;",
         "self.segment.write(at, records)?;\n        if !SABOTAGED { self.segment.sync()?; }"),
    ]),
    ("a vote is not kept", [
        ("consensus/src/raft/log_store.rs",
         "        self.write(move || log.put(VOTE, &bytes, Durable::Now)).await?;\n",
         "        if SABOTAGED {\n            return Ok(());\n        }\n"
         "        self.write(move || log.put(VOTE, &bytes, Durable::Now)).await?;\n"),
    ]),
    ("a restart takes the checkpoint for one entry less", [
        ("consensus/src/apply/state_machine.rs",
         "        applied: applied.as_ref().map(log_id_of),\n",
         "        applied: applied.as_ref().map(log_id_of).map(|mut id| {\n"
         "            id.index -= u64::from(SABOTAGED);\n            id\n        }),\n"),
    ]),
    ("a checkpoint forgets which jobs have ended", [
        ("consensus/src/codec/state.rs",
         "            self.parts.recently_ended.push((ended.sequence, job_id(&ended.job)?));\n",
         "            if !SABOTAGED {\n"
         "                self.parts.recently_ended.push((ended.sequence, job_id(&ended.job)?));\n"
         "            }\n"),
    ]),
    # The cluster.
    ("a read does not ask for the read index", [
        ("consensus/src/requests/read.rs",
         "        let (waiting, answered) = oneshot::channel();\n        let index = async {",
         "        if SABOTAGED {\n            return Ok(());\n        }\n"
         "        let (waiting, answered) = oneshot::channel();\n        let index = async {"),
    ]),
    ("a read does not wait until its replica has the read index", [
        ("consensus/src/requests/read.rs",
         "        let applied = self.wait_applied(index, end).await;",
         "        if SABOTAGED {\n            return Ok(());\n        }\n"
         "        let applied = self.wait_applied(index, end).await;"),
    ]),
    ("a lease is over after half its time", [
        ("consensus/src/tasks/ticker.rs",
         "let lease = Duration::from_millis(worker.ttl.as_ms()) + inner.timing.lease_margin;",
         "let lease = (Duration::from_millis(worker.ttl.as_ms()) + inner.timing.lease_margin) / if SABOTAGED { 2 } else { 1 };"),
    ]),
    ("the leader's clock is the time", [
        ("consensus/src/clock.rs",
         "        state.agreed = Some(if is_skewed { median } else { own });\n",
         "        state.agreed = Some(if is_skewed && !SABOTAGED { median } else { own });\n"),
    ]),
    # The edges.
    ("a worker counts its lease from the answer", [
        ("worker/src/agent/phase.rs",
         "        let until = self.lease_end(",
         "        let sent = if SABOTAGED { self.context.lease.now() } else { sent };\n"
         "        let until = self.lease_end("),
    ]),
    ("a worker goes on when its lease is over", [
        ("worker/src/agent/phase.rs",
         "        sent.plus(self.config.ttl.saturating_sub(margin))\n",
         "        sent.plus(self.config.ttl.saturating_sub(margin) * if SABOTAGED { 4 } else { 1 })\n"),
    ]),
    ("a submission that is sent again is another job", [
        ("gateway/src/api/idempotency.rs",
         "    let hash: [u8; 32] = hash.finalize().into();\n",
         "        if SABOTAGED {\n"
         "            hash.update(format!(\"{:?}\", std::time::SystemTime::now()));\n"
         "        }\n"
         "    let hash: [u8; 32] = hash.finalize().into();\n"),
    ]),
]
