//! Counts how often the run of a retried parent has asked for the same child.
//!
//! A parent may submit identical children, or the same one before and after another. History says what became of each
//! earlier one, and this number says which of them a new submission stands for.

use std::collections::BTreeMap;

use crate::record::{ChildSubmission, JobId, NumberedChild};

/// The numbers of each running parent that has any.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ChildNumbers {
    by_parent: BTreeMap<JobId, OfRun>,
    len: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct OfRun {
    numbers: BTreeMap<([u8; 16], JobId), u32>,
    /// The number of submissions of each piece of work.
    counts: BTreeMap<[u8; 16], u32>,
}

impl ChildNumbers {
    pub(crate) fn from_parts(mut all: Vec<NumberedChild>) -> Self {
        all.sort_by_key(|child| child.number);
        let mut numbers = Self::default();
        for child in all {
            numbers.number(child.parent, child.submission);
        }
        numbers
    }

    pub(crate) fn parts(&self) -> Vec<NumberedChild> {
        let all = self.by_parent.iter().flat_map(|(&parent, run)| {
            run.numbers.iter().map(move |(&(work, id), &number)| NumberedChild {
                parent,
                submission: ChildSubmission { id, work },
                number,
            })
        });
        all.collect()
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn parents(&self) -> impl Iterator<Item = JobId> {
        self.by_parent.keys().copied()
    }

    pub(crate) fn number(
        &mut self,
        parent: JobId,
        ChildSubmission { id, work }: ChildSubmission,
    ) -> u32 {
        let run = self.by_parent.entry(parent).or_default();
        *run.numbers.entry((work, id)).or_insert_with(|| {
            let count = run.counts.entry(work).or_default();
            *count += 1;
            self.len += 1;
            *count - 1
        })
    }

    /// Forgets the numbers of a run that has ended.
    pub(crate) fn forget(&mut self, parent: JobId) {
        self.len -= self.by_parent.remove(&parent).map_or(0, |run| run.numbers.len());
    }
}
