//! Detects a wiped disk. A replica that lost its disk has forgotten its votes and acknowledgements, so it
//! must not vote under its old ID.
//!
//! Each data directory gets a random disk ID at its first start, and each replica persists the first disk ID
//! that it sees for every member. A replica with an empty log polls the initial members before it
//! participates, and stops if one of them knows it under a different disk ID.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use stint_core::WorkerId;
use stint_storage::{Durable, Log};

use crate::error::Error;

/// The random ID of a data directory.
pub(crate) type DiskId = [u8; 16];

/// The log metadata keys for the local disk ID, the peers' disk IDs, the flag that this replica has
/// joined with an invitation, and the members that the invitation named.
const OWN_DISK_KEY: &str = "disk";
const PEER_DISKS_KEY: &str = "disks of others";
const JOINED_KEY: &str = "joined";
const INVITERS_KEY: &str = "inviters";

/// The size of one stored peer entry: a replica ID followed by a disk ID.
const ENTRY_BYTES: usize = 8 + 16;

/// Returns the local disk ID, and generates it on first use.
pub(crate) fn own(log: &Log) -> Result<DiskId, Error> {
    let stored = log.get(OWN_DISK_KEY).map_err(Error::log_failed)?;
    if let Some(disk) = stored.and_then(|stored| DiskId::try_from(stored).ok()) {
        return Ok(disk);
    }
    let mut disk = DiskId::default();
    getrandom::fill(&mut disk).map_err(Error::log_failed)?;
    log.put(OWN_DISK_KEY, &disk, Durable::Now).map_err(Error::log_failed)?;
    Ok(disk)
}

/// Returns whether this replica has joined a cluster with an invitation.
pub(crate) fn has_joined(log: &Log) -> Result<bool, Error> {
    let joined = log.get(JOINED_KEY).map_err(Error::log_failed)?;
    Ok(joined.is_some())
}

/// Returns the peer addresses of the members that this replica's invitation named, by ID.
pub(crate) fn inviters(log: &Log) -> Result<BTreeMap<u64, String>, Error> {
    let stored = log.get(INVITERS_KEY).map_err(Error::log_failed)?.unwrap_or_default();
    let parse = |line: &str| {
        let (id, address) = line.split_once(' ')?;
        Some((id.parse().ok()?, address.to_owned()))
    };
    Ok(String::from_utf8_lossy(&stored).lines().filter_map(parse).collect())
}

/// Records that this replica has joined, with the IDs and peer addresses in its invitation.
pub(crate) fn mark_joined(
    log: &Log,
    inviters: &[(WorkerId, String)],
) -> Result<(), stint_storage::Error> {
    let lines: Vec<_> =
        inviters.iter().map(|(id, address)| format!("{} {address}", id.get())).collect();
    log.put(INVITERS_KEY, lines.join("\n").as_bytes(), Durable::Now)?;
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
    pub(super) writing: Arc<tokio::sync::Mutex<()>>,
}

impl Disks {
    pub(crate) fn read(log: &Log) -> Result<Self, Error> {
        let stored = log.get(PEER_DISKS_KEY).map_err(Error::log_failed)?;
        let known = stored.unwrap_or_default();
        let known = known.as_chunks::<ENTRY_BYTES>().0.iter().filter_map(|entry| {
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
    pub(super) fn record(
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
