//! The filter of a job list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{
    ActionName, Cron, CronId, Job, JobId, Priority, SENDER_PREFIX, Status, Timestamp, WorkerId,
    json_field,
};

/// The conditions that a listed job must meet. `None` matches any job.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the conditions are independent")]
pub struct Filter {
    /// Only jobs of this action.
    pub action: Option<ActionName>,
    /// Only jobs of these actions. The cost of a list then depends on them alone.
    pub actions: Option<Arc<BTreeSet<ActionName>>>,
    /// Only jobs that this worker runs or ran last.
    pub worker: Option<WorkerId>,
    /// Only running jobs if true, and only other jobs if false.
    pub is_running: Option<bool>,
    /// Only jobs with one of these statuses. An empty set matches all.
    pub statuses: BTreeSet<Status>,
    /// Only jobs scheduled at or after this time.
    pub since: Option<Timestamp>,
    /// Only jobs scheduled at or before this time.
    pub until: Option<Timestamp>,
    /// Only jobs whose latest attempt started at or after this time.
    pub started_since: Option<Timestamp>,
    /// Only jobs whose latest attempt started at or before this time.
    pub started_until: Option<Timestamp>,
    /// Only jobs that finished at or after this time.
    pub ended_since: Option<Timestamp>,
    /// Only jobs that finished at or before this time.
    pub ended_until: Option<Timestamp>,
    /// Only children of this job.
    pub parent: Option<JobId>,
    /// Only jobs of this cron.
    pub cron: Option<CronId>,
    /// Only jobs with this text in their parameters. `a=1 b.field=2` matches whole values. Case counts only in a field.
    pub text: Option<String>,
    /// Only jobs of this priority.
    pub priority: Option<Priority>,
    /// Only jobs with this unique key.
    pub unique_key: Option<String>,
    /// Only jobs whose failure is final: see [`Job::is_failed_work`].
    pub is_failed: bool,
    /// Only unresolved jobs. A job's record does not say that, so a list also checks [`Self::admits_finished`].
    pub is_unresolved: bool,
    /// Only jobs that [`crate::State::is_held`], which a list checks too.
    pub is_held: bool,
    /// Only unresolved jobs and unfinished retries whose error [matches](crate::LastError::matches) this.
    pub cause: Option<String>,
    /// Only jobs that last exited with this code, and their unfinished retries.
    pub exit_code: Option<i32>,
    /// With `is_failed`, a job of these crons is left out if a later job has succeeded or is unfinished for its period.
    pub repairs: BTreeMap<CronId, Arc<Cron>>,
    /// Only jobs that do not send a notifier's mail or call its webhook.
    pub is_without_notifications: bool,
    /// Only jobs that have no retry.
    pub is_latest_try: bool,
    /// Only jobs whose [`Job::sequence`] is at most this.
    pub created_up_to: Option<u64>,
}

impl Filter {
    pub fn matches(&self, job: &Job) -> bool {
        self.action.as_ref().is_none_or(|action| *action == job.spec.action)
            && self.actions.as_ref().is_none_or(|all| all.contains(&job.spec.action))
            && self.worker.is_none_or(|worker| Some(worker) == job.extra().worker)
            && self.is_running.is_none_or(|running| running == job.status.is_running())
            && (self.statuses.is_empty() || self.statuses.contains(&job.status))
            && self.since.is_none_or(|since| job.scheduled_at >= since)
            && self.until.is_none_or(|until| job.scheduled_at <= until)
            && within(self.started_since, self.started_until, || {
                job.extra()
                    .attempts
                    .last()
                    .map(|attempt| attempt.started_at)
                    .or_else(|| job.started_at())
            })
            && within(self.ended_since, self.ended_until, || {
                job.is_finished().then_some(job.last_updated)
            })
            && (self.parent.is_none() || self.parent == job.extra().parent)
            && self.cron.is_none_or(|cron| job.extra().cron.is_some_and(|link| link.id == cron))
            && self.text.as_ref().is_none_or(|text| has_text(job, text))
            && self.priority.is_none_or(|priority| priority == job.policy.priority)
            && (self.unique_key.is_none() || self.unique_key == job.policy.unique_key)
            && (!self.is_failed || job.is_failed_work() && !self.is_repaired(job))
            && !(self.is_held && job.is_finished())
            && self.matches_error(job)
            && !(self.is_without_notifications && job.spec.action.starts_with(SENDER_PREFIX))
            && !(self.is_latest_try && job.extra().retried_by.is_some())
            && self.created_up_to.is_none_or(|last| job.sequence <= last)
    }

    /// Checks whether only finished jobs can match.
    pub fn matches_only_finished(&self) -> bool {
        let is_finished = |status: &Status| {
            matches!(status, Status::Done | Status::Error | Status::Cancel | Status::Deleted)
        };
        // An abandoned job keeps `worker_dead` or `worker_shutdown`, so those statuses match both live and
        // finished jobs.
        self.is_unresolved
            || self.is_failed
            || !self.statuses.is_empty() && self.statuses.iter().all(is_finished)
    }

    /// Checks whether only live jobs can match.
    pub fn matches_only_live(&self) -> bool {
        let is_alive = |status: &Status| {
            matches!(
                status,
                Status::Waiting
                    | Status::Running
                    | Status::CancelRequest
                    | Status::WorkerResurrection
            )
        };
        self.is_running == Some(true)
            || self.is_held
            || !self.statuses.is_empty() && self.statuses.iter().all(is_alive)
    }

    /// Checks whether, for finished jobs, the filter depends only on the action, worker and scheduled time.
    pub fn is_plain(&self) -> bool {
        let (action, actions, worker) = (self.action.clone(), self.actions.clone(), self.worker);
        let (is_running, since, until) = (self.is_running, self.since, self.until);
        *self == Self { action, actions, worker, is_running, since, until, ..Self::default() }
    }

    /// Checks whether a job can begin to match when an attempt starts or ends, apart from its status.
    pub fn depends_on_attempts(&self) -> bool {
        let times = [self.started_since, self.started_until, self.ended_since, self.ended_until];
        times.iter().any(Option::is_some)
            || self.worker.is_some()
            || self.is_running.is_some()
            || self.is_failed
            || self.is_unresolved
            || self.cause.is_some()
            || self.exit_code.is_some()
    }

    /// Checks whether only running jobs can match.
    pub(super) fn matches_only_running(&self) -> bool {
        self.is_running == Some(true)
            || !self.statuses.is_empty() && self.statuses.iter().all(|status| status.is_running())
    }
}

/// Checks whether the time from `at` is within the bounds. Without bounds, the time may be absent.
fn within(
    since: Option<Timestamp>,
    until: Option<Timestamp>,
    at: impl FnOnce() -> Option<Timestamp>,
) -> bool {
    since.is_none() && until.is_none()
        || at().is_some_and(|at| {
            since.is_none_or(|since| at >= since) && until.is_none_or(|until| at <= until)
        })
}

fn has_text(job: &Job, text: &str) -> bool {
    let Some(parameters) = job.worded_parameters() else { return false };
    let is_name = |name: &str| {
        !name.is_empty() && name.chars().all(|it| it.is_alphanumeric() || "_-.".contains(it))
    };
    // A value may name a tenant whose jobs are deleted, so its case counts.
    let has_value = |(path, value): (&str, &str)| {
        parameters.iter().any(|(name, own)| own == value && name.eq_ignore_ascii_case(path))
            || json_field(path, |name| parameters.get(name)).is_some_and(|found| found == value)
    };
    let has = |pair: &str| pair.split_once('=').is_some_and(has_value);
    let has_part = || {
        let shown: Vec<_> =
            parameters.iter().map(|(name, value)| format!("{name}={value}")).collect();
        shown.join(" ").to_lowercase().contains(&text.to_lowercase())
    };
    let is_pair = text.split_once('=').is_some_and(|(name, _)| is_name(name));
    has(text) || text.contains('=') && text.split_whitespace().all(has) || !is_pair && has_part()
}
