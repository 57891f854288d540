//! Tracks the usage of cluster-wide limits. A job can start only if every limiter of its action admits it.
//!
//! A job counts while it holds a lease. Its processes end before the log releases the lease, so a limit also
//! holds for actual processes. A job that is only waiting for its children does not count, but
//! the run of a workflow counts from its start to its end.

use std::collections::{BTreeMap, BTreeSet};

use crate::record::{ActionLimits, ActionName, Bucket, Limit, RuleKey, Span, Timestamp};
use crate::state::WaitReason;

#[derive(Debug, Clone, Eq, Default)]
pub(crate) struct Limiters {
    /// The limiters, keyed by a number that is stable when others are removed.
    all: BTreeMap<usize, Limiter>,
    /// The keys into `all` for each action that has a limit.
    of_action: BTreeMap<ActionName, Vec<usize>>,
    /// The empty token buckets, ordered by the time of their next token.
    opening: BTreeSet<(Timestamp, usize)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Limiter {
    limit: Limit,
    running: u64,
    bucket: Bucket,
}

/// Ignores the limiters' numbers, which have gaps after a removal but not after a restart.
impl PartialEq for Limiters {
    fn eq(&self, other: &Self) -> bool {
        let is_same = |mine: &usize, theirs: &usize| self.all.get(mine) == other.all.get(theirs);
        let mut actions = self.of_action.values().zip(other.of_action.values());
        let mut opening = self.opening.iter().zip(&other.opening);
        self.all.values().eq(other.all.values())
            && self.of_action.keys().eq(other.of_action.keys())
            && actions.all(|(mine, theirs)| {
                mine.len() == theirs.len() && mine.iter().zip(theirs).all(|(a, b)| is_same(a, b))
            })
            && self.opening.len() == other.opening.len()
            && opening.all(|(mine, theirs)| mine.0 == theirs.0 && is_same(&mine.1, &theirs.1))
    }
}

/// The slots of a shared limit.
#[derive(Clone, Copy)]
pub(super) struct SharedLimit<'a> {
    /// The number of its limiter.
    pub(super) at: usize,
    pub(super) key: &'a RuleKey,
    pub(super) name: &'a str,
    pub(super) max_running: u64,
    pub(super) running: u64,
}

/// The number of jobs that the current claim has taken so far, per limiter.
pub(crate) type Passed = BTreeMap<usize, u64>;

impl Limiters {
    /// Creates the limiters for these shared limits and actions, with no running jobs counted yet.
    pub(crate) fn new<'a>(
        pools: impl Iterator<Item = (&'a str, Limit)>,
        actions: &BTreeMap<ActionName, ActionLimits>,
        buckets: Vec<Bucket>,
    ) -> Self {
        let mut buckets: BTreeMap<_, _> =
            buckets.into_iter().map(|one| (one.of.clone(), one)).collect();
        let mut all = BTreeMap::new();
        let mut add = |of: RuleKey, limit: Limit| {
            let bucket =
                buckets.remove(&of).unwrap_or(Bucket { of, full_at_us: 0, opens_at: None });
            let at = all.len();
            all.insert(at, Limiter { limit, running: 0, bucket });
            at
        };
        let pools: BTreeMap<_, _> =
            pools.map(|(name, limit)| (name, add(RuleKey::Pool(name.to_owned()), limit))).collect();
        let of_action = actions.iter().map(|(action, ActionLimits { own, uses, .. })| {
            let own =
                (*own != Limit::default()).then(|| add(RuleKey::Limits(action.clone()), *own));
            let shared = uses.iter().filter_map(|name| pools.get(name.as_str()).copied());
            (action.clone(), own.into_iter().chain(shared).collect())
        });
        let of_action = of_action.collect();
        let opening = all.iter().filter_map(|(at, limiter)| Some((limiter.bucket.opens_at?, *at)));
        Self { opening: opening.collect(), all, of_action }
    }

    /// Removes the limits of an action that has no jobs.
    pub(crate) fn remove_action(&mut self, action: &str) {
        let own = RuleKey::Limits(action.into());
        for at in self.of_action.remove(action).unwrap_or_default() {
            if self.all.get(&at).is_some_and(|limiter| limiter.bucket.of == own) {
                self.remove(at);
            }
        }
    }

    /// Removes a shared limit that no action uses.
    pub(crate) fn remove_shared(&mut self, key: &RuleKey) {
        if let Some((at, _)) = self.all.iter().find(|(_, limiter)| limiter.bucket.of == *key) {
            self.remove(*at);
        }
    }

    fn remove(&mut self, at: usize) {
        if let Some(opens_at) = self.all.remove(&at).and_then(|limiter| limiter.bucket.opens_at) {
            self.opening.remove(&(opens_at, at));
        }
    }

    /// Returns the limiters that apply to an action.
    pub(crate) fn of(&self, action: &str) -> &[usize] {
        self.of_action.get(action).map_or(&[], Vec::as_slice)
    }

    /// Returns the limiter of the action's own limit.
    pub(super) fn own(&self, action: &str) -> Option<usize> {
        self.of(action).first().copied().filter(|at| self.owners(&[*at]).next().is_some())
    }

    /// Returns the limiters of the shared limits that the action uses.
    pub(super) fn pools(&self, action: &str) -> impl Iterator<Item = usize> + use<'_> {
        self.of(action).iter().copied().skip(usize::from(self.own(action).is_some()))
    }

    /// Returns the actions whose own limits these limiters are.
    pub(crate) fn owners(&self, limiters: &[usize]) -> impl Iterator<Item = &ActionName> {
        limiters.iter().filter_map(|at| {
            if let RuleKey::Limits(action) = &self.all.get(at)?.bucket.of {
                Some(action)
            } else {
                None
            }
        })
    }

    /// Checks whether one of the action's rates allows no start now.
    pub(super) fn lacks_token(&self, action: &str, now: Timestamp) -> bool {
        let mut all = self.of(action).iter().filter_map(|at| self.all.get(at));
        all.any(|it| {
            it.limit.rate.is_some_and(|rate| rate.starts_left(it.bucket.full_at_us, now) == 0)
        })
    }

    /// Returns how many jobs of the action its limits would let start now.
    pub(super) fn room(&self, action: &str, now: Timestamp) -> usize {
        let all = self.of(action).iter().filter_map(|at| self.all.get(at)).flat_map(|it| {
            let slots =
                it.limit.max_running.map(|max| u64::from(max.get()).saturating_sub(it.running));
            [slots, it.limit.rate.map(|rate| rate.starts_left(it.bucket.full_at_us, now))]
        });
        all.flatten().min().and_then(|room| room.try_into().ok()).unwrap_or(usize::MAX)
    }

    /// Checks whether the action has a limit of any kind.
    pub(crate) fn is_limited(&self, action: &str) -> bool {
        self.of_action.contains_key(action)
    }

    /// Returns the action's own limit and the shared ones that it uses.
    pub(crate) fn limits_of(&self, action: &str) -> impl Iterator<Item = Limit> {
        self.of(action).iter().filter_map(|at| Some(self.all.get(at)?.limit))
    }

    /// Returns the wait reason from the first of these limiters that admits no further job.
    pub(crate) fn closed(
        &self,
        limiters: &[usize],
        passed: &Passed,
        now: Timestamp,
    ) -> Option<WaitReason> {
        limiters.iter().find_map(|at| {
            let Limiter { limit, running, bucket } = self.all.get(at)?;
            let passed = passed.get(at).copied().unwrap_or(0);
            if let Some(max) = limit.max_running.filter(|max| running + passed >= max.get().into())
            {
                return Some(WaitReason::Limit { of: bucket.of.clone(), max_running: max.get() });
            }
            let until = bucket.opens_at.unwrap_or(now);
            (limit.rate?.starts_left(bucket.full_at_us, now) <= passed)
                .then(|| WaitReason::Rate { of: bucket.of.clone(), until })
        })
    }

    /// Updates the running counts when a run of the action starts or ends.
    pub(crate) fn count_run(&mut self, action: &str, is_running: bool) {
        for at in self.of_action.get(action).into_iter().flatten() {
            let limiter = self.all.get_mut(at).expect("an action's limiters exist");
            limiter.running = if is_running { limiter.running + 1 } else { limiter.running - 1 };
        }
    }

    /// Takes a token from each of the action's rate limits.
    pub(crate) fn count_start(&mut self, action: &str, now: Timestamp) {
        for at in self.of_action.get(action).into_iter().flatten() {
            let limiter = self.all.get_mut(at).expect("an action's limiters exist");
            if let Some(rate) = limiter.limit.rate {
                let bucket = &mut limiter.bucket;
                (bucket.full_at_us, bucket.opens_at) = rate.take(bucket.full_at_us, now);
                self.opening.extend(limiter.bucket.opens_at.map(|opens_at| (opens_at, *at)));
            }
        }
    }

    /// Checks whether the action's rates allow a start that comes `delay` after its claim.
    pub(crate) fn allows_late_start(&self, action: &str, delay: Span, now: Timestamp) -> bool {
        let mut all = self.of(action).iter().filter_map(|at| self.all.get(at));
        all.all(|it| {
            it.limit.rate.is_none_or(|rate| rate.allows_late(it.bucket.full_at_us, delay, now))
        })
    }

    pub(crate) fn count_late_start(&mut self, action: &str, delay: Span, now: Timestamp) {
        for at in self.of_action.get(action).into_iter().flatten() {
            let Limiter { limit, bucket, .. } = self.all.get_mut(at).expect("its limiters exist");
            let Some(rate) = limit.rate else { continue };
            if let Some(opens_at) = bucket.opens_at {
                self.opening.remove(&(opens_at, *at));
            }
            rate.take_late(&mut bucket.full_at_us, &mut bucket.opens_at, delay, now);
            self.opening.extend(bucket.opens_at.map(|opens_at| (opens_at, *at)));
        }
    }

    /// Returns the earliest time at which an empty bucket gets a token.
    pub(crate) fn next_opening(&self) -> Option<Timestamp> {
        self.opening.first().map(|(at, _)| *at)
    }

    /// Reopens the empty buckets that have a token again at `now`, and returns their limiters.
    pub(crate) fn open(&mut self, now: Timestamp) -> Vec<usize> {
        let mut opened = Vec::new();
        while self.next_opening().is_some_and(|at| at <= now)
            && let Some((_, at)) = self.opening.pop_first()
        {
            opened.push(at);
            if let Some(limiter) = self.all.get_mut(&at) {
                limiter.bucket.opens_at = None;
            }
        }
        opened
    }

    /// Returns those limiters of an action that have no free slot, each with its rule and its `max_running`.
    pub(crate) fn full(&self, action: &str) -> impl Iterator<Item = (&RuleKey, u32)> {
        self.of(action).iter().filter_map(|at| {
            let Limiter { limit, running, bucket } = self.all.get(at)?;
            let max = limit.max_running?.get();
            (*running >= u64::from(max)).then_some((&bucket.of, max))
        })
    }

    /// Returns the action's shared limits that have a `max_running`.
    pub(super) fn shared(&self, action: &str) -> impl Iterator<Item = SharedLimit<'_>> + use<'_> {
        self.of(action).iter().filter_map(|at| {
            let Limiter { limit, running, bucket } = self.all.get(at)?;
            let RuleKey::Pool(name) = &bucket.of else { return None };
            let max_running = limit.max_running?.get().into();
            Some(SharedLimit { at: *at, key: &bucket.of, name, max_running, running: *running })
        })
    }

    /// Returns the buckets that have ever been used, each with its limit.
    pub(crate) fn buckets(&self) -> impl Iterator<Item = (&Bucket, Limit)> {
        self.all
            .values()
            .filter(|limiter| limiter.bucket.full_at_us > 0)
            .map(|limiter| (&limiter.bucket, limiter.limit))
    }
}
