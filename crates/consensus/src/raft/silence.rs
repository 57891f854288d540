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
                node.leader_contact.link.suspect();
                if is_unanswered(&node, leader, role.term).await {
                    node.leader_streams.record_silence(role.term);
                }
                sleep(overdue(&node) / 4).await;
            }
        }
    }
}

/// Returns the time without contact after which a follower probes. It is longer than a heartbeat's interval.
pub(super) fn overdue(node: &Node) -> Duration {
    node.timing.election_min * 2 / 3
}

/// Returns the time that a probe of this peer may take because of its distance.
pub(super) fn round_trips(node: &Node, peer: u64) -> Duration {
    PROBE_ROUND_TRIPS * node.peer_table.report(peer).map_or_default(|it| it.round_trip)
}

/// Sleeps so that a stall of this process uses up only a part of the time.
pub(super) async fn sleep_in_steps(time: Duration) {
    for _ in 0..PROBE_STEPS {
        sleep(time / PROBE_STEPS).await;
    }
}

async fn is_unanswered(node: &Node, leader: u64, term: u64) -> bool {
    let Some((member, _)) = node.nodes().remove(&leader) else { return false };
    let (started, wait) =
        (Instant::now(), sleep_in_steps(overdue(node) + round_trips(node, leader)));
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

/// Awaits a request to the current leader, unless that is found silent and a later term has begun. A request that fails
/// or is slow makes `raft/reach.rs` probe the link.
pub(crate) async fn unless_replaced<T>(
    node: &Node,
    request: impl Future<Output = Result<T, tonic::Status>>,
) -> Result<T, tonic::Status> {
    let Role { term, .. } = *node.role.borrow();
    let replaced = async {
        node.leader_streams.silence(term).await;
        drop(node.role.subscribe().wait_for(|role| role.term > term).await);
    };
    let suspect = async {
        sleep(overdue(node) / 2).await;
        node.leader_contact.link.suspect();
        std::future::pending().await
    };
    tokio::select! {
        biased;
        answer = request => answer.inspect_err(|_| node.leader_contact.link.suspect()),
        never = suspect => never,
        () = replaced => Err(tonic::Status::unavailable("it fell silent and was replaced")),
    }
}
