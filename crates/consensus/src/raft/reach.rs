//! Finds the faults that leave a replica running but unable to serve, by comparing probes of several peers.
//!
//! A probe does not depend on the peer's load (`peers/door.rs`), so an overloaded cluster has none of these faults:
//!
//! - The leader sends heartbeats, but its peer port is blocked or its link is slow. A follower that finds this is not
//!   ready. If the other voters answer in half the time, the leader counts as gone for `members/early_election.rs`. The
//!   followers replace it, because a transfer would wait for its log to cross the slow link.
//! - This replica receives nothing from a leader, and no election will change that: another voter leads, or no majority
//!   has been in reach for a while. It is cut off, and fails its requests without waiting for a leader.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use stint_pause::RetryPause;
use stint_proto::peer::v1 as pb;
use tokio::time::{sleep, timeout};

use crate::limits::{LINK_PATIENCE, PROBE_STEPS};
use crate::peers::Lane;
use crate::raft::node::{Node, Role};
use crate::raft::silence::{overdue, round_trips, sleep_in_steps};

/// Runs until shutdown.
pub(crate) async fn watch(node: Arc<Node>) {
    tokio::join!(biased; watch_link(&node), watch_contact(&node));
}

/// Probes each new leader, and then whenever the link is suspected or broken.
async fn watch_link(node: &Node) {
    let (link, mut roles) = (&node.leader_contact.link, node.role.subscribe());
    let mut pause = RetryPause::new(overdue(node), LINK_PATIENCE);
    loop {
        let role = *roles.borrow_and_update();
        let round = async {
            check_link(node, role).await;
            if link.broken_for().is_some() {
                sleep(pause.take()).await;
            } else {
                pause.reset();
                sleep(overdue(node) / 2).await;
                link.suspected.notified().await;
            }
        };
        tokio::select! {
            biased;
            changed = roles.changed() => if changed.is_err() { return },
            () = round => continue,
        }
        pause.reset();
    }
}

async fn check_link(node: &Node, role: Role) {
    let link = &node.leader_contact.link;
    if role.is_leader {
        // A leader may be replaced because of its own link, so it is not ready afterwards until a probe succeeds.
        return link.set_broken(true);
    }
    let Some(leader) = role.leader else { return };
    let Some(is_broken) = is_link_broken(node, leader).await else { return };
    let is_new = link.broken_for().is_none();
    link.set_broken(is_broken);
    // A brief fault may have used up the blame on this same leader.
    if is_broken
        && reaches_majority(node, Some(leader)).await
        && (link.blame(role.term) || is_new && link.is_at_fault(role.term))
    {
        let leader = format!("{leader:012x}");
        tracing::warn!(leader, "the leader's peer port is blocked, or its link is slow");
        node.leader_streams.record_silence(role.term);
    }
}

/// Probes the leader. A process that stalls answers late too, so the answer must also be later than another message of the
/// leader. Returns `None` if that leaves the question open.
async fn is_link_broken(node: &Node, leader: u64) -> Option<bool> {
    let (member, _) = node.nodes().remove(&leader)?;
    // A name server that fails says nothing about the link.
    let probe = node.peers.prepare_probe(leader, &member.peer_address).await.ok()?;
    let mut answered = pin!(async {
        if probe.await.is_err() {
            std::future::pending::<()>().await;
        }
    });
    let (contact, longest) = (&node.leader_contact, node.timing.election_max);
    let (step, distance) = (overdue(node) / PROBE_STEPS, round_trips(node, leader));
    let (mut waited, mut since_contact) = (Duration::ZERO, Duration::ZERO);
    while waited < longest + LINK_PATIENCE {
        // A voter that asks for an early election has waited already.
        let factor: u32 = if contact.link.was_asked_within(longest) { 1 } else { 2 };
        let limit = (factor * overdue(node) + distance).min(longest);
        if waited >= limit && since_contact > overdue(node) / 2 {
            return Some(true);
        }
        if timeout(step, &mut answered).await.is_ok() {
            return (waited < limit).then_some(false);
        }
        waited += step;
        if contact.elapsed().is_some_and(|ago| ago < waited) {
            since_contact += step;
        }
    }
    None
}

async fn watch_contact(node: &Node) {
    let (contact, lease) = (&node.leader_contact, node.timing.election_max);
    loop {
        let is_overdue = contact.elapsed().is_some() && node.quiet_for() >= lease;
        // The record is repeated, because a request can start to wait just after it.
        if is_overdue && (contact.is_cut_off(node.quiet_for()) || is_left_out(node).await) {
            contact.record_cut_off();
        }
        sleep(lease.saturating_sub(node.quiet_for()).max(overdue(node) / 2)).await;
    }
}

/// Returns whether it is useless to wait for an election. The outage ends the wait in any case.
async fn is_left_out(node: &Node) -> bool {
    if node.leader_outage().is_some() {
        return false;
    }
    let is_another_leading = async {
        let mut found = false;
        let search = async {
            found = finds_leader(node).await;
            std::future::pending::<()>().await;
        };
        // The wait continues after an answer, because a new leader's first heartbeat may be on its way.
        tokio::select! {
            biased;
            () = search => {}
            () = sleep_in_steps(overdue(node)) => {}
        }
        found
    };
    let (is_another_leading, has_majority) =
        tokio::join!(biased; is_another_leading, reaches_majority(node, None));
    let (quiet, lease) = (node.quiet_for(), node.timing.election_max);
    if !has_majority && quiet >= lease {
        node.leader_contact.record_isolated();
    }
    // Requests outlast a network outage of a second.
    is_another_leading && quiet >= lease || !has_majority && quiet >= lease * 5 / 2
}

/// Returns whether another member leads, and a majority confirms that.
async fn finds_leader(node: &Node) -> bool {
    let mut answers: FuturesUnordered<_> =
        node.other_nodes().into_iter().map(|(id, address)| leads(node, id, address)).collect();
    while let Some(is_leader) = answers.next().await {
        if is_leader {
            return true;
        }
    }
    false
}

async fn leads(node: &Node, id: u64, address: String) -> bool {
    let Ok(mut client) = node.peers.client(id, &address, Lane::Request) else { return false };
    let answer = client.read_index(pb::ReadIndexRequest { cluster: node.cluster.to_vec() }).await;
    let result = answer.ok().and_then(|answer| answer.into_inner().result);
    matches!(result, Some(pb::read_index_response::Result::ReadIndex(_)))
}

/// Returns whether the hosts of a majority of the voters answer a probe, without counting `except`.
async fn reaches_majority(node: &Node, except: Option<u64>) -> bool {
    let mut voters = node.nodes();
    voters.retain(|_, (_, is_voter)| *is_voter);
    let count = voters.len();
    voters.retain(|id, _| Some(*id) != except);
    let probes: Vec<_> = voters
        .into_iter()
        .map(|(id, (member, _))| reaches(node, id, member.peer_address))
        .collect();
    2 * join_all(probes).await.into_iter().filter(|is_reached| *is_reached).count() > count
}

/// Returns whether a voter's host answers. One that refuses the connection may be restarting its replica.
async fn reaches(node: &Node, id: u64, address: String) -> bool {
    if id == node.id.get() {
        return true;
    }
    let limit = (overdue(node) + round_trips(node, id)).min(node.timing.election_max);
    tokio::select! {
        biased;
        answer = node.peers.probe(id, &address) => {
            answer.err().is_none_or(|error| error.kind() == io::ErrorKind::ConnectionRefused)
        }
        () = sleep_in_steps(limit) => false,
    }
}
