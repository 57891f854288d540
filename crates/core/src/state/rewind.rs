//! Corrects every timestamp in the state when log time moves back. `record/rewind.rs` explains the rules.
//!
//! The records change in place, because a second copy of the state may not fit into memory.

use std::sync::Arc;

use crate::record::{
    Backfill, Health, Job, KeyRecords, Loan, Rewind, Span, Subject, TimeJump, Timestamp, Worker,
    WorkerStatus, limits,
};
use crate::state::flows::FlowKeys;
use crate::state::queue::Queue;
use crate::state::storms::Storms;
use crate::state::{ListKey, State};

impl State {
    /// Returns the jump of log time that cleanup is waiting for, if any.
    pub const fn time_jump(&self) -> Option<TimeJump> {
        self.time_jump
    }

    /// Returns the time by which to judge whether something is old enough to be deleted. It is log time, except that
    /// it ignores a large jump for [`limits::CLEANUP_DELAY`].
    pub fn cleanup_time(&self) -> Timestamp {
        self.time_jump.map_or(self.now, |jump| jump.from)
    }

    /// Returns the log time at which [`Self::cleanup_time`] reaches `at`.
    pub(crate) fn cleanup_due(&self, at: Timestamp) -> Timestamp {
        self.time_jump.filter(|jump| at > jump.from).map_or(at, |jump| at.max(jump.trusted_at()))
    }

    /// Moves log time back, and corrects everything except the crons and health.
    pub(crate) fn rewind(&mut self, by: Rewind) {
        (self.now, self.time_jump) = (by.to, None);
        let (keys, last_turn) = (self.queue.keys.records(), self.queue.keys.last_turn);
        self.rewind_jobs(by);
        self.rewind_limits(by, keys, last_turn);
        self.failures.rewind(by);
        for id in self.workers.keys().copied().collect::<Vec<_>>() {
            self.relist_worker(id, |worker| rewind_worker(by, worker));
        }
        for cron in self.backfills.values().map(|it| it.request.cron.clone()).collect::<Vec<_>>() {
            self.backfills.change(&cron, |backfill| rewind_backfill(by, backfill));
        }
        let storms: Vec<_> = self.storms().cloned().collect();
        self.storms = Storms::default();
        for mut storm in storms {
            by.shift(&mut storm.until);
            by.event(&mut storm.last.at);
            self.storms.put(storm);
        }
        by.events(self.paused.values_mut().map(|pause| &mut pause.at));
        self.maintenances.rewind(by);
        self.rewind_credentials(by);
    }

    /// Corrects the jobs, and rebuilds the queue without its per-key limits.
    fn rewind_jobs(&mut self, by: Rewind) {
        for slot in self.jobs.values_mut() {
            let mut job = Job::clone(slot);
            by.job(&mut job);
            let mut alarm = job.extra().alarm;
            let with_start = Rewind { from: alarm_start(slot), to: alarm_start(&job) };
            by.alarm(&mut alarm, |at| with_start.shift(at));
            if alarm != job.extra().alarm {
                job.extra_mut().alarm = alarm;
            }
            if job != **slot {
                self.index.remove(slot);
                self.index.insert(&job);
                self.flows.update(FlowKeys::of(slot), &job);
                self.alarms.update(slot.extra().alarm, &job);
                *slot = Arc::new(job);
            }
        }
        (self.queue, self.due_cursor) = (Queue::at(self.level), ListKey::end_of(by.to));
        self.reservations.clear();
        for loan in self.loans().cloned().collect::<Vec<_>>() {
            self.loans.put(Loan { until: loan.until.min(by.to), ..loan });
        }
        self.later.clear();
        self.preferences.reserved.clear();
        let claimable = self.jobs.values().filter(|job| job.is_claimable());
        for job in claimable.map(Arc::clone).collect::<Vec<_>>() {
            self.enqueue(&job);
        }
    }

    /// Keeps the number of tokens in each bucket, and applies the limits to the new queue.
    fn rewind_limits(&mut self, by: Rewind, mut keys: Vec<KeyRecords>, last_turn: u64) {
        let mut buckets: Vec<_> = self.limiters.buckets().map(|(it, _)| it.clone()).collect();
        let distance_us = by.distance().as_ms().saturating_mul(1_000);
        for bucket in &mut buckets {
            // Zero would mean that the bucket was never used.
            bucket.full_at_us = bucket.full_at_us.saturating_sub(distance_us).max(1);
            bucket.opens_at.iter_mut().for_each(|at| by.shift(at));
        }
        for key in keys.iter_mut().flat_map(|it| &mut it.keys) {
            key.full_at_us = key.full_at_us.saturating_sub(distance_us);
            key.opens_at.iter_mut().chain(&mut key.held_until).for_each(|at| by.shift(at));
        }
        self.restore_limits(buckets, keys, last_turn);
    }

    fn rewind_credentials(&mut self, by: Rewind) {
        for token in self.tokens.values_mut().filter(|token| token.created_at > by.to) {
            let token = Arc::make_mut(token);
            token.expires_at.iter_mut().for_each(|at| by.shift(at));
            by.shift(&mut token.created_at);
        }
        for invitation in self.members.invitations.values_mut() {
            by.bounded_deadline(&mut invitation.expires_at, limits::INVITATION_MAX);
            by.events(invitation.taken_by.as_mut().map(|joiner| &mut joiner.at));
        }
        for invitation in self.remote_workers.invitations.values_mut() {
            by.bounded_deadline(&mut invitation.expires_at, limits::WORKER_INVITATION_MAX);
        }
        for secret in self.secrets.by_id.values_mut().filter(|secret| secret.updated_at > by.to) {
            by.shift(&mut Arc::make_mut(secret).updated_at);
        }
    }

    /// Corrects the health of a subject. Returns whether it was failing only because log time was ahead.
    pub(crate) fn rewind_health(&mut self, by: Rewind, subject: &Subject) -> bool {
        let every = self.alerts(subject).and_then(|alerts| alerts.expect_every).unwrap_or_default();
        self.healths.change(subject, |health| {
            let was_failing = health.is_failing();
            rewind_health(by, health, every);
            was_failing && !health.is_failing()
        })
    }
}

/// Returns the time from which a job's alarm counts: its start for `slow`, and its due time for `late`.
fn alarm_start(job: &Job) -> Timestamp {
    job.running_since().or_else(|| job.lost_at()).unwrap_or_else(|| job.first_due_at())
}

fn rewind_health(by: Rewind, health: &mut Health, every: Span) {
    for alarm in health.workers.values_mut().chain([&mut health.missing]) {
        by.alarm(alarm, |at| by.bounded_deadline(at, every));
    }
    let started_at = health.started_at.unwrap_or_default();
    by.alarm(&mut health.slow, |at| by.deadline(at, started_at));
    by.events([&mut health.started_at, &mut health.last_success].into_iter().flatten());
    by.events(health.last.as_mut().map(|run| &mut run.at));
    by.events(health.runs.iter_mut().map(|run| &mut run.started_at));
    by.events(health.long_runs.iter_mut().map(|run| &mut run.due_at));
    if let Some(failing) = &mut health.failing {
        by.events([&mut failing.since, &mut failing.last.at]);
    }
}

fn rewind_worker(by: Rewind, worker: &mut Worker) {
    let lease = if worker.status == WorkerStatus::Running { worker.ttl } else { Span::ZERO };
    worker.heartbeat_expiration = worker.heartbeat_expiration.min(by.to.plus(lease));
    if let Some(draining) = &mut worker.draining {
        // A repeated drain sets a new limit and keeps `since`.
        let span_max = if draining.since > by.to { Span::ZERO } else { limits::DRAIN_LIMIT_MAX };
        draining.stops_at.iter_mut().for_each(|at| by.bounded_deadline(at, span_max));
        by.event(&mut draining.since);
    }
    // A worker that is still saturated repeats its report within seconds.
    worker.saturated = None;
    by.events(worker.remote.as_mut().map(|remote| &mut Arc::make_mut(remote).joined_at));
}

/// Leaves the ticks that are in the future again to the cron.
fn rewind_backfill(by: Rewind, backfill: &mut Backfill) {
    by.event(&mut backfill.started_at);
    by.events(&mut backfill.ended_at);
    backfill.request.until = backfill.request.until.min(by.to);
    backfill.cursor = backfill.cursor.min(by.to);
    backfill.pending.retain(|tick| tick.at <= by.to);
}
