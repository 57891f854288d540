//! Reads jobs and their output.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use stint_codec::decode_timed_lines;
use stint_core::{After, Job, JobId, Line, ListKey, Scan, Status, StoredJob, Timestamp};
use tokio::time::Instant;

use crate::apply::missing_output::is_from_earlier_job;
use crate::error::Error;
use crate::limits::{GAPS_PER_READ_MAX, LINES_BYTES_MAX, LIST_LIVE_MAX};
use crate::replica::Replica;
use crate::requests::page::{JobPage, List, PageStart};
use crate::requests::read::decoded;

impl Replica {
    /// Reads an unfinished or finished job linearizably. A deleted job has the status `Deleted`.
    pub async fn job(&self, id: JobId) -> Result<Option<Arc<Job>>, Error> {
        self.barrier().await?;
        self.applied_job(id).await
    }

    /// Like [`Self::job`], but reads what this replica has applied so far.
    pub async fn applied_job(&self, id: JobId) -> Result<Option<Arc<Job>>, Error> {
        self.requests().applied_job(id).await
    }

    /// Reads those of the jobs that only history has, with one switch to a blocking thread. The result has a place for
    /// each of the first `ids`, and ends once their records have `bytes_max`.
    pub async fn read_ahead(
        &self,
        mut ids: Vec<Option<JobId>>,
        bytes_max: usize,
    ) -> Result<Vec<Option<Arc<Job>>>, Error> {
        let node = &self.requests().node;
        {
            let view = node.applied.read();
            for id in &mut ids {
                id.take_if(|id| view.state.job(*id).is_some() || view.leaving.contains_key(id));
            }
        }
        if ids.iter().all(Option::is_none) {
            return Ok(vec![None; ids.len()]);
        }
        let state = node.applied.store().state.clone();
        let read = node.blocking(move || {
            let (mut jobs, mut bytes) = (Vec::new(), 0);
            for id in ids {
                let body = id.map(|id| state.get(&id.to_bytes())).transpose()?.flatten();
                bytes += body.as_ref().map_or(0, Vec::len);
                jobs.push(body.map(|body| decoded(&body)).transpose());
                if bytes >= bytes_max {
                    break;
                }
            }
            Ok(jobs)
        });
        let jobs = read.await?;
        let state = &node.applied.read().state;
        jobs.into_iter().map(|job| Ok(job?.map(|job| state.job_from_history(job)))).collect()
    }

    /// Returns the retry that continues the work of a job, from what this replica has applied so far.
    pub async fn next_try(&self, job: &Job) -> Result<Option<Arc<Job>>, Error> {
        self.requests().next_try(job).await
    }

    /// Retries the first jobs that the failure of `retried` has canceled. The leader does the rest.
    pub async fn return_dependants(&self, retried: &Job) -> Result<(), Error> {
        self.requests().return_dependants(retried).await
    }

    /// Returns the latest tries and outcomes of the predecessors of a job that was never released.
    pub async fn predecessors(&self, job: &Job) -> Result<Option<After>, Error> {
        self.requests().predecessors(job).await
    }

    /// Returns whether the job is certainly absent from what this replica has applied so far.
    pub async fn lacks_job(&self, id: JobId) -> bool {
        self.requests().lacks_job(id).await
    }

    /// Returns the first `limit` IDs of unfinished or finished jobs in a range. The read is linearizable.
    pub async fn job_ids(
        &self,
        within: RangeInclusive<JobId>,
        limit: usize,
    ) -> Result<BTreeSet<JobId>, Error> {
        let requests = self.requests();
        self.barrier().await?;
        let mut found: BTreeSet<JobId> = {
            let view = requests.node.applied.read();
            let live = view.state.job_ids(within.clone()).take(limit);
            live.chain(view.leaving.range(within.clone()).map(|(id, _)| *id).take(limit)).collect()
        };
        let state = requests.node.applied.store().state.clone();
        let finished = within.start().to_bytes()..=within.end().to_bytes();
        let finished = requests.node.blocking(move || state.ids(finished, limit)).await?;
        found.extend(finished.into_iter().map(JobId::from_bytes));
        Ok(found.into_iter().take(limit).collect())
    }

    /// Checks whether `id` is the only job in a range, as far as this replica has applied the log. Blocks on the
    /// disk, and returns false if history cannot be read.
    pub fn is_only_job(&self, id: JobId, within: RangeInclusive<JobId>) -> bool {
        let applied = &self.requests().node.applied;
        let is_only_in_memory = {
            let view = applied.read();
            view.state.job_ids(within.clone()).all(|other| other == id)
                && view.leaving.range(within.clone()).all(|(other, _)| *other == id)
        };
        let (first, last) = within.into_inner();
        let finished = || applied.store().state.ids(first.to_bytes()..=last.to_bytes(), 2);
        is_only_in_memory
            && finished().is_ok_and(|found| found.iter().all(|other| *other == id.to_bytes()))
    }

    /// Returns a page of matching unfinished and finished jobs. The selection is linearizable, and the
    /// records are loaded lazily.
    pub async fn page_jobs(&self, list: &List) -> Result<JobPage, Error> {
        let requests = self.requests();
        self.barrier().await?;
        let mut list = list.clone();
        if list.filter.is_failed {
            list.filter.repairs = self.with_state(|state| {
                state.crons().map(|cron| (cron.id, Arc::clone(cron))).collect()
            });
        }
        let List { filter, order, from, limit } = &list;
        let mut live = {
            let view = requests.node.applied.read();
            let enough = from.skip.saturating_add(*limit);
            let needs_end = filter.ended_since.or(filter.ended_until).is_some();
            let mut live = if needs_end || filter.matches_only_finished() {
                Scan::default()
            } else {
                let scan_max = if filter.is_plain() { usize::MAX } else { LIST_LIVE_MAX };
                view.state.scan(filter, *order, from.after, enough, scan_max)
            };
            let leaving = view.leaving.values().filter(|job| job.status != Status::Deleted);
            let stored = view.state.filter_for_history(filter.clone());
            let leaving = leaving
                .filter(|job| stored.matches(job) && filter.admits_finished(&view.state, job.id));
            let is_after_cursor = |job: &&StoredJob| {
                from.after.is_none_or(|at| order.compare(&ListKey::of(job), &at).is_gt())
            };
            let leaving = leaving.filter(is_after_cursor).cloned();
            live.jobs.extend(leaving.map(|job| view.state.job_from_history(job)));
            live
        };
        live.jobs.sort_by(|a, b| order.compare(&ListKey::of(a), &ListKey::of(b)));
        let history = requests.node.applied.store().state.clone();
        if list.filter.parent.is_some() {
            list.filter = self.narrow_to_items(list.filter).await?;
        }
        let stored = self.with_state(|state| state.filter_for_history(list.filter.clone()));
        let applied = Arc::clone(&requests.node.applied);
        let read = move || {
            let filter = &list.filter;
            let admits = |id| {
                !filter.needs_unresolved() || filter.admits_finished(&applied.read().state, id)
            };
            Ok(crate::requests::page::read(&history, &list, &stored, live, &admits))
        };
        let (found, rest) = requests.node.blocking(read).await??;
        Ok(JobPage::new(Arc::clone(&requests.node.applied), found, rest))
    }

    /// Loads a whole page at once, and returns it with the next cursor. Use this only for small pages.
    pub async fn list_jobs(
        &self,
        list: &List,
    ) -> Result<(Vec<Arc<Job>>, Option<PageStart>), Error> {
        let mut page = self.page_jobs(list).await?;
        let mut all = Vec::new();
        while !page.is_at_end() {
            all.extend(page.next().await?);
        }
        Ok((all, page.rest()))
    }

    /// Returns numbered output lines of a job, starting at `first`: at least one if any exist, at most
    /// `lines_max`, and limited in bytes. Lines that are missing locally are fetched from a peer, and lines
    /// that no reachable replica has are skipped. This is not a linearizable read itself; `job` determines
    /// the last line.
    pub async fn lines(
        &self,
        job: &Job,
        first: u64,
        lines_max: usize,
    ) -> Result<Vec<(u64, Line)>, Error> {
        let lines = self.timed_lines(job, first, lines_max).await?;
        Ok(lines.into_iter().map(|(number, line, _)| (number, line)).collect())
    }

    /// Like [`Self::lines`], with the log time of each line that has one.
    pub async fn timed_lines(
        &self,
        job: &Job,
        first: u64,
        lines_max: usize,
    ) -> Result<Vec<(u64, Line, Option<Timestamp>)>, Error> {
        let requests = self.requests();
        let (period, id) = (job.output_day(), job.id.to_bytes());
        let (mut first, created_at) = (first, job.created_at);
        // The job may count lines that the applier has yet to queue.
        let mut unpublished = requests.node.applied.unpublished_index();
        for _ in 0..GAPS_PER_READ_MAX {
            if first >= job.extra().line_count || lines_max == 0 {
                break;
            }
            let output = requests.node.applied.store().output.clone();
            let wanted = first.saturating_add(u64::try_from(lines_max).unwrap_or(u64::MAX));
            let end = wanted.min(job.extra().line_count);
            let read = move || {
                // Output compresses so well that the limit in bytes can be a hundred pages.
                let mut local = Vec::new();
                for bytes_max in [LINES_BYTES_MAX / 32, LINES_BYTES_MAX / 4, LINES_BYTES_MAX] {
                    local = output.read(period, &id, first, bytes_max)?;
                    if local.last().is_none_or(|last| last.end() >= end) {
                        break;
                    }
                }
                let local =
                    local.into_iter().map(|batch| (batch.first_line, batch.bytes)).collect();
                let lines = decode_batches(local, created_at, first, lines_max);
                let is_gap = lines.as_ref().is_ok_and(Vec::is_empty);
                Ok((lines, if is_gap { output.next_line(period, &id, first)? } else { None }))
            };
            let (lines, next_local) = requests.node.blocking(read).await?;
            let lines = lines?;
            if !lines.is_empty() {
                return Ok(lines);
            }
            let remote = requests.fetch_output(period, id, first).await;
            let lines = decode_batches(remote.batches, created_at, first, lines_max)?;
            if !lines.is_empty() {
                return Ok(lines);
            }
            // Peers come first, because the applier may be waiting for a full disk.
            if let Some(index) = unpublished.take() {
                let end = Instant::now() + requests.node.timing.request;
                requests.node.wait_applied(index, end).await?;
                continue;
            }
            let next = [next_local, remote.next].into_iter().flatten().min();
            let Some(next) = next.filter(|next| *next > first) else { break };
            first = next;
        }
        Ok(Vec::new())
    }
}

/// Decodes consecutive lines from `first` up to the first gap. It decompresses no batch beyond the limits.
fn decode_batches(
    batches: Vec<(u64, Vec<u8>)>,
    created_at: Timestamp,
    first: u64,
    lines_max: usize,
) -> Result<Vec<(u64, Line, Option<Timestamp>)>, Error> {
    let (mut next, mut text_bytes) = (first, 0);
    let mut found = Vec::new();
    for (number, bytes) in batches {
        if is_from_earlier_job(&bytes, created_at) {
            break;
        }
        if number > next || found.len() >= lines_max || text_bytes >= LINES_BYTES_MAX {
            break;
        }
        let (lines, at) = decode_timed_lines(&bytes).map_err(Error::failed)?;
        for (number, line) in (number..).zip(lines) {
            if number == next && found.len() < lines_max {
                text_bytes += line.text.len();
                found.push((number, line, at));
                next += 1;
            }
        }
    }
    Ok(found)
}
