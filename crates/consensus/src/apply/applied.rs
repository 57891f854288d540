//! The applied state, which the applier writes and all other parts of a replica read.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use openraft::EntryPayload;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use stint_codec::{decode_header, facets_of_job, kind_of_audit, kind_of_job};
use stint_core::{Event, Job, JobId, State, StoredJob};
use stint_storage::{Audited, Record, StateStore, Store};
use tokio::sync::{Notify, watch};

use crate::apply::events::Feed;
use crate::apply::observer::{AppliedEntry, ApplyObserver};
use crate::apply::recent::Position;
use crate::apply::replay_work::ReplayWork;
use crate::apply::revisions::PendingRevision;
use crate::apply::run_stats::StatsBuffer;
use crate::blocking::in_place;
use crate::failure::Failure;
use crate::limits::history::SHUFFLED_BUFFER_FACTOR;
use crate::limits::{DISK_FULL_RETRY_DELAY, HISTORY_BUFFER_BYTES_MAX, HISTORY_BUFFER_MAX};
use crate::memory::{Gauge, Memory};
use crate::raft_types::{Entry, LogId, StoredMembership, log_id_of, stored_membership_of};

/// The applied state, shared by the applier and all readers.
pub(crate) struct Applied {
    view: RwLock<View>,
    pub(super) store: Arc<Store>,
    /// Recent events, for subscribers.
    pub(crate) feed: Arc<Feed>,
    /// The index of the last entry whose effects are all visible, updated after each batch. The state itself
    /// may be ahead of it.
    pub(super) progress: watch::Sender<Option<u64>>,
    /// The history write buffer. The applier holds this lock from changing the state until history and output
    /// are updated, so a checkpoint that takes it and flushes finds all three at the same entry.
    history_buffer: Mutex<HistoryBuffer>,
    /// Held while the checkpoint is replaced by a new one or by a received snapshot.
    pub(super) checkpointing: Mutex<()>,
    /// The reason why the last checkpoint was discarded, if it was.
    pub(crate) checkpoint_warning: Mutex<Option<String>>,
    /// The last estimate of `disk_growth.rs`.
    pub(crate) disk_growth_bytes_per_day: AtomicU64,
    pub(super) memory: Gauge,
    /// Notified when a received snapshot replaces the state, after which output may be missing.
    pub(crate) snapshot_installed: Notify,
    /// The number of scans since the start or the last snapshot that have not found all missing output.
    pub(crate) failed_refills: AtomicU32,
    /// Notified when jobs are removed from history, so that their output and space can be reclaimed.
    pub(crate) compacted: Notify,
    pub(super) output_queued: Notify,
    /// The bytes of revisions that may be written before their limits are checked again.
    pub(super) revision_bytes_left: AtomicU64,
    /// The end of the log when this process opened it.
    pub(super) last_index_at_start: Option<u64>,
    /// The newest audit record on disk at that time. The entries up to it were logged before the restart.
    pub(super) last_audited_at_start: Option<u64>,
    /// The total size of the entries applied since startup.
    pub(super) bytes: AtomicU64,
    /// The part of `bytes` that the last checkpoint covers.
    pub(super) bytes_checkpointed: AtomicU64,
    pub(super) work: ReplayWork,
    pub(crate) failure: Failure,
    pub(super) observer: Option<Arc<dyn ApplyObserver>>,
}

/// The applied state at one log index.
#[derive(Default)]
pub(crate) struct View {
    pub(crate) state: State,
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: StoredMembership,
    /// Finished jobs that have left the state and are not yet written to history.
    pub(crate) leaving: BTreeMap<JobId, StoredJob>,
    /// Audit records that are not yet written to disk, oldest first.
    pub(crate) audited: Vec<Audited>,
    pub(crate) stats: StatsBuffer,
    /// Revisions that are written with the next statistics, oldest first.
    pub(crate) revisions: Vec<PendingRevision>,
}

impl View {
    /// Returns a job that is unfinished, or not yet written to history.
    pub(crate) fn job(&self, id: JobId) -> Option<Arc<Job>> {
        let leaving = || Some(self.state.job_from_history(self.leaving.get(&id)?.clone()));
        self.state.job(id).cloned().or_else(leaving)
    }

    /// Returns the position of the last applied entry.
    pub(super) fn position(&self) -> Option<Position> {
        self.applied.as_ref().map(|id| Position { index: id.index, at: self.state.now() })
    }
}

impl Applied {
    /// Restores the state from the last checkpoint.
    pub(crate) fn restore(
        store: Arc<Store>,
        failure: Failure,
        memory: Memory,
        observer: Option<Arc<dyn ApplyObserver>>,
    ) -> Result<Self, io::Error> {
        classify_jobs(&store.state).map_err(|error| failure.report("history", &error))?;
        store.state.classify_audit_by(kind_of_audit);
        super::failed_entry::clear(&store.log)
            .map_err(|error| failure.report("the log", &error))?;
        let view = restore_view(&store, &failure)?;
        let progress = watch::Sender::new(view.applied.as_ref().map(|id| id.index));
        let feed = Arc::new(Feed::after(view.position()));
        Ok(Self {
            view: RwLock::new(view),
            last_index_at_start: store.log.last_index(),
            // A damaged record fails the reads that need it, and must not prevent the start.
            last_audited_at_start: store
                .state
                .audit(None, 1)
                .ok()
                .and_then(|it| Some(it.first()?.index)),
            store,
            feed,
            progress,
            history_buffer: Mutex::default(),
            checkpointing: Mutex::new(()),
            checkpoint_warning: Mutex::default(),
            disk_growth_bytes_per_day: AtomicU64::new(0),
            memory: Gauge::new(memory),
            snapshot_installed: Notify::new(),
            failed_refills: AtomicU32::new(0),
            compacted: Notify::new(),
            output_queued: Notify::new(),
            revision_bytes_left: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            bytes_checkpointed: AtomicU64::new(0),
            work: ReplayWork::default(),
            failure,
            observer,
        })
    }

    pub(super) fn notify_observer(&self, entry: &Entry, events: &[Event], state: &State) {
        let Some(observer) = &self.observer else { return };
        let command = match &entry.payload {
            EntryPayload::Normal(payload) => Some(payload.0.as_ref()),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        };
        let (index, term) = (entry.log_id.index, entry.log_id.leader_id.term);
        observer.applied(AppliedEntry { index, term, command, events, state });
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, View> {
        self.view.read()
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, View> {
        self.view.write()
    }

    /// Subscribes to the index of the last entry whose effects are visible to all readers.
    pub(crate) fn progress(&self) -> watch::Receiver<Option<u64>> {
        self.progress.subscribe()
    }

    /// Returns the index of the view's last entry, if the applier is still storing its effects.
    pub(crate) fn unpublished_index(&self) -> Option<u64> {
        let index = self.read().applied?.index;
        (*self.progress.borrow() < Some(index)).then_some(index)
    }

    /// Returns the total size of the entries applied since startup.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns the total size of the entries applied since the last checkpoint.
    pub(crate) fn bytes_since_checkpoint(&self) -> u64 {
        let checkpointed = self.bytes_checkpointed.load(Ordering::Relaxed);
        self.bytes().saturating_sub(checkpointed)
    }

    /// Returns whether the work since the last checkpoint justifies another. `base` is the threshold of an empty
    /// state, and the checkpoint must save `payoff` times its own work.
    pub(crate) fn is_checkpoint_due(&self, base: u64, payoff: u64) -> bool {
        self.work.pending() >= self.work.threshold(&self.read().state, base, payoff)
    }

    pub(crate) fn history_buffer(&self) -> MutexGuard<'_, HistoryBuffer> {
        self.history_buffer.lock()
    }

    /// Locks the write buffer. Its holder may be waiting for the disk, so contention uses `block_in_place`.
    pub(super) fn lock_buffer_blocking(&self) -> MutexGuard<'_, HistoryBuffer> {
        self.history_buffer.try_lock().unwrap_or_else(|| in_place(|| self.history_buffer()))
    }

    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    pub(crate) fn fail(&self, what: &str, error: &stint_storage::Error) -> io::Error {
        self.failure.report(what, error)
    }

    /// Runs a required storage operation. Retries while the disk is full; any other error is fatal.
    pub(crate) fn retry_while_full<T>(
        &self,
        what: &str,
        mut work: impl FnMut() -> Result<T, stint_storage::Error>,
    ) -> Result<T, io::Error> {
        loop {
            match work() {
                Err(stint_storage::Error::DiskFull { .. }) if !self.failure.is_stopping() => {
                    self.failure.pause(DISK_FULL_RETRY_DELAY);
                }
                done => return done.map_err(|error| self.fail(what, &error)),
            }
        }
    }
}

/// Makes a store count and index the jobs that are written to it.
pub(crate) fn classify_jobs(state: &StateStore) -> Result<(), stint_storage::Error> {
    state.index_by(facets_of_job);
    state.count_by(kind_of_job)
}

pub(crate) fn restore_view(store: &Store, failure: &Failure) -> Result<View, io::Error> {
    let failed = |error: &stint_storage::Error| failure.report("the checkpoint", error);
    let Some(header) = store.state.checkpoint().map_err(|error| failed(&error))? else {
        return Ok(View::default());
    };
    let (mut restored, applied, membership) = decode_header(&header.header)?;
    store
        .state
        .read_checkpoint(|chunk| restored.add(&chunk).map_err(|cause| RestoreError(cause.into())))
        .map_err(|RestoreError(error)| error)?;
    Ok(View {
        state: restored.finish()?,
        applied: applied.as_ref().map(log_id_of),
        membership: stored_membership_of(membership)?,
        ..View::default()
    })
}

struct RestoreError(io::Error);

impl From<stint_storage::Error> for RestoreError {
    fn from(error: stint_storage::Error) -> Self {
        Self(io::Error::other(error))
    }
}

/// The write buffer for history. Readers find the buffered jobs and audit records in the view.
#[derive(Default)]
pub(crate) struct HistoryBuffer {
    pub(super) records: Vec<Record>,
    audited: usize,
    bytes: usize,
    /// The number of records with a lower ID than their predecessor. With random IDs, that is every second one.
    descents: usize,
}

impl HistoryBuffer {
    pub(super) fn push(&mut self, record: Record) {
        self.bytes += record.body.len();
        self.descents += usize::from(self.records.last().is_some_and(|last| last.id > record.id));
        self.records.push(record);
    }

    /// Counts audit records that were added to the view.
    pub(crate) fn count_audited(&mut self, audited: &[Audited]) {
        self.audited += audited.len();
        self.bytes += audited.iter().map(|audited| audited.body.len()).sum::<usize>();
    }

    /// Returns whether the buffer has reached its record or byte limit.
    pub(crate) fn is_full(&self) -> bool {
        let factor = if self.has_shuffled_batch() { SHUFFLED_BUFFER_FACTOR } else { 1 };
        self.records.len() + self.audited >= factor * HISTORY_BUFFER_MAX
            || self.bytes >= factor * HISTORY_BUFFER_BYTES_MAX
    }

    /// Returns whether the records are from one batch in which each job has its own idempotency key.
    fn has_shuffled_batch(&self) -> bool {
        let time = |record: &Record| record.scheduled_at;
        4 * self.descents > self.records.len()
            && self.records.first().map(time) == self.records.last().map(time)
    }

    /// Empties the buffer, after a write or after a snapshot has replaced the state.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }
}
