//! The facts about its run that the job of a step carries, because its worker sees no other job.

use std::borrow::Cow;
use std::sync::Arc;

use serde_json::Value;

use crate::record::{
    Job, JobId, Phrase, StepFailure, Timestamp, WorkflowRun, WorkspaceLink, limits,
};

/// The part of a [`crate::StepLink`] that describes its run.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct StepContext {
    /// The [`Job::first_run`] of its run, unless that is the run itself.
    pub first_run: Option<JobId>,
    /// Whether a later step reads its result.
    pub is_read: bool,
    /// For a step that also runs after a failure, [`WorkflowRun::failed_steps`] at its release.
    pub failed_steps: Option<Arc<str>>,
    /// `None` unless it runs a declared command.
    pub version: Option<StepVersion>,
    pub workspace: Option<WorkspaceLink>,
    /// The version of its action's code when the run was created, which the run's templates are written for.
    pub code_version: Option<u32>,
}

/// The declarations that the parameters of a step belong to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct StepVersion {
    /// The [`crate::DeclaredAction::number`] of its action.
    pub action: u64,
    /// The digest of the step's `parameters`.
    pub templates: u64,
    /// The digest of the names of the parameters that its workflow and schedule declare.
    pub inherited: u64,
}

impl StepContext {
    /// The variables that a worker sets from it.
    pub const VARIABLES: [&str; 2] = ["STINT_FIRST_RUN_ID", "STINT_FAILED_STEPS"];
}

impl Job {
    /// Returns the job for its worker, with text in place of the phrases that a worker reads.
    pub fn worded(self: &Arc<Self>) -> Arc<Self> {
        let mut job = Arc::clone(self);
        if let Some(Cow::Owned(parameters)) = self.worded_parameters() {
            Arc::make_mut(&mut job).spec.parameters = Some(parameters);
        }
        if let Some(list) =
            self.step().and_then(|link| word_failures(link.context.failed_steps.as_ref()?))
            && let Some(link) = &mut Arc::make_mut(&mut job).flow_mut().step
        {
            link.context.failed_steps = Some(list.into());
        }
        job
    }

    /// Returns the start of its running attempt, or of the workflow run that it is.
    pub fn running_since(&self) -> Option<Timestamp> {
        let of_workflow = || self.started_at().filter(|_| self.is_started_workflow());
        self.running_attempt().map(|attempt| attempt.started_at).or_else(of_workflow)
    }

    /// Returns the name of its step, if the job is a run of only that step.
    pub fn only_step(&self) -> Option<&str> {
        let run = self.workflow_run().filter(|run| run.is_partial)?;
        Some(&run.workflow.steps().first()?.name)
    }

    /// Returns the id that stays the same when a run is resumed. For a nested run, it is not the id of a job.
    pub fn first_run(&self) -> JobId {
        self.workflow_run().and_then(|run| run.first).unwrap_or(self.id)
    }
}

impl WorkflowRun {
    /// Adds a failure to [`Self::failed_steps`], if it fits.
    pub(crate) fn list_failure(&mut self, StepFailure { step, job, detail, .. }: &StepFailure) {
        let bytes_max = limits::FAILED_STEP_REASON_BYTES_MAX;
        let (step, reason) = (Value::from(step.as_str()), detail.phrase().into_json(bytes_max));
        let earlier = self.failed_steps.as_deref().and_then(|list| list.strip_suffix(']'));
        let start = earlier.map_or_else(|| "[".to_owned(), |list| format!("{list},"));
        let list = format!(r#"{start}[{step},{reason},"{job}"]]"#);
        if list.len() <= limits::FAILED_STEPS_BYTES_MAX {
            self.failed_steps = Some(list.into());
        }
    }
}

/// Converts [`WorkflowRun::failed_steps`] to the value of `STINT_FAILED_STEPS`, with the failures that fit.
fn word_failures(stored: &str) -> Option<String> {
    let (mut entries, mut bytes) = (Vec::new(), 1);
    for [step, phrase, job] in serde_json::from_str::<Vec<[Value; 3]>>(stored).ok()? {
        let reason = Phrase::from_json(phrase).truncated(limits::FAILED_STEP_REASON_BYTES_MAX);
        let reason = Value::from(reason.word()?);
        let entry = format!(r#"{{"step":{step},"reason":{reason},"job":{job}}}"#);
        if bytes + entry.len() < limits::FAILED_STEPS_BYTES_MAX {
            bytes += entry.len() + 1;
            entries.push(entry);
        }
    }
    Some(format!("[{}]", entries.join(",")))
}
