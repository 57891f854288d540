//! Holds prefetched jobs, and starts each one when the job before it in its series has ended.
//!
//! Giving a job back is always safe and costs it nothing, so that is the answer to everything unusual: a slow job, a
//! cancellation, a changed action, a lapsed lease, a shutdown or an upgrade.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use stint_core::{Exit, ExitCause, Job, LeaseId, SeriesPlace};
use stint_declare::Action;
use tokio::time::Instant;

use super::Agent;
use super::phase::Phase;
use super::work::Kind;
use crate::host::proc::RunId;
use crate::limits::SERIES_HOLD_MAX;
use crate::run::kept::Kept;

/// The series of the current epoch.
#[derive(Debug, Default)]
pub(super) struct HeldSeries {
    /// Keyed by the first lease. A series stays while it has a run, because more of its jobs may arrive.
    all: BTreeMap<LeaseId, Series>,
    /// The runs that have passed their slot on since the last report.
    pub(super) continued: BTreeSet<LeaseId>,
    /// The runs that have ended a series of short jobs since then.
    pub(super) completed: BTreeSet<LeaseId>,
    /// The processes that finished runs have left for their successors.
    pub(super) kept: BTreeMap<LeaseId, Kept>,
    /// The last lease before an upgrade in place. The current run of an earlier series is unknown.
    pub(super) adopted_up_to: LeaseId,
}

#[derive(Debug)]
struct Series {
    /// The job that was started last.
    current: LeaseId,
    waiting: VecDeque<HeldJob>,
    /// The definition at the time of the claim. `None` for a built-in action.
    action: Option<Arc<Action>>,
    /// When the jobs that are still waiting go back.
    ends_at: Instant,
    /// Whether the worker has asked for it, because its jobs are short.
    is_short: bool,
}

#[derive(Debug)]
struct HeldJob {
    run_id: RunId,
    job: Arc<Job>,
    kind: Kind,
    parents: Vec<String>,
}

impl HeldSeries {
    /// Returns when the next series ends.
    pub(super) fn due(&self, now: Instant) -> Option<Instant> {
        let is_pending = |series: &&Series| !series.waiting.is_empty() || now < series.ends_at;
        self.all.values().filter(is_pending).map(|series| series.ends_at).min()
    }

    /// Returns whether a series of short jobs is running and on time.
    pub(super) fn has_open(&self, now: Instant) -> bool {
        self.all.values().any(|series| series.is_short && now < series.ends_at)
    }

    /// Starts no further job of any series.
    pub(super) fn end_all(&mut self, now: Instant) {
        self.all.values_mut().for_each(|series| series.ends_at = now);
    }

    /// Removes a job that has not started.
    pub(super) fn remove(&mut self, lease: LeaseId) -> Option<RunId> {
        self.all.values_mut().find_map(|series| {
            let at = series.waiting.binary_search_by_key(&lease, |held| held.run_id.lease).ok()?;
            series.waiting.remove(at).map(|held| held.run_id)
        })
    }
}

impl Agent {
    /// Holds a claimed job if it is behind another in a series. Returns false if it should start now.
    pub(super) fn hold(&mut self, job: &Arc<Job>, kind: Kind, parents: &[String]) -> bool {
        let Some((SeriesPlace { first, .. }, lease)) = job.extra().series.zip(job.lease()) else {
            return false;
        };
        if first == lease {
            return false;
        }
        let run_id = RunId { lease, job: job.id };
        if first <= self.series.adopted_up_to {
            self.give_back(run_id);
            return true;
        }
        let action = self.find_action(&job.spec.action).map(|(action, _)| action);
        let is_short = self.in_flight.claim.has_asked_for_series(&job.spec.action);
        let hold = if is_short { SERIES_HOLD_MAX } else { Duration::from(SeriesPlace::HOLD_MAX) };
        let series = self.series.all.entry(first).or_insert_with(|| Series {
            current: first,
            waiting: VecDeque::new(),
            action,
            ends_at: Instant::now() + hold,
            is_short,
        });
        let (job, parents) = (Arc::clone(job), parents.to_vec());
        series.waiting.push_back(HeldJob { run_id, job, kind, parents });
        if series.waiting.len() == 1 && self.inventory.job(series.current).is_some() {
            self.context.report(series.current, |report| report.has_successor = true);
        }
        true
    }

    /// Starts or gives back the held jobs that are due for it.
    pub(super) fn advance_series(&mut self, now: Instant) {
        let mut all = std::mem::take(&mut self.series.all);
        all.retain(|_, series| self.advance(series, now));
        self.series.all = all;
        self.series.kept.clear();
    }

    /// Advances one series, and returns whether it still has a run.
    fn advance(&mut self, series: &mut Series, now: Instant) -> bool {
        let is_open = now < series.ends_at
            && matches!(self.phase, Phase::Active(_))
            && !self.is_leaving()
            && self.upgrade.may_claim();
        while (!is_open || self.inventory.job(series.current).is_none())
            && let Some(next) = series.waiting.pop_front()
        {
            let action = self.find_action(&next.job.spec.action).map(|(action, _)| action);
            if is_open && action == series.action && self.context.lease.may_start(next.run_id.lease)
            {
                let previous = std::mem::replace(&mut series.current, next.run_id.lease);
                self.series.continued.insert(previous);
                let kept = self.series.kept.remove(&previous);
                self.start_job(&next.job, next.kind, &next.parents, kept, None);
                if !series.waiting.is_empty() && self.inventory.job(series.current).is_some() {
                    self.context.report(series.current, |report| report.has_successor = true);
                }
            } else {
                self.give_back(next.run_id);
            }
        }
        let has_run = self.inventory.job(series.current).is_some();
        self.series.completed.extend((series.is_short && !has_run).then_some(series.current));
        has_run
    }

    pub(super) fn give_back(&mut self, run_id: RunId) {
        self.inventory.report(run_id, Exit { cause: ExitCause::Unstarted, code: 0, signal: None });
    }

    /// Returns whether results are queued, and none of them frees a slot that the worker would fill now.
    pub(super) fn is_within_series(&self, now: Instant) -> bool {
        let HeldSeries { continued, completed, .. } = &self.series;
        let is_open = self.series.has_open(now);
        !continued.is_empty()
            && self
                .inventory
                .ended()
                .rev()
                .all(|lease| continued.contains(&lease) || is_open && completed.contains(&lease))
    }
}
