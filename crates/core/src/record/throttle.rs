//! Cluster-wide concurrency limits and rate limits.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use crate::record::{Parameters, RuleKey, Span, Timestamp};

/// A cluster-wide limit for one action, or shared by several.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Limit {
    /// The most jobs that may hold a lease at once.
    pub max_running: Option<NonZeroU32>,
    /// The highest rate at which attempts may start.
    pub rate: Option<Rate>,
}

/// A rate of `count` starts per `per`, evenly spaced except for a burst.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    pub count: NonZeroU32,
    pub per: Span,
    /// The most starts at once after an idle period. `None` means one second's worth, and at least one.
    pub burst: Option<NonZeroU32>,
}

/// All limits on the jobs of one action.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ActionLimits {
    /// The limit on all its jobs together.
    pub own: Limit,
    /// The limit on jobs with the same concurrency key.
    pub per_key: Option<PerKey>,
    /// The names of the shared limits that it uses.
    pub uses: BTreeSet<String>,
    /// The most jobs that a worker holds in one slot.
    pub prefetch: Option<NonZeroU32>,
}

/// A concurrency limit per key, such as a customer or host that is given in a job's parameters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PerKey {
    /// The template that produces a job's key.
    pub key: Vec<KeyPart>,
    /// The most jobs with the same key that may hold a lease at once.
    pub max_running: NonZeroU32,
}

/// A part of a concurrency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyPart {
    /// Literal text.
    Text(String),
    /// The value of this parameter, or empty if the job does not have it.
    Parameter(String),
}

/// The token bucket of a rate limit, represented by the time at which it is full again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bucket {
    /// The rule that has the rate.
    pub of: RuleKey,
    /// The log time at which the bucket is full, in microseconds.
    pub full_at_us: u64,
    /// While the bucket is empty, the time of the next token. Workers are woken then.
    pub opens_at: Option<Timestamp>,
}

impl PerKey {
    /// Returns the pieces of the key for a job with these parameters.
    pub fn pieces<'a>(
        &'a self,
        parameters: Option<&'a Parameters>,
    ) -> impl Iterator<Item = &'a str> {
        self.key.iter().map(move |part| match part {
            KeyPart::Text(text) => text,
            KeyPart::Parameter(name) => parameters.and_then(|all| all.get(name)).unwrap_or(""),
        })
    }

    /// Hashes the key with FNV-1a. Colliding keys share one limit, so a collision never lets a limit be
    /// exceeded.
    pub(crate) fn number(&self, parameters: Option<&Parameters>) -> u64 {
        let add = |sum: u64, byte: u8| (sum ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        self.pieces(parameters).flat_map(str::bytes).fold(0xcbf2_9ce4_8422_2325, add)
    }
}

impl Rate {
    /// Returns the most starts that are allowed at once.
    pub fn burst(&self) -> u64 {
        let of_a_second = (u64::from(self.count.get()) * 1_000 / self.per.as_ms().max(1)).max(1);
        self.burst.map_or(of_a_second, |burst| burst.get().into())
    }

    /// Returns the time between starts, rounded up so that the rate is never exceeded.
    fn interval_us(&self) -> u64 {
        self.per.as_ms().saturating_mul(1_000).div_ceil(self.count.get().into()).max(1)
    }

    /// Returns the number of starts that are allowed now.
    pub(crate) fn starts_left(&self, full_at_us: u64, now: Timestamp) -> u64 {
        let used = full_at_us.saturating_sub(micros(now)).div_ceil(self.interval_us());
        self.burst().saturating_sub(used)
    }

    /// Takes one token from the bucket.
    pub(crate) fn take(&self, bucket: &mut Bucket, now: Timestamp) {
        bucket.full_at_us = bucket.full_at_us.max(micros(now)).saturating_add(self.interval_us());
        bucket.opens_at = (self.starts_left(bucket.full_at_us, now) == 0).then(|| {
            let others_us = (self.burst() - 1).saturating_mul(self.interval_us());
            Timestamp::from_ms(bucket.full_at_us.saturating_sub(others_us).div_ceil(1_000))
        });
    }
}

fn micros(at: Timestamp) -> u64 {
    at.as_ms().saturating_mul(1_000)
}
