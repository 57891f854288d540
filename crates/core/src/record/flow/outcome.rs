//! The ways in which a step or a dependent job ends, and their meaning for the jobs after it.

use crate::record::{After, Detail, Job, JobId, Level, OldRule, Status, StepRecord, When};

/// The outcome of a finished job, as its dependants see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub enum Conclusion {
    Succeeded,
    /// It failed or was canceled, or it did not run because of an earlier failure.
    Failed,
    /// It skipped itself, or was not needed.
    Skipped,
}

named_enum! {
    /// The stage of a step.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
    pub enum StepState {
        /// It waits for its predecessors.
        Blocked = "blocked",
        /// It waits for a worker, a limit, a retry or a person.
        Waiting = "waiting",
        Running = "running",
        Succeeded = "succeeded",
        Failed = "failed",
        /// It was canceled or deleted.
        Canceled = "canceled",
        /// It did not run or it skipped itself, for the reason in [`StepRecord::reason`].
        Skipped = "skipped",
    }
}

/// The reason why a job ended, where its status and attempts do not say.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct EndReason {
    pub kind: EndKind,
    /// A description for people, such as `step "load" failed: exit code 3`.
    pub detail: Detail,
}

named_enum! {
    /// The kind of an [`EndReason`].
    #[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
    pub enum EndKind {
        /// It did not run, because a predecessor failed.
        UpstreamFailed = "upstream_failed",
        /// It did not run, because a predecessor was skipped.
        UpstreamSkipped = "upstream_skipped",
        /// It runs only after a failure, and there was none.
        NothingFailed = "nothing_failed",
        /// It did not run, because its run was canceled or reached its deadline.
        RunCanceled = "run_canceled",
        /// Its process exited with one of the step's `skip_exit_codes`.
        Skipped = "skipped",
        /// Its parameters or its list of items could not be built.
        BadInput = "bad_input",
        /// A person rejected the approval.
        Rejected = "rejected",
        ApprovalTimeout = "approval_timeout",
        /// The run reached its deadline.
        Deadline = "deadline",
        /// A step of the run, or an item of the fan-out, failed.
        StepFailed = "step_failed",
        /// The step did not succeed, but the operator who resumed its run has marked it as done. No job has this reason.
        MarkedDone = "marked_done",
        /// The action that a `wait_for` step names did not succeed in time.
        WaitTimeout = "wait_timeout",
        /// A later submission of its unique key has created a job in its place.
        Replaced = "replaced",
    }
}

/// The failure that a run or fan-out reports.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct StepFailure {
    /// The path of the step, such as `load`, `inner/load` or `export[17]`.
    pub step: String,
    /// The job that has the output of the failure.
    pub job: JobId,
    pub detail: Detail,
    pub exit_code: Option<i32>,
}

impl When {
    /// Checks whether a job with this condition runs after a failure.
    pub(crate) const fn handles_failure(self) -> bool {
        matches!(self, Self::Failure | Self::Always)
    }

    /// Judges the conclusions of all predecessors. Returns the reason for not running, if there is one.
    pub(crate) fn obstacle(self, conclusions: &[Conclusion]) -> Option<EndKind> {
        let has_failed = conclusions.contains(&Conclusion::Failed);
        match self {
            Self::Success | Self::NoneFailed if has_failed => Some(EndKind::UpstreamFailed),
            Self::Success => {
                conclusions.contains(&Conclusion::Skipped).then_some(EndKind::UpstreamSkipped)
            }
            Self::Failure => (!has_failed).then_some(EndKind::NothingFailed),
            Self::Always | Self::NoneFailed => None,
        }
    }
}

impl Job {
    /// Returns the outcome of a finished job.
    pub fn conclusion(&self) -> Conclusion {
        match self.end_reason() {
            _ if self.status == Status::Done => Conclusion::Succeeded,
            Some(reason) if reason.kind.is_harmless() => Conclusion::Skipped,
            Some(_) | None => Conclusion::Failed,
        }
    }

    /// Checks whether the job's end is a failure of its action or schedule. That includes an expiry after a failed,
    /// snoozed or lost attempt, because that attempt was not final and was never reported.
    pub(crate) fn counts_as_failure(&self, level: Level) -> bool {
        self.has_failed_permanently()
            || self.extra().is_expired && self.retry_from != self.id
            || self.has_expired_after_attempt(level)
    }

    pub(crate) fn has_expired_after_attempt(&self, level: Level) -> bool {
        !level.replays(OldRule::NoWaitAlarms)
            && self.extra().is_expired
            && self.extra().attempt_count > 0
    }

    /// Returns the state of a finished step.
    pub(crate) fn final_step_state(&self) -> StepState {
        let is_canceled = matches!(self.status, Status::Cancel | Status::Deleted);
        match self.end_reason() {
            _ if self.status == Status::Done => StepState::Succeeded,
            Some(reason) if reason.kind.is_skip() => StepState::Skipped,
            _ if is_canceled && !self.extra().is_expired => StepState::Canceled,
            Some(_) | None => StepState::Failed,
        }
    }
}

impl StepRecord {
    /// Returns the outcome of the step, or `None` if it has not finished.
    pub fn conclusion(&self) -> Option<Conclusion> {
        match self.state {
            StepState::Blocked | StepState::Waiting | StepState::Running => None,
            StepState::Succeeded => Some(Conclusion::Succeeded),
            StepState::Skipped if self.reason.is_some_and(EndKind::is_harmless) => {
                Some(Conclusion::Skipped)
            }
            StepState::Failed | StepState::Canceled | StepState::Skipped => {
                Some(Conclusion::Failed)
            }
        }
    }
}

impl StepState {
    pub const fn is_final(self) -> bool {
        !matches!(self, Self::Blocked | Self::Waiting | Self::Running)
    }

    /// Checks whether the step itself failed, which `may_fail` can excuse.
    pub const fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::Canceled)
    }
}

impl EndKind {
    /// Checks whether the job was skipped, and nothing failed to cause that.
    pub const fn is_harmless(self) -> bool {
        matches!(self, Self::UpstreamSkipped | Self::NothingFailed | Self::Skipped | Self::Replaced)
    }

    /// Checks whether the job was skipped, for whatever reason.
    pub const fn is_skip(self) -> bool {
        self.is_harmless() || matches!(self, Self::UpstreamFailed | Self::RunCanceled)
    }
}

impl After {
    /// Returns the predecessors whose failure keeps the job from running.
    pub fn failures(&self) -> impl Iterator<Item = JobId> {
        let failed = self.jobs.iter().filter(|one| one.conclusion == Some(Conclusion::Failed));
        failed.filter(|_| !self.when.handles_failure()).map(|one| one.job)
    }
}
