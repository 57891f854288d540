//! Detects a disk rollback: a replica started from an older copy of its data, after acknowledging newer
//! entries.
//!
//! Raft assumes that acknowledged entries stay on disk. Suppose an entry was committed because the leader and
//! this replica had it. The older copy lacks it, and together with a third replica that was down at the time
//! it could elect a leader without that entry. A starting replica therefore polls its peers before it
//! participates, and waits about one election for those that do not respond. They report their commit index
//! and what this replica has acknowledged to them (see `confirmed.rs`).
//!
//! If its log ends before that, the replica persists the missing log ID as its vote floor before it
//! participates. Until a leader has replicated up to the floor, it does not campaign and rejects candidates
//! whose logs end below the floor, exactly as it would have with its original disk. Healthy replicas never
//! elect a candidate that lacks a committed entry, so the floor costs them nothing, even when all start at
//! once. The replica's acknowledgements still count, because each one covers all entries up to its index.
//!
//! The same poll detects a copy that runs on another machine next to the original: no other process may
//! answer at this replica's registered peer address.

use std::fmt;
use std::sync::Arc;

use futures_util::future::{join, join_all};
use openraft::raft::{VoteRequest, VoteResponse};
use prost::Message as _;
use stint_proto::log::v1 as pb;
use stint_proto::peer::v1::ClockResponse;
use stint_storage::{Durable, Log};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::blocking::blocking;
use crate::config::InitialMembers;
use crate::error::Error;
use crate::inner::Inner;
use crate::limits::{ADMISSION_RETRY_DELAY, CATCH_UP_CHECK_INTERVAL};
use crate::members::confirmed::{Confirmed, Position};
use crate::members::disks;
use crate::members::poll::{self, PeerStatus};
use crate::raft_types::{LeaderId, LogId, Types, Vote, log_id_of, log_id_to_wire, vote_of};

/// The vote floor's key in the log's metadata.
const VOTE_FLOOR_KEY: &str = "owed";

/// A random ID that a process generates at startup.
pub(crate) type ProcessId = [u8; 16];

/// State for detecting disk rollbacks, of this replica and of its peers.
pub(crate) struct RollbackState {
    /// The ID of this process.
    pub(crate) run: ProcessId,
    /// What the peers have acknowledged to this replica.
    pub(crate) confirmed: Confirmed,
    pub(crate) vote_floor: VoteFloor,
    /// Becomes true once the startup checks allow this replica to participate under its ID.
    pub(crate) admitted: watch::Sender<bool>,
}

impl RollbackState {
    pub(crate) fn read(log: &Log) -> Result<Self, Error> {
        let mut run = ProcessId::default();
        getrandom::fill(&mut run).map_err(|error| Error::Failed(error.to_string()))?;
        let (confirmed, vote_floor) = (Confirmed::read(log)?, VoteFloor::read(log)?);
        Ok(Self { run, confirmed, vote_floor, admitted: watch::Sender::new(false) })
    }
}

/// The Raft progress that a peer reports. Comparing it with the local log shows whether this replica has lost
/// data.
pub(crate) struct PeerRecord {
    vote: LeaderId,
    committed: Option<LogId>,
    confirmed: Option<Position>,
}

impl PeerRecord {
    /// Decodes the progress from a status response. Returns `None` for an older version that sends none.
    pub(crate) fn of_wire(answer: &ClockResponse) -> Option<Self> {
        Some(Self {
            vote: vote_of(answer.vote.as_ref()?).leader_id,
            committed: answer.committed.as_ref().map(log_id_of),
            confirmed: answer.confirmed.as_ref().map(Position::of_wire),
        })
    }
}

/// The log ID that a candidate, including this replica, must have reached to get this replica's vote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RequiredLog {
    last: LogId,
    /// The peer that reported the entry.
    by: u64,
    /// The index at which the local log ended. Set only if this replica had acknowledged later entries, which
    /// proves a rollback.
    had: Option<u64>,
}

impl fmt::Display for RequiredLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { last, by, had } = self;
        match had {
            Some(had) => write!(
                f,
                "the disk of this replica was rolled back: its log ends at entry {had}, but replica \
                 {by:012x} knows that it had entry {}. It will not vote until a leader has brought it up \
                 to date, which happens automatically. Until then keep the other replicas running, \
                 especially {by:012x}, and do not restore any other disk",
                last.index
            ),
            None => write!(
                f,
                "this replica lacks entries up to {}, which replica {by:012x} reports as committed, and \
                 will not vote for a candidate without them: start the replicas that have them, \
                 especially {by:012x}",
                last.index
            ),
        }
    }
}

/// The persistent vote floor of this replica, if it has one.
pub(crate) struct VoteFloor {
    log: Log,
    required: watch::Sender<Option<RequiredLog>>,
}

impl VoteFloor {
    pub(crate) fn read(log: &Log) -> Result<Self, Error> {
        let failed = |error: &dyn fmt::Display| Error::Failed(format!("the log: {error}"));
        let stored = log
            .get(VOTE_FLOOR_KEY)
            .map_err(|error| failed(&error))?
            .filter(|stored| !stored.is_empty());
        let stored = stored.map(|stored| pb::Owed::decode(stored.as_slice())).transpose();
        let required = stored.map_err(|error| failed(&error))?.and_then(|stored| {
            let pb::Owed { last, by, had } = stored;
            Some(RequiredLog { last: log_id_of(&last?), by, had })
        });
        Ok(Self { log: log.clone(), required: watch::Sender::new(required) })
    }

    pub(crate) fn required(&self) -> Option<RequiredLog> {
        self.required.borrow().clone()
    }

    async fn set(&self, required: Option<RequiredLog>) -> Result<(), Error> {
        let (log, stored) = (self.log.clone(), required.as_ref().map(to_wire).unwrap_or_default());
        let put = blocking(move || log.put(VOTE_FLOOR_KEY, &stored, Durable::Now));
        let put = put.await.map_err(|error| Error::Failed(error.to_string()))?;
        put.map_err(|error| Error::Failed(format!("the log: {error}")))?;
        self.required.send_replace(required);
        Ok(())
    }
}

fn to_wire(required: &RequiredLog) -> Vec<u8> {
    let RequiredLog { last, by, had } = required;
    pb::Owed { last: Some(log_id_to_wire(last)), by: *by, had: *had }.encode_to_vec()
}

/// Clears the vote floor during a repair, which makes this replica's log authoritative.
pub(crate) fn clear_vote_floor(log: &Log) -> Result<(), stint_storage::Error> {
    if log.get(VOTE_FLOOR_KEY)?.is_some_and(|stored| !stored.is_empty()) {
        log.put(VOTE_FLOOR_KEY, &[], Durable::Now)?;
    }
    Ok(())
}

/// Admits this replica after polling its peers, then lets it campaign whenever it has no vote floor. Runs
/// until shutdown. The initial members are given if this replica bootstraps the cluster.
pub(crate) async fn run(inner: Arc<Inner>, initial_members: Option<InitialMembers>) {
    match initial_members {
        Some(initial_members) => disks::admit(&inner, initial_members).await,
        None => check_at_startup(&inner).await,
    }
    if inner.failure.current_error().is_some() {
        return;
    }
    inner.rollback.admitted.send_replace(true);
    let mut required = inner.rollback.vote_floor.required.subscribe();
    loop {
        let last = required.borrow_and_update().as_ref().map(|RequiredLog { last, .. }| *last);
        inner.raft.runtime_config().elect(last.is_none());
        let Some(last) = last else {
            if required.changed().await.is_err() {
                return;
            }
            continue;
        };
        tokio::time::sleep(CATCH_UP_CHECK_INTERVAL).await;
        if let Ok((_, own_last)) = inner.log.position().await
            && own_last >= Some(last)
        {
            tracing::info!(
                last = own_last.map(|id| id.index),
                "this replica has caught up and votes again"
            );
            if let Err(error) = inner.rollback.vote_floor.set(None).await {
                return inner.failure.record(error);
            }
        }
    }
}

/// Polls all other voters at startup, and waits about one election for those that do not respond.
async fn check_at_startup(inner: &Arc<Inner>) {
    let end = Instant::now() + 2 * inner.timing.election_max;
    let others = poll::other_voters(inner).unwrap_or_default();
    let polls = others.iter().map(|(id, address)| async move {
        let answer = async {
            loop {
                if let Some(answer) = poll::poll_peer(inner, *id, address).await {
                    return answer;
                }
                tokio::time::sleep(ADMISSION_RETRY_DELAY).await;
            }
        };
        if let Ok(answer) = timeout_at(end, answer).await {
            handle_status(inner, &answer, true).await;
        }
    });
    let duplicate_check = timeout_at(end, check_for_duplicate(inner));
    drop(join(join_all(polls), duplicate_check).await);
}

/// Compares a peer's view with the local log, and sets the vote floor if entries are missing. At startup
/// anything may have been lost. A running replica often lags harmlessly, so then only a lost acknowledgement
/// counts.
pub(crate) async fn handle_status(inner: &Inner, answer: &PeerStatus, is_start: bool) {
    let Some(PeerRecord { vote, committed, confirmed }) = &answer.record_of_us else { return };
    let confirmed =
        confirmed.as_ref().filter(|confirmed| is_start || seems_behind(inner, confirmed));
    if !is_start && confirmed.is_none() {
        return;
    }
    let Ok((own_vote, last)) = inner.log.position().await else { return };
    let own_leader = own_vote.map(|vote| vote.leader_id);
    let own = own_leader.map(|leader| Position { leader, last });
    let rolled_back = confirmed.filter(|confirmed| Some(*confirmed) > own.as_ref());
    if !is_start && rolled_back.is_none() {
        return;
    }
    if Some(*vote) > own_leader {
        catch_up_votes(inner, *vote, last).await;
    }
    let needed = rolled_back.and_then(|confirmed| confirmed.last).max(*committed);
    let Some(needed) = needed.filter(|needed| Some(needed) > last.as_ref()) else { return };
    if inner.rollback.vote_floor.required().is_some_and(|required| required.last >= needed) {
        return;
    }
    let had = rolled_back.map(|_| last.map_or(0, |id| id.index));
    let required = RequiredLog { last: needed, by: answer.peer, had };
    if had.is_some() {
        tracing::error!("{required}");
    }
    inner.raft.runtime_config().elect(false);
    if let Err(error) = inner.rollback.vote_floor.set(Some(required)).await {
        inner.failure.record(error);
    }
}

/// Compares an acknowledged position with the Raft metrics, which may be slightly stale.
fn seems_behind(inner: &Inner, confirmed: &Position) -> bool {
    let metrics = inner.metrics();
    let last = confirmed.last.as_ref().map(|id| id.index);
    (metrics.vote.leader_id, metrics.last_log_index) < (confirmed.leader, last)
}

/// Makes Raft adopt a peer's higher vote, as the peer's next message would. This replica may already have
/// voted in that term and forgotten for whom.
async fn catch_up_votes(inner: &Inner, leader_id: LeaderId, last_log_id: Option<LogId>) {
    let vote = Vote { leader_id, committed: false };
    // The leadership transfer flag makes Raft accept the vote without waiting for the leader lease to expire.
    let request = VoteRequest::<Types> { vote, last_log_id, leadership_transfer: true };
    if let Err(error) = inner.raft.vote(request).await {
        tracing::warn!(%error, "cannot adopt a peer's higher vote");
    }
}

/// Stops this replica if another process answers at its registered peer address, since this one is then a
/// copy.
pub(crate) async fn check_for_duplicate(inner: &Arc<Inner>) {
    let address = {
        let metrics = inner.metrics();
        let node = metrics.membership_config.membership().get_node(&inner.id.get());
        node.map(|node| node.peer_address.clone())
    };
    let Some(address) = address else { return };
    let answer = poll::poll_peer(inner, inner.id.get(), &address).await;
    if let Some(run) = answer.and_then(|answer| answer.run)
        && run != inner.rollback.run
    {
        inner.failure.record(Error::Failed(format!(
            "replica {0} runs twice: another process with the same id and data answers at its peer address \
             {address}. This process is the copy: stop it and remove its data directory. To add a replica, \
             run `stint cluster invite`, then `stint cluster join` with a new id and an empty data directory",
            inner.id
        )));
    }
}

impl Inner {
    /// Explains the vote floor to the operator, if it is due to a rollback or the cluster has no leader.
    pub(crate) fn no_vote_reason(&self) -> Option<String> {
        let required = self.rollback.vote_floor.required()?;
        (required.had.is_some() || self.leader_outage().is_some()).then(|| required.to_string())
    }

    /// Returns the vote floor if the log is below it right now. The stored floor is cleared only after a
    /// delay.
    pub(crate) async fn missing_entries(&self) -> Option<RequiredLog> {
        let required = self.rollback.vote_floor.required()?;
        let own_last = self.log.position().await.ok().and_then(|(_, last)| last);
        (own_last.as_ref() < Some(&required.last)).then_some(required)
    }

    /// Returns a rejection if the candidate's log ends below the vote floor.
    pub(crate) fn vote_refusal(&self, request: &VoteRequest<Types>) -> Option<VoteResponse<Types>> {
        let RequiredLog { last, .. } = self.rollback.vote_floor.required()?;
        let vote = self.metrics().vote;
        let is_behind = request.last_log_id.as_ref() < Some(&last);
        is_behind.then_some(VoteResponse { vote, vote_granted: false, last_log_id: Some(last) })
    }
}
