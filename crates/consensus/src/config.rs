//! Replica configuration.

use std::collections::BTreeMap;
use std::time::Duration;

use stint_core::WorkerId;
use stint_tls::BoundListener;

use crate::clock::WallClock;
use crate::limits;
use crate::memory::Memory;

/// The initial members of a cluster.
pub(crate) type InitialMembers = BTreeMap<WorkerId, Member>;

/// The configuration of one replica.
#[derive(Debug)]
pub struct Config {
    /// The replica's ID, which is also the ID of its worker.
    pub id: WorkerId,
    /// The cluster ID. Requests from other clusters are rejected.
    pub cluster: [u8; 16],
    /// The initial members, used only while the log is empty. Any other replica joins with an invitation (see
    /// `recovery/join.rs`).
    pub initial_members: BTreeMap<WorkerId, Member>,
    /// The listener for peer connections, bound by the caller.
    pub peer_listener: BoundListener,
    /// The local wall clock.
    pub wall_clock: WallClock,
    /// The memory limit of this process.
    pub memory: Memory,
    /// TLS settings for peer connections; `None` means plaintext.
    pub peer_tls: Option<stint_tls::Peers>,
    /// Raft timeouts and intervals.
    pub timing: Timing,
    /// Checkpoint and log retention thresholds.
    pub retention: LogRetention,
    /// Whether the cluster's feature level must stay, until [`crate::Replica::hold_level`] says otherwise.
    pub holds_level: bool,
}

/// When to write a checkpoint, and how much of the log to retain after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogRetention {
    /// The number of applied entries that triggers a checkpoint.
    pub checkpoint_entries: u64,
    /// The total size of applied entries that triggers a checkpoint.
    pub checkpoint_bytes: u64,
    /// The applied work, in events, that triggers a checkpoint of an empty state. A larger state needs more.
    pub checkpoint_work: u64,
    /// The time after a checkpoint from which the next one needs to save only as much work as it costs.
    pub checkpoint_interval: Duration,
    /// The number of entries retained after a checkpoint, so that a lagging follower needs no snapshot.
    pub entries: u64,
    /// The approximate size limit of the retained entries.
    pub bytes: u64,
}

impl Default for LogRetention {
    fn default() -> Self {
        Self {
            checkpoint_entries: limits::CHECKPOINT_ENTRIES,
            checkpoint_bytes: limits::CHECKPOINT_BYTES,
            checkpoint_work: limits::history::CHECKPOINT_WORK,
            checkpoint_interval: limits::history::CHECKPOINT_INTERVAL,
            entries: limits::ENTRIES_KEPT,
            bytes: limits::BYTES_KEPT,
        }
    }
}

/// The addresses of a replica, as `host:port`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Member {
    /// The address that peers connect to.
    pub peer_address: String,
    /// The address that clients connect to.
    pub client_address: String,
}

/// The addresses that a replica knows at startup, which may be newer than those in its log.
#[derive(Debug, Clone)]
pub struct Addresses {
    /// The replica's own addresses.
    pub advertised: Member,
    /// Peer addresses at which other members may be.
    pub hints: Vec<(WorkerId, String)>,
}

/// Raft timeouts and intervals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The interval between a leader's heartbeats.
    pub heartbeat: Duration,
    /// The lower bound of the random election timeout. A follower starts an election after `election_max`
    /// (the leader lease) plus that timeout without a heartbeat, so it tolerates losing that many heartbeats.
    pub election_min: Duration,
    /// The upper bound of the random election timeout, and the length of the leader lease.
    pub election_max: Duration,
    /// How long a proposal or a read waits for a leader and a result. Proposals from 1 MiB wait longer.
    pub request: Duration,
    /// The grace period after a worker's lease TTL, before the leader expires the lease.
    pub lease_margin: Duration,
    /// The rate limit for snapshot transfers to one peer.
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
