//! Removal from maps of counts and of sets. The indexes keep no empty entries, so that an index that was updated
//! equals one that was rebuilt from a checkpoint.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};

/// Lowers the count of `key` by one, and removes the entry when it reaches zero.
pub(super) fn decrement<K: Ord + Borrow<Q>, Q: Ord + ?Sized>(
    counts: &mut BTreeMap<K, usize>,
    key: &Q,
) {
    match counts.get_mut(key) {
        Some(count) if *count > 1 => *count -= 1,
        Some(_) | None => drop(counts.remove_entry(key)),
    }
}

/// Removes `member` from the set of `key`, and removes the entry when the set is empty.
pub(super) fn remove_member<K: Ord, T: Ord>(
    sets: &mut BTreeMap<K, BTreeSet<T>>,
    key: &K,
    member: &T,
) {
    let Some(set) = sets.get_mut(key) else { return };
    set.remove(member);
    if set.is_empty() {
        sets.remove(key);
    }
}

/// Moves the value of `from` to `to`, if there is one.
pub(super) fn move_entry<K: Ord + Clone, V>(map: &mut BTreeMap<K, V>, from: &K, to: &K) {
    if let Some(value) = map.remove(from) {
        map.insert(to.clone(), value);
    }
}
