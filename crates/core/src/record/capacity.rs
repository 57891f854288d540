//! Named amounts of resources that workers have and jobs need.

use std::collections::BTreeMap;
use std::sync::Arc;

/// Resource amounts by name. A worker's map is its total capacity, and a job's map is the amount that it
/// holds while running.
///
/// Clones share their storage, because most jobs of an action have the same map. `None` is the empty map.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, GetSize)]
pub struct CapacityMap(Option<Arc<BTreeMap<String, u64>>>);

impl CapacityMap {
    /// Checks whether `need` fits into this capacity on top of `in_use`.
    ///
    /// A missing name has zero capacity. Usage can exceed capacity after an operator lowers it, and then no
    /// job that needs that resource fits.
    pub fn fits(&self, in_use: &Self, need: &Self) -> bool {
        need.iter().all(|(name, amount)| {
            let total = self.amount(name);
            amount <= total.saturating_sub(in_use.amount(name))
        })
    }

    /// Checks whether both have some of the same resource.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self.iter().any(|(name, amount)| amount > 0 && other.amount(name) > 0)
    }

    /// Returns the amount for `name`, or zero if it is absent.
    pub fn amount(&self, name: &str) -> u64 {
        self.0.as_ref().and_then(|map| map.get(name)).copied().unwrap_or(0)
    }

    /// Iterates over the names and amounts, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.iter().flat_map(|map| map.iter()).map(|(name, amount)| (name.as_str(), *amount))
    }

    pub fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |map| map.len())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Adds a job's needs to this usage. Zero amounts are not stored, so the map depends only on the jobs
    /// that are running now.
    pub(crate) fn take(&mut self, need: &Self) {
        for (name, amount) in need.iter().filter(|(_, amount)| *amount > 0) {
            let held = self.amount(name);
            self.set(name, held.saturating_add(amount));
        }
    }

    /// Subtracts a job's needs from this usage.
    pub(crate) fn release(&mut self, need: &Self) {
        for (name, amount) in need.iter() {
            let held = self.amount(name);
            assert!(held >= amount, "released {amount} of {name}, but only {held} is held");
            self.set(name, held - amount);
        }
    }

    /// Sets an amount. Zero removes the name.
    fn set(&mut self, name: &str, amount: u64) {
        let map = Arc::make_mut(self.0.get_or_insert_default());
        if amount == 0 {
            map.remove(name);
        } else if let Some(held) = map.get_mut(name) {
            *held = amount;
        } else {
            map.insert(name.to_owned(), amount);
        }
        if map.is_empty() {
            self.0 = None;
        }
    }
}

impl FromIterator<(String, u64)> for CapacityMap {
    fn from_iter<I: IntoIterator<Item = (String, u64)>>(amounts: I) -> Self {
        let map: BTreeMap<_, _> = amounts.into_iter().collect();
        Self((!map.is_empty()).then(|| Arc::new(map)))
    }
}
