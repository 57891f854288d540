//! Idle benchmark: the resource use of replicas without load.

use std::time::Duration;

use super::Target;
use crate::print::{Row, Unit};

pub(super) async fn run(target: &Target, seconds: u64) -> anyhow::Result<Vec<Row>> {
    // Warm up, so that connection setup is not measured.
    target.meter.read().await?;
    let before = target.meter.read().await?;
    target.pause(Duration::from_secs(seconds)).await;
    let after = target.meter.read().await?;
    let passed = before.took_until(&after);
    let mut rows = vec![Row::new("seconds", "seconds", Unit::Count(passed.as_secs()))];
    rows.extend(before.rows_until(&after, passed.as_secs(), "second"));
    Ok(rows)
}
