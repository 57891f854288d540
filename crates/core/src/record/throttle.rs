//! Limits of the whole cluster: how many jobs run at once, and how many start within a time.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use crate::record::{Parameters, RuleKey, Span, Timestamp};

/// What the whole cluster has of something: of one action, or shared by several.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Limit {
    /// No more jobs hold a lease at once.
    pub max_running: Option<NonZeroU32>,
    /// No more attempts start.
    pub rate: Option<Rate>,
}

/// So many starts within a time, evenly spread but for a burst.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    /// How many.
    pub count: NonZeroU32,
    /// Within which time.
    pub per: Span,
    /// How many may start at once after a quiet time; `None` is those of one second, and at least one.
    pub burst: Option<NonZeroU32>,
}

/// All that limits the jobs of one action.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ActionLimits {
    /// Of all its jobs together.
    pub own: Limit,
    /// Of those that have the same key.
    pub per_key: Option<PerKey>,
    /// The names of the limits that it shares with others.
    pub uses: BTreeSet<String>,
}

/// A limit for each customer, host or whatever else the parameters of jobs name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PerKey {
    /// What the key of a job is put together from.
    pub key: Vec<KeyPart>,
    /// No more jobs of one key hold a lease at once.
    pub max_running: NonZeroU32,
}

/// A part of a concurrency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyPart {
    /// This text.
    Text(String),
    /// The value of this parameter; nothing if the job does not have it.
    Parameter(String),
}

/// How much of a rate is used up: a token bucket, kept as the instant at which it is full again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bucket {
    /// The rule that has the rate.
    pub of: RuleKey,
    /// In microseconds of log time.
    pub full_at_us: u64,
    /// While it is empty: when it has the next start, of which workers are told.
    pub opens_at: Option<Timestamp>,
}

impl PerKey {
    /// The key of a job with these parameters, piece by piece.
    pub fn pieces<'a>(
        &'a self,
        parameters: Option<&'a Parameters>,
    ) -> impl Iterator<Item = &'a str> {
        self.key.iter().map(move |part| match part {
            KeyPart::Text(text) => text,
            KeyPart::Parameter(name) => parameters.and_then(|all| all.get(name)).unwrap_or(""),
        })
    }

    /// The same as a number (FNV-1a). Two keys of one number would share their limit, and never exceed it.
    pub(crate) fn number(&self, parameters: Option<&Parameters>) -> u64 {
        let add = |sum: u64, byte: u8| (sum ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        self.pieces(parameters).flat_map(str::bytes).fold(0xcbf2_9ce4_8422_2325, add)
    }
}

impl Rate {
    /// How many may start at once.
    pub fn burst(&self) -> u64 {
        let of_a_second = (u64::from(self.count.get()) * 1_000 / self.per.as_ms().max(1)).max(1);
        self.burst.map_or(of_a_second, |burst| burst.get().into())
    }

    /// From one start to the next. Rounded up, so that the rate is never exceeded.
    fn interval_us(&self) -> u64 {
        self.per.as_ms().saturating_mul(1_000).div_ceil(self.count.get().into()).max(1)
    }

    /// How many may start now.
    pub(crate) fn starts_left(&self, full_at_us: u64, now: Timestamp) -> u64 {
        let used = full_at_us.saturating_sub(micros(now)).div_ceil(self.interval_us());
        self.burst().saturating_sub(used)
    }

    /// Takes one start out of a bucket.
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
