//! Cluster-wide concurrency limits and rate limits.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::num::NonZeroU32;

use derive_more::Display;

use crate::record::{
    Ending, Job, JobId, Parameters, RuleKey, ScheduledTime, Span, Status, Timestamp, json_field,
};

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

/// The limits for each key, such as a customer or host that is given in a job's parameters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PerKey {
    /// The template that produces a job's key.
    pub key: Vec<KeyPart>,
    /// The most jobs with the same key that may hold a lease at once.
    pub max_running: NonZeroU32,
    /// The highest rate at which attempts with the same key may start.
    pub rate: Option<Rate>,
    /// Whether the jobs of a key start in the order in which they became due, and wait for each other's retries.
    pub is_ordered: bool,
}

/// A part of a concurrency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyPart {
    /// Literal text.
    Text(String),
    /// The value of this parameter, or empty if the job does not have it.
    Parameter(String),
    /// Like `Parameter`, for a name with dots. If no parameter has that name, it is the path to a field in JSON.
    Field(String),
}

/// The part of a key's state that does not follow from its jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct KeyRecord {
    /// The hash of the key.
    pub number: u64,
    /// Its place among the keys. It moves to the end with its first job, and with each start.
    pub turn: u64,
    /// See [`Bucket::full_at_us`].
    pub full_at_us: u64,
    /// See [`Bucket::opens_at`].
    pub opens_at: Option<Timestamp>,
    /// The end of the hold that one of its jobs has asked for.
    pub held_until: Option<Timestamp>,
}

/// Some keys of one action or shared limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRecords {
    pub of: RuleKey,
    pub keys: Vec<KeyRecord>,
}

/// The reason why a key holds a job back.
#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum KeyWait {
    /// Jobs that are running or ahead of it have all of these slots.
    #[display("is at its max_running_per_key of {_0}")]
    Slots(u32),
    /// The key's next token comes at this time.
    #[display("has used up its rate_per_key for now")]
    Rate(Timestamp),
    /// A job has held the key until this time.
    #[display("is held until {}, because one of its jobs asked to wait", ScheduledTime::utc(*_0).time())]
    Held(Timestamp),
    /// The key is ordered. Lists the job that is first, unless the caller may not see it.
    #[display("is ordered, and {} is first", _0.first().map_or_else(|| "another job".to_owned(), |id| format!("job {id}")))]
    Order(Vec<JobId>),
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
    /// Creates a limit without a rate or an order.
    pub const fn new(key: Vec<KeyPart>, max_running: NonZeroU32) -> Self {
        Self { key, max_running, rate: None, is_ordered: false }
    }

    pub(crate) fn slots(&self) -> usize {
        usize::try_from(self.max_running.get()).unwrap_or(usize::MAX)
    }

    /// Returns the pieces of the key for a job with these parameters.
    pub fn pieces<'a>(
        &'a self,
        parameters: Option<&'a Parameters>,
    ) -> impl Iterator<Item = Cow<'a, str>> {
        let get = move |name: &str| parameters?.get(name);
        self.key.iter().map(move |part| match part {
            KeyPart::Text(text) => Cow::from(text),
            KeyPart::Parameter(name) => get(name).unwrap_or("").into(),
            KeyPart::Field(path) => {
                get(path).map(Cow::from).or_else(|| json_field(path, get)).unwrap_or_default()
            }
        })
    }

    /// Hashes the key with FNV-1a. Colliding keys share one limit, so a collision never lets a limit be
    /// exceeded.
    pub(crate) fn number(&self, parameters: Option<&Parameters>) -> u64 {
        let add = |sum: u64, byte: u8| (sum ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        self.pieces(parameters).fold(0xcbf2_9ce4_8422_2325, |sum, it| it.bytes().fold(sum, add))
    }
}

impl KeyPart {
    /// Returns the literal text, or the name in the placeholder.
    pub const fn text(&self) -> &String {
        let (Self::Text(text) | Self::Parameter(text) | Self::Field(text)) = self;
        text
    }
}

impl KeyRecord {
    /// Returns the hold or the empty bucket that keeps all jobs of the key from starting.
    pub(crate) fn wait(&self) -> Option<KeyWait> {
        self.held_until.map(KeyWait::Held).or_else(|| self.opens_at.map(KeyWait::Rate))
    }

    /// Clears the times that have passed.
    pub(crate) fn expire(&mut self, now: Timestamp) {
        self.held_until.take_if(|at| *at <= now);
        self.opens_at.take_if(|at| *at <= now);
        if self.full_at_us <= micros(now) {
            self.full_at_us = 0;
        }
    }
}

impl Job {
    /// Checks whether the job has had an attempt, or is an automatic retry.
    pub(crate) fn has_begun(&self) -> bool {
        self.extra().attempt_count > 0 || self.retries_left < self.retries_total
    }

    /// Checks whether the later jobs of an ordered key have to wait for this job's next attempt. Before that, its children
    /// may have to be canceled, or a worker that is back has to confirm that it does not run.
    pub(crate) fn keeps_order(&self) -> bool {
        let is_between = self.is_claimable()
            || self.status == Status::WorkerResurrection
            || self.extra().ending == Some(Ending::Failure);
        is_between && self.has_begun() && self.hold().is_none()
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

    /// Takes one token from a bucket, and returns its new [`Bucket::full_at_us`] and [`Bucket::opens_at`].
    pub(crate) fn take(&self, full_at_us: u64, now: Timestamp) -> (u64, Option<Timestamp>) {
        let full_at_us = full_at_us.max(micros(now)).saturating_add(self.interval_us());
        (full_at_us, self.opens_at(full_at_us, now))
    }

    /// Checks whether a bucket allows a start that comes `delay` after its claim.
    pub(crate) fn allows_late(&self, full_at_us: u64, delay: Span, now: Timestamp) -> bool {
        self.is_slight(delay) || self.starts_left(full_at_us, now) > 0
    }

    /// Like [`Self::take`], for such a start. After a slight delay, it only postpones the refill.
    pub(crate) fn take_late(
        &self,
        full_at_us: &mut u64,
        opens_at: &mut Option<Timestamp>,
        delay: Span,
        now: Timestamp,
    ) {
        let postponed_us = delay.as_ms().saturating_mul(1_000) / self.burst();
        let cost_us = if self.is_slight(delay) { postponed_us } else { self.interval_us() };
        *full_at_us = full_at_us.saturating_add(cost_us).max(self.take(0, now).0);
        *opens_at = self.opens_at(*full_at_us, now).or(*opens_at);
    }

    /// Checks whether a delay adds less than one start, or than a tenth, to the burst.
    fn is_slight(&self, delay: Span) -> bool {
        delay.as_ms().saturating_mul(1_000) / self.interval_us() < (self.burst() / 10).max(1)
    }

    /// Returns the time of the next token of an empty bucket.
    fn opens_at(&self, full_at_us: u64, now: Timestamp) -> Option<Timestamp> {
        (self.starts_left(full_at_us, now) == 0).then(|| {
            let others_us = (self.burst() - 1).saturating_mul(self.interval_us());
            Timestamp::from_ms(full_at_us.saturating_sub(others_us).div_ceil(1_000))
        })
    }
}

fn micros(at: Timestamp) -> u64 {
    at.as_ms().saturating_mul(1_000)
}
