//! Polls a peer for its status: its clock, its health, and what it knows about this replica.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_codec::VERSION;
use stint_core::{Level, Timestamp};
use stint_failpoint::failpoint;
use stint_proto::peer::v1 as pb;

use crate::clock::{Offset, offset_of};
use crate::config::Member;
use crate::error::Error;
use crate::limits::PEER_POLL_TIMEOUT;
use crate::limits::formation::STATUS_TIMEOUT;
use crate::members::disks::DiskId;
use crate::members::group::Group;
use crate::members::vote_floor::{PeerRecord, ProcessId};
use crate::peers::build::Build;
use crate::peers::condition::Condition;
use crate::peers::{Lane, Peers};

/// A peer's response to a status poll.
pub(crate) struct PeerStatus {
    pub(crate) peer: u64,
    pub(crate) offset: Offset,
    /// The disk ID that the peer has recorded for this replica.
    pub(crate) your_disk: Option<DiskId>,
    /// Whether this replica was removed from the cluster.
    pub(crate) is_removed: bool,
    /// The members according to the peer, as of `membership_index`.
    pub(crate) members: Vec<u64>,
    pub(crate) membership_index: u64,
    /// The addresses at which the peer currently reaches other members.
    pub(crate) routes: BTreeMap<u64, String>,
    /// The version that the peer runs.
    pub(crate) build: Build,
    /// The peer's health, if it reports any.
    pub(crate) condition: Option<Condition>,
    /// The peer's Raft progress, which reveals whether this replica has lost data.
    pub(crate) record_of_us: PeerRecord,
    /// The random ID of the peer's process.
    pub(crate) run: Option<ProcessId>,
    /// Whether the peer has the disk that this replica has recorded for it, if any.
    pub(crate) has_known_disk: bool,
    /// The addresses in the peer's configuration, if it reports them.
    pub(crate) advertised: Option<Member>,
    pub(crate) links: Option<pb::Links>,
    /// Whether the peer still lacks job output from before its snapshot.
    pub(crate) is_fetching_output: bool,
    pub(crate) round_trip: std::time::Duration,
}

/// Returns the other voters, or `None` while the log has no membership.
pub(crate) fn other_voters(group: &Group) -> Option<Vec<(u64, String)>> {
    let metrics = group.node().metrics();
    let membership = metrics.membership_config.membership();
    let own = group.node().id.get();
    membership.nodes().next()?;
    // Skip learners, which may not have been started yet.
    let voters = membership.voter_ids().filter(|id| *id != own);
    let voters = voters.filter_map(|id| Some((id, membership.get_node(&id)?.peer_address.clone())));
    Some(voters.collect())
}

/// Polls one peer on its route, or at `recorded` if it has none.
pub(crate) async fn poll_peer(group: &Arc<Group>, peer: u64, recorded: &str) -> Option<PeerStatus> {
    let routes = &group.node().peers.routes;
    let address = routes.resolve(peer, recorded);
    let answer = poll_at(group, peer, &address).await;
    routes.update(peer, |route| {
        if route.address == address {
            route.is_answering = answer.is_some();
            route.advertised = answer.as_ref().and_then(|answer| answer.advertised.clone());
        }
    });
    answer
}

/// Polls one peer at `address`. Its clock is assumed to have been read halfway through the round trip.
pub(crate) async fn poll_at(group: &Arc<Group>, peer: u64, address: &str) -> Option<PeerStatus> {
    let node = group.node();
    let mut client = node.peers.client_at(peer, address, Lane::Control).ok()?;
    let mut request = tonic::Request::new(pb::ClockRequest {
        cluster: node.cluster.to_vec(),
        target: peer,
        sender: node.id.get(),
        disk: group.disks.own.to_vec(),
        run: group.rollback.run.to_vec(),
        peer_address: group.advertised().map_or_default(|own| own.peer_address.clone()),
    });
    request.set_timeout(PEER_POLL_TIMEOUT);
    failpoint!("consensus::clock::ask").ok()?;
    let sent_at = node.clock.started.elapsed();
    let answer = tokio::time::timeout(PEER_POLL_TIMEOUT, client.clock(request)).await.ok()?;
    let is_own = peer == node.id.get();
    if let Err(status) = &answer
        && !is_own
        && !*group.rollback.admitted.borrow()
    {
        // Raft normally logs unreachable peers, but it sends nothing before admission.
        node.peers.failures.record(peer, address, status);
    }
    let answer = answer.ok()?.into_inner();
    let received_at = node.clock.started.elapsed();
    if let Ok(disk) = DiskId::try_from(answer.disk.as_slice())
        && !is_own
    {
        group.record_disk(peer, disk).await;
    }
    for (id, address) in &answer.routes {
        node.peers.routes.hint(*id, address);
    }
    if let Some(address) = answer.routes.get(&node.id.get()) {
        *group.dialed_at.lock() = Some(address.clone());
    }
    let condition = Condition::of_wire(&answer);
    let record_of_us = PeerRecord::of_wire(&answer);
    let mut build = Build::of_wire(answer.newest_level, &answer.version);
    build.holds_level = answer.holds_level;
    let cluster_level = Level::new(answer.cluster_level);
    if cluster_level > Level::NEWEST {
        // Stop before an entry arrives that this version cannot decode.
        let what =
            format!("the cluster, according to replica {peer:012x} (version {})", build.version);
        node.failure.record(Error::TooOld { what, level: cluster_level });
    }
    if build.newest_level < Level::FLOOR && is_below_floor(group) {
        node.failure.record(Error::Failed(format!(
            "replica {peer:012x} runs a release before 0.4.0, from which a cluster cannot upgrade while it runs: stop \
             all replicas, start version {VERSION} on each, and then upgrade the workers"
        )));
    }
    Some(PeerStatus {
        peer,
        build,
        condition,
        record_of_us,
        has_known_disk: group.disks.of(peer).is_none_or(|disk| answer.disk == disk),
        advertised: answer.advertised.map(Member::from),
        run: ProcessId::try_from(answer.run).ok(),
        offset: offset_of(Timestamp::from_ms(answer.wall_ms), (sent_at + received_at) / 2),
        your_disk: DiskId::try_from(answer.your_disk).ok(),
        is_removed: answer.is_removed,
        members: answer.members,
        membership_index: answer.membership_index,
        routes: answer.routes,
        links: answer.links,
        is_fetching_output: answer.is_fetching_output,
        round_trip: received_at.saturating_sub(sent_at),
    })
}

/// Polls a peer on behalf of the replica `sender`, which is not running.
pub(crate) async fn poll_while_stopped(
    peers: &Peers,
    cluster: [u8; 16],
    sender: u64,
    target: u64,
    address: &str,
) -> Option<pb::ClockResponse> {
    let mut client = peers.client_at(target, address, Lane::Control).ok()?;
    let cluster = cluster.to_vec();
    let request = pb::ClockRequest { cluster, target, sender, ..pb::ClockRequest::default() };
    Some(tokio::time::timeout(STATUS_TIMEOUT, client.clock(request)).await.ok()?.ok()?.into_inner())
}

/// Checks whether this replica has applied its whole log without reaching the floor. If the cluster has reached it,
/// a peer that is too old stops by itself.
fn is_below_floor(group: &Group) -> bool {
    let has_applied_log = {
        let metrics = group.node().metrics();
        metrics.last_log_index == metrics.last_applied.map(|id| id.index)
    };
    has_applied_log && group.requests.level() < Level::FLOOR
}
