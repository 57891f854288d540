//! Measures the jobs of warm processes, and derives the series that their actions should get. This module does no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use stint_core::{ActionName, SeriesPlace};
use tokio::time::Instant;

use crate::limits::{
    SERIES_HOLD_MAX, SERIES_TIME, SHORT_ACTION_LIFETIME, SHORT_ACTIONS_MAX, SHORT_RUN_MAX,
    TIME_PER_SERIES,
};

/// The recent durations of jobs, by action.
#[derive(Debug, Default)]
pub(super) struct ShortActions(BTreeMap<ActionName, Durations>);

#[derive(Debug)]
struct Durations {
    mean: Duration,
    /// A minimum that slowly rises. Unlike the mean, it does not include the wait for a core.
    least: Duration,
    /// The CPU time of the last job that was measured.
    cpu: Duration,
    at: Instant,
}

impl ShortActions {
    pub(super) fn record(
        &mut self,
        action: &ActionName,
        took: Duration,
        cpu: Option<Duration>,
        now: Instant,
    ) {
        // One start of a process must not hide the next hundred jobs.
        let took = took.min(SERIES_HOLD_MAX);
        self.0.retain(|_, known| now < known.at + SHORT_ACTION_LIFETIME);
        if let Some(known) = self.0.get_mut(action) {
            let (mean, least) = ((known.mean * 15 + took) / 16, took.min(known.least * 33 / 32));
            *known = Durations { mean, least, cpu: cpu.unwrap_or(known.cpu), at: now };
        } else if took < SHORT_RUN_MAX && self.0.len() < SHORT_ACTIONS_MAX {
            self.0.insert(
                action.clone(),
                Durations { mean: took, least: took, cpu: cpu.unwrap_or_default(), at: now },
            );
        }
    }

    /// Returns the length of a series for each action whose jobs can be short. It is below 2 if most are not.
    pub(super) fn lengths(&self, now: Instant) -> BTreeMap<String, u32> {
        let length = |known: &Durations| times(known.mean, SERIES_TIME).min(SeriesPlace::JOBS_MAX);
        self.short(now).map(|(action, known)| (action.to_string(), length(known))).collect()
    }

    /// Returns the number of series that keep one core busy. More would only slow each other down.
    pub(super) fn series_per_core(&self, now: Instant) -> Option<u32> {
        self.short(now)
            .map(|(_, known)| 1 + times(TIME_PER_SERIES, known.least.saturating_sub(known.cpu)))
            .max()
    }

    fn short(&self, now: Instant) -> impl Iterator<Item = (&ActionName, &Durations)> {
        self.0
            .iter()
            .filter(move |(_, it)| it.least < SHORT_RUN_MAX && now < it.at + SHORT_ACTION_LIFETIME)
    }
}

/// Returns how often `part` fits into `whole`.
fn times(part: Duration, whole: Duration) -> u32 {
    u32::try_from(whole.as_micros() / part.as_micros().max(1)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(micros: &[u64], now: Instant) -> ShortActions {
        let mut actions = ShortActions::default();
        for took in micros {
            actions.record(&"add".into(), Duration::from_micros(*took), None, now);
        }
        actions
    }

    #[test]
    fn slower_jobs_get_more_and_shorter_series() {
        let now = Instant::now();
        for (micros, length, series) in
            [(100, Some(64), Some(1)), (5_000, Some(5), Some(6)), (20_000, None, None)]
        {
            let actions = after(&[micros; 9], now);
            assert_eq!(actions.lengths(now).get("add").copied(), length);
            assert_eq!(actions.series_per_core(now), series);
        }
    }

    #[test]
    fn jobs_that_compute_get_one_series_for_each_core() {
        let (mut actions, now, took) =
            (ShortActions::default(), Instant::now(), Duration::from_millis(5));
        actions.record(&"add".into(), took, Some(took), now);
        assert_eq!(actions.series_per_core(now), Some(1));
    }

    #[test]
    fn an_action_stops_being_short() {
        let now = Instant::now();
        assert!(after(&[100], now).lengths(now + SHORT_ACTION_LIFETIME).is_empty());
        assert_eq!(after(&[100, 900_000], now).lengths(now)["add"], 7);
        let slow = [&[100][..], &[900_000; 200]].concat();
        assert_eq!(after(&slow[..9], now).lengths(now)["add"], 1);
        assert!(after(&slow, now).lengths(now).is_empty());
    }
}
