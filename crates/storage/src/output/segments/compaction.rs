//! Frees the space of erased batches, and finds the batches of jobs that no longer exist.
//!
//! A segment is removed once half of it is erased, after the rest has been appended again. Freeing a byte therefore
//! copies at most one. Retention removes jobs in about the order of their output, so it usually copies nothing.

use std::collections::BTreeSet;
use std::thread;
use std::time::Instant;

use stint_failpoint::failpoint;

use super::entry::IndexEntry;
use super::{SegmentFiles, Segments};
use crate::Error;
use crate::directory::remove_file;
use crate::limits::{OUTPUT_STEP_BYTES, OUTPUT_STEP_CHANGES, SWEEP_JOBS};
use crate::output::piece::Append;

/// A callback that returns which jobs to keep, or `None` to stop.
pub(in crate::output) type IsKept<'a> =
    dyn Fn(&[[u8; 16]]) -> Result<Option<Vec<bool>>, Error> + 'a;

impl Segments {
    pub(in crate::output) fn needs_compaction(&self) -> bool {
        let files = self.files();
        files.next_removal().is_some() || !files.next_merge().is_empty()
    }

    pub(in crate::output) fn compact(&self, proceeds: &dyn Fn() -> bool) -> Result<(), Error> {
        while proceeds() {
            let next = self.files().next_removal();
            if let Some(number) = next {
                self.remove(number)?;
            } else if !self.merge_next(proceeds)? {
                break;
            }
        }
        Ok(())
    }

    /// Moves the remaining batches of a segment, and removes it.
    fn remove(&self, number: u32) -> Result<(), Error> {
        failpoint!("storage::output::sweep")?;
        self.writer()?.seal(number)?;
        let mut entries = self.scan(number)?.into_iter();
        while entries.len() > 0 {
            let start = Instant::now();
            self.move_some(&mut entries)?;
            // Sleep as long as the step took, to leave the disk to new output.
            thread::sleep(start.elapsed());
        }
        failpoint!("storage::output::anew")?;
        self.writer()?.forget(number)?;
        remove_file(&self.dir.join(number.to_string()))
    }

    fn move_some(&self, entries: &mut impl Iterator<Item = IndexEntry>) -> Result<(), Error> {
        // A deletion between the read and the write would be undone.
        let mut writer = self.writer()?;
        let mut appends = Vec::new();
        let mut bytes = 0;
        for entry @ IndexEntry { period, job, .. } in entries.take(OUTPUT_STEP_CHANGES) {
            let Some(batch) = self.load(&entry)? else { continue };
            bytes += batch.bytes.len();
            appends.push(Append { period, job, batch, is_new: true });
            if bytes >= OUTPUT_STEP_BYTES {
                break;
            }
        }
        writer.append(appends.iter().collect())
    }

    /// Durably erases the jobs that `filter` rejects. Returns `false` if it has stopped the sweep.
    pub(in crate::output) fn sweep(&self, filter: &IsKept<'_>) -> Result<bool, Error> {
        let mut next = 0;
        // A compaction may move batches meanwhile, so this includes the segments that are created during the sweep.
        while let Some(&number) = self.numbers_in(&(next..=u32::MAX)).first() {
            let jobs: BTreeSet<_> = self.scan(number)?.iter().map(|entry| entry.job).collect();
            for jobs in Vec::from_iter(jobs).chunks(SWEEP_JOBS) {
                let start = Instant::now();
                // A new job with the ID of a rejected one must not write between the check and the erasure.
                let mut writer = self.writer()?;
                let Some(kept) = filter(jobs)? else { return Ok(false) };
                let removed = jobs.iter().zip(kept).filter(|(_, is_kept)| !is_kept);
                writer.erase(&removed.map(|(job, _)| *job).collect())?;
                drop(writer);
                thread::sleep(start.elapsed());
            }
            next = number + 1;
        }
        self.sync()?;
        Ok(true)
    }
}

impl SegmentFiles {
    /// Returns the sparse segment that needs the least space for its copy, or else a damaged one, which would
    /// otherwise be reported again after its output was fetched.
    fn next_removal(&self) -> Option<u32> {
        let segments = self.catalog.segments.iter();
        let sparse = segments.filter(|(_, usage)| usage.erased_bytes >= usage.live_bytes().max(1));
        let mut open = self.active.iter().map(|active| &active.file).chain(&self.open);
        let damaged = open.find(|file| file.has_found_damage()).map(|file| file.number);
        sparse.min_by_key(|(_, usage)| usage.live_bytes()).map(|(number, _)| *number).or(damaged)
    }
}
