//! Waits that fail the test after a timeout, which each test executable chooses.

use std::fmt::Display;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Awaits a future, and panics on timeout.
pub async fn within<T>(
    timeout: Duration,
    what: impl Display,
    future: impl Future<Output = T>,
) -> T {
    let outcome = tokio::time::timeout(timeout, future).await;
    outcome.unwrap_or_else(|_| panic!("timed out waiting for {what}"))
}

/// Polls until `check` returns a value, and panics on timeout.
pub async fn poll_within<T>(
    timeout: Duration,
    what: impl Display,
    mut check: impl AsyncFnMut() -> Option<T>,
) -> T {
    let polling = async {
        loop {
            if let Some(found) = check().await {
                return found;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    within(timeout, what, polling).await
}
