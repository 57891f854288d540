//! Job placement: which workers may run a job, and which are preferred.

use std::str::FromStr;
use std::sync::Arc;

use thiserror::Error;

use crate::record::{Selector, Worker, WorkerId};

/// The placement constraints of an action or job. A worker must match both selectors, and the job's
/// preference overrides the action's.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, GetSize)]
pub struct Placement {
    /// The `where` condition on worker labels.
    pub selector: Option<Selector>,
    /// The strategy for choosing among eligible workers.
    pub prefer: Option<Prefer>,
    /// The only worker that may run the job. Set for `everywhere` jobs and their retries.
    pub worker: Option<WorkerId>,
}

impl Placement {
    /// Builds a placement from user settings, or returns `None` if neither is set.
    pub fn of(selector: Option<Selector>, prefer: Option<Prefer>) -> Option<Arc<Self>> {
        let is_set = selector.is_some() || prefer.is_some();
        is_set.then(|| Arc::new(Self { selector, prefer, worker: None }))
    }

    /// Returns the placement without its pinned worker, or `None` if nothing else is set.
    pub(crate) fn unpinned(&self) -> Option<Arc<Self>> {
        Self::of(self.selector.clone(), self.prefer)
    }

    /// Checks whether this worker may run the job.
    pub fn allows(&self, worker: &Worker) -> bool {
        self.worker.is_none_or(|id| id == worker.id)
            && self.selector.as_ref().is_none_or(|selector| selector.selects(worker))
    }

    /// Checks whether it is pinned to a worker, or requires one value of the `host` label.
    pub(crate) fn is_for_one_host(&self) -> bool {
        self.worker.is_some() || self.selector.as_ref().is_some_and(|it| it.fixes("host"))
    }

    /// Returns the size of the user-supplied text.
    pub(crate) fn bytes(&self) -> usize {
        self.selector.as_ref().map_or(0, |selector| selector.text().len())
    }
}

named_enum! {
    /// A strategy for choosing among eligible workers. It applies for [`crate::limits::RESERVATION_TIME`] after a job
    /// is due.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, GetSize)]
    pub enum Prefer {
        /// Prefer the worker with the fewest runs.
        Spread = "spread",
        /// Prefer the worker with the most runs.
        Pack = "pack",
        /// Prefer the worker that last ran the action.
        Same = "same",
    }
}

impl FromStr for Prefer {
    type Err = ParsePreferError;

    fn from_str(text: &str) -> Result<Self, ParsePreferError> {
        Self::named(text).ok_or(ParsePreferError)
    }
}

/// An error from parsing a [`Prefer`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("expected \"spread\", \"pack\" or \"same\"")]
pub struct ParsePreferError;
