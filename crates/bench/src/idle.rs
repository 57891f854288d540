//! Idle benchmark: the resource use of replicas without load.

use std::time::Duration;

use super::ClusterUnderTest;
use crate::report::{Measurement, Row};

pub(crate) async fn run(target: &ClusterUnderTest, seconds: u64) -> anyhow::Result<Vec<Row>> {
    // Warm up, so that connection setup is not measured.
    target.meter.read().await?;
    let before = target.meter.read().await?;
    target.pause(Duration::from_secs(seconds)).await;
    let after = target.meter.read().await?;
    let passed = before.elapsed_until(&after);
    let mut rows = vec![Row::new("seconds", "seconds", Measurement::Count(passed.as_secs()))];
    rows.extend(before.cost_rows(&after, passed.as_secs(), "second"));
    Ok(rows)
}
