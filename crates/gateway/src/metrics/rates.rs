//! Measures how fast jobs enter and leave each queue. Every replica counts all log events since its start.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use stint_core::{ActionName, Event, Span, Timestamp};

use crate::limits::{IDLE_RATE_WINDOW_MIN, RATE_STEP, RATE_WINDOW};

/// The recent steps of each action that had jobs, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Rates(BTreeMap<ActionName, VecDeque<RateStep>>);

#[derive(Debug, Clone, Copy)]
struct RateStep {
    start: Timestamp,
    arrivals: u32,
    completions: u32,
}

/// The recent throughput of one queue.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(crate) struct Throughput {
    pub(crate) arrivals_per_minute: f64,
    pub(crate) completions_per_minute: f64,
    /// `None` unless the queue has due jobs and is shrinking.
    pub(crate) empty_in_seconds: Option<u64>,
}

impl Rates {
    pub(super) fn record(&mut self, at: Timestamp, event: &Event) {
        let is_arrival = matches!(event, Event::Due(_));
        let is_completion = event.ended_run().is_some()
            || matches!(event, Event::Ended(job) if job.workflow_run().is_some() && job.started_at().is_some());
        if (is_arrival || is_completion)
            && let Some(job) = event.job()
        {
            let step = RateStep {
                start: at,
                arrivals: is_arrival.into(),
                completions: is_completion.into(),
            };
            self.add(&job.spec.action, step);
        }
    }

    fn add(&mut self, action: &ActionName, new: RateStep) {
        let Some(steps) = self.0.get_mut(action) else {
            self.0.insert(action.clone(), [new].into());
            return;
        };
        match steps.back_mut() {
            Some(last) if new.start < last.start.plus(RATE_STEP) => {
                last.arrivals = last.arrivals.saturating_add(new.arrivals);
                last.completions = last.completions.saturating_add(new.completions);
            }
            Some(_) | None => steps.push_back(new),
        }
    }

    /// Drops the steps that are too old, or that a reset of log time has left in the future.
    pub(super) fn trim(&mut self, now: Timestamp) {
        self.0.retain(|_, steps| {
            steps.retain(|step| {
                now < step.start.plus(RATE_WINDOW) && step.start < now.plus(RATE_WINDOW)
            });
            !steps.is_empty()
        });
    }

    /// Returns the throughput of a queue that has `due` jobs.
    pub(crate) fn of(&self, action: &str, due: u64, now: Timestamp) -> Throughput {
        let Some((steps, first)) = self.0.get(action).and_then(|all| Some((all, all.front()?)))
        else {
            return Throughput::default();
        };
        let span =
            now.since(first.start).max(if due == 0 { IDLE_RATE_WINDOW_MIN } else { RATE_STEP });
        let per_minute = |count: u32| {
            (f64::from(count) * 600.0 / Duration::from(span).as_secs_f64()).round() / 10.0
        };
        let (arrivals, completions) = totals(steps.iter());
        // The burst that filled the queue says nothing about its future, so the estimate uses only the later half.
        let half = Span::from_ms(span.as_ms() / 2);
        let (added, removed) =
            totals(steps.iter().filter(|step| step.start >= first.start.plus(half)));
        let shrinkage = u64::from(removed.saturating_sub(added));
        Throughput {
            arrivals_per_minute: per_minute(arrivals),
            completions_per_minute: per_minute(completions),
            empty_in_seconds: (due > 0 && shrinkage > 0)
                .then(|| due.saturating_mul(half.as_ms()).div_ceil(shrinkage * 1_000)),
        }
    }
}

/// Returns the arrivals and the completions.
fn totals<'a>(steps: impl Iterator<Item = &'a RateStep>) -> (u32, u32) {
    steps.fold((0, 0), |(arrivals, completions), step| {
        (step.arrivals.saturating_add(arrivals), step.completions.saturating_add(completions))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the throughput a minute after a burst of 500 jobs, with two completions a second.
    fn after_burst(arrivals_per_second: u32) -> Throughput {
        let mut rates = Rates::default();
        for second in 0..60 {
            let arrivals = if second == 0 { 500 } else { arrivals_per_second };
            rates.add(
                &"mail".into(),
                RateStep { start: Timestamp::from_ms(second * 1_000), arrivals, completions: 2 },
            );
        }
        rates.of("mail", 380, Timestamp::from_ms(60_000))
    }

    #[test]
    fn a_burst_does_not_hide_that_a_queue_shrinks() {
        let expected = Throughput {
            arrivals_per_minute: 500.0,
            completions_per_minute: 120.0,
            empty_in_seconds: Some(190),
        };
        assert_eq!(after_burst(0), expected);
    }

    #[test]
    fn arrivals_delay_the_estimate() {
        assert_eq!(
            [1, 2, 3].map(|rate| after_burst(rate).empty_in_seconds),
            [Some(380), None, None]
        );
    }
}
