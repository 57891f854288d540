//! Tells a leader that has stopped from one that is slow, sooner than Raft's timeouts can.
//!
//! When a heartbeat is overdue, a follower probes the leader's peer port. A running process answers from a thread of its
//! own (`peers/door.rs`), so an overloaded leader keeps Raft's timeouts. Without an answer or a heartbeat, the leader
//! counts as silent for `members/early_election.rs`.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::limits::{PROBE_ROUND_TRIPS, PROBE_STEPS};
use crate::raft::node::{Node, Role};

/// Runs until shutdown.
pub(crate) async fn watch(node: Arc<Node>) {
    loop {
        let (quiet, role) =
            (node.leader_contact.elapsed().unwrap_or_default(), *node.role.borrow());
        let leader =
            role.leader.filter(|_| !role.is_leader && quiet < 2 * node.timing.election_max);
        match leader {
            None => sleep(overdue(&node)).await,
            Some(_) if quiet < overdue(&node) => sleep(overdue(&node).saturating_sub(quiet)).await,
            Some(leader) => {
                if is_unanswered(&node, leader, role.term).await {
                    node.leader_streams.record_silence(role.term);
                }
                sleep(overdue(&node) / 4).await;
            }
        }
    }
}

/// Returns the time without contact after which a follower probes. It is longer than a heartbeat's interval.
fn overdue(node: &Node) -> Duration {
    node.timing.election_min * 2 / 3
}

async fn is_unanswered(node: &Node, leader: u64, term: u64) -> bool {
    let Some((member, _)) = node.nodes().remove(&leader) else { return false };
    let round_trip = node.peer_table.report(leader).map_or_default(|it| it.round_trip);
    let (started, patience) = (Instant::now(), overdue(node) + PROBE_ROUND_TRIPS * round_trip);
    let wait = async {
        for _ in 0..PROBE_STEPS {
            sleep(patience / PROBE_STEPS).await;
        }
    };
    tokio::select! {
        biased;
        Ok(()) = node.peers.probe(leader, &member.peer_address) => false,
        () = wait => {
            // Contact in a later term is with the successor.
            node.role.borrow().term > term || node.leader_contact.elapsed() >= Some(started.elapsed())
        }
    }
}

/// Returns whether the leader of this term has not answered a probe, and has sent nothing since.
pub(crate) fn is_silent(node: &Node, term: u64) -> bool {
    let since = node.leader_streams.silent_since(term);
    since.is_some_and(|since| node.leader_contact.elapsed() >= Some(since.elapsed()))
}

/// Awaits a request to the current leader, unless that is found silent and a later term has begun.
pub(crate) async fn unless_replaced<T>(
    node: &Node,
    request: impl Future<Output = Result<T, tonic::Status>>,
) -> Result<T, tonic::Status> {
    let Role { term, .. } = *node.role.borrow();
    let replaced = async {
        node.leader_streams.silence(term).await;
        drop(node.role.subscribe().wait_for(|role| role.term > term).await);
    };
    tokio::select! {
        biased;
        answer = request => answer,
        () = replaced => Err(tonic::Status::unavailable("it fell silent and was replaced")),
    }
}
