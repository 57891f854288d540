//! Selects the history records that a retention policy removes, oldest first and in batches.
//!
//! A run and its steps are kept together. A step ends before its run, so the policy would remove it first. Instead it
//! stays until its outermost run is gone, and the next batch removes it. In the same way a run stays for as long as the
//! run that resumes it, which has adopted its steps.
//!
//! Unresolved work stays, with its children, which its retry need not repeat if they have succeeded. The earlier tries
//! of such work and of unfinished work stay too, because callers know the work by their ids. They are read once, and then
//! remembered for as long as their latest try stays the same.
//!
//! The limit on the count passes over the jobs of a team that is within its reserve. Those collect at the start of
//! history, so a batch remembers where they end.
//!
//! One batch is selected at a time. Other callers wait without a thread, and only briefly: a remote worker retries a
//! slow step, and its abandoned calls would otherwise pile up faster than the replica can answer them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::{Job, JobId, Retention, Status, Timestamp};
use stint_storage::{Oldest, StateStore};

use crate::apply::applied::Applied;
use crate::error::Error;
use crate::limits::{COMPACTION_WAIT_MAX, KEPT_TRIES_MAX, TRIES_MAX};
use crate::replica::Replica;
use crate::replica::quotas::history_beyond_reserve;
use crate::replica::runs::find_job;
use crate::requests::handle::{KeptHistory, ReservedPrefix};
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
    /// stale. The cost is proportional to the result, plus the older steps that their runs keep.
    /// Fails with [`Error::Unavailable`] if other callers take too long.
    pub async fn outdated(&self, by: Retention, limit: usize) -> Result<CompactionBatch, Error> {
        let requests = self.requests();
        let kept = Arc::clone(&requests.kept_history).lock_owned();
        let mut kept = tokio::time::timeout(COMPACTION_WAIT_MAX, kept).await.map_err(|_| {
            Error::Unavailable("the replica is busy with another compaction step".to_owned())
        })?;
        requests.node.flush_history().await?;
        let now = requests.node.applied.read().state.cleanup_time();
        // While log time is ahead of the clocks, ages count by the clocks.
        let now = now.min(requests.node.clock.now().unwrap_or(now));
        let state = requests.node.applied.store().state.clone();
        let found = self.read_local(move |applied| {
            let mut ids = select_jobs(applied, &by, now, limit, &mut kept)?;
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

/// Returns up to `limit` jobs that exceed the policy and that no run keeps.
fn select_jobs(
    applied: &Applied,
    by: &Retention,
    now: Timestamp,
    limit: usize,
    KeptHistory { prefix, tries }: &mut KeptHistory,
) -> Result<Vec<[u8; 16]>, Error> {
    tries.retain(|_, latest| is_open(applied, *latest));
    let mut runs =
        WorkflowRuns { applied, statuses: BTreeMap::new(), tries, closed: BTreeSet::new() };
    let declared_number = applied.read().state.declared_number();
    let is_too_old = |at| by.is_too_old(Timestamp::from_ms(at), now);
    let oldest = applied.store().state.oldest(1)?;
    let surplus = by.to_keep.and_then(|keep| oldest.count.checked_sub(keep));
    let mut beyond =
        if surplus.is_some() { history_beyond_reserve(applied, by)? } else { BTreeMap::new() };
    let mut surplus = surplus.unwrap_or(0);
    prefix.take_if(|prefix| {
        prefix.declared_number != declared_number
            || prefix.owners.iter().any(|owner| beyond.get(owner) != Some(&0))
            || oldest.first.iter().any(|end| is_too_old(end.at))
    });
    let mut after = prefix.as_ref().map(|prefix| prefix.last);
    let (mut ids, mut first_kept_at, mut is_in_prefix) = (Vec::new(), None, true);
    loop {
        let page = applied.store().state.oldest_after(after, limit)?;
        for end in &page.first {
            let id = JobId::from_bytes(end.id);
            // Every batch passes all the unresolved work, so avoid reading it.
            let is_kept = runs.is_unresolved(id) || runs.tries.contains_key(&id);
            if beyond.is_empty() && is_kept && (surplus > 0 || is_too_old(end.at)) {
                surplus = surplus.saturating_sub(1);
                is_in_prefix = false;
                continue;
            }
            let Some(job) = find_job(applied, id)? else { continue };
            let owner =
                applied.read().state.team_of_action(&job.spec.action).cloned().unwrap_or_default();
            let is_reserved = beyond.get(&owner) == Some(&0);
            let is_outdated = is_too_old(end.at) || surplus > 0 && !is_reserved;
            // The last step ends at the same time as its run, and may sort after it.
            if ids.len() == limit
                || !is_outdated && !is_reserved && *first_kept_at.get_or_insert(end.at) != end.at
            {
                return Ok(ids);
            }
            if runs.may_remove(&job, is_outdated)? {
                ids.push(end.id);
            }
            is_in_prefix &= is_reserved && !is_outdated && ids.is_empty();
            if is_in_prefix {
                let mut owners = prefix.take().map_or_default(|prefix| prefix.owners);
                owners.insert(owner);
                *prefix = Some(ReservedPrefix { last: *end, owners, declared_number });
            } else if is_outdated {
                surplus = surplus.saturating_sub(1);
                beyond.entry(owner).and_modify(|jobs| *jobs = jobs.saturating_sub(1));
            }
        }
        after = page.first.last().copied();
        if after.is_none() {
            return Ok(ids);
        }
    }
}

/// Looks up the runs that keep other jobs in history.
struct WorkflowRuns<'a> {
    applied: &'a Applied,
    /// The status of each outermost run that was looked up, or `None` if the run is gone.
    statuses: BTreeMap<JobId, Option<Status>>,
    /// See [`KeptHistory::tries`].
    tries: &'a mut BTreeMap<JobId, JobId>,
    /// The tries that were looked up, and that their work does not keep.
    closed: BTreeSet<JobId>,
}

impl WorkflowRuns<'_> {
    fn may_remove(&mut self, job: &Job, is_outdated: bool) -> Result<bool, Error> {
        if let Some(step) = job.step() {
            let status = self.status_of(step.root)?;
            return Ok(status.is_none() || is_outdated && status == Some(Status::Deleted));
        }
        if self.is_unresolved(job.id) || job.extra().parent.is_some_and(|id| self.is_unresolved(id))
        {
            return Ok(false);
        }
        if is_outdated && self.is_try_of_open_work(job)? {
            return Ok(false);
        }
        let Some(next) =
            job.extra().retried_by.filter(|_| is_outdated && job.workflow_run().is_some())
        else {
            return Ok(is_outdated);
        };
        let next = find_job(self.applied, next)?.filter(|next| next.status != Status::Deleted);
        Ok(!next.is_some_and(|next| next.workflow_run().is_some_and(|run| run.is_resumed)))
    }

    /// Checks whether a later try of a job's work is unfinished or unresolved, and remembers the tries in between.
    fn is_try_of_open_work(&mut self, job: &Job) -> Result<bool, Error> {
        if self.tries.contains_key(&job.id) {
            return Ok(true);
        }
        let retry_of = |job: &Job| job.extra().retried_by.filter(|_| job.status != Status::Done);
        let (mut earlier, mut next) = (Vec::new(), retry_of(job));
        while let Some(id) =
            next.filter(|id| earlier.len() < TRIES_MAX && !self.closed.contains(id))
        {
            if self.tries.len() >= KEPT_TRIES_MAX {
                break;
            }
            if is_open(self.applied, id) {
                self.tries.extend(earlier.into_iter().chain([job.id]).map(|one| (one, id)));
                return Ok(true);
            }
            earlier.push(id);
            next = find_job(self.applied, id)?.and_then(|job| retry_of(&job));
        }
        self.closed.extend(earlier);
        Ok(false)
    }

    fn is_unresolved(&self, job: JobId) -> bool {
        self.applied.read().state.unresolved_cause(job).is_some()
    }

    fn status_of(&mut self, run: JobId) -> Result<Option<Status>, Error> {
        if let Some(status) = self.statuses.get(&run) {
            return Ok(*status);
        }
        let status = find_job(self.applied, run)?.map(|run| run.status);
        self.statuses.insert(run, status);
        Ok(status)
    }
}

/// Checks whether a job is unfinished or unresolved.
fn is_open(applied: &Applied, id: JobId) -> bool {
    let state = &applied.read().state;
    state.job(id).is_some() || state.unresolved_cause(id).is_some()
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
        records.push((body.len(), decoded(&body).map(|job| job.extra().line_count)));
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
