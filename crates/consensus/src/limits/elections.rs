//! The timeouts and intervals of leader changes.

use std::time::Duration;

/// The retry interval while waiting for a leader.
pub(crate) const LEADER_RETRY_DELAY: Duration = Duration::from_millis(20);

/// How many maximum election timeouts pass without leader contact before a replica reports no leader and
/// fails requests immediately. A dead leader is replaced within two, and requests in that time wait for the
/// new leader instead of failing.
pub(crate) const OUTAGE_TIMEOUT_FACTOR: u32 = 5;

/// How long a graceful shutdown waits for the next leader.
pub(crate) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);

/// The first of the doubling delays between attempts at an early election. A dying process closes its connections
/// and its port one after another, so the first attempt can be too soon.
pub(crate) const EARLY_ELECTION_RETRY_DELAY: Duration = Duration::from_millis(5);

/// How long an early pre-vote that a majority has answered waits for the others, which may be better candidates.
pub(crate) const EARLY_ELECTION_GRACE: Duration = Duration::from_millis(50);

/// How many times the round trip of a status poll is added to the wait for a probe, which takes two.
pub(crate) const PROBE_ROUND_TRIPS: u32 = 3;

/// A follower waits for a probe in this many steps, so that a stall of its own does not use up the wait.
pub(crate) const PROBE_STEPS: u32 = 4;

/// The size of the answer to a probe. It fits TCP's first window, and takes a second at 64 kbit/s.
pub(crate) const PROBE_BYTES: usize = 8 * 1024;

/// The time in which a follower may blame two leaders for a broken link. If replication saturates every link, each leader is slow.
pub(crate) const BLAME_INTERVAL: Duration = Duration::from_secs(10);

/// How long a replica may take to apply what its leader has committed, and still be ready.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a readiness check looks for a known fault during that time.
pub(crate) const READINESS_STEPS: u32 = 20;

/// How often a replica polls its peers while some voters cannot reach each other.
pub(crate) const LINK_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long a link must be broken before it counts. The voters notice a restart or a crash at different times.
pub(crate) const LINK_PATIENCE: Duration = Duration::from_secs(5);

/// The same for a leader that a majority cannot call. It applies if they have not replaced that leader
/// themselves (`raft/reach.rs`).
pub(crate) const LINK_PATIENCE_WITHOUT_MAJORITY: Duration = Duration::from_secs(1);
