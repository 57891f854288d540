//! Checks that capacity is never exceeded. After every entry, the capacity used by a worker's jobs must equal
//! the state's counter and fit the worker's total. If an operator has lowered the total, usage must not grow.

use std::collections::BTreeMap;

use stint_core::{CapacityMap, WorkerId};

use crate::{Entry, History, Reporter, entries};

/// Tracks each worker's capacity usage across log entries.
#[derive(Debug, Default)]
pub struct Capacities(BTreeMap<WorkerId, CapacityMap>);

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut capacities = Capacities::default();
    entries(history, |entry, report| capacities.check_entry(entry, report))
}

impl Capacities {
    /// Checks the capacity usage after the next log entry, and reports any violations.
    pub fn check_entry(&mut self, entry: &Entry, report: Reporter<'_>) {
        let before = std::mem::take(&mut self.0);
        for worker_state in &entry.workers {
            let worker = worker_state.worker;
            let mut taken: BTreeMap<String, u64> = BTreeMap::new();
            for hold in entry.holds.iter().filter(|hold| hold.worker == worker) {
                for (name, amount) in hold.need.iter() {
                    *taken.entry(name.to_owned()).or_default() += amount;
                }
            }
            for (name, amount) in &taken {
                let has = worker_state.capacity.amount(name);
                let counted = worker_state.counted.as_ref().map(|(in_use, _)| in_use.amount(name));
                let took = before.get(&worker).map_or(0, |before| before.amount(name));
                if *amount > has.max(took) || counted.is_some_and(|counted| counted != *amount) {
                    report(format!(
                        "worker {worker} uses {amount} of {name} (total {has}, counter {counted:?})"
                    ));
                }
            }
            self.0.insert(worker, taken.into_iter().collect());
        }
        let is_at = |worker| entry.workers.iter().any(|worker_state| worker_state.worker == worker);
        if let Some(hold) = entry.holds.iter().find(|hold| !is_at(hold.worker)) {
            report(format!("{hold:?} belongs to an unknown worker"));
        }
    }
}
