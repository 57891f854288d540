//! The limits on commands that affect many jobs.

use super::STEPS_MAX;

/// The most jobs that one entry cancels, deletes or retries, so that it does not delay other commands.
pub const BULK_MAX: usize = 256;

/// The number of new jobs after which a bulk retry refuses its other jobs. Only nested workflows can reach it.
pub const BULK_CREATED_MAX: usize = BULK_MAX * (1 + STEPS_MAX);
