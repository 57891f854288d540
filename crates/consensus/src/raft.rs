//! Configures, bootstraps and monitors openraft.

pub(crate) mod appends;
mod borrowed;
pub(crate) mod handover;
pub(crate) mod heartbeat;
mod lag;
pub(crate) mod leader_contact;
mod leader_link;
pub(crate) mod leader_streams;
pub(crate) mod log_store;
pub(crate) mod network;
pub(crate) mod node;
pub(crate) mod reach;
pub(crate) mod silence;
pub(crate) mod skipped;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{InitializeError, RaftError};
use stint_core::WorkerId;

use crate::apply::state_machine::StateMachine;
use crate::config::{InitialMembers, LogRetention, Member, Timing};
use crate::error::Error;
use crate::limits;
use crate::raft::node::{Node, Role};
use crate::raft_types::Types;

/// Builds the openraft configuration.
pub(crate) fn config(timing: &Timing, retention: &LogRetention) -> Result<openraft::Config, Error> {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let config = openraft::Config {
        cluster_name: "stint".to_owned(),
        heartbeat_interval: ms(timing.heartbeat),
        election_timeout_min: ms(timing.election_min),
        election_timeout_max: ms(timing.election_max),
        max_payload_entries: limits::ENTRIES_PER_MESSAGE_MAX,
        snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(retention.checkpoint_entries),
        // `tasks/purge.rs` decides what to purge.
        max_in_snapshot_log_to_keep: u64::MAX,
        replication_lag_threshold: retention.checkpoint_entries + retention.entries,
        // A restarted leader would campaign at once, without a pre-vote and before the check for a rollback.
        enable_leader_restore: Some(false),
        enable_pre_vote: Some(true),
        // The minimum that openraft allows: one leader lease plus one election timeout.
        quorum_loss_probe_interval: Some(ms(2 * timing.election_max)),
        // Replicate to a rolled-back follower from where its log now ends. The follower detects the rollback
        // and withholds its vote until it catches up (see `members/rollback.rs`). Without this, openraft
        // would keep sending entries that the follower cannot append.
        allow_log_reversion: Some(true),
        // Elections are enabled after the startup poll of the peers.
        enable_elect: false,
        ..openraft::Config::default()
    };
    config.validate().map_err(|error| Error::Failed(format!("[raft]: {error}")))
}

/// Bootstraps the cluster from an empty log. All initial members may do this concurrently, because they write
/// the same first entry.
pub(crate) async fn bootstrap(
    raft: &Raft<Types, StateMachine>,
    initial_members: &InitialMembers,
) -> Result<(), Error> {
    let members: BTreeMap<u64, Member> =
        initial_members.iter().map(|(id, member)| (id.get(), member.clone())).collect();
    match raft.initialize(members).await {
        // `NotAllowed` means that a peer's first message has already initialized this replica.
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(Error::failed(error)),
    }
}

/// Returns the startup error for a replica that is not an initial member and has not joined.
pub(crate) fn not_invited(id: WorkerId) -> Error {
    Error::Failed(format!(
        "replica {id} is not an initial member of this cluster and has not joined it; run: stint \
         cluster join"
    ))
}

/// Tracks leader changes, and fails the replica if Raft stops.
pub(crate) async fn watch(node: Arc<Node>) {
    let mut server = node.raft.server_metrics();
    let (mut leader, mut has_led) = (None, false);
    loop {
        let role = {
            let server = server.borrow_and_update();
            Role {
                is_leader: server.state.is_leader(),
                leader: server.current_leader,
                term: server.vote.leader_id.term,
                membership: *server.membership_config.log_id(),
            }
        };
        let (leads, is_leading) = (role.leader, role.is_leader);
        if std::mem::replace(&mut has_led, is_leading) && !is_leading {
            // This replica was the leader until now, so its successor gets the full grace period.
            node.leader_contact.record();
        }
        if leads.is_some() && leads != leader {
            leader = leads;
            if leader == Some(node.id.get()) {
                // Winning an election counts as contact with a majority.
                node.leader_contact.record();
            }
            node.leader_changes.increment();
        }
        node.role.send_if_modified(|known| std::mem::replace(known, role) != role);
        if server.changed().await.is_err() {
            break;
        }
    }
    let reason = match &node.metrics().running_state {
        Err(fatal) => fatal.to_string(),
        // The Raft task exited without an error, so it panicked. Without it the replica would serve stale
        // data forever.
        Ok(()) => "the Raft task stopped unexpectedly; the cause is earlier in this log".to_owned(),
    };
    node.failure.record(Error::Failed(reason));
}
