//! Retry delays. The arithmetic uses integers, so that all replicas compute the same delay.

use crate::record::limits::BACKOFF_MAX;
use crate::record::{JobId, Span};

/// The retry delay policy of an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct Backoff {
    /// The delay before the first retry.
    pub first: Span,
    /// The growth of the delay per retry, in percent: 100 keeps it constant, and 200 doubles it.
    pub factor_percent: u32,
    /// The longest delay. `None` means [`BACKOFF_MAX`].
    pub max: Option<Span>,
    /// The largest random reduction of a delay, in percent. It spreads out the retries of jobs that failed
    /// together.
    pub jitter_percent: u32,
}

impl Backoff {
    /// The backoff of an action that configures none: 2 s, 6 s, 18 s and so on up to ten minutes, reduced by
    /// up to half. A brief glitch is retried quickly, and a few retries outlast a restart or deployment of
    /// another service. Workers include it in their offers, so it is recorded in the log.
    pub const DEFAULT: Self = Self {
        first: Span::from_ms(2_000),
        factor_percent: 300,
        max: Some(Span::from_ms(10 * 60 * 1_000)),
        jitter_percent: 50,
    };

    /// Returns a backoff with a fixed delay.
    pub const fn constant(wait: Span) -> Self {
        Self { first: wait, factor_percent: 100, max: None, jitter_percent: 0 }
    }

    /// Returns the delay before retrying `failed`, which was preceded by `retries` retries.
    ///
    /// The jitter is derived from the job id, so it differs between jobs but is the same on every replica.
    pub fn wait(&self, retries: u32, failed: JobId) -> Span {
        let max = u128::from(self.max.unwrap_or(BACKOFF_MAX).min(BACKOFF_MAX).as_ms());
        let mut wait = u128::from(self.first.as_ms()).min(max);
        // Stop early once the delay no longer changes.
        for _ in 0..retries {
            let next = (wait * u128::from(self.factor_percent) / 100).min(max);
            if next == wait {
                break;
            }
            wait = next;
        }
        let most = wait * u128::from(self.jitter_percent.min(100)) / 100;
        let off = (most * u128::from(hash_id(failed))) >> 64;
        Span::from_ms(u64::try_from(wait - off).unwrap_or(u64::MAX))
    }
}

impl Default for Backoff {
    /// Returns a backoff without any delay.
    fn default() -> Self {
        Self::constant(Span::ZERO)
    }
}

/// Hashes a job id, whose bits may not be random, with the splitmix64 finalizer.
fn hash_id(id: JobId) -> u64 {
    let id = u128::from_be_bytes(id.to_bytes());
    let halves = (id ^ (id >> 64)) & u128::from(u64::MAX);
    let mut z = u64::try_from(halves).unwrap_or_default().wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(number: u128) -> JobId {
        JobId::from_bytes(number.to_be_bytes())
    }

    fn waits(backoff: Backoff, count: u32) -> Vec<u64> {
        (0..count).map(|retries| backoff.wait(retries, job(7)).as_ms()).collect()
    }

    #[test]
    fn backoff_is_constant_or_grows_up_to_its_cap() {
        let second = Span::from_ms(1_000);
        let constant = Backoff::constant(second);
        assert_eq!(waits(constant, 3), [1_000, 1_000, 1_000]);
        let doubling = Backoff { factor_percent: 200, ..constant };
        assert_eq!(waits(doubling, 4), [1_000, 2_000, 4_000, 8_000]);
        let capped = Backoff { max: Some(Span::from_ms(3_000)), ..doubling };
        assert_eq!(waits(capped, 4), [1_000, 2_000, 3_000, 3_000]);
        let half = Backoff { factor_percent: 150, ..constant };
        assert_eq!(waits(half, 3), [1_000, 1_500, 2_250]);
        assert_eq!(waits(Backoff::default(), 2), [0, 0]);
        let fallback = Backoff { jitter_percent: 0, ..Backoff::DEFAULT };
        assert_eq!(waits(fallback, 7), [2_000, 6_000, 18_000, 54_000, 162_000, 486_000, 600_000]);
        // Extreme settings and retry counts must not overflow.
        let huge = Backoff {
            first: Span::from_ms(u64::MAX),
            factor_percent: u32::MAX,
            max: Some(Span::from_ms(u64::MAX)),
            jitter_percent: u32::MAX,
        };
        assert!(huge.wait(u32::MAX, job(1)) <= BACKOFF_MAX);
        assert_eq!(doubling.wait(u32::MAX, job(1)), BACKOFF_MAX);
    }

    #[test]
    fn jitter_is_uniform_and_deterministic() {
        let wait = Span::from_ms(10_000);
        let backoff = Backoff { jitter_percent: 50, ..Backoff::constant(wait) };
        let waits: Vec<_> = (0..1_000).map(|n| backoff.wait(0, job(n)).as_ms()).collect();
        assert!(waits.iter().all(|wait| (5_000..=10_000).contains(wait)));
        let below = waits.iter().filter(|wait| **wait < 7_500).count();
        assert!((400..600).contains(&below), "{below} of 1,000 are in the lower half");
        // These values must never change: replicas of different versions have to agree on them.
        assert_eq!(waits.get(..3), Some(&[5_584, 7_168, 7_045][..]));
    }
}
