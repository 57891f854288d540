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
