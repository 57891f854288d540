//! The limits of proposing and storing job output.

use std::time::Duration;

/// The maximum number of lines in a stored batch that is not compressed.
pub(crate) const OUTPUT_BATCH_LINES_MAX: usize = 256;

/// How long queued output waits for more, so that a thread is not woken for each entry.
pub(crate) const OUTPUT_WRITE_DELAY: Duration = Duration::from_millis(20);

/// How long output waits for the previous request to the leader. That request has arrived by then, so it cannot be
/// overtaken.
pub(crate) const OUTPUT_FORWARD_DELAY_MAX: Duration = Duration::from_millis(50);
