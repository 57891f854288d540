//! The limits on following retries, and on retrying dependent jobs.

use std::time::Duration;

/// The most retries that are followed to find the latest try of some work: ten rounds of automatic ones.
pub(crate) const TRIES_MAX: usize = 10_000;

/// The earlier tries that retention keeps: five for each unresolved job. Remembering that many takes about 60 MB.
pub(crate) const KEPT_TRIES_MAX: usize = 1_000_000;

/// The canceled dependants that one round finds in the state, and those of them that it reads and retries at once.
pub(crate) const DEPENDANTS_SCANNED_MAX: usize = 4_096;
pub(crate) const DEPENDANTS_RETRIED_MAX: usize = 32;

/// The number of times that a dependant's retry is submitted, if its predecessors keep ending meanwhile.
pub(crate) const DEPENDANT_SUBMISSIONS_MAX: usize = 8;

/// The time after which the leader checks a dependant again that could not return.
pub(crate) const DEPENDANT_RECHECK_INTERVAL: Duration = Duration::from_secs(30);
