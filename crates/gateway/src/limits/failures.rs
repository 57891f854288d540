//! The limits on summaries of failures and queues.

use stint_core::Span;

/// The most groups in a list of failures, which then fits one gRPC message.
pub(crate) const FAILURE_GROUPS_LISTED_MAX: usize = 500;

/// The most groups among the problems that need attention.
pub(crate) const FAILURE_GROUPS_SHOWN_MAX: usize = 20;

/// The most jobs that a request for variants reads from history.
pub(crate) const VARIANT_JOBS_MAX: usize = 5_000;

/// The most variants of a group, which a person takes in at a glance.
pub(crate) const VARIANTS_MAX: usize = 8;

/// The most actions that a group names.
pub(crate) const FAILURE_ACTIONS_NAMED_MAX: usize = 25;

/// The most retries that a call follows to find the latest job of some work: ten rounds of automatic ones.
pub(crate) const CHAIN_FOLLOWED_MAX: usize = 10_000;

/// The most distinct reasons in the response to a bulk operation.
pub(crate) const SKIP_REASONS_MAX: usize = 20;

/// The time over which the rates of a queue are measured, and the resolution of that measurement.
pub(crate) const RATE_WINDOW: Span = Span::from_ms(300_000);
pub(crate) const RATE_STEP: Span = Span::from_ms(2_000);

/// The least time over which the rates of an empty queue are averaged, so that one job does not look like a stream.
pub(crate) const IDLE_RATE_WINDOW_MIN: Span = Span::from_ms(60_000);

/// The time for which a queue must have shrunk to get an estimate, so that chance does not give a growing one any.
pub(crate) const SHRINKING_MIN: Span = Span::from_ms(5_000);

/// The retried parents whose earlier children a replica keeps in memory, at about 100 bytes each. Those of others are
/// read again.
pub(crate) const RETRIED_PARENTS_CACHED: usize = 16;

/// The earlier children that are read from history in one step.
pub(crate) const CHILDREN_READ_AT_ONCE: usize = 256;

/// The tries of one piece of work that a list of attempts has.
pub(crate) const TRIES_SHOWN: usize = 100;

/// The number of times that a correction reads a job's parameters, if other corrections keep coming first.
pub(crate) const CORRECTION_TRIES_MAX: usize = 16;
