//! The limits on defaults, follow-up jobs and trace contexts.

/// The most actions in `submits`. Each running job of the action holds a copy of the list.
pub const SUBMITS_MAX: usize = 64;

/// The length of a `traceparent` in version 00 of W3C Trace Context.
pub const TRACE_PARENT_BYTES_MAX: usize = 55;

/// The longest `tracestate`, which is the length that W3C Trace Context asks vendors to propagate.
pub const TRACE_STATE_BYTES_MAX: usize = 512;

/// The most default parameters that one request gives to its jobs and steps. Copying more outlasts a request's timeout.
pub const SUBMITTED_DEFAULTS_MAX: u64 = 5_000_000;

/// The memory for the parameters of a run that a schedule starts, including those of its steps. The state machine
/// creates such a run by itself, so no replica can check its memory for it first.
pub const SCHEDULED_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The memory for parameters after which an entry defers the remaining ticks, so that the leader checks the replicas'
/// memory in between. A tick is never split.
pub const FIRED_BYTES_PER_ENTRY_MAX: u64 = 16 * 1024 * 1024;

/// The most children that the running retries of all parents have submitted again. Each takes about 150 bytes of memory
/// until its parent's process ends.
pub const NUMBERED_CHILDREN_MAX: usize = 200_000;

/// The jobs that one entry checks for outdated defaults. Changing them all takes a few milliseconds.
pub const REFRESHED_PER_ENTRY_MAX: usize = 1_024;
