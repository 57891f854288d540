//! A histogram with logarithmic buckets, as a small replacement for the `base2histogram` crate.
//!
//! openraft uses that crate for its statistics. On first use it builds lookup tables for sixteen resolutions,
//! which costs each replica 26 MiB although openraft needs only one. This crate has the same names and that
//! one resolution, and needs no tables.

use std::fmt;
use std::marker::PhantomData;

/// The number of buckets for each power of two.
const STEPS: usize = 4;
/// The number of significant bits that select a bucket: the leading one, and two more for the four buckets.
const BITS: u32 = 3;
/// Enough buckets for every `u64`.
const BUCKETS: usize = STEPS * 63;

/// A histogram of `u64` values. `T` is unused, and exists because openraft names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Histogram<T = ()> {
    counts: Vec<u64>,
    data: PhantomData<T>,
}

impl<T> Default for Histogram<T> {
    fn default() -> Self {
        Self { counts: vec![0; BUCKETS], data: PhantomData }
    }
}

/// Returns the bucket of a value. Each value below 8 has its own.
fn bucket_of(value: u64) -> usize {
    let shift = (u64::BITS - value.leading_zeros()).saturating_sub(BITS);
    // At most 7, since only three bits remain.
    let first_bits = usize::try_from(value >> shift).unwrap_or(0);
    usize::try_from(shift).unwrap_or(0) * STEPS + first_bits
}

/// Returns the smallest value in a bucket.
fn lower_bound(bucket: usize) -> u64 {
    let shift = (bucket / STEPS).saturating_sub(1);
    let first_bits = u64::try_from(bucket - shift * STEPS).unwrap_or(0);
    first_bits << shift
}

impl<T> Histogram<T> {
    /// Creates an empty histogram.
    pub fn new() -> Self {
        Self::default()
    }

    /// Counts a value.
    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Counts a value `times` times.
    pub fn record_n(&mut self, value: u64, times: u64) {
        if let Some(count) = self.counts.get_mut(bucket_of(value)) {
            *count = count.saturating_add(times);
        }
    }

    /// Returns the number of recorded values.
    pub fn total(&self) -> u64 {
        self.counts.iter().fold(0, |total, count| total.saturating_add(*count))
    }

    /// Returns the lower bound of the bucket that contains the quantile `share / 1000`.
    fn per_mille(&self, share: u64) -> u64 {
        let wanted = (u128::from(self.total()) * u128::from(share)).div_ceil(1_000).max(1);
        let mut seen = 0;
        let reached = self.counts.iter().position(|count| {
            seen += u128::from(*count);
            seen >= wanted
        });
        reached.map_or(0, lower_bound)
    }

    /// Returns the standard percentiles.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats {
            samples: self.total(),
            p0_1: self.per_mille(1),
            p1: self.per_mille(10),
            p5: self.per_mille(50),
            p10: self.per_mille(100),
            p50: self.per_mille(500),
            p90: self.per_mille(900),
            p99: self.per_mille(990),
            p99_9: self.per_mille(999),
        }
    }
}

/// The sample count and standard percentiles of a histogram.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PercentileStats {
    pub samples: u64,
    pub p0_1: u64,
    pub p1: u64,
    pub p5: u64,
    pub p10: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { samples, p0_1, p1, p5, p10, p50, p90, p99, p99_9 } = self;
        write!(
            f,
            "[samples: {samples}, P0.1: {p0_1}, P1: {p1}, P5: {p5}, P10: {p10}, P50: {p50}, P90: {p90}, \
             P99: {p99}, P99.9: {p99_9}]"
        )
    }
}

/// A text summary of several histograms, one per line.
#[derive(Debug, Clone, Default)]
pub struct AsciiChart(Vec<(String, PercentileStats)>);

impl AsciiChart {
    /// Creates an empty chart.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a named histogram.
    #[must_use]
    #[expect(clippy::needless_pass_by_value, reason = "openraft passes it by value")]
    pub fn add(mut self, name: &str, histogram: Histogram) -> Self {
        self.0.push((name.to_owned(), histogram.percentile_stats()));
        self
    }

    /// Returns the chart as text.
    pub fn detailed(&self) -> impl fmt::Display {
        let lines = self.0.iter().map(|(name, stats)| format!("{name}: {stats}\n"));
        lines.collect::<String>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_value_falls_within_its_buckets_bounds() {
        let near = |bit: u32| [(1_u64 << bit) - 1, 1 << bit, (1 << bit) + 1, 3 << bit.min(62)];
        for value in (0..u64::BITS).flat_map(near).chain([u64::MAX]) {
            let bucket = bucket_of(value);
            assert!(bucket < BUCKETS && lower_bound(bucket) <= value, "{value} in {bucket}");
            assert!(
                bucket + 1 == BUCKETS || lower_bound(bucket + 1) > value,
                "{value} in {bucket}"
            );
        }
    }

    #[test]
    fn percentiles_match_the_recorded_values() {
        let mut histogram = Histogram::<()>::new();
        assert_eq!(histogram.percentile_stats().p50, 0);
        histogram.record_n(3, 98);
        histogram.record_n(1 << 20, 2);
        let stats = histogram.percentile_stats();
        assert_eq!((stats.samples, stats.p1, stats.p90, stats.p99), (100, 3, 3, 1 << 20));
    }
}
