//! Lets a program that runs as a job decide about its own retry.

use std::process::ExitCode;
use std::time::Duration;
use std::{env, fs, io};

/// A way for a job's process to end, besides success and an ordinary failure.
///
/// ```no_run
/// use stint_client::RetryControl;
///
/// fn main() -> std::io::Result<std::process::ExitCode> {
///     RetryControl::NoRetry.report("the customer does not exist")
/// }
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum RetryControl {
    /// The job fails, and is not retried.
    NoRetry,
    /// The job fails. Its retry, if one is left, is due after this delay instead of the backoff.
    RetryAfter(Duration),
    /// The same job runs again after this delay, and keeps its retries.
    Snooze(Duration),
    /// Like `RetryAfter`, and no job with the same concurrency key starts during the delay.
    HoldKey(Duration),
}

impl RetryControl {
    /// Writes the decision and its reason to `STINT_RESULT`, and returns the code that the process must exit with.
    ///
    /// # Errors
    /// Fails if the process is not a job, or the file cannot be written.
    pub fn report(self, reason: &str) -> io::Result<ExitCode> {
        let unset = || {
            io::Error::other(
                "STINT_RESULT is not set: run this program as the command of a stint action",
            )
        };
        let file = env::var_os("STINT_RESULT").ok_or_else(unset)?;
        let directive = match self {
            Self::NoRetry => "no-retry".to_owned(),
            Self::RetryAfter(delay) => format!("retry-after {}ms", delay.as_millis()),
            Self::HoldKey(delay) => format!("retry-after {}ms hold-key", delay.as_millis()),
            Self::Snooze(delay) => format!("snooze {}ms", delay.as_millis()),
        };
        fs::write(file, format!("::stint-{directive}\n{reason}")).map(|()| ExitCode::FAILURE)
    }
}
