//! Lock-free counters and latency histograms that many threads update and that are read occasionally.
//!
//! The log times its writes with them. Consensus and the gateway use the same types for their metrics.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The bucket bounds of all histograms in microseconds, from a fast disk write to an hour-long job. Sharing
/// one set keeps the metrics comparable and their number bounded.
const BOUNDS_US: [u64; 18] = [
    250,
    500,
    1_000,
    2_500,
    5_000,
    10_000,
    25_000,
    50_000,
    100_000,
    250_000,
    500_000,
    1_000_000,
    2_500_000,
    5_000_000,
    10_000_000,
    60_000_000,
    600_000_000,
    3_600_000_000,
];

/// A monotonic counter.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Increments the counter.
    pub fn increment(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the current count.
    pub fn read(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A histogram of durations.
#[derive(Debug, Default)]
pub struct LatencyHistogram {
    /// One bucket for each bound, and one for longer durations.
    counts: [AtomicU64; BOUNDS_US.len() + 1],
    sum_us: AtomicU64,
}

/// A snapshot of a [`LatencyHistogram`].
#[derive(Debug, Clone, PartialEq)]
pub struct Distribution {
    /// Each bucket's inclusive upper bound in seconds, and its non-cumulative count. The last bound is
    /// infinite.
    pub buckets: Vec<(f64, u64)>,
    /// The sum of all durations, in seconds.
    pub sum: f64,
    /// The number of recorded durations.
    pub count: u64,
}

impl LatencyHistogram {
    /// Records a duration.
    pub fn record(&self, time: Duration) {
        let us = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let bucket = BOUNDS_US.partition_point(|bound| *bound < us);
        if let Some(count) = self.counts.get(bucket) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        self.sum_us.fetch_add(us, Ordering::Relaxed);
    }

    /// Returns a snapshot, which may or may not include concurrent updates.
    pub fn read(&self) -> Distribution {
        let bounds = BOUNDS_US.iter().map(|us| seconds(*us)).chain([f64::INFINITY]);
        let counts = self.counts.iter().map(|count| count.load(Ordering::Relaxed));
        let buckets: Vec<_> = bounds.zip(counts).collect();
        let count = buckets.iter().map(|(_, count)| count).sum();
        Distribution { buckets, sum: seconds(self.sum_us.load(Ordering::Relaxed)), count }
    }
}

fn seconds(us: u64) -> f64 {
    Duration::from_micros(us).as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_upper_bounds_are_inclusive() {
        let histogram = LatencyHistogram::default();
        for us in [0, 250, 251, 1_000_000, 3_600_000_001] {
            histogram.record(Duration::from_micros(us));
        }
        let read = histogram.read();
        let of = |bound: f64| read.buckets.iter().find(|(at, _)| *at >= bound).expect("a bound").1;
        assert_eq!([of(0.000_25), of(0.000_5), of(1.0), of(f64::INFINITY)], [2, 1, 1, 1]);
        assert_eq!(read.count, 5);
        assert!((read.sum - 3_601.000_502).abs() < 1e-6, "{}", read.sum);
    }

    #[test]
    fn concurrent_updates_are_not_lost() {
        let (histogram, count) = (LatencyHistogram::default(), Counter::default());
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    for _ in 0..10_000 {
                        histogram.record(Duration::from_millis(3));
                        count.increment();
                    }
                });
            }
        });
        assert_eq!((histogram.read().count, count.read()), (40_000, 40_000));
        assert!((histogram.read().sum - 120.0).abs() < 1e-6);
    }
}
