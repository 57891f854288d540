//! Selects the history records that a retention policy removes, oldest first and in batches.

use stint_core::{JobId, Retention, Timestamp};
use stint_storage::{Oldest, StateStore};

use crate::error::Error;
use crate::replica::Replica;
use crate::requests::read::decoded;

/// A batch of jobs to remove from history.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CompactionBatch {
    /// The job IDs, including those of tombstones.
    pub ids: Vec<JobId>,
    /// The number of tombstones among them.
    pub tombstones: u64,
    /// The total number of their output lines.
    pub lines: u64,
    /// The total size of their records.
    pub bytes: u64,
}

impl Replica {
    /// Returns up to `limit` jobs that the policy removes, oldest first. Reads local data, which may be
    /// stale. The cost is proportional to the result.
    pub async fn outdated(&self, by: Retention, limit: usize) -> Result<CompactionBatch, Error> {
        let requests = self.requests();
        requests.node.flush_history().await?;
        let now = requests.node.applied.read().state.now();
        let state = requests.node.applied.store().state.clone();
        let found = requests.node.blocking(move || {
            let mut ids = select(&state.oldest(limit)?, &by, now);
            let jobs = ids.len();
            ids.extend(select(&state.oldest_tombstones(limit - jobs)?, &by, now));
            let records = records(&state, &ids)?;
            Ok((ids, jobs, records))
        });
        let (ids, jobs, records) = found.await?;
        let count = |n: usize| u64::try_from(n).unwrap_or(u64::MAX);
        let mut outdated = CompactionBatch {
            tombstones: count(ids.len() - jobs),
            ids: ids.into_iter().map(JobId::from_bytes).collect(),
            ..CompactionBatch::default()
        };
        for (bytes, lines) in records {
            outdated.bytes += count(bytes);
            outdated.lines += lines?;
        }
        Ok(outdated)
    }
}

/// Returns the oldest jobs that exceed the count or age limit.
fn select(oldest: &Oldest, by: &Retention, now: Timestamp) -> Vec<[u8; 16]> {
    let surplus = by.to_keep.map_or(0, |keep| oldest.count.saturating_sub(keep));
    let surplus = usize::try_from(surplus).unwrap_or(usize::MAX);
    let is_selected = |(rank, at)| rank < surplus || by.is_too_old(Timestamp::from_ms(at), now);
    let ranked = oldest.first.iter().enumerate();
    ranked.take_while(|(rank, end)| is_selected((*rank, end.at))).map(|(_, end)| end.id).collect()
}

/// The size of a record, and the line count of its job.
type Sizes = (usize, Result<u64, Error>);

/// Returns the sizes of these records. Reads one at a time, because together they may be large.
fn records(state: &StateStore, ids: &[[u8; 16]]) -> Result<Vec<Sizes>, stint_storage::Error> {
    let mut records = Vec::with_capacity(ids.len());
    for id in ids {
        // Another compaction job may have removed it concurrently.
        let Some(body) = state.get(id)? else { continue };
        records.push((body.len(), decoded(&body).map(|job| job.line_count)));
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;
    use stint_core::Span;
    use stint_storage::Ended;

    fn selected_count(
        count: u64,
        ends: &[u64],
        to_keep: Option<u64>,
        max_age: Option<u64>,
    ) -> usize {
        let first = ends.iter().map(|at| Ended { at: *at, id: [0; 16] }).collect();
        let by = Retention { to_keep, max_age: max_age.map(Span::from_ms) };
        select(&Oldest { count, first }, &by, Timestamp::from_ms(1_000)).len()
    }

    #[test]
    fn jobs_over_the_count_or_age_limit_are_selected() {
        let ends = [100, 200, 300, 400, 1_000];
        for (count, to_keep, max_age, expected) in [
            (5, None, None, 0),
            (5, Some(5), None, 0),
            (5, Some(6), None, 0),
            (5, Some(3), None, 2),
            (5, Some(0), None, 5),
            (9_000, Some(8_998), None, 2),
            (9_000, Some(100), None, 5),
            (5, None, Some(900), 0),
            (5, None, Some(699), 3),
            (5, Some(3), Some(699), 3),
            (5, Some(1), Some(699), 4),
            (5, None, Some(0), 4),
        ] {
            let got = selected_count(count, &ends, to_keep, max_age);
            assert_eq!(got, expected, "of {count}, keep {to_keep:?}, age {max_age:?}");
        }
    }
}
