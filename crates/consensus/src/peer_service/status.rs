//! Answers the status poll that peers send every two seconds, with this replica's clock, its health, and what
//! it knows about the caller.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use stint_codec::VERSION;
use stint_core::{Level, WorkerId};
use stint_proto::peer::v1 as pb;
use tonic::Status;

use crate::apply::missing_output;
use crate::members::disks::DiskId;
use crate::members::group::Group;
use crate::peer_service::checks::{check_cluster, check_target};
use crate::peers::inbound::Sender;
use crate::raft_types::{log_id_to_wire, vote_to_wire};

/// Builds the status response. The caller need not be a member, so that a removed replica learns of its
/// removal.
pub(crate) async fn answer(
    group: &Arc<Group>,
    sender: Sender,
    request: pb::ClockRequest,
) -> Result<pb::ClockResponse, Status> {
    let node = group.node();
    check_cluster(group, &request.cluster)?;
    let caller =
        WorkerId::new(request.sender).filter(|id| sender.replica.is_none_or(|by| by == id.get()));
    let is_removed = caller.is_some_and(|id| node.is_removed(id));
    if !is_removed {
        check_target(group, sender, &request.cluster, request.target)?;
    }
    if caller == Some(node.id) && request.run != group.rollback.run {
        tracing::warn!("a copy of this replica is running on another machine and will stop");
    }
    let other = caller.filter(|id| *id != node.id);
    if let (Some(id), Ok(disk)) = (other, DiskId::try_from(request.disk.as_slice())) {
        group.record_disk(id.get(), disk).await;
    }
    if let Some(id) = other {
        node.peers.routes.hint(id.get(), &request.peer_address);
        node.peer_table.record_call(id.get());
    }
    // A new replica calls this before it has a disk ID.
    let your_disk = other.and_then(|id| group.disks.of(id.get()));
    let your_disk = your_disk.map_or_default(|disk| disk.to_vec());
    let memory = group.requests.memory.usage();
    let (members, membership_index) = node.members();
    let own = group.condition.lock().clone();
    let metrics = node.metrics().clone();
    let confirmed = other.and_then(|id| {
        let position = group.rollback.confirmed.of(id.get(), &metrics)?;
        Some(position.to_wire(id.get()))
    });
    let committed = metrics.cluster_committed.max(metrics.local_committed);
    let (disk_free_bytes, disk_total_bytes) = own.disk.unwrap_or_default();
    Ok(pb::ClockResponse {
        wall_ms: node.clock.wall().as_ms(),
        disk: group.disks.own.to_vec(),
        your_disk,
        is_removed,
        members,
        membership_index,
        advertised: group.advertised().cloned().map(Into::into),
        routes: node.peers.routes.answering(),
        newest_level: Level::NEWEST.get(),
        version: VERSION.to_owned(),
        cluster_level: group.requests.level().get(),
        last_log_index: metrics.last_log_index.unwrap_or(0),
        disk_free_bytes,
        disk_total_bytes,
        disk_growth_bytes_per_day: node.applied.disk_growth_bytes_per_day.load(Ordering::Relaxed),
        warning_kinds: own.warnings.iter().map(|warning| warning.kind.to_wire()).collect(),
        warnings: own.warnings.into_iter().map(|warning| warning.text).collect(),
        time_zone_rules: own.time_zone_rules,
        memory_used_bytes: memory.used_bytes,
        memory_limit_bytes: memory.limit_bytes,
        run: group.rollback.run.to_vec(),
        vote: Some(vote_to_wire(&metrics.vote)),
        committed: committed.as_ref().map(log_id_to_wire),
        confirmed,
        links: node.peer_table.links.lock().clone(),
        is_fetching_output: missing_output::is_fetching(&node.applied),
        lacks_output: node.lacks_output(),
        lacks_secret_key: node.lacks_secret_key(),
        holds_level: group.holds_level(),
    })
}
