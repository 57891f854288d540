//! The limits that keep short jobs cheap.

use std::time::Duration;

/// How long the jobs of a series that has formed by itself may wait for their turn.
pub(crate) const SERIES_HOLD_MAX: Duration = Duration::from_millis(50);

/// The time that such a series should spend in its process. The rest of [`SERIES_HOLD_MAX`] allows for variation.
pub(crate) const SERIES_TIME: Duration = Duration::from_millis(25);

/// How long an action counts as short after its last job.
pub(crate) const SHORT_ACTION_LIFETIME: Duration = Duration::from_secs(1);

/// The most actions whose durations are tracked. A claim names them all.
pub(crate) const SHORT_ACTIONS_MAX: usize = 64;

/// A core gets one more series for each such span in which a job waits, as for the network.
pub(crate) const TIME_PER_SERIES: Duration = Duration::from_millis(1);

/// How long the token of a run stays unregistered, unless the job presents it to the worker's own replica.
pub(crate) const TOKEN_DELAY: Duration = Duration::from_millis(10);

/// The longest text that is compared with each form of a secret, before a searcher for all of them pays off.
pub(crate) const DIRECT_SEARCH_BYTES_MAX: usize = 256;

/// The shortest time between two standing claims without a job in between. It is less than a replica keeps one.
pub(crate) const STANDING_PAUSE: Duration = Duration::from_millis(100);

/// How long the worker's own entry in the user database is reused.
pub(crate) const OWN_ACCOUNT_LIFETIME: Duration = Duration::from_secs(1);

/// How long runs may reuse the records of their guardians after a new record has shown that the disk works.
pub(crate) const DISK_CHECK_LIFETIME: Duration = Duration::from_millis(50);
