//! Problems that are expected soon. They send alerts, but fail only a strict health check.

use stint_consensus::{ClusterStatus, Condition};
use stint_text::counted;

use super::{Problem, ProblemKind};
use crate::limits::DISK_FORECAST_DAYS;

/// Describes each replica whose disk will soon be full.
pub(super) fn full_disks(status: &ClusterStatus) -> Vec<Problem> {
    let forecasts = status.members.iter().filter_map(|member| {
        let Condition { disk, disk_growth_bytes_per_day: growth, .. } = member.condition.as_ref()?;
        let (free, _) = (*disk)?;
        let days = free.checked_div(*growth).filter(|days| *days < DISK_FORECAST_DAYS)?;
        Some(ProblemKind::DiskForecast(member.id).with(format!(
            "the disk of replica {} will be full within {} at the current rate: {} MiB are free, and it fills by \
             {} MiB a day. Limit history with `stint settings set` (docs/operations/retention.md), or add space",
            member.id,
            counted(usize::try_from(days + 1).ok()?, "day"),
            free >> 20,
            growth >> 20,
        )))
    });
    forecasts.collect()
}
