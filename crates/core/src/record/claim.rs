//! The jobs that a claim asks for.

use std::collections::BTreeMap;

use crate::record::{Command, Epoch, Exemption, Refusal, Reply, WorkerId, limits};

/// The jobs that a claim asks for, besides notifications.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimScope {
    /// Any jobs that the worker can run.
    Any {
        /// The most slots to fill, capped at [`crate::limits::CLAIM_MAX`].
        max: u32,
        /// The actions whose jobs are short, each with the longest series to put into one slot.
        lengths: BTreeMap<String, u32>,
    },
    /// Only the jobs that a busy worker does not hold back.
    Exempt(Exemption),
}

impl ClaimScope {
    /// Creates the scope of up to `max` jobs, without asking for series.
    pub const fn up_to(max: u32) -> Self {
        Self::Any { max, lengths: BTreeMap::new() }
    }

    /// Returns the most slots to fill.
    pub(crate) fn max(&self) -> usize {
        let (Self::Any { max, .. } | Self::Exempt(Exemption { max, .. })) = *self;
        usize::try_from(max.min(limits::CLAIM_MAX)).unwrap_or(usize::MAX)
    }

    /// Returns the scope for up to `left` jobs, after `started` have started.
    pub(crate) fn rest(&self, left: usize, started: usize) -> Self {
        let [max, started] = [left, started].map(|it| u32::try_from(it).unwrap_or(u32::MAX));
        match self {
            Self::Any { .. } => Self::up_to(max),
            Self::Exempt(all) => Self::Exempt(Exemption {
                max,
                first_runs_max: all.first_runs_max.saturating_sub(started),
            }),
        }
    }

    /// Returns the length of the series that it asks for, by action.
    pub const fn lengths(&self) -> &BTreeMap<String, u32> {
        match self {
            Self::Any { lengths, .. } => lengths,
            Self::Exempt(_) => const { &BTreeMap::new() },
        }
    }
}

impl Command {
    /// Creates a claim for up to `max` jobs.
    pub const fn claim(worker: WorkerId, epoch: Epoch, max: u32) -> Self {
        Self::Claim { worker, epoch, scope: ClaimScope::up_to(max) }
    }

    /// Removes and returns the claim that follows a worker's results.
    pub fn take_claim(&mut self) -> Option<Self> {
        let Self::Finish { worker, epoch, claim, .. } = self else { return None };
        Some(Self::Claim { worker: *worker, epoch: *epoch, scope: claim.take()? })
    }
}

impl Reply {
    /// Adds the answer for the claim that has followed a worker's results.
    #[must_use]
    pub fn with_claim(mut self, answer: &Result<Self, Refusal>) -> Self {
        if let (Self::Finished { claimed, .. }, Ok(Self::Claimed { count })) = (&mut self, answer) {
            *claimed = *count;
        }
        self
    }
}
