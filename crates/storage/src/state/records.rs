//! Stores history records so that jobs from the same time share pages, whatever their IDs.
//!
//! Most IDs start with a timestamp, and their records are stored by ID. The ID of a job with an idempotency key is a
//! hash, and cannot change, because a repeated request must find it in any version. Such a record is stored by
//! scheduled time in a second table. Lists know that time, and other readers get it from `id_index.rs`.
//!
//! Older versions know only the first table, so the second stays empty until [`StateStore::order_by_time`]. Earlier
//! records move only when the file is rewritten.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::RangeInclusive;
use std::sync::atomic::Ordering;

use crate::checked::{seal, unseal};
use crate::database::{
    Fault, ReadTransaction, ReadableTable, ReadableTableMetadata as _, Table, TableDefinition,
    WriteTransaction, open_if_exists,
};
use crate::{Error, StateStore};

use super::bulk_insert::bulk_insert;
use super::id_filter::IdFilter;
use super::id_index::{self, Entry, ID_INDEX, IdNode, TIME_MAX};
use super::record::{Key, Record};

/// Maps an ID to its record, with a checksum that covers the ID.
pub(super) const RECORDS: TableDefinition<'_, [u8; 16], &[u8]> = TableDefinition::new("records");

/// Maps the [`Key`] of a hashed ID to its record.
const HASHED: TableDefinition<'_, KeyBytes, &[u8]> = TableDefinition::new("records by time");

type KeyBytes = &'static [u8; Key::BYTES];

/// The place of a record. Scans follow this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Location {
    ById([u8; 16]),
    ByTime(Key),
}

impl Location {
    pub(crate) fn by_time(record: &Record) -> Self {
        Self::ByTime(stored_key(record.id, record.scheduled_at))
    }

    pub(crate) fn is_by_time(self) -> bool {
        matches!(self, Self::ByTime(_))
    }
}

impl StateStore {
    /// Stores new records with hashed IDs by time. Older versions cannot read them, so the data directory must
    /// already refuse those versions.
    pub fn order_by_time(&self) {
        self.inner.orders_by_time.store(true, Ordering::Relaxed);
    }

    /// Returns for each ID whether a record exists, in one transaction.
    pub fn has(&self, ids: &[[u8; 16]]) -> Result<Vec<bool>, Error> {
        self.database().read(|txn| has(txn, ids, &self.inner.id_filter))
    }

    /// Returns whether the ID certainly has no record. This never reads the disk, and knows of most new hashed IDs.
    pub fn excludes(&self, id: &[u8; 16]) -> bool {
        self.inner.id_filter.excludes(id)
    }

    /// Returns the first `limit` IDs of records and tombstones in a range.
    pub fn ids(
        &self,
        within: RangeInclusive<[u8; 16]>,
        limit: usize,
    ) -> Result<Vec<[u8; 16]>, Error> {
        self.database().read(|txn| ids(txn, within, limit))
    }

    pub(super) fn orders_by_time(&self) -> bool {
        self.inner.orders_by_time.load(Ordering::Relaxed)
    }
}

/// The tables of records, open in a write transaction.
pub(super) struct RecordTables<'txn> {
    by_id: Table<'txn, [u8; 16], &'static [u8]>,
    hashed: Table<'txn, KeyBytes, &'static [u8]>,
    index: Table<'txn, u64, &'static [u8]>,
}

impl<'txn> RecordTables<'txn> {
    pub(super) fn open(txn: &'txn WriteTransaction) -> Result<Self, Fault> {
        Ok(Self {
            by_id: txn.open_table(RECORDS)?,
            hashed: txn.open_table(HASHED)?,
            index: txn.open_table(ID_INDEX)?,
        })
    }

    /// Stores records in order, and returns the one that each replaces.
    pub(super) fn put(
        &mut self,
        records: &[&Record],
        orders_by_time: bool,
        filter: &IdFilter,
    ) -> Result<Vec<Option<Record>>, Fault> {
        let mut ids = records.iter().map(|record| record.id).filter(is_hashed).collect();
        filter.retain_possible(&mut ids);
        let mut keys = locate(&self.index, &self.hashed, &ids)?;
        let by_id_span = span(&self.by_id)?;
        let mut replaced = Vec::with_capacity(records.len());
        let mut added = Vec::new();
        let mut moved = Vec::new();
        let mut new_rows = Vec::new();
        for record in records {
            let id = record.id;
            let sealed = seal(&id, &record.encode());
            let is_by_time = keys.contains_key(&id)
                || orders_by_time
                    && is_hashed(&id)
                    && (!by_id_span.contains(&id) || self.by_id.get(id)?.is_none());
            let old = if is_by_time {
                let key = stored_key(id, record.scheduled_at);
                let old_key = keys.insert(id, key);
                if old_key != Some(key) {
                    added.push(entry(key));
                }
                let Some(old_key) = old_key else {
                    new_rows.push((key.encode(), sealed));
                    replaced.push(None);
                    continue;
                };
                // The old record may be one of these rows.
                bulk_insert(&mut self.hashed, std::mem::take(&mut new_rows))?;
                if old_key == key {
                    self.hashed.insert(&key.encode(), sealed.as_slice())?
                } else {
                    moved.push(entry(old_key));
                    self.hashed.insert(&key.encode(), sealed.as_slice())?;
                    self.hashed.remove(&old_key.encode())?
                }
            } else {
                self.by_id.insert(id, sealed.as_slice())?
            };
            replaced.push(old.map(|old| decode(id, old.value())).transpose()?);
        }
        bulk_insert(&mut self.hashed, new_rows)?;
        filter.set_unindexed(span(&self.by_id)?);
        if !added.is_empty() {
            filter.add(&self.index, self.hashed.len()?, &added)?;
            IdNode::ROOT.insert(&mut self.index, &added)?;
        }
        self.unindex(moved)?;
        Ok(replaced)
    }

    /// Removes records, and passes those that existed to `each`.
    pub(super) fn remove(
        &mut self,
        ids: &[[u8; 16]],
        mut each: impl FnMut(Record),
    ) -> Result<(), Fault> {
        let keys = locate(&self.index, &self.hashed, ids)?;
        for id in ids {
            let old = match keys.get(id) {
                Some(key) => self.hashed.remove(&key.encode())?,
                None => self.by_id.remove(id)?,
            };
            if let Some(old) = old {
                each(decode(*id, old.value())?);
            }
        }
        self.unindex(keys.into_values().map(entry).collect())
    }

    pub(super) fn len(&self) -> Result<u64, Fault> {
        Ok(self.by_id.len()? + self.hashed.len()?)
    }

    pub(super) fn for_each(&self, mut each: impl FnMut(Record)) -> Result<(), Fault> {
        scan(&self.by_id, Some(&self.hashed), None, |_, record| {
            each(record);
            true
        })
    }

    fn unindex(&mut self, mut entries: Vec<Entry>) -> Result<(), Fault> {
        if !entries.is_empty() {
            entries.sort_unstable();
            IdNode::ROOT.remove(&mut self.index, &entries)?;
        }
        Ok(())
    }
}

pub(super) fn get(txn: &ReadTransaction, id: &[u8; 16]) -> Result<Option<Record>, Fault> {
    read(txn, location(txn, id)?)
}

/// Reads a record by its key in a list, which saves the index lookup.
pub(super) fn get_listed(txn: &ReadTransaction, key: Key) -> Result<Option<Record>, Fault> {
    if is_hashed(&key.id)
        && let Some(record) = read(txn, Location::ByTime(stored_key(key.id, key.scheduled_at)))?
    {
        return Ok(Some(record));
    }
    read(txn, Location::ById(key.id))
}

/// Passes the record of each ID to `each`, in order.
pub(super) fn get_each(
    txn: &ReadTransaction,
    ids: &[[u8; 16]],
    mut each: impl FnMut(Option<Record>),
) -> Result<(), Fault> {
    let keys = keys_of(txn, ids)?;
    let by_id = txn.open_table(RECORDS)?;
    for id in ids {
        each(match keys.get(id) {
            Some(key) => read(txn, Location::ByTime(*key))?,
            None => by_id.get(id)?.map(|sealed| decode(*id, sealed.value())).transpose()?,
        });
    }
    Ok(())
}

/// Returns for each ID whether it has a record. The filter must not be older than the transaction.
fn has(txn: &ReadTransaction, ids: &[[u8; 16]], filter: &IdFilter) -> Result<Vec<bool>, Fault> {
    let mut possible = ids.to_vec();
    filter.retain_possible(&mut possible);
    let keys = keys_of(txn, &possible)?;
    let by_id = txn.open_table(RECORDS)?;
    let span = span(&by_id)?;
    ids.iter()
        .map(|id| Ok(keys.contains_key(id) || span.contains(id) && by_id.get(id)?.is_some()))
        .collect()
}

/// Returns the only place at which the record with this ID can be.
pub(crate) fn location(txn: &ReadTransaction, id: &[u8; 16]) -> Result<Location, Fault> {
    Ok(keys_of(txn, &[*id])?.remove(id).map_or(Location::ById(*id), Location::ByTime))
}

pub(super) fn read(txn: &ReadTransaction, location: Location) -> Result<Option<Record>, Fault> {
    let (id, sealed) = match location {
        Location::ById(id) => (id, txn.open_table(RECORDS)?.get_owned(id)?),
        Location::ByTime(key) => {
            let Some(table) = open_if_exists(txn, HASHED)? else { return Ok(None) };
            (key.id, table.get_owned(&key.encode())?)
        }
    };
    sealed.map(|sealed| decode(id, sealed.value())).transpose()
}

/// Returns the first `limit` IDs in a range.
fn ids(
    txn: &ReadTransaction,
    within: RangeInclusive<[u8; 16]>,
    limit: usize,
) -> Result<Vec<[u8; 16]>, Fault> {
    let (first, last) = within.into_inner();
    let mut found = BTreeSet::new();
    for row in txn.open_table(RECORDS)?.range(first..=last)?.take(limit) {
        found.insert(row?.0.value());
    }
    if let Some(index) = open_if_exists(txn, ID_INDEX)? {
        let hashed = txn.open_table(HASHED)?;
        let prefixes = id_index::prefix(&first)..=id_index::prefix(&last);
        // The IDs with the lowest prefix may all be below the range.
        for entry in IdNode::ROOT.first(&index, &prefixes, limit.saturating_add(1))? {
            let (lowest, highest) = id_index::ids(&entry).into_inner();
            let key = |id| stored_key(id, id_index::time(&entry)).encode();
            let (from, to) = (key(first.max(lowest)), key(last.min(highest)));
            for row in hashed.range(&from..=&to)?.take(limit) {
                found.insert(decode_key(row?.0.value()).id);
            }
        }
    }
    Ok(found.into_iter().take(limit).collect())
}

/// Returns the number of records, including tombstones.
pub(super) fn len(txn: &ReadTransaction) -> Result<u64, Fault> {
    let hashed = open_if_exists(txn, HASHED)?.map(|table| table.len()).transpose()?;
    Ok(txn.open_table(RECORDS)?.len()? + hashed.unwrap_or(0))
}

/// Returns about `bytes_max` of the records that follow `after`, but at least one.
pub(crate) fn page(
    txn: &ReadTransaction,
    after: Option<Location>,
    bytes_max: usize,
) -> Result<Vec<(Location, Record)>, Fault> {
    let mut records = Vec::new();
    let mut bytes = 0;
    let hashed = open_if_exists(txn, HASHED)?;
    scan(&txn.open_table(RECORDS)?, hashed.as_ref(), after, |location, record| {
        bytes += record.body.len();
        records.push((location, record));
        bytes < bytes_max
    })?;
    Ok(records)
}

/// Passes the records that follow `after` to `each`, until it returns `false`.
fn scan(
    by_id: &impl ReadableTable<[u8; 16], &'static [u8]>,
    hashed: Option<&impl ReadableTable<KeyBytes, &'static [u8]>>,
    after: Option<Location>,
    mut each: impl FnMut(Location, Record) -> bool,
) -> Result<(), Fault> {
    let (after_id, after_key) = match after {
        None => (Unbounded, Unbounded),
        Some(Location::ById(id)) => (Excluded(id), Unbounded),
        Some(Location::ByTime(key)) => (Excluded([u8::MAX; 16]), Excluded(key.encode())),
    };
    for row in by_id.range((after_id, Unbounded))? {
        let (id, sealed) = row?;
        if !each(Location::ById(id.value()), decode(id.value(), sealed.value())?) {
            return Ok(());
        }
    }
    let Some(hashed) = hashed else { return Ok(()) };
    for row in hashed.range((after_key.as_ref(), Unbounded))? {
        let (key, sealed) = row?;
        let key = decode_key(key.value());
        if !each(Location::ByTime(key), decode(key.id, sealed.value())?) {
            break;
        }
    }
    Ok(())
}

/// Returns a range with all IDs of the table. If they are all timestamps, it excludes nearly every hash.
fn span(
    by_id: &impl ReadableTable<[u8; 16], &'static [u8]>,
) -> Result<RangeInclusive<[u8; 16]>, Fault> {
    let [first, last] =
        [by_id.first()?, by_id.last()?].map(|row| row.map_or([0; 16], |(id, _)| id.value()));
    Ok(first..=last)
}

/// Like [`locate`], for a reader.
fn keys_of(txn: &ReadTransaction, ids: &[[u8; 16]]) -> Result<BTreeMap<[u8; 16], Key>, Fault> {
    if ids.iter().any(is_hashed)
        && let Some(index) = open_if_exists(txn, ID_INDEX)?
    {
        return locate(&index, &txn.open_table(HASHED)?, ids);
    }
    Ok(BTreeMap::new())
}

/// Returns the keys of those `ids` that are stored by time.
fn locate(
    index: &impl ReadableTable<u64, &'static [u8]>,
    hashed: &impl ReadableTable<KeyBytes, &'static [u8]>,
    ids: &[[u8; 16]],
) -> Result<BTreeMap<[u8; 16], Key>, Fault> {
    let mut ids: Vec<_> = ids.iter().copied().filter(is_hashed).collect();
    ids.sort_unstable_by_key(|id| id_index::prefix(id));
    let mut candidates = Vec::new();
    IdNode::ROOT.find(index, &ids, &mut candidates)?;
    candidates.dedup();
    let mut keys = BTreeMap::new();
    for (id, time) in candidates {
        let key = stored_key(id, time);
        if hashed.get(&key.encode())?.is_some() {
            keys.insert(id, key);
        }
    }
    Ok(keys)
}

/// Returns whether the ID is a version 8 UUID, which is derived from an idempotency key.
fn is_hashed(id: &[u8; 16]) -> bool {
    let [_, _, _, _, _, _, version, ..] = id;
    version >> 4 == 8
}

fn stored_key(id: [u8; 16], scheduled_at: u64) -> Key {
    Key { scheduled_at: scheduled_at.min(TIME_MAX), id }
}

fn entry(key: Key) -> Entry {
    id_index::entry(&key.id, key.scheduled_at)
}

fn decode_key(bytes: &[u8; Key::BYTES]) -> Key {
    Key::decode(bytes).expect("the length is that of a key")
}

fn decode(id: [u8; 16], sealed: &[u8]) -> Result<Record, Fault> {
    unseal(&id, sealed).and_then(|bytes| Record::decode(id, bytes)).ok_or_else(|| {
        let id = u128::from_be_bytes(id);
        Fault::damaged(format!("record {id:032x} does not match its checksum"))
    })
}

/// Flips a bit in a stored record.
#[cfg(test)]
pub(super) fn flip(database: &crate::database::Database, id: [u8; 16]) -> Result<(), Error> {
    let flipped = |sealed: Option<crate::database::AccessGuard<'_, &[u8]>>| {
        let mut bytes = sealed.expect("the record is there").value().to_vec();
        *bytes.last_mut().expect("it has a checksum") ^= 1;
        bytes
    };
    let location = database.read(|txn| location(txn, &id))?;
    database.write(crate::database::Commit::Durable, |txn| {
        let mut tables = RecordTables::open(txn)?;
        if let Location::ByTime(key) = location {
            let bytes = flipped(tables.hashed.get(&key.encode())?);
            tables.hashed.insert(&key.encode(), bytes.as_slice())?;
        } else {
            let bytes = flipped(tables.by_id.get(id)?);
            tables.by_id.insert(id, bytes.as_slice())?;
        }
        Ok(())
    })
}
