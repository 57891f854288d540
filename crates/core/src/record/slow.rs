//! The `slow` setting, and the rule that derives its threshold from earlier runs.
//!
//! The rule doubles the 90th percentile. A job whose runs vary widely therefore gets a generous threshold, and two
//! outliers among 20 runs do not raise it. Outliers that recur at regular times, such as a weekly full backup, raise it
//! only for the runs at those times.

use std::ops::RangeInclusive;

use crate::record::{Span, Timestamp};

const DAY_MS: u64 = 86_400_000;

/// The longest acceptable duration of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Slow {
    After(Span),
    /// Derived from the subject's last successful runs.
    Auto,
}

impl Slow {
    /// The number of durations that `Auto` remembers for each subject.
    pub(crate) const DURATIONS_MAX: usize = 20;

    /// The number of durations below which `Auto` raises no alarm.
    const DURATIONS_MIN: usize = 5;

    /// The least margin above the 90th percentile, so that a short job does not raise an alarm on a busy host.
    const MARGIN_MIN_MS: u64 = 60_000;

    /// Returns the run time after which the alarm is raised, given the durations of the last successful runs.
    pub fn threshold(self, durations: &[Span]) -> Option<Span> {
        match self {
            Self::After(span) => Some(span),
            Self::Auto if durations.len() < Self::DURATIONS_MIN => None,
            Self::Auto => percentile(durations, 90).map(with_margin),
        }
    }
}

/// A successful run that took far longer than most.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LongRun {
    pub due_at: Timestamp,
    pub duration: Span,
}

impl LongRun {
    /// The number that `Auto` remembers for each subject: two weeks of nightly ones.
    pub(crate) const KEPT_MAX: usize = 16;

    /// The most periods after which a run is still expected. This bridges a weekend.
    const PERIODS_MAX: u64 = 3;

    /// The most that a run may deviate from its expected time, enough for a change to daylight saving time.
    const DEVIATION_MS_MAX: u64 = DAY_MS / 12;

    /// The periods that count as a month, up to the five weeks between two first Sundays.
    const MONTH_MS: RangeInclusive<u64> = 27 * DAY_MS..=36 * DAY_MS;

    /// Checks whether the run is long compared with the median of these.
    pub(crate) fn exceeds(self, durations: &[Span]) -> bool {
        percentile(durations, 50).is_some_and(|median| self.duration > with_margin(median))
    }

    /// Returns the threshold for a run that is due when two of `all` recur. It follows the shorter of the two, so
    /// that one very long run does not raise it.
    pub(crate) fn threshold(all: &[Self], due_at: Timestamp) -> Option<Span> {
        let pairs = all.iter().flat_map(|first| all.iter().map(move |second| (first, second)));
        let recurring = pairs.filter(|(first, second)| second.recurs_at(first.due_at, due_at));
        recurring.map(|(first, second)| with_margin(first.duration.min(second.duration))).max()
    }

    fn recurs_at(self, previous: Timestamp, next: Timestamp) -> bool {
        let (period, elapsed) =
            (self.due_at.since(previous).as_ms(), next.since(self.due_at).as_ms());
        let deviation = (period / 8).min(Self::DEVIATION_MS_MAX);
        (1..=Self::PERIODS_MAX)
            .any(|count| elapsed.abs_diff(period.saturating_mul(count)) < deviation)
            || Self::MONTH_MS.contains(&period) && Self::MONTH_MS.contains(&elapsed)
    }
}

fn percentile(durations: &[Span], percent: usize) -> Option<Span> {
    let mut sorted = durations.to_vec();
    sorted.sort_unstable();
    sorted.get((sorted.len() * percent).div_ceil(100).checked_sub(1)?).copied()
}

fn with_margin(usual: Span) -> Span {
    let ms = usual.as_ms().saturating_add(usual.as_ms().max(Slow::MARGIN_MIN_MS));
    // Notifications name the threshold, so keep it to whole seconds.
    Span::from_ms(ms.div_ceil(1_000).saturating_mul(1_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auto_doubles_the_90th_percentile() {
        let with_outliers = [[600; 18].as_slice(), &[9_000, 9_000]].concat();
        for (seconds, expected) in [
            ([600; 4].as_slice(), None),
            (&[600; 5], Some(1_200)),
            (&[600, 600, 900, 600, 600], Some(1_800)),
            (&[2; 5], Some(62)),
            (&with_outliers, Some(1_200)),
        ] {
            let span = |seconds: &u64| Span::from_ms(seconds * 1_000);
            let durations: Vec<_> = seconds.iter().map(span).collect();
            assert_eq!(
                Slow::Auto.threshold(&durations),
                expected.as_ref().map(span),
                "{seconds:?}"
            );
        }
    }
}
