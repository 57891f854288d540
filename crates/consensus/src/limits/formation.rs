//! The limits for replicas that form a cluster from a list of peers.

use std::time::Duration;

/// The pause between an empty replica's surveys of its peers. Founding takes about four.
pub(crate) const SURVEY_PAUSE: Duration = Duration::from_millis(300);

/// The timeout of a status request, with its handshake.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// The timeout of a request to join, which may need a removal and an addition.
pub(crate) const ADMISSION_TIMEOUT: Duration = Duration::from_secs(15);

/// How often a member compares its list with the membership, and how long a refused replica waits.
pub(crate) const COMPARE_INTERVAL: Duration = Duration::from_secs(1);

/// How often a member checks that its peers accept its secret, and that there is no second cluster.
pub(crate) const SURVEY_INTERVAL: Duration = Duration::from_secs(5);

/// How long an empty replica listens for members before it may found a cluster. They call each new entry of their
/// list once a second, and a call to a host that is down takes another second.
pub(crate) const FOUNDING_DELAY: Duration = Duration::from_millis(2_500);

/// How often a waiting replica repeats its reason.
pub(crate) const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

/// How long a call from another cluster's member counts. It calls again after a pause and a timeout at most.
pub(crate) const STRANGER_AGE_MAX: Duration = Duration::from_secs(12);

/// How often a rehearsal copies the data of a running replica, whose checkpoints are minutes apart.
pub(crate) const REHEARSAL_COPIES_MAX: u32 = 5;

/// The most connections that are answered at once. Each peer opens a few.
pub(crate) const CALLERS_MAX: usize = 64;

/// The size limit of a message. The largest has a keyring, with a few kilobytes for each generation.
pub(crate) const MESSAGE_BYTES_MAX: u32 = 1 << 20;
