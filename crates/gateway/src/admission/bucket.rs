//! A token bucket, stored as the instant at which it will be full again (the generic cell rate algorithm).
//! The caller supplies the time.

use std::num::NonZeroU32;
use std::time::Duration;
use tokio::time::Instant;

use crate::limits;

/// A bucket's refill rate and size.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rate {
    /// The time to refill one token. At most one second.
    interval: Duration,
    /// How far in the future `full_at` may be while the bucket still has a token.
    slack: Duration,
}

/// The token bucket of one client.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bucket {
    full_at: Instant,
}

impl Rate {
    /// Allows `count` requests a second, with a burst of [`limits::BURST_SECONDS`] seconds' worth.
    pub(super) fn per_second(count: NonZeroU32) -> Self {
        let interval = (Duration::from_secs(1) / count.get()).max(Duration::from_nanos(1));
        let burst = count.get().saturating_mul(limits::BURST_SECONDS);
        Self { interval, slack: interval.saturating_mul(burst.saturating_sub(1)) }
    }
}

impl Bucket {
    pub(super) const fn full(now: Instant) -> Self {
        Self { full_at: now }
    }

    /// Takes `count` tokens, or returns false if the bucket is empty. One available token is enough: the rest
    /// is borrowed, and must be refilled before the next request passes.
    pub(super) fn take(&mut self, rate: Rate, count: u32, now: Instant) -> bool {
        let full_at = self.full_at.max(now);
        if full_at.duration_since(now) > rate.slack {
            return false;
        }
        self.full_at = full_at + rate.interval.saturating_mul(count);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_granted(bucket: &mut Bucket, rate: Rate, now: Instant) -> u32 {
        let mut count = 0;
        while bucket.take(rate, 1, now) {
            count += 1;
        }
        count
    }

    #[test]
    fn allows_a_burst_then_the_refill_rate() {
        for per_second in [1, 3, 20_000] {
            let rate = Rate::per_second(NonZeroU32::new(per_second).unwrap());
            let start = Instant::now();
            let mut bucket = Bucket::full(start);
            let burst = per_second * limits::BURST_SECONDS;
            assert_eq!(count_granted(&mut bucket, rate, start), burst);
            let later = start + limits::RETRY_AFTER;
            assert_eq!(count_granted(&mut bucket, rate, later), per_second, "one second's refill");
            let much_later = later + Duration::from_hours(1);
            assert_eq!(
                count_granted(&mut bucket, rate, much_later),
                burst,
                "capped at the burst size"
            );
        }
    }

    #[test]
    fn costly_requests_consume_several_tokens() {
        let rate = Rate::per_second(NonZeroU32::new(100).unwrap());
        let start = Instant::now();
        let mut bucket = Bucket::full(start);
        let count_granted = |bucket: &mut Bucket, now| {
            std::iter::repeat_with(|| bucket.take(rate, 10, now)).take_while(|is| *is).count()
        };
        assert_eq!(count_granted(&mut bucket, start), 20, "the burst of 200");
        assert!(!bucket.take(rate, 1, start));
        assert_eq!(
            count_granted(&mut bucket, start + limits::RETRY_AFTER),
            10,
            "one second's refill"
        );
    }

    #[test]
    fn very_high_rates_are_enforced() {
        let rate = Rate::per_second(NonZeroU32::MAX);
        let now = Instant::now();
        assert!(Bucket::full(now).take(rate, 1, now));
    }
}
