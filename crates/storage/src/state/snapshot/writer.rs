//! Receives a snapshot: verifies each frame, and writes the data to a new state file next to the current one.

use std::path::Path;

use stint_failpoint::failpoint;

use crate::database::{Commit, Database};
use crate::directory::{check_free_space, remove_file};
use crate::limits::RECEIVE_STEP_BYTES;
use crate::state::{FacetsOf, IdFilter, Kind, Slot, Tables, copy_audit, put_stats};
use crate::{Audited, CheckpointHeader, Error, Record, StatsRow};

use super::decoder::{SnapshotDecoder, SnapshotItem, bad};

/// A snapshot that is being received. Dropping it removes the partial file.
///
/// After an error it is unusable, and the transfer must start again.
pub struct SnapshotWriter {
    incoming: Incoming,
    /// The classifier for counting records.
    kind: Option<Kind>,
    facets_of: Option<FacetsOf>,
    id_filter: IdFilter,
    decoder: SnapshotDecoder,
    /// The number of chunks that are written.
    chunks: u32,
    records: Vec<Record>,
    audited: Vec<Audited>,
    stats: Vec<StatsRow>,
    unflushed_bytes: usize,
    is_broken: bool,
}

/// A complete snapshot, verified and synced next to the current state. Dropping it removes the file, and
/// [`StateStore::install`](crate::StateStore::install) activates it.
pub struct Received {
    incoming: Incoming,
    header: CheckpointHeader,
}

/// A temporary state file, which is removed on drop unless it has replaced the current one.
pub(crate) struct Incoming {
    database: Option<Database>,
}

impl Incoming {
    pub(crate) fn new(database: Database) -> Self {
        Self { database: Some(database) }
    }

    /// Renames the file with `rename`, and returns the open database.
    pub(crate) fn take(
        mut self,
        rename: impl FnOnce(&Path) -> Result<(), Error>,
    ) -> Result<Database, Error> {
        rename(self.database().path())?;
        Ok(self.database.take().expect("the database was just used"))
    }

    pub(crate) fn database(&self) -> &Database {
        self.database.as_ref().expect("only `take` removes it, which consumes self")
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        if let Some(database) = self.database.take()
            && let Err(error) = remove_file(database.path())
        {
            tracing::warn!(%error, "cannot remove a temporary state file; the next start will retry");
        }
    }
}

impl Received {
    /// Returns the header of the received checkpoint.
    pub fn checkpoint(&self) -> &CheckpointHeader {
        &self.header
    }

    pub(crate) fn into_incoming(self) -> Incoming {
        self.incoming
    }
}

impl SnapshotWriter {
    pub(crate) fn new(database: Database, kind: Option<Kind>, facets_of: Option<FacetsOf>) -> Self {
        Self {
            incoming: Incoming::new(database),
            kind,
            facets_of,
            id_filter: IdFilter::default(),
            decoder: SnapshotDecoder::default(),
            chunks: 0,
            records: Vec::new(),
            audited: Vec::new(),
            stats: Vec::new(),
            unflushed_bytes: 0,
            is_broken: false,
        }
    }

    /// Verifies and stores the next frame.
    ///
    /// # Errors
    /// [`Error::BadSnapshot`] if the frame is corrupt, out of sequence or has unexpected content.
    pub fn write_frame(&mut self, frame: &[u8]) -> Result<(), Error> {
        if self.is_broken {
            return Err(bad("an earlier frame was refused"));
        }
        failpoint!("storage::snapshot::write")?;
        let result = self.take_frame(frame);
        self.is_broken = result.is_err();
        result
    }

    /// Returns the checkpoint header, once it has been received.
    pub fn checkpoint(&self) -> Option<&CheckpointHeader> {
        self.decoder.checkpoint()
    }

    /// Returns the number of frames received, which is also the number of the next frame.
    pub fn frames(&self) -> u32 {
        self.decoder.frames
    }

    /// Returns whether the final frame has been received.
    pub fn is_ended(&self) -> bool {
        self.decoder.is_ended
    }

    /// Checks that the snapshot is complete, and syncs it.
    ///
    /// # Errors
    /// [`Error::BadSnapshot`] if the stream is truncated.
    pub fn finish(self) -> Result<Received, Error> {
        self.finish_as(Ok)
    }

    /// Like [`Self::finish`], but replaces the received checkpoint header.
    pub fn finish_as(
        mut self,
        map_header: impl FnOnce(CheckpointHeader) -> Result<CheckpointHeader, Error>,
    ) -> Result<Received, Error> {
        if self.is_broken {
            return Err(bad("an earlier frame was refused"));
        }
        self.flush()?;
        let header = map_header(std::mem::take(&mut self.decoder).finish()?)?;
        failpoint!("storage::snapshot::finish")?;
        self.incoming.database().write(Commit::Checkpoint, |txn| {
            Slot::FIRST.finish(txn, self.chunks, header.index, &header.header)
        })?;
        Ok(Received { incoming: self.incoming, header })
    }

    fn take_frame(&mut self, frame: &[u8]) -> Result<(), Error> {
        for item in self.decoder.decode(frame)? {
            match item {
                SnapshotItem::Chunk(chunk) => self.take_chunk(&chunk)?,
                SnapshotItem::Record(record) => self.records.push(record),
                SnapshotItem::Audited(audited) => self.audited.push(audited),
                SnapshotItem::Stats(row) => self.stats.push(row),
            }
        }
        self.unflushed_bytes += frame.len();
        if self.unflushed_bytes >= RECEIVE_STEP_BYTES { self.flush() } else { Ok(()) }
    }

    fn take_chunk(&mut self, chunk: &[u8]) -> Result<(), Error> {
        let database = self.incoming.database();
        check_free_space(database.path())?;
        database.write(Commit::Lazy, |txn| Slot::FIRST.put_chunk(txn, self.chunks, chunk))?;
        self.chunks += 1;
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Error> {
        let database = self.incoming.database();
        check_free_space(database.path())?;
        let records = std::mem::take(&mut self.records);
        let audited = std::mem::take(&mut self.audited);
        let stats = std::mem::take(&mut self.stats);
        let kind = self.kind;
        self.unflushed_bytes = 0;
        database.write(Commit::Lazy, |txn| {
            let mut tables = Tables::open(txn, kind)?.indexed_by(self.facets_of);
            tables.put(&records, self.decoder.orders_by_time(), &self.id_filter)?;
            tables.finish_copy()?;
            put_stats(txn, &stats)?;
            copy_audit(txn, &audited)
        })
    }
}
