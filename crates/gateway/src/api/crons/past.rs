//! Runs a cron outside its schedule: once, for any scheduled time, or as a backfill of past ticks.

use std::sync::Arc;

use stint_consensus::{Error, blocking};
use stint_core::limits::{BACKFILL_RUNNING_MAX, BACKFILL_TICKS_MAX};
use stint_core::{
    Backfill, BackfillChange, BackfillId, Command, Cron, CronKey, CronLink, Day, Job, JobId,
    JobSpec, Level, NewBackfill, Parameters, Rerun, RunOptions, ScheduledTime, State, Status,
    Timestamp,
};
use stint_proto::v0;
use stint_schedule::{PastRange, Timeline, day_of};
use uuid::Uuid;

use super::{checked_key, truncated_key};
use crate::api::idempotency::key_conflict;
use crate::api::jobs::check_spec_size;
use crate::api::patterns::Patterns;
use crate::api::{Api, ApiError, Caller, IdempotencyKey, JobView};
use crate::limits::{BACKFILL_CHECKED_MAX, BACKFILL_TICKS_SHOWN};
use crate::parse::{self, quoted};

/// The past ticks between two days.
struct Range {
    past: PastRange,
    total: u64,
    /// The first ticks, at most [`BACKFILL_CHECKED_MAX`].
    first: Vec<ScheduledTime>,
    /// The first tick on these days that the cron has yet to fire or skip.
    undecided: Option<Timestamp>,
}

impl Api {
    /// Creates a job from a cron immediately. With an idempotency key, a repeat returns the first job.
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
        let id_key = IdempotencyKey::from_field(&request.idempotency_key)?;
        self.barrier().await?;
        // The state remembers the jobs that finish after this, so the lookup below misses none.
        let id_sequence = self.replica.with_state(State::sequence);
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
        let options =
            Some(Box::new(RunOptions { time, parameters: parameters.clone(), submitter: None }));
        let command = |job| Command::RunCron { cron: key, job, id_sequence, options };
        let Some(id) = id_key.map(|key| key.job_of(&caller.key_owner())) else {
            let id = JobId::from_bytes(Uuid::now_v7().into_bytes());
            return self.created(caller, command(id), id).await;
        };
        let view = match self.replica.job(id).await.map_err(ApiError::from_read_error)? {
            Some(job) => self.view(caller, job),
            None => self.created(caller, command(id), id).await?,
        };
        let is_same = is_run_of(&view.job, &cron, &parameters, time, matches!(at, RunAt::Now));
        is_same.then_some(view).ok_or_else(|| key_conflict(id))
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
        let own = Arc::clone(&cron);
        if request.dismiss {
            let range = blocking(move || timeline.time_of_days(&own.history.periods, from, to));
            let range = range.await.map_err(|_| Error::ShuttingDown)?;
            let (from, to) = cron.history.periods.is_by_date.then_some((from, to)).unzip();
            let change = BackfillChange::Dismiss { cron: key, range, from, to };
            if !request.dry_run {
                self.execute(caller, Command::Backfill(Box::new(change))).await?;
            }
            return Ok((v0::StartBackfillResponse::default(), None));
        }
        let now = self.replica.now();
        let range =
            blocking(move || Range::new(&timeline, &own, [from, to], request.holes, now)).await;
        let range = range.map_err(|_| Error::ShuttingDown)??;
        let warnings = self.backfill_warnings(&cron, &range, rerun).await?;
        let Range { past: PastRange { from, to, after, until }, total, first, .. } = range;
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

/// Checks whether a job is the manual run that a request asks for. `given` has the request's parameters.
fn is_run_of(
    job: &Job,
    cron: &Cron,
    given: &Parameters,
    time: ScheduledTime,
    is_now: bool,
) -> bool {
    let own = job.scheduled_time();
    let has = |(name, value): (&str, &str)| {
        job.spec.parameters.as_ref().and_then(|all| all.get(name)) == Some(&*own.expand(value))
    };
    job.extra().cron == Some(CronLink { id: cron.id, tick: None })
        && job.status != Status::Deleted
        && own.is_trial == time.is_trial
        && (is_now || own.at == time.at)
        && given.iter().all(has)
}

/// Returns the time in the cron's id, which is a version 7 UUID.
pub(crate) fn created_at(cron: &Cron) -> Timestamp {
    let seconds =
        Uuid::from_bytes(cron.id.to_bytes()).get_timestamp().map_or(0, |at| at.to_unix().0);
    Timestamp::from_ms(seconds.saturating_mul(1_000))
}

impl Range {
    /// Lists the past ticks on these days, or only those from their first hole to their last.
    fn new(
        timeline: &Timeline,
        cron: &Cron,
        [from, to]: [Day; 2],
        only_holes: bool,
        now: Timestamp,
    ) -> Result<Self, ApiError> {
        let invalid = ApiError::InvalidParameters;
        let past = timeline.past_range(cron, [from, to], only_holes, now);
        let past =
            past.ok_or_else(|| invalid(format!("the schedule has no holes from {from} to {to}")))?;
        let periods = &cron.history.periods;
        let max = usize::try_from(BACKFILL_TICKS_MAX + 1).unwrap_or(usize::MAX);
        let total =
            u64::try_from(timeline.count_past_ticks(periods, past, max)).unwrap_or(u64::MAX);
        if total > BACKFILL_TICKS_MAX {
            return Err(invalid(format!(
                "the days from {from} to {to} have more than {BACKFILL_TICKS_MAX} ticks; backfill a shorter range"
            )));
        }
        let first = timeline.past_ticks(periods, past).take(BACKFILL_CHECKED_MAX).collect();
        if total == 0 {
            return Err(invalid(format!(
                "the schedule has no past ticks from {from} to {to}; check its times and calendars, and that it was \
                 not paused since before these days"
            )));
        }
        let [_, end] = timeline.bounds(from, to);
        let undecided = timeline.ticks(past.until, end).next().filter(|_| !only_holes);
        Ok(Self { past, total, first, undecided })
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
                let [after, until] = timeline.bounds(day, day);
                let start = Timestamp::from_ms(after.as_ms() + 1);
                timeline.ticks(after, until).next().unwrap_or(start)
            }
        };
        timeline.time_of_run(at, now)
    }
}
