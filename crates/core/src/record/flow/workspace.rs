//! The directory that the steps of a run share, and the worker that has it.

use crate::record::{Job, JobId, WorkerId};

/// The workspace of a run. A resumed run takes it over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, GetSize)]
pub struct Workspace {
    /// The worker that claimed the first step.
    pub worker: Option<WorkerId>,
    /// Whether a step has succeeded in it, so that later steps depend on its files.
    pub is_used: bool,
    /// Whether the steps of a resumed run fail if a step that ran after the failure has removed files.
    pub checks_files: bool,
}

/// The reference from a step to its workspace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct WorkspaceLink {
    /// The outermost run around the step that has a [`Workspace`].
    pub owner: JobId,
    /// The name of the directory, which is the [`Job::first_run`] of the owner.
    pub id: JobId,
    /// [`Workspace::is_used`] at the step's claim. If it is set, a missing directory means lost work.
    pub is_used: bool,
    /// A copy of [`Workspace::checks_files`].
    pub checks_files: bool,
    /// Whether the step reports a failure, and therefore gets an empty directory if the workspace is lost.
    pub is_optional: bool,
}

impl Job {
    /// Returns the workspace that a step or item runs in.
    pub fn workspace(&self) -> Option<WorkspaceLink> {
        self.step()?.context.workspace
    }
}
