//! One sled database and its chunk file, with the safeguards that make them crash safe.
//!
//! sled never calls `fsync`. It cannot open if it was killed while writing its startup snapshot. After a
//! power cut it may be corrupt, lack pages, or look new and empty. Therefore:
//!
//! - Unfinished snapshots are removed before opening.
//! - This module syncs sled's file itself, before much data is unsynced.
//! - An external manifest tallies the pieces that each sync covered, and they are verified after a crash.
//! - Every call into sled catches panics.

mod chunk_file;
mod removals;
mod rewrite;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::Error;
use crate::directory::{create_dir, io_error, lock_mutex, names, remove_file, sync_dir};
use crate::limits::{
    CHUNKS_UNSYNCED_BYTES_MAX, OUTPUT_UNSYNCED_BYTES_MAX, OUTPUT_UNSYNCED_DELETES_MAX,
};

use super::manifest::{Digest, Manifest, Synced, digest};
use super::piece::{Assembly, Batch, Layout, Piece, cut, key, parse};

use self::chunk_file::ChunkFile;
use self::removals::Removals;
use super::sled_file::{self, Db, catch_panic, is_unfinished_snapshot, range_lazily};

pub(super) use self::chunk_file::CHUNKS;
pub(super) use super::sled_file::PeriodError;
#[cfg(test)]
pub(super) use super::sled_file::lose_piece;

/// The key of the last sync number. It is shorter than any piece key.
const SYNCED: &[u8] = b"synced";

/// An open period.
pub(super) struct Period {
    number: u32,
    generation: u32,
    /// `None` only while the period is being dropped.
    db: Option<Db>,
    /// A second handle to sled's file, used to sync it.
    file: File,
    chunks: ChunkFile,
    removals: Removals,
    manifest: Manifest,
    progress: Mutex<Progress>,
    has_unsynced: AtomicBool,
}

/// The write state of a period, including what is not yet synced.
#[derive(Default)]
struct Progress {
    /// The number of the last sync.
    synced: u64,
    /// The tally of all pieces, including unsynced ones.
    contents: Digest,
    bytes: usize,
    chunk_bytes: usize,
    deletes: usize,
    /// The deleted pieces whose space in the chunk file is freed after the next sync.
    deleted: Vec<Piece>,
    /// The next generation during a rewrite. Every write is mirrored to it.
    successor: Option<Arc<Period>>,
    /// Whether the next generation is active, so that this one must not be written to.
    is_replaced: bool,
}

impl Period {
    /// Creates a database in a new directory, and its manifest.
    pub(super) fn create(
        number: u32,
        generation: u32,
        dir: &Path,
        manifest: &Path,
    ) -> Result<Self, Error> {
        create_dir(dir)?;
        let made = sled_file::open(dir).and_then(|db| {
            catch_panic(|| {
                db.insert(SYNCED, &1_u64.to_le_bytes())?;
                db.flush()?;
                Ok(db)
            })
        });
        let db = made.map_err(|failure| match failure {
            PeriodError::Full => Error::DiskFull { path: dir.to_owned() },
            PeriodError::Damaged(detail) | PeriodError::Broken(detail) => {
                Error::Failed { path: dir.to_owned(), detail }
            }
            PeriodError::Replaced => unreachable!("a new database has no successor"),
        })?;
        for name in names(dir)? {
            let path = dir.join(name);
            File::open(&path)
                .and_then(|file| file.sync_all())
                .map_err(|error| io_error("sync", &path, error))?;
        }
        sync_dir(dir)?;
        let synced =
            Synced { number: 1, contents: Digest::default(), is_closed: false, generation };
        let chunks = ChunkFile::open(dir)?;
        let manifest = Manifest::create(manifest, synced)?;
        Self::from_parts(number, dir, manifest, db, chunks, synced)
    }

    /// Opens an existing database, and verifies it against its manifest.
    pub(super) fn open(
        number: u32,
        dir: &Path,
        manifest: &Path,
    ) -> Result<Result<Self, PeriodError>, Error> {
        let (manifest, synced) = Manifest::open(manifest)?;
        let Some(synced) = synced else {
            return Ok(Err(PeriodError::Damaged("its manifest is corrupt".into())));
        };
        if !dir.join("db").is_file() {
            return Ok(Err(PeriodError::Damaged("its files are missing".into())));
        }
        for name in names(dir)?.iter().filter(|name| is_unfinished_snapshot(name)) {
            tracing::warn!(period = number, name, "removed an unfinished sled snapshot");
            remove_file(&dir.join(name))?;
        }
        let chunks = ChunkFile::open(dir)?;
        // Clear the closed flag first, because sled writes as soon as it opens.
        let opened = manifest
            .write(Synced { is_closed: false, ..synced })
            .and_then(|()| sled_file::open(dir))
            .and_then(|db| Ok((check(&db, &chunks, &Removals::of(dir), synced)?, db)));
        match opened {
            Ok((found, db)) => {
                let period = Self::from_parts(number, dir, manifest, db, chunks, found)?;
                // Pieces written after the last sync may have survived a crash, and are not durable yet.
                period.has_unsynced.store(found.contents != synced.contents, Ordering::Release);
                Ok(Ok(period))
            }
            Err(failure) => Ok(Err(failure)),
        }
    }

    fn from_parts(
        number: u32,
        dir: &Path,
        manifest: Manifest,
        db: Db,
        chunks: ChunkFile,
        synced: Synced,
    ) -> Result<Self, Error> {
        let path = dir.join("db");
        let file = File::open(&path).map_err(|error| io_error("open", &path, error))?;
        let progress =
            Progress { synced: synced.number, contents: synced.contents, ..Progress::default() };
        Ok(Self {
            number,
            generation: synced.generation,
            db: Some(db),
            file,
            chunks,
            removals: Removals::of(dir),
            manifest,
            progress: Mutex::new(progress),
            has_unsynced: AtomicBool::new(false),
        })
    }

    pub(super) fn number(&self) -> u32 {
        self.number
    }

    /// Returns whether there are unsynced writes.
    pub(super) fn has_unsynced(&self) -> bool {
        self.has_unsynced.load(Ordering::Acquire)
    }

    pub(super) fn append(
        &self,
        job: &[u8; 16],
        batch: &Batch,
        layout: Layout,
    ) -> Result<(), PeriodError> {
        let mut progress = self.writable()?;
        for piece in cut(batch, layout) {
            self.put(&mut progress, &key(job, batch.first_line, piece.number), piece)?;
        }
        progress.mirror(|successor| successor.append(job, batch, layout));
        Ok(())
    }

    /// Copies all readable pieces from a quarantined database, and returns their number.
    pub(super) fn salvage(&self, quarantine_dir: &Path) -> Result<u64, PeriodError> {
        let db = sled_file::open(quarantine_dir)?;
        let chunks = ChunkFile::open(quarantine_dir)
            .map_err(|error| PeriodError::Broken(error.to_string()))?;
        let mut progress = lock_mutex(&self.progress);
        let mut count = 0;
        let mut last = Vec::new();
        let mut entries = db.iter();
        // The database is corrupt, so stop at the first error or when the iteration loops.
        while let Ok(Some((key, value))) = catch_panic(|| Ok(entries.next().transpose()?))
            && key.as_ref() > last.as_slice()
        {
            last = key.to_vec();
            if let Some(piece) = parse(&key, &value)
                && let Ok(Some(piece)) = chunks.load(piece)
            {
                self.put(&mut progress, &key, piece)?;
                count += 1;
            }
        }
        self.sync_all(&mut progress)?;
        Ok(count)
    }

    fn writable(&self) -> Result<MutexGuard<'_, Progress>, PeriodError> {
        let progress = lock_mutex(&self.progress);
        if progress.is_replaced { Err(PeriodError::Replaced) } else { Ok(progress) }
    }

    fn put(
        &self,
        progress: &mut Progress,
        key: &[u8],
        mut piece: Piece,
    ) -> Result<(), PeriodError> {
        let stored = self.catch_panic(|db| Ok(db.get(key)?))?;
        if let Some(stored) = stored.as_ref().and_then(|value| parse(key, value))
            && self.chunks.load(stored)?.is_some_and(|stored| stored.has_same_content(&piece))
        {
            return Ok(());
        }
        if piece.is_whole() {
            progress.chunk_bytes += piece.bytes.len();
            piece.bytes = self.chunks.append(&piece.bytes)?;
        }
        let value = Piece { sync: progress.synced + 1, ..piece }.value(key);
        self.has_unsynced.store(true, Ordering::Release);
        progress.bytes += key.len() + value.len();
        if let Some(stored) = stored {
            self.removals.record(progress.synced, key, &stored);
        }
        if let Some(previous) = self.catch_panic(|db| Ok(db.insert(key, value.as_slice())?))? {
            progress.contents.remove(key, &previous);
        }
        progress.contents.add(key, &value);
        if progress.bytes >= OUTPUT_UNSYNCED_BYTES_MAX
            || progress.chunk_bytes >= CHUNKS_UNSYNCED_BYTES_MAX
        {
            self.sync_all(progress)?;
        }
        Ok(())
    }

    pub(super) fn read(
        &self,
        job: &[u8; 16],
        from_line: u64,
        bytes_max: usize,
    ) -> Result<Vec<Batch>, PeriodError> {
        self.catch_panic(|db| {
            let upper = key(job, from_line, u16::MAX);
            let Some(found) = db.range(key(job, 0, 0)..=upper).next_back() else {
                return Ok(Vec::new());
            };
            let (found, value) = found?;
            let first_line = parse_checked(&found, &value)?.first_line;
            let mut batches: Vec<Batch> = Vec::new();
            let mut bytes = 0;
            let mut assembly = Assembly::default();
            for entry in range_lazily(db, key(job, first_line, 0), key(job, u64::MAX, u16::MAX)) {
                let (key, value) = entry?;
                let Some(piece) = self.chunks.load(parse_checked(&key, &value)?)? else {
                    // The job may have been deleted since its location was read.
                    if db.get(&key)? != Some(value) {
                        break;
                    }
                    return Err(PeriodError::Damaged("a chunk does not match its checksum".into()));
                };
                let Ok(whole) = assembly.add(&piece) else { break };
                let Some(batch) = whole else { continue };
                let follows = match batches.last() {
                    Some(last) => last.end() == batch.first_line,
                    // A batch with no lines counts as containing its first line, so that it can be read back.
                    None => from_line < batch.end().max(first_line.saturating_add(1)),
                };
                bytes += batch.bytes.len();
                if !follows || (bytes > bytes_max && !batches.is_empty()) {
                    break;
                }
                batches.push(batch);
            }
            Ok(batches)
        })
    }

    pub(super) fn next_line(
        &self,
        job: &[u8; 16],
        from_line: u64,
    ) -> Result<Option<u64>, PeriodError> {
        self.catch_panic(|db| {
            let found = db.range(key(job, from_line, 0)..=key(job, u64::MAX, u16::MAX)).next();
            let Some(found) = found else { return Ok(None) };
            let (key, value) = found?;
            Ok(Some(parse_checked(&key, &value)?.first_line))
        })
    }

    /// Removes all pieces of these jobs, and syncs.
    pub(super) fn delete(&self, jobs: &[[u8; 16]]) -> Result<(), PeriodError> {
        let mut progress = self.writable()?;
        for job in jobs {
            self.delete_one(&mut progress, job)?;
        }
        progress.mirror(|successor| successor.delete(jobs));
        // After a power cut, unsynced deletions would look like lost output.
        if progress.deletes > 0 { self.sync_all(&mut progress) } else { Ok(()) }
    }

    fn delete_one(&self, progress: &mut Progress, job: &[u8; 16]) -> Result<(), PeriodError> {
        loop {
            let found = self.catch_panic(|db| {
                let pieces = db.scan_prefix(job).take(OUTPUT_UNSYNCED_DELETES_MAX);
                Ok(pieces.collect::<Result<Vec<_>, _>>()?)
            })?;
            for (key, value) in &found {
                self.has_unsynced.store(true, Ordering::Release);
                self.removals.record(progress.synced, key, value);
                progress.deletes += 1;
                if let Some(previous) = self.catch_panic(|db| Ok(db.remove(key)?))? {
                    progress.deleted.extend(parse(key, &previous).filter(Piece::is_whole));
                    progress.contents.remove(key, &previous);
                }
                if progress.deletes >= OUTPUT_UNSYNCED_DELETES_MAX {
                    self.sync_all(progress)?;
                }
            }
            if found.len() < OUTPUT_UNSYNCED_DELETES_MAX {
                return Ok(());
            }
        }
    }

    pub(super) fn sync(&self) -> Result<(), PeriodError> {
        let mut progress = lock_mutex(&self.progress);
        if self.has_unsynced() { self.sync_all(&mut progress) } else { Ok(()) }
    }

    fn sync_all(&self, progress: &mut Progress) -> Result<(), PeriodError> {
        self.chunks.sync()?;
        let number = progress.synced + 1;
        self.catch_panic(|db| {
            db.insert(SYNCED, &number.to_le_bytes())?;
            db.flush()?;
            Ok(())
        })?;
        self.file.sync_data().map_err(|error| PeriodError::Broken(format!("sync: {error}")))?;
        self.manifest.write(self.synced(progress, number, false))?;
        self.removals.clear();
        (progress.synced, progress.bytes, progress.deletes) = (number, 0, 0);
        progress.chunk_bytes = 0;
        self.chunks.free(&std::mem::take(&mut progress.deleted));
        self.has_unsynced.store(false, Ordering::Release);
        Ok(())
    }

    fn synced(&self, progress: &Progress, number: u64, is_closed: bool) -> Synced {
        Synced { number, contents: progress.contents, is_closed, generation: self.generation }
    }

    fn catch_panic<T>(
        &self,
        work: impl FnOnce(&Db) -> Result<T, PeriodError>,
    ) -> Result<T, PeriodError> {
        let db = self.db.as_ref().expect("the database is open until drop");
        catch_panic(|| work(db))
    }

    fn close(&mut self) -> Result<(), PeriodError> {
        self.sync()?;
        let db = self.db.take();
        catch_panic(|| {
            drop(db);
            Ok(())
        })?;
        self.file.sync_data().map_err(|error| PeriodError::Broken(format!("sync: {error}")))?;
        let progress = lock_mutex(&self.progress);
        self.manifest.write(self.synced(&progress, progress.synced, true))
    }
}

impl Drop for Period {
    fn drop(&mut self) {
        // A quarantined period cannot be closed cleanly. Any other is verified when it is next opened.
        if let Err(failure) = self.close() {
            tracing::warn!(period = self.number, ?failure, "output was not closed cleanly");
        }
        let db = self.db.take();
        let _dropped = catch_panic(|| {
            drop(db);
            Ok(())
        });
    }
}

/// Verifies that a database has every piece that the last sync covered, except for its `removals`. It may also have
/// later pieces, of which those without their chunk are removed.
fn check(
    db: &Db,
    chunks: &ChunkFile,
    removals: &Removals,
    synced: Synced,
) -> Result<Synced, PeriodError> {
    catch_panic(|| {
        let number = db.get(SYNCED)?.and_then(|bytes| bytes.as_ref().try_into().ok());
        let mut number = number.map_or(0, u64::from_le_bytes);
        if number < synced.number {
            let expected = synced.number;
            return Err(PeriodError::Damaged(format!(
                "it is at sync {number}, expected {expected}"
            )));
        }
        if synced.is_closed {
            return Ok(synced);
        }
        let (mut covered, mut contents) = (Digest::default(), Digest::default());
        let mut removed = removals.since(synced.number);
        let mut last = Vec::new();
        for entry in db.iter() {
            let (key, value) = entry?;
            if key.as_ref() <= last.as_slice() {
                return Err(PeriodError::Damaged("its keys are out of order".into()));
            }
            last = key.to_vec();
            if key == SYNCED {
                continue;
            }
            let piece = parse_checked(&key, &value)?;
            let sync = piece.sync;
            if sync <= synced.number {
                if chunks.lacks(&piece) {
                    return Err(PeriodError::Damaged("its chunk file is truncated".into()));
                }
                covered.add(&key, &value);
                removed.remove(&digest(&key, &value));
            } else if chunks.load(piece)?.is_none() {
                db.remove(&key)?;
                continue;
            }
            number = number.max(sync);
            contents.add(&key, &value);
        }
        for digest in removed {
            covered.add_digest(digest);
        }
        if covered != synced.contents {
            let (found, expected) = (covered, synced.contents);
            return Err(PeriodError::Damaged(format!(
                "its pieces are {found:?}, expected {expected:?}"
            )));
        }
        // The number of a sync that never reached the manifest can be reused if no piece carries it.
        let number = if contents == covered { synced.number } else { number };
        Ok(Synced { number, contents, is_closed: false, generation: synced.generation })
    })
}

fn parse_checked(key: &[u8], value: &[u8]) -> Result<Piece, PeriodError> {
    parse(key, value)
        .ok_or_else(|| PeriodError::Damaged("a piece does not match its checksum".into()))
}
