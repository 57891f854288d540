//! Paces the messages to a destination that has reported a rate limit.
//!
//! Messages wait inside their attempts. They hold the notifier's few slots meanwhile, so the rest of its queue stays
//! in order and uses no retries. A *round* is the requests between two pauses. If two rounds in a row are alike, the
//! worker repeats that pattern without waiting to be refused, and probes less often each time that it holds. A probe
//! follows an accepted request immediately, so its refusal costs no time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::{
    PACED_ROUND_REQUESTS_MAX, RATE_LIMIT_MEMORY, RATE_LIMIT_PAUSE_MIN, UNPROBED_ROUNDS_MAX,
};

/// The destinations that a worker has used recently. Their keys contain secrets.
#[derive(Default)]
pub(crate) struct RateLimits(Mutex<BTreeMap<Vec<String>, Arc<RateLimit>>>);

/// The pacing of one destination.
#[derive(Default)]
pub(crate) struct RateLimit {
    /// Held by the message that is next while the destination is limited. Waiters get it in order.
    pub(crate) turn: tokio::sync::Mutex<()>,
    pub(crate) pace: Mutex<Pace>,
}

/// The observed limit of a destination.
#[derive(Default)]
pub(crate) struct Pace {
    /// The end of the latest pause, or `None` if the destination is not limited.
    resumes_at: Option<Instant>,
    current: Round,
    /// The last round that a refusal has ended.
    previous: Round,
    /// The number of rounds between the last probe and the next.
    unprobed: u32,
    unprobed_left: u32,
    /// The number of rounds that began too early.
    early_rounds: u32,
    /// The amount of output that the destination took after it had refused more.
    pub(crate) output_bytes_max: Option<usize>,
}

#[derive(Clone, Copy, Default, PartialEq)]
struct Round {
    admitted: u32,
    pause: Duration,
}

impl RateLimits {
    pub(crate) fn of(&self, destination: Vec<String>) -> Arc<RateLimit> {
        let mut all = self.0.lock();
        all.retain(|_, limit| {
            let is_recent = |at: Instant| at.elapsed() < RATE_LIMIT_MEMORY;
            Arc::strong_count(limit) > 1 || limit.pace.lock().resumes_at.is_some_and(is_recent)
        });
        Arc::clone(all.entry(destination).or_default())
    }
}

impl Pace {
    /// Returns the time until the next request, or `None` if requests need not take turns.
    pub(crate) fn delay(&self, now: Instant) -> Option<Duration> {
        self.resumes_at.map(|at| at.saturating_duration_since(now))
    }

    /// Records a request that exceeded the limit. Without `retry_after`, a pause starts at half of the previous one
    /// and grows by an eighth, which bounds the time that is wasted after the destination has reopened.
    pub(crate) fn record_refusal(&mut self, now: Instant, retry_after: Option<Duration>) {
        let guess = if self.current.pause.is_zero() && self.current.admitted > 0 {
            Duration::from_secs(self.previous.pause.as_secs() / 2)
        } else {
            self.current.pause / 8
        };
        if self.current == Round::default() && self.unprobed > 0 {
            self.early_rounds += 1;
        }
        let pause = retry_after.unwrap_or(guess.min(RATE_LIMIT_MEMORY)).max(RATE_LIMIT_PAUSE_MIN);
        // Concurrent requests report the same pause.
        self.current.pause += pause.saturating_sub(self.delay(now).unwrap_or_default());
        self.resumes_at = self.resumes_at.max(Some(now + pause));
    }

    /// Records a request that was within the limit.
    pub(crate) fn record_admission(&mut self, sent_at: Instant, now: Instant) {
        if self.delay(now) != Some(Duration::ZERO) {
            return;
        }
        if !self.current.pause.is_zero() {
            let is_repeated = self.current == self.previous && self.current.admitted > 0;
            self.unprobed =
                if is_repeated { (self.unprobed * 2).clamp(2, UNPROBED_ROUNDS_MAX) } else { 0 };
            self.unprobed_left = self.unprobed;
            self.previous = std::mem::take(&mut self.current);
        }
        self.current.admitted += 1;
        if self.current.admitted > PACED_ROUND_REQUESTS_MAX {
            *self = Self::default();
        } else if self.unprobed_left > 0 && self.current.admitted == self.previous.admitted {
            self.unprobed_left -= 1;
            self.current = Round::default();
            // The time that a slow response took is part of the pause, except for a margin for jitter.
            let margin = self.previous.pause / 16 * (self.early_rounds + 1);
            self.resumes_at = Some(now.min(sent_at + margin) + self.previous.pause);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGES: u32 = 100;
    const LATENCY: Duration = Duration::from_millis(20);

    /// Sends all messages to a token bucket. Returns the time and the number of requests.
    fn send_all(
        interval: Duration,
        burst: u32,
        has_retry_after: bool,
        latency: Duration,
    ) -> (Duration, u32) {
        let start = Instant::now();
        let mut pace = Pace::default();
        let [mut now, mut full_at] = [start; 2];
        let [mut sent, mut requests] = [0; 2];
        while sent < MESSAGES {
            let sent_at = now + pace.delay(now).unwrap_or_default();
            now = sent_at + latency;
            requests += 1;
            let early = full_at.saturating_duration_since(now + interval * (burst - 1));
            if early.is_zero() {
                full_at = full_at.max(now) + interval;
                sent += 1;
                pace.record_admission(sent_at, now);
            } else {
                let seconds = Duration::from_secs_f64(early.as_secs_f64().ceil());
                pace.record_refusal(now, has_retry_after.then_some(seconds));
            }
        }
        (now - start, requests)
    }

    #[test]
    fn the_pace_is_within_a_fifth_of_the_limit() {
        for (interval_ms, burst, has_retry_after, requests_max) in [
            (1_000, 5, true, 120),
            (1_000, 1, true, 120),
            (1_000, 5, false, 120),
            (3_000, 20, true, 120),
            (100, 20, true, 120),
            (400, 5, true, 150),
            (5_000, 60, false, 150),
        ] {
            let interval = Duration::from_millis(interval_ms);
            let (time, requests) = send_all(interval, burst, has_retry_after, LATENCY);
            let case = format!("every {interval:?} after {burst}: {time:?}, {requests} requests");
            assert!(time <= interval * (MESSAGES - burst) * 6 / 5, "{case}");
            assert!(requests <= requests_max, "{case}");
        }
    }

    #[test]
    fn slow_responses_do_not_slow_the_pace() {
        for interval in [1_000, 1_200, 2_000].map(Duration::from_millis) {
            let (time, requests) = send_all(interval, 1, true, Duration::from_millis(300));
            assert!(time <= interval * (MESSAGES - 1) * 6 / 5, "{interval:?}: {time:?}");
            assert!(requests <= 120, "{interval:?}: {requests}");
        }
    }

    #[test]
    fn pacing_ends_when_the_limit_does() {
        let now = Instant::now();
        let mut pace = Pace::default();
        pace.record_refusal(now, None);
        for _ in 0..=PACED_ROUND_REQUESTS_MAX {
            pace.record_admission(now, now + RATE_LIMIT_PAUSE_MIN);
        }
        assert_eq!(pace.delay(now), None);
    }
}
