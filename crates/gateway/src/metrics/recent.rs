//! Gauges for the last 20 runs of actions and schedules. They come from the stored statistics, so unlike the counters
//! they survive a restart and exist for each schedule.

use stint_consensus::Replica;
use stint_core::{Histogram, Period, State, Subject};
use tokio::time::timeout;

use super::health::labels;
use super::page::{Labels, Page};
use super::process::number;
use crate::limits::{METRICS_COUNT_TIMEOUT, METRICS_RECENT_MAX};

/// The sum of the last runs of each subject.
pub(super) struct RecentRuns(Vec<(Labels, Period)>);

impl RecentRuns {
    /// Reads this replica's statistics, which needs no leader. The other metrics matter most when the disk hangs, so
    /// these are then omitted.
    pub(super) async fn read(replica: &Replica) -> Self {
        if replica.disk_hangs_for().is_some() {
            return Self(Vec::new());
        }
        let subjects = replica.scan_state(subjects);
        let labels: Vec<_> = subjects.iter().map(labels).collect();
        let all = timeout(METRICS_COUNT_TIMEOUT, replica.last_runs(subjects)).await;
        let all = all.ok().and_then(Result::ok).unwrap_or_default();
        let sums = labels.into_iter().zip(all).map(|(labels, stats)| (labels, stats.last_runs()));
        Self(sums.filter(|(_, sum)| sum.runs > 0).collect())
    }

    pub(super) fn write(&self, page: &mut Page) {
        let count = |field: fn(&Period) -> u64| {
            self.0.iter().map(move |(labels, sum)| (labels.clone(), number(field(sum))))
        };
        page.each("stint_recent_runs", count(|sum| sum.runs));
        page.each("stint_recent_failures", count(|sum| sum.failures));
        page.each("stint_recent_duration_seconds", self.percentiles(|sum| &sum.duration_ms, 1e3));
        page.each("stint_recent_wait_seconds", self.percentiles(|sum| &sum.wait_ms, 1e3));
        page.each(
            "stint_recent_peak_memory_bytes",
            self.percentiles(|sum| &sum.peak_memory_bytes, 1.0),
        );
    }

    fn percentiles(&self, field: fn(&Period) -> &Histogram, divisor: f64) -> Vec<(Labels, f64)> {
        let mut samples = Vec::new();
        for (labels, sum) in &self.0 {
            let Some(found) = field(sum).percentiles() else { continue };
            for (name, value) in [("50", found.median), ("95", found.p95)] {
                let mut labels = labels.clone();
                labels.push(("percentile", name.to_owned()));
                samples.push((labels, number(value) / divisor));
            }
        }
        samples
    }
}

/// Returns the first actions and the first schedules that have run.
fn subjects(state: &State) -> Vec<Subject> {
    let first = |is_kind: fn(&Subject) -> bool| {
        let all = state.healths().map(|health| &health.subject);
        all.filter(move |subject| is_kind(subject)).take(METRICS_RECENT_MAX).cloned()
    };
    let actions = first(|subject| matches!(subject, Subject::Action(_)));
    actions.chain(first(|subject| matches!(subject, Subject::Schedule(_)))).collect()
}
