//! Waiting for a condition, with a deadline and a report of what was seen instead.

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// How long a test waits for what should happen at once. Slow machines may need it all.
pub(crate) const PATIENCE: Duration = Duration::from_mins(3);

/// Between two looks it waits a quarter of the time so far, within these bounds: each look is work for replicas,
/// and takes the processor from what it waits for.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(150);

/// Looks until `look` gives a value, and returns it. When patience is over, the test fails with
/// what was seen last.
pub(crate) fn wait_for<T, E: Debug>(what: &str, mut look: impl FnMut() -> Result<T, E>) -> T {
    let began = Instant::now();
    loop {
        match look() {
            Ok(value) => return value,
            Err(seen) => {
                assert!(
                    began.elapsed() < PATIENCE,
                    "waited {PATIENCE:?} for {what}, but saw {seen:?}"
                );
            }
        }
        std::thread::sleep((began.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}
