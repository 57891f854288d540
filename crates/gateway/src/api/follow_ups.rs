//! Follow-ups: the independent jobs that a run submits, of the actions in its `submits` and its application, or
//! with `uniqueReplace`.

use std::borrow::Cow;
use std::collections::BTreeSet;

use stint_core::{Job, JobId, Signature, State};
use stint_declare::application_in;

use super::access::Auth;
use super::{ApiError, Caller};
use crate::parse::truncate_action;

/// Returns the actions that a running job may submit as follow-ups. Another set cannot join its application.
pub(super) fn allowed(state: &State, job: &Job) -> BTreeSet<String> {
    let current =
        |name: &String| state.action_with_alias(name).map_or_else(|| name.clone(), String::from);
    let mut all: BTreeSet<_> = job.extra().submits.iter().map(current).collect();
    let leaving = || state.leaving_actions().find(|it| it.name == job.spec.action);
    if all.remove(Signature::OWN_APPLICATION)
        && let Some(own) = state.declared_action(&job.spec.action).or_else(leaving)
        && let Some(application) = application_in(&own.definition)
    {
        let members = state
            .declared_actions()
            .filter(|it| it.set == own.set && application_in(&it.definition) == Some(application));
        all.extend(members.map(|it| it.name.to_string()));
    }
    all
}

impl Caller {
    /// Returns the job to record as the submitter, if a job of this action would be a follow-up.
    pub(super) fn submitter_of(&self, action: &str) -> Option<JobId> {
        let Auth::Run(run) = &self.auth else { return None };
        run.submits.contains(action).then_some(run.first)
    }

    /// Returns the first job of a calling run's retry chain.
    pub(super) const fn first_try(&self) -> Option<JobId> {
        if let Auth::Run(run) = &self.auth { Some(run.first) } else { None }
    }

    /// Returns whether the caller is a run, and it or an earlier try has submitted `job` as a follow-up.
    pub(super) fn has_submitted(&self, job: &Job) -> bool {
        matches!(&self.auth, Auth::Run(run) if job.extra().submitted_by == Some(run.first))
    }

    /// Returns the name under which the idempotency key for jobs of these actions is unique. Unlike a child, a
    /// follow-up outlives a failed submitter, whose retry must therefore find it again.
    pub(super) fn key_owner_for<'a>(
        &self,
        actions: impl IntoIterator<Item = &'a str>,
    ) -> Cow<'_, str> {
        if let Auth::Run(run) = &self.auth
            && actions.into_iter().all(|action| run.submits.contains(action))
        {
            return format!("job:{}", run.first).into();
        }
        self.key_owner()
    }

    /// Checks that the action of a calling run allows it to submit `action`.
    pub(super) fn check_may_submit(&self, action: &str) -> Result<(), ApiError> {
        let Auth::Run(run) = &self.auth else { return Ok(()) };
        if run.has_children || run.submits.contains(action) {
            return Ok(());
        }
        Err(ApiError::NotAuthorized(format!(
            "{}: this job may not submit {:?}: add that name to `submits` of its action, or set children = true",
            run.name,
            truncate_action(action)
        )))
    }
}
