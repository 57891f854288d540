//! Linearizable reads.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use openraft::ReadPolicy;
use stint_codec::{decode_job, decode_lines};
use stint_core::{Job, JobId, Line, ListKey, Scan, Status};
use stint_failpoint::failpoint;
use stint_proto::peer::v1 as pb;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::blocking::blocking;
use crate::error::Error;
use crate::inner::Inner;
use crate::limits::{GAPS_PER_READ_MAX, LEADER_RETRY_DELAY, LINES_BYTES_MAX, LIST_LIVE_MAX};
use crate::peers::Lane;
use crate::peers::failures::unanswered;
use crate::replica::Replica;
use crate::requests::page::{JobPage, List, PageStart};

/// The status topic for warnings about disk corruption.
const DAMAGE: &str = "damage";

/// A caller that waits for a read index.
pub(crate) type Waiting = oneshot::Sender<Result<u64, Error>>;

impl Inner {
    /// Waits until this replica has applied everything committed before the call.
    pub(crate) async fn barrier(&self) -> Result<(), Error> {
        let end = Instant::now() + self.timing.request;
        let (waiting, answered) = oneshot::channel();
        let index = async {
            self.queues.barriers.send(waiting).await.map_err(|_| Error::ShuttingDown)?;
            answered.await.map_err(|_| Error::ShuttingDown)?
        };
        // This needs its own timeout, because the request may be queued behind a slow one.
        let index = tokio::time::timeout(self.timing.request, index).await;
        let index = index.map_err(|_| Error::NoLeader("the request timed out".to_owned()))??;
        let applied = self.wait_applied(index, end).await;
        // A read has no side effects, so report it as unavailable instead of unknown.
        let Err(Error::Unknown(reason)) = applied else { return applied };
        Err(Error::Unavailable(format!("{reason}; ask another replica")))
    }

    /// Requests one read index for all callers that are waiting when the request is sent.
    pub(crate) async fn answer_barriers(self: Arc<Self>, mut queue: mpsc::Receiver<Waiting>) {
        let mut waiting = Vec::new();
        while queue.recv_many(&mut waiting, usize::MAX).await > 0 {
            let index = self.read_index().await;
            for one in waiting.drain(..) {
                // The caller may have timed out.
                drop(one.send(index.clone()));
            }
        }
    }

    async fn read_index(&self) -> Result<u64, Error> {
        let end = Instant::now() + self.timing.request;
        loop {
            if let Some(error) = self.failure.current_error() {
                return Err(error);
            }
            self.require_leader()?;
            let left = end.saturating_duration_since(Instant::now());
            let reason = match tokio::time::timeout(left, self.read_index_once()).await {
                Ok(Ok(index)) => return Ok(index),
                Ok(Err(reason)) => reason,
                Err(_) => "the request timed out".to_owned(),
            };
            if Instant::now() + LEADER_RETRY_DELAY >= end {
                return Err(Error::NoLeader(reason));
            }
            tokio::time::sleep(LEADER_RETRY_DELAY).await;
        }
    }

    async fn read_index_once(&self) -> Result<u64, String> {
        if self.is_bootstrapping() {
            return Err(self.bootstrap_status());
        }
        if self.raft.is_leader() {
            return self.read_index_as_leader().await;
        }
        failpoint!("consensus::read::ask").map_err(|reason| reason.to_string())?;
        let Some((leader, address)) = self.leader() else {
            return Err("none is known".to_owned());
        };
        let client = self.peers.client(leader, &address, Lane::Request);
        let mut client = client.map_err(|status| unanswered(leader, &status))?;
        let request = pb::ReadIndexRequest { cluster: self.cluster.to_vec() };
        let answer =
            client.read_index(request).await.map_err(|status| unanswered(leader, &status))?;
        match answer.into_inner().result {
            Some(pb::read_index_response::Result::ReadIndex(index)) => Ok(index),
            Some(pb::read_index_response::Result::Unavailable(reason)) => Err(reason),
            None => Err("the leader's answer is empty".to_owned()),
        }
    }

    /// Returns the read index on the leader, after a majority has confirmed its leadership.
    pub(crate) async fn read_index_as_leader(&self) -> Result<u64, String> {
        failpoint!("consensus::read::index").map_err(|reason| reason.to_string())?;
        let linearizer = self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
        linearizer.map(|found| found.read_log_id().index()).map_err(|error| error.to_string())
    }

    /// Fetches missing output from any peer that has it, and stores it locally. If no peer has line `first`,
    /// returns the next line number that one has.
    pub(crate) async fn fetch_output(&self, period: u32, job: [u8; 16], first: u64) -> Fetched {
        let mut next: Option<u64> = None;
        for (id, address) in self.other_nodes() {
            let Ok(mut client) = self.peers.client(id, &address, Lane::Bulk) else { continue };
            if failpoint!("consensus::output::fetch").is_err() {
                continue;
            }
            let request = pb::FetchOutputRequest {
                cluster: self.cluster.to_vec(),
                period,
                job: job.to_vec(),
                first,
            };
            let mut request = tonic::Request::new(request);
            request.set_timeout(self.timing.request);
            let answer = match client.fetch_output(request).await {
                Ok(answer) => answer.into_inner(),
                Err(status) => {
                    tracing::debug!(peer = id, %status, "cannot fetch output from a peer");
                    continue;
                }
            };
            if answer.batches.is_empty() {
                next = [next, answer.next].into_iter().flatten().min();
                continue;
            }
            let output = self.applied.store().output.clone();
            let batches = answer.batches.clone();
            let stored = self.blocking(move || {
                batches.iter().try_for_each(|batch| {
                    output.append(period, &job, batch.first, batch.count, &batch.batch)
                })
            });
            if let Err(error) = stored.await {
                tracing::warn!(%error, "cannot store output fetched from a peer");
            }
            let batches = answer.batches.into_iter();
            let batches = batches.map(|batch| (batch.first, batch.batch.to_vec())).collect();
            return Fetched { batches, next: None };
        }
        Fetched { batches: Vec::new(), next }
    }

    /// Converts a storage read error. Corruption adds a status warning and is reported as unavailable, so
    /// that the client tries a replica with intact data.
    fn unreadable(&self, error: &stint_storage::Error) -> Error {
        if !error.is_damage() {
            return Error::Failed(error.to_string());
        }
        let message = crate::failure::damage::describe(error, self.id);
        tracing::error!("{message}");
        let mut notices = self.health.notices.lock();
        notices.insert(DAMAGE, vec![message.clone()]);
        Error::Unavailable(format!("{message}. Ask another replica"))
    }

    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, stint_storage::Error> + Send + 'static,
    ) -> Result<T, Error> {
        let done = blocking(work).await;
        done.map_err(|_| Error::ShuttingDown)?.map_err(|error| self.unreadable(&error))
    }
}

impl Replica {
    /// Reads an unfinished or finished job linearizably. A deleted job has the status `Deleted`.
    pub async fn job(&self, id: JobId) -> Result<Option<Arc<Job>>, Error> {
        let inner = self.inner();
        self.barrier().await?;
        {
            let view = inner.applied.read();
            if let Some(job) = view.state.job(id).or_else(|| view.leaving.get(&id)) {
                return Ok(Some(Arc::clone(job)));
            }
        }
        let state = inner.applied.store().state.clone();
        let found = inner.blocking(move || state.get(&id.to_bytes())).await?;
        found.map(|body| decoded(&body)).transpose()
    }

    /// Returns the first `limit` IDs of unfinished or finished jobs in a range. The read is linearizable.
    pub async fn job_ids(
        &self,
        within: RangeInclusive<JobId>,
        limit: usize,
    ) -> Result<BTreeSet<JobId>, Error> {
        let inner = self.inner();
        self.barrier().await?;
        let mut found: BTreeSet<JobId> = {
            let view = inner.applied.read();
            let live = view.state.job_ids(within.clone()).take(limit);
            live.chain(view.leaving.range(within.clone()).map(|(id, _)| *id).take(limit)).collect()
        };
        let state = inner.applied.store().state.clone();
        let finished = within.start().to_bytes()..=within.end().to_bytes();
        let finished = inner.blocking(move || state.ids(finished, limit)).await?;
        found.extend(finished.into_iter().map(JobId::from_bytes));
        Ok(found.into_iter().take(limit).collect())
    }

    /// Returns a page of matching unfinished and finished jobs. The selection is linearizable, and the
    /// records are loaded lazily.
    pub async fn page_jobs(&self, list: &List) -> Result<JobPage, Error> {
        let inner = self.inner();
        self.barrier().await?;
        let List { filter, order, from, limit } = list;
        let mut live = {
            let view = inner.applied.read();
            let enough = from.skip.saturating_add(*limit);
            let mut live = if filter.matches_only_finished() {
                Scan::default()
            } else {
                let scan_max = if filter.is_plain() { usize::MAX } else { LIST_LIVE_MAX };
                view.state.scan(filter, *order, from.after, enough, scan_max)
            };
            let leaving = view.leaving.values().filter(|job| job.status != Status::Deleted);
            let leaving = leaving.filter(|job| filter.matches(job));
            let is_after_cursor = |job: &&Arc<Job>| {
                from.after.is_none_or(|at| order.compare(&ListKey::of(job), &at).is_gt())
            };
            live.jobs.extend(leaving.filter(is_after_cursor).map(Arc::clone));
            live
        };
        live.jobs.sort_by(|a, b| order.compare(&ListKey::of(a), &ListKey::of(b)));
        let state = inner.applied.store().state.clone();
        let (history, list) = (state.clone(), list.clone());
        let (found, rest) = inner
            .blocking(move || Ok(crate::requests::page::read(&history, &list, live)))
            .await??;
        Ok(JobPage::new(state, found, rest))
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
        let inner = self.inner();
        let (period, id) = (job.created_at.day(), job.id.to_bytes());
        let mut first = first;
        for _ in 0..GAPS_PER_READ_MAX {
            if first >= job.line_count || lines_max == 0 {
                break;
            }
            let output = inner.applied.store().output.clone();
            let read = move || {
                let local = output.read(period, &id, first, LINES_BYTES_MAX)?;
                Ok((local, output.next_line(period, &id, first)?))
            };
            let (local, next_local) = inner.blocking(read).await?;
            let local = local.into_iter().map(|batch| (batch.first_line, batch.bytes)).collect();
            let lines = decode_batches(local, first, lines_max)?;
            if !lines.is_empty() {
                return Ok(lines);
            }
            let remote = inner.fetch_output(period, id, first).await;
            let lines = decode_batches(remote.batches, first, lines_max)?;
            if !lines.is_empty() {
                return Ok(lines);
            }
            let next = [next_local, remote.next].into_iter().flatten().min();
            let Some(next) = next.filter(|next| *next > first) else { break };
            first = next;
        }
        Ok(Vec::new())
    }
}

/// Decodes consecutive lines from `first` up to the first gap.
fn decode_batches(
    batches: Vec<(u64, Vec<u8>)>,
    first: u64,
    lines_max: usize,
) -> Result<Vec<(u64, Line)>, Error> {
    let mut next = first;
    let mut found = Vec::new();
    for (number, bytes) in batches {
        let lines = decode_lines(&bytes).map_err(|error| Error::Failed(error.to_string()))?;
        if number > next {
            break;
        }
        for (number, line) in (number..).zip(lines) {
            if number == next && found.len() < lines_max {
                found.push((number, line));
                next += 1;
            }
        }
    }
    Ok(found)
}

/// The output of a job that was fetched from peers.
pub(crate) struct Fetched {
    /// The batches from the requested line on, each with its first line number.
    pub(crate) batches: Vec<(u64, Vec<u8>)>,
    /// If there are no batches, the next line number that any peer has.
    pub(crate) next: Option<u64>,
}

pub(crate) fn decoded(body: &[u8]) -> Result<Arc<Job>, Error> {
    decode_job(body).map(Arc::new).map_err(|error| Error::Failed(error.to_string()))
}
