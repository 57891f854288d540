//! Output in segments: files that hold the batches of all jobs in order of arrival.
//!
//! - `output/segments/N` is segment N (`file`). Only the newest one grows.
//! - `output/segments/N.sled` indexes the segment that grows (`active`).
//! - `output/segments/*.index` are sorted files that index the others (`index_file`).
//! - `periods/segments` is the catalog, which has the durable length of each segment (`catalog`).
//!
//! Writing costs the same for any job IDs, because no index file is ever updated: each full segment gets its own, and
//! `compaction` merges them so that their number is logarithmic. One sled database for all output would need memory,
//! and time at each start, in proportion to history.
//!
//! The index only says where a batch was written. The segment says whether it is still there, because a deletion
//! erases it in place. The index therefore needs no tombstones, and can always be rebuilt from the segments.

mod active;
mod catalog;
mod compaction;
mod entry;
mod file;
mod index;
mod index_file;
mod read;
mod recovery;
mod writer;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use self::active::ActiveSegment;
use self::catalog::Catalog;
use self::entry::IndexEntry;
use self::file::SegmentFile;
use self::index_file::IndexFile;
use self::writer::Unsynced;
use super::ledger::{ANY_PERIOD, Ledger};
use crate::Error;
use crate::directory::{free_bytes, lock_mutex};
use crate::limits::{OUTPUT_SEGMENTS_OPEN_MAX, UPKEEP_FREE_BYTES};

pub(super) use self::compaction::IsKept;
pub use self::read::LineRange;

/// The name of the directory of the segments, and of the catalog.
pub(super) const SEGMENTS: &str = "segments";

/// All segments and their index. The locks are taken in the order of the fields.
pub(super) struct Segments {
    dir: PathBuf,
    catalog_path: PathBuf,
    ledger: Arc<Ledger>,
    /// Held while a segment is changed.
    unsynced: Mutex<Unsynced>,
    /// Held while index files are replaced.
    indexing: Mutex<()>,
    /// Never held during disk I/O, so that readers do not wait for a sync.
    files: Mutex<SegmentFiles>,
}

#[derive(Default)]
struct SegmentFiles {
    catalog: Catalog,
    active: Option<Arc<ActiveSegment>>,
    /// Ordered by the segments that they cover.
    index: Vec<Arc<IndexFile>>,
    /// The segments that were opened last.
    open: VecDeque<Arc<SegmentFile>>,
    /// The number of segments removed since the start. If it changes, a reader may have missed a moved batch.
    removals: u64,
}

impl Segments {
    /// Returns the size of the segments and index files, including erased batches.
    pub(super) fn bytes(&self) -> u64 {
        let files = self.files();
        let segments = files.catalog.segments.values().map(|usage| u64::from(usage.bytes));
        segments.chain(files.index.iter().map(|file| file.bytes())).sum()
    }

    /// Fails if writing `bytes` in the background would leave too little space for new work.
    pub(super) fn check_upkeep_space(&self, bytes: u64) -> Result<(), Error> {
        if free_bytes(self.ledger.data())? < bytes + UPKEEP_FREE_BYTES {
            return Err(Error::DiskFull { path: self.dir.clone() });
        }
        Ok(())
    }

    fn files(&self) -> MutexGuard<'_, SegmentFiles> {
        lock_mutex(&self.files)
    }

    fn exists(&self, number: u32) -> bool {
        self.files().catalog.segments.contains_key(&number)
    }

    /// Opens a segment, or returns `None` if it was removed or is lost.
    fn segment(&self, number: u32) -> Result<Option<Arc<SegmentFile>>, Error> {
        {
            let files = self.files();
            if !files.catalog.segments.contains_key(&number) {
                return Ok(None);
            }
            let mut open = files.active.iter().map(|active| &active.file).chain(&files.open);
            if let Some(file) = open.find(|file| file.number == number) {
                return Ok(Some(Arc::clone(file)));
            }
        }
        let Some(file) = SegmentFile::open(&self.dir, number)?.map(Arc::new) else {
            if self.exists(number) {
                self.report(ANY_PERIOD, number, "is missing")?;
            }
            return Ok(None);
        };
        let mut files = self.files();
        // An open file would keep the space of a segment that was just removed.
        if files.catalog.segments.contains_key(&number) {
            files.open.truncate(OUTPUT_SEGMENTS_OPEN_MAX - 1);
            files.open.push_front(Arc::clone(&file));
        }
        Ok(Some(file))
    }

    /// Returns the entries of the batches that a segment still has, in storage order.
    fn scan(&self, number: u32) -> Result<Vec<IndexEntry>, Error> {
        let usage = self.files().catalog.segments.get(&number).copied();
        let Some((file, usage)) = self.segment(number)?.zip(usage) else { return Ok(Vec::new()) };
        file.scan(usage.bytes, &self.ledger)
    }

    fn report(&self, period: u32, number: u32, problem: &str) -> Result<(), Error> {
        self.ledger.report_damage(period, &format!("segment {number} {problem}"))
    }
}

impl Drop for Segments {
    fn drop(&mut self) {
        if let Err(error) = self.sync() {
            tracing::warn!(%error, "output was not closed cleanly");
        }
    }
}
