//! The work that a change to one job causes for other jobs, and the budget of one entry for that work.

use crate::record::{JobId, limits};

/// Work on a job that an earlier change has caused. The job may have finished since.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Consequence {
    pub kind: ConsequenceKind,
    pub job: JobId,
}

/// The kinds of [`Consequence`], most urgent first. Cancellations precede reviews, so that no review releases a job that
/// is about to be canceled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConsequenceKind {
    /// Cancel the job, unless it is already ending.
    Cancel,
    /// Cancel the job and its descendants, including the steps that always run.
    CancelTree,
    /// Cancel the job's children. Of a started run, cancel only the released steps that do not always run.
    CancelChildren,
    /// Apply `CancelTree` to each child.
    CancelDescendants,
    /// Release, skip or create what a run or fan-out has waited for, or release or skip a blocked job.
    Review,
    /// Review the run when the lists of other fan-outs leave enough memory for its own.
    AwaitListMemory,
    /// Review the run or fan-out when other steps and items leave enough memory for its own.
    AwaitStepMemory,
}

impl ConsequenceKind {
    pub(crate) const CANCELLATIONS: [Self; 4] =
        [Self::Cancel, Self::CancelTree, Self::CancelChildren, Self::CancelDescendants];

    pub(crate) const MEMORY_WAITS: [Self; 2] = [Self::AwaitListMemory, Self::AwaitStepMemory];

    pub(crate) const REVIEWS: [Self; 3] =
        [Self::Review, Self::AwaitListMemory, Self::AwaitStepMemory];

    /// Returns the consequence of this kind for a job.
    pub const fn of(self, job: JobId) -> Consequence {
        Consequence { kind: self, job }
    }
}

/// The amount of work on consequences after which an entry leaves the rest to later entries. All replicas must use the
/// same budget, so only tests use another than [`Budget::DEFAULT`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget {
    /// The number of jobs that are created, released or canceled.
    pub jobs: u32,
    /// The size of the parameters, lists and results that are read or built.
    pub bytes: u64,
}

impl Budget {
    pub const DEFAULT: Self =
        Self { jobs: limits::CONSEQUENCE_JOBS_MAX, bytes: limits::CONSEQUENCE_BYTES_MAX };

    /// Returns the memory that all lists of running fan-outs may use. All released steps and items may use as much again.
    pub(crate) const fn memory_bytes(self) -> u64 {
        self.bytes.saturating_mul(limits::WORKFLOW_MEMORY_BUDGETS)
    }

    /// Returns the size up to which a list or the parameters of a step never wait for memory.
    pub(crate) const fn small_bytes(self) -> u64 {
        self.bytes / (limits::CONSEQUENCE_BYTES_MAX / limits::SMALL_STEP_BYTES)
    }
}
