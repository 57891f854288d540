//! The limits of a cron's periods, of date formats, and of reports about runs.

/// The most periods that a cron records, at 32 bytes each. Consecutive successes are one period, so only failures and
/// holes use them up.
pub const OUTCOMES_MAX: usize = 256;

/// The same limit before [`crate::Feature::PeriodOutcomes`], without the holes.
pub const PERIODS_MAX: usize = 64;

/// The longest text between `{scheduled:` and `}`.
pub const TIME_FORMAT_BYTES_MAX: usize = 48;

/// The longest list of failed steps. Each step that handles a failure has a copy.
pub const FAILED_STEPS_BYTES_MAX: usize = 4_096;

/// The longest reason in that list, so that it has space for at least a few steps.
pub const FAILED_STEP_REASON_BYTES_MAX: usize = 200;

/// The most jobs that one search for deadlocks visits.
pub const DEADLOCK_JOBS_MAX: usize = 100_000;

/// The weight in [`super::SKIPPED_PER_CLAIM_MAX`] of a step whose workspace the worker cannot take. Finding that out reads
/// all steps of its run.
pub const SKIPPED_WORKSPACE_WEIGHT: usize = 8;
