//! Latency histograms and time arithmetic.

use std::time::{Duration, SystemTime};

use hdrhistogram::Histogram;
use stint_client::Timestamp;

/// Upper bound of the histogram (one hour). Longer samples are clamped.
const LONGEST_US: u64 = 3_600_000_000;

/// Significant digits of the histogram.
const DIGITS: u8 = 3;

/// The scheduling delay that keeps a job from running during a benchmark.
const YEAR: Duration = Duration::from_hours(365 * 24);

/// A latency histogram in microseconds.
#[derive(Debug, Clone)]
pub(crate) struct Latencies(Histogram<u64>);

impl Default for Latencies {
    fn default() -> Self {
        let times = Histogram::new_with_bounds(1, LONGEST_US, DIGITS);
        Self(times.expect("the constant bounds are valid"))
    }
}

impl Latencies {
    pub(crate) fn add(&mut self, time: Duration) {
        let us = u64::try_from(time.as_micros()).unwrap_or(LONGEST_US);
        self.0.saturating_record(us.max(1));
    }

    pub(crate) fn add_all(&mut self, other: &Self) {
        self.0.add(&other.0).expect("all histograms have the same bounds");
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.len()
    }

    /// Returns the given quantile, or zero if there are no samples.
    pub(crate) fn quantile(&self, quantile: f64) -> Duration {
        Duration::from_micros(self.0.value_at_quantile(quantile))
    }

    pub(crate) fn longest(&self) -> Duration {
        Duration::from_micros(self.0.max())
    }
}

/// Returns the time one year from now.
pub(crate) fn in_a_year() -> Timestamp {
    Timestamp::from(SystemTime::now() + YEAR)
}

/// Returns the time from `from` to `to`, or zero if that is negative.
pub(crate) fn between(from: &Timestamp, to: &Timestamp) -> Duration {
    let ns = |at: &Timestamp| i128::from(at.seconds) * 1_000_000_000 + i128::from(at.nanos);
    let ns = u64::try_from(ns(to) - ns(from)).unwrap_or(0);
    Duration::from_nanos(ns)
}

/// Returns `count` per second.
#[expect(
    clippy::as_conversions,
    clippy::cast_precision_loss,
    reason = "a rate is shown with a few digits"
)]
pub(crate) fn rate(count: u64, time: Duration) -> f64 {
    let seconds = time.as_secs_f64();
    if seconds > 0.0 { count as f64 / seconds } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_match_the_samples() {
        let mut times = Latencies::default();
        (1..=100).for_each(|ms| times.add(Duration::from_millis(ms)));
        let near = |time: Duration, ms: u64| {
            let difference = time.as_micros().abs_diff(u128::from(ms) * 1_000);
            assert!(difference < u128::from(ms), "{time:?} is not about {ms} ms");
        };
        near(times.quantile(0.5), 50);
        near(times.quantile(0.99), 99);
        near(times.longest(), 100);
        assert_eq!(times.count(), 100);
    }

    #[test]
    fn empty_histogram_yields_zero() {
        assert_eq!(Latencies::default().quantile(0.99), Duration::ZERO);
        assert_eq!(rate(7, Duration::ZERO).to_string(), "0");
    }

    #[test]
    fn elapsed_time_is_never_negative() {
        let at = |text: &str| text.parse::<Timestamp>().unwrap();
        let (early, late) = (at("2017-02-17T01:09:47.771Z"), at("2017-02-17T01:09:49Z"));
        assert_eq!(between(&early, &late), Duration::from_millis(1_229));
        assert_eq!(between(&late, &early), Duration::ZERO);
    }
}
