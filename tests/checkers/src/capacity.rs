//! Checks that capacity is never exceeded. After every entry, the capacity used by a worker's jobs must equal
//! the state's counter and fit the worker's total. If an operator has lowered the total, usage must not grow.
//! A job that runs in the place of its waiter does not count against the total.

use std::collections::{BTreeMap, BTreeSet};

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
            let mut used: BTreeMap<String, u64> = BTreeMap::new();
            let (mut borrowed, mut slots) = (BTreeMap::<&str, u64>::new(), BTreeSet::new());
            let held = entry.leases.iter().filter(|held_lease| held_lease.worker == worker);
            for held_lease in held.filter(|it| slots.insert((it.slot, &it.need))) {
                for (name, amount) in held_lease.need.iter() {
                    *used.entry(name.to_owned()).or_default() += amount;
                    *borrowed.entry(name).or_default() +=
                        amount * u64::from(held_lease.is_borrowed);
                }
            }
            for (name, amount) in &used {
                let total = worker_state.capacity.amount(name);
                let usage = worker_state.usage.as_ref().map(|(in_use, _)| in_use.amount(name));
                let used_before = before.get(&worker).map_or(0, |before| before.amount(name));
                if amount - borrowed[name.as_str()] > total.max(used_before)
                    || usage.is_some_and(|usage| usage != *amount)
                {
                    report(format!(
                        "worker {worker} uses {amount} of {name} (total {total}, counter {usage:?})"
                    ));
                }
            }
            self.0.insert(worker, used.into_iter().collect());
        }
        let is_known =
            |worker| entry.workers.iter().any(|worker_state| worker_state.worker == worker);
        if let Some(held_lease) =
            entry.leases.iter().find(|held_lease| !is_known(held_lease.worker))
        {
            report(format!("{held_lease:?} belongs to an unknown worker"));
        }
    }
}
