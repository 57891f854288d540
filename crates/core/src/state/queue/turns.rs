//! The order in which a claim considers subqueues: teams take turns, and each team's jobs keep their queue order.
//!
//! The team that got a lease least recently goes first, so a backlog of one team delays another by at most one job.
//! Without teams there is a single lane.

use std::collections::BTreeMap;

use super::Order;
use crate::record::{LeaseId, TeamName};
use crate::state::State;

/// The first job of each subqueue, grouped into one lane for each team.
pub(super) struct Turns<'a, T> {
    /// The jobs that take no turns and go first: notifications, or all jobs if there are no teams.
    first: BTreeMap<Order, T>,
    lanes: BTreeMap<&'a TeamName, Lane<T>>,
    last_lease: LeaseId,
}

struct Lane<T> {
    heads: BTreeMap<Order, T>,
    last_lease: LeaseId,
    /// The number of jobs that the team's `max_running` still allows.
    free_slots: usize,
    taken: u64,
}

impl<'a, T> Turns<'a, T> {
    pub(super) const fn new(state: &State) -> Self {
        Self { first: BTreeMap::new(), lanes: BTreeMap::new(), last_lease: state.last_lease }
    }

    pub(super) fn insert(&mut self, state: &'a State, action: &str, order: Order, head: T) {
        let heads = match state.teams.account_for(action) {
            None => &mut self.first,
            Some(account) => {
                let new = || Lane {
                    heads: BTreeMap::new(),
                    last_lease: account.last_lease,
                    free_slots: state.free_slots_of_team(&account.name),
                    taken: 0,
                };
                &mut self.lanes.entry(&account.name).or_insert_with(new).heads
            }
        };
        heads.insert(order, head);
    }

    /// Removes and returns the next job to consider.
    pub(super) fn pop(&mut self) -> Option<T> {
        let next = self.first.pop_first().or_else(|| {
            let open = self.lanes.values_mut();
            let open = open.filter(|lane| lane.free_slots > 0 && !lane.heads.is_empty());
            let turn = |lane: &&mut Lane<T>| (lane.last_lease, lane.heads.keys().next().copied());
            open.min_by_key(turn)?.heads.pop_first()
        });
        next.map(|(_, head)| head)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first.is_empty() && self.lanes.values().all(|lane| lane.heads.is_empty())
    }

    /// Returns the number of jobs that were picked for the action's team.
    pub(super) fn taken(&self, state: &'a State, action: &str) -> u64 {
        let account = state.teams.account_for(action);
        account.and_then(|it| self.lanes.get(&it.name)).map_or(0, |lane| lane.taken)
    }

    /// Records that a job of this action was picked, which ends its team's turn.
    pub(super) fn take(&mut self, state: &'a State, action: &str) {
        let account = state.teams.account_for(action);
        if let Some(lane) = account.and_then(|account| self.lanes.get_mut(&account.name)) {
            self.last_lease = LeaseId(self.last_lease.0 + 1);
            lane.last_lease = self.last_lease;
            lane.free_slots -= 1;
            lane.taken += 1;
        }
    }
}
