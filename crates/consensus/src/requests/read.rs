//! Linearizable reads.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use openraft::ReadPolicy;
use stint_codec::decode_job;
use stint_core::StoredJob;
use stint_failpoint::failpoint;
use stint_proto::peer::v1 as pb;
use stint_storage::{Append, Batch};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::error::Error;
use crate::limits::LEADER_RETRY_DELAY;
use crate::peers::Lane;
use crate::peers::failures::unanswered;
use crate::raft::silence::unless_replaced;
use crate::requests::handle::{Requests, Waiting};

impl Requests {
    /// Waits until this replica has applied everything committed before the call.
    pub(crate) fn barrier(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let end = Instant::now() + self.node.timing.request;
            let (waiting, answered) = oneshot::channel();
            let index = async {
                self.barriers.send(waiting).await.map_err(|_| Error::ShuttingDown)?;
                answered.await.map_err(|_| Error::ShuttingDown)?
            };
            let index = self.node.failure.interrupt(index);
            // This needs its own timeout, because the request may be queued behind a slow one.
            let index = tokio::time::timeout(self.node.timing.request, index).await;
            let index =
                index.map_err(|_| Error::NoLeader("the request timed out".to_owned()))???;
            let applied = self.node.wait_applied(index, end).await;
            // A read has no side effects, so report it as unavailable instead of unknown.
            let Err(Error::Unknown(reason)) = applied else { return applied };
            Err(Error::Unavailable(format!("{reason}; ask another replica")))
        })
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
        let end = Instant::now() + self.node.timing.request;
        loop {
            if let Some(error) = self.node.failure.current_error() {
                return Err(error);
            }
            self.node.check_can_serve()?;
            let left = end.saturating_duration_since(Instant::now());
            let attempt = self.node.leader_contact.unless_cut_off(self.read_index_once());
            let reason = match tokio::time::timeout(left, attempt).await {
                Ok(Some(Ok(index))) => return Ok(index),
                Ok(Some(Err(reason))) => reason,
                Ok(None) => "this replica is cut off".to_owned(),
                Err(_) => "the request timed out".to_owned(),
            };
            if Instant::now() + LEADER_RETRY_DELAY >= end {
                return Err(Error::NoLeader(reason));
            }
            tokio::time::sleep(LEADER_RETRY_DELAY).await;
        }
    }

    async fn read_index_once(&self) -> Result<u64, String> {
        self.check_floor()?;
        if self.node.is_leader() {
            return self.read_index_as_leader().await;
        }
        failpoint!("consensus::read::ask").map_err(|reason| reason.to_string())?;
        let Some((leader, address)) = self.node.leader() else {
            return Err("none is known".to_owned());
        };
        let client = self.node.peers.client(leader, &address, Lane::Request);
        let mut client = client.map_err(|status| unanswered(leader, &address, &status))?;
        let request = pb::ReadIndexRequest { cluster: self.node.cluster.to_vec() };
        let answer = unless_replaced(&self.node, client.read_index(request))
            .await
            .map_err(|status| unanswered(leader, &address, &status))?;
        match answer.into_inner().result {
            Some(pb::read_index_response::Result::ReadIndex(index)) => Ok(index),
            Some(pb::read_index_response::Result::Unavailable(reason)) => Err(reason),
            None => Err("the leader's answer is empty".to_owned()),
        }
    }

    /// Returns the read index on the leader, after a majority has confirmed its leadership.
    pub(crate) async fn read_index_as_leader(&self) -> Result<u64, String> {
        failpoint!("consensus::read::index").map_err(|reason| reason.to_string())?;
        let linearizer = self.node.raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
        linearizer.map(|found| found.read_log_id().index()).map_err(|error| error.to_string())
    }

    /// Fetches missing output from any peer that has it, and stores it locally. If no peer has line `first`,
    /// returns the next line number that one has.
    pub(crate) async fn fetch_output(&self, period: u32, job: [u8; 16], first: u64) -> Fetched {
        let mut next: Option<u64> = None;
        for (id, address) in self.node.other_nodes() {
            let Ok(mut client) = self.node.peers.client(id, &address, Lane::Bulk) else { continue };
            if failpoint!("consensus::output::fetch").is_err() {
                continue;
            }
            let request = pb::FetchOutputRequest {
                cluster: self.node.cluster.to_vec(),
                period,
                job: job.to_vec(),
                first,
            };
            let mut request = tonic::Request::new(request);
            request.set_timeout(self.node.timing.request);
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
            let store = self.node.applied.store();
            let append = |fetched: &pb::OutputBatch| {
                let bytes = fetched.batch.to_vec();
                let batch = Batch { first_line: fetched.first, line_count: fetched.count, bytes };
                Append { period, job, batch, is_new: false }
            };
            let appends: Vec<_> = answer.batches.iter().map(append).collect();
            let output = store.output.clone();
            let stored = self.node.blocking(move || output.write(&appends));
            if let Err(error) = stored.await {
                tracing::warn!(%error, "cannot store output fetched from a peer");
            }
            let batches = answer.batches.into_iter();
            let batches = batches.map(|batch| (batch.first, batch.batch.to_vec())).collect();
            return Fetched { batches, next: None };
        }
        Fetched { batches: Vec::new(), next }
    }
}

/// The output of a job that was fetched from peers.
pub(crate) struct Fetched {
    /// The batches from the requested line on, each with its first line number.
    pub(crate) batches: Vec<(u64, Vec<u8>)>,
    /// If there are no batches, the next line number that any peer has.
    pub(crate) next: Option<u64>,
}

pub(crate) fn decoded(body: &[u8]) -> Result<StoredJob, Error> {
    decode_job(body).map(|job| StoredJob::from_record(Arc::new(job))).map_err(Error::failed)
}
