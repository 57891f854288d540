//! Persists the effects of applied entries: history records and output lines.
//!
//! Finished jobs are written in batches, because one transaction costs as much as dozens of records. Until a
//! batch is written, readers find its jobs in memory. After a crash they are recovered by replaying the log,
//! like any other unsynced write.

use std::io;

use parking_lot::MutexGuard;
use stint_codec::{decode_job, encode_job, shorten};
use stint_core::{ActionId, ActionName, Event, Job, JobExtra, JobId, JobSpec, Status, Timestamp};
use stint_storage::{ACTION_BYTES_MAX, RECORD_BYTES_MAX, Record};

use crate::apply::applied::{Applied, HistoryBuffer};

/// Returns whether an event modifies existing history or deletes output. Such an event must be written
/// immediately, or readers would see stale data. Other finished jobs only add records.
pub(crate) fn changes_history(event: &Event) -> bool {
    if let Event::Ended(job) = event {
        return job.status == Status::Deleted;
    }
    matches!(
        event,
        Event::Deleted(_)
            | Event::Retried { .. }
            | Event::Superseded { .. }
            | Event::Dismissed(_)
            | Event::Compacted(_)
            | Event::Redated { .. }
    )
}

impl Applied {
    /// Buffers or writes the effects of `events`. Readers find buffered jobs in `View::leaving`. Returns the actions of
    /// the jobs that were deleted from history.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other events do not affect storage")]
    pub(crate) fn persist(
        &self,
        events: &[Event],
        at: Timestamp,
        buffer: &mut HistoryBuffer,
    ) -> Result<Vec<ActionName>, io::Error> {
        let mut deleted = Vec::new();
        for event in events {
            match event {
                Event::Ended(job) => {
                    if job.status == Status::Deleted {
                        self.delete_output(job)?;
                    }
                    let stored = self.read().leaving.get(&job.id).cloned();
                    buffer.push(record(stored.as_deref().unwrap_or(job)));
                }
                Event::Deleted(id) => deleted.extend(self.delete_from_history(*id, buffer)?),
                Event::Retried { job, by } | Event::Superseded { job, by } => {
                    self.amend(*job, buffer, |extra| extra.retried_by = Some(*by))?;
                }
                Event::Dismissed(id) => {
                    self.amend(*id, buffer, |extra| extra.is_dismissed = true)?;
                }
                Event::Compacted(ids) => self.compact(ids, buffer)?,
                Event::Redated { jobs, to } => self.redate(jobs, *to, buffer)?,
                Event::LinesAppended { job, first, lines } => {
                    self.queue_output(job, *first, lines, at)?;
                }
                _ => {}
            }
        }
        Ok(deleted)
    }

    fn delete_output(&self, job: &Job) -> Result<(), io::Error> {
        // In a replay, the job may be a tombstone although a crash has undone the deletion of its output.
        if job.extra().line_count == 0 && !self.is_replaying() {
            return Ok(());
        }
        self.queue_deletion(Some(job.output_day()), &job.id.to_bytes())
    }

    /// Removes history records and their output.
    fn compact(&self, ids: &[JobId], buffer: &mut HistoryBuffer) -> Result<(), io::Error> {
        self.put(buffer)?;
        let today = self.read().state.cleanup_time().day();
        let ids: Vec<_> = ids.iter().map(|id| id.to_bytes()).collect();
        let history = self.store().state.view().map_err(|error| self.fail("history", &error))?;
        for id in &ids {
            let record = history.record(id).map_err(|error| self.fail("history", &error))?;
            match record.and_then(|record| record.output) {
                // A job that reuses this ID gets a later period, so the database of this one can wait for a sweep.
                Some(period) if period < today => self.queue_deletion(None, id)?,
                Some(period) => self.queue_deletion(Some(period), id)?,
                // A crash may have kept the removal of the record, and undone that of its output.
                None if self.is_replaying() => self.queue_deletion(Some(today), id)?,
                None => {}
            }
        }
        drop(history);
        self.retry_while_full("history", || self.store().state.remove_records(&ids))?;
        self.compacted.notify_one();
        Ok(())
    }

    /// Reads a finished job from history, first flushing the buffer if it contains the job.
    fn read_from_history(
        &self,
        id: JobId,
        buffer: &mut HistoryBuffer,
    ) -> Result<Option<Job>, io::Error> {
        if buffer.records.iter().any(|record| record.id == id.to_bytes()) {
            self.put(buffer)?;
        }
        let found = self.store().state.get(&id.to_bytes());
        let found = found.map_err(|error| self.fail("history", &error))?;
        Ok(found.and_then(|body| decode(id, &body)))
    }

    /// Changes the record of a finished job. A job that was deleted in the meantime stays deleted.
    fn amend(
        &self,
        id: JobId,
        buffer: &mut HistoryBuffer,
        change: impl FnOnce(&mut JobExtra),
    ) -> Result<(), io::Error> {
        let Some(mut job) = self.read_from_history(id, buffer)? else { return Ok(()) };
        change(job.extra_mut());
        buffer.push(record(&job));
        Ok(())
    }

    /// Corrects the times of the jobs that finished after `to`.
    fn redate(
        &self,
        ids: &[JobId],
        to: Timestamp,
        buffer: &mut HistoryBuffer,
    ) -> Result<(), io::Error> {
        for id in ids {
            let Some(mut job) = self.read_from_history(*id, buffer)? else { continue };
            if job.redate(to) {
                buffer.push(record(&job));
            }
            if buffer.is_full() {
                self.put(buffer)?;
            }
        }
        Ok(())
    }

    /// Replaces a finished job with its tombstone, and returns its action.
    fn delete_from_history(
        &self,
        id: JobId,
        buffer: &mut HistoryBuffer,
    ) -> Result<Option<ActionName>, io::Error> {
        let Some(mut job) = self.read_from_history(id, buffer)? else { return Ok(None) };
        self.delete_output(&job)?;
        job.status = Status::Deleted;
        buffer.push(record(&job));
        Ok(Some(self.read().state.name_of_action(ActionId::from_key(job.spec.action))))
    }

    /// Flushes the buffer, so that history and state are at the same entry. Waits while the disk is full.
    pub(crate) fn flush_history(&self, buffer: &mut HistoryBuffer) -> Result<(), io::Error> {
        self.retry_while_full("history", || self.try_flush_history(buffer))
    }

    /// Flushes the buffer for a caller that reads only history, and fails if the disk is full. No entry is
    /// applied while the returned guard is held.
    pub(crate) fn flushed(&self) -> Result<MutexGuard<'_, HistoryBuffer>, stint_storage::Error> {
        let mut history_buffer = self.history_buffer();
        self.try_flush_history(&mut history_buffer)?;
        Ok(history_buffer)
    }

    fn try_flush_history(&self, buffer: &mut HistoryBuffer) -> Result<(), stint_storage::Error> {
        self.try_put(buffer)?;
        let mut view = self.write();
        view.leaving.clear();
        view.audited.clear();
        Ok(())
    }

    fn put(&self, buffer: &mut HistoryBuffer) -> Result<(), io::Error> {
        self.retry_while_full("history", || self.try_put(buffer))
    }

    /// Writes the buffered records. Only the holder of the buffer's lock modifies the view.
    fn try_put(&self, buffer: &mut HistoryBuffer) -> Result<(), stint_storage::Error> {
        let view = self.read();
        if !buffer.records.is_empty() || !view.audited.is_empty() {
            self.store().state.order_by_time();
            self.store().state.put_batch(&buffer.records, &view.audited)?;
            buffer.clear();
        }
        Ok(())
    }
}

/// Decodes a history record. An invalid one counts as absent, because history must not stop a replica.
fn decode(id: JobId, body: &[u8]) -> Option<Job> {
    let warn = |error: &_| tracing::warn!(job = %id, %error, "ignoring an invalid history record");
    decode_job(body).inspect_err(warn).ok()
}

/// Encodes the outcome of a job whose record of `bytes` is too large, with a note in place of its parameters.
fn truncated(job: &Job, bytes: usize) -> Vec<u8> {
    tracing::warn!(job = %job.id, bytes, "truncating a history record that is too large");
    let note = format!(
        "the record had {bytes} bytes, so its parameters, result, steps and earlier attempts were dropped"
    );
    let mut job = job.clone();
    let parameters = Some([("stint_truncated".to_owned(), note)].into());
    job.spec = JobSpec { parameters, ..JobSpec::of(job.spec.action.clone()) };
    job.from_config = std::iter::empty().collect();
    (job.extra_mut().result, job.extra_mut().flow) = (None, None);
    job.extra_mut().attempts = job.extra().attempts.last().cloned().into_iter().collect();
    encode_job(&job)
}

/// Converts a job to a history record. A deleted job becomes a tombstone.
pub(crate) fn record(job: &Job) -> Record {
    let is_deleted = job.status == Status::Deleted;
    let body = if is_deleted {
        let mut tombstone = job.clone();
        tombstone.spec.parameters = None;
        tombstone.extra_mut().line_count = 0;
        tombstone.extra_mut().result = None;
        tombstone.extra_mut().last_error = None;
        encode_job(&tombstone)
    } else {
        encode_job(job)
    };
    let body = if body.len() > RECORD_BYTES_MAX { truncated(job, body.len()) } else { body };
    let mut action = job.spec.action.to_string();
    shorten(&mut action, ACTION_BYTES_MAX);
    Record {
        id: job.id.to_bytes(),
        scheduled_at: job.scheduled_at.as_ms(),
        action,
        worker: job.extra().worker.map(stint_core::WorkerId::get),
        ended_at: job.last_updated.as_ms(),
        output: (!is_deleted && job.extra().line_count > 0).then(|| job.output_day()),
        listed: !is_deleted,
        body,
    }
}
