//! The order in which a claim considers jobs: teams take turns, and so do the keys of a limit.
//!
//! The party that was served longest ago goes first, so the backlog of one delays another by at most one job. Each
//! party's jobs keep their queue order.

use std::collections::{BTreeMap, BTreeSet};

use super::Order;
use super::order::priority_of;

/// The jobs that a claim has yet to consider, grouped by the team or key `P`.
pub(super) struct Turns<P, T> {
    parties: BTreeMap<P, Party<T>>,
    /// The parties that have jobs and room.
    waiting: BTreeSet<(Position, P)>,
    last_turn: u64,
    /// Whether a higher priority goes first regardless of the turns.
    is_by_priority: bool,
}

/// A party's priority, its turn and the position of its first job.
pub(super) type Position = (u64, u64, Order);

struct Party<T> {
    jobs: BTreeMap<Order, T>,
    turn: u64,
    /// The number of jobs that may still start.
    room: usize,
    taken: u64,
}

impl<P: Ord + Copy, T> Turns<P, T> {
    /// Creates turns in which no party has a later one than `last_turn`.
    pub(super) const fn new(last_turn: u64, is_by_priority: bool) -> Self {
        Self { parties: BTreeMap::new(), waiting: BTreeSet::new(), last_turn, is_by_priority }
    }

    /// Adds a job. `new` returns the turn and the room of a party that has had none.
    pub(super) fn insert(&mut self, of: P, new: impl FnOnce() -> (u64, usize), at: Order, job: T) {
        self.parties.entry(of).or_insert_with(|| {
            let (turn, room) = new();
            Party { jobs: BTreeMap::new(), turn, room, taken: 0 }
        });
        self.change(of, |party| party.jobs.insert(at, job));
    }

    /// Returns the position of the party that is next.
    pub(super) fn first(&self) -> Option<Position> {
        self.waiting.first().map(|(position, _)| *position)
    }

    /// Removes and returns the next job to consider.
    pub(super) fn pop(&mut self) -> Option<T> {
        let (_, next) = *self.waiting.first()?;
        self.change(next, |party| party.jobs.pop_first()).flatten().map(|(_, job)| job)
    }

    /// Returns the number of jobs that were picked for a party.
    pub(super) fn taken(&self, of: P) -> u64 {
        self.parties.get(&of).map_or(0, |party| party.taken)
    }

    /// Records that a job was picked, which ends its party's turn.
    pub(super) fn take(&mut self, of: P) {
        self.last_turn += 1;
        let turn = self.last_turn;
        self.change(of, |it| (it.turn, it.room, it.taken) = (turn, it.room - 1, it.taken + 1));
    }

    fn change<R>(&mut self, of: P, f: impl FnOnce(&mut Party<T>) -> R) -> Option<R> {
        let (party, is_by_priority) = (self.parties.get_mut(&of)?, self.is_by_priority);
        let entry = |party: &Party<T>| {
            let first = *party.jobs.keys().next().filter(|_| party.room > 0)?;
            Some(((if is_by_priority { priority_of(first) } else { 0 }, party.turn, first), of))
        };
        if let Some(before) = entry(party) {
            self.waiting.remove(&before);
        }
        let result = f(party);
        self.waiting.extend(entry(party));
        Some(result)
    }
}
