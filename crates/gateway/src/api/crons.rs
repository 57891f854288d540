//! Operations on crons.

use std::sync::Arc;

use stint_consensus::blocking;
use stint_core::limits::{CRON_CALENDARS_MAX, NAME_BYTES_MAX};
use stint_core::{
    AllowedDays, Command, Cron, CronId, CronKey, CronKinds, CronPolicy, Firing, NewCron, Refusal,
    State, Timestamp,
};
use stint_proto::v0;
use stint_schedule::{Replaced, Schedule};
use uuid::Uuid;

use super::jobs::{check_spec_size, expect_done};
use super::{Api, ApiError, Caller, versions};
use crate::limits;
use crate::parse::{self, quoted, truncate_action};

pub(super) mod holes;
mod next;
mod past;
mod view;

pub(super) use past::created_at;
pub(crate) use view::CronRuns;

/// Returns whether a cron passes the filter of a list, and sorts after `after`.
fn matches(state: &State, request: &v0::ListCronsRequest, after: &CronKey, cron: &Cron) -> bool {
    let v0::ListCronsRequest { all: is_all, action, text, tag, set, .. } = request;
    let (cron_action, name) = (&cron.spec.action, &cron.name);
    (*is_all || name.is_none())
        && (action.is_empty() || cron_action == action)
        && parse::has_text(&format!("{cron_action} {}", name.as_deref().unwrap_or_default()), text)
        && (cron_action, name) > (&after.action, &after.name)
        && (set.is_empty() || cron.set.as_deref() == Some(set.as_str()))
        && super::tags::matches(state, cron_action, tag, "")
}

impl Api {
    pub(crate) async fn list_crons(
        &self,
        caller: &Caller,
        request: &v0::ListCronsRequest,
    ) -> Result<Vec<CronRuns>, ApiError> {
        let after = parse::cron_key(&request.after, &request.after_name)?;
        let limit = limits::listed(request.limit);
        let find = |state: &State| {
            let is_match = |cron: &&Arc<Cron>| matches(state, request, &after, cron);
            match caller.view().actions(state) {
                Some(own) => {
                    let crons = own.iter().flat_map(|action| state.crons_of(action));
                    crons.filter(is_match).take(limit).cloned().collect()
                }
                None => state.crons().filter(is_match).take(limit).cloned().collect(),
            }
        };
        self.with_last_runs(self.list(caller, find).await?).await
    }

    pub(crate) async fn get_cron(
        &self,
        caller: &Caller,
        key: &CronKey,
    ) -> Result<CronRuns, ApiError> {
        let _slot = self.acquire_call_slot(caller).await?;
        self.barrier().await?;
        self.cron_with_runs(key).await
    }

    /// Creates or updates a cron. Writes nothing to the log if the cron is already as requested.
    pub(crate) async fn put_cron(
        &self,
        caller: &Caller,
        key: CronKey,
        request: v0::PutCronRequest,
    ) -> Result<CronRuns, ApiError> {
        let policy = parse::cron_policy(&request)?;
        let version = |state: &State| state.cron(&key).map(|cron| versions::of_cron(cron));
        let _edit = self.begin_checked_edit("the schedule", &request.if_version, version).await?;
        let v0::PutCronRequest { capacity_map, deadline, stop_timeout, paused, .. } = request;
        let retries = Some(request.retries).filter(|retries| *retries > 0 || request.no_retries);
        let (spec, retries) = parse::job_options(capacity_map, &deadline, &stop_timeout, retries)?
            .into_spec(request.action, super::encoded(request.parameters, request.encodings)?);
        check_spec_size("schedule", &spec)?;
        let schedule = Schedule::parse(&request.schedule, Some(&request.time_zone))?
            .checked_within(&policy)?;
        let id = CronId::from_bytes(Uuid::now_v7().into_bytes());
        // The first tick must be later than any time that the log has already processed.
        let new = |mut undecided: Option<Firing>| -> Result<NewCron, ApiError> {
            let anchor = self.replica.now().max(self.replica.with_state(State::now));
            let previous = self.replica.with_state(|state| {
                let cron = state.cron(&key)?;
                Some(Replaced::new(state, &CronKinds::new(state), cron))
            });
            let anchor = schedule.anchor_after(previous.as_ref(), undecided.as_mut(), anchor);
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
        let desired = new(None)?;
        let existing = self.replica.with_state(|state| state.cron(&key).cloned());
        if let Some(cron) = existing.filter(|cron| cron.is_up_to_date(&desired)) {
            return self.with_runs(cron).await;
        }
        let put = |undecided| Ok(Command::PutCron(Box::new(new(undecided)?)));
        self.remove_cron(caller, &key, put).await?;
        match self.cron_with_runs(&key).await {
            Err(ApiError::NoSuchCron(_)) => Ok(CronRuns::deleted(desired)),
            runs => runs.map_err(ApiError::after_change),
        }
    }

    /// Deletes a cron. The jobs that it has created are kept.
    pub(crate) async fn delete_cron(&self, caller: &Caller, key: CronKey) -> Result<(), ApiError> {
        let key = checked_key(key)?;
        let delete = |undecided: Option<Firing>| {
            let undecided = undecided.map(Box::new);
            Ok(Command::DeleteCron { cron: key.clone(), undecided })
        };
        self.remove_cron(caller, &key, delete).await
    }

    /// Proposes a command that deletes or replaces a cron, together with the cron's undecided ticks. If those
    /// have changed in the meantime, it recomputes them and retries.
    async fn remove_cron(
        &self,
        caller: &Caller,
        key: &CronKey,
        command: impl Fn(Option<Firing>) -> Result<Command, ApiError>,
    ) -> Result<(), ApiError> {
        for _ in 0..limits::UNDECIDED_TRIES_MAX {
            self.barrier().await?;
            let undecided = self.undecided(caller, key).await?;
            match self.propose(caller, command(undecided)?).await? {
                Err(Refusal::TicksChanged(_)) => {}
                response => return expect_done(&response?),
            }
        }
        Err(Refusal::TicksChanged(truncated_key(key)).into())
    }

    /// Returns the ticks of a cron that were neither fired nor skipped yet. Returns `None` if the cron does
    /// not exist, or if this replica cannot parse its schedule, which a newer version may have written.
    async fn undecided(&self, caller: &Caller, key: &CronKey) -> Result<Option<Firing>, ApiError> {
        let (now, cron) = self.replica.with_state(|state| (state.now(), state.cron(key).cloned()));
        let Some(cron) = cron else { return Ok(None) };
        // A cron that was paused for a long time has many.
        let _slot = self.acquire_page_slot(caller).await?;
        let undecided =
            blocking(move || stint_schedule::undecided(&cron, now).ok().flatten()).await;
        undecided.map_err(|error| ApiError::internal(&error.to_string()))
    }

    /// Pauses or resumes a cron. Idempotent.
    pub(crate) async fn set_cron_paused(
        &self,
        caller: &Caller,
        key: CronKey,
        is_paused: bool,
    ) -> Result<CronRuns, ApiError> {
        let key = checked_key(key)?;
        let cron = key.clone();
        let command =
            if is_paused { Command::PauseCron { cron } } else { Command::ResumeCron { cron } };
        self.execute(caller, command).await?;
        self.cron_with_runs(&key).await.map_err(ApiError::after_change)
    }

    /// Computes the next ticks of the cron `key` or, if its action is empty, of a schedule that starts now.
    pub(crate) async fn preview(
        &self,
        caller: &Caller,
        key: CronKey,
        request: v0::PreviewScheduleRequest,
    ) -> Result<v0::PreviewScheduleResponse, ApiError> {
        let shift = parse::shift(&request.shift)?;
        let policy = parse::preview_policy(&request);
        let jitter = parse::timeout("jitter", &request.jitter)?;
        let policy = CronPolicy { jitter, ..policy };
        let v0::PreviewScheduleRequest { schedule, time_zone, count, .. } = request;
        let max = limits::PREVIEW_MAX;
        let count = count.unwrap_or(limits::PREVIEW_DEFAULT);
        if !(1..=max).contains(&count) {
            let expected = format!("an integer from 1 to {max}");
            return Err(ApiError::field("n", expected, count.to_string()));
        }
        let now = self.replica.now();
        let (schedule, anchor, first, cron, days) = match (
            key.action.is_empty() || policy.jitter.is_some() && !schedule.is_empty(),
            schedule.is_empty(),
        ) {
            (false, true) if policy != CronPolicy::default() || shift.is_some() => {
                let reason = "calendars, `shift`, `jitter` and dates require `schedule`: an existing schedule uses its own";
                return Err(ApiError::InvalidParameters(reason.to_owned()));
            }
            (false, true) => {
                let cron = self.get_cron(caller, &key).await?.cron;
                let days = self.replica.with_state(|state| state.allowed_days(&cron.policy));
                let (schedule, next_run) = Schedule::of_cron(&cron, days.as_ref())?;
                let is_past = next_run.is_some_and(|tick| tick <= now);
                let first = if is_past { schedule.next_after(now, cron.anchor) } else { next_run };
                (schedule, cron.anchor, first, Some(cron), days)
            }
            (true, false) => {
                let schedule =
                    Schedule::parse(&schedule, Some(&time_zone))?.checked_within(&policy)?;
                let days = self.calendar_days(caller, &policy).await?;
                let schedule = schedule.shifted(shift, days.as_ref());
                let anchor = schedule.anchor_after(None, None, now);
                let first = Some(schedule.first_run(anchor)?).filter(|it| *it != NewCron::ENDED);
                (schedule, anchor, first, None, days)
            }
            (true, true) | (false, false) => {
                let expected = "either a schedule or the `action` of an existing one";
                return Err(ApiError::field("schedule", expected, quoted(&schedule)));
            }
        };
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        let jitter_hash = self.replica.with_state(|state| state.cron(&key)?.jitter_hash);
        let jitter_hash =
            jitter_hash.unwrap_or_else(|| CronId::jitter_hash(&key.action, key.name.as_deref()));
        let _slot = self.acquire_page_slot(caller).await?;
        let predict = move || {
            let next = |tick: &Timestamp| match &days {
                Some(days) => schedule.next_on(days, *tick, anchor),
                None => schedule.next_after(*tick, anchor),
            };
            let is_kept =
                |tick: &Timestamp| days.as_ref().is_none_or(|days| days.has(schedule.day(*tick)));
            let first =
                first.and_then(|tick| if is_kept(&tick) { Some(tick) } else { next(&tick) });
            let policy = cron.as_ref().map_or(&policy, |cron: &Arc<Cron>| &cron.policy);
            let due = |tick| policy.with_jitter(|| jitter_hash, tick);
            let ticks = std::iter::successors(first, next).take(count).map(due);
            let time_zone = schedule.time_zone().unwrap_or_default().to_owned();
            v0::PreviewScheduleResponse {
                ticks: ticks.map(parse::timestamp).collect(),
                time_zone,
                in_words: stint_schedule::in_words(schedule.text(), policy).unwrap_or_default(),
            }
        };
        blocking(predict).await.map_err(|error| ApiError::internal(&error.to_string()))
    }

    /// Returns the days that a policy's calendars allow, or `None` if it names none. Fails if a calendar is
    /// not declared.
    async fn calendar_days(
        &self,
        caller: &Caller,
        policy: &CronPolicy,
    ) -> Result<Option<AllowedDays>, ApiError> {
        let count = policy.except.len() + policy.only.len();
        if count == 0 {
            return Ok(None);
        }
        if count > CRON_CALENDARS_MAX {
            let expected = format!("at most {CRON_CALENDARS_MAX} calendars together with `only`");
            return Err(ApiError::field("except", expected, count.to_string()));
        }
        self.find(caller, |state| {
            let is_usable = |name: &str| {
                state.calendar(name).is_some_and(|calendar| {
                    state
                        .team_of_set(&calendar.set)
                        .is_none_or(|team| caller.view().has_team(Some(team)))
                })
            };
            for (field, names) in [("except", &policy.except), ("only", &policy.only)] {
                if let Some(name) = names.iter().find(|name| !is_usable(name)) {
                    return Err(ApiError::field(field, "a declared calendar", quoted(name)));
                }
            }
            Ok(state.allowed_days(policy))
        })
        .await?
    }

    /// Reads a cron from the local state. The caller must have run a barrier or a proposal first.
    async fn cron_with_runs(&self, key: &CronKey) -> Result<CronRuns, ApiError> {
        let found = self.replica.with_state(|state| state.cron(key).map(Arc::clone));
        let cron = found.ok_or_else(|| ApiError::NoSuchCron(truncated_key(key)))?;
        self.with_runs(cron).await
    }
}

/// Rejects action names that are too long to exist, to keep them out of the log.
fn checked_key(key: CronKey) -> Result<CronKey, ApiError> {
    if key.action.len() > NAME_BYTES_MAX {
        Err(ApiError::NoSuchCron(truncated_key(&key)))
    } else {
        Ok(key)
    }
}

/// Truncates the action name for an error message. The cron name is already validated.
fn truncated_key(key: &CronKey) -> CronKey {
    CronKey { action: truncate_action(&key.action).into(), name: key.name.clone() }
}
