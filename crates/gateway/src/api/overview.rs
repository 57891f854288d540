//! Summarizes the last and the next 24 hours, for the home page.
//!
//! The past comes from statistics, so the cost depends on the number of actions and not on that of jobs.

use std::cmp::Reverse;
use std::sync::Arc;

use stint_consensus::{List, blocking};
use stint_core::{
    ActionName, AllowedDays, Cron, Day, Filter, JobId, Period, SENDER_PREFIX, Span, State, Stats,
    Status, Subject, Timestamp,
};
use stint_proto::v0;
use stint_schedule::{Schedule, in_words};

use super::{Api, ApiError, Caller};
use crate::limits::SUMMARIES_MAX;
use crate::parse::{or_empty, timestamp};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The most actions with failures that are listed. Each may need a search in history.
const FAILED_MAX: usize = 50;

/// The most searches for an action's last failure, and the jobs that each one reads.
const SEARCHES_MAX: usize = 4;
const SEARCH_JOBS: usize = 100;

/// The number of slow actions that are listed, which a person takes in at a glance.
const SLOWEST_MAX: usize = 5;

/// The most crons that are listed, as on one page of their own list.
const UPCOMING_MAX: usize = 200;

/// The most delayed jobs that are counted, which bounds the time under the lock of the state.
const DELAYED_MAX: usize = 10_000;

const FAILED: [Status; 3] = [Status::Error, Status::WorkerDead, Status::WorkerShutdown];

/// The jobs of one action in the past period.
struct ActionDay {
    action: ActionName,
    total: Period,
    /// The time of the last failure. If its job is unknown, this is the start of its hour.
    last_failure: Option<(Timestamp, Option<JobId>)>,
    has_recovered: bool,
    slowest: Option<v0::SlowestRun>,
}

impl Api {
    pub(crate) async fn overview(&self, caller: &Caller) -> Result<v0::Overview, ApiError> {
        let is_counted = |state: &State, name: &str| {
            caller.view().has_action(state, name)
                && !name.starts_with(SENDER_PREFIX)
                && state.workflow_of_step(name).is_none()
        };
        let names = self.action_names(caller, is_counted).await?;
        let now = self.replica.now();
        let since = Timestamp::from_ms(now.as_ms().saturating_sub(DAY_MS) / HOUR_MS * HOUR_MS);
        let mut overview = v0::Overview { since: Some(timestamp(since)), ..Default::default() };
        let mut failed = Vec::new();
        for names in names.chunks(SUMMARIES_MAX) {
            let _slot = self.acquire_page_slot(caller).await?;
            for mut day in
                self.action_days(names, since).await.map_err(ApiError::from_read_error)?
            {
                overview.runs += day.total.runs;
                overview.failures += day.total.failures;
                overview.canceled += day.total.canceled;
                overview.failed_actions += u64::from(day.last_failure.is_some());
                overview.slowest.extend(day.slowest.take());
                failed.extend(day.last_failure.is_some().then_some(day));
            }
            failed.sort_by_key(|day| (day.has_recovered, Reverse(day.last_failure)));
            failed.truncate(FAILED_MAX);
        }
        overview.slowest.sort_by_key(|run| Reverse(run.duration_ms));
        overview.slowest.truncate(SLOWEST_MAX);
        for day in failed {
            overview.failed.push(self.action_failures(caller, day).await?);
        }
        self.add_upcoming(caller, now, &mut overview).await?;
        Ok(overview)
    }

    async fn action_days(
        &self,
        names: &[ActionName],
        since: Timestamp,
    ) -> Result<Vec<ActionDay>, stint_consensus::Error> {
        let recent =
            self.replica.last_runs(names.iter().cloned().map(Subject::Action).collect()).await?;
        let mut days = Vec::new();
        for (action, mut stats) in names.iter().zip(recent) {
            // Earlier hours are in the archive, which is large, so it is read only if runs are missing.
            let counted: u64 = hours_since(&stats, since).iter().map(|hour| hour.runs).sum();
            let known = stats.runs.iter().filter(|run| run.finished_at >= since).count();
            if known == Stats::RUNS_MAX || usize::try_from(counted) != Ok(known) {
                stats = self.replica.run_stats(Subject::Action(action.clone())).await?;
            }
            let Some(mut day) = ActionDay::new(action, &stats, since) else { continue };
            day.has_recovered &= !self.replica.with_state(|state| has_failing_cron(state, action));
            days.push(day);
        }
        Ok(days)
    }

    /// Describes an action's failures. If the last one is not among its recent runs, history may still have it.
    async fn action_failures(
        &self,
        caller: &Caller,
        day: ActionDay,
    ) -> Result<v0::ActionFailures, ApiError> {
        let mut last = day.last_failure;
        if let Some((hour, None)) = last {
            let _slot = self.acquire_page_slot(caller).await?;
            // Lists go by the scheduled time, so search on until no failure has ended later.
            let mut since = hour;
            for _ in 0..SEARCHES_MAX {
                let filter = Filter {
                    action: Some(day.action.clone()),
                    statuses: FAILED.into(),
                    until: Some(hour.plus(Span::from_ms(HOUR_MS))),
                    ended_since: Some(since),
                    ..Filter::default()
                };
                let search = List { filter, limit: SEARCH_JOBS, ..List::default() };
                let (jobs, rest) =
                    self.replica.list_jobs(&search).await.map_err(ApiError::from_read_error)?;
                let Some(job) = jobs.iter().max_by_key(|job| job.last_updated) else { break };
                last = Some((job.last_updated, Some(job.id)));
                since = job.last_updated.plus(Span::from_ms(1));
                if rest.is_none() {
                    break;
                }
            }
        }
        let unresolved =
            self.replica.with_state(|state| state.unresolved_counts().get(&day.action).copied());
        Ok(v0::ActionFailures {
            action: day.action.to_string(),
            runs: day.total.runs,
            failures: day.total.failures,
            has_recovered: day.has_recovered,
            unresolved: u64::try_from(unresolved.unwrap_or(0)).unwrap_or(u64::MAX),
            job_id: or_empty(last.and_then(|(_, job)| job)),
            failed_at: last.map(|(at, _)| timestamp(at)),
        })
    }

    async fn add_upcoming(
        &self,
        caller: &Caller,
        now: Timestamp,
        overview: &mut v0::Overview,
    ) -> Result<(), ApiError> {
        let until = now.plus(Span::from_ms(DAY_MS));
        let delayed = Filter {
            statuses: [Status::Waiting].into(),
            since: Some(now.plus(Span::from_ms(1))),
            until: Some(until),
            is_without_notifications: true,
            ..Filter::default()
        };
        let delayed = self.within_view(caller, delayed).await?;
        let _slot = self.acquire_page_slot(caller).await?;
        let jobs = self.replica.scan_state(|state| state.list(&delayed, None, DELAYED_MAX));
        overview.upcoming_jobs = u64::try_from(jobs.len()).unwrap_or(u64::MAX);
        let crons: Vec<_> = self.replica.scan_state(|state| {
            let due = state.crons().filter(|cron| {
                cron.due().is_some_and(|at| at <= until) || cron.is_held() && !cron.is_paused()
            });
            let from =
                |cron: &Cron| state.maintenance_of(&cron.spec.action).map_or(now, |it| it.until);
            due.filter(|cron| caller.view().has_action(state, &cron.spec.action))
                .map(|cron| (Arc::clone(cron), state.allowed_days(&cron.policy), from(cron)))
                .collect()
        });
        let count = move || {
            crons
                .iter()
                .filter_map(|(cron, days, from)| upcoming(cron, days.as_ref(), *from, until))
                .collect()
        };
        let mut all: Vec<_> =
            blocking(count).await.map_err(|error| ApiError::internal(&error.to_string()))?;
        all.sort_by_key(|(at, _)| *at);
        for (_, runs) in all {
            overview.upcoming_crons += 1;
            overview.upcoming_ticks += runs.ticks;
            if overview.upcoming.len() < UPCOMING_MAX {
                overview.upcoming.push(runs);
            }
        }
        Ok(())
    }
}

impl ActionDay {
    /// Returns `None` if no job has finished since the full hour `since`.
    fn new(action: &ActionName, stats: &Stats, since: Timestamp) -> Option<Self> {
        let hours = hours_since(stats, since);
        let total = Period::sum(hours)?;
        let decided = || {
            let runs = stats.runs.iter().rev().take_while(|run| run.finished_at >= since);
            runs.filter(|run| !matches!(run.status, Status::Cancel | Status::Deleted))
        };
        let failed_run = decided().find(|run| run.status != Status::Done);
        let failed_hour =
            hours.iter().rfind(|hour| hour.failures > 0).map(|hour| (hour.start, None));
        let slowest = total.duration_ms.percentiles().map(|all| v0::SlowestRun {
            action: action.to_string(),
            job_id: or_empty(
                decided()
                    .find(|run| run.duration == Some(Span::from_ms(all.max)))
                    .map(|run| run.job),
            ),
            duration_ms: all.max,
            usual_ms: stats.usual_duration_ms().map(|usual| usual.median),
        });
        Some(Self {
            action: action.clone(),
            total,
            last_failure: failed_run.map(|run| (run.finished_at, Some(run.job))).or(failed_hour),
            has_recovered: decided().next().is_some_and(|run| run.status == Status::Done),
            slowest,
        })
    }
}

fn hours_since(stats: &Stats, since: Timestamp) -> &[Period] {
    stats.hours.split_at(stats.hours.partition_point(|hour| hour.start < since)).1
}

fn has_failing_cron(state: &State, action: &ActionName) -> bool {
    state
        .crons_of(action)
        .filter_map(|cron| state.health(&Subject::Schedule(cron.key())))
        .any(|health| health.is_failing())
}

/// Returns the time of a cron's first run after `from`, and its ticks up to `until`. They are counted by day, because calendars
/// exclude whole days.
fn upcoming(
    cron: &Cron,
    days: Option<&AllowedDays>,
    from: Timestamp,
    until: Timestamp,
) -> Option<(Timestamp, v0::UpcomingRuns)> {
    let (schedule, next_run) = Schedule::of_cron(cron, days).ok()?;
    // After an outage, the next tick can be long ago.
    let mut next = next_run
        .filter(|tick| cron.with_jitter(*tick) > from)
        .or_else(|| schedule.next_after(from, cron.anchor));
    let (mut first, mut ticks) = (None, 0);
    while let Some(tick) = next.filter(|tick| *tick <= until) {
        let day = schedule.day(tick);
        let end = schedule.before(Day(day.0.saturating_add(1)))?.clamp(tick, until);
        if days.is_none_or(|days| days.has(day)) {
            first.get_or_insert(tick);
            ticks += schedule.count_ticks(tick, end, u64::MAX, cron.anchor)?.count;
        }
        next = schedule.next_after(end, cron.anchor);
    }
    let due = cron.with_jitter(first?);
    let runs = v0::UpcomingRuns {
        action: cron.spec.action.to_string(),
        name: cron.name.as_deref().unwrap_or_default().to_owned(),
        next_run: Some(timestamp(due)),
        ticks,
        in_words: in_words(&cron.schedule, &cron.policy).unwrap_or_default(),
        time_zone: cron.time_zone.clone().unwrap_or_default(),
    };
    Some((due, runs))
}

#[cfg(test)]
mod tests {
    use stint_core::FinishedRun;

    use super::*;

    #[test]
    fn jobs_before_the_period_are_not_counted() {
        let (mut stats, job) = (Stats::default(), JobId::from_bytes([1; 16]));
        for (at_ms, status, ms) in [(HOUR_MS - 1, Status::Error, 900), (HOUR_MS, Status::Done, 5)] {
            let (finished_at, duration) = (Timestamp::from_ms(at_ms), Some(Span::from_ms(ms)));
            stats.add(&FinishedRun { job, status, finished_at, duration, wait: None, usage: None });
        }
        let since =
            |hour: u64| ActionDay::new(&"a".into(), &stats, Timestamp::from_ms(hour * HOUR_MS));
        let day = since(1).unwrap();
        assert_eq!(
            (day.total.runs, day.last_failure, day.slowest.unwrap().duration_ms),
            (1, None, 5)
        );
        assert!(since(2).is_none());
    }
}
