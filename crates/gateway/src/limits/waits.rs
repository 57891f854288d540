//! The limits of the waits of running jobs for other jobs.

use std::time::Duration;

use stint_core::Span;

/// How often the waits of runs are checked. It is well within half of [`stint_core::limits::LOAN_TIME`], when a report is due.
pub(crate) const RUN_WAIT_INTERVAL: Duration = Duration::from_millis(500);

/// A run waits for an unfinished job once it has read it this often, with gaps of at most [`POLL_GAP_MAX`].
pub(crate) const POLLS_OF_WAIT: u32 = 3;
pub(crate) const POLL_GAP_MAX: Duration = Duration::from_secs(120);

/// The most jobs whose polls are counted for one run.
pub(crate) const POLLED_JOBS_MAX: usize = 256;

/// The status lists a running job whose awaited job has been due for this long, and from the second time on as a problem.
pub(crate) const AWAITED_LISTED_AFTER: Span = Span::from_ms(10_000);
pub(crate) const AWAITED_LATE_AFTER: Span = Span::from_ms(300_000);
