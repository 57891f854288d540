//! Measurements of one run: the resources that it used, and the progress that it reports.

use crate::record::Timestamp;

/// The resources that the processes of one attempt used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, GetSize)]
pub struct Usage {
    /// User and system CPU time, in microseconds.
    pub cpu_us: u64,
    /// Zero if it could not be measured.
    pub peak_memory_bytes: u64,
    /// The bytes read from storage, without reads from the page cache.
    pub read_bytes: u64,
    pub written_bytes: u64,
}

/// A job's own report of its progress.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Progress {
    /// From 0 to 100, or `None` if the job reported only a message.
    pub percent: Option<u32>,
    /// At most [`Self::MESSAGE_BYTES_MAX`] long.
    pub message: String,
    /// Whether the worker reports that only background processes are left.
    pub awaits_background: bool,
}

/// A progress report and the time at which it was committed.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct ReportedProgress {
    pub progress: Progress,
    pub at: Timestamp,
}

impl Progress {
    pub const PERCENT_MAX: u32 = 100;

    /// The longest message. It is shown on one line, and stays in the job's record.
    pub const MESSAGE_BYTES_MAX: usize = 200;
}
