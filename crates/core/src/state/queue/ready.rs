//! Indexes the first job of each subqueue, so that the cost of a claim does not depend on the number of actions.
//!
//! Subqueues of one [`Class`] need the same, so a claim that has no room for one passes over all. An action that is
//! paused, held or at its own limit is in no class, until the end of that condition marks it as stale. A claim
//! reads stale actions directly, and the end of each entry indexes them again.

use std::collections::{BTreeMap, BTreeSet};

use super::order::{Order, SortBy};
use super::{Ranking, WaitingLines};
use crate::record::{ActionName, Event, SENDER_PREFIX, TeamName, WorkerId};
use crate::state::{Runner, Shape, State};

/// The number of actions with queued jobs up to which reading all of them is cheaper than an index.
const UNINDEXED_ACTIONS_MAX: usize = 2;

/// The most subqueues of an indexed action. Each change to the action visits all of them.
const INDEXED_LINES_MAX: usize = 8;

/// The capacity, placement, shared limits and team of a subqueue.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Class {
    pub(super) shape: Shape,
    pools: Vec<usize>,
    team: Option<TeamName>,
    is_sender: bool,
}

impl Class {
    pub(super) fn first_pinned_to(worker: Option<WorkerId>) -> Self {
        Self { shape: Shape { worker, ..Shape::default() }, ..Self::default() }
    }
}

/// The action of each subqueue in a class, by the position of its first job in each order.
pub(super) type Fronts = BTreeMap<(SortBy, Order), ActionName>;

/// The entries of one action in the index.
type Entries = Vec<(Class, [(SortBy, Order); 2])>;

#[derive(Debug, Clone, Eq, Default)]
pub(crate) struct Ready {
    pub(super) is_built: bool,
    pub(super) classes: BTreeMap<Class, Fronts>,
    entries: BTreeMap<ActionName, Entries>,
    /// The actions whose entries may be out of date.
    pub(super) stale: BTreeSet<ActionName>,
    /// The actions with too many subqueues.
    pub(super) wide: BTreeSet<ActionName>,
}

/// The index only saves time, and a restored state starts without it.
impl PartialEq for Ready {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Ready {
    pub(crate) fn mark(&mut self, action: &str) {
        if self.is_built && !self.stale.contains(action) {
            self.stale.insert(action.into());
        }
    }

    /// Drops the index, after a change to the limits, teams or names of any number of actions.
    pub(crate) fn clear(&mut self) {
        if self.is_built {
            *self = Self::default();
        }
    }

    fn put(&mut self, action: ActionName, new: Entries) {
        if self.entries.get(&action).map_or(new.is_empty(), |old| *old == new) {
            return;
        }
        for (class, keys) in self.entries.remove(&action).unwrap_or_default() {
            let fronts = self.classes.get_mut(&class).expect("each entry is in its class");
            for key in &keys {
                fronts.remove(key);
            }
            if fronts.is_empty() {
                self.classes.remove(&class);
            }
        }
        for (class, keys) in &new {
            self.classes
                .entry(class.clone())
                .or_default()
                .extend(keys.map(|it| (it, action.clone())));
        }
        self.entries.extend((!new.is_empty()).then_some((action, new)));
    }
}

impl State {
    pub(super) fn class_of(&self, action: &str, shape: &Shape) -> Class {
        Class {
            shape: shape.clone(),
            pools: self.limiters.pools(action).collect(),
            team: self.teams.account_for(action).map(|account| account.name.clone()),
            is_sender: action.starts_with(SENDER_PREFIX),
        }
    }

    /// Brings the index up to date with the entry that has caused these events so far.
    pub(crate) fn index_ready(&mut self, events: &[Event]) {
        let queue = &mut self.queue;
        if queue.ranking != Ranking::Strict || queue.for_workers.len() <= UNINDEXED_ACTIONS_MAX {
            return queue.ready.clear();
        }
        for event in events {
            if let Event::QueuePaused(it) | Event::QueueResumed(it) | Event::HoldChanged(it) = event
            {
                queue.ready.mark(it);
            }
        }
        if !std::mem::replace(&mut queue.ready.is_built, true) {
            queue.ready.stale.clone_from(&queue.for_workers);
        }
        while let Some(action) = self.queue.ready.stale.pop_first() {
            let entries = self.entries_of(&action);
            if entries.is_some() {
                self.queue.ready.wide.remove(&action);
            } else {
                self.queue.ready.wide.insert(action.clone());
            }
            self.queue.ready.put(action, entries.unwrap_or_default());
        }
    }

    /// Returns an action that a claim would miss, which is a bug.
    pub(crate) fn overlooked_action(&self) -> Option<&ActionName> {
        let ready = &self.queue.ready;
        let is_listed = |(class, keys): &(Class, [(SortBy, Order); 2])| {
            ready.classes.get(class).is_some_and(|it| keys.iter().all(|key| it.contains_key(key)))
        };
        let mut actions = self.queue.for_workers.difference(&ready.stale);
        actions.find(|action| match self.entries_of(action) {
            Some(entries) => ready.is_built && !entries.iter().all(is_listed),
            None => ready.is_built && !ready.wide.contains(*action),
        })
    }

    /// Returns the entries that an action should have, or `None` if they are too many.
    fn entries_of(&self, action: &str) -> Option<Entries> {
        let none = WaitingLines::new();
        let is_open = !self.is_paused_or_held(action) && !self.is_at_own_limit(action, None);
        let lines = self.queue.shapes.get(action).filter(|_| is_open).unwrap_or(&none);
        let for_workers = lines.iter().filter(|(shape, _)| shape.runner != Runner::Cluster);
        let entries = for_workers.filter_map(|(shape, line)| {
            let front = |by: SortBy| Some((by, by.key(line.open.next(by, None)?.0)));
            Some((self.class_of(action, shape), [front(SortBy::Priority)?, front(SortBy::Age)?]))
        });
        (lines.len() <= INDEXED_LINES_MAX).then(|| entries.collect())
    }
}
