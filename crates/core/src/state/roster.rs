//! Who offers each action, and which machines are gone: so that no entry walks over all workers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{Timestamp, Worker, WorkerId, WorkerStatus};
use crate::state::State;
use crate::state::queue::behind;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Roster {
    /// By the actions that workers have of their own.
    offering: BTreeMap<String, BTreeSet<Rank>>,
    /// The machines that do not run and have no disconnected runs, by since when.
    gone: BTreeSet<(Timestamp, WorkerId)>,
}

/// Of the workers that offer an action, the lowest says what the action is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_gone: bool,
    is_machine: bool,
    id: WorkerId,
}

impl Rank {
    fn of(worker: &Worker) -> Self {
        let is_gone = worker.status != WorkerStatus::Running;
        Self { is_gone, is_machine: worker.machine.is_some(), id: worker.id }
    }
}

impl Roster {
    pub(crate) fn of<'a>(workers: impl Iterator<Item = &'a Arc<Worker>>) -> Self {
        let mut roster = Self::default();
        workers.for_each(|worker| roster.insert(worker));
        roster
    }

    /// The worker whose offer of this action counts.
    pub(crate) fn first_offering(&self, action: &str) -> Option<WorkerId> {
        self.offering.get(action)?.first().map(|rank| rank.id)
    }

    /// The first actions behind this name.
    pub(crate) fn actions_behind(&self, after: &str, max: usize) -> impl Iterator<Item = &str> {
        behind(&self.offering, after, max)
    }

    /// The machine that has been gone for longest, and since when.
    pub(crate) fn first_gone(&self) -> Option<(Timestamp, WorkerId)> {
        self.gone.first().copied()
    }

    fn insert(&mut self, worker: &Worker) {
        let rank = Rank::of(worker);
        for action in worker.actions.keys() {
            self.offering.entry(action.clone()).or_default().insert(rank);
        }
        if rank.is_gone && rank.is_machine && worker.runs.is_empty() {
            self.gone.insert((worker.heartbeat_expiration, worker.id));
        }
    }

    fn remove(&mut self, worker: &Worker) {
        for action in worker.actions.keys() {
            let Some(ranks) = self.offering.get_mut(action) else { continue };
            ranks.remove(&Rank::of(worker));
            if ranks.is_empty() {
                self.offering.remove(action);
            }
        }
        self.gone.remove(&(worker.heartbeat_expiration, worker.id));
    }
}

impl State {
    /// Adds a worker, or puts it in the place of its former record.
    pub(crate) fn put_worker(&mut self, worker: Worker) {
        self.take_worker(worker.id);
        self.roster.insert(&worker);
        self.workers.insert(worker.id, Arc::new(worker));
    }

    pub(crate) fn take_worker(&mut self, id: WorkerId) -> Option<Arc<Worker>> {
        self.workers.remove(&id).inspect(|worker| self.roster.remove(worker))
    }

    /// Changes what the roster knows of a worker: its actions, its status, since when it is gone.
    pub(crate) fn relist_worker(&mut self, id: WorkerId, f: impl FnOnce(&mut Worker)) {
        let worker = self.workers.get_mut(&id).expect("the worker was found before");
        self.roster.remove(worker);
        f(Arc::make_mut(worker));
        self.roster.insert(worker);
    }
}
