//! Purges the log up to the last checkpoint. It retains enough entries for lagging followers, but bounds
//! their total size however large they are.

use std::collections::{BTreeMap, VecDeque};

use stint_failpoint::failpoint;

use crate::config::LogRetention;
use crate::limits::{BYTES_KEPT_STEPS, PURGE_ENTRIES_MAX};
use crate::raft::node::Node;
use crate::snapshot::retention::Progress;

/// Decides when and where to purge. openraft's own policy would count only entries, not bytes.
pub(crate) struct Purge {
    retention: LogRetention,
    size_limit: SizeLimit,
}

/// The log indexes from the Raft metrics.
struct Indexes {
    checkpoint: u64,
    purged: u64,
    last: u64,
    /// The matched index of each follower.
    matched: BTreeMap<u64, u64>,
}

impl Indexes {
    fn of(node: &Node) -> Self {
        let metrics = node.metrics();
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
    pub(crate) fn new(retention: LogRetention) -> Self {
        Self { retention, size_limit: SizeLimit::new(retention.bytes) }
    }

    /// Asks Raft to purge the entries that a checkpoint covers and that no follower should need.
    pub(crate) async fn run_once(&mut self, node: &Node) {
        let applied = node.applied.read().applied.as_ref().map_or(0, |id| id.index);
        self.size_limit.record(applied, node.applied.bytes());
        let indexes = Indexes::of(node);
        // Tests force a purge with this failpoint instead of writing enough data.
        let is_wanted = failpoint!("consensus::upkeep::purge").is_err();
        let point =
            if is_wanted { applied } else { self.purge_point(&indexes, node.applied.bytes()) };
        let needed = self.needed_by_followers(node, &indexes).unwrap_or(u64::MAX);
        let upto = point.min(indexes.checkpoint).min(needed);
        if upto > indexes.purged
            && let Err(error) = node.raft.trigger().purge_log(upto).await
        {
            tracing::debug!(%error, "cannot purge the log: Raft has stopped");
        }
    }

    /// Returns the last index that the count and size limits allow to purge.
    fn purge_point(&mut self, indexes: &Indexes, bytes: u64) -> u64 {
        let by_count = indexes.checkpoint.saturating_sub(self.retention.entries);
        // Purge in large steps, but no larger than the retained count.
        let step = self.retention.entries.clamp(1, PURGE_ENTRIES_MAX);
        let by_count = Some(by_count).filter(|point| *point >= indexes.purged + step);
        by_count.max(self.size_limit.purge_point(bytes)).unwrap_or(0)
    }

    /// Returns the index after which entries are held for followers that receive a snapshot.
    fn needed_by_followers(&self, node: &Node, indexes: &Indexes) -> Option<u64> {
        let now = Progress {
            matched: &indexes.matched,
            near: indexes.last.saturating_sub(self.retention.entries),
            bytes: node.applied.bytes(),
            free_bytes: node.applied.store().free_bytes().unwrap_or(0),
        };
        node.peers.retention.oldest_needed(&now)
    }
}

/// Finds the purge index that retains about `retention` bytes of entries.
struct SizeLimit {
    retention: u64,
    /// Sampled pairs of an index and the bytes applied up to it, oldest first.
    samples: VecDeque<(u64, u64)>,
}

impl SizeLimit {
    fn new(retention: u64) -> Self {
        Self { retention, samples: VecDeque::new() }
    }

    /// Records the number of bytes applied up to `index`.
    fn record(&mut self, index: u64, bytes: u64) {
        let step = self.retention / BYTES_KEPT_STEPS;
        if self.samples.back().is_none_or(|(_, last)| bytes - last >= step.max(1)) {
            self.samples.push_back((index, bytes));
        }
    }

    /// Returns the newest sampled index with enough bytes after it, and drops older samples.
    fn purge_point(&mut self, bytes: u64) -> Option<u64> {
        let enough = |at: &(u64, u64)| bytes - at.1 >= self.retention;
        while self.samples.get(1).is_some_and(enough) {
            self.samples.pop_front();
        }
        self.samples.front().filter(|at| enough(at)).map(|at| at.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn purging_retains_enough_bytes_with_few_samples() {
        let mut size_limit = SizeLimit::new(6_400);
        for index in 0..100_000 {
            let bytes = index * 10;
            size_limit.record(index, bytes);
            match size_limit.purge_point(bytes) {
                Some(point) => {
                    let retained = (index - point) * 10;
                    assert!((6_400..6_700).contains(&retained), "{retained} bytes stay at {index}");
                }
                None => assert!(bytes < 6_400, "no purge index at {index}"),
            }
            assert!(size_limit.samples.len() <= 70, "{} samples", size_limit.samples.len());
        }
    }
}
