//! Polls each peer every two seconds for its status: its clock, its health, and what it knows about this
//! replica.

use std::sync::Arc;

use futures_util::future::join_all;
use stint_core::{Level, Timestamp};
use stint_failpoint::failpoint;
use stint_proto::peer::v1 as pb;

use crate::clock::{Offset, offset_of};
use crate::error::Error;
use crate::inner::Inner;
use crate::limits::{PEER_POLL_INTERVAL, PEER_POLL_INTERVAL_STARTUP, PEER_POLL_TIMEOUT};
use crate::members::build::Build;
use crate::members::condition::Condition;
use crate::members::disks::DiskId;
use crate::members::rollback::{self, PeerRecord, ProcessId};
use crate::peers::Lane;

/// A peer's response to a status poll.
pub(crate) struct PeerStatus {
    pub(crate) peer: u64,
    offset: Offset,
    /// The disk ID that the peer has recorded for this replica.
    pub(crate) your_disk: Option<DiskId>,
    /// Whether this replica was removed from the cluster.
    pub(crate) is_removed: bool,
    /// The members according to the peer, as of `membership_index`.
    pub(crate) members: Vec<u64>,
    pub(crate) membership_index: u64,
    /// The version that the peer runs.
    pub(crate) build: Build,
    /// The peer's health, if it reports any.
    pub(crate) condition: Option<Condition>,
    /// The peer's Raft progress, which reveals whether this replica has lost data.
    pub(crate) record_of_us: Option<PeerRecord>,
    /// The random ID of the peer's process.
    pub(crate) run: Option<ProcessId>,
}

/// Polls the other voters until shutdown.
pub(crate) async fn run(inner: Arc<Inner>) {
    loop {
        let others = other_voters(&inner);
        let members: Option<Vec<_>> =
            others.as_ref().map(|others| others.iter().map(|(id, _)| *id).collect());
        inner.peer_table.retain(&inner.members().0);
        let polls =
            join_all(others.iter().flatten().map(|(id, address)| poll_peer(&inner, *id, address)));
        let answers: Vec<_> = polls.await.into_iter().flatten().collect();
        for answer in &answers {
            crate::members::handle_status(&inner, answer);
            rollback::handle_status(&inner, answer, false).await;
        }
        inner.rollback.confirmed.save(&inner.metrics().clone());
        // A process that the leader can reach is listening at the registered address, so it is not a
        // duplicate.
        if inner.leader_contact.elapsed().is_none_or(|ago| ago > inner.timing.election_max) {
            rollback::check_for_duplicate(&inner).await;
        }
        let offsets: Vec<_> = answers.iter().map(|answer| (answer.peer, answer.offset)).collect();
        if let Some(members) = members {
            let floor = inner.applied.read().state.now();
            inner.clock.update(&members, &offsets, floor);
        }
        let pause = if inner.clock.now().is_some() {
            PEER_POLL_INTERVAL
        } else {
            PEER_POLL_INTERVAL_STARTUP
        };
        tokio::time::sleep(pause).await;
    }
}

/// Returns the other voters, or `None` while the log has no membership.
pub(crate) fn other_voters(inner: &Inner) -> Option<Vec<(u64, String)>> {
    let metrics = inner.metrics();
    let membership = metrics.membership_config.membership();
    let own = inner.id.get();
    membership.nodes().next()?;
    // Skip learners, which may not have been started yet.
    let voters = membership.voter_ids().filter(|id| *id != own);
    let voters = voters.filter_map(|id| Some((id, membership.get_node(&id)?.peer_address.clone())));
    Some(voters.collect())
}

/// Polls one peer. Its clock is assumed to have been read halfway through the round trip.
pub(crate) async fn poll_peer(inner: &Arc<Inner>, peer: u64, address: &str) -> Option<PeerStatus> {
    let mut client = inner.peers.client(peer, address, Lane::Control).ok()?;
    let mut request = tonic::Request::new(pb::ClockRequest {
        cluster: inner.cluster.to_vec(),
        target: peer,
        sender: inner.id.get(),
        disk: inner.peer_table.disks.own.to_vec(),
        run: inner.rollback.run.to_vec(),
    });
    request.set_timeout(PEER_POLL_TIMEOUT);
    failpoint!("consensus::clock::ask").ok()?;
    let sent_at = inner.clock.started.elapsed();
    let answer = tokio::time::timeout(PEER_POLL_TIMEOUT, client.clock(request)).await.ok()?;
    let is_own = peer == inner.id.get();
    if let Err(status) = &answer
        && !is_own
        && !*inner.rollback.admitted.borrow()
    {
        // Raft normally logs unreachable peers, but it sends nothing before admission.
        inner.peers.failures.record(peer, status);
    }
    let answer = answer.ok()?;
    let received_at = inner.clock.started.elapsed();
    let answer = answer.into_inner();
    if let Ok(disk) = DiskId::try_from(answer.disk.as_slice())
        && !is_own
    {
        inner.record_disk(peer, disk).await;
    }
    let condition = Condition::of_wire(&answer);
    let record_of_us = PeerRecord::of_wire(&answer);
    let build = Build::of_wire(answer.newest_level, &answer.version);
    let cluster_level = Level::new(answer.cluster_level);
    if cluster_level > Level::NEWEST {
        // Stop before an entry arrives that this version cannot decode.
        let what =
            format!("the cluster, according to replica {peer:012x} (version {})", build.version);
        inner.failure.record(Error::TooOld { what, level: cluster_level });
    }
    Some(PeerStatus {
        peer,
        build,
        condition,
        record_of_us,
        run: ProcessId::try_from(answer.run).ok(),
        offset: offset_of(Timestamp::from_ms(answer.wall_ms), (sent_at + received_at) / 2),
        your_disk: DiskId::try_from(answer.your_disk).ok(),
        is_removed: answer.is_removed,
        members: answer.members,
        membership_index: answer.membership_index,
    })
}
