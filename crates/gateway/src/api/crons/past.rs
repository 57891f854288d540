//! Runs a cron outside its schedule: once, for any scheduled time, or as a backfill of past ticks.

use std::sync::Arc;

use stint_consensus::{Error, blocking};
use stint_core::limits::{BACKFILL_RUNNING_MAX, BACKFILL_TICKS_MAX};
use stint_core::{
    Backfill, BackfillChange, BackfillId, Command, Cron, CronKey, Day, JobId, JobSpec, Level,
    NewBackfill, Rerun, RunOptions, ScheduledTime, State, TimeRange, Timestamp,
};
use stint_proto::v0;
use stint_schedule::{Timeline, day_of};
use uuid::Uuid;

use super::{checked_key, holes, truncated_key};
use crate::api::jobs::check_spec_size;
use crate::api::patterns::Patterns;
use crate::api::{Api, ApiError, Caller, JobView};
use crate::limits::{BACKFILL_CHECKED_MAX, BACKFILL_TICKS_SHOWN};
use crate::parse::{self, quoted};

/// The past ticks between two days.
struct Range {
    after: Timestamp,
    until: Timestamp,
    total: u64,
    /// The first ticks, at most [`BACKFILL_CHECKED_MAX`].
    first: Vec<ScheduledTime>,
    /// The first tick on these days that the cron has yet to fire or skip.
    undecided: Option<Timestamp>,
}

impl Api {
    /// Creates a job from a cron immediately.
    pub(crate) async fn run_cron(
        &self,
        caller: &Caller,
        key: CronKey,
        request: v0::RunCronRequest,
    ) -> Result<JobView, ApiError> {
        let key = checked_key(key)?;
        let at = RunAt::parse(&request.at)?;
        let parameters = crate::api::encoded(request.parameters, request.encodings)?
            .filter(|all| !all.is_empty());
        self.barrier().await?;
        let mut spec = JobSpec { parameters, ..JobSpec::of(&key.action) };
        let ((cron, timeline), now) = (self.timeline(&key)?, self.replica.now());
        let time = blocking(move || at.resolve(&timeline, now)).await;
        let mut time = time.map_err(|_| Error::ShuttingDown)?;
        time.is_period &= !cron.policy.everywhere && !request.trial;
        time.is_trial = request.trial;
        let parameters = spec.parameters.clone().unwrap_or_default();
        time.expand_parameters(Level::NEWEST, &mut spec, |_| true);
        check_spec_size("request", &spec)?;
        Patterns::default().check(&self.replica, &spec)?;
        let options = Some(Box::new(RunOptions { time, parameters, submitter: None }));
        let id_sequence = self.replica.with_state(State::sequence);
        let job = JobId::from_bytes(Uuid::now_v7().into_bytes());
        self.created(caller, Command::RunCron { cron: key, job, id_sequence, options }, job).await
    }

    /// Starts a backfill, or only reports what it would run. The response does not include the backfill yet.
    pub(crate) async fn start_backfill(
        &self,
        caller: &Caller,
        key: CronKey,
        request: v0::StartBackfillRequest,
    ) -> Result<(v0::StartBackfillResponse, Option<Arc<Backfill>>), ApiError> {
        let (from, to) = days(&request)?;
        let rerun =
            parse::one_of("rerun", Rerun::ALL.map(|one| (one.name(), one)), &request.rerun)?;
        let max_running = max_running(&request)?;
        self.barrier().await?;
        let (cron, timeline) = self.timeline(&key)?;
        if cron.policy.everywhere {
            let reason = "a schedule with `everywhere` cannot be backfilled, because the workers of past ticks are \
                          unknown; run it for one tick with `stint cron run --at`";
            return Err(ApiError::InvalidParameters(reason.to_owned()));
        }
        let slot = self.acquire_page_slot(caller).await?;
        if request.dismiss {
            let range = blocking(move || holes::range_of(&timeline, from, to)).await;
            let change = BackfillChange::Dismiss {
                cron: key,
                range: range.map_err(|_| Error::ShuttingDown)?,
            };
            if !request.dry_run {
                self.execute(caller, Command::Backfill(Box::new(change))).await?;
            }
            return Ok((v0::StartBackfillResponse::default(), None));
        }
        let (next_run, now) = (cron.next_run, self.replica.now());
        let holes = request.holes.then(|| cron.history.periods.holes.clone());
        let range = blocking(move || {
            let within = holes.map(|it| holes::extent(&it, &timeline, from, to)).transpose()?;
            Range::new(&timeline, from, to, within, next_run, now)
        })
        .await;
        let range = range.map_err(|_| Error::ShuttingDown)??;
        let warnings = self.backfill_warnings(&cron, &range, rerun).await?;
        let Range { after, until, total, first, .. } = range;
        let plan = v0::StartBackfillResponse { total, warnings, ..Default::default() };
        if request.dry_run {
            return Ok((self.check_ticks(plan, cron, first, rerun).await?, None));
        }
        drop(slot);
        let (id, generation) =
            (BackfillId::from_bytes(Uuid::now_v7().into_bytes()), cron.generation);
        let new = NewBackfill {
            id,
            cron: key.clone(),
            generation,
            from,
            to,
            after,
            until,
            total,
            rerun,
            max_running,
        };
        self.execute(caller, Command::Backfill(Box::new(BackfillChange::Start(new)))).await?;
        Ok((plan, Some(self.backfill(&key)?)))
    }

    /// Cancels a cron's backfill and its unfinished jobs. A finished backfill stays as it is.
    pub(crate) async fn cancel_backfill(
        &self,
        caller: &Caller,
        key: CronKey,
    ) -> Result<Arc<Backfill>, ApiError> {
        self.barrier().await?;
        self.backfill(&key)?;
        self.execute(caller, Command::Backfill(Box::new(BackfillChange::Cancel(key.clone()))))
            .await?;
        self.backfill(&key)
    }

    /// Reads a cron's backfill from the local state.
    fn backfill(&self, key: &CronKey) -> Result<Arc<Backfill>, ApiError> {
        self.replica.with_state(|state| {
            state.cron(key).ok_or_else(|| ApiError::NoSuchCron(truncated_key(key)))?;
            let none = || format!("action \"{}\": its {key} has no backfill", key.action);
            state.backfill(key).cloned().ok_or_else(|| ApiError::Conflict(none()))
        })
    }

    /// Reads a cron from the local state, and parses its schedule.
    fn timeline(&self, key: &CronKey) -> Result<(Arc<Cron>, Timeline), ApiError> {
        let found = self.replica.with_state(|state| {
            state.cron(key).map(|cron| (Arc::clone(cron), state.allowed_days(&cron.policy)))
        });
        let (cron, days) = found.ok_or_else(|| ApiError::NoSuchCron(truncated_key(key)))?;
        let timeline = Timeline::of(&cron, days)?;
        Ok((cron, timeline))
    }

    /// Completes the plan of a dry run by looking up the first ticks in history.
    async fn check_ticks(
        &self,
        mut plan: v0::StartBackfillResponse,
        cron: Arc<Cron>,
        first: Vec<ScheduledTime>,
        rerun: Rerun,
    ) -> Result<v0::StartBackfillResponse, ApiError> {
        let checked = first.len();
        let ticks = self.replica.ticks_to_run(cron, first, rerun).await;
        let ticks = ticks.map_err(ApiError::from_read_error)?;
        plan.skipped = u64::try_from(checked - ticks.len()).unwrap_or(u64::MAX);
        plan.ticks = ticks
            .into_iter()
            .take(BACKFILL_TICKS_SHOWN)
            .map(|tick| parse::timestamp(tick.at))
            .collect();
        if u64::try_from(checked).is_ok_and(|checked| checked < plan.total) {
            plan.warnings.push(format!(
                "only the first {checked} ticks were checked for jobs, so the backfill may skip more"
            ));
        }
        Ok(plan)
    }

    async fn backfill_warnings(
        &self,
        cron: &Cron,
        range: &Range,
        rerun: Rerun,
    ) -> Result<Vec<String>, ApiError> {
        let format_time = |at| ScheduledTime::utc(at).time();
        let mut warnings = Vec::new();
        let start = self.replica.history_start().await.map_err(ApiError::from_read_error)?;
        if let Some(start) = start.filter(|start| rerun != Rerun::All && created_at(cron) < *start)
            && range
                .first
                .iter()
                .any(|tick| tick.at < start && cron.history.periods.within(*tick).next().is_none())
        {
            warnings.push(format!(
                "retention has removed the jobs that finished before {}, so earlier ticks may run even if they \
                 have run before",
                format_time(start)
            ));
        }
        warnings.extend(range.undecided.map(|tick| {
            let why = if cron.is_paused() {
                "are left to the paused schedule's `missed` policy"
            } else {
                "are left to the schedule"
            };
            format!("the ticks from {} on {why}", format_time(tick))
        }));
        Ok(warnings)
    }
}

/// Returns the time in the cron's id, which is a version 7 UUID.
pub(crate) fn created_at(cron: &Cron) -> Timestamp {
    let seconds =
        Uuid::from_bytes(cron.id.to_bytes()).get_timestamp().map_or(0, |at| at.to_unix().0);
    Timestamp::from_ms(seconds.saturating_mul(1_000))
}

impl Range {
    /// Lists the ticks on the days from `from` to `to`, or only those `within` a part of them, up to now and before
    /// the cron's next tick.
    fn new(
        timeline: &Timeline,
        from: Day,
        to: Day,
        within: Option<TimeRange>,
        next_run: Option<Timestamp>,
        now: Timestamp,
    ) -> Result<Self, ApiError> {
        let [after, end] =
            [from, Day(to.0 + 1)].map(|day| timeline.before(day).unwrap_or_default());
        let (after, end) = within.map_or((after, end), |it| (it.after, it.until));
        let decided =
            next_run.map_or(now, |next| Timestamp::from_ms(next.as_ms().saturating_sub(1)));
        let until = end.min(now).min(decided);
        let mut total = 0_u64;
        for _ in timeline.ticks(after, until) {
            total += 1;
            if total > BACKFILL_TICKS_MAX {
                return Err(ApiError::InvalidParameters(format!(
                    "the days from {from} to {to} have more than {BACKFILL_TICKS_MAX} ticks; backfill a shorter range"
                )));
            }
        }
        if total == 0 && within.is_some() {
            return Err(ApiError::InvalidParameters(format!(
                "the schedule has changed, and these holes now belong to a tick on {to} that has not fired; run this \
                 again after that tick, or dismiss them"
            )));
        }
        if total == 0 {
            return Err(ApiError::InvalidParameters(format!(
                "the schedule has no past ticks from {from} to {to}; check its times and calendars, and that it was \
                 not paused since before these days"
            )));
        }
        let first = timeline.times(after, until).take(BACKFILL_CHECKED_MAX).collect();
        let undecided = timeline.ticks(until, end).next();
        // The range is exactly the periods of its ticks, because a complete backfill closes the holes in it.
        let [after, until] = [after, until].map(|at| timeline.latest(at).unwrap_or(at));
        Ok(Self { after, until, total, first, undecided })
    }
}

fn max_running(request: &v0::StartBackfillRequest) -> Result<u32, ApiError> {
    let count = request.max_running.unwrap_or(1);
    if !(1..=BACKFILL_RUNNING_MAX).contains(&count) {
        let expected = format!("an integer from 1 to {BACKFILL_RUNNING_MAX}");
        return Err(ApiError::field("maxRunning", expected, count.to_string()));
    }
    Ok(count)
}

/// Parses the first and last day of a backfill.
fn days(request: &v0::StartBackfillRequest) -> Result<(Day, Day), ApiError> {
    let read = |field: &str, text: &str| {
        date(text).ok_or_else(|| {
            ApiError::field(field, "a date such as 2026-01-31, from 1970 on", quoted(text))
        })
    };
    let (from, to) = (read("from", &request.from)?, read("to", &request.to)?);
    if to < from {
        return Err(ApiError::field("to", format!("a date from {from} on"), to.to_string()));
    }
    Ok((from, to))
}

fn date(text: &str) -> Option<Day> {
    let day = day_of(stint_text::parse_date(text)?);
    (text.len() == "2026-01-31".len() && day.0 >= 0).then_some(day)
}

/// The scheduled time that a manual run asks for.
#[derive(Clone, Copy)]
enum RunAt {
    Now,
    Day(Day),
    Time(Timestamp),
}

impl RunAt {
    fn parse(text: &str) -> Result<Self, ApiError> {
        if text.is_empty() {
            return Ok(Self::Now);
        }
        let time = || Some(Self::Time(Timestamp::from_ms(stint_text::parse_time(text)?.unix_ms)));
        let expected =
            "a date such as 2026-01-31 or a time such as 2026-01-31T02:00:00+01:00, from 1970 on";
        date(text)
            .map(Self::Day)
            .or_else(time)
            .ok_or_else(|| ApiError::field("at", expected, quoted(text)))
    }

    /// Returns the scheduled time. A day stands for its first tick, or for its start if it has none.
    fn resolve(self, timeline: &Timeline, now: Timestamp) -> ScheduledTime {
        let at = match self {
            Self::Now => now,
            Self::Time(at) => at,
            Self::Day(day) => {
                let [after, until] =
                    [day, Day(day.0 + 1)].map(|day| timeline.before(day).unwrap_or_default());
                let start = Timestamp::from_ms(after.as_ms() + 1);
                timeline.ticks(after, until).next().unwrap_or(start)
            }
        };
        let time = timeline.time_of(at, None);
        let is_tick = time.previous.and_then(|previous| timeline.next_after(previous)) == Some(at);
        ScheduledTime { is_period: is_tick && at < now, ..time }
    }
}
