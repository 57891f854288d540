//! Job statuses and their transition table.

/// The lifecycle stage of a job. [`Status::name`] gives its name in the v0 API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Status {
    /// Unclaimed, waiting to be picked up by a worker.
    Waiting,
    /// Being run by a worker.
    Running,
    /// Completed successfully.
    Done,
    /// Completed with errors.
    Error,
    /// Cancellation was requested, and its worker is stopping it.
    CancelRequest,
    /// Canceled, not fully executed.
    Cancel,
    /// The job and its output have been removed.
    Deleted,
    /// Its worker was declared dead; other workers can claim the job.
    WorkerDead,
    /// Its worker was stopped gracefully; other workers can claim the job.
    WorkerShutdown,
    /// Its dead worker has returned and is stopping any leftover processes.
    WorkerResurrection,
}

impl Status {
    pub const ALL: [Self; 10] = [
        Self::Waiting,
        Self::Running,
        Self::Done,
        Self::Error,
        Self::CancelRequest,
        Self::Cancel,
        Self::Deleted,
        Self::WorkerDead,
        Self::WorkerShutdown,
        Self::WorkerResurrection,
    ];

    /// Checks whether a job may change from this status to `next`.
    ///
    /// Every status change is checked here. Like a waiting job, one that lost its worker can be canceled
    /// before it is claimed again.
    pub const fn may_become(self, next: Self) -> bool {
        match self {
            Self::Waiting => matches!(next, Self::Running | Self::Cancel | Self::Deleted),
            Self::Running => matches!(
                next,
                Self::Done
                    | Self::Error
                    | Self::CancelRequest
                    | Self::WorkerDead
                    | Self::WorkerShutdown
            ),
            Self::CancelRequest => matches!(
                next,
                Self::Cancel | Self::Done | Self::Error | Self::WorkerDead | Self::WorkerShutdown
            ),
            Self::WorkerDead => matches!(
                next,
                Self::Running | Self::WorkerResurrection | Self::Cancel | Self::Deleted
            ),
            Self::WorkerShutdown => {
                matches!(next, Self::Running | Self::Cancel | Self::Deleted)
            }
            Self::WorkerResurrection => matches!(next, Self::Waiting | Self::Cancel),
            Self::Done | Self::Error | Self::Cancel => matches!(next, Self::Deleted),
            Self::Deleted => false,
        }
    }

    /// Checks whether the job has a live lease and holds capacity.
    pub const fn is_running(self) -> bool {
        matches!(self, Self::Running | Self::CancelRequest)
    }

    /// Returns the name used in the v0 API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Running => "running",
            Self::Done => "done",
            Self::Error => "error",
            Self::CancelRequest => "cancel_request",
            Self::Cancel => "cancel",
            Self::Deleted => "deleted",
            Self::WorkerDead => "worker_dead",
            Self::WorkerShutdown => "worker_shutdown",
            Self::WorkerResurrection => "worker_resurrection",
        }
    }
}

impl std::fmt::Display for Status {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}
