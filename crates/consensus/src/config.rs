//! How a replica takes part in its cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use stint_core::WorkerId;
use stint_tls::BoundListener;

use crate::clock::WallClock;
use crate::limits;
use crate::requests::memory::Memory;

/// The replicas that found a cluster.
pub(crate) type Founders = BTreeMap<WorkerId, Member>;

/// How one replica takes part in its cluster.
#[derive(Debug)]
pub struct Config {
    /// The replica's id, which is also its worker's.
    pub id: WorkerId,
    /// The cluster's id: replicas of another cluster are not answered.
    pub cluster: [u8; 16],
    /// The replicas that found the cluster. Used once, while the log is empty. A replica that is not
    /// among them has joined by an invitation (`recovery/join.rs`).
    pub founders: BTreeMap<WorkerId, Member>,
    /// Where peers connect to, bound by the caller.
    pub peer_listener: BoundListener,
    /// What the machine takes for the time.
    pub wall_clock: WallClock,
    /// What this process may have of memory.
    pub memory: Memory,
    /// How connections to and of peers are encrypted; in plain text if `None`.
    pub peer_tls: Option<stint_tls::Peers>,
    /// The pace of Raft.
    pub timing: Timing,
    /// How much of the log is kept.
    pub keep: Keep,
}

/// How much of the log is kept before and after a checkpoint of the state takes its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Keep {
    /// A checkpoint is written after so many entries,
    pub checkpoint_entries: u64,
    /// or after so many bytes of them.
    pub checkpoint_bytes: u64,
    /// So many entries stay in the log after a checkpoint, for followers that are a little behind,
    pub entries: u64,
    /// but only as many as have about so many bytes.
    pub bytes: u64,
}

impl Default for Keep {
    fn default() -> Self {
        Self {
            checkpoint_entries: limits::CHECKPOINT_ENTRIES,
            checkpoint_bytes: limits::CHECKPOINT_BYTES,
            entries: limits::ENTRIES_KEPT,
            bytes: limits::BYTES_KEPT,
        }
    }
}

/// Where a replica is reached, as `host:port`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Member {
    /// By its peers.
    pub peer_address: String,
    /// By clients.
    pub client_address: String,
}

/// The pace of Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// How often a leader speaks to its followers.
    pub heartbeat: Duration,
    /// A follower that hears nothing stands for election: after `election_max`, for which it trusts the
    /// leader, and a random time in this range. So many heartbeats may be lost as fit both.
    pub election_min: Duration,
    /// See `election_min`.
    pub election_max: Duration,
    /// How long a proposal or a read waits for a leader and for its outcome.
    pub request: Duration,
    /// The time that a worker's lease is given beyond its ttl before it is expired.
    pub lease_margin: Duration,
    /// Bytes of snapshots that are sent to one peer in a second, at most.
    pub snapshot_bytes_per_second: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(150),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(600),
            request: Duration::from_secs(5),
            lease_margin: Duration::from_secs(1),
            snapshot_bytes_per_second: limits::SNAPSHOT_BYTES_PER_SECOND,
        }
    }
}
