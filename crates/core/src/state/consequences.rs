//! The queue of consequences, and the current entry's use of its budget.
//!
//! A handler's consequences are processed in order and before any older ones, as if the handler had called them. The
//! entries of [`crate::OldRule::NoBudget`] depend on that order.

use std::collections::BTreeSet;

use crate::record::bounds::count;
use crate::record::{Budget, Consequence, ConsequenceKind, JobId, limits};
use crate::state::State;
use crate::state::reserve::MemoryWaiters;

/// The memory of the parameters of one entry's notifications: about 10,000 ordinary ones. The rest are summarized.
const NOTIFICATION_BYTES_PER_ENTRY_MAX: u64 = 16 << 20;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Consequences {
    /// The consequences that the current handler has queued, in order.
    new: Vec<Consequence>,
    /// The consequences of earlier handlers of this command, the next one last.
    stack: Vec<Consequence>,
    /// The consequences that wait for the end of the command, or for a later entry. Only these are in a checkpoint.
    pub(super) pending: BTreeSet<Consequence>,
    pub(super) memory_waiters: MemoryWaiters,
}

impl Consequences {
    /// Queues a consequence that follows the current handler at once, if the budget allows.
    pub(crate) fn push(&mut self, consequence: Consequence) {
        self.new.push(consequence);
    }

    /// Checks whether the current handler has called [`Self::push`].
    pub(crate) const fn has_new(&self) -> bool {
        !self.new.is_empty()
    }

    /// Queues a consequence that waits for the end of the command. Duplicates are merged.
    pub(crate) fn defer(&mut self, consequence: Consequence) {
        self.pending.insert(consequence);
    }

    /// Removes the next consequence that was pushed.
    pub(crate) fn pop_pushed(&mut self) -> Option<Consequence> {
        self.stack.extend(self.new.drain(..).rev());
        self.stack.pop()
    }

    /// Removes the most urgent deferred consequence that does not wait for memory.
    pub(crate) fn pop_deferred(&mut self) -> Option<Consequence> {
        self.has(ConsequenceKind::Review).then(|| self.pending.pop_first()).flatten()
    }

    /// Checks whether a deferred consequence is at least as urgent as `kind`.
    pub(crate) fn has(&self, kind: ConsequenceKind) -> bool {
        self.pending.first().is_some_and(|first| first.kind <= kind)
    }

    pub(super) fn has_any(&self, kinds: &[ConsequenceKind], job: JobId) -> bool {
        kinds.iter().any(|kind| self.pending.contains(&kind.of(job)))
    }

    /// Returns the first job with a deferred consequence of this kind.
    pub(crate) fn first(&self, kind: ConsequenceKind) -> Option<JobId> {
        let first = self.pending.range(kind.of(JobId::from_bytes([0; 16]))..).next()?;
        (first.kind == kind).then_some(first.job)
    }

    /// Queues a review of the job if it waits for memory.
    pub(crate) fn wake(&mut self, job: JobId) {
        self.memory_waiters.remove(job);
        for kind in ConsequenceKind::MEMORY_WAITS {
            if self.pending.remove(&kind.of(job)) {
                self.defer(ConsequenceKind::Review.of(job));
            }
        }
    }

    /// Drops the deferred consequences of a finished job. If the job was about to be canceled, its retry is.
    pub(super) fn remove(&mut self, job: JobId, retry: Option<JobId>) {
        if self.pending.is_empty() {
            return;
        }
        self.memory_waiters.remove(job);
        for kind in ConsequenceKind::CANCELLATIONS.into_iter().chain(ConsequenceKind::REVIEWS) {
            if self.pending.remove(&kind.of(job)) && kind <= ConsequenceKind::CancelTree {
                self.pending.extend(retry.map(|retry| kind.of(retry)));
            }
        }
    }
}

/// The work that the current entry has done on consequences. It has its default value between entries.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Meter {
    /// `None` under [`crate::OldRule::NoBudget`].
    budget: Option<Budget>,
    jobs: u64,
    bytes: u64,
    /// The count for [`limits::RELEASES_PER_ENTRY_MAX`].
    pub(crate) releases: usize,
    /// The count for [`NOTIFICATION_BYTES_PER_ENTRY_MAX`].
    pub(crate) notification_bytes: u64,
}

impl Meter {
    pub(crate) fn new(budget: Option<Budget>) -> Self {
        Self { budget, ..Self::default() }
    }

    pub(crate) fn charge(&mut self, jobs: usize, bytes: u64) {
        (self.jobs, self.bytes) = (self.jobs + count(jobs), self.bytes + bytes);
    }

    /// Checks whether the remaining work is left to later entries. Any budget allows some progress.
    pub(crate) fn is_used_up(&self) -> bool {
        self.budget.is_some_and(|budget| {
            self.jobs >= budget.jobs.max(1).into() || self.bytes >= budget.bytes.max(1)
        })
    }

    /// Checks the limit that applies to an entry without a budget.
    pub(crate) const fn may_release(&self) -> bool {
        self.budget.is_some() || self.releases < limits::RELEASES_PER_ENTRY_MAX
    }

    /// Checks whether the entry may create another notification instead of counting it for a summary.
    pub(crate) const fn may_notify(&self) -> bool {
        self.budget.is_none() || self.notification_bytes < NOTIFICATION_BYTES_PER_ENTRY_MAX
    }

    /// Lowers a limit on the due timers of one kind to the budget.
    pub(crate) fn timers_max(&self, limit: usize) -> usize {
        let jobs = self.budget.and_then(|budget| usize::try_from(budget.jobs).ok());
        jobs.map_or(limit, |jobs| jobs.clamp(1, limit))
    }

    /// Checks whether workflows that hold `held` bytes may take more.
    pub(crate) fn has_memory(&self, held: u64) -> bool {
        self.budget.is_none_or(|budget| held <= budget.memory_bytes())
    }

    /// Checks whether a list, parameters or a result of this size are exempt from the limits on memory.
    pub(crate) fn is_small(&self, bytes: u64) -> bool {
        self.budget.is_none_or(|budget| bytes <= budget.small_bytes())
    }
}

impl State {
    /// Adds the consequences of a checkpoint whose jobs have been added.
    pub(super) fn restore_consequences(&mut self, all: Vec<Consequence>) {
        for consequence in all {
            self.consequences.defer(consequence);
            if ConsequenceKind::MEMORY_WAITS.contains(&consequence.kind) {
                self.await_memory(consequence);
            }
        }
    }

    /// Checks whether earlier entries have left consequences that the next entry continues with.
    pub fn has_pending_work(&self) -> bool {
        self.consequences.has(ConsequenceKind::Review)
    }

    /// Defers the consequences that were pushed for jobs that are still live.
    pub(crate) fn defer_pushed(&mut self) {
        while let Some(next) = self.consequences.pop_pushed() {
            if self.jobs.contains_key(&next.job) {
                self.consequences.defer(next);
            }
        }
    }

    /// Checks whether a cancellation that an earlier entry has left may reach this job.
    pub(crate) fn may_be_canceled(&self, id: JobId) -> bool {
        let mut family = self.ancestors(id).map(|job| job.id).chain([id]);
        self.consequences.has(ConsequenceKind::CancelDescendants)
            && family.any(|id| self.consequences.has_any(&ConsequenceKind::CANCELLATIONS, id))
    }
}
