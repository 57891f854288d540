//! The history tables: the records, four indexes for listing them, and two indexes by end time.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::Error;
use crate::database::{
    Database, Fault, ReadTransaction, ReadableTable, ReadableTableMetadata, Table, TableDefinition,
    WriteTransaction, open_if_exists,
};

use super::bulk_insert::bulk_insert;
use super::counts::{self, Counts, Kind, KindCounter, Stamp};
use super::facets::{FacetsOf, Indexer};
use super::garbage::Garbage;
use super::id_filter::IdFilter;
use super::record::{Ended, Filter, Index, Key, Record};
use super::records::{self, RecordTables};

type IndexDefinition = TableDefinition<'static, &'static [u8], ()>;

pub(super) const BY_TIME: IndexDefinition = TableDefinition::new("by time");
pub(super) const BY_ACTION: IndexDefinition = TableDefinition::new("by action");
const BY_WORKER: IndexDefinition = TableDefinition::new("by worker");
const BY_WORKER_ACTION: IndexDefinition = TableDefinition::new("by worker and action");

pub(super) const BY_END: IndexDefinition = TableDefinition::new("by end");
const TOMBSTONES: IndexDefinition = TableDefinition::new("tombstones by end");

/// All history tables, open in one write transaction.
pub(crate) struct Tables<'txn> {
    txn: &'txn WriteTransaction,
    garbage: Garbage,
    counter: KindCounter,
    indexer: Indexer,
    records: RecordTables<'txn>,
    by_time: Table<'txn, &'static [u8], ()>,
    by_action: Table<'txn, &'static [u8], ()>,
    by_worker: Table<'txn, &'static [u8], ()>,
    by_worker_action: Table<'txn, &'static [u8], ()>,
    by_end: Table<'txn, &'static [u8], ()>,
    tombstones: Table<'txn, &'static [u8], ()>,
}

impl<'txn> Tables<'txn> {
    /// Opens the tables. `kind` classifies records for counting.
    pub(crate) fn open(txn: &'txn WriteTransaction, kind: Option<Kind>) -> Result<Self, Fault> {
        Ok(Self {
            txn,
            garbage: Garbage::default(),
            counter: KindCounter::by(kind),
            indexer: Indexer::default(),
            records: RecordTables::open(txn)?,
            by_time: txn.open_table(BY_TIME)?,
            by_action: txn.open_table(BY_ACTION)?,
            by_worker: txn.open_table(BY_WORKER)?,
            by_worker_action: txn.open_table(BY_WORKER_ACTION)?,
            by_end: txn.open_table(BY_END)?,
            tombstones: txn.open_table(TOMBSTONES)?,
        })
    }

    /// Sets the classifier for the facet index and the zones.
    pub(crate) fn indexed_by(self, facets_of: Option<FacetsOf>) -> Self {
        Self { indexer: Indexer::by(facets_of), ..self }
    }

    /// Inserts or replaces records. `records.rs` explains `orders_by_time`.
    pub(crate) fn put(
        &mut self,
        records: &[Record],
        orders_by_time: bool,
        filter: &IdFilter,
    ) -> Result<(), Fault> {
        // The jobs of a batch have one time, and are quicker to insert in the order of their keys.
        let mut records: Vec<_> = records.iter().collect();
        for batch in records.chunk_by_mut(|a, b| a.scheduled_at == b.scheduled_at) {
            batch.sort_by_key(|record| u128::from_be_bytes(record.id));
        }
        let replaced = self.records.put(&records, orders_by_time, filter)?;
        let mut new_rows: BTreeMap<Index, Vec<_>> = BTreeMap::new();
        let mut changed = Vec::new();
        for (record, old) in records.into_iter().zip(replaced) {
            self.garbage.put(old.as_ref(), record);
            self.counter.put(old.as_ref(), record);
            self.indexer.put(old.as_ref(), record);
            if let Some(old) = old {
                changed.push((old, record));
            } else {
                for (index, key) in record.keys() {
                    new_rows.entry(index).or_default().push((key, []));
                }
            }
        }
        for (index, rows) in new_rows {
            bulk_insert(self.index(index), rows)?;
        }
        // These come last, because the record that one replaces may be among the new ones.
        changed.iter().try_for_each(|(old, record)| self.reindex(old, record))
    }

    fn reindex(&mut self, old: &Record, record: &Record) -> Result<(), Fault> {
        let keys = record.keys();
        let old_keys = old.keys();
        for (index, key) in old_keys.iter().filter(|key| !keys.contains(key)) {
            self.index(*index).remove(key.as_slice())?;
        }
        for (index, key) in keys.iter().filter(|key| !old_keys.contains(key)) {
            self.index(*index).insert(key.as_slice(), ())?;
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, ids: &[[u8; 16]]) -> Result<(), Fault> {
        let mut keys = Vec::new();
        self.records.remove(ids, |old| {
            self.garbage.remove(&old);
            self.counter.remove(&old);
            self.indexer.remove(&old);
            keys.extend(old.keys());
        })?;
        for (index, key) in keys {
            self.index(index).remove(key.as_slice())?;
        }
        Ok(())
    }

    /// Stores this transaction's changes to the record counts, the facet index and the reclaimable space.
    pub(super) fn finish(mut self) -> Result<(), Fault> {
        std::mem::take(&mut self.garbage).commit(self.txn)?;
        self.finish_copy()
    }

    /// Stores only the counts and the index. Use this for a new file, which has no reclaimable space.
    pub(crate) fn finish_copy(self) -> Result<(), Fault> {
        let stamp = stamp(&self.by_end, self.records.len()?)?;
        self.indexer.commit(self.txn, &self.by_time)?;
        self.counter.commit(self.txn, stamp)
    }

    /// Initializes the counts of an empty file.
    pub(super) fn begin(self) -> Result<(), Fault> {
        self.counter.store_all(self.txn, stamp(&self.by_end, self.records.len()?)?)
    }

    /// Initializes the counts by scanning all records.
    pub(super) fn count(&self, kind: Kind) -> Result<(), Fault> {
        let mut counter = KindCounter::by(Some(kind));
        self.records.for_each(|record| counter.put(None, &record))?;
        counter.store_all(self.txn, stamp(&self.by_end, self.records.len()?)?)
    }

    /// Builds the end time indexes, which files of the first format lack.
    pub(super) fn build_end_index(&mut self) -> Result<(), Fault> {
        let mut ends = Vec::new();
        self.records.for_each(|record| {
            ends.push((record.listed, Ended { at: record.ended_at, id: record.id }));
        })?;
        for (is_listed, end) in ends {
            let table = if is_listed { &mut self.by_end } else { &mut self.tombstones };
            table.insert(end.encode().as_slice(), ())?;
        }
        Ok(())
    }

    fn index(&mut self, index: Index) -> &mut Table<'txn, &'static [u8], ()> {
        match index {
            Index::Time => &mut self.by_time,
            Index::Action => &mut self.by_action,
            Index::Worker => &mut self.by_worker,
            Index::WorkerAction => &mut self.by_worker_action,
            Index::End => &mut self.by_end,
            Index::Tombstone => &mut self.tombstones,
        }
    }
}

/// Computes the fingerprint that later shows whether all changes were counted.
fn stamp(ends: &impl ReadableTable<&'static [u8], ()>, all: u64) -> Result<Stamp, Fault> {
    let last = ends.last()?.and_then(|(key, _)| Ended::decode(key.value()));
    Ok(Stamp { last: last.map_or([0; Key::BYTES], Ended::encode), all })
}

/// Returns the record counts by kind, or `None` if there are none or they are stale.
pub(super) fn counted(txn: &ReadTransaction) -> Result<Option<Counts>, Fault> {
    let Some((then, counts)) = counts::counted(txn)? else { return Ok(None) };
    let now = stamp(&txn.open_table(BY_END)?, records::len(txn)?)?;
    let is_whole = counts.values().sum::<u64>() == count(txn)?;
    Ok((then == now && is_whole).then_some(counts))
}

/// Returns `counts` without the records in `ids`.
pub(super) fn subtract(
    txn: &ReadTransaction,
    mut counts: Counts,
    ids: &[[u8; 16]],
    kind: Kind,
) -> Result<Counts, Fault> {
    records::get_each(txn, ids, |record| {
        let Some(record) = record.filter(|record| record.listed) else { return };
        if let Some(count) = counts.get_mut(&kind(&record.body).0) {
            *count = count.saturating_sub(1);
        }
    })?;
    counts.retain(|_, count| *count > 0);
    Ok(counts)
}

pub(super) fn is_blank(database: &Database) -> Result<bool, Error> {
    database.read(|txn| Ok(records::len(txn)? == 0))
}

pub(super) fn body(txn: &ReadTransaction, id: &[u8; 16]) -> Result<Option<Vec<u8>>, Fault> {
    Ok(records::get(txn, id)?.map(|record| record.body))
}

pub(super) fn count(txn: &ReadTransaction) -> Result<u64, Fault> {
    Ok(txn.open_table(BY_TIME)?.len()?)
}

pub(super) fn list(
    txn: &ReadTransaction,
    filter: &Filter,
    after: Option<Key>,
    limit: usize,
    is_oldest_first: bool,
) -> Result<Vec<Key>, Fault> {
    let (index, prefix) = filter.prefix();
    let table = txn.open_table(match index {
        Index::Time => BY_TIME,
        Index::Action => BY_ACTION,
        Index::Worker => BY_WORKER,
        Index::WorkerAction => BY_WORKER_ACTION,
        Index::End => BY_END,
        Index::Tombstone => TOMBSTONES,
    })?;
    keys(&table, &prefix, after, limit, is_oldest_first)
}

/// Returns up to `limit` of the keys that follow `prefix` in an index.
pub(super) fn keys(
    table: &impl ReadableTable<&'static [u8], ()>,
    prefix: &[u8],
    after: Option<Key>,
    limit: usize,
    is_oldest_first: bool,
) -> Result<Vec<Key>, Fault> {
    use std::ops::Bound::{Excluded, Included};
    let lowest = [prefix, &[0; Key::BYTES]].concat();
    // This is one byte longer than any key with the prefix, so it sorts after all of them.
    let beyond = [prefix, &[u8::MAX; Key::BYTES + 1]].concat();
    let after = after.map(|key| [prefix, &key.encode()].concat());
    let after = after.as_deref();
    let mut keys = Vec::new();
    let mut keep = |index_key: &[u8]| {
        let key = Key::decode(index_key);
        keys.push(key.ok_or_else(|| Fault::damaged("an index key is too short"))?);
        Ok::<_, Fault>(())
    };
    if is_oldest_first {
        let from = after.map_or(Included(lowest.as_slice()), Excluded);
        let range = table.range((from, Excluded(beyond.as_slice())))?;
        range.take(limit).try_for_each(|entry| keep(entry?.0.value()))?;
    } else {
        let range = table.range(lowest.as_slice()..after.unwrap_or(&beyond))?;
        range.rev().take(limit).try_for_each(|entry| keep(entry?.0.value()))?;
    }
    Ok(keys)
}

/// Returns whether the file predates the end time indexes.
pub(super) fn lacks_end_index(txn: &ReadTransaction) -> Result<bool, Fault> {
    Ok(open_if_exists(txn, BY_END)?.is_none())
}

/// The records or tombstones that ended first, and their total number.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Oldest {
    /// The total number of records or tombstones.
    pub count: u64,
    /// The oldest ones, ordered by end time.
    pub first: Vec<Ended>,
}

/// Returns the oldest records or the oldest tombstones.
pub(super) fn oldest(
    txn: &ReadTransaction,
    are_tombstones: bool,
    after: Option<Ended>,
    limit: usize,
) -> Result<Oldest, Fault> {
    let table = txn.open_table(if are_tombstones { TOMBSTONES } else { BY_END })?;
    let mut first = Vec::new();
    let after = after.map(Ended::encode);
    let start = after.as_ref().map_or(Bound::Unbounded, |key| Bound::Excluded(key.as_slice()));
    for entry in table.range((start, Bound::Unbounded))?.take(limit) {
        let end = Ended::decode(entry?.0.value());
        first.push(end.ok_or_else(|| Fault::damaged("an index key is too short"))?);
    }
    Ok(Oldest { count: table.len()?, first })
}

/// Returns for each job whether it has a record that is not a tombstone.
pub(super) fn are_listed(txn: &ReadTransaction, ids: &[[u8; 16]]) -> Result<Vec<bool>, Fault> {
    let mut found = Vec::with_capacity(ids.len());
    records::get_each(txn, ids, |record| found.push(record.is_some_and(|record| record.listed)))?;
    Ok(found)
}
