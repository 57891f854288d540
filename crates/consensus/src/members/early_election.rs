//! Elects a leader without waiting for a timeout, when the previous one is gone.
//!
//! A leader counts as gone when all its streams have ended and its peer port refuses connections, when it is silent
//! (`raft/silence.rs`), or when it cannot be called (`raft/reach.rs`). One that is overloaded does not look like that, and is
//! left to Raft's timeouts.
//!
//! A follower that finds the leader gone asks for a pre-vote. Each voter checks the leader itself, and only then
//! ignores its lease. Logs and vote floors are compared as in any pre-vote. With a majority, the follower campaigns as
//! if the leader had transferred leadership to it. Without one, nothing has changed, not even a lease.
//!
//! A firewall can make a live leader look gone to a majority. That costs an election, but not safety, because the
//! leader's lease only prevents needless elections: every read confirms a quorum (`requests/read.rs`), and a new
//! leader restarts the timers of the workers' leases (`tasks/ticker.rs`). Reads must never rely on that lease.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use openraft::raft::{TransferLeaderRequest, VoteRequest, VoteResponse};
use stint_pause::RetryPause;
use stint_proto::peer::v1 as pb;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;

use crate::limits::{EARLY_ELECTION_GRACE, EARLY_ELECTION_RETRY_DELAY};
use crate::members::group::Group;
use crate::peers::Lane;
use crate::raft::node::Node;
use crate::raft::silence::is_silent;
use crate::raft_types::{LogId, Types, Vote, log_id_of, log_id_to_wire, vote_of, vote_to_wire};

/// Runs until shutdown.
pub(crate) async fn run(group: Arc<Group>) {
    let mut streams = group.node().leader_streams.subscribe();
    while streams.changed().await.is_ok() {
        let Some(leader) = group.node().vote().await else { return };
        replace_if_gone(&group, leader).await;
    }
}

/// Tries to succeed a leader, until its lease expires and Raft's own election is near.
async fn replace_if_gone(group: &Group, leader: Vote) {
    let node = group.node();
    let started = Instant::now();
    let mut pause = RetryPause::new(EARLY_ELECTION_RETRY_DELAY, node.timing.election_max);
    while started.elapsed() < node.timing.election_max
        && node.vote().await == Some(leader)
        && (is_disconnected(node, leader) || is_unresponsive(node, leader))
    {
        // All followers notice at the same moment. To avoid competing, each leaves a turn to every better candidate.
        if is_gone(node, leader).await
            && group.missing_entries().await.is_none()
            && let Some(better_candidates) = pre_vote(node, leader).await
            && started.elapsed() >= node.timing.election_min * better_candidates
        {
            return campaign(node, leader).await;
        }
        sleep(pause.take()).await;
    }
}

/// Returns whether to grant an early pre-vote, to which Raft has given `answer` under the leader's lease.
pub(crate) async fn grants(
    node: &Node,
    request: &VoteRequest<Types>,
    answer: &VoteResponse<Types>,
) -> bool {
    request.vote.leader_id.term == answer.vote.leader_id.term + 1
        && request.last_log_id >= answer.last_log_id
        && is_gone(node, answer.vote).await
}

/// Rejects the entries of a leader that this replica has just agreed to replace. With them, its log would outgrow the
/// candidate's before the vote.
pub(crate) fn check_not_replacing(
    node: &Node,
    append: &pb::AppendEntriesRequest,
) -> Result<(), Status> {
    let is_replacing = |vote: Vote| {
        node.leader_contact.link.is_replacing(vote.leader_id.term, node.timing.election_min)
    };
    if !append.entries.is_empty() && append.vote.as_ref().map(vote_of).is_some_and(is_replacing) {
        return Err(Status::failed_precondition("this replica is electing another leader"));
    }
    Ok(())
}

fn is_unresponsive(node: &Node, leader: Vote) -> bool {
    let term = leader.leader_id.term;
    is_silent(node, term) || node.leader_contact.link.is_at_fault(term)
}

/// Returns whether the vote is for another replica that was elected, and has no stream to this one.
fn is_disconnected(node: &Node, leader: Vote) -> bool {
    leader.committed
        && leader.leader_id.node_id != node.id.get()
        && !node.leader_streams.has_any(leader.leader_id)
}

async fn is_gone(node: &Node, leader: Vote) -> bool {
    let id = leader.leader_id.node_id;
    let Some((member, _)) = node.nodes().remove(&id) else { return false };
    is_unresponsive(node, leader)
        || is_disconnected(node, leader)
            && node.peers.refuses_connections(id, &member.peer_address).await
}

/// Asks the other voters. If a majority agrees, returns how many of them would win against this replica: those with a
/// longer log, or with the same log and a higher ID.
async fn pre_vote(node: &Node, leader: Vote) -> Option<u32> {
    let us = node.id.get();
    let voter_sets = node.metrics().membership_config.membership().get_joint_config().clone();
    let mut voters = node.nodes();
    voters.retain(|id, (_, is_voter)| *is_voter && *id != leader.leader_id.node_id);
    // A learner does not campaign.
    voters.remove(&us)?;
    let last = node.raft.with_raft_state(|state| state.log_ids.last().copied()).await.ok()?;
    let vote = Vote::new(leader.leader_id.term + 1, us);
    let mut answers: FuturesUnordered<_> = voters
        .into_iter()
        .map(|(id, (member, _))| async move {
            (id, ask(node, id, &member.peer_address, vote, last).await)
        })
        .collect();
    let (mut granted, mut better_candidates) = (BTreeSet::from([us]), 0);
    let mut answered = granted.clone();
    let mut end = Instant::now() + node.timing.election_min;
    while let Ok(Some((id, answer))) = timeout_at(end, answers.next()).await {
        let Some(answer) = answer else { continue };
        if answer.vote.is_some_and(|vote| vote_of(&vote).leader_id > leader.leader_id) {
            // Another election has begun.
            return None;
        }
        better_candidates +=
            u32::from((answer.last_log_id.as_ref().map(log_id_of), id) > (last, us));
        granted.extend(answer.is_granted.then_some(id));
        // A voter that refuses may notice the loss a moment later. Asking it again beats waiting for a silent one.
        answered.insert(id);
        if is_quorum(&voter_sets, &answered) {
            end = end.min(Instant::now() + EARLY_ELECTION_GRACE);
        }
    }
    is_quorum(&voter_sets, &granted).then_some(better_candidates)
}

async fn ask(
    node: &Node,
    target: u64,
    address: &str,
    vote: Vote,
    last: Option<LogId>,
) -> Option<pb::VoteResponse> {
    let request = pb::VoteRequest {
        cluster: node.cluster.to_vec(),
        target,
        vote: Some(vote_to_wire(&vote)),
        last_log_id: last.as_ref().map(log_id_to_wire),
        is_leader_transfer: false,
        is_leader_gone: true,
    };
    let mut client = node.peers.client(target, address, Lane::Control).ok()?;
    Some(client.pre_vote(request).await.ok()?.into_inner())
}

/// Returns whether `granted` has a majority of each set. There are two sets during a membership change.
fn is_quorum(voter_sets: &[BTreeSet<u64>], granted: &BTreeSet<u64>) -> bool {
    voter_sets.iter().all(|voters| 2 * voters.intersection(granted).count() > voters.len())
}

/// Starts an election. Raft ignores the request if its vote is no longer `leader`.
async fn campaign(node: &Node, leader: Vote) {
    tracing::info!(
        leader = format!("{:012x}", leader.leader_id.node_id),
        "a majority of the voters finds the leader gone; starting an election"
    );
    let transfer = TransferLeaderRequest::new(leader, node.id.get(), None);
    // `raft::watch` reports it if Raft has stopped.
    if let Ok(Err(error)) = node.raft.handle_transfer_leader(transfer).await {
        tracing::info!(%error, "the election was not started");
    }
}
