//! Streams a backup of all cluster data as of one log entry.
//!
//! The state is captured as shared pointers and history as a read transaction, both while the applier is
//! paused. Output is read afterwards in storage order, up to the line counts in the captured records.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use stint_codec::{
    VERSION, decode_job, decode_lines, describe_secrets, encode_chunks, encode_header,
    encode_lines, wire_level,
};
use stint_core::SecretKey;
use stint_failpoint::failpoint;
use stint_proto::log::v1 as pb;
use stint_storage::{BackupEncoder, Batch, CheckpointHeader, LineRange, SnapshotReader, Store};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::apply::applied::Applied;
use crate::error::Error;
use crate::limits::output::BACKUP_SORTED_JOBS_MAX;
use crate::limits::{
    BACKUP_FETCHES_FAILED_MAX, BACKUP_KEEPALIVE_INTERVAL, BACKUP_QUEUE_MAX, BACKUP_SEND_TIMEOUT,
    BACKUP_STEP_BYTES, LINES_BYTES_MAX,
};
use crate::raft_types::{log_id_to_wire, membership_to_wire, stored_membership_to_wire};
use crate::requests::handle::Requests;

/// The block kind of the `BackupAbout` message, which comes first.
pub(crate) const ABOUT: u8 = 1;
/// The block kind of a snapshot frame.
pub(crate) const SNAPSHOT: u8 = 2;
/// The block kind of a `BackupOutput` message.
pub(crate) const OUTPUT: u8 = 3;
/// The block kind of the `BackupSummary` message, which comes last before the end marker.
pub(crate) const SUMMARY: u8 = 4;

/// A backup in progress. Dropping it cancels the backup.
#[derive(Debug)]
pub struct Backup {
    pieces: mpsc::Receiver<Result<Bytes, Error>>,
}

impl Backup {
    /// Returns the next chunk of the backup file, at most 4 MiB, or `None` at the end. An error ends the
    /// stream, and the bytes received before it are not a valid backup.
    pub async fn next(&mut self) -> Option<Result<Bytes, Error>> {
        self.pieces.recv().await
    }
}

/// The reason why a backup ended early.
enum Abort {
    Disconnected,
    Failed(Error),
}

impl<E: Into<Error>> From<E> for Abort {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

impl Requests {
    /// Starts a backup of everything that this replica has applied.
    pub(crate) fn backup(self: &Arc<Self>) -> Backup {
        let (sender, pieces) = mpsc::channel(BACKUP_QUEUE_MAX);
        let (requests, runtime) = (Arc::clone(self), Handle::current());
        tokio::task::spawn_blocking(move || {
            let writer = Writer { requests, runtime: runtime.clone(), to: sender.clone() };
            match writer.write() {
                Ok(()) => tracing::info!("backup completed"),
                Err(Abort::Disconnected) => tracing::warn!("backup aborted by the client"),
                Err(Abort::Failed(error)) => {
                    tracing::error!(%error, "backup failed");
                    // The client may have disconnected too.
                    let last = sender.send_timeout(Err(error), BACKUP_SEND_TIMEOUT);
                    drop(runtime.block_on(last));
                }
            }
        });
        Backup { pieces }
    }
}

/// A consistent view of the cluster's data at one entry.
struct BackupPoint {
    about: pb::BackupAbout,
    /// The output ranges of the unfinished jobs.
    live: Vec<LineRange>,
    reader: SnapshotReader,
}

impl BackupPoint {
    fn of(applied: &Applied, requests: &Requests) -> Result<Self, Error> {
        let buffer = applied.flushed()?;
        // A failed applier may have left the state half changed.
        applied.failure.current_error().map_or(Ok(()), Err)?;
        applied.try_flush_stats(&buffer)?;
        let view = applied.read();
        let (parts, index) = (view.state.parts(), view.applied.as_ref().map_or(0, |id| id.index));
        let last = view.applied.as_ref().map(log_id_to_wire);
        let membership = membership_to_wire(view.membership.membership());
        let header = encode_header(&parts, last, stored_membership_to_wire(&view.membership));
        let dir = applied.store().dir();
        let cluster = Store::identity_of(dir)?.map(|identity| identity.cluster);
        let mut about = pb::BackupAbout {
            cluster: cluster.unwrap_or_default().to_vec(),
            replica: requests.node.id.get(),
            version: VERSION.to_owned(),
            level: wire_level(parts.level),
            at_ms: parts.now.as_ms(),
            applied: last,
            membership: Some(membership),
            jobs_live: u64::try_from(parts.jobs.len()).unwrap_or(u64::MAX),
            authority: encrypted_authority(requests, view.state.secret_key())?,
            ..pb::BackupAbout::default()
        };
        describe_secrets(&mut about, &parts);
        let live = parts.jobs.iter().filter(|job| job.extra().line_count > 0);
        let live = live.map(|job| LineRange {
            period: job.output_day(),
            job: job.id.to_bytes(),
            lines: 0..job.extra().line_count,
        });
        let live = live.collect();
        let header = CheckpointHeader { index, header };
        let reader = applied.store().state.snapshot_with(header, encode_chunks(parts))?;
        Ok(Self { about, live, reader })
    }
}

/// Returns the value of `BackupAbout.authority`. Its peer authority is new, so that a backup and its key do not
/// give access to the peer ports of this cluster.
fn encrypted_authority(
    requests: &Requests,
    record: Option<&SecretKey>,
) -> Result<Option<Vec<u8>>, Error> {
    let Some(managed) = requests.node.peers.managed() else { return Ok(None) };
    let recoverable = record.filter(|record| record.wrapped.is_some());
    let Some(key) = recoverable.and_then(|record| requests.node.secret_keys.get(record.id)) else {
        return Ok(Some(Vec::new()));
    };
    let keyring = managed.keyring().for_restored_cluster();
    let keyring = keyring.map_err(|error| Error::Unavailable(error.to_string()))?;
    Ok(Some(key.encrypt_keyring(&keyring)?.0))
}

/// Produces the backup blocks, with backpressure from the client.
struct Writer {
    requests: Arc<Requests>,
    runtime: Handle,
    to: mpsc::Sender<Result<Bytes, Error>>,
}

impl Writer {
    fn write(&self) -> Result<(), Abort> {
        let BackupPoint { about, live, mut reader } =
            BackupPoint::of(&self.requests.node.applied, &self.requests)?;
        failpoint!("consensus::backup::begin").map_err(stint_storage::Error::from)?;
        let (mut encoder, head) = BackupEncoder::new();
        self.send(head)?;
        self.send(encoder.block(ABOUT, &about.encode_to_vec())?)?;
        while let Some(frame) = reader.next_frame()? {
            self.send(encoder.block(SNAPSHOT, &frame)?)?;
        }
        let mut output = Output::new();
        let mut ranges = live;
        let mut after = None;
        loop {
            let records = reader.records(after)?;
            let Some(last) = records.last() else { break };
            after = Some(last.id);
            output.summary.jobs_over += u64::try_from(records.len()).unwrap_or(u64::MAX);
            for record in &records {
                let Some(period) = record.output else { continue };
                let job = decode_job(&record.body);
                let job = job.map_err(Error::failed)?;
                ranges.push(LineRange { period, job: record.id, lines: 0..job.extra().line_count });
            }
            if ranges.len() >= BACKUP_SORTED_JOBS_MAX {
                self.ranges(std::mem::take(&mut ranges), &mut output, &mut encoder)?;
            }
            self.flush_if_due(&mut output, &mut encoder)?;
        }
        self.ranges(ranges, &mut output, &mut encoder)?;
        if !output.batches.is_empty() {
            self.flush(&mut output, &mut encoder)?;
        }
        self.send(encoder.block(SUMMARY, &output.summary.encode_to_vec())?)?;
        self.send(encoder.end())
    }

    /// Writes the output of many jobs.
    fn ranges(
        &self,
        ranges: Vec<LineRange>,
        output: &mut Output,
        encoder: &mut BackupEncoder,
    ) -> Result<(), Abort> {
        let local = &self.requests.node.applied.store().output;
        let unread = local.read_many(ranges, |period, job, batch| {
            output.add(period, job, batch);
            self.flush_if_due(output, encoder)
        })?;
        unread.iter().try_for_each(|range| self.lines(range, output, encoder))
    }

    /// Writes lines of one job, which may have gaps or be on a peer.
    fn lines(
        &self,
        of: &LineRange,
        output: &mut Output,
        encoder: &mut BackupEncoder,
    ) -> Result<(), Abort> {
        let mut next = of.lines.start;
        while next < of.lines.end {
            let Some(batches) = self.batches(of, next, output)? else {
                output.summary.lines_missing += of.lines.end - next;
                return self.flush_if_due(output, encoder);
            };
            if batches.is_empty() {
                let store = self.requests.node.applied.store();
                let after_gap = store.output.next_line(of.period, &of.job, next)?;
                let after_gap =
                    after_gap.filter(|after_gap| *after_gap > next).unwrap_or(of.lines.end);
                let after_gap = after_gap.min(of.lines.end);
                output.summary.lines_missing += after_gap - next;
                next = after_gap;
                self.flush_if_due(output, encoder)?;
            }
            for batch in batches {
                let Some(batch) = cut(batch, of.lines.end)? else { return Ok(()) };
                next = batch.first_line + u64::from(batch.line_count);
                output.add(of.period, of.job, batch);
                self.flush_if_due(output, encoder)?;
            }
        }
        Ok(())
    }

    /// Reads output batches from line `next`, and fetches them from a peer if they are missing locally. Returns
    /// `None` if the job was deleted since the backup started, so that a lagging peer does not restore its output.
    fn batches(
        &self,
        of: &LineRange,
        next: u64,
        output: &mut Output,
    ) -> Result<Option<Vec<Batch>>, Abort> {
        if self.requests.node.failure.is_stopping() {
            return Err(Error::ShuttingDown.into());
        }
        let local = &self.requests.node.applied.store().output;
        let batches = local.read(of.period, &of.job, next, LINES_BYTES_MAX)?;
        if !batches.is_empty() || output.fetches_failed >= BACKUP_FETCHES_FAILED_MAX {
            return Ok(Some(batches));
        }
        if !self.is_known(of)? {
            return Ok(None);
        }
        self.runtime.block_on(self.requests.fetch_output(of.period, of.job, next));
        let batches = local.read(of.period, &of.job, next, LINES_BYTES_MAX)?;
        output.fetches_failed += usize::from(batches.is_empty());
        Ok(Some(batches))
    }

    fn is_known(&self, of: &LineRange) -> Result<bool, Error> {
        let applied = &self.requests.node.applied;
        let id = stint_core::JobId::from_bytes(of.job);
        let is_live = {
            let view = applied.read();
            view.state.job(id).is_some() || view.leaving.contains_key(&id)
        };
        let listed = applied.store().state.are_listed(&[of.job])?;
        Ok(is_live || listed.first().copied().unwrap_or_default())
    }

    /// Sends a block if it is full, or if the client has waited for a while. The block may then be empty: jobs without
    /// output, deleted jobs and slow peers all take time and add nothing.
    fn flush_if_due(&self, output: &mut Output, encoder: &mut BackupEncoder) -> Result<(), Abort> {
        let is_due = output.bytes >= BACKUP_STEP_BYTES
            || output.flushed_at.elapsed() >= BACKUP_KEEPALIVE_INTERVAL;
        if is_due { self.flush(output, encoder) } else { Ok(()) }
    }

    fn flush(&self, output: &mut Output, encoder: &mut BackupEncoder) -> Result<(), Abort> {
        let batches = std::mem::take(&mut output.batches);
        output.bytes = 0;
        self.send(encoder.block(OUTPUT, &pb::BackupOutput { batches }.encode_to_vec())?)?;
        output.flushed_at = Instant::now();
        Ok(())
    }

    fn send(&self, bytes: Vec<u8>) -> Result<(), Abort> {
        failpoint!("consensus::backup::send").map_err(stint_storage::Error::from)?;
        let sent = async {
            tokio::select! {
                sent = self.to.send_timeout(Ok(bytes.into()), BACKUP_SEND_TIMEOUT) => {
                    sent.map_err(|_| Abort::Disconnected)
                }
                () = self.requests.node.failure.stopped() => Err(Error::ShuttingDown.into()),
            }
        };
        self.runtime.block_on(sent)
    }
}

/// The output buffered for the next block, and the totals so far.
struct Output {
    batches: Vec<pb::BackupLines>,
    bytes: usize,
    summary: pb::BackupSummary,
    fetches_failed: usize,
    flushed_at: Instant,
}

impl Output {
    fn new() -> Self {
        Self {
            batches: Vec::new(),
            bytes: 0,
            summary: pb::BackupSummary::default(),
            fetches_failed: 0,
            flushed_at: Instant::now(),
        }
    }

    fn add(&mut self, period: u32, job: [u8; 16], batch: Batch) {
        self.summary.lines += u64::from(batch.line_count);
        let lines = pb::BackupLines {
            period,
            job: job.to_vec(),
            first: batch.first_line,
            count: batch.line_count,
            batch: batch.bytes,
        };
        // The key of a batch with one short line is many times as large as the line.
        self.bytes += prost::encoding::message::encoded_len(1, &lines);
        self.batches.push(lines);
    }
}

/// Drops the lines from `end` on, which were written after the backup started. Returns `None` if none remain.
fn cut(batch: Batch, end: u64) -> Result<Option<Batch>, Error> {
    let Some(left) = end.checked_sub(batch.first_line).filter(|left| *left > 0) else {
        return Ok(None);
    };
    let Some(left) = u32::try_from(left).ok().filter(|left| *left < batch.line_count) else {
        return Ok(Some(batch));
    };
    let mut lines = decode_lines(&batch.bytes).map_err(Error::failed)?;
    lines.truncate(usize::try_from(left).unwrap_or(usize::MAX));
    Ok(Some(Batch { line_count: left, bytes: encode_lines(&lines), ..batch }))
}

#[cfg(test)]
mod tests {
    use stint_core::{Line, Stream};

    use super::*;

    #[test]
    fn a_block_of_empty_lines_fits_its_limit() {
        let bytes = encode_lines(&[Line { stream: Stream::Out, text: String::new() }]);
        let mut output = Output::new();
        while output.bytes < BACKUP_STEP_BYTES {
            output.add(
                20_000,
                [1; 16],
                Batch { first_line: 500, line_count: 1, bytes: bytes.clone() },
            );
        }
        let block = pb::BackupOutput { batches: output.batches }.encode_to_vec();
        assert!(BackupEncoder::new().0.block(OUTPUT, &block).is_ok(), "{} bytes", block.len());
    }
}
