//! The limits and timeouts of this crate's subcommands, each with its reason.

use std::time::Duration;

/// How long `stint config check` waits for another replica's peer port. It allows for one lost packet.
pub(crate) const PEER_PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The largest difference between a joining host's clock and the cluster's. Synchronized clocks differ by
/// milliseconds, and the shortest certificates tolerate about 30 s.
pub(crate) const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_secs(10);
