//! The operations on crons.

use std::collections::BTreeSet;
use std::sync::Arc;

use stint_consensus::{Error, blocking};
use stint_core::limits::{CRON_CALENDARS_MAX, NAME_BYTES_MAX};
use stint_core::{
    Command, Cron, CronId, CronKey, CronPolicy, Firing, JobId, JobSpec, KeptDays, Level, NewCron,
    Refusal, State, Timestamp,
};
use stint_schedule::Schedule;
use uuid::Uuid;

use super::jobs::{done, within_reason};
use super::{Api, ApiError, Caller, JobView};
use crate::limits;
use crate::parse::{quoted, shown_action};

mod next;
mod view;

pub(crate) use view::{CronPut, CronRuns, CronView, missed_window};

/// What a client wants to be run by a schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CronForm {
    /// Its name among the crons of its action, if it is to have one.
    pub(crate) name: Option<String>,
    /// Whether its ticks are to wait; `None` leaves that as it is.
    pub(crate) paused: Option<bool>,
    /// What each of its jobs is.
    pub(crate) spec: JobSpec,
    /// How often each of its jobs is run again after a failure; `None` is as often as its action says.
    pub(crate) retries: Option<u32>,
    /// When it is due.
    pub(crate) schedule: String,
    /// The IANA name of the time zone that the schedule speaks of; empty is UTC.
    pub(crate) time_zone: String,
    /// What it does with ticks that are late, and with jobs that are not over.
    pub(crate) policy: CronPolicy,
}

/// Which crons are to be listed, in the order of their actions and names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CronsQuery {
    /// Also those that have a name.
    pub(crate) is_all: bool,
    /// Only those of this action, unless it is empty.
    pub(crate) action: String,
    /// Only those with this in their name or that of their action.
    pub(crate) text: String,
    /// Those behind this one.
    pub(crate) after: CronKey,
    /// No more than these; 0 is all.
    pub(crate) limit: u64,
}

impl CronsQuery {
    fn takes(&self, cron: &Cron) -> bool {
        let Self { is_all, action, text, after, limit: _ } = self;
        let (of, name) = (&cron.spec.action, &cron.name);
        (*is_all || name.is_none())
            && (action.is_empty() || of == action)
            && (of.contains(text) || name.as_ref().is_some_and(|name| name.contains(text)))
            && (of, name) > (&after.action, &after.name)
    }
}

/// Which ticks are to be foretold: those of a cron, or of a schedule that begins now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PreviewQuery {
    /// The cron; its action is empty for a schedule.
    pub(crate) cron: CronKey,
    pub(crate) schedule: String,
    /// Empty is UTC.
    pub(crate) time_zone: String,
    /// How many; `None` is [`limits::PREVIEW_DEFAULT`].
    pub(crate) count: Option<u64>,
    /// Of a schedule: the calendars whose days are left out.
    pub(crate) except: BTreeSet<String>,
    /// Likewise those whose days alone count.
    pub(crate) only: BTreeSet<String>,
}

/// Ticks to come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Preview {
    /// When jobs are due, the soonest first.
    pub(crate) ticks: Vec<Timestamp>,
    /// The time zone that the schedule speaks of; `None` is UTC.
    pub(crate) time_zone: Option<String>,
}

impl Api {
    /// All crons that are asked for.
    pub(crate) async fn list_crons(
        &self,
        caller: &Caller,
        query: CronsQuery,
    ) -> Result<Vec<CronRuns>, ApiError> {
        let limit = limits::listed(query.limit);
        let find = |state: &State| {
            state.crons().filter(|cron| query.takes(cron)).take(limit).cloned().collect()
        };
        self.with_last_runs(self.list(caller, find).await?).await
    }

    /// A cron.
    pub(crate) async fn get_cron(
        &self,
        caller: &Caller,
        key: &CronKey,
    ) -> Result<CronRuns, ApiError> {
        let _turn = self.turn_to_call(caller).await?;
        self.barrier().await?;
        self.here(key).await
    }

    /// Creates a cron, or changes the one that its action has by this name. Where that is as it is wanted
    /// already, nothing is written to the log.
    pub(crate) async fn put_cron(
        &self,
        caller: &Caller,
        form: CronForm,
    ) -> Result<CronPut, ApiError> {
        within_reason("cron", &form.spec)?;
        let CronForm { name, paused, spec, mut retries, schedule, time_zone, policy } = form;
        if self.replica.with_state(|state| means_nothing(state, &spec.action, retries)) {
            retries = None;
        }
        let schedule = Schedule::parse(&schedule, Some(&time_zone))?;
        let key = CronKey { action: spec.action.clone(), name };
        let id = CronId::from_bytes(Uuid::now_v7().into_bytes());
        // Its first tick comes after all that the log has decided.
        let new = |undecided| -> Result<NewCron, ApiError> {
            let anchor = self.replica.now().max(self.replica.with_state(State::now));
            Ok(NewCron {
                id,
                name: key.name.clone(),
                set: None,
                paused,
                spec: spec.clone(),
                retries,
                schedule: schedule.text().to_owned(),
                time_zone: schedule.time_zone().map(str::to_owned),
                policy: policy.clone(),
                anchor,
                next_run: schedule.first_run(anchor)?,
                undecided,
            })
        };
        self.barrier().await?;
        let wanted = new(None)?;
        let (has, there) =
            self.replica.with_state(|state| (state.level(), state.cron(&key).cloned()));
        if let Some(cron) = there.filter(|cron| cron.is_as_wanted(&wanted)) {
            return Ok(CronPut::Here(self.with_runs(cron).await?));
        }
        let needs = schedule.needs_level();
        if needs > has {
            return Err(Error::LevelTooLow { needs, has }.into());
        }
        let put = |undecided| Ok(Command::PutCron(Box::new(new(undecided)?)));
        self.take_away(caller, &key, put).await?;
        match self.here(&key).await {
            Err(ApiError::NoSuchCron(_)) => Ok(CronPut::Gone(Box::new(wanted))),
            here => Ok(CronPut::Here(here?)),
        }
    }

    /// Removes a cron. The jobs that it has created stay.
    pub(crate) async fn delete_cron(&self, caller: &Caller, key: CronKey) -> Result<(), ApiError> {
        let key = of_a_cron(key)?;
        let delete = |undecided: Option<Firing>| {
            let undecided = undecided.map(Box::new);
            Ok(Command::DeleteCron { cron: key.clone(), undecided })
        };
        self.take_away(caller, &key, delete).await
    }

    /// Proposes what takes a cron away, with the ticks of it that nothing has decided. If
    /// they are others by then, they are worked out anew.
    async fn take_away(
        &self,
        caller: &Caller,
        key: &CronKey,
        command: impl Fn(Option<Firing>) -> Result<Command, ApiError>,
    ) -> Result<(), ApiError> {
        for _ in 0..limits::UNDECIDED_TRIES_MAX {
            self.barrier().await?;
            let undecided = self.undecided(caller, key).await?;
            match self.propose(caller, command(undecided)?).await? {
                Err(Refusal::OtherTicks(_)) => {}
                answer => return done(&answer?),
            }
        }
        Err(Refusal::OtherTicks(shown(key)).into())
    }

    /// The ticks of a cron that nothing has decided; none if there is no such cron, or if its schedule
    /// means nothing to this replica, as those of a later build may.
    async fn undecided(&self, caller: &Caller, key: &CronKey) -> Result<Option<Firing>, ApiError> {
        let (now, cron) = self.replica.with_state(|state| (state.now(), state.cron(key).cloned()));
        let Some(cron) = cron else { return Ok(None) };
        // Of a cron that was paused for long these are many.
        let _turn = self.turn_to_page(caller).await?;
        let undecided =
            blocking(move || stint_schedule::undecided(&cron, now).ok().flatten()).await;
        undecided.map_err(|error| ApiError::internal(&error.to_string()))
    }

    /// Lets the ticks of a cron wait. Asking twice is asking once.
    pub(crate) async fn pause_cron(
        &self,
        caller: &Caller,
        key: CronKey,
    ) -> Result<CronRuns, ApiError> {
        let cron = of_a_cron(key)?;
        self.order(caller, Command::PauseCron { cron: cron.clone() }).await?;
        self.here(&cron).await
    }

    /// Lets the ticks of a cron go on.
    pub(crate) async fn resume_cron(
        &self,
        caller: &Caller,
        key: CronKey,
    ) -> Result<CronRuns, ApiError> {
        let cron = of_a_cron(key)?;
        self.order(caller, Command::ResumeCron { cron: cron.clone() }).await?;
        self.here(&cron).await
    }

    /// Creates a job of a cron at once.
    pub(crate) async fn run_cron(
        &self,
        caller: &Caller,
        key: CronKey,
    ) -> Result<JobView, ApiError> {
        let cron = of_a_cron(key)?;
        let drawn = self.replica.with_state(State::sequence);
        let job = JobId::from_bytes(Uuid::now_v7().into_bytes());
        let command = Command::RunCron { cron, job, drawn };
        self.created(caller, command, job).await
    }

    /// The next ticks of a cron or a schedule: when its jobs are due, the soonest first.
    pub(crate) async fn preview(
        &self,
        caller: &Caller,
        query: PreviewQuery,
    ) -> Result<Preview, ApiError> {
        let PreviewQuery { cron: key, schedule, time_zone, count, except, only } = query;
        let policy = CronPolicy { except, only, ..CronPolicy::default() };
        let max = limits::PREVIEW_MAX;
        let count = count.unwrap_or(limits::PREVIEW_DEFAULT);
        if !(1..=max).contains(&count) {
            let expected = format!("an integer from 1 to {max}");
            return Err(ApiError::field("n", expected, count.to_string()));
        }
        let now = self.replica.now();
        let (schedule, anchor, first, cron, days) = match (
            key.action.is_empty(),
            schedule.is_empty(),
        ) {
            (false, true) if policy.has_calendars() => {
                let why = "`except` and `only` require `schedule`: an existing cron uses its own calendars";
                return Err(ApiError::InvalidParameters(why.to_owned()));
            }
            (false, true) => {
                let cron = self.get_cron(caller, &key).await?.cron;
                let schedule = Schedule::kept(&cron.schedule, cron.time_zone.as_deref())?;
                let passed = |tick: &Timestamp| *tick <= now;
                let first = match cron.next_run.filter(passed) {
                    Some(_) => schedule.next_after(now, cron.anchor),
                    None => cron.next_run,
                };
                let days = self.replica.with_state(|state| state.kept_days(&cron.policy));
                (schedule, cron.anchor, first, Some(cron), days)
            }
            (true, false) => {
                let schedule = Schedule::parse(&schedule, Some(&time_zone))?;
                let first = schedule.first_run(now)?;
                (schedule, now, Some(first), None, self.days_of(caller, &policy).await?)
            }
            (true, true) | (false, false) => {
                let expected = "either a schedule or the `action` of an existing cron";
                return Err(ApiError::field("schedule", expected, quoted(&schedule)));
            }
        };
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        let _turn = self.turn_to_page(caller).await?;
        let foretell = move || {
            let next = |tick: &Timestamp| match &days {
                Some(days) => schedule.next_on(days, *tick, anchor),
                None => schedule.next_after(*tick, anchor),
            };
            let is_kept =
                |tick: &Timestamp| days.as_ref().is_none_or(|days| days.has(schedule.day(*tick)));
            let first =
                first.and_then(|tick| if is_kept(&tick) { Some(tick) } else { next(&tick) });
            let due = |tick| cron.as_ref().map_or(tick, |cron: &Arc<Cron>| cron.put_off(tick));
            let ticks = std::iter::successors(first, next).take(count).map(due).collect();
            Preview { ticks, time_zone: schedule.time_zone().map(str::to_owned) }
        };
        blocking(foretell).await.map_err(|error| ApiError::internal(&error.to_string()))
    }

    /// The days that the calendars of a policy keep, which have to be declared; `None` if it names none.
    async fn days_of(
        &self,
        caller: &Caller,
        policy: &CronPolicy,
    ) -> Result<Option<KeptDays>, ApiError> {
        let count = policy.except.len() + policy.only.len();
        if count == 0 {
            return Ok(None);
        }
        if count > CRON_CALENDARS_MAX {
            let expected = format!("at most {CRON_CALENDARS_MAX} calendars together with `only`");
            return Err(ApiError::field("except", expected, count.to_string()));
        }
        self.find(caller, |state| {
            for (field, names) in [("except", &policy.except), ("only", &policy.only)] {
                if let Some(name) = names.iter().find(|name| state.calendar(name).is_none()) {
                    return Err(ApiError::field(field, "a declared calendar", quoted(name)));
                }
            }
            Ok(state.kept_days(policy))
        })
        .await?
    }

    /// The cron, as this replica has it, which has heard of all that is to be seen.
    async fn here(&self, key: &CronKey) -> Result<CronRuns, ApiError> {
        let found = self.replica.with_state(|state| state.cron(key).map(Arc::clone));
        let cron = found.ok_or_else(|| ApiError::NoSuchCron(shown(key)))?;
        self.with_runs(cron).await
    }
}

/// Whether a cron that wants no retries is one that leaves them to its action, for a cluster that has
/// replicas of the first release, which know no other.
fn means_nothing(state: &State, action: &str, retries: Option<u32>) -> bool {
    state.level() < Level::SECOND
        && retries == Some(0)
        && state.offer(action).is_none_or(|offer| offer.defaults.retries == 0)
}

/// No action has a longer name, and the log is no place for it.
fn of_a_cron(key: CronKey) -> Result<CronKey, ApiError> {
    if key.action.len() > NAME_BYTES_MAX { Err(ApiError::NoSuchCron(shown(&key))) } else { Ok(key) }
}

/// As much of it as an error repeats. A name is short.
fn shown(key: &CronKey) -> CronKey {
    CronKey { action: shown_action(&key.action).to_owned(), name: key.name.clone() }
}
