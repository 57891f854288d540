//! The Raft state machine. Applies committed entries to the state, history and output, then notifies
//! proposers and subscribers.

use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::{FutureExt as _, Stream, StreamExt as _};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::{EntryPayload, OptionalSend};
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use stint_codec::{
    AuditRecord, DecodeError, decode_audited, decode_header, encode_audit, kind_of_job,
    level_of_header, wire_level,
};
use stint_core::{Event, Job, JobId, State};
use stint_failpoint::failpoint;
use stint_storage::{Audited, Store};
use tokio::sync::{Notify, watch};

use crate::apply::events::Feed;
use crate::apply::observer::{AppliedEntry, ApplyObserver};
use crate::apply::persist::{HistoryBuffer, changes_history};
use crate::apply::recent::Position;
use crate::blocking::{blocking, in_place};
use crate::error::Error;
use crate::failure::Failure;
use crate::limits::{APPLY_BATCH_BYTES, APPLY_BATCH_MAX, DISK_FULL_RETRY_DELAY};
use crate::raft_types::{
    Answer, Entry, LogId, StoredMembership, Types, log_id_of, stored_membership_of,
};
use crate::snapshot::SnapshotData;

mod checkpoint;

use checkpoint::{Checkpointer, current};

/// The applied state, shared by the applier and all readers.
pub(crate) struct Applied {
    view: RwLock<View>,
    store: Arc<Store>,
    /// Recent events, for subscribers.
    pub(crate) feed: Arc<Feed>,
    /// The index of the last entry whose effects are all visible, updated after each batch. The state itself
    /// may be ahead of it.
    progress: watch::Sender<Option<u64>>,
    /// The history write buffer. The applier holds this lock from changing the state until history and output
    /// are updated, so a checkpoint that takes it and flushes finds all three at the same entry.
    history_buffer: Mutex<HistoryBuffer>,
    /// Held while the checkpoint is replaced by a new one or by a received snapshot.
    checkpointing: Mutex<()>,
    /// Notified when a received snapshot replaces the state, after which output may be missing.
    pub(crate) snapshot_installed: Notify,
    /// Notified when jobs are removed from history, so that their output and space can be reclaimed.
    pub(crate) compacted: Notify,
    /// The total size of the entries applied since startup.
    bytes: AtomicU64,
    /// The part of `bytes` that the last checkpoint covers.
    bytes_checkpointed: AtomicU64,
    pub(crate) failure: Failure,
    observer: Option<Arc<dyn ApplyObserver>>,
}

/// The applied state at one log index.
pub(crate) struct View {
    pub(crate) state: State,
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: StoredMembership,
    /// Finished jobs that have left the state and are not yet written to history.
    pub(crate) leaving: BTreeMap<JobId, Arc<Job>>,
    /// Audit records that are not yet written to disk, oldest first.
    pub(crate) audited: Vec<Audited>,
}

impl View {
    /// Returns the position of the last applied entry.
    fn position(&self) -> Option<Position> {
        self.applied.as_ref().map(|id| Position { index: id.index, at: self.state.now() })
    }
}

impl Applied {
    /// Restores the state from the last checkpoint.
    pub(crate) fn restore(
        store: Arc<Store>,
        failure: Failure,
        observer: Option<Arc<dyn ApplyObserver>>,
    ) -> Result<Self, io::Error> {
        let counting = store.state.count_by(kind_of_job);
        counting.map_err(|error| failure.report("history", &error))?;
        let view = restore_view(&store, &failure)?;
        let progress = watch::Sender::new(view.applied.as_ref().map(|id| id.index));
        let feed = Arc::new(Feed::after(view.position()));
        Ok(Self {
            view: RwLock::new(view),
            store,
            feed,
            progress,
            history_buffer: Mutex::default(),
            checkpointing: Mutex::new(()),
            snapshot_installed: Notify::new(),
            compacted: Notify::new(),
            bytes: AtomicU64::new(0),
            bytes_checkpointed: AtomicU64::new(0),
            failure,
            observer,
        })
    }

    fn notify_observer(&self, entry: &Entry, events: &[Event], state: &State) {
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

    /// Returns the total size of the entries applied since startup.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns the total size of the entries applied since the last checkpoint.
    pub(crate) fn bytes_since_checkpoint(&self) -> u64 {
        let checkpointed = self.bytes_checkpointed.load(Ordering::Relaxed);
        self.bytes().saturating_sub(checkpointed)
    }

    pub(crate) fn history_buffer(&self) -> MutexGuard<'_, HistoryBuffer> {
        self.history_buffer.lock()
    }

    /// Locks the write buffer. Its holder may be waiting for the disk, so contention uses `block_in_place`.
    fn lock_buffer_blocking(&self) -> MutexGuard<'_, HistoryBuffer> {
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

fn restore_view(store: &Store, failure: &Failure) -> Result<View, io::Error> {
    let failed = |error: &stint_storage::Error| failure.report("the checkpoint", error);
    let Some(header) = store.state.checkpoint().map_err(|error| failed(&error))? else {
        return Ok(View {
            state: State::default(),
            applied: None,
            membership: StoredMembership::default(),
            leaving: BTreeMap::new(),
            audited: Vec::new(),
        });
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
        leaving: BTreeMap::new(),
        audited: Vec::new(),
    })
}

struct RestoreError(io::Error);

impl From<stint_storage::Error> for RestoreError {
    fn from(error: stint_storage::Error) -> Self {
        Self(io::Error::other(error))
    }
}

/// The state machine as openraft drives it. This is the only applier.
pub(crate) struct StateMachine(pub(crate) Arc<Applied>);

/// An applied entry whose answer and events have not been published yet.
struct PendingResult {
    position: Position,
    answer: Answer,
    responder: Option<ApplyResponder<Types>>,
    events: Vec<Event>,
}

impl StateMachine {
    fn apply_batch(
        &self,
        batch: Vec<Result<EntryResponder<Types>, io::Error>>,
    ) -> Result<(), io::Error> {
        failpoint!("consensus::apply::begin")?;
        let mut decoded = Vec::with_capacity(batch.len());
        let mut bytes = 0;
        for item in batch {
            let (entry, responder) = item?;
            let command = match &entry.payload {
                EntryPayload::Normal(payload) => {
                    bytes += payload.0.len();
                    let decoded = decode_audited(&payload.0);
                    Some(decoded.map_err(|error| self.decode_failed(&entry, &error))?)
                }
                EntryPayload::Blank | EntryPayload::Membership(_) => None,
            };
            decoded.push((entry, responder, command));
        }
        let mut done = Vec::with_capacity(decoded.len());
        let mut audited = Vec::new();
        let mut history_buffer = self.0.lock_buffer_blocking();
        {
            let mut view = self.0.write();
            for (entry, responder, command) in decoded {
                let mut events = Vec::new();
                let mut answer = None;
                if let Some((at, command, origin)) = command {
                    let index = entry.log_id.index;
                    let audit =
                        origin.map(|origin| AuditRecord::begin(index, at, origin, &command));
                    let state = &mut view.state;
                    // Every command yields a reply or a refusal, so a panic means that the state itself is
                    // corrupt. The replica then stops.
                    let outcome = catch_unwind(AssertUnwindSafe(|| state.apply(at, command)));
                    let outcome =
                        outcome.map_err(|panic| self.apply_panicked(&entry, panic.as_ref()))?;
                    if let Some(mut audit) = audit {
                        audit.refusal = outcome.reply.as_ref().err().cloned();
                        audited.push(Audited { index, body: encode_audit(&audit) });
                    }
                    answer = Some(outcome.reply);
                    events = outcome.events;
                }
                if let EntryPayload::Membership(membership) = &entry.payload {
                    let id = Some(entry.log_id);
                    view.membership = StoredMembership::new(id, membership.clone());
                }
                for event in &events {
                    if let Event::Ended(job) = event {
                        view.leaving.insert(job.id, Arc::clone(job));
                    }
                }
                view.applied = Some(entry.log_id);
                self.0.notify_observer(&entry, &events, &view.state);
                let position = Position { index: entry.log_id.index, at: view.state.now() };
                done.push(PendingResult { position, answer, responder, events });
            }
            history_buffer.count_audited(&audited);
            view.audited.append(&mut audited);
        }
        failpoint!("consensus::apply::applied")?;
        self.persist(&done, &mut history_buffer)?;
        drop(history_buffer);
        failpoint!("consensus::apply::kept")?;
        self.0.bytes.fetch_add(u64::try_from(bytes).unwrap_or(0), Ordering::Relaxed);
        self.publish(done);
        Ok(())
    }

    /// Buffers the effects of a batch, and flushes if they must be visible now or the buffer is full. The
    /// thread blocks only for a flush or for output.
    fn persist(&self, done: &[PendingResult], buffer: &mut HistoryBuffer) -> Result<(), io::Error> {
        let any =
            |matches: fn(&Event) -> bool| done.iter().flat_map(|entry| &entry.events).any(matches);
        let must_flush = any(changes_history);
        let has_lines = any(|event| matches!(event, Event::LinesAppended { .. }));
        let persist_all = |buffer: &mut HistoryBuffer| {
            done.iter().try_for_each(|entry| self.0.persist(&entry.events, buffer))
        };
        if must_flush || has_lines {
            in_place(|| persist_all(buffer))?;
        } else {
            persist_all(buffer)?;
        }
        if must_flush || buffer.is_full() {
            in_place(|| self.0.flush_history(buffer))?;
        }
        Ok(())
    }

    /// Stops the replica on an undecodable committed entry. Skipping it would diverge from the other
    /// replicas.
    fn decode_failed(&self, entry: &Entry, error: &DecodeError) -> io::Error {
        self.0.failure.unreadable(&format!("entry {}", entry.log_id.index), error)
    }

    fn apply_panicked(&self, entry: &Entry, panic: &(dyn std::any::Any + Send)) -> io::Error {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("a panic");
        let reason = format!("entry {}: the state is corrupt: {text}", entry.log_id.index);
        self.0.failure.record(Error::Failed(reason.clone()));
        io::Error::other(reason)
    }

    fn publish(&self, mut done: Vec<PendingResult>) {
        // Publish events before progress, so that a caller that waited for an entry finds its events.
        let events =
            |entry: &mut PendingResult| (entry.position, std::mem::take(&mut entry.events));
        self.0.feed.add(done.iter_mut().map(events));
        if let Some(last) = done.last() {
            self.0.progress.send_replace(Some(last.position.index));
        }
        for PendingResult { answer, responder, .. } in done {
            if let Some(responder) = responder {
                responder.send(answer);
            }
        }
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Checkpointer;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let view = self.0.read();
        Ok((view.applied, view.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some(first) = entries.next().await {
            let mut bytes = size(&first);
            let mut batch = vec![first];
            // Add the entries that are already available, up to the batch limits.
            while batch.len() < APPLY_BATCH_MAX
                && bytes < APPLY_BATCH_BYTES
                && let Some(Some(next)) = entries.next().now_or_never()
            {
                bytes += size(&next);
                batch.push(next);
            }
            self.apply_batch(batch)?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Checkpointer {
        Checkpointer(Arc::clone(&self.0))
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMetaOf<Types>,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        let applied = Arc::clone(&self.0);
        let install = blocking(move || {
            let SnapshotData::Received(received) = snapshot else {
                return Err(io::Error::other("cannot install a local snapshot"));
            };
            failpoint!("consensus::snapshot::install")?;
            let _exclusive = applied.checkpointing.lock();
            let level = level_of_header(&received.checkpoint().header);
            let level = level.map_err(|cause| applied.failure.unreadable("a snapshot", &cause))?;
            let raised = applied.store.level().raise(wire_level(level));
            raised.map_err(|error| applied.fail("the data directory", &error))?;
            let marked = crate::apply::missing_output::set_flag(&applied.store.log);
            marked.map_err(|error| applied.fail("the log", &error))?;
            let mut history_buffer = applied.history_buffer();
            let installed = applied.store.state.install(*received);
            installed.map_err(|error| applied.fail("the snapshot", &error))?;
            // Runtime threads read the view, so it is locked only after the last write to the disk.
            let mut view = applied.write();
            // Drop the old state first to avoid doubling memory use. If the restore fails, the replica stops.
            view.state = State::default();
            *view = restore_view(&applied.store, &applied.failure)?;
            history_buffer.clear();
            let index = view.applied.as_ref().map(|id| id.index);
            applied.feed.reset(view.position());
            if let Some((observer, index)) = applied.observer.as_ref().zip(index) {
                observer.installed(index, &view.state);
            }
            drop(view);
            drop(history_buffer);
            applied
                .bytes_checkpointed
                .store(applied.bytes.load(Ordering::Relaxed), Ordering::Relaxed);
            applied.progress.send_replace(index);
            applied.snapshot_installed.notify_one();
            Ok(())
        });
        install.await.map_err(io::Error::other)?
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<Types, SnapshotData>>, io::Error> {
        let applied = Arc::clone(&self.0);
        blocking(move || current(&applied)).await.map_err(io::Error::other)?
    }
}

/// Returns the size of an entry's payload.
fn size(entry: &Result<EntryResponder<Types>, io::Error>) -> usize {
    match entry {
        Ok((entry, _)) => match &entry.payload {
            EntryPayload::Normal(payload) => payload.0.len(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        },
        Err(_) => 0,
    }
}
