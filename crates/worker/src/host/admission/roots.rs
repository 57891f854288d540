//! The root process of each run, through which the worker finds the run's other processes.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use rustix::process::Pid;
use stint_core::LeaseId;

#[derive(Debug, Default)]
pub(crate) struct Roots {
    runs: Mutex<BTreeMap<LeaseId, Root>>,
    inserted: Condvar,
}

#[derive(Debug, Clone, Copy)]
struct Root {
    /// The run's guardian, or its container's init.
    pid: Pid,
    is_container: bool,
    /// Whether the worker has killed the run because memory ran low.
    is_evicted: bool,
}

impl Roots {
    pub(crate) fn insert(&self, lease: LeaseId, guardian: Pid) {
        self.runs
            .lock()
            .insert(lease, Root { pid: guardian, is_container: false, is_evicted: false });
        self.inserted.notify_one();
    }

    pub(crate) fn insert_container(&self, lease: LeaseId, init: Pid) {
        self.runs.lock().insert(lease, Root { pid: init, is_container: true, is_evicted: false });
    }

    pub(crate) fn remove(&self, lease: LeaseId) {
        self.runs.lock().remove(&lease);
    }

    pub(crate) fn count(&self) -> usize {
        self.runs.lock().len()
    }

    pub(crate) fn is_evicted(&self, lease: LeaseId) -> bool {
        self.runs.lock().get(&lease).is_some_and(|root| root.is_evicted)
    }

    pub(super) fn get(&self, lease: LeaseId) -> Option<Pid> {
        self.runs.lock().get(&lease).map(|root| root.pid)
    }

    /// Returns the guardians of the runs that are not in a container.
    pub(super) fn guardians(&self) -> Vec<(LeaseId, Pid)> {
        let runs = self.runs.lock();
        let processes = runs.iter().filter(|(_, root)| !root.is_container);
        processes.map(|(lease, root)| (*lease, root.pid)).collect()
    }

    /// Marks a run as evicted. Returns false if the run has ended.
    pub(super) fn mark_evicted(&self, lease: LeaseId) -> bool {
        self.runs.lock().get_mut(&lease).map(|root| root.is_evicted = true).is_some()
    }

    /// Blocks until there is a run. Returns false on timeout.
    pub(super) fn wait_for_any(&self, timeout: Duration) -> bool {
        let mut runs = self.runs.lock();
        self.inserted.wait_while_for(&mut runs, |runs| runs.is_empty(), timeout);
        !runs.is_empty()
    }
}
