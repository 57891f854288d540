//! Where a job runs: which workers may have it, and which of them should.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use thiserror::Error;

use crate::record::{Selector, Worker, WorkerId};

/// What an action or a job says of where it runs. A worker has to meet both selectors; the job's
/// preference wins over its action's.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Placement {
    /// `where`: the labels that a worker needs.
    pub selector: Option<Selector>,
    /// Which of the workers that could take the job gets it.
    pub prefer: Option<Prefer>,
    /// The only worker that may run it: for the jobs of `everywhere`, and their retries.
    pub worker: Option<WorkerId>,
}

impl Placement {
    /// What a user can write; `None` if that is nothing.
    pub fn of(selector: Option<Selector>, prefer: Option<Prefer>) -> Option<Arc<Self>> {
        let is_said = selector.is_some() || prefer.is_some();
        is_said.then(|| Arc::new(Self { selector, prefer, worker: None }))
    }

    /// Whether this worker may have the job.
    pub fn allows(&self, worker: &Worker) -> bool {
        self.worker.is_none_or(|id| id == worker.id)
            && self.selector.as_ref().is_none_or(|selector| selector.selects(worker))
    }

    /// Checks whether it is pinned to a worker, or requires one value of the `host` label.
    pub(crate) fn is_for_one_host(&self) -> bool {
        self.worker.is_some() || self.selector.as_ref().is_some_and(|it| it.fixes("host"))
    }

    /// Bytes that a user has written in it.
    pub(crate) fn bytes(&self) -> usize {
        self.selector.as_ref().map_or(0, |selector| selector.text().len())
    }
}

/// Decides between workers that could take a job, for [`crate::limits::PATIENCE`] after it is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Prefer {
    /// The one with the fewest runs.
    Spread,
    /// The one with the most runs.
    Pack,
    /// The one that last ran the action.
    Same,
}

impl Prefer {
    /// All there are.
    pub const ALL: [Self; 3] = [Self::Spread, Self::Pack, Self::Same];

    /// Its name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Spread => "spread",
            Self::Pack => "pack",
            Self::Same => "same",
        }
    }
}

impl fmt::Display for Prefer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Prefer {
    type Err = ParsePreferError;

    fn from_str(text: &str) -> Result<Self, ParsePreferError> {
        Self::ALL.into_iter().find(|prefer| prefer.name() == text).ok_or(ParsePreferError)
    }
}

/// A text names no preference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("expected \"spread\", \"pack\" or \"same\"")]
pub struct ParsePreferError;
