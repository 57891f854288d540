//! This crate's limits.

use std::time::Duration;

/// The timeout for fetching the authorities from one replica, which takes up to two handshakes.
pub(crate) const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// The timeout for a new replica's enrollment, which includes a read barrier and the test connections to it.
pub(crate) const ENROLL_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a person has to sign in at the provider, which may ask for a second factor.
pub const SIGN_IN_TIMEOUT: Duration = Duration::from_mins(10);
