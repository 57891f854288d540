//! Follows members to new addresses.
//!
//! Each status poll carries the caller's advertised address, and its answer has the addresses at which the responder
//! reaches the others. These are only hints, like those from the operator. A replica uses one if the member does not
//! answer at its current address, and answers at the new one with its own ID and disk. That needs no quorum and changes
//! no entry. A wrong hint cannot split the cluster, because every Raft message names its target.
//!
//! The leader then records the new addresses in the membership, from which workers and clients learn them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::future::{join, join_all};
use futures_util::stream::FuturesUnordered;
use openraft::ChangeMembers;
use stint_core::WorkerId;
use tokio::time::{Instant, sleep, timeout};

use crate::config::Member;
use crate::limits::{
    ADDRESS_CHECK_INTERVAL, ADDRESS_WARNING_DELAY, ADMISSION_RETRY_DELAY, CHANGE_TIMEOUT,
};
use crate::members::changes::check_size;
use crate::members::group::Group;
use crate::members::poll::{poll_at, poll_peer};
use crate::peers::connect_tcp;
use crate::peers::routes::Route;
use crate::raft::node::Node;

/// Runs until shutdown, if this replica was started with its addresses.
pub(crate) async fn run(group: Arc<Group>) {
    let Some(addresses) = &group.addresses else { return };
    let node = group.node();
    node.peers.routes.set_members(node.other_nodes());
    for (id, address) in &addresses.hints {
        node.peers.routes.hint(id.get(), address);
    }
    // Separate loops, because a membership change may wait for a quorum that only new routes can restore.
    join(update_routes(&group), update_membership(&group, &addresses.advertised)).await;
}

async fn update_routes(group: &Arc<Group>) {
    let (node, routes) = (group.node(), &group.node().peers.routes);
    loop {
        routes.set_members(node.other_nodes());
        let members = node.nodes();
        join_all(members.iter().map(|(id, (member, _))| update_route(group, *id, member))).await;
        node.peers.close_unused();
        // The check for a rolled-back disk waits only briefly for the peers.
        let is_admitted = *group.rollback.admitted.borrow();
        let pause = if is_admitted { ADDRESS_CHECK_INTERVAL } else { ADMISSION_RETRY_DELAY };
        timeout(pause, routes.hinted.notified()).await.ok();
    }
}

/// Searches for a member that has several possible addresses.
async fn update_route(group: &Arc<Group>, peer: u64, recorded: &Member) {
    let routes = &group.node().peers.routes;
    let Some(route) = routes.get(peer) else { return };
    let (current, recorded) = (&route.address, &recorded.peer_address);
    if route.hints.is_empty() && current == recorded {
        return;
    }
    let mut candidates = BTreeSet::from([recorded]);
    if route.is_answering && poll_peer(group, peer, current).await.is_some() {
        // Another process with the member's ID would be a clone.
        routes.update(peer, |route| {
            route.hints.clear();
            route.connect_errors.clear();
        });
    } else {
        candidates.extend(route.hints.iter().chain([current]));
    }
    let mut polls = FuturesUnordered::new();
    for address in candidates {
        polls.push(async move { (address, poll_at(group, peer, address).await) });
    }
    while let Some((address, answer)) = polls.next().await {
        let Some(answer) = answer.filter(|answer| answer.has_known_disk) else { continue };
        if address != current {
            let peer = format!("{peer:012x}");
            tracing::info!(peer, address, previous = current, "a peer has a new address");
        }
        let (address, advertised) = (address.clone(), answer.advertised);
        let found = Route { address, is_answering: true, advertised, ..Route::default() };
        return routes.update(peer, |route| *route = found);
    }
}

/// Records changed addresses while this replica leads, and keeps the warnings about addresses current.
async fn update_membership(group: &Arc<Group>, own: &Member) {
    let node = group.node();
    let mut matched_at = Instant::now();
    loop {
        sleep(ADDRESS_CHECK_INTERVAL).await;
        if node.is_leader() {
            timeout(CHANGE_TIMEOUT, record_changes(group, own)).await.ok();
        }
        let mut members = node.nodes();
        join_all(members.iter().map(|(id, (member, _))| check_blocked(node, *id, member))).await;
        let outdated = members.remove(&node.id.get()).filter(|(recorded, _)| recorded != own);
        if outdated.is_none() {
            matched_at = Instant::now();
        }
        let overdue = outdated.filter(|_| matched_at.elapsed() > ADDRESS_WARNING_DELAY);
        let overdue = overdue.map(|(recorded, _)| unrecorded_warning(own, &recorded));
        let warnings = overdue.into_iter().collect();
        node.notices.lock().insert("addresses", warnings);
    }
}

async fn record_changes(group: &Arc<Group>, own: &Member) {
    let node = group.node();
    let (members, mut changed) = (node.nodes(), BTreeMap::new());
    for (id, (recorded, _)) in &members {
        let reported = node.peers.routes.get(*id).and_then(|route| route.advertised);
        let advertised = if *id == node.id.get() { Some(own.clone()) } else { reported };
        let Some(advertised) = advertised.filter(|it| it != recorded) else { continue };
        let needs_no_check = members.len() == 1 || advertised.peer_address == recorded.peer_address;
        if needs_no_check || answers_at(group, *id, &advertised).await {
            changed.insert(*id, advertised);
        }
    }
    // `SetNodes` would add a member again that was removed meanwhile.
    let is_removed = |id| node.applied.read().state.is_removed(id);
    changed.retain(|id, _| !WorkerId::new(*id).is_some_and(is_removed));
    let after = members.iter().map(|(id, (member, _))| changed.get(id).unwrap_or(member));
    if changed.is_empty() || check_size(after).is_err() {
        return;
    }
    let outcome = group.write(ChangeMembers::SetNodes(changed.clone())).await;
    for (id, Member { peer_address, client_address }) in changed {
        let replica = format!("{id:012x}");
        tracing::info!(replica, peer_address, client_address, ?outcome, "recording new addresses");
    }
}

/// Returns whether a member can be reached at the address that it advertises, which may be mistyped.
async fn answers_at(group: &Arc<Group>, id: u64, advertised: &Member) -> bool {
    let address = &advertised.peer_address;
    // Behind NAT, a replica may be unable to dial itself.
    if id == group.node().id.get() && group.dialed_at.lock().as_ref() == Some(address) {
        return true;
    }
    let answer = poll_at(group, id, address).await;
    answer.is_some_and(|answer| answer.advertised.as_ref() == Some(advertised))
}

/// Distinguishes a blocked peer port from a replica that is down.
async fn check_blocked(node: &Node, peer: u64, member: &Member) {
    let Some(route) = node.peers.routes.get(peer) else { return };
    // The peer port is tried again afterwards, because the replica may just have started.
    let is_blocked = route.is_closed()
        && route.address == member.peer_address
        && connect_tcp(&member.client_address).await.is_ok()
        && connect_tcp(&route.address).await.is_err();
    node.peers.routes.update(peer, |route| route.is_blocked = is_blocked);
}

fn unrecorded_warning(own: &Member, recorded: &Member) -> String {
    format!(
        "this replica advertises {0} and {1}, but the cluster still has {2} and {3}. The change needs a \
         leader of this version that reaches the peer port {1}: check that address and the firewall. If \
         all addresses have changed, stop the replicas and run `stint cluster readdress` on each",
        own.client_address, own.peer_address, recorded.client_address, recorded.peer_address
    )
}
