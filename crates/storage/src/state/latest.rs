//! Finds the records that ended last, of all actions or of some.
//!
//! No index has both the action and the end time, because every job would pay for it. A query for some actions walks
//! the end time index and the keys of these actions in lockstep, and uses the walk that completes first. Other actions
//! therefore at most double its cost.

use std::collections::BTreeSet;
use std::ops::Bound;

use super::history::{self, BY_ACTION, BY_END};
use super::record::{Ended, Filter, Key};
use super::records;
use crate::database::{Fault, ReadTransaction, ReadableTable as _};

/// A query for the records that ended last.
#[derive(Debug, Clone, Default)]
pub struct Latest {
    /// The actions to include, or `None` for all.
    pub actions: Option<BTreeSet<String>>,
    /// The earliest end time, in milliseconds.
    pub since: u64,
    /// The exclusive upper bound.
    pub before: Option<Ended>,
    /// The most records.
    pub limit: usize,
    /// The size of the bodies after which no more are added.
    pub bytes_max: usize,
}

/// The bodies that a query has found, latest first.
#[derive(Default)]
struct Bodies {
    all: Vec<Vec<u8>>,
    bytes: usize,
}

impl Bodies {
    fn push(&mut self, body: Vec<u8>) {
        self.bytes += body.len();
        self.all.push(body);
    }

    fn is_full(&self, query: &Latest) -> bool {
        self.all.len() >= query.limit || self.bytes >= query.bytes_max
    }
}

/// Returns the bodies of the matching records, latest first.
pub(super) fn find(txn: &ReadTransaction, query: &Latest) -> Result<Vec<Vec<u8>>, Fault> {
    let (ends, by_action) = (txn.open_table(BY_END)?, txn.open_table(BY_ACTION)?);
    let mut ranges = Vec::new();
    for action in query.actions.iter().flatten() {
        let (_, prefix) = Filter { action: Some(action.clone()), worker: None }.prefix();
        let beyond = [prefix.as_slice(), &[u8::MAX; Key::BYTES + 1]].concat();
        ranges.push(by_action.range(prefix.as_slice()..beyond.as_slice())?);
    }
    let (mut keys, mut seen) = (ranges.into_iter().flatten(), Vec::new());
    let before = query.before.map(Ended::encode);
    let end = before.as_ref().map_or(Bound::Unbounded, |key| Bound::Excluded(key.as_slice()));
    let mut bodies = Bodies::default();
    for entry in ends.range((Bound::Unbounded, end))?.rev() {
        let ended = Ended::decode(entry?.0.value()).ok_or_else(short_key)?;
        if ended.at < query.since || bodies.is_full(query) {
            break;
        }
        let Some(record) = records::get(txn, &ended.id)? else { continue };
        if query.actions.as_ref().is_none_or(|actions| actions.contains(&record.action)) {
            bodies.push(record.body);
        } else if let Some(entry) = keys.next() {
            seen.push(Key::decode(entry?.0.value()).ok_or_else(short_key)?);
        } else {
            return find_among(txn, query, &seen);
        }
    }
    Ok(bodies.all)
}

/// Answers the query from all records of its actions.
fn find_among(txn: &ReadTransaction, query: &Latest, keys: &[Key]) -> Result<Vec<Vec<u8>>, Fault> {
    let mut ends = BTreeSet::new();
    for key in keys {
        let Some(record) = records::get_listed(txn, *key)? else { continue };
        let ended = Ended { at: record.ended_at, id: key.id };
        if ended.at >= query.since && query.before.is_none_or(|before| ended < before) {
            ends.insert(ended);
        }
        if ends.len() > query.limit {
            ends.pop_first();
        }
    }
    let mut bodies = Bodies::default();
    while !bodies.is_full(query)
        && let Some(ended) = ends.pop_last()
    {
        if let Some(body) = history::body(txn, &ended.id)? {
            bodies.push(body);
        }
    }
    Ok(bodies.all)
}

fn short_key() -> Fault {
    Fault::damaged("an index key is too short")
}
