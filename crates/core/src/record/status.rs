//! Job statuses and their transition table.

named_enum! {
    /// The lifecycle stage of a job. [`Status::name`] gives its name in the v0 API.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, GetSize)]
    pub enum Status {
        /// Unclaimed, waiting to be picked up by a worker.
        Waiting = "waiting",
        /// Being run by a worker.
        Running = "running",
        /// Completed successfully.
        Done = "done",
        /// Completed with errors.
        Error = "error",
        /// Cancellation was requested, and its worker is stopping it.
        CancelRequest = "cancel_request",
        /// Canceled, not fully executed.
        Cancel = "cancel",
        /// The job and its output have been removed.
        Deleted = "deleted",
        /// Its worker was declared dead; other workers can claim the job.
        WorkerDead = "worker_dead",
        /// Its worker was stopped gracefully; other workers can claim the job.
        WorkerShutdown = "worker_shutdown",
        /// Its dead worker has returned and is stopping any leftover processes.
        WorkerResurrection = "worker_resurrection",
    }
}

impl Status {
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
                    | Self::Waiting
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
}
