//! The Raft state machine. Applies committed entries to the state, history and output, then notifies
//! proposers and subscribers.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::{FutureExt as _, Stream, StreamExt as _};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::{EntryPayload, OptionalSend};
use stint_codec::{AuditRecord, Origin, decode_audited, encode_audit, shorten_answer, wire_level};
use stint_core::{ActionName, Command, Event, State, TeamName, Timestamp};
use stint_failpoint::failpoint;
use stint_storage::Audited;

use crate::apply::applied::{Applied, HistoryBuffer, View, restore_view};
use crate::apply::audit_lines::{is_logged, log_audit};
use crate::apply::caller_team::team_of_origin;
use crate::apply::persist::changes_history;
use crate::apply::recent::{Position, TeamPart};
use crate::apply::revisions::PendingRevision;
use crate::apply::state_machine::checkpoint::{Checkpointer, current};
use crate::apply::state_machine::fatal::{decode_failed, guarded};
use crate::blocking::{blocking, in_place};
use crate::limits::history::REVISIONS_BUFFER_MAX;
use crate::limits::{APPLY_BATCH_BYTES, APPLY_BATCH_MAX, APPLY_BATCH_TYPICAL};
use crate::raft_types::{Answer, Entry, LogId, StoredMembership, Types};
use crate::snapshot::SnapshotData;

mod checkpoint;
mod fatal;
#[cfg(test)]
mod tests;

/// The state machine as openraft drives it. This is the only applier.
pub(crate) struct StateMachine(pub(crate) Arc<Applied>);

/// An applied entry whose answer and events have not been published yet.
struct PendingResult {
    entry: Entry,
    position: Position,
    answer: Answer,
    responder: Option<ApplyResponder<Types>>,
    events: Vec<Event>,
    /// The actions of the jobs that it deleted from history.
    deleted: Vec<ActionName>,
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
                    Some(decoded.map_err(|error| decode_failed(&self.0, &entry, &error))?)
                }
                EntryPayload::Blank | EntryPayload::Membership(_) => None,
            };
            decoded.push((entry, responder, command));
        }
        let mut done = Vec::with_capacity(decoded.len());
        let mut audited = Vec::with_capacity(decoded.len());
        let mut to_log = Vec::new();
        let mut history_buffer = self.0.lock_buffer_blocking();
        {
            let mut view = self.0.write();
            for (entry, responder, command) in decoded {
                let apply =
                    || self.apply_entry(&mut view, &entry, command, &mut audited, &mut to_log);
                let (answer, events) = guarded(&self.0, &entry, apply)?;
                let position = Position { index: entry.log_id.index, at: view.state.now() };
                done.push(PendingResult {
                    entry,
                    position,
                    answer,
                    responder,
                    events,
                    deleted: Vec::new(),
                });
            }
            history_buffer.count_audited(&audited);
            view.audited.append(&mut audited);
        }
        to_log
            .iter()
            .filter(|it| Some(it.index) > self.0.last_audited_at_start)
            .for_each(log_audit);
        self.0.work.add(done.iter().map(|entry| &entry.events[..]), bytes);
        failpoint!("consensus::apply::applied")?;
        self.persist(&mut done, &mut history_buffer)?;
        drop(history_buffer);
        failpoint!("consensus::apply::kept")?;
        self.0.bytes.fetch_add(u64::try_from(bytes).unwrap_or(0), Ordering::Relaxed);
        self.publish(done);
        Ok(())
    }

    /// Applies one entry to the view, and adds its audit record to `audited`. A record that is also a log line goes
    /// to `to_log`, because the view is locked.
    fn apply_entry(
        &self,
        view: &mut View,
        entry: &Entry,
        command: Option<(Timestamp, Command, Option<Origin>)>,
        audited: &mut Vec<Audited>,
        to_log: &mut Vec<AuditRecord>,
    ) -> (Answer, Vec<Event>) {
        let (index, mut answer, mut events) = (entry.log_id.index, None, Vec::new());
        if let Some((at, command, origin)) = command {
            let team = origin.as_ref().and_then(|it| team_of_origin(&view.state, it)).cloned();
            let revisions = PendingRevision::of(&view.state, at, &command, origin.as_ref());
            // Several replicas may propose a first token, and only one is created.
            let is_late = matches!(command, Command::Close { .. }) && view.state.is_closed();
            let origin = origin.filter(|_| !is_late);
            let audit = origin.map(|origin| AuditRecord::begin(index, at, origin, &command));
            let mut outcome = match &self.0.observer {
                Some(observer) => view.state.apply_within(at, command, observer.budget()),
                None => view.state.apply(at, command),
            };
            if outcome.reply.is_ok() {
                view.revisions.extend(revisions.into_iter().map(|it| it.with_team(&view.state)));
            }
            shorten_answer(&mut outcome.reply);
            if let Some(mut audit) = audit {
                audit.refusal = outcome.reply.as_ref().err().cloned();
                audited.push(Audited::new(index, team.as_deref(), encode_audit(&audit)));
                if is_logged(&audit) {
                    to_log.push(audit);
                }
            }
            (answer, events) = (Some(outcome.reply), outcome.events);
        }
        if let EntryPayload::Membership(membership) = &entry.payload {
            view.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
        }
        buffer_ended_jobs(view, index, &events);
        view.applied = Some(entry.log_id);
        self.0.notify_observer(entry, &events, &view.state);
        (answer, events)
    }

    /// Buffers the effects of a batch, and flushes if they must be visible now or the buffer is full. The
    /// thread blocks only for a flush or for a full output queue.
    fn persist(
        &self,
        done: &mut [PendingResult],
        buffer: &mut HistoryBuffer,
    ) -> Result<(), io::Error> {
        let must_flush = done.iter().flat_map(|entry| &entry.events).any(changes_history);
        let mut persist_all = |buffer: &mut HistoryBuffer| {
            done.iter_mut().try_for_each(
                |PendingResult { entry, position, events, deleted, .. }| {
                    *deleted =
                        guarded(&self.0, entry, || self.0.persist(events, position.at, buffer))??;
                    Ok::<_, io::Error>(())
                },
            )
        };
        if must_flush {
            in_place(|| persist_all(buffer))?;
        } else {
            persist_all(buffer)?;
        }
        if must_flush || buffer.is_full() {
            in_place(|| self.0.flush_history(buffer))?;
        }
        let is_full =
            |view: &View| view.stats.is_full() || view.revisions.len() >= REVISIONS_BUFFER_MAX;
        if is_full(&self.0.read()) {
            in_place(|| self.0.retry_while_full("statistics", || self.0.try_flush_stats(buffer)))?;
        }
        Ok(())
    }

    fn publish(&self, mut done: Vec<PendingResult>) {
        let of_teams = teams_of(&self.0.read().state, &done);
        // Publish events before progress, so that a caller that waited for an entry finds its events.
        let events =
            |entry: &mut PendingResult| (entry.position, std::mem::take(&mut entry.events));
        self.0.feed.add(done.iter_mut().map(events), of_teams);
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

#[expect(clippy::unused_async_trait_impl, reason = "all methods of the trait have one form")]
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
            let mut batch = Vec::with_capacity(APPLY_BATCH_TYPICAL);
            batch.push(first);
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
            let level = crate::snapshot::level_of(&received);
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
            applied.work.record_checkpoint(applied.work.total(), 0);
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

/// Makes the jobs that ended in an entry visible to readers until they are written to disk.
fn buffer_ended_jobs(view: &mut View, index: u64, events: &[Event]) {
    for event in events {
        if let Event::Ended(job) = event {
            view.leaving.insert(job.id, view.state.job_for_history(Arc::clone(job)));
            view.stats.add(index, &view.state, job);
        }
    }
}

/// Returns the part of each entry that each team may see.
fn teams_of(state: &State, done: &[PendingResult]) -> Vec<(TeamName, TeamPart)> {
    let entries = done.iter().take_while(|_| state.has_teams());
    entries.flat_map(|it| TeamPart::split(state, it.position, &it.events, &it.deleted)).collect()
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
