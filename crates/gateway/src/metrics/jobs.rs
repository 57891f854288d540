//! Per-action job counters, updated from log events.

use std::collections::BTreeMap;

use stint_consensus::LatencyHistogram;
use stint_core::{
    AttemptEnd, Event, Job, SkipReason, State, Status, TickOutcome, Ticked, WorkerId,
};

use crate::limits::METRICS_ACTIONS_MAX;
use crate::reason;

/// The label shared by actions beyond the limit.
pub(super) const OTHER: &str = "other";

/// The counters of all actions seen so far, up to a limit.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    pub(super) by_action: BTreeMap<String, ActionMetrics>,
    /// The number of jobs that retention has removed from history.
    pub(super) compacted: u64,
    /// How often the event stream fell behind the log, so that some events were not counted.
    pub(super) missed: u64,
}

/// The counters of one action.
#[derive(Debug, Default)]
pub(super) struct ActionMetrics {
    pub(super) submitted: u64,
    pub(super) retried: u64,
    /// Finished jobs by status.
    pub(super) ended: BTreeMap<&'static str, u64>,
    /// Jobs that failed and will not be retried.
    pub(super) failed: u64,
    pub(super) claimed: u64,
    /// Finished runs by outcome.
    pub(super) runs: BTreeMap<&'static str, u64>,
    pub(super) lines: u64,
    /// The resources that finished runs used.
    pub(super) cpu_us: u64,
    pub(super) read_bytes: u64,
    pub(super) written_bytes: u64,
    /// The time from a job becoming due to its first claim.
    pub(super) waits: LatencyHistogram,
    /// The time from the claim to the end of a run.
    pub(super) run_times: LatencyHistogram,
    pub(super) ticks: Ticks,
}

/// The outcomes of an action's cron ticks.
#[derive(Debug, Default)]
pub(super) struct Ticks {
    pub(super) fired: u64,
    /// Skipped ticks by reason.
    pub(super) skipped: BTreeMap<&'static str, u64>,
    /// The time from a tick to the creation of its job.
    pub(super) lateness: LatencyHistogram,
}

impl Jobs {
    /// Returns the label for an action: its name, or `other` beyond the limit.
    pub(super) fn name<'a>(&self, action: &'a str) -> &'a str {
        let has_space = self.by_action.len() < METRICS_ACTIONS_MAX;
        if has_space || self.by_action.contains_key(action) { action } else { OTHER }
    }

    /// Returns the counters for an action's label, creating them if necessary.
    pub(super) fn for_action(&mut self, action: &str) -> &mut ActionMetrics {
        let name = self.name(action).to_owned();
        // Prometheus sees no increase in a series that first appears with the value 1.
        let usual = [Status::Done, Status::Error, Status::Cancel].map(|status| (status.name(), 0));
        let zeroed = || ActionMetrics { ended: usual.into(), ..ActionMetrics::default() };
        self.by_action.entry(name).or_insert_with(zeroed)
    }

    /// Creates zeroed counters for all offered actions and all crons.
    pub(super) fn register_actions(&mut self, state: &State) {
        for action in state.workers().flat_map(|worker| worker.actions.keys()) {
            if self.by_action.len() < METRICS_ACTIONS_MAX
                && !self.by_action.contains_key(action.as_str())
            {
                self.for_action(action);
            }
        }
        for cron in state.crons() {
            let skipped = &mut self.for_action(&cron.spec.action).ticks.skipped;
            for reason in SkipReason::ALL {
                skipped.entry(reason.name()).or_default();
            }
        }
    }

    /// Counts an event if this replica is responsible for it. `counts` selects the workers whose runs it
    /// counts.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other events have no counter")]
    pub(super) fn record(
        &mut self,
        state: &State,
        event: &Event,
        counts: impl Fn(WorkerId) -> bool,
        is_leader: bool,
    ) {
        if let Some((job, (run, (at, end)))) = event.job().zip(event.ended_run()) {
            // A dead worker's replica may be down, so the leader counts its lost runs.
            let should_count =
                if *end == AttemptEnd::WorkerDead { is_leader } else { counts(run.worker) };
            if should_count {
                let metrics = self.for_action(&job.spec.action);
                *metrics.runs.entry(reason::name(end)).or_default() += 1;
                metrics.run_times.record(at.since(run.started_at).into());
                let usage = run.usage.unwrap_or_default();
                metrics.cpu_us = metrics.cpu_us.saturating_add(usage.cpu_us);
                metrics.read_bytes = metrics.read_bytes.saturating_add(usage.read_bytes);
                metrics.written_bytes = metrics.written_bytes.saturating_add(usage.written_bytes);
            }
        }
        match event {
            Event::Submitted(job) if is_leader => self.submitted(state, job),
            Event::CronTicked(ticked) if is_leader => self.ticked(ticked),
            Event::Claimed(job) if job.extra().worker.is_some_and(&counts) => self.claimed(job),
            Event::Ended(job) if is_leader => {
                let metrics = self.for_action(&job.spec.action);
                *metrics.ended.entry(job.status.name()).or_default() += 1;
                metrics.failed += u64::from(job.is_failed_work());
                if job.extra().is_expired && job.tick_expires_at().is_some() {
                    *metrics.ticks.skipped.entry(SkipReason::Expired.name()).or_default() += 1;
                }
            }
            Event::LinesAppended { job, first, .. } if job.extra().worker.is_some_and(&counts) => {
                self.for_action(&job.spec.action).lines += job.extra().line_count - first;
            }
            Event::Compacted(ids) if is_leader => {
                self.compacted += u64::try_from(ids.len()).unwrap_or(u64::MAX);
            }
            _ => {}
        }
    }

    fn submitted(&mut self, state: &State, job: &Job) {
        let metrics = self.for_action(&job.spec.action);
        if job.retry_from != job.id {
            // A retry inherits the original's tick, but its backoff is not cron lateness.
            metrics.retried += 1;
            return;
        }
        metrics.submitted += 1;
        let tick = job.extra().cron.and_then(|cron| cron.tick).filter(|_| !job.is_backfill());
        if tick.is_some_and(|tick| !state.was_held_at(&job.spec.action, tick)) {
            metrics.ticks.lateness.record(job.created_at.since(job.scheduled_at).into());
        }
    }

    fn ticked(&mut self, ticked: &Ticked) {
        let ticks = &mut self.for_action(&ticked.cron.action).ticks;
        match ticked.record.fate {
            TickOutcome::Fired(_) => ticks.fired += ticked.record.count,
            TickOutcome::Skipped(skip) => {
                *ticks.skipped.entry(skip.reason.name()).or_default() += ticked.record.count;
            }
        }
    }

    fn claimed(&mut self, job: &Job) {
        let metrics = self.for_action(&job.spec.action);
        metrics.claimed += 1;
        if let [first] = job.extra().attempts.as_slice()
            && job.extra().attempt_count == 1
        {
            metrics
                .waits
                .record(first.started_at.since(job.due_since().max(job.created_at)).into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_over_the_limit_share_one_label() {
        let mut jobs = Jobs::default();
        for number in 0..METRICS_ACTIONS_MAX + 10 {
            jobs.for_action(&format!("action-{number}")).submitted += 1;
        }
        jobs.for_action("action-0").submitted += 1;
        assert_eq!(jobs.by_action.len(), METRICS_ACTIONS_MAX + 1);
        assert_eq!(jobs.by_action[OTHER].submitted, 10);
        assert_eq!(jobs.by_action["action-0"].submitted, 2);
    }
}
