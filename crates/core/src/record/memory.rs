//! Estimates the memory of records, from their derived `GetSize`.

use std::collections::BTreeMap;
use std::sync::Arc;

use get_size2::{GetSize, NoTracker};

use crate::record::Event;

/// The number of entries for which a node of a `BTreeMap` has space.
const NODE_ENTRIES: usize = 11;

impl Event {
    /// Returns the approximate memory that the events of one entry keep alive. Consecutive events that share a job record
    /// count it once. A record that the state shares counts too, because the event keeps it after the state has replaced it.
    pub fn memory_bytes(events: &[Self]) -> usize {
        let is_shared = |one: &Self, next: &Self| {
            one.job().zip(next.job()).is_some_and(|(one, next)| Arc::ptr_eq(one, next))
        };
        let firsts = events.chunk_by(is_shared).filter_map(<[Self]>::first);
        size_of_val(events) + firsts.map(heap_bytes).sum::<usize>()
    }
}

/// Returns the memory of a map with the unused space in its nodes, which `GetSize` omits. That matters for large values.
pub(super) fn map_bytes<K: GetSize, V: GetSize>(map: &BTreeMap<K, V>) -> usize {
    let slots = if map.is_empty() { 0 } else { NODE_ENTRIES.max(2 * map.len()) };
    heap_bytes(map) + (slots - map.len()) * size_of::<(K, V)>()
}

/// Measures without the default tracker, which allocates a set of the pointers that it has seen.
fn heap_bytes(value: &impl GetSize) -> usize {
    value.get_heap_size_with_tracker(NoTracker::new(true)).0
}
