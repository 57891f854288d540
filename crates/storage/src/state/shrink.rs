//! Rewrites the state file to reclaim the space of removed records, while it stays in use.
//!
//! redb can only release space at the end of its file, and only with exclusive access. The data is therefore
//! copied in small steps to a new file, which then replaces the old one like a received snapshot.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Instant;

use crate::database::{Commit, Database};
use crate::directory::{check_free_space, lock_mutex};
use crate::limits::SHRINK_STEP_BYTES;
use crate::state::snapshot::Incoming;
use crate::{Error, Record, StateStore};

use super::{
    INCOMING, IdFilter, Location, Slot, Tables, audit, audit_page, checkpoint, copy_audit, create,
    garbage, page, records, stats,
};

/// A rewrite in progress.
struct Copy<'a> {
    store: &'a StateStore,
    _watch: Watch<'a>,
    old: Arc<Database>,
    new: Incoming,
    id_filter: IdFilter,
    /// The last copied record. Records up to it are copied again if they change.
    copied: Option<Location>,
    audit_copied: Option<u64>,
    /// The last copied key of statistics, which works like `copied`.
    stats_copied: Option<Vec<u8>>,
}

/// A guard that stops change tracking when dropped.
struct Watch<'a>(&'a StateStore);

impl Drop for Watch<'_> {
    fn drop(&mut self) {
        let mut writer = self.0.writer();
        (writer.touched, writer.touched_stats) = (None, None);
    }
}

impl StateStore {
    /// Returns the number of records including tombstones, and the number of removed records whose space is
    /// free inside the file.
    pub fn slack(&self) -> Result<(u64, u64), Error> {
        self.database().read(|txn| Ok((records::len(txn)?, garbage::slack(txn)?)))
    }

    /// Rewrites the file at its minimum size. Returns `false` if a snapshot replaced it first or the callback
    /// stopped the rewrite. Writers wait a few milliseconds per step, and for the final sync. Both files use
    /// disk space until then.
    pub fn shrink(&self, should_continue: impl Fn() -> bool) -> Result<bool, Error> {
        check_free_space(&self.inner.path)?;
        let number = self.inner.incoming.fetch_add(1, Ordering::Relaxed);
        let path = self.inner.path.with_file_name(format!("{INCOMING}{number}.redb"));
        let new = Incoming::new(create(&path, self.inner.hook.clone())?);
        let old = {
            let mut writer = self.writer();
            writer.touched = Some(BTreeSet::new());
            writer.touched_stats = Some(BTreeSet::new());
            self.database()
        };
        let mut copy = Copy {
            store: self,
            _watch: Watch(self),
            old,
            new,
            id_filter: IdFilter::default(),
            copied: None,
            audit_copied: None,
            stats_copied: None,
        };
        if copy.copy_bulk(should_continue)? { copy.activate() } else { Ok(false) }
    }
}

impl Copy<'_> {
    /// Copies data until little remains. Returns `false` if the callback stopped the rewrite.
    fn copy_bulk(&mut self, should_continue: impl Fn() -> bool) -> Result<bool, Error> {
        while should_continue() {
            let start = Instant::now();
            check_free_space(&self.store.inner.path)?;
            let has_more = self.copy_records()?;
            self.copy_touched(self.take_touched())?;
            let touched = self.store.writer().touched_stats.as_mut().map(std::mem::take);
            let has_more_stats = self.copy_stats(touched.unwrap_or_default())?;
            if !self.copy_audit()? && !has_more && !has_more_stats {
                return Ok(true);
            }
            // Sleep as long as the step took, to leave disk and CPU time for other work.
            thread::sleep(start.elapsed());
        }
        Ok(false)
    }

    fn activate(mut self) -> Result<bool, Error> {
        let store = self.store;
        let _exclusive = lock_mutex(&store.inner.checkpoint);
        if !Arc::ptr_eq(&store.database(), &self.old) {
            return Ok(false);
        }
        let current = self.old.read(checkpoint::stored)?;
        let chunks = current.as_ref().map_or(0, |current| current.chunks);
        for number in 0..chunks {
            let Some(current) = &current else { break };
            check_free_space(&store.inner.path)?;
            let chunk = self.old.read(|txn| checkpoint::chunk(txn, current, number))?;
            let new = self.new.database();
            new.write(Commit::Durable, |txn| Slot::FIRST.put_chunk(txn, number, &chunk))?;
        }
        let mut writer = store.writer();
        while self.copy_records()? {}
        self.copy_touched(writer.touched.take().unwrap_or_default())?;
        while self.copy_audit()? {}
        while self.copy_stats(writer.touched_stats.take().unwrap_or_default())? {}
        let removed = self.old.read(garbage::removed_by_period)?;
        self.old.read(|old| {
            let finish = self.new.database().write(Commit::Checkpoint, |txn| {
                audit::trim_as(txn, old)?;
                garbage::carry_over(&removed, txn)?;
                match &current {
                    Some(stored) => {
                        let header = &stored.header;
                        Slot::FIRST.finish(txn, chunks, header.index, &header.header)
                    }
                    None => Ok(()),
                }
            });
            Ok(finish?)
        })?;
        store.replace(&mut writer, self.new)?;
        Ok(true)
    }

    /// Copies the next records, and returns whether more may remain.
    fn copy_records(&mut self) -> Result<bool, Error> {
        let records = self.old.read(|txn| page(txn, self.copied, SHRINK_STEP_BYTES))?;
        self.copied = records.last().map(|(location, _)| *location).or(self.copied);
        let records: Vec<_> = records.into_iter().map(|(_, record)| record).collect();
        self.put(&records, &[])?;
        let bytes: usize = records.iter().map(|record| record.body.len()).sum();
        Ok(bytes >= SHRINK_STEP_BYTES)
    }

    /// Copies the next audit records, and returns whether more may remain.
    fn copy_audit(&mut self) -> Result<bool, Error> {
        let after = self.audit_copied;
        let audited = self.old.read(|txn| audit_page(txn, after, SHRINK_STEP_BYTES))?;
        if !audited.is_empty() {
            self.new.database().write(Commit::Durable, |txn| copy_audit(txn, &audited))?;
        }
        self.audit_copied = audited.last().map(|last| last.index).or(after);
        let bytes: usize = audited.iter().map(|audited| audited.body.len()).sum();
        Ok(bytes >= SHRINK_STEP_BYTES)
    }

    /// Copies the next rows of statistics, and the `touched` ones again. Returns whether more may remain.
    fn copy_stats(&mut self, touched: BTreeSet<Vec<u8>>) -> Result<bool, Error> {
        let after = self.stats_copied.as_deref();
        let touched = touched.into_iter().filter(|key| Some(key.as_slice()) <= after).collect();
        let mut rows = self.old.read(|txn| stats::get(txn, touched))?;
        let next = self.old.read(|txn| stats::page(txn, after, SHRINK_STEP_BYTES))?;
        let has_more = !next.is_empty();
        if let Some(last) = next.last() {
            self.stats_copied = Some(last.key.clone());
        }
        rows.extend(next);
        if !rows.is_empty() {
            self.new.database().write(Commit::Durable, |txn| stats::put(txn, &rows))?;
        }
        Ok(has_more)
    }

    /// Copies changed records again if they were already copied. The scan will reach the others.
    fn copy_touched(&mut self, touched: BTreeSet<[u8; 16]>) -> Result<(), Error> {
        let mut records = Vec::new();
        let mut removed = Vec::new();
        for id in touched {
            // A record may have moved ahead of the scan, so its earlier copy is removed.
            let read_if_passed = |txn: &_| {
                let location = records::location(txn, &id)?;
                if Some(location) <= self.copied { records::read(txn, location) } else { Ok(None) }
            };
            match self.old.read(read_if_passed)? {
                Some(record) => records.push(record),
                None => removed.push(id),
            }
        }
        self.put(&records, &removed)
    }

    fn put(&self, records: &[Record], removed: &[[u8; 16]]) -> Result<(), Error> {
        if records.is_empty() && removed.is_empty() {
            return Ok(());
        }
        self.new.database().write(Commit::Durable, |txn| {
            let mut tables =
                Tables::open(txn, self.store.kind())?.indexed_by(self.store.facets_of());
            let was_by_time = self.copied.is_some_and(Location::is_by_time);
            tables.put(records, was_by_time || self.store.orders_by_time(), &self.id_filter)?;
            tables.remove(removed)?;
            tables.finish_copy()
        })
    }

    fn take_touched(&self) -> BTreeSet<[u8; 16]> {
        self.store.writer().touched.as_mut().map_or_default(std::mem::take)
    }
}
