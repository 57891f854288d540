//! Keeps a replica's managed certificates current, and reports keys that a rotation has left behind.
//!
//! A replica with outdated keys never gets the new ones by itself, because a removed replica or a stolen copy of
//! a disk could ask in the same way. An operator has to copy them, so both sides say how.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use stint_core::WorkerId;
use stint_tls::{KEYRING_FILE, KeyringMismatch, Managed};

use crate::error::Error;
use crate::limits::CERTIFICATES_CHECK_INTERVAL;
use crate::members::authority::change;
use crate::members::changes::stop_as_removed;
use crate::members::group::Group;
use crate::raft::node::Node;

/// Runs until shutdown, if the cluster manages its certificates.
pub(crate) async fn run(group: Arc<Group>) {
    let node = group.node();
    let Some(managed) = node.peers.managed() else { return };
    if let Err(error) = change(managed, Managed::repair_ca_file).await {
        tracing::warn!(error, "cannot update the file with the authority for clients");
    }
    let mut was_outdated = false;
    loop {
        let now = node.clock.now().map(|now| UNIX_EPOCH + Duration::from_millis(now.as_ms()));
        let removed = removed_replicas(node);
        if let Err(error) = change(managed, move |it| it.follow_cluster(now, removed)).await {
            tracing::error!(error, "failed to renew certificates");
        }
        if is_removed(node, managed) {
            return stop_as_removed(&group).await;
        }
        check_callers(node, managed);
        let warning = local_warning(node, managed);
        if let Some(warning) = warning.as_ref().filter(|_| !was_outdated) {
            tracing::error!("{warning}");
        }
        was_outdated = warning.is_some();
        node.notices.lock().insert("keyring", warning.into_iter().collect());
        tokio::time::sleep(CERTIFICATES_CHECK_INTERVAL).await;
    }
}

/// Stops a sole voter if a caller has proved that the cluster has rotated its keys without it.
pub(super) fn check_callers(node: &Node, managed: &Managed) {
    if managed.has_newer_caller() {
        stop_if_sole_voter(node);
    }
}

/// Stops a sole voter that has learned of a newer member, and returns the reason. No replica can join without a sole
/// voter, so its disk was rolled back. If it has elected itself since, its log has other entries under the cluster's IDs.
pub(crate) fn stop_if_sole_voter(node: &Node) -> Option<String> {
    if !is_sole_voter(node) {
        return None;
    }
    let reason = format!(
        "the data of replica {} was rolled back to when it was the only voter, before other \
         replicas joined, so it cannot rejoin. {}",
        node.id,
        replacement(node.id.get())
    );
    node.failure.record(Error::Failed(reason.clone()));
    Some(reason)
}

pub(super) fn is_sole_voter(node: &Node) -> bool {
    node.metrics().membership_config.membership().voter_ids().eq([node.id.get()])
}

/// Returns whether this replica's lack of a leader is explained by its removal or its outdated keys.
pub(crate) fn is_shut_out(node: &Node) -> bool {
    let is_local =
        |mismatch| matches!(mismatch, KeyringMismatch::Removed | KeyringMismatch::LocalOutdated);
    let is_outdated = |managed: &Arc<Managed>| {
        managed.has_newer_caller() || managed.mismatches().into_values().any(is_local)
    };
    node.peers.managed().is_some_and(is_outdated) || node.applied.read().state.is_removed(node.id)
}

/// Returns the cause and the fix if a member has outdated keys.
pub(super) fn remote_warning(
    node: &Node,
    member: u64,
    address: &str,
    has_leader: bool,
) -> Option<String> {
    let managed = node.peers.managed()?;
    let mismatch = *managed.mismatches().get(&member)?;
    let is_remote = mismatch == KeyringMismatch::RemoteOutdated
        || (mismatch == KeyringMismatch::Unknown && has_leader);
    is_remote.then(|| {
        format!(
            "its {KEYRING_FILE} is from before a rotation of the authority, as after a rollback of its \
             data. On the host of replica {}, run `scp {} {}:DATA_DIR/{KEYRING_FILE}`, where DATA_DIR is \
             the data directory of replica {member:012x}, and then restart that replica. {}",
            node.id,
            managed.keyring_file().display(),
            host_of(address),
            replacement(member)
        )
    })
}

/// Returns the cause and the fix if this replica has outdated keys.
fn local_warning(node: &Node, managed: &Managed) -> Option<String> {
    let members: BTreeMap<_, _> = node.other_nodes().into_iter().collect();
    let mut mismatches = managed.mismatches();
    mismatches.retain(|id, _| members.contains_key(id));
    let leader = node.metrics().current_leader;
    let has_outage = node.leader_outage().is_some();
    let (host, source, is_certain) = match newer_peer(&mismatches, leader, has_outage) {
        Some((peer, is_certain)) => {
            (host_of(members.get(&peer)?), format!("replica {peer:012x}"), is_certain)
        }
        // The rollback has also undone changes of address, so this replica reaches no member.
        None if has_outage && managed.has_newer_caller() => {
            ("HOST", "any working replica and HOST is its host".to_owned(), true)
        }
        None => return None,
    };
    let condition = if is_certain { "" } else { "if the other replicas have a leader, then " };
    Some(format!(
        "{condition}this replica's {KEYRING_FILE} is from before a rotation of the authority, as after a \
         rollback of its data, so the other replicas reject it. On its host, run \
         `scp {host}:DATA_DIR/{KEYRING_FILE} {}`, where DATA_DIR is the data directory of {source}, \
         and then restart this replica. {}",
        managed.keyring_file().display(),
        replacement(node.id.get())
    ))
}

/// Returns a member whose keys seem newer than this replica's, and whether that is certain.
fn newer_peer(
    mismatches: &BTreeMap<u64, KeyringMismatch>,
    leader: Option<u64>,
    has_outage: bool,
) -> Option<(u64, bool)> {
    let find = |wanted| mismatches.iter().find_map(|(id, it)| (*it == wanted).then_some(*id));
    if let Some(peer) = find(KeyringMismatch::LocalOutdated) {
        return Some((peer, true));
    }
    if has_outage {
        return Some((find(KeyringMismatch::Unknown)?, false));
    }
    // After a rollback during a rotation, heartbeats can still arrive on a connection from before the leader's new
    // certificate, while every new connection fails.
    leader.filter(|id| mismatches.get(id) == Some(&KeyringMismatch::Unknown)).map(|id| (id, true))
}

/// Returns the instructions for replacing a replica.
fn replacement(replica: u64) -> String {
    format!(
        "To replace it, run `stint cluster remove {replica:012x}` and `stint cluster invite`, move its \
         configuration and data away, and run `stint cluster join` on its host"
    )
}

/// Detects a removal whose rotation has closed the connections before this replica learned that it was complete.
fn is_removed(node: &Node, managed: &Managed) -> bool {
    let mismatches = managed.mismatches();
    if mismatches.values().any(|mismatch| *mismatch == KeyringMismatch::Removed) {
        return true;
    }
    // A peer that has not applied the removal yet does not announce it.
    let others = node.other_nodes();
    let is_rejected =
        !others.is_empty() && others.iter().all(|(id, _)| mismatches.contains_key(id));
    is_rejected && node.applied.read().state.is_removed(node.id)
}

/// Returns the replicas whose removal is complete, oldest first.
fn removed_replicas(node: &Node) -> Vec<u64> {
    let view = node.applied.read();
    let removed = view.state.removed_replicas().map(WorkerId::get);
    removed.filter(|id| view.membership.membership().get_node(id).is_none()).collect()
}

fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_untrusted_leader_shows_outdated_keys() {
        let mismatches = [(2, KeyringMismatch::Unknown)].into();
        assert_eq!(newer_peer(&mismatches, Some(2), false), Some((2, true)));
        assert_eq!(
            newer_peer(&mismatches, Some(3), false),
            None,
            "a follower may be the outdated one"
        );
        assert_eq!(newer_peer(&mismatches, None, true), Some((2, false)));
    }
}
