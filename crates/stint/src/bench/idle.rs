//! Idle benchmark: the resource use of replicas without load.

use std::time::Duration;

use tokio::time::sleep;

use super::Target;
use crate::print::{Row, Unit};

/// How often to check whether a signal has stopped the benchmark.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn run(target: &Target, seconds: u64) -> anyhow::Result<Vec<Row>> {
    // Warm up, so that connection setup is not measured.
    target.meter.read().await?;
    let before = target.meter.read().await?;
    for _ in 0..seconds * 10 {
        if target.is_stopped() {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    let after = target.meter.read().await?;
    let passed = before.took_until(&after);
    let mut rows = vec![Row::new("seconds", "seconds", Unit::Count(passed.as_secs()))];
    rows.extend(before.rows_until(&after, passed.as_secs(), "second"));
    Ok(rows)
}
