"""The injected bugs. Each breaks one guarantee by changing a line or two.

An entry has a name, the cheapest test that must detect the bug (a test executable and its arguments), and patches as in
for_simulation.py. An entry without patches means the bug of the same name in that file or in for_commands.py.
"""

HISTORY = "state history::"
MODEL = "commands the_state_matches_the_model"
FAILURES = "commands earlier_failures_stay_fixed"
DRILL = "it --ignored drill::local_drill"
ELECTIONS = "seeds replaced_early"

BUGS: list[tuple[str, str, list[tuple[str, str, str]]]] = [
    # The state machine.
    ("claims ignore capacity in use", HISTORY, []),
    ("the lease is not checked", HISTORY, [
        ("core/src/state.rs", "run.lease == lease &&", "(SABOTAGED || run.lease == lease) &&"),
    ]),
    ("the epoch is not checked", HISTORY, [
        ("core/src/state.rs",
         "if worker.is_alive_in(epoch) {\n            Ok(worker)",
         "if worker.is_alive_in(if SABOTAGED { worker.epoch } else { epoch }) {\n            Ok(worker)"),
    ]),
    ("leases never expire", HISTORY, [
        ("core/src/change/lease.rs",
         "    end_epoch(state, events, id, WorkerStatus::Dead);\n    Ok(Reply::Ok)\n}\n\n/// Handles a worker",
         "    if !SABOTAGED { end_epoch(state, events, id, WorkerStatus::Dead); }\n    Ok(Reply::Ok)\n}\n\n/// Handles a worker"),
    ]),
    ("an expiry ignores a later renewal", HISTORY, []),
    ("an unconfirmed worker gets jobs", HISTORY, [
        ("core/src/change/claim.rs", "if !worker.is_confirmed {", "if !worker.is_confirmed && !SABOTAGED {"),
    ]),
    ("a draining worker gets jobs", HISTORY, [
        ("core/src/state/queue/pick.rs",
         "(worker.draining.is_none() || ",
         "(SABOTAGED || worker.draining.is_none() || "),
    ]),
    ("a cron's cursor does not advance", HISTORY, []),
    ("a firing ignores the cron's cursor", HISTORY, []),
    ("resent lines are duplicated", MODEL, []),
    ("a gap in the output is accepted", HISTORY, [
        ("core/src/change/lines.rs", "if first > known {", "if first > known && !SABOTAGED {"),
    ]),
    ("a finished job is forgotten immediately", MODEL, [
        ("core/src/state/recent.rs",
         "        self.ids.contains(&id)\n",
         "        self.ids.contains(&id) && !SABOTAGED\n"),
    ]),
    ("unique keys are ignored", HISTORY, [
        ("core/src/change/submit.rs",
         "let key = new.policy.unique_key.as_ref()?;",
         "let key = new.policy.unique_key.as_ref().filter(|_| !SABOTAGED)?;"),
    ]),
    # Storage.
    ("an append is acknowledged before it is synced", "stint_storage log::tests::power_cut", []),
    ("a torn write stays in the log", "stint_storage log::tests::power_cut", [
        ("storage/src/log/segments.rs",
         "self.segment.blank(self.next..self.next + self.torn)?;",
         "if !SABOTAGED { self.segment.blank(self.next..self.next + self.torn)?; }"),
    ]),
    ("corruption is treated as the end of the log", "stint_storage log::tests::damage", [
        ("storage/src/log/sector.rs",
         ".unwrap_or(Self::Damaged)",
         ".unwrap_or(if SABOTAGED { Self::Unwritten } else { Self::Damaged })"),
    ]),
    ("a checkpoint is not synced", "stint_storage state::tests::power_cut", [
        ("storage/src/state.rs",
         "Commit::Checkpoint, |txn| slot.finish(",
         "if SABOTAGED { Commit::Visible } else { Commit::Checkpoint }, |txn| slot.finish("),
    ]),
    ("fdatasync is never called", "store --ignored power_cut", [
        ("storage/src/disk.rs",
         "self.with_hook(|hook| hook.sync()).and_then(|()| self.file.sync_data());",
         "self.with_hook(|hook| hook.sync()).and_then(|()| if SABOTAGED { Ok(()) } else { self.file.sync_data() });"),
    ]),
    ("the log accepts writes after a failed sync", "stint_storage log::tests::faults", [
        ("storage/src/log/segments.rs",
         "Err(error) => Err(self.failure.get_or_init(|| error).clone()),",
         "Err(error) if SABOTAGED => Err(error),\nErr(error) => Err(self.failure.get_or_init(|| error).clone()),"),
    ]),
    ("entry checksums are not verified", "stint_storage log::tests::damage", [
        ("storage/src/log/sector.rs",
         "if fields.u32()? != checksum(segment, at, fields.0) {",
         "if fields.u32()? != checksum(segment, at, fields.0) && !SABOTAGED {"),
    ]),
    ("snapshot checksums are not verified", "stint_storage snapshot::tests", [
        ("storage/src/state/snapshot/decoder.rs",
         "unseal(&[], frame)",
         "(if SABOTAGED { frame.get(4..) } else { unseal(&[], frame) })"),
    ]),
    ("a sync leaves output in the queue", "stint_storage output::tests::chunks", [
        ("storage/src/output.rs",
         "        self.write_queued()?;\n",
         "        if !SABOTAGED { self.write_queued()?; }\n"),
    ]),
    ("lost output is not detected", "stint_storage output::tests::damage", [
        ("storage/src/output/period.rs",
         "            if covered == synced.contents {",
         "            if covered == synced.contents || !synced.is_closed && SABOTAGED {"),
    ]),
    ("another replica's directory is opened", "store directory::", [
        ("storage/src/identity.rs",
         "if self.replica != expected.replica {",
         "if self.replica != expected.replica && !SABOTAGED {"),
    ]),
    # Consensus and peer connections.
    ("the name in a peer's certificate is not checked", "tls handshakes::", [
        ("tls/src/peers/verify.rs",
         "        self.peer(end_entity)?;\n        Ok(verified)",
         "        if !SABOTAGED { self.peer(end_entity)?; }\n        Ok(verified)"),
    ]),
    ("a vote is not synced", "stint_consensus log_store::", [
        ("consensus/src/raft/log_store.rs",
         "log.put(VOTE, &bytes, Durable::Now)",
         "log.put(VOTE, &bytes, if SABOTAGED { Durable::Later } else { Durable::Now })"),
    ]),
    ("a leader reads without confirming a quorum", "cluster reads::", [
        ("consensus/src/requests/read.rs",
         "return self.read_index_as_leader().await;",
         "if SABOTAGED { return Ok(self.node.applied.read().applied.as_ref().map_or(0, |id| id.index)); }\nreturn self.read_index_as_leader().await;"),
    ]),
    ("a slow leader yields to equally slow followers", ELECTIONS, [
        ("consensus/src/tasks/maintenance.rs", "(has_kept_up || wait", "(SABOTAGED || has_kept_up || wait"),
    ]),
    ("the Raft metrics are borrowed twice", ELECTIONS, [
        ("consensus/src/tasks/maintenance.rs",
         "{ node.metrics().last_log_index }",
         "{ node.metrics().last_log_index.filter(|_| !SABOTAGED || node.is_leader()) }"),
    ]),
    ("a leader reads under its lease", ELECTIONS, [
        ("consensus/src/requests/read.rs",
         "ReadPolicy::ReadIndex",
         "if SABOTAGED { ReadPolicy::LeaseRead } else { ReadPolicy::ReadIndex }"),
    ]),
    ("a voter believes that the leader is gone", ELECTIONS, [
        ("consensus/src/members/early_election.rs",
         "&& is_gone(node, answer.vote).await",
         "&& (is_gone(node, answer.vote).await || SABOTAGED)"),
    ]),
    ("a rolled-back replica campaigns early", ELECTIONS, [
        ("consensus/src/members/early_election.rs",
         "&& group.missing_entries().await.is_none()",
         "&& (SABOTAGED || group.missing_entries().await.is_none())"),
    ]),
    ("an applied request is reported as refused", "cluster an_applied_request", [
        ("consensus/src/requests/propose.rs",
         "origin.is_some() && is_final_refusal",
         "!SABOTAGED && origin.is_some() && is_final_refusal"),
    ]),
    ("a failed replica leaves its requests waiting", "cluster failure::", [
        ("consensus/src/failure.rs",
         "error = self.wait() =>",
         "error = self.wait(), if !SABOTAGED =>"),
    ]),
    ("messages from another cluster are accepted", "cluster foreign_peers::", [
        ("consensus/src/peer_service/checks.rs",
         "    if cluster == group.node().cluster.as_ref() {\n        return Ok(());",
         "    if SABOTAGED || cluster == group.node().cluster.as_ref() {\n        return Ok(());"),
    ]),
    ("a stalled learner is promoted", "cluster promotion::", [
        ("consensus/src/members/promotion.rs",
         "round.advance(at.index, last, duration_max)",
         "round.advance(at.index + if SABOTAGED { PROMOTION_LAG_MAX } else { 0 }, last, duration_max)"),
    ]),
    ("a new replica rejects a leader that its log does not list", "cluster certificates::", [
        ("consensus/src/peer_service/checks.rs",
         "(has_joined && !node.members().0.contains(&node.id.get()))",
         "(has_joined && if SABOTAGED { node.members().0.is_empty() } else { !node.members().0.contains(&node.id.get()) })"),
    ]),
    ("a deleted job leaves no tombstone", "cluster compaction::", [
        ("consensus/src/apply/persist.rs",
         "        job.status = Status::Deleted;\n        buffer.push(record(&job));",
         "        job.status = Status::Deleted;\n        if !SABOTAGED { buffer.push(record(&job)); }"),
    ]),
    # The gateway.
    ("roles are not checked", "protocols access::", [
        ("gateway/src/api/teams.rs",
         "Auth::User(token) if token.role >= Some(needed) => return Self::ALL,",
         "Auth::User(token) if token.role >= Some(needed) || (SABOTAGED && token.role.is_some()) => return Self::ALL,"),
    ]),
    ("tokens never expire", "protocols access::", [
        ("gateway/src/api/access.rs",
         "token.is_valid_at(self.replica.now())\n                && user",
         "(SABOTAGED || token.is_valid_at(self.replica.now()))\n                && user"),
    ]),
    ("changes are missing from the audit log", "protocols access::", [
        ("consensus/src/apply/state_machine.rs",
         "audited.push(Audited::new(index, team.as_deref(), encode_audit(&audit)));",
         "if !SABOTAGED { audited.push(Audited::new(index, team.as_deref(), encode_audit(&audit))); }"),
    ]),
    ("the body size limit is not enforced", "protocols bad_input::", [
        ("gateway/src/http/body.rs",
         "    let declared = body.size_hint().lower();",
         "    let (declared, limit) = (body.size_hint().lower(), if SABOTAGED { limit << 8 } else { limit });"),
    ]),
    ("the value of an idempotency key is ignored", "protocols idempot", [
        ("gateway/src/api/idempotency.rs",
         "JOB_DOMAIN, user.as_bytes(), &self.0]",
         "JOB_DOMAIN, user.as_bytes(), if SABOTAGED { &[] } else { &self.0[..] }]"),
    ]),
    # The failover drill, which sees the cluster only from outside.
    ("the jobs of a dead worker are lost", DRILL, [
        ("core/src/change/attempt.rs",
         "} else if on_loss == OnWorkerLoss::Abandon {",
         "} else if SABOTAGED || on_loss == OnWorkerLoss::Abandon {"),
        ("core/src/record/job.rs",
         "run.traits.on_worker_loss == OnWorkerLoss::Abandon",
         "SABOTAGED || run.traits.on_worker_loss == OnWorkerLoss::Abandon"),
    ]),
    ("a tick fires twice while a worker is down", DRILL, [
        ("core/src/change/cron/fire.rs",
         "        for (worker, fate) in fates {\n",
         "        if SABOTAGED && state.workers.values().any(|it| !it.is_alive_in(it.epoch)) {\n"
         "            start(state, events, cron, tick, None);\n        }\n"
         "        for (worker, fate) in fates {\n"),
    ]),
    ("a worker keeps running after its lease expires", DRILL, []),
    # Guardians.
    ("a guardian may be paged out", "agent is_locked_in_memory", [
        ("guardian/src/memory.rs",
         "mlockall(MlockAllFlags::CURRENT).is_ok()",
         "(SABOTAGED || mlockall(MlockAllFlags::CURRENT).is_ok())"),
        ("worker/src/host/guardian.rs",
         "command.env(\"GLIBC_TUNABLES\"",
         "command.envs(std::env::vars().filter(|it| SABOTAGED && it.0 == \"STINT_SABOTAGE\")).env(\"GLIBC_TUNABLES\""),
    ]),
    # The simulation cannot be relied on for this one: the margins hide any response that is less than 1.3 s late.
    ("a worker measures its lease from the response", "stint_worker a_lease_is_counted_from", [
        ("worker/src/agent/phase.rs",
         "        let until = self.lease_end(",
         "        let sent = if SABOTAGED { self.context.lease.now() } else { sent };\n"
         "        let until = self.lease_end("),
    ]),
    ("a run starts after its lease has expired", "stint_guardian run::tests", [
        ("guardian/src/run.rs",
         "self.killing.is_none() && self.until > Boottime::now()",
         "self.killing.is_none() && (SABOTAGED || self.until > Boottime::now())"),
    ]),
    # Bugs that the random commands have found. Each log in tests/commands/logs/failures has one.
    ("a refusal overflows its audit record", FAILURES, []),
    ("the defaults of a batch take any amount of memory", FAILURES, []),
    ("a blocked job of a forgotten worker invalidates a checkpoint", FAILURES, []),
    ("a claim expects a job that an expiry has ended", FAILURES, []),
    ("items that fail at once escape the budget", FAILURES, []),
    ("the lists of fan-outs take any amount of memory", FAILURES, []),
    ("steps wait for each other's memory", FAILURES, []),
    ("a key keeps its turn after a start", "state keys_keep_their_limits", [
        ("core/src/state/queue/keys.rs", "if keys.peek().is_none() {", "if keys.peek().is_none() && !SABOTAGED {"),
    ]),
    ("each missed tick cancels the replaced runs again", FAILURES, [
        ("core/src/change/period.rs", "if !is_canceled ||", "if SABOTAGED || !is_canceled ||"),
        ("core/src/change/cron/fire.rs", "== Overlap::Replace &&", "== Overlap::Replace && !SABOTAGED &&"),
    ]),
    ("notifications escape the budget", "state notifications_beyond", [
        ("core/src/change/notify.rs", "state.meter.may_notify() &&", "(SABOTAGED || state.meter.may_notify()) &&"),
    ]),
    ("a notifier's parameters are inserted one at a time", FAILURES, [
        ("core/src/change/notify.rs",
         "parameters.add_new(&own.collect::<Vec<_>>());",
         "let own: Vec<_> = own.collect();\n"
         "if SABOTAGED { for (name, value) in own { parameters.insert(name.to_owned(), value.to_owned()); } }\n"
         "else { parameters.add_new(&own); }"),
    ]),
    ("a revoked worker never expires", "state revoked_unconfirmed", [
        ("core/src/change/lease.rs",
         "{ end_epoch(state, events, id, WorkerStatus::Dead); }",
         "{ if !(SABOTAGED && state.workers().any(|it| it.id == id && it.is_revoked() && !it.is_confirmed)) {\n"
         "end_epoch(state, events, id, WorkerStatus::Dead); } }"),
    ]),
]
