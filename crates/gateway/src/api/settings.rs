//! Operations on the cluster settings.

use stint_core::limits::{FORGET_WORKERS_DEFAULT, FORGET_WORKERS_MIN};
use stint_core::{
    COMPACTION_ACTION, Change, Command, CronId, CronPolicy, JobSpec, NewCron, Settings,
    SettingsChange, Span, State, Timeout, WorkerId,
};
use stint_proto::v0;
use stint_schedule::Schedule;
use uuid::Uuid;

use super::{Api, ApiError, Caller, versions};
use crate::{limits, parse};

/// The settings and the responding replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SettingsView {
    pub(crate) settings: Settings,
    pub(crate) replica: WorkerId,
}

impl Api {
    pub(crate) async fn settings(&self, caller: &Caller) -> Result<SettingsView, ApiError> {
        let settings = self.find(caller, |state| state.settings().clone()).await?;
        Ok(SettingsView { settings, replica: self.replica.id() })
    }

    /// Changes the given settings and returns all of them.
    pub(crate) async fn change_settings(
        &self,
        caller: &Caller,
        request: &v0::ChangeSettingsRequest,
    ) -> Result<SettingsView, ApiError> {
        let mut change = change(request)?;
        if request.job_history_compaction_enabled == Some(true) {
            change.compaction_cron = Some(Box::new(self.compaction_cron()?));
        }
        let version = |state: &State| Some(versions::of(state.settings()));
        let _edit = self.begin_checked_edit("the settings", &request.if_version, version).await?;
        self.execute(caller, Command::PutSettings(change)).await?;
        let settings = self.replica.with_state(|state| state.settings().clone());
        Ok(SettingsView { settings, replica: self.replica.id() })
    }

    /// Builds the compaction cron, which is created when compaction is enabled and none exists.
    fn compaction_cron(&self) -> Result<NewCron, ApiError> {
        let anchor = self.replica.now();
        Ok(NewCron {
            id: CronId::from_bytes(Uuid::now_v7().into_bytes()),
            name: None,
            set: None,
            paused: None,
            spec: JobSpec::of(COMPACTION_ACTION),
            retries: None,
            schedule: COMPACTION_SCHEDULE.to_owned(),
            time_zone: None,
            policy: CronPolicy::default(),
            anchor,
            next_run: Schedule::parse(COMPACTION_SCHEDULE, None)?.first_run(anchor)?,
            undecided: None,
        })
    }
}

/// The default compaction schedule: at night when load is low, but not at midnight when many other crons are
/// due.
const COMPACTION_SCHEDULE: &str = "0 30 3 * * *";

fn change(request: &v0::ChangeSettingsRequest) -> Result<SettingsChange, ApiError> {
    Ok(SettingsChange {
        job_history_compaction_enabled: to_change(request.job_history_compaction_enabled),
        job_history_to_keep: to_change(request.job_history_to_keep.map(history_limit).transpose()?),
        job_history_max_age: to_change(
            request.job_history_max_age.as_deref().map(parse_max_age).transpose()?,
        ),
        forget_workers_after: to_change(
            request.forget_workers_after.as_deref().map(parse_forget_after).transpose()?,
        ),
        compaction_cron: None,
    })
}

fn to_change<T>(given: Option<T>) -> Change<T> {
    given.map_or(Change::Keep, Change::To)
}

fn history_limit(count: u64) -> Result<Option<u64>, ApiError> {
    let max = limits::HISTORY_TO_KEEP_MAX;
    if count > max {
        let expected = format!("an integer from 0 to {max}");
        return Err(ApiError::field("jobHistoryToKeep", expected, format!("the number {count}")));
    }
    Ok(Some(count).filter(|count| *count > 0))
}

/// Parses the maximum age. Go clients send an unset duration as `0s`, which must not delete all history.
fn parse_max_age(text: &str) -> Result<Option<Timeout>, ApiError> {
    let age = parse::timeout("jobHistoryMaxAge", text)?;
    Ok(age.filter(|age| age.span() > Span::ZERO))
}

/// Parses `forgetWorkersAfter`. Returns `None` for the default.
fn parse_forget_after(text: &str) -> Result<Option<Timeout>, ApiError> {
    let absence = parse::timeout("forgetWorkersAfter", text)?;
    if absence.as_ref().is_some_and(|absence| absence.span() < FORGET_WORKERS_MIN) {
        let expected = format!("a duration of at least {}", FORGET_WORKERS_MIN.in_seconds());
        return Err(ApiError::field("forgetWorkersAfter", expected, parse::quoted(text)));
    }
    Ok(absence.filter(|absence| absence.span() != FORGET_WORKERS_DEFAULT))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_settings_are_unchanged() {
        assert_eq!(change(&v0::ChangeSettingsRequest::default()), Ok(SettingsChange::default()));
        let request = v0::ChangeSettingsRequest {
            job_history_to_keep: Some(7),
            ..v0::ChangeSettingsRequest::default()
        };
        let expected =
            SettingsChange { job_history_to_keep: Change::To(Some(7)), ..Default::default() };
        assert_eq!(change(&request), Ok(expected));
    }

    #[test]
    fn zero_or_empty_removes_a_limit() {
        for max_age in ["", "0", "0s", "0h0m"] {
            let request = v0::ChangeSettingsRequest {
                job_history_to_keep: Some(0),
                job_history_max_age: Some(max_age.to_owned()),
                ..v0::ChangeSettingsRequest::default()
            };
            let expected = SettingsChange {
                job_history_to_keep: Change::To(None),
                job_history_max_age: Change::To(None),
                ..Default::default()
            };
            assert_eq!(change(&request), Ok(expected), "{max_age}");
        }
    }
}
