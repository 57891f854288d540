//! The on-disk log: numbered segment files. Each commit is one write and one sync to the last segment.
//!
//! Acknowledged data is never modified; truncations and purges are appended as records too. A segment is
//! removed when none of its entries is needed. A lost segment is always detected, because its predecessor is
//! sealed and its successor records which entries existed.

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use stint_failpoint::failpoint;

use crate::directory::{check_free_space, create_dir, lock_mutex, remove_file};
use crate::limits::{SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};
use crate::{Error, FileHook};

use super::contents::{Contents, Extent};
use super::record::Record;
use super::replay::replay;
use super::sector::{self, PAYLOAD_BYTES, Sector};
use super::segment::{Segment, SegmentDir};

/// All segments of a log.
pub(super) struct Segments {
    segment_dir: SegmentDir,
    /// Never locked during disk I/O.
    contents: Mutex<Contents>,
    tail: Mutex<Tail>,
    /// The error that every call returns after a disk failure.
    failure: OnceLock<Error>,
}

/// The last segment and its write position.
pub(super) struct Tail {
    pub(super) segment: Segment,
    /// The number of sectors in the segment.
    pub(super) count: usize,
    /// The sector at which the next commit starts.
    pub(super) next: usize,
    /// The number of sectors from `next` on that may hold parts of a torn write.
    pub(super) torn: usize,
}

/// Whether a commit may use the disk space reserve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reserve {
    Preserve,
    /// For votes, and for operations that free space.
    Allow,
}

impl Segments {
    /// Creates an empty log at a path that does not exist yet.
    pub(super) fn create(path: &Path) -> Result<(), Error> {
        create_dir(path)?;
        let count = SEGMENT_BYTES_MIN / sector::BYTES;
        let head = Contents::default().head(sector::offset(count));
        SegmentDir::open(path, None)?.create(1, count, &head).map(drop)
    }

    pub(super) fn open(path: &Path, hook: Option<Arc<dyn FileHook>>) -> Result<Self, Error> {
        let segment_dir = SegmentDir::open(path, hook)?;
        let (contents, tail) = replay(&segment_dir)?;
        Ok(Self {
            segment_dir,
            contents: contents.into(),
            tail: tail.into(),
            failure: OnceLock::new(),
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.segment_dir.path
    }

    pub(super) fn contents(&self) -> MutexGuard<'_, Contents> {
        lock_mutex(&self.contents)
    }

    /// Commits records atomically and durably. Every error except a full disk is permanent.
    pub(super) fn commit(&self, records: &[u8], reserve: Reserve) -> Result<(), Error> {
        self.check()?;
        if records.is_empty() {
            return Ok(());
        }
        match self.add(&mut lock_mutex(&self.tail), records, reserve).map_err(with_cause) {
            done @ (Ok(()) | Err(Error::DiskFull { .. })) => done,
            Err(error) => Err(self.failure.get_or_init(|| error).clone()),
        }
    }

    /// Reads the entries in `from..to` that fit `bytes_max`, but at least one. Stops before a corrupt or
    /// missing entry, and fails if that is the first one.
    pub(super) fn read(
        &self,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<Vec<(u64, Vec<u8>)>, Error> {
        self.check()?;
        let (mut entries, mut bytes, mut next) = (Vec::new(), 0, from);
        while next < to && (bytes < bytes_max || entries.is_empty()) {
            let found = match self.read_extent(next, to) {
                Ok(found) => found,
                Err(error) if entries.is_empty() => return Err(error),
                Err(_) => break,
            };
            for (index, entry) in found {
                bytes += entry.len();
                if bytes > bytes_max && !entries.is_empty() {
                    break;
                }
                entries.push((index, entry));
                next = index + 1;
            }
        }
        Ok(entries)
    }

    /// Removes one obsolete segment, if there is one. Returns whether more remain.
    pub(super) fn sweep(&self) -> Result<bool, Error> {
        failpoint!("storage::log::sweep")?;
        let Some(number) = self.contents().obsolete_segment() else { return Ok(false) };
        remove_file(&self.segment_dir.path_of(number))?;
        let mut contents = self.contents();
        contents.segments.remove(&number);
        Ok(contents.obsolete_segment().is_some())
    }

    /// Returns the stored error if the log has failed.
    pub(super) fn check(&self) -> Result<(), Error> {
        self.failure.get().cloned().map_or(Ok(()), Err)
    }

    /// Marks the log as permanently failed, and returns the error that later calls get.
    pub(super) fn fail(&self, detail: String) -> Error {
        self.failure.get_or_init(|| Error::Failed { path: self.path().to_owned(), detail }).clone()
    }

    fn add(&self, tail: &mut Tail, records: &[u8], reserve: Reserve) -> Result<(), Error> {
        tail.clean()?;
        // Leave one sector for the seal record.
        let needed = sector::needed_for(records) + 1;
        if tail.next + needed > tail.count {
            self.roll(tail, needed, reserve)?;
        }
        let at = tail.write(records)?;
        self.contents()
            .apply_records(tail.segment.number, at, records)
            .map_err(|reason| self.fail(reason))
    }

    /// Seals the last segment, and starts a new one with at least `needed` free sectors.
    fn roll(&self, tail: &mut Tail, needed: usize, reserve: Reserve) -> Result<(), Error> {
        let bytes = match check_free_space(self.path()) {
            Ok(()) => (2 * tail.count * sector::BYTES).min(SEGMENT_BYTES_MAX),
            Err(Error::DiskFull { .. }) if reserve == Reserve::Allow => SEGMENT_BYTES_MIN,
            Err(error) => return Err(error),
        };
        let next = sector::needed_for(&self.contents().head(0));
        let count = (bytes / sector::BYTES).max(next + needed);
        let head = self.contents().head(sector::offset(count));
        let segment = self.segment_dir.create(tail.segment.number + 1, count, &head)?;
        let mut seal = Vec::new();
        Record::Seal.put(&mut seal);
        tail.write(&seal)?;
        *tail = Tail { segment, count, next, torn: 0 };
        self.contents()
            .apply_records(tail.segment.number, 0, &head)
            .map_err(|reason| self.fail(reason))
    }

    /// Reads entry `from`, and the following entries before `to` in the same extent.
    fn read_extent(&self, from: u64, to: u64) -> Result<Vec<(u64, Vec<u8>)>, Error> {
        let extent = self.contents().extent_of(from);
        let Extent { last, segment, range, .. } = extent.ok_or(Error::Hole { index: from })?;
        let segment = self.segment_dir.segment(segment).map_err(with_cause)?;
        let sectors = range.start / PAYLOAD_BYTES..range.end.div_ceil(PAYLOAD_BYTES);
        let found = segment.read(sectors.clone())?;
        let mut bytes = Vec::with_capacity(found.len());
        for (at, found) in sectors.zip(found.chunks(sector::BYTES)) {
            let Sector::Written { payload, .. } = Sector::of(segment.number, at, found) else {
                let byte = sector::offset(at);
                return Err(segment.damaged(format!("the checksum at byte {byte} does not match")));
            };
            bytes.extend_from_slice(payload);
        }
        let skip = range.start % PAYLOAD_BYTES;
        let records =
            bytes.get(skip..skip + range.len()).and_then(|all| Record::all(all, range.start));
        let (mut entries, mut next) = (Vec::new(), from);
        for (record, _) in records.unwrap_or_default() {
            if let Record::Entry(index, entry) = record
                && index == next
                && index <= last.min(to - 1)
            {
                entries.push((index, entry.to_vec()));
                next += 1;
            }
        }
        if entries.is_empty() { Err(Error::Hole { index: from }) } else { Ok(entries) }
    }
}

impl Tail {
    /// Durably erases the remains of a torn write, which could combine with the next commit and look
    /// complete.
    pub(super) fn clean(&mut self) -> Result<(), Error> {
        if self.torn > 0 {
            self.segment.blank(self.next..self.next + self.torn)?;
            self.segment.sync()?;
            self.torn = 0;
        }
        Ok(())
    }

    /// Durably appends a commit, and returns its first sector.
    fn write(&mut self, records: &[u8]) -> Result<usize, Error> {
        let (at, count) = (self.next, sector::needed_for(records));
        assert!(at + count <= self.count, "{count} sectors at {at} of {}", self.count);
        self.torn = count;
        self.segment.write(at, records)?;
        self.segment.sync()?;
        (self.next, self.torn) = (at + count, 0);
        Ok(at)
    }
}

/// Converts an I/O error of an open log to a permanent failure, with the cause in the same message.
fn with_cause(error: Error) -> Error {
    let Error::Io { what, path, source } = error else { return error };
    Error::Failed { path, detail: format!("cannot {what} the file: {source}") }
}
