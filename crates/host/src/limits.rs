//! The limits and timeouts of this crate's subcommands, each with its reason.

use std::time::Duration;

/// How long `stint config check` waits for another replica's peer port. It allows for one lost packet.
pub(crate) const PEER_PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The largest difference between a joining host's clock and the cluster's. Synchronized clocks differ by
/// milliseconds, and the shortest certificates tolerate about 30 s.
pub(crate) const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_secs(10);

/// The age from which a rehearsal reports the data as outdated. Workers renew their leases far more often.
pub(crate) const REHEARSAL_AGE_MAX: Duration = Duration::from_mins(10);

/// The number of actions whose held jobs a rehearsal lists.
pub(crate) const REHEARSAL_ACTIONS_MAX: usize = 20;
