//! Parses the line with which a failing job controls its retry.
//!
//! It is the first line of the result file, which works the same in a container and in a warm process, and survives an
//! upgrade. Output would be the wrong place, because jobs print untrusted text, and lines beyond a limit are dropped.

use stint_core::{ExitCause, Timeout};

/// Parses a directive. Returns `None` for any other line, and the problem for an invalid directive.
pub(super) fn parse(line: &str) -> Option<Result<ExitCause, String>> {
    let line = line.trim_start_matches('\u{feff}');
    let words: Vec<_> = line.strip_prefix("::stint-")?.split_whitespace().collect();
    let span = |text| Some(Timeout::parse(text).ok()??.span());
    let cause = match *words {
        ["no-retry"] => Some(ExitCause::NoRetry),
        ["retry-after", delay] => span(delay).map(ExitCause::RetryAfter),
        ["retry-after", delay, "hold-key"] => span(delay).map(ExitCause::HoldKey),
        ["snooze", delay] => span(delay).map(ExitCause::Snooze),
        _ => None,
    };
    Some(cause.ok_or_else(|| {
        "the first line of the job's result is invalid: write ::stint-no-retry, or ::stint-retry-after or \
         ::stint-snooze with a duration such as 30s".to_owned()
    }))
}

/// Returns the line for the job's output that explains why its retry differs from the usual one.
pub(super) fn note(cause: &ExitCause) -> Option<String> {
    if let ExitCause::RetryAfter(delay) = cause {
        Some(format!("the job asked to delay its retry by {}", delay.in_seconds()))
    } else if let ExitCause::HoldKey(delay) = cause {
        Some(format!(
            "the job asked to delay its retry by {}, and to hold its concurrency key if it has one",
            delay.in_seconds()
        ))
    } else if let ExitCause::Snooze(delay) = cause {
        Some(format!("the job asked to snooze for {}", delay.in_seconds()))
    } else {
        (*cause == ExitCause::NoRetry).then(|| "the job asked not to be retried".to_owned())
    }
}
