//! The parent and child links of a job.

use crate::record::{JobId, LeaseId, Status};

/// The parent of a new job, which must be running under this lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parent {
    /// The job whose process submits the child.
    pub job: JobId,
    pub lease: LeaseId,
}

/// A child that a retried parent asks for, and that an earlier try has asked for too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChildSubmission {
    /// The id that its job would get. A repeated request has the same one.
    pub id: JobId,
    /// A hash of its action and parameters.
    pub work: [u8; 16],
}

/// The position of a submission among those of one run for the same work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NumberedChild {
    pub parent: JobId,
    pub submission: ChildSubmission,
    pub number: u32,
}

/// The child counts of a job, over all its attempts. A child's retry replaces the child and is not counted
/// again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, GetSize)]
pub struct Children {
    /// The number of children submitted.
    pub total: u32,
    /// The number of unfinished children.
    pub left: u32,
    /// The number of children that finished with a status other than `done`.
    pub failed: u32,
}

/// The pending outcome of a job that is waiting for its children.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub enum Ending {
    /// The process exited with 0. The job becomes `done` if all its children do, and `error` otherwise.
    Success,
    /// The job failed. It becomes `error` and may be retried.
    Failure,
    /// The job gets this status: it was canceled, deleted, or abandoned after losing its worker.
    Final(Status),
}
