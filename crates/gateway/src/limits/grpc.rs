//! The timing of long gRPC calls.

use std::time::Duration;

/// How often a quiet stream gets an empty message, if its client has asked for that. Clients give up after 1.2 s.
pub(crate) const STREAM_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// How long before its caller's deadline a long poll ends, for the last read and the way back.
pub(crate) const DEADLINE_MARGIN: Duration = Duration::from_millis(500);
