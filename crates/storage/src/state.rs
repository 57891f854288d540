//! The state file: the checkpoint of the in-memory state, and the history of finished jobs.

mod audit;
mod bulk_insert;
mod checkpoint;
mod counts;
mod facets;
mod garbage;
mod history;
mod id_filter;
mod id_index;
mod latest;
mod record;
mod records;
mod shrink;
pub(crate) mod snapshot;
mod stats;
mod view;
mod zones;

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};

use stint_failpoint::failpoint;

use self::snapshot::{Incoming, Received, SnapshotReader, SnapshotWriter};
use crate::Error;
use crate::database::{Commit, Database, Fault, WriteTransaction};
use crate::directory::{DirLock, check_free_space, lock_mutex, names, remove_file, sync_dir};
use crate::disk::FileHook;
use crate::error::fits;
use crate::limits::{
    AUDIT_BYTES_MAX, CHUNK_BYTES_MAX, HEADER_BYTES_MAX, REMOVAL_BYTES, STATE_CACHE_BYTES,
    UNSYNCED_BYTES_MAX,
};

pub use self::{
    audit::Audited,
    checkpoint::CheckpointHeader,
    counts::{Counted, Counts, Kind},
    facets::FacetsOf,
    garbage::Removed,
    history::Oldest,
    latest::Latest,
    record::{Ended, Filter, Key, Record},
    stats::StatsRow,
    view::{HistoryView, KeySet},
    zones::ZoneFilter,
};
pub(crate) use self::{
    audit::{audit_page, copy as copy_audit},
    checkpoint::{Slot, Stored, chunk, stored},
    history::Tables,
    id_filter::IdFilter,
    record::check,
    records::{Location, location, page},
    stats::{page as stats_page, put as put_stats},
};

/// The name prefix of temporary state files.
const INCOMING: &str = "incoming-";

/// The store for the checkpoint and history. Clones share it.
///
/// Writes are visible immediately, and durable after the next [`write_checkpoint`], [`make_durable`] or clean
/// close. All writes are idempotent.
///
/// [`write_checkpoint`]: StateStore::write_checkpoint
/// [`make_durable`]: StateStore::make_durable
#[derive(Clone)]
pub struct StateStore {
    inner: Arc<Inner>,
}

struct Inner {
    path: PathBuf,
    hook: Option<Arc<dyn FileHook>>,
    database: RwLock<Arc<Database>>,
    writer: Mutex<Writer>,
    /// Held while the checkpoint is replaced. Lock this before `writer`.
    checkpoint: Mutex<()>,
    incoming: AtomicU64,
    /// The classifier for counting records; unset until counting is enabled.
    kind: OnceLock<Kind>,
    /// The classifier for indexing records; unset until indexing is enabled.
    facets_of: OnceLock<FacetsOf>,
    audit_kind_of: OnceLock<audit::KindOf>,
    orders_by_time: AtomicBool,
    id_filter: IdFilter,
    _lock: Arc<DirLock>,
}

/// The state protected by the write lock.
#[derive(Default)]
struct Writer {
    /// The bytes written since the last durable commit.
    unsynced_bytes: usize,
    /// During a rewrite, the records that changed since the copy last checked.
    touched: Option<BTreeSet<[u8; 16]>>,
    /// The same for the keys of statistics.
    touched_stats: Option<BTreeSet<Vec<u8>>>,
}

impl StateStore {
    /// Durably creates an empty state file at a path that does not exist yet.
    pub(crate) fn create(path: &Path) -> Result<(), Error> {
        create(path, None).map(drop)
    }

    /// Returns whether a state file was created but never written to.
    pub(crate) fn is_blank(path: &Path) -> Result<bool, Error> {
        let database = Database::open(path, STATE_CACHE_BYTES, None)?;
        Ok(checkpoint::header(&database)?.is_none() && history::is_blank(&database)?)
    }

    pub(crate) fn open(
        path: &Path,
        lock: Arc<DirLock>,
        hook: Option<Arc<dyn FileHook>>,
    ) -> Result<Self, Error> {
        remove_incoming(path)?;
        let database = Database::open(path, STATE_CACHE_BYTES, hook.clone())?;
        checkpoint::clear_others(&database)?;
        if database.read(history::lacks_end_index)? {
            database.write(Commit::Checkpoint, |txn| Tables::open(txn, None)?.build_end_index())?;
        }
        let inner = Inner {
            path: path.to_owned(),
            hook,
            database: RwLock::new(Arc::new(database)),
            writer: Mutex::new(Writer::default()),
            checkpoint: Mutex::new(()),
            incoming: AtomicU64::new(0),
            kind: OnceLock::new(),
            facets_of: OnceLock::new(),
            audit_kind_of: OnceLock::new(),
            orders_by_time: AtomicBool::new(false),
            id_filter: IdFilter::default(),
            _lock: lock,
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Inserts or replaces records in one transaction. Stale index entries are removed, for example when a
    /// record becomes a tombstone.
    pub fn put_records(&self, records: &[Record]) -> Result<(), Error> {
        self.put_batch(records, &[])
    }

    /// Stores history records and audit records in one transaction.
    pub fn put_batch(&self, records: &[Record], audited: &[Audited]) -> Result<(), Error> {
        for record in records {
            check(record)?;
        }
        for audited in audited {
            fits("an audit record", &audited.body, AUDIT_BYTES_MAX)?;
        }
        let bytes: usize =
            records.iter().map(|record| record.body.len() + record.action.len()).sum();
        let bytes = bytes + audited.iter().map(|audited| audited.body.len()).sum::<usize>();
        check_free_space(&self.inner.path)?;
        failpoint!("storage::state::batch")?;
        self.change(bytes, records.iter().map(|record| record.id), |txn| {
            if !records.is_empty() {
                let mut tables = Tables::open(txn, self.kind())?.indexed_by(self.facets_of());
                tables.put(records, self.orders_by_time(), &self.inner.id_filter)?;
                tables.finish()?;
            }
            audit::put(txn, audited, self.inner.audit_kind_of.get().copied())
        })?;
        Ok(failpoint!("storage::state::put")?)
    }

    /// Gives each kind of audit record its own limit. `kind_of` must be the same on every call.
    pub fn classify_audit_by(&self, kind_of: audit::KindOf) {
        self.inner.audit_kind_of.get_or_init(|| kind_of);
    }

    /// Returns up to `limit` audit records before index `before`, newest first.
    pub fn audit(&self, before: Option<u64>, limit: usize) -> Result<Vec<Audited>, Error> {
        self.database().read(|txn| audit::latest(txn, before, limit))
    }

    /// Returns the number of an owner's audit records.
    pub fn audit_count(&self, owner: &str) -> Result<u64, Error> {
        self.database().read(|txn| audit::count_of(txn, owner))
    }

    /// Removes records in one transaction, and ignores missing ones. This may use the reserve of a full disk.
    pub fn remove_records(&self, ids: &[[u8; 16]]) -> Result<(), Error> {
        // The cost of a removal is the pages that it copies, not the size of the record.
        let bytes = ids.len() * REMOVAL_BYTES;
        self.change(bytes, ids.iter().copied(), |txn| {
            let mut tables = Tables::open(txn, self.kind())?.indexed_by(self.facets_of());
            tables.remove(ids)?;
            tables.finish()
        })
    }

    /// Returns the body of a record or tombstone.
    ///
    /// # Errors
    /// [`Error::Damaged`] if its checksum does not match.
    pub fn get(&self, id: &[u8; 16]) -> Result<Option<Vec<u8>>, Error> {
        self.database().read(|txn| history::body(txn, id))
    }

    /// Returns the keys of matching records after `after`, newest first and without tombstones. The cost
    /// depends on the size of the result, not of history.
    pub fn list(
        &self,
        filter: &Filter,
        after: Option<Key>,
        limit: usize,
    ) -> Result<Vec<Key>, Error> {
        self.database().read(|txn| history::list(txn, filter, after, limit, false))
    }

    /// Like [`Self::list`], but oldest first.
    pub fn list_oldest_first(
        &self,
        filter: &Filter,
        after: Option<Key>,
        limit: usize,
    ) -> Result<Vec<Key>, Error> {
        self.database().read(|txn| history::list(txn, filter, after, limit, true))
    }

    /// Returns up to `limit` records with the earliest end times, without tombstones.
    pub fn oldest(&self, limit: usize) -> Result<Oldest, Error> {
        self.oldest_after(None, limit)
    }

    /// Like [`Self::oldest`], but starts after a position. The count still includes the records before it.
    pub fn oldest_after(&self, after: Option<Ended>, limit: usize) -> Result<Oldest, Error> {
        self.database().read(|txn| history::oldest(txn, false, after, limit))
    }

    /// Returns the bodies of the records that match the query, latest first.
    pub fn latest(&self, query: &Latest) -> Result<Vec<Vec<u8>>, Error> {
        self.database().read(|txn| latest::find(txn, query))
    }

    /// Returns up to `limit` tombstones with the earliest end times.
    pub fn oldest_tombstones(&self, limit: usize) -> Result<Oldest, Error> {
        self.database().read(|txn| history::oldest(txn, true, None, limit))
    }

    /// Returns for each job whether it has a record that is not a tombstone.
    pub fn are_listed(&self, ids: &[[u8; 16]]) -> Result<Vec<bool>, Error> {
        self.database().read(|txn| history::are_listed(txn, ids))
    }

    /// Returns the output periods that contain removed jobs.
    pub fn removed_by_period(&self) -> Result<Vec<Removed>, Error> {
        self.database().read(garbage::removed_by_period)
    }

    /// Marks periods for sweeping, because they may contain removed jobs that were never counted.
    pub fn mark_for_sweep(&self, periods: &[u32]) -> Result<(), Error> {
        self.change(0, [], |txn| garbage::mark_for_sweep(txn, periods))
    }

    /// Records that the removed jobs in `counts` were swept.
    pub fn swept(&self, counts: Removed) -> Result<(), Error> {
        self.change(0, [], |txn| garbage::swept(txn, counts))
    }

    /// Returns the number of records, without tombstones.
    pub fn count(&self) -> Result<u64, Error> {
        self.database().read(history::count)
    }

    /// Enables counting records by `kind`, which must be the same on every call. Each write then updates the
    /// counts in its own transaction. Scans all records if there are no valid counts yet.
    pub fn count_by(&self, kind: Kind) -> Result<(), Error> {
        let _writer = self.writer();
        let database = self.database();
        if database.read(history::counted)?.is_none() {
            database.write(Commit::Checkpoint, |txn| Tables::open(txn, Some(kind))?.count(kind))?;
        }
        // An already stored classifier is the same function.
        self.inner.kind.get_or_init(|| kind);
        Ok(())
    }

    /// Returns a consistent view of the current counts, or `None` if counting is not enabled.
    pub fn counted(&self) -> Result<Option<Counted>, Error> {
        let Some(kind) = self.kind() else { return Ok(None) };
        Ok(Some(Counted { view: self.database().pin()?, kind }))
    }

    fn kind(&self) -> Option<Kind> {
        self.inner.kind.get().copied()
    }

    /// Durably replaces the checkpoint, which also makes all earlier records durable. A crash leaves either
    /// the old or the new checkpoint intact. Records may be written concurrently.
    pub fn write_checkpoint(
        &self,
        index: u64,
        header: &[u8],
        chunks: impl Iterator<Item = Vec<u8>>,
    ) -> Result<(), Error> {
        self.write_verified_checkpoint(index, header, chunks, |_| Ok(()))
    }

    /// Like [`Self::write_checkpoint`], but first lets `verify` read the stored chunks back. If it fails, the
    /// previous checkpoint stays.
    pub fn write_verified_checkpoint(
        &self,
        index: u64,
        header: &[u8],
        chunks: impl Iterator<Item = Vec<u8>>,
        verify: impl FnOnce(&mut dyn Iterator<Item = Result<Vec<u8>, Error>>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        fits("a checkpoint header", header, HEADER_BYTES_MAX)?;
        let _exclusive = lock_mutex(&self.inner.checkpoint);
        check_free_space(&self.inner.path)?;
        failpoint!("storage::checkpoint::begin")?;
        let database = self.database();
        let slot = Slot::next(&database)?;
        let mut count = 0;
        for chunk in chunks {
            fits("a checkpoint chunk", &chunk, CHUNK_BYTES_MAX)?;
            check_free_space(&self.inner.path)?;
            failpoint!("storage::checkpoint::chunk")?;
            let _writer = self.writer();
            database.write(Commit::Visible, |txn| slot.put_chunk(txn, count, &chunk))?;
            count += 1;
        }
        verify(&mut (0..count).map(|number| database.read(|txn| slot.chunk(txn, number))))?;
        failpoint!("storage::checkpoint::commit")?;
        {
            let mut writer = self.writer();
            database.write(Commit::Checkpoint, |txn| slot.finish(txn, count, index, header))?;
            writer.unsynced_bytes = 0;
        }
        failpoint!("storage::checkpoint::committed")?;
        // The new checkpoint is committed, so a failure to remove the old one only wastes space.
        if let Err(error) = checkpoint::clear_others(&database) {
            tracing::warn!(%error, "cannot remove the previous checkpoint");
        }
        Ok(())
    }

    /// Returns the checkpoint header, or `None` if there is no checkpoint yet.
    pub fn checkpoint(&self) -> Result<Option<CheckpointHeader>, Error> {
        checkpoint::header(&self.database())
    }

    /// Passes each checkpoint chunk to `each` in order, and returns the same checkpoint's header. Stops if
    /// `each` fails.
    pub fn read_checkpoint<E: From<Error>>(
        &self,
        mut each: impl FnMut(Vec<u8>) -> Result<(), E>,
    ) -> Result<Option<CheckpointHeader>, E> {
        let pinned = self.database().pin()?;
        let Some(current) = pinned.read(stored)? else { return Ok(None) };
        for number in 0..current.chunks {
            each(pinned.read(|txn| chunk(txn, &current, number))?)?;
        }
        Ok(Some(current.header))
    }

    /// Makes all earlier writes durable.
    pub fn make_durable(&self) -> Result<(), Error> {
        let mut writer = self.writer();
        self.database().write(Commit::Checkpoint, |_| Ok(()))?;
        writer.unsynced_bytes = 0;
        Ok(())
    }

    /// Opens a consistent snapshot of the checkpoint and all records for sending to a peer, or returns `None`
    /// if there is no checkpoint. The snapshot pins disk space until it is dropped.
    pub fn snapshot(&self) -> Result<Option<SnapshotReader>, Error> {
        SnapshotReader::new(&self.database())
    }

    /// Opens a snapshot of the current records, with a checkpoint that the caller took at the same moment.
    pub fn snapshot_with(
        &self,
        header: CheckpointHeader,
        chunks: impl Iterator<Item = Vec<u8>> + Send + 'static,
    ) -> Result<SnapshotReader, Error> {
        SnapshotReader::given(&self.database(), header, Box::new(chunks))
    }

    /// Starts receiving a snapshot into a temporary file. Unless [`StateStore::install`] is called, the file
    /// is removed on drop or at the next open.
    pub fn receive(&self) -> Result<SnapshotWriter, Error> {
        check_free_space(&self.inner.path)?;
        let number = self.inner.incoming.fetch_add(1, Ordering::Relaxed);
        let path = self.inner.path.with_file_name(format!("{INCOMING}{number}.redb"));
        let database = create(&path, self.inner.hook.clone())?;
        Ok(SnapshotWriter::new(database, self.kind(), self.facets_of()))
    }

    /// Atomically and durably replaces the checkpoint and history with a received snapshot. Open readers keep
    /// seeing the old state.
    pub fn install(&self, received: Received) -> Result<(), Error> {
        let _exclusive = lock_mutex(&self.inner.checkpoint);
        self.replace(&mut self.writer(), received.into_incoming())
    }

    /// Replaces the state file with a complete, synced temporary file.
    fn replace(&self, writer: &mut Writer, incoming: Incoming) -> Result<(), Error> {
        let path = &self.inner.path;
        failpoint!("storage::state::rename")?;
        let database = incoming.take(|from| {
            std::fs::rename(from, path)
                .map_err(|error| crate::directory::io_error("rename", from, error))
        })?;
        let database = Arc::new(database.renamed(path));
        self.inner.id_filter.clear();
        let mut current = self.inner.database.write().unwrap_or_else(PoisonError::into_inner);
        let previous = std::mem::replace(&mut *current, Arc::clone(&database));
        // Closing a database writes to the disk, and readers must not wait for that.
        drop(current);
        drop(previous);
        writer.unsynced_bytes = 0;
        // If this fails, the rename may not survive a crash, so the store must not accept more writes.
        failpoint!("storage::state::renamed")
            .map_err(Error::from)
            .and_then(|()| sync_dir(path.parent().unwrap_or(Path::new("."))))
            .map_err(|error| database.fail(&error.to_string()))
    }

    fn change(
        &self,
        bytes: usize,
        touched: impl IntoIterator<Item = [u8; 16]>,
        work: impl FnOnce(&WriteTransaction) -> Result<(), Fault>,
    ) -> Result<(), Error> {
        let mut writer = self.writer();
        self.commit(&mut writer, bytes, work)?;
        if let Some(all) = &mut writer.touched {
            all.extend(touched);
        }
        Ok(())
    }

    /// Commits a transaction, durably if too much is unsynced.
    fn commit(
        &self,
        writer: &mut Writer,
        bytes: usize,
        work: impl FnOnce(&WriteTransaction) -> Result<(), Fault>,
    ) -> Result<(), Error> {
        let unsynced_bytes = writer.unsynced_bytes + bytes;
        if unsynced_bytes > UNSYNCED_BYTES_MAX {
            self.database().write(Commit::Checkpoint, work)?;
            writer.unsynced_bytes = 0;
        } else {
            self.database().write(Commit::Visible, work)?;
            writer.unsynced_bytes = unsynced_bytes;
        }
        Ok(())
    }

    fn writer(&self) -> MutexGuard<'_, Writer> {
        lock_mutex(&self.inner.writer)
    }

    fn database(&self) -> Arc<Database> {
        Arc::clone(&self.inner.database.read().unwrap_or_else(PoisonError::into_inner))
    }
}

fn create(path: &Path, hook: Option<Arc<dyn FileHook>>) -> Result<Database, Error> {
    let database = Database::create(path, STATE_CACHE_BYTES, hook)?;
    database.write(Commit::Durable, |txn| {
        Tables::open(txn, None)?.begin()?;
        facets::Progress::Complete.write(txn)?;
        checkpoint::create(txn)
    })?;
    Ok(database)
}

fn remove_incoming(path: &Path) -> Result<(), Error> {
    let dir = path.parent().unwrap_or(Path::new("."));
    for name in names(dir)?.iter().filter(|name| name.starts_with(INCOMING)) {
        remove_file(&dir.join(name))?;
    }
    Ok(())
}
