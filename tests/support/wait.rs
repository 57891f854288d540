//! Polls for a condition, with a timeout that reports the last observed value.

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// Timeout for things that should happen immediately. Slow machines may need all of it.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(3);

/// Bounds of the pause between polls, which is a quarter of the time waited so far. Each poll takes CPU time
/// away from the work that the test is waiting for.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(150);

/// Polls until the closure returns `Ok`, and returns the value. On timeout, panics with the last error.
pub(crate) fn wait_for<T, E: Debug>(what: &str, mut poll: impl FnMut() -> Result<T, E>) -> T {
    let started = Instant::now();
    loop {
        match poll() {
            Ok(value) => return value,
            Err(last_error) => {
                assert!(
                    started.elapsed() < TIMEOUT,
                    "waited {TIMEOUT:?} for {what}, but saw {last_error:?}"
                );
            }
        }
        std::thread::sleep((started.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}
