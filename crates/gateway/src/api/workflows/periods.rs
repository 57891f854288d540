//! Lists the latest scheduled times of a workflow, for the grid on the web page.
//!
//! The times and their outcomes come from the [`stint_core::Periods`] of its crons, which outlive the runs. That record
//! merges consecutive successes. They are divided at the times of their runs, or without runs at the current ticks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_consensus::{Error, List, blocking};
use stint_core::{
    Cron, CronId, Job, PeriodOutcome, Rerun, ScheduleName, ScheduledTime, SkipReason, State,
    TickOutcome, TickRecord, Timestamp,
};
use stint_proto::v0;
use stint_schedule::Timeline;

use super::WorkflowRunView;
use crate::api::crons::created_at;
use crate::api::{Api, ApiError, Caller};
use crate::limits::{GAP_TICKS_MAX, PERIOD_RUNS_MAX};
use crate::parse::quoted;

/// One scheduled time of a workflow.
pub(crate) struct RunPeriod {
    pub(crate) time: ScheduledTime,
    pub(crate) cron_name: Option<ScheduleName>,
    /// `None` if no job is known for it.
    pub(crate) outcome: Option<PeriodOutcome>,
    pub(crate) skip_reason: Option<SkipReason>,
    /// The first tick, if this stands for more than [`GAP_TICKS_MAX`] ticks without a job.
    pub(crate) since: Option<Timestamp>,
    run: Option<Arc<Job>>,
}

/// The latest run for each scheduled time of one cron.
type RunsByTime = BTreeMap<Timestamp, Arc<Job>>;

/// A position in the ticks of a cron, which moves back in time.
struct TickCursor {
    cron: Arc<Cron>,
    timeline: Timeline,
    /// The next tick to list, or `None` after the oldest.
    at: Option<Timestamp>,
}

impl Api {
    /// Returns the latest scheduled times with their runs, newest first.
    pub(crate) async fn list_run_periods(
        &self,
        caller: &Caller,
        request: v0::ListRunsRequest,
    ) -> Result<Vec<(RunPeriod, Option<WorkflowRunView>)>, ApiError> {
        if !request.after.is_empty() {
            return Err(ApiError::field(
                "after",
                "nothing with `byPeriod`",
                quoted(&request.after),
            ));
        }
        let given = quoted(&request.action);
        let (mut list, _) = self.run_query(caller, request).await?;
        if list.filter.action.is_none() {
            return Err(ApiError::field("action", "the name of a workflow with `byPeriod`", given));
        }
        let _slot = self.acquire_page_slot(caller).await?;
        let (limit, mut runs, mut left) = (list.limit, Vec::new(), PERIOD_RUNS_MAX);
        // Resumes of old ticks are listed first, so one page may not reach the runs of all recent ticks.
        let periods = loop {
            list.limit = left.min(2 * list.limit);
            left -= list.limit;
            let (jobs, rest) =
                self.replica.list_jobs(&list).await.map_err(ApiError::from_read_error)?;
            let reached = jobs.last().map(|job| job.scheduled_at);
            runs.extend(jobs.into_iter().filter(|job| job.workflow_run().is_some()));
            let (cursors, runs) = (self.tick_cursors(&list, limit)?, runs.clone());
            let periods = blocking(move || latest_periods(cursors, runs, limit)).await;
            let periods = periods.map_err(|_| Error::ShuttingDown)?;
            let oldest = periods.get(limit - 1).map(|period| period.time.at);
            match rest.filter(|_| left > 0 && reached.is_none_or(|at| oldest <= Some(at))) {
                Some(rest) => list.from = rest,
                None => break periods,
            }
        };
        let with_view = |mut period: RunPeriod| {
            let view = period.run.take().map(|job| self.run_view(self.view(caller, job)));
            (period, view)
        };
        Ok(periods.into_iter().map(with_view).collect())
    }

    /// Returns cursors for the `limit` selected crons that have the latest ticks.
    fn tick_cursors(&self, list: &List, limit: usize) -> Result<Vec<TickCursor>, ApiError> {
        let filter = &list.filter;
        let select = |state: &State| {
            let visible = filter.action.iter().filter(|action| {
                state.workflow(action).is_some()
                    && filter.actions.as_ref().is_none_or(|all| all.contains(*action))
            });
            let crons = visible.flat_map(|action| state.crons_of(action));
            let mut crons: Vec<_> =
                crons.filter(|cron| filter.cron.is_none_or(|id| id == cron.id)).collect();
            crons.sort_by_cached_key(|cron| Reverse(latest_tick(cron)));
            let crons = crons.into_iter().take(limit);
            crons
                .map(|cron| (Arc::clone(cron), state.allowed_days(&cron.policy)))
                .collect::<Vec<_>>()
        };
        let mut cursors = Vec::new();
        for (cron, days) in self.replica.with_state(select) {
            cursors.push(TickCursor {
                timeline: Timeline::of(&cron, days)?,
                at: latest_tick(&cron),
                cron,
            });
        }
        Ok(cursors)
    }
}

/// Merges the ticks of the crons with the runs that belong to none of them.
fn latest_periods(
    mut cursors: Vec<TickCursor>,
    mut runs: Vec<Arc<Job>>,
    limit: usize,
) -> Vec<RunPeriod> {
    let continued: BTreeSet<_> =
        runs.iter().filter(|run| run.retry_from != run.id).map(|run| run.retry_from).collect();
    runs.retain(|run| !continued.contains(&run.id) && !run.is_trial());
    runs.sort_by_key(|run| (!run.is_finished(), run.last_updated, run.sequence));
    let (mut by_cron, mut others) = (BTreeMap::<CronId, RunsByTime>::new(), Vec::new());
    for run in runs {
        match run.extra().cron {
            Some(link) => {
                by_cron.entry(link.id).or_default().insert(run.scheduled_time().at, run);
            }
            None => others.push(run),
        }
    }
    let mut periods = Vec::new();
    while periods.len() < limit
        && let Some(cursor) = cursors.iter_mut().max_by_key(|cursor| cursor.at)
        && let Some(at) = cursor.at
    {
        let period = cursor.step(at, by_cron.entry(cursor.cron.id).or_default());
        periods.extend(period.map(|it| RunPeriod { cron_name: cursor.cron.name.clone(), ..it }));
    }
    others.extend(by_cron.into_values().flat_map(BTreeMap::into_values));
    others.sort_by_key(|run| Reverse(run.sequence));
    periods.extend(others.into_iter().map(RunPeriod::of_run));
    periods.sort_by_key(|period| (Reverse(period.time.at), period.cron_name.clone()));
    periods.truncate(limit);
    periods
}

impl TickCursor {
    /// Returns the period that ends at `at` with its run, which it removes from `runs`, and moves to the one before.
    fn step(&mut self, at: Timestamp, runs: &mut RunsByTime) -> Option<RunPeriod> {
        let all = || self.cron.history.periods.with_jobs();
        let recorded = all().find(|it| it.after < at && at <= it.until);
        let earlier_run = runs.range(..at).rfind(|(_, run)| is_for_tick(run)).map(|(at, _)| *at);
        let earlier = all().map(|it| it.until).filter(|until| *until < at).max().max(earlier_run);
        let mut period = match (runs.remove(&at), recorded) {
            (Some(run), _) => RunPeriod::of_run(run),
            (None, Some(recorded)) => {
                let mut time = self.timeline.time_of(at, None);
                // A failed or canceled period is never merged, so it still has its own times.
                if Rerun::Failed.repeats(recorded.outcome) {
                    (time.previous, time.day) = (Some(recorded.after), recorded.day);
                }
                RunPeriod::new(time)
            }
            (None, None) => return self.step_in_gap(at, earlier),
        };
        period.outcome = recorded.map(|it| it.outcome).or(period.outcome);
        let previous = period.time.previous.filter(|previous| *previous < at);
        self.at = previous.max(earlier).max(recorded.map(|it| it.after));
        Some(period)
    }

    /// Like [`Self::step`], for a tick without a job. `earlier` is the last tick before it that has one.
    fn step_in_gap(&mut self, at: Timestamp, earlier: Option<Timestamp>) -> Option<RunPeriod> {
        let skip = skips(&self.cron).find(|(record, _)| record.first <= at && at <= record.last);
        let ends = skips(&self.cron).map(|(record, _)| record.last);
        self.at = ends.filter(|last| *last < at).max().max(earlier);
        let (time, created) = (self.timeline.time_of(at, None), created_at(&self.cron));
        let start = match skip {
            Some((record, _)) => Timestamp::from_ms(record.first.as_ms().saturating_sub(1)),
            None if self.at.is_some() && time.previous >= Some(created) => created,
            // The tick is older than the cron, or than everything that is known about it.
            None => return None,
        };
        let start = start.max(self.at.unwrap_or_default());
        let is_long = self.timeline.ticks(start, at).nth(GAP_TICKS_MAX).is_some();
        let since = self.timeline.next_after(start).filter(|_| is_long);
        let first = since.map_or(time, |first| self.timeline.time_of(first, None));
        self.at = self.at.max(first.previous);
        Some(RunPeriod {
            skip_reason: skip.map(|(_, reason)| reason),
            since,
            ..RunPeriod::new(time)
        })
    }
}

impl RunPeriod {
    fn new(time: ScheduledTime) -> Self {
        Self { time, cron_name: None, outcome: None, skip_reason: None, since: None, run: None }
    }

    fn of_run(run: Arc<Job>) -> Self {
        let time = run.scheduled_time();
        Self { outcome: Some(PeriodOutcome::of(&run)), run: Some(run), ..Self::new(time) }
    }
}

/// Checks whether a run is for a tick. Those of early releases have no recorded period.
fn is_for_tick(run: &Job) -> bool {
    run.scheduled_time().is_period || run.extra().cron.is_some_and(|link| link.tick.is_some())
}

/// Returns the latest tick that has a recorded period or was skipped.
fn latest_tick(cron: &Cron) -> Option<Timestamp> {
    let recorded = cron.history.periods.with_jobs().map(|period| period.until).max();
    skips(cron).map(|(record, _)| record.last).max().max(recorded)
}

/// Returns the skipped ticks, without those on days that a calendar excludes. The next period covers such days.
fn skips(cron: &Cron) -> impl Iterator<Item = (&TickRecord, SkipReason)> {
    cron.history.records.iter().filter_map(|record| match record.fate {
        TickOutcome::Skipped(skip) if skip.reason != SkipReason::Calendar => {
            Some((record, skip.reason))
        }
        TickOutcome::Skipped(_) | TickOutcome::Fired(_) => None,
    })
}
