//! Raft, as it is set up, begun and watched.

pub(crate) mod appends;
pub(crate) mod handover;
pub(crate) mod heartbeat;
pub(crate) mod log_store;
pub(crate) mod network;
pub(crate) mod pulse;
pub(crate) mod silence;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{InitializeError, RaftError};
use stint_core::WorkerId;

use crate::apply::state_machine::StateMachine;
use crate::codec::raft::Types;
use crate::config::{Founders, Keep, Member, Timing};
use crate::error::Error;
use crate::inner::Inner;
use crate::limits;

/// How openraft is to work.
pub(crate) fn config(timing: &Timing, keep: &Keep) -> Result<openraft::Config, Error> {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let config = openraft::Config {
        cluster_name: "stint".to_owned(),
        heartbeat_interval: ms(timing.heartbeat),
        election_timeout_min: ms(timing.election_min),
        election_timeout_max: ms(timing.election_max),
        max_payload_entries: limits::ENTRIES_PER_MESSAGE_MAX,
        snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(keep.checkpoint_entries),
        // What is purged is for `tasks/purge.rs` to say.
        max_in_snapshot_log_to_keep: u64::MAX,
        replication_lag_threshold: keep.checkpoint_entries + keep.entries,
        // A leader that has crashed must not go on in its term. It may have sent entries that its own disk
        // had not synced yet, and a majority of others may hold them; restarted, it would give their
        // indexes to new entries with the same log ids, which the others skip as ones that they have and
        // acknowledge. openraft 0.10.0-alpha.37 alone, on a simulated disk that loses what no sync has
        // covered, lost acknowledged values with this setting in 510 of 1,000 seeds, without it in none.
        enable_leader_restore: Some(false),
        enable_pre_vote: Some(true),
        // The least that openraft takes: a lease of the leader and an election.
        quorum_loss_probe_interval: Some(ms(2 * timing.election_max)),
        // A follower whose disk went back is brought up to date from where it is. It knows that by itself, and
        // gives no vote until then (`members/returned.rs`). Without this, openraft sends it for ever what it
        // cannot take.
        allow_log_reversion: Some(true),
        // Who starts asks the others first, and stands for election when they have answered.
        enable_elect: false,
        ..openraft::Config::default()
    };
    config.validate().map_err(|error| Error::Failed(format!("[raft]: {error}")))
}

/// Founds the cluster, for a replica that has never been part of one. All founders may do so at once:
/// they write the same first entry.
pub(crate) async fn found(
    raft: &Raft<Types, StateMachine>,
    founders: &Founders,
) -> Result<(), Error> {
    let failed = |error: &dyn std::fmt::Display| Error::Failed(error.to_string());
    let members: BTreeMap<u64, Member> =
        founders.iter().map(|(id, member)| (id.get(), member.clone())).collect();
    match raft.initialize(members).await {
        // A peer's first message came in between.
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(failed(&error)),
    }
}

/// Why a replica does not start that no cluster has taken in.
pub(crate) fn not_invited(id: WorkerId) -> Error {
    Error::Failed(format!(
        "replica {id} is no founder of this cluster, and has not joined it; have it join with: stint \
         cluster join"
    ))
}

/// Notes who leads, and when Raft stops by itself. It wakes when either changes, and not with each entry.
pub(crate) async fn watch(inner: Arc<Inner>) {
    let mut server = inner.raft.server_metrics();
    let (mut leader, mut has_led) = (None, false);
    loop {
        let (leads, is_leading) = {
            let server = server.borrow_and_update();
            (server.current_leader, server.state.is_leader())
        };
        if std::mem::replace(&mut has_led, is_leading) && !is_leading {
            // While it led, nobody else did: the next leader has as long as after any other one.
            inner.leader_contact.note();
        }
        if leads.is_some() && leads != leader {
            leader = leads;
            if leader == Some(inner.id.get()) {
                // Most of the others have just voted for it.
                inner.leader_contact.note();
            }
            inner.health.counts.leader_changes.add_one();
        }
        if server.changed().await.is_err() {
            break;
        }
    }
    let why = match &inner.metrics().running_state {
        Err(fatal) => fatal.to_string(),
        // Its task is gone, and it did not say why: it panicked. A replica that goes on without it would
        // answer, and never again know anything.
        Ok(()) => {
            "Raft has ended by itself, for a reason that stands further up in this log".to_owned()
        }
    };
    inner.failure.note(Error::Failed(why));
}
