//! Implements openraft's network traits over gRPC.
//!
//! openraft waits for every call to end, however long that takes, so each needs its own timeout here.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use openraft::OptionalSend;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, SnapshotResponse,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use stint_proto::peer::v1 as pb;
use stint_storage::StateStore;
use tonic::{Request, Status};

use crate::blocking::blocking;
use crate::config::{Member, Timing};
use crate::failure::Failure;
use crate::limits::{APPEND_TIMEOUT_FACTOR, SNAPSHOT_LOCK_TIMEOUT, SNAPSHOT_TIMEOUT};
use crate::peers::{Client, Lane, Peers};
use crate::raft::appends::{AckTracker, StreamGuard};
use crate::raft::heartbeat::Session;
use crate::raft_types::{
    Types, Vote, encode_entry, log_id_of, log_id_to_wire, stored_membership_to_wire, vote_of,
    vote_to_wire,
};
use crate::snapshot::SnapshotData;
use crate::snapshot::outgoing::{Sending, frames};

type Boxed<'a, T> = futures_util::future::BoxFuture<'a, T>;
type BoxedStream<'a, T> = futures_util::stream::BoxStream<'a, T>;

/// The factory for openraft's peer clients.
pub(crate) struct Network {
    pub(crate) cluster: Bytes,
    pub(crate) peers: Arc<Peers>,
    pub(crate) timing: Timing,
    pub(crate) failure: Failure,
}

impl Network {
    fn connection(&self, target: u64, node: &Member, lane: Lane) -> PeerConnection {
        PeerConnection {
            cluster: self.cluster.clone(),
            target,
            address: node.peer_address.clone(),
            peers: Arc::clone(&self.peers),
            timing: self.timing,
            failure: self.failure.clone(),
            lane,
            session: None,
        }
    }
}

#[expect(clippy::unused_async_trait_impl, reason = "all methods of the trait have one form")]
impl RaftNetworkFactory<Types> for Network {
    type Network = PeerConnection;

    async fn new_client(&mut self, target: u64, node: &Member) -> PeerConnection {
        self.connection(target, node, Lane::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Member) -> PeerConnection {
        self.connection(target, node, Lane::Control)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Member) -> PeerConnection {
        self.connection(target, node, Lane::Bulk)
    }
}

/// A Raft client for one peer and one lane.
pub(crate) struct PeerConnection {
    cluster: Bytes,
    target: u64,
    address: String,
    peers: Arc<Peers>,
    timing: Timing,
    failure: Failure,
    lane: Lane,
    /// The stream of the last heartbeat, if that succeeded.
    session: Option<Session>,
}

type Rpc<T> = Result<T, RPCError<Types>>;

fn unreachable(status: &Status) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::from_string(status))
}

fn with_timeout<T>(message: T, limit: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(limit);
    request
}

/// Limits a whole call. A request's own timeout does not cover its wait for a connection.
async fn within<T>(limit: Duration, call: impl Future<Output = Rpc<T>>) -> Rpc<T> {
    let timed_out =
        |_| Err(unreachable(&Status::deadline_exceeded("the peer did not answer in time")));
    tokio::time::timeout(limit, call).await.unwrap_or_else(timed_out)
}

/// Returns the error that ends replication at shutdown. Its task keeps the log open for as long as it runs.
fn shutting_down() -> Status {
    Status::unavailable("this replica is shutting down")
}

impl PeerConnection {
    fn client(&self, lane: Lane) -> Rpc<Client> {
        self.peers.client(self.target, &self.address, lane).map_err(|status| unreachable(&status))
    }

    /// Converts a peer's response, and records whether the peer was reachable.
    fn log_result<T>(&self, answer: Result<T, Status>) -> Rpc<T> {
        match &answer {
            Ok(_) => self.peers.failures.clear(self.target),
            Err(status) => {
                let address = self.peers.routes.resolve(self.target, &self.address);
                self.peers.failures.record(self.target, &address, status);
            }
        }
        answer.map_err(|status| unreachable(&status))
    }

    /// Returns the transfer of the snapshot at `index`, and the frame to start from. Resumes an interrupted
    /// transfer if both sides still have its data.
    async fn resume_or_start(&self, store: StateStore, index: u64) -> Rpc<(Sending, u32)> {
        if let Some(sending) = self.peers.outgoing.take(self.target, index).await {
            let request = with_timeout(
                pb::SnapshotPlaceRequest {
                    cluster: self.cluster.to_vec(),
                    target: self.target,
                    transfer: sending.transfer,
                },
                SNAPSHOT_LOCK_TIMEOUT * 2,
            );
            match self.client(Lane::Bulk)?.snapshot_place(request).await {
                Ok(place) if sending.has(place.get_ref().next_frame) => {
                    let from = place.get_ref().next_frame;
                    let peer = format!("{:012x}", self.target);
                    tracing::info!(peer, from, "resuming an interrupted snapshot transfer");
                    return Ok((sending, from));
                }
                Ok(_) => {}
                Err(status) => {
                    self.peers.outgoing.keep(self.target, sending);
                    return Err(unreachable(&status));
                }
            }
        }
        let mut transfer = [0; 8];
        let generated = getrandom::fill(&mut transfer);
        let transfer = u64::from_ne_bytes(transfer);
        let started = blocking(move || Sending::begin(&store, transfer)).await;
        let failed = |error: &dyn std::fmt::Display| {
            unreachable(&Status::internal(format!("cannot open the snapshot: {error}")))
        };
        generated.map_err(|error| failed(&error))?;
        let sending = started.map_err(|error| failed(&error))?.map_err(|error| failed(&error))?;
        Ok((sending.ok_or_else(|| failed(&"no checkpoint exists"))?, 0))
    }

    /// Sends a heartbeat on the existing stream, or on a new one. A timed-out heartbeat drops its stream, so
    /// that a later heartbeat cannot receive its response.
    async fn heartbeat(&mut self, rpc: &AppendEntriesRequest<Types>) -> Rpc<AppendResult<Types>> {
        let request = append_request(&self.cluster, self.target, rpc);
        if let Some(mut session) = self.session.take() {
            // The peer may have closed the stream or restarted, so fall through to a new stream on an error.
            if let Ok(answer) = session.request(request.clone()).await {
                return self.finish_heartbeat(session, &answer);
            }
        }
        let result = Session::begin(self.client(self.lane)?, request).await;
        let (session, answer) = self.log_result(result)?;
        self.finish_heartbeat(session, &answer)
    }

    /// Decodes a heartbeat response. Keeps the stream only on success, since the peer closes it otherwise.
    fn finish_heartbeat(
        &mut self,
        session: Session,
        answer: &pb::AppendEntriesResponse,
    ) -> Rpc<AppendResult<Types>> {
        let answer = append_answer(answer)?;
        if answer.is_ok() {
            self.session = Some(session);
        }
        Ok(answer)
    }

    fn vote_request(&self, rpc: &VoteRequest<Types>) -> pb::VoteRequest {
        pb::VoteRequest {
            cluster: self.cluster.to_vec(),
            target: self.target,
            vote: Some(vote_to_wire(&rpc.vote)),
            last_log_id: rpc.last_log_id.as_ref().map(log_id_to_wire),
            is_leader_transfer: rpc.leadership_transfer_from.is_some(),
            is_leader_gone: false,
        }
    }
}

fn append_request(
    cluster: &Bytes,
    target: u64,
    rpc: &AppendEntriesRequest<Types>,
) -> pb::AppendEntriesRequest {
    pb::AppendEntriesRequest {
        cluster: cluster.to_vec(),
        target,
        vote: Some(vote_to_wire(&rpc.vote)),
        prev_log_id: rpc.prev_log_id.as_ref().map(log_id_to_wire),
        entries: rpc.entries.iter().map(|entry| Bytes::from(encode_entry(entry))).collect(),
        leader_commit: rpc.leader_commit.as_ref().map(log_id_to_wire),
    }
}

fn append_answer(answer: &pb::AppendEntriesResponse) -> Rpc<AppendResult<Types>> {
    use pb::append_entries_response::Result as Wire;
    let log_id = answer.log_id.as_ref().map(log_id_of);
    match answer.result {
        Some(Wire::Success(_)) => Ok(Ok(log_id)),
        Some(Wire::Conflict(_)) => match log_id {
            Some(log_id) => {
                let hint = ConflictHint::new(answer.conflict_hint.iter().map(log_id_of).collect());
                Ok(Err(AppendError::Conflict { log_id, hint: Some(hint) }))
            }
            None => Err(unreachable(&Status::data_loss("the conflict response has no log id"))),
        },
        Some(Wire::HigherVote(vote)) => Ok(Err(AppendError::HigherVote(vote_of(&vote)))),
        None => Err(unreachable(&Status::data_loss("the append response is empty"))),
    }
}

fn required_vote(vote: Option<&stint_proto::log::v1::Vote>) -> Rpc<Vote> {
    vote.map(vote_of).ok_or_else(|| unreachable(&Status::data_loss("the response has no vote")))
}

fn vote_answer(answer: &pb::VoteResponse) -> Rpc<VoteResponse<Types>> {
    Ok(VoteResponse {
        vote: required_vote(answer.vote.as_ref())?,
        vote_granted: answer.is_granted,
        last_log_id: answer.last_log_id.as_ref().map(log_id_of),
    })
}

impl RaftNetworkV2<Types> for PeerConnection {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Rpc<AppendResult<Types>> {
        let limit = option.hard_ttl();
        let request = append_request(&self.cluster, self.target, &rpc);
        let mut client = self.client(self.lane)?;
        let call = async {
            let requests = futures_util::stream::iter([request]);
            let mut answers = client.append_entries(requests).await?.into_inner();
            answers.message().await?.ok_or_else(|| Status::unavailable("no answer to an append"))
        };
        let answer = tokio::time::timeout(limit, call)
            .await
            .unwrap_or_else(|_| Err(Status::deadline_exceeded("the append timed out")));
        append_answer(&self.log_result(answer)?)
    }

    fn stream_append<S>(
        &mut self,
        mut input: S,
        _option: RPCOption,
    ) -> Boxed<'_, Rpc<BoxedStream<'_, Rpc<AppendResult<Types>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        if self.lane == Lane::Control {
            let heartbeats =
                futures_util::stream::unfold((self, input), |(connection, mut input)| async move {
                    let rpc = input.next().await?;
                    let answer =
                        within(connection.timing.election_min, connection.heartbeat(&rpc)).await;
                    Some((answer, (connection, input)))
                });
            return Box::pin(std::future::ready(Ok(heartbeats.boxed())));
        }
        Box::pin(async move {
            // A session may end without a request, and then needs no connection.
            let Some(first) = input.next().await else {
                return Ok(futures_util::stream::empty().boxed());
            };
            let (cluster, target) = (self.cluster.clone(), self.target);
            let (guard, input) = StreamGuard::new(input);
            let input = self.peers.notices.delay(input, |rpc| rpc.entries.is_empty());
            let requests = futures_util::stream::once(std::future::ready(first)).chain(input);
            let requests = requests.map(move |rpc| append_request(&cluster, target, &rpc));
            let (acks, timeout) =
                (AckTracker::default(), self.timing.election_max * APPEND_TIMEOUT_FACTOR);
            let requests = acks.track(requests);
            let mut client = self.client(self.lane)?;
            // A connection whose flow-control window is full may never even open the stream.
            let opened = tokio::select! {
                biased;
                opened = tokio::time::timeout(timeout, client.append_entries(requests)) => opened,
                () = self.failure.stopped() => return Err(unreachable(&shutting_down())),
            };
            let answers = opened.unwrap_or_else(|_| {
                Err(Status::deadline_exceeded("the peer accepts no new stream: its disk may hang"))
            });
            let answers = self.log_result(answers)?.into_inner();
            let state = Some((answers, acks, guard, Box::pin(self.failure.stopped())));
            let answers = futures_util::stream::unfold(state, move |state| async move {
                let (mut answers, acks, guard, mut stopped) = state?;
                let answer = tokio::select! {
                    biased;
                    answer = acks.next(&mut answers, timeout) => answer?,
                    () = &mut stopped => Err(shutting_down()),
                };
                let answer =
                    answer.map_err(|status| unreachable(&status)).and_then(|it| append_answer(&it));
                // A former leader reads the stream to its end, and would spin on an error that repeats.
                let state = answer.is_ok().then_some((answers, acks, guard, stopped));
                Some((answer, state))
            });
            Ok(answers.boxed())
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        let request = with_timeout(self.vote_request(&rpc), option.hard_ttl());
        let call = async { self.log_result(self.client(Lane::Control)?.vote(request).await) };
        vote_answer(within(option.hard_ttl(), call).await?.get_ref())
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        let request = with_timeout(self.vote_request(&rpc), option.hard_ttl());
        let call = async { self.log_result(self.client(Lane::Control)?.pre_vote(request).await) };
        vote_answer(within(option.hard_ttl(), call).await?.get_ref())
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let SnapshotData::Stored(store) = snapshot.snapshot else {
            let status = Status::internal("cannot send a snapshot that is not installed");
            return Err(unreachable(&status).into());
        };
        let header = pb::SnapshotHeader {
            cluster: self.cluster.to_vec(),
            target: self.target,
            vote: Some(vote_to_wire(&vote)),
            last_log_id: snapshot.meta.last_log_id.as_ref().map(log_id_to_wire),
            last_membership: Some(stored_membership_to_wire(&snapshot.meta.last_membership)),
            ..pb::SnapshotHeader::default()
        };
        let index = snapshot.meta.last_log_id.as_ref().map_or(0, |id| id.index);
        let peers = Arc::clone(&self.peers);
        let _retention = peers.retention.begin(self.target, index);
        let (sending, from) = self.resume_or_start(store, index).await?;
        let outgoing = Arc::clone(&self.peers.outgoing);
        let frames = frames(sending, self.target, from, header, outgoing);
        let (progress, target) = (Arc::clone(&peers), self.target);
        let frames = frames.inspect(move |_| progress.retention.record_progress(target));
        let mut client = self.client(Lane::Bulk)?;
        let send = client.install_snapshot(with_timeout(frames, SNAPSHOT_TIMEOUT));
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            answer = send => match answer {
                Ok(answer) => {
                    self.peers.outgoing.forget(self.target);
                    let vote = required_vote(answer.get_ref().vote.as_ref())?;
                    Ok(SnapshotResponse::new(vote))
                }
                Err(status) => Err(unreachable(&status).into()),
            },
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<Types>> {
        let request = pb::TransferLeaderRequest {
            cluster: self.cluster.to_vec(),
            target: self.target,
            from_leader: Some(vote_to_wire(rpc.from_leader())),
            to: *rpc.to_node_id(),
            last_log_id: rpc.last_log_id().map(log_id_to_wire),
        };
        let request = with_timeout(request, option.hard_ttl());
        let call =
            async { self.log_result(self.client(Lane::Control)?.transfer_leader(request).await) };
        within(option.hard_ttl(), call).await.map(|_| Ok(()))
    }
}
