//! The parts of a job that tie it to other jobs: its predecessors, and its place in a workflow.
//!
//! A run is a parent job without a process, and each of its steps is a child job from the start. A step that waits for
//! its predecessors is *blocked*: its status is `waiting`, but it is in no queue. Finished steps leave the state like
//! any job, so the run keeps a [`StepRecord`] of each.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::record::bounds::count;
use crate::record::{
    AttemptEnd, Feature, Hold, Job, JobId, JobResult, Level, MaintenanceId, Names, Resume, Span,
    Status, Step, Timeout, Timestamp, When, Workflow, limits,
};

mod context;
mod items;
mod outcome;
mod wait;
mod workspace;

pub use context::{StepContext, StepVersion};
pub use items::{Items, PendingItems};
pub use outcome::{Conclusion, EndKind, EndReason, StepFailure, StepState};
pub use wait::{AwaitedDay, DayWait};
pub use workspace::{Workspace, WorkspaceLink};

/// The workflow and dependency fields of a job. An independent job has none.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Flow {
    pub role: JobRole,
    /// Its place in a run, if it is a step or an item.
    pub step: Option<StepLink>,
    /// The jobs that its submitter made it wait for.
    pub after: Option<After>,
    /// Whether it has not been released, because it waits for its predecessors or has ended while it did.
    pub is_blocked: bool,
    pub released_at: Option<Timestamp>,
    /// The start of a run or fan-out. A job with a process has attempts instead.
    pub started_at: Option<Timestamp>,
    pub end_reason: Option<EndReason>,
    /// The parameters that stand for gathered results, each with the job of the fan-out.
    pub inputs: BTreeMap<String, JobId>,
    /// Whether it is a step that started, or creates items, although the memory for workflows was in use.
    pub uses_reserve: bool,
    /// Level 9's form of `hold`, with which the job stays in a subqueue. The maintenance may have ended.
    pub held_by: Option<MaintenanceId>,
    pub hold: Option<Hold>,
}

/// The kind of work that a job represents.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub enum JobRole {
    /// A worker runs its action.
    #[default]
    Process,
    /// It is a run of a workflow, and its children are the steps.
    WorkflowRun(Box<WorkflowRun>),
    /// It is a `for_each` step, and its children are the items.
    FanOut(Box<FanOut>),
    /// It is a step that waits for a person.
    Approval(Box<Approval>),
    /// It is a `wait_for` step.
    Wait(Box<DayWait>),
}

/// The place of a job in a run. A retry inherits it.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct StepLink {
    /// The nearest run.
    pub run: JobId,
    /// The outermost run, which differs from `run` in a nested workflow.
    pub root: JobId,
    pub name: String,
    /// The step's index in the run's workflow.
    pub index: usize,
    /// For an item of a fan-out, its index in the list.
    pub item: Option<usize>,
    /// Whether a `for_each` reads its result, which may therefore be larger.
    pub lists_items: bool,
    pub context: StepContext,
}

/// The progress of a workflow run.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct WorkflowRun {
    /// The graph at the time of the submission. Its runs share it, so it does not count as their memory.
    #[get_size(ignore)]
    pub workflow: Arc<Workflow>,
    /// One record for each step of `workflow`.
    pub steps: Vec<StepRecord>,
    /// The first failure of a step without `may_fail`.
    pub failure: Option<StepFailure>,
    /// Whether it was submitted to resume the run in [`Job::retry_from`].
    pub is_resumed: bool,
    pub is_past_deadline: bool,
    /// Read it with [`Job::first_run`].
    pub first: Option<JobId>,
    /// The parameters that its submitter chose, which a resumed run keeps. It takes the others from the current
    /// declarations. `None` keeps all.
    pub own_parameters: Option<Names>,
    /// The steps that have failed so far, as a JSON array of `[step, phrase, job]`. `None` if there are none.
    pub failed_steps: Option<Arc<str>>,
    /// `None` if its workflow has no workspace, or if it uses that of an enclosing run.
    pub workspace: Option<Workspace>,
    /// Whether it was submitted with [`Start::Only`]. Its outcome then says nothing about the workflow.
    pub is_partial: bool,
}

/// The state of one step of a run.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct StepRecord {
    /// A released step is stored as `Waiting` until it ends. [`crate::State::steps_of`] adds its progress.
    pub state: StepState,
    /// The step's job, or its latest retry.
    pub job: JobId,
    /// Whether the job belongs to an earlier run, which this one resumes.
    pub is_adopted: bool,
    pub reason: Option<EndKind>,
    pub released_at: Option<Timestamp>,
    pub started_at: Option<Timestamp>,
    pub ended_at: Option<Timestamp>,
    /// The counts of a fan-out that was released.
    pub items: Option<ItemCounts>,
    /// The result, while the run is unfinished and if a later step reads it.
    pub result: Option<Arc<str>>,
    /// The encoding of `result`, for as long as that is kept.
    pub result_encoding: Option<Arc<str>>,
    /// The size of a result that a later step reads, even if it is too large to keep.
    pub result_bytes: u64,
}

/// The progress of a `for_each` step.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct FanOut {
    /// The items in input order. Before the release it holds only what a resumed run adopts.
    pub items: Items,
    pub pending: PendingItems,
    pub counts: ItemCounts,
    /// The first failure of an item.
    pub failure: Option<StepFailure>,
    /// The digest of the list that `items` come from.
    pub list: Option<u64>,
}

/// One item of a fan-out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, GetSize)]
pub struct Item {
    /// Its job or the latest retry, once it has one.
    pub job: Option<JobId>,
    pub conclusion: Option<Conclusion>,
}

/// The number of items of a fan-out, and of those that have finished.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, GetSize)]
pub struct ItemCounts {
    pub total: u32,
    pub succeeded: u32,
    pub failed: u32,
    pub skipped: u32,
}

/// The state of an approval step.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Approval {
    pub message: String,
    /// Set at the release, if the step has a timeout.
    pub times_out_at: Option<Timestamp>,
    /// A blocked step keeps its decision until it is released.
    pub decision: Option<Decision>,
}

/// The answer to an approval step.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct Decision {
    pub is_approved: bool,
    /// The user's name, or empty if the caller is anonymous.
    pub by: String,
    pub comment: String,
    /// The result for later steps. Only a command has it: the state keeps it as the result of the step's job.
    pub result: Option<String>,
}

/// The way in which a job starts, if that is not at once and from the beginning.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Start {
    /// The job waits for other jobs.
    After(After),
    /// The job is a run that takes over steps of an earlier one.
    Resume(Resume),
    /// The job is a run of only the step with this name.
    Only(String),
}

/// The jobs that a job waits for.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct After {
    /// At most [`limits::PREDECESSORS_MAX`].
    pub jobs: Vec<Predecessor>,
    pub when: When,
}

/// A job that another one waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct Predecessor {
    /// The job, or its latest retry.
    pub job: JobId,
    /// `None` while it is unfinished. For a job that is already in history, the proposer sets it.
    pub conclusion: Option<Conclusion>,
}

impl Job {
    /// Checks whether the job is waiting for its predecessors.
    pub fn is_blocked(&self) -> bool {
        self.extra().flow.as_ref().is_some_and(|flow| flow.is_blocked) && self.is_unstarted()
    }

    /// Checks whether a worker runs the job. Runs, fan-outs and approvals have no attempts and no output.
    pub fn has_process(&self) -> bool {
        self.extra().flow.as_ref().is_none_or(|flow| matches!(flow.role, JobRole::Process))
    }

    pub fn step(&self) -> Option<&StepLink> {
        self.extra().flow.as_ref()?.step.as_ref()
    }

    pub fn after(&self) -> Option<&After> {
        self.extra().flow.as_ref()?.after.as_ref()
    }

    pub fn workflow_run(&self) -> Option<&WorkflowRun> {
        if let JobRole::WorkflowRun(run) = &self.extra().flow.as_ref()?.role {
            Some(run)
        } else {
            None
        }
    }

    pub fn fan_out(&self) -> Option<&FanOut> {
        if let JobRole::FanOut(fan_out) = &self.extra().flow.as_ref()?.role {
            Some(fan_out)
        } else {
            None
        }
    }

    pub fn approval(&self) -> Option<&Approval> {
        if let JobRole::Approval(own) = &self.extra().flow.as_ref()?.role {
            Some(own)
        } else {
            None
        }
    }

    /// Checks whether the job is a released approval step that has no decision yet.
    pub fn awaits_approval(&self) -> bool {
        self.approval().is_some() && self.status == Status::Waiting && !self.is_blocked()
    }

    /// Checks whether the job is an approval step that has no decision yet, even if it is blocked.
    pub fn is_undecided(&self) -> bool {
        self.approval().is_some_and(|it| it.decision.is_none()) && self.status == Status::Waiting
    }

    pub fn end_reason(&self) -> Option<&EndReason> {
        self.extra().flow.as_ref()?.end_reason.as_ref()
    }

    /// Returns the start of its first attempt, or of a run or fan-out.
    pub fn started_at(&self) -> Option<Timestamp> {
        let first = self.extra().attempts.first().map(|attempt| attempt.started_at);
        first.or_else(|| self.extra().flow.as_ref()?.started_at)
    }

    /// Returns the parameters that the worker replaces by the path of a file, each with the fan-out whose gathered
    /// results the file holds.
    pub fn inputs(&self) -> impl Iterator<Item = (&str, JobId)> {
        self.extra()
            .flow
            .iter()
            .flat_map(|flow| &flow.inputs)
            .map(|(name, job)| (name.as_str(), *job))
    }

    /// Returns the size of the largest result that is stored in the job's record.
    pub fn result_bytes_max(&self, may_be_large: bool) -> usize {
        match self.step() {
            _ if may_be_large => limits::LARGE_RESULT_BYTES_MAX,
            Some(step) if step.lists_items => limits::ITEM_LIST_BYTES_MAX,
            Some(_) | None => limits::RESULT_BYTES_MAX,
        }
    }

    /// Returns the time from which it has been waiting for a worker or a limit.
    pub fn due_since(&self) -> Timestamp {
        self.released_after(self.claimable_at())
    }

    /// Returns the time from which it waited for its first start. A job that a client backdates is only due from its
    /// creation.
    pub(crate) fn first_due_at(&self) -> Timestamp {
        self.released_after(self.scheduled_at.max(self.created_at))
    }

    /// Checks whether its last attempt ended with a snooze.
    pub(crate) fn is_snoozed(&self) -> bool {
        let end = self.extra().attempts.last().and_then(|attempt| attempt.end.as_ref());
        matches!(end, Some((_, AttemptEnd::Snoozed(_))))
    }

    /// Returns when it last lost its worker.
    pub(crate) fn lost_at(&self) -> Option<Timestamp> {
        let mut ends = self.extra().attempts.iter().filter_map(|attempt| attempt.end.as_ref());
        ends.rfind(|(_, end)| end.is_loss()).map(|(at, _)| *at)
    }

    /// Returns the later of `at` and its release.
    fn released_after(&self, at: Timestamp) -> Timestamp {
        let released_at = self.extra().flow.as_ref().and_then(|flow| flow.released_at);
        at.max(released_at.unwrap_or_default())
    }

    /// Checks whether the job counts against the limits of its action.
    pub(crate) fn holds_slot(&self) -> bool {
        self.running_attempt().is_some() && !self.shares_slot()
            || self.is_started_workflow() && self.hold().is_none()
    }

    /// Checks whether the job is one of the running jobs of its action. A fan-out only shares the action of its items.
    pub(crate) fn counts_as_running(&self) -> bool {
        self.status.is_running() && self.fan_out().is_none()
    }

    pub(crate) fn is_started_workflow(&self) -> bool {
        self.workflow_run().is_some() && self.status.is_running() && self.started_at().is_some()
    }

    /// Returns the time at which a blocked job expires, an approval or wait times out, or a run reaches its deadline.
    pub(crate) fn times_out_at(&self) -> Option<Timestamp> {
        let flow = self.extra().flow.as_ref()?;
        if self.is_blocked() {
            return self.policy.expires_at;
        }
        match &flow.role {
            JobRole::Approval(own) => own.times_out_at.filter(|_| self.status == Status::Waiting),
            JobRole::Wait(own) => own.times_out_at.filter(|_| self.status == Status::Waiting),
            JobRole::WorkflowRun(run)
                if self.status == Status::Running && !run.is_past_deadline =>
            {
                let started_at = flow.started_at?;
                let deadline = self.spec.deadline.as_ref().map(Timeout::span);
                let deadline = deadline.filter(|it| *it > Span::ZERO).map(|it| started_at.plus(it));
                deadline.into_iter().chain(self.tick_expires_at()).min()
            }
            JobRole::WorkflowRun(_) | JobRole::FanOut(_) | JobRole::Process => None,
        }
    }

    pub(crate) fn flow_mut(&mut self) -> &mut Flow {
        self.extra_mut().flow.get_or_insert_default()
    }

    pub(crate) fn workflow_run_mut(&mut self) -> &mut WorkflowRun {
        let id = self.id;
        let JobRole::WorkflowRun(run) = &mut self.flow_mut().role else {
            panic!("job {id} is not a run")
        };
        run
    }

    pub(crate) fn fan_out_mut(&mut self) -> &mut FanOut {
        let id = self.id;
        let JobRole::FanOut(own) = &mut self.flow_mut().role else {
            panic!("job {id} is not a fan-out")
        };
        own
    }
}

impl Flow {
    /// Checks whether a job with these fields belongs in a queue while it waits.
    pub(crate) fn is_queued(&self) -> bool {
        !self.is_blocked && matches!(self.role, JobRole::Process | JobRole::WorkflowRun(_))
    }
}

impl WorkflowRun {
    /// Returns each step with its record.
    pub fn records(&self) -> impl Iterator<Item = (&Step, &StepRecord)> {
        self.workflow.steps().iter().zip(&self.steps)
    }

    /// Drops the result that a step has just been given, unless a later step reads it and both the run and the cluster
    /// have space for it.
    pub(crate) fn limit_results(&mut self, level: Level, step: usize, cluster_has_space: bool) {
        let is_read = self.workflow.is_result_read(step);
        let fits =
            is_read && cluster_has_space && self.result_bytes() <= Self::results_bytes_max(level);
        if let Some(record) = self.steps.get_mut(step).filter(|_| !fits) {
            (record.result, record.result_encoding) = (None, None);
            record.result_bytes *= u64::from(is_read);
        }
    }

    pub(crate) const fn results_bytes_max(level: Level) -> usize {
        if level.supports(Feature::LargeValues) {
            limits::RUN_RESULTS_BYTES_MAX
        } else {
            limits::SMALL_RUN_RESULTS_BYTES_MAX
        }
    }

    /// Returns the total size of the results that it keeps.
    pub(crate) fn result_bytes(&self) -> usize {
        let texts = self.steps.iter().flat_map(|it| it.result.iter().chain(&it.result_encoding));
        texts.map(|text| text.len()).sum()
    }
}

impl FanOut {
    /// Returns the memory of its lists, including what the items will use once they have a job.
    pub(crate) fn bytes(&self) -> usize {
        self.items.len() * size_of::<Item>() + self.pending.bytes()
    }
}

impl StepRecord {
    /// Creates the record of a blocked step.
    pub const fn new(job: JobId) -> Self {
        Self {
            state: StepState::Blocked,
            job,
            is_adopted: false,
            reason: None,
            released_at: None,
            started_at: None,
            ended_at: None,
            items: None,
            result: None,
            result_encoding: None,
            result_bytes: 0,
        }
    }

    pub(crate) fn set_result(&mut self, result: Option<&JobResult>) {
        (self.result, self.result_bytes) = match result {
            None => (None, 0),
            Some(JobResult::Inline(text)) => (Some(Arc::clone(text)), count(text.len())),
            Some(JobResult::Reference { bytes, .. }) => (None, *bytes),
        };
    }
}

impl Item {
    /// Returns the item if a resumed run need not repeat it, and otherwise an item that has not run.
    pub(crate) fn if_adoptable(&self) -> Self {
        let is_kept = matches!(self.conclusion, Some(Conclusion::Succeeded | Conclusion::Skipped));
        if is_kept && self.job.is_some() { *self } else { Self::default() }
    }
}

impl ItemCounts {
    pub(crate) const fn add(&mut self, conclusion: Conclusion) {
        match conclusion {
            Conclusion::Succeeded => self.succeeded += 1,
            Conclusion::Failed => self.failed += 1,
            Conclusion::Skipped => self.skipped += 1,
        }
    }
}

impl After {
    /// Returns the predecessors that have not finished.
    pub fn unfinished(&self) -> impl Iterator<Item = JobId> {
        self.jobs.iter().filter(|one| one.conclusion.is_none()).map(|one| one.job)
    }
}

impl AttemptEnd {
    /// Returns whether the job lost its worker or its process, and had no outcome of its own.
    pub const fn is_loss(&self) -> bool {
        matches!(self, Self::WorkerDead | Self::WorkerShutdown | Self::Interrupted)
    }
}
