//! Remembers the ids of recently finished jobs, to detect a submission that is proposed twice. A run that was resumed
//! or retried has a second id here: see `change/workflow/resume.rs`.

use std::collections::{BTreeSet, VecDeque};

use crate::record::limits::RECENTLY_ENDED_MAX;
use crate::record::{JobId, Timestamp};

const LOW_HALF: u128 = (1 << 64) - 1;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Recent {
    /// The ids, oldest first, each with the sequence number of the command that ended the job.
    ended: VecDeque<(u64, JobId)>,
    ids: BTreeSet<JobId>,
    /// The sequence number of the newest entry that was dropped.
    floor: u64,
}

impl Recent {
    pub(crate) fn from_parts(floor: u64, ended: Vec<(u64, JobId)>) -> Self {
        let ids = ended.iter().map(|(_, id)| *id).collect();
        Self { ended: ended.into(), ids, floor }
    }

    pub(crate) fn push(&mut self, sequence: u64, id: JobId) {
        self.ended.push_back((sequence, id));
        self.ids.insert(id);
        while self.ended.len() > RECENTLY_ENDED_MAX {
            if let Some((sequence, id)) = self.ended.pop_front() {
                self.ids.remove(&id);
                self.floor = sequence;
            }
        }
    }

    pub(crate) fn contains(&self, id: JobId) -> bool {
        self.ids.contains(&id)
    }

    /// Remembers that the job `into` has taken the values of the submission `id`.
    pub(crate) fn push_merge(&mut self, sequence: u64, id: JobId, into: JobId) {
        let into = u128::from_be_bytes(into.to_bytes());
        for (tag, half) in merge_tags(id).into_iter().zip([into >> 64, into & LOW_HALF]) {
            let entry = from_bits(tag | half);
            if !self.contains(entry) {
                self.push(sequence, entry);
            }
        }
    }

    /// Returns the job that has taken the values of the submission `id`.
    pub(crate) fn merged_into(&self, id: JobId) -> Option<JobId> {
        let [high, low] = merge_tags(id).map(|tag| {
            let entry = self.ids.range(from_bits(tag)..=from_bits(tag | LOW_HALF)).next()?;
            Some(u128::from_be_bytes(entry.to_bytes()) & LOW_HALF)
        });
        Some(from_bits((high? << 64) | low?))
    }

    /// Checks whether every job that finished since command `id_sequence` is still remembered.
    pub(crate) fn remembers_since(&self, id_sequence: u64) -> bool {
        id_sequence >= self.floor
    }

    pub(crate) const fn floor(&self) -> u64 {
        self.floor
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, JobId)> {
        self.ended.iter().copied()
    }
}

/// A merge takes two entries. Each has a hash of the submission's id in its high half, and one half of the job's id.
fn merge_tags(id: JobId) -> [u128; 2] {
    ["merged", "merged into"]
        .map(|why| u128::from_be_bytes(id.derive(Timestamp::ZERO, why).to_bytes()) << 64)
}

const fn from_bits(bits: u128) -> JobId {
    JobId::from_bytes(bits.to_be_bytes())
}
