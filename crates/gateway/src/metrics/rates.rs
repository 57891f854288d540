//! Measures how fast jobs enter and leave each queue. Every replica counts all log events since its start.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use stint_core::{ActionName, Event, QueueStatus, Span, Timestamp};

use crate::limits::{IDLE_RATE_WINDOW_MIN, RATE_STEP, RATE_WINDOW, SHRINKING_MIN};

/// The recent steps of each action that had jobs, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Rates(BTreeMap<ActionName, VecDeque<RateStep>>);

#[derive(Debug, Clone, Copy)]
struct RateStep {
    start: Timestamp,
    arrivals: i32,
    completions: i32,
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
        // A prefetched job that comes back is due again without having left.
        let is_returned = matches!(event, Event::Requeued(_));
        let arrivals = i32::from(matches!(event, Event::Due(_))) - i32::from(is_returned);
        let is_completion = event.ended_run().is_some()
            || matches!(event, Event::Ended(job) if job.workflow_run().is_some() && job.started_at().is_some());
        if (arrivals != 0 || is_completion)
            && let Some(job) = event.job()
        {
            let step = RateStep { start: at, arrivals, completions: is_completion.into() };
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
        let per_minute = |count: fn(&RateStep) -> i32| {
            let total: f64 = steps.iter().map(count).map(f64::from).sum();
            let rate = total * 60.0 / Duration::from(span).as_secs_f64();
            if rate < 10.0 { (rate * 10.0).round() / 10.0 } else { rate.round() }
        };
        let middle = first.start.plus(Span::from_ms(span.as_ms() / 2));
        let later_half = steps.iter().rev().take_while(|step| step.start >= middle);
        let fall = fall_from_peak(later_half).map(|(jobs, peak)| (jobs, now.since(peak)));
        Throughput {
            arrivals_per_minute: per_minute(|step| step.arrivals),
            completions_per_minute: per_minute(|step| step.completions),
            empty_in_seconds: fall
                .filter(|(_, time)| due > 0 && *time >= SHRINKING_MIN)
                .map(|(jobs, time)| due.saturating_mul(time.as_ms()).div_ceil(jobs * 1_000)),
        }
    }

    /// Estimates the seconds until no job is due, from the usual duration of jobs. Long jobs end too rarely, and
    /// too many at once, for the rate of their completions to say that.
    pub(crate) fn empty_in(&self, queue: &QueueStatus, usual: Span, now: Timestamp) -> Option<u64> {
        let steps = self.0.get(&queue.action).into_iter().flatten();
        let is_recent = |step: &&RateStep| now.since(step.start) < IDLE_RATE_WINDOW_MIN;
        let recent: Vec<_> = steps.filter(is_recent).filter(|step| step.arrivals > 0).collect();
        let jobs = |step: &&RateStep| u64::from(step.arrivals.unsigned_abs());
        // The burst that filled the queue says nothing about its future. Until it has ended, it may lie in two steps.
        let bursts = recent.chunk_by(|step, next| next.start.since(step.start) < SHRINKING_MIN);
        let ended =
            bursts.filter(|it| it.iter().all(|step| now.since(step.start) >= SHRINKING_MIN));
        let burst = ended.map(|burst| burst.iter().map(jobs).sum::<u64>()).max().unwrap_or(0);
        let mut arrivals: Vec<_> = recent.iter().map(jobs).collect();
        arrivals.sort_unstable();
        let burst = burst.max(arrivals.iter().rev().take(2).sum());
        let arrived = arrivals.iter().sum::<u64>() - burst;
        let (window, usual) = (IDLE_RATE_WINDOW_MIN.as_ms(), usual.as_ms());
        let [due, running] = [queue.due, queue.running].map(|it| u64::try_from(it).unwrap_or(0));
        let spare = running.saturating_mul(window).checked_sub(arrived.saturating_mul(usual))?;
        due.saturating_mul(usual).saturating_mul(window / 1_000).checked_div(spare)
    }
}

/// Returns by how many jobs a queue has shrunk since it first reached its greatest length, and when that was. The burst
/// that filled it, such as a bulk retry, says nothing about its future.
fn fall_from_peak<'a>(
    newest_first: impl Iterator<Item = &'a RateStep>,
) -> Option<(u64, Timestamp)> {
    let falls = newest_first.scan(0_i64, |fall, step| {
        *fall += i64::from(step.completions) - i64::from(step.arrivals);
        Some((*fall, step.start))
    });
    let (jobs, peak) = falls.max_by_key(|(fall, _)| *fall)?;
    (jobs > 0).then_some((jobs.unsigned_abs(), peak))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the throughput after a minute with a burst of 500 jobs and two completions a second.
    fn after_burst(burst_second: u64, arrivals_per_second: i32) -> Throughput {
        let mut rates = Rates::default();
        for second in 0..60 {
            let arrivals = if second == burst_second { 500 } else { arrivals_per_second };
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
        assert_eq!([0, 45].map(|second| after_burst(second, 0)), [expected; 2]);
    }

    #[test]
    fn long_jobs_are_estimated_from_their_duration() {
        let queue = stint_core::State::default().queue_of("mail");
        let queue = QueueStatus { due: 490, running: 5, ..queue };
        let mut rates = Rates::default();
        let mut after = |second: u64, arrivals, completions| {
            let start = Timestamp::from_ms(second * 1_000);
            rates.add(&queue.action, RateStep { start, arrivals, completions });
            rates.empty_in(&queue, Span::from_ms(40_000), start)
        };
        assert_eq!([after(0, 500, 0), after(40, 0, 5), after(79, 0, 0)], [Some(3_920); 3]);
        assert_eq!([after(82, 9, 0), after(85, 9, 0), after(88, 9, 0)][2], None);
    }

    #[test]
    fn a_slow_burst_that_has_ended_is_no_stream() {
        let queue = stint_core::State::default().queue_of("mail");
        let queue = QueueStatus { due: 398, running: 2, ..queue };
        let mut rates = Rates::default();
        for second in 0..20 {
            let start = Timestamp::from_ms(second * 1_000);
            rates.add(&queue.action, RateStep { start, arrivals: 20, completions: 0 });
        }
        let at = |ms| rates.empty_in(&queue, Span::from_ms(3_000), Timestamp::from_ms(ms));
        assert_eq!([at(20_000), at(25_000)], [None, Some(597)]);
    }

    #[test]
    fn arrivals_delay_the_estimate() {
        assert_eq!(
            [1, 2, 3].map(|rate| after_burst(0, rate).empty_in_seconds),
            [Some(380), None, None]
        );
    }
}
