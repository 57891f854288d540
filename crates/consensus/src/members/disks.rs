//! Detects a wiped disk. A replica that lost its disk has forgotten its votes and acknowledgements, so it
//! must not vote under its old ID.
//!
//! Each data directory gets a random disk ID at its first start, and each replica persists the first disk ID
//! that it sees for every member. A replica with an empty log polls the initial members before it
//! participates, and stops if one of them knows it under a different disk ID.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use stint_core::WorkerId;
use stint_proto::peer::v1 as pb;
use stint_storage::{Durable, Log};

use crate::blocking::blocking;
use crate::config::InitialMembers;
use crate::error::Error;
use crate::inner::Inner;
use crate::limits::{
    ADMISSION_ATTEMPTS_PER_LOG, ADMISSION_RETRY_DELAY, PEER_POLL_TIMEOUT, SNAPSHOT_BYTES_PER_SECOND,
};
use crate::members::poll;
use crate::peers::{Lane, Peers};
use crate::raft::bootstrap;

/// The random ID of a data directory.
pub(crate) type DiskId = [u8; 16];

/// The log metadata keys for the local disk ID, the peers' disk IDs, and the flag that this replica has
/// joined with an invitation.
const OWN_DISK_KEY: &str = "disk";
const PEER_DISKS_KEY: &str = "disks of others";
const JOINED_KEY: &str = "joined";

/// The size of one stored peer entry: a replica ID followed by a disk ID.
const ENTRY_BYTES: usize = 8 + 16;

/// Returns the local disk ID, and generates it on first use.
pub(crate) fn own(log: &Log) -> Result<DiskId, Error> {
    let failed = |error: &dyn std::fmt::Display| Error::Failed(format!("the log: {error}"));
    let stored = log.get(OWN_DISK_KEY).map_err(|error| failed(&error))?;
    if let Some(disk) = stored.and_then(|stored| DiskId::try_from(stored).ok()) {
        return Ok(disk);
    }
    let mut disk = DiskId::default();
    getrandom::fill(&mut disk).map_err(|error| failed(&error))?;
    log.put(OWN_DISK_KEY, &disk, Durable::Now).map_err(|error| failed(&error))?;
    Ok(disk)
}

/// Returns whether this replica has joined a cluster with an invitation.
pub(crate) fn has_joined(log: &Log) -> Result<bool, Error> {
    let joined = log.get(JOINED_KEY).map_err(|error| Error::Failed(format!("the log: {error}")))?;
    Ok(joined.is_some())
}

pub(crate) fn mark_joined(log: &Log) -> Result<(), stint_storage::Error> {
    log.put(JOINED_KEY, b"yes", Durable::Now)
}

/// The known disk IDs of all replicas.
pub(crate) struct Disks {
    log: Log,
    /// The local disk ID.
    pub(crate) own: DiskId,
    /// The peers' disk IDs. Runtime threads take this lock, so it is never held during I/O.
    known: Mutex<BTreeMap<u64, DiskId>>,
    /// Serializes writes. Callers wait here as tasks, so a hung disk occupies one blocking thread at most.
    writing: Arc<tokio::sync::Mutex<()>>,
}

impl Disks {
    pub(crate) fn read(log: &Log) -> Result<Self, Error> {
        let stored =
            log.get(PEER_DISKS_KEY).map_err(|error| Error::Failed(format!("the log: {error}")))?;
        let known = stored.unwrap_or_default();
        let known = known.chunks_exact(ENTRY_BYTES).filter_map(|entry| {
            let (id, disk) = entry.split_first_chunk::<8>()?;
            Some((u64::from_le_bytes(*id), DiskId::try_from(disk).ok()?))
        });
        let (known, writing) = (Mutex::new(known.collect()), Arc::default());
        Ok(Self { log: log.clone(), own: own(log)?, known, writing })
    }

    /// Returns the recorded disk ID of a peer.
    pub(crate) fn of(&self, replica: u64) -> Option<DiskId> {
        self.known.lock().get(&replica).copied()
    }

    /// Durably records a member's disk ID unless one is known, and drops the IDs of non-members. Blocks on
    /// the disk. The caller holds `writing`.
    fn record(
        &self,
        replica: u64,
        disk: DiskId,
        members: &[u64],
    ) -> Result<(), stint_storage::Error> {
        let mut next = self.known.lock().clone();
        if next.contains_key(&replica) || !members.contains(&replica) {
            return Ok(());
        }
        next.insert(replica, disk);
        next.retain(|id, _| members.contains(id));
        let entries = next.iter().flat_map(|(id, disk)| [&id.to_le_bytes()[..], disk].concat());
        self.log.put(PEER_DISKS_KEY, &entries.collect::<Vec<_>>(), Durable::Now)?;
        *self.known.lock() = next;
        Ok(())
    }
}

impl Inner {
    /// Records a peer's disk ID durably, unless one is already known.
    pub(crate) async fn record_disk(self: &Arc<Self>, peer: u64, disk: DiskId) {
        if self.peer_table.disks.of(peer).is_some() {
            return;
        }
        let writing = Arc::clone(&self.peer_table.disks.writing).lock_owned().await;
        let (mut members, _) = self.members();
        if members.is_empty() {
            members.clone_from(&self.peer_table.initial_members);
        }
        let inner = Arc::clone(self);
        let record = move || {
            // The write continues if the caller is cancelled, so the guard stays with the write.
            let _writing = writing;
            inner.peer_table.disks.record(peer, disk, &members)
        };
        match blocking(record).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "cannot record a peer's disk id"),
            Err(error) => tracing::warn!(%error, "the task that records a peer's disk id failed"),
        }
    }
}

/// Admits a replica with an empty log. Checks its disk ID with a majority of the initial members, then
/// bootstraps the cluster with them.
pub(crate) async fn admit(inner: &Arc<Inner>, initial_members: InitialMembers) {
    let others: Vec<_> = initial_members.iter().filter(|(id, _)| **id != inner.id).collect();
    let mut tries: u32 = 0;
    loop {
        let polls = others
            .iter()
            .map(|(id, member)| poll::poll_peer(inner, id.get(), &member.peer_address));
        let answers: Vec<_> = join_all(polls).await.into_iter().flatten().collect();
        let other_disk = answers
            .iter()
            .find(|answer| answer.your_disk.is_some_and(|disk| disk != inner.peer_table.disks.own));
        if let Some(answer) = other_disk {
            return inner.failure.record(Error::Failed(wiped_disk_error(inner.id, answer.peer)));
        }
        // This replica counts towards the majority.
        if 2 * (answers.len() + 1) > initial_members.len() {
            break;
        }
        if tries.is_multiple_of(ADMISSION_ATTEMPTS_PER_LOG) {
            let (answers, initial_members) = (answers.len() + 1, initial_members.len());
            tracing::info!(
                answers,
                initial_members,
                "waiting for a majority of the initial members"
            );
        }
        tries += 1;
        tokio::time::sleep(ADMISSION_RETRY_DELAY).await;
    }
    inner.rollback.admitted.send_replace(true);
    // A new replica cannot have lost entries, so it may campaign immediately.
    inner.raft.runtime_config().elect(true);
    if let Err(error) = bootstrap(&inner.raft, &initial_members).await {
        inner.failure.record(error);
    }
}

/// Checks that a data directory may be created for `id`. Fails if a running initial member has a disk ID for
/// it or knows that it was removed. Unreachable members are ignored.
pub async fn check_can_bootstrap(
    id: WorkerId,
    cluster: [u8; 16],
    initial_members: &InitialMembers,
    peer_tls: Option<stint_tls::Peers>,
) -> Result<(), Error> {
    let peers = Peers::new(peer_tls, None, SNAPSHOT_BYTES_PER_SECOND);
    let others = initial_members.iter().filter(|(other, _)| **other != id);
    let polls = others.map(async |(other, member)| {
        let mut client = peers.client(other.get(), &member.peer_address, Lane::Control).ok()?;
        let (cluster, target, sender) = (cluster.to_vec(), other.get(), id.get());
        let none = pb::ClockRequest::default();
        let mut request = tonic::Request::new(pb::ClockRequest { cluster, target, sender, ..none });
        request.set_timeout(PEER_POLL_TIMEOUT);
        let answer = client.clock(request).await.ok()?.into_inner();
        if answer.is_removed {
            return Some(Error::Removed(id));
        }
        (!answer.your_disk.is_empty())
            .then(|| Error::MembershipRefused(wiped_disk_error(id, target)))
    });
    join_all(polls).await.into_iter().flatten().next().map_or(Ok(()), Err)
}

fn wiped_disk_error(us: WorkerId, by: u64) -> String {
    format!(
        "replica {by:012x} knows replica {us} with another disk. This data directory is new and lacks \
         the votes and entries of replica {us}, so it must not use that id. Restore the old disk, or, \
         if it is lost, remove the replica with `stint cluster remove {us}` and join with a new id \
         and a new data directory"
    )
}
