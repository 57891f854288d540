//! The order of the queue: by priority and then by age, except that the oldest jobs get a fixed share of the starts.

use std::collections::BTreeSet;

use crate::record::{Feature, Job, JobId, Level, Priority};
use crate::state::State;

/// A job's position, lowest first: its priority and due time in one number, and then the creation order.
pub(crate) type Order = (u64, u64);

/// The bits of a position that hold the due time. The priority is above them.
const TIME_MASK: u64 = u64::MAX >> 8;

/// The effect of a priority on a job's position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Ranking {
    /// It is a head start in time, as before [`Feature::StoredWaits`].
    #[default]
    HeadStart,
    Strict,
}

impl Ranking {
    pub(crate) const fn at(level: Level) -> Self {
        if level.supports(Feature::StoredWaits) { Self::Strict } else { Self::HeadStart }
    }

    /// Returns a job's position. Backdating a job does not move it forward.
    pub(super) fn place(self, job: &Job) -> Order {
        let (priority, due) = (job.policy.priority, job.claimable_at().max(job.created_at));
        let rank = u64::from(Priority::MAX.level() - priority.level());
        let position = match self {
            Self::HeadStart => priority.place(due).as_ms(),
            Self::Strict => rank * (TIME_MASK + 1) + due.as_ms().min(TIME_MASK),
        };
        (position, job.sequence)
    }
}

/// One of the two orders in which a claim can read the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SortBy {
    Priority,
    Age,
}

impl SortBy {
    pub(super) const fn key(self, place: Order) -> Order {
        match self {
            Self::Priority => place,
            Self::Age => (place.0 & TIME_MASK, place.1),
        }
    }
}

/// Returns the position in the priority of `place` that has this age.
pub(super) const fn with_age(place: Order, age: Order) -> Order {
    (place.0 & !TIME_MASK | age.0, age.1)
}

/// Returns the position of a job among the turns of keys, which take the place of its due time.
pub(super) const fn with_turn(place: Order, turn: u64) -> Order {
    with_age(place, (turn & TIME_MASK, place.1))
}

/// Returns the part of a position that comes from its priority.
pub(super) const fn priority_of(place: Order) -> u64 {
    place.0 & !TIME_MASK
}

/// Returns the last position in the priority of `place`.
pub(super) const fn end_of_priority(place: Order) -> Order {
    (place.0 | TIME_MASK, u64::MAX)
}

impl State {
    /// Checks whether the order by age can differ from that by priority.
    pub(crate) fn has_priorities(&self) -> bool {
        self.queue.ranking == Ranking::Strict && self.queue.total.with_priority > 0
    }

    /// Returns the older jobs that `picked` would overtake. They can all start instead. `oldest` are the
    /// jobs that the same claim would get by age.
    pub(crate) fn overtaken(&self, picked: &[JobId], oldest: &[JobId]) -> Vec<JobId> {
        let age = |id: &JobId| Some(SortBy::Age.key(self.queue.place(self.jobs.get(id)?)));
        let parked = |which| {
            let all =
                picked.iter().filter_map(|id| self.queue.older_parked(self.jobs.get(id)?, which));
            let all: BTreeSet<_> = all.map(|id| (age(&id), id)).collect();
            all.into_iter().map(|(_, id)| id)
        };
        // Several jobs that wait for their second key could compete for their first.
        let mut lists = [oldest.to_vec(), parked(0).collect(), parked(1).take(1).collect()];
        for list in &mut lists {
            list.retain(|id| !picked.contains(id));
        }
        let lists = lists.into_iter().filter(|all| !all.is_empty());
        lists.min_by_key(|all| all.iter().filter_map(age).min()).unwrap_or_default()
    }

    /// Counts starts that would overtake older jobs, and returns how many of them go to those instead.
    ///
    /// The share is one in ten. The turns follow the golden ratio, because every tenth start could always belong to the
    /// same one of two alternating actions or keys.
    pub(crate) fn count_overtakes(&mut self, count: usize) -> usize {
        let is_turn = |_: &usize| {
            self.overtakes += 1;
            self.overtakes.wrapping_mul(0x9e37_79b9_7f4a_7c15) >= u64::MAX / 10 * 9
        };
        (0..count).filter(is_turn).count()
    }

    /// Sorts the queue again after the feature level has risen.
    pub(crate) fn update_ranking(&mut self) {
        let ranking = Ranking::at(self.level);
        if self.queue.ranking != ranking {
            let all: BTreeSet<_> = self.index.actions().cloned().collect();
            self.requeue_actions(all.iter(), |queue| {
                queue.ranking = ranking;
                for keyed in queue.keys.scopes.values_mut() {
                    keyed.has_turns = ranking == Ranking::Strict;
                }
            });
        }
    }
}
