//! Purges the log up to the last checkpoint. It retains enough entries for lagging followers, but bounds
//! their total size however large they are.

use std::collections::{BTreeMap, VecDeque};

use stint_failpoint::failpoint;

use crate::config::Keep;
use crate::inner::Inner;
use crate::limits::{BYTES_KEPT_STEPS, PURGE_ENTRIES_MAX};
use crate::snapshot::held::Now;

/// Decides when and where to purge. openraft's own policy would count only entries, not bytes.
pub(crate) struct Purge {
    keep: Keep,
    cut: Cut,
}

/// The log indexes from the Raft metrics.
struct Marks {
    checkpoint: u64,
    purged: u64,
    last: u64,
    /// The matched index of each follower.
    matched: BTreeMap<u64, u64>,
}

impl Marks {
    fn of(inner: &Inner) -> Self {
        let metrics = inner.metrics();
        let matched = metrics.replication.iter().flatten();
        let matched = matched.filter_map(|(id, last)| Some((*id, last.as_ref()?.index)));
        Self {
            checkpoint: metrics.snapshot.as_ref().map_or(0, |id| id.index),
            purged: metrics.purged.as_ref().map_or(0, |id| id.index),
            last: metrics.last_log_index.unwrap_or(0),
            matched: matched.collect(),
        }
    }
}

impl Purge {
    pub(crate) fn new(keep: Keep) -> Self {
        Self { keep, cut: Cut::new(keep.bytes) }
    }

    /// Asks Raft to purge the entries that a checkpoint covers and that no follower should need.
    pub(crate) async fn look(&mut self, inner: &Inner) {
        let applied = inner.applied.read().applied.as_ref().map_or(0, |id| id.index);
        self.cut.note(applied, inner.applied.bytes());
        let marks = Marks::of(inner);
        // Tests force a purge with this failpoint instead of writing enough data.
        let is_wanted = failpoint!("consensus::upkeep::purge").is_err();
        let place = if is_wanted { applied } else { self.place(&marks, inner.applied.bytes()) };
        let held = self.held(inner, &marks).unwrap_or(u64::MAX);
        let upto = place.min(marks.checkpoint).min(held);
        if upto > marks.purged
            && let Err(error) = inner.raft.trigger().purge_log(upto).await
        {
            tracing::debug!(%error, "cannot purge the log: Raft has stopped");
        }
    }

    /// Returns the last index that the count and size limits allow to purge.
    fn place(&mut self, marks: &Marks, bytes: u64) -> u64 {
        let by_count = marks.checkpoint.saturating_sub(self.keep.entries);
        // Purge in large steps, but no larger than the retained count.
        let step = self.keep.entries.clamp(1, PURGE_ENTRIES_MAX);
        let by_count = Some(by_count).filter(|place| *place >= marks.purged + step);
        by_count.max(self.cut.place(bytes)).unwrap_or(0)
    }

    /// Returns the index after which entries are held for followers that receive a snapshot.
    fn held(&self, inner: &Inner, marks: &Marks) -> Option<u64> {
        let now = Now {
            matched: &marks.matched,
            near: marks.last.saturating_sub(self.keep.entries),
            bytes: inner.applied.bytes(),
            free_bytes: inner.applied.store().free_bytes().unwrap_or(0),
        };
        inner.peers.held.look(&now)
    }
}

/// Finds the purge index that retains about `keep` bytes of entries.
struct Cut {
    keep: u64,
    /// Sampled pairs of an index and the bytes applied up to it, oldest first.
    places: VecDeque<(u64, u64)>,
}

impl Cut {
    fn new(keep: u64) -> Self {
        Self { keep, places: VecDeque::new() }
    }

    /// Records the number of bytes applied up to `index`.
    fn note(&mut self, index: u64, bytes: u64) {
        let step = self.keep / BYTES_KEPT_STEPS;
        if self.places.back().is_none_or(|(_, last)| bytes - last >= step.max(1)) {
            self.places.push_back((index, bytes));
        }
    }

    /// Returns the newest sampled index with enough bytes after it, and drops older samples.
    fn place(&mut self, bytes: u64) -> Option<u64> {
        let enough = |at: &(u64, u64)| bytes - at.1 >= self.keep;
        while self.places.get(1).is_some_and(enough) {
            self.places.pop_front();
        }
        self.places.front().filter(|at| enough(at)).map(|at| at.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn purging_retains_enough_bytes_with_few_samples() {
        let mut cut = Cut::new(6_400);
        for index in 0..100_000 {
            let bytes = index * 10;
            cut.note(index, bytes);
            match cut.place(bytes) {
                Some(place) => {
                    let stays = (index - place) * 10;
                    assert!((6_400..6_700).contains(&stays), "{stays} bytes stay at {index}");
                }
                None => assert!(bytes < 6_400, "no purge index at {index}"),
            }
            assert!(cut.places.len() <= 70, "{} samples", cut.places.len());
        }
    }
}
