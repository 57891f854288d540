//! Reads one sled database and its chunk file, as the releases before 0.3.0 wrote them.
//!
//! sled never calls `fsync`. It cannot open if it was killed while writing its startup snapshot. After a
//! power cut it may be corrupt, lack pages, or look new and empty. Therefore:
//!
//! - Unfinished snapshots are removed before opening.
//! - An external manifest tallies the pieces that the last sync covered, and they are verified after a crash.
//! - Every call into sled catches panics.

mod chunk_file;
mod removals;

use std::path::Path;

use crate::directory::{names, remove_file};

use self::chunk_file::ChunkFile;
use super::manifest::{Digest, Synced, digest};
use super::piece::{Assembly, Batch, KEY_BYTES, Piece, key, parse};
use super::sled_file::{self, Db, catch_panic, is_unfinished_snapshot, range_lazily};

pub(super) use self::chunk_file::CHUNKS;
pub(super) use super::sled_file::PeriodError;

/// The key of the last sync number. It is shorter than any piece key.
const SYNCED: &[u8] = b"synced";

/// An open period.
pub(super) struct Period {
    /// `None` only while the period is being dropped.
    db: Option<Db>,
    chunks: ChunkFile,
    /// The number of the last sync. The log still has the lines of later pieces.
    synced: u64,
}

impl Period {
    pub(super) fn open(dir: &Path, synced: u64) -> Result<Self, PeriodError> {
        if !dir.join("db").is_file() {
            return Err(PeriodError::Damaged("its files are missing".into()));
        }
        for name in names(dir)?.iter().filter(|name| is_unfinished_snapshot(name)) {
            remove_file(&dir.join(name))?;
        }
        Ok(Self { chunks: ChunkFile::open(dir)?, db: Some(sled_file::open(dir)?), synced })
    }

    /// Verifies that the database in `dir` has every piece that the last sync covered, except those that were removed.
    pub(super) fn verify(&self, dir: &Path, synced: Synced) -> Result<(), PeriodError> {
        self.catch_panic(|db| {
            let number = db.get(SYNCED)?.and_then(|bytes| bytes.as_ref().try_into().ok());
            let (number, expected) = (number.map_or(0, u64::from_le_bytes), synced.number);
            if number < expected {
                let reason = format!("it is at sync {number}, expected {expected}");
                return Err(PeriodError::Damaged(reason));
            }
            if synced.is_closed {
                return Ok(());
            }
            let (mut covered, mut removed) = (Digest::default(), removals::since(dir, expected));
            for entry in range_lazily(db, key(&[0; 16], 0, 0), key_after(&[u8::MAX; 16])) {
                let (key, value) = entry?;
                if key == SYNCED {
                    continue;
                }
                let piece = parse_checked(&key, &value)?;
                if piece.sync <= expected {
                    if self.chunks.lacks(&piece) {
                        return Err(PeriodError::Damaged("its chunk file is truncated".into()));
                    }
                    covered.add(digest(&key, &value));
                    removed.remove(&digest(&key, &value));
                }
            }
            for digest in removed {
                covered.add(digest);
            }
            if covered == synced.contents {
                return Ok(());
            }
            let reason = format!("its pieces are {covered:?}, expected {:?}", synced.contents);
            Err(PeriodError::Damaged(reason))
        })
    }

    /// Adds a job's consecutive batches to `batches`. Those before an error are intact.
    pub(super) fn read(
        &self,
        job: &[u8; 16],
        from_line: u64,
        bytes_max: usize,
        batches: &mut Vec<Batch>,
    ) -> Result<(), PeriodError> {
        self.catch_panic(|db| {
            let upper = key(job, from_line, u16::MAX);
            let Some(found) = db.range(key(job, 0, 0)..=upper).next_back() else { return Ok(()) };
            let (found, value) = found?;
            let first_line = parse_checked(&found, &value)?.first_line;
            let mut bytes = 0;
            let mut assembly = Assembly::default();
            for entry in range_lazily(db, key(job, first_line, 0), key_after(job)) {
                let (key, value) = entry?;
                let piece = parse_checked(&key, &value)?;
                let is_synced = piece.sync <= self.synced;
                let Some(piece) = self.chunks.load(piece)? else {
                    if !is_synced {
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
            Ok(())
        })
    }

    pub(super) fn next_line(
        &self,
        job: &[u8; 16],
        from_line: u64,
    ) -> Result<Option<u64>, PeriodError> {
        self.catch_panic(|db| {
            let found = range_lazily(db, key(job, from_line, 0), key_after(job)).next();
            let line = |key: &[u8]| Some(u64::from_be_bytes(*key.get(16..)?.first_chunk()?));
            Ok(found.transpose()?.and_then(|(key, _)| line(&key)))
        })
    }

    /// Returns the first job after `after` that has output.
    pub(super) fn next_job(
        &self,
        after: Option<[u8; 16]>,
    ) -> Result<Option<[u8; 16]>, PeriodError> {
        self.catch_panic(|db| {
            let from = after.map_or(key(&[0; 16], 0, 0), |job| key_after(&job));
            for entry in range_lazily(db, from, key_after(&[u8::MAX; 16])) {
                let (found, _) = entry?;
                if found.len() == KEY_BYTES && found.first_chunk() != after.as_ref() {
                    return Ok(found.first_chunk().copied());
                }
            }
            Ok(None)
        })
    }

    fn catch_panic<T>(
        &self,
        work: impl FnOnce(&Db) -> Result<T, PeriodError>,
    ) -> Result<T, PeriodError> {
        let db = self.db.as_ref().expect("the database is open until drop");
        catch_panic(|| work(db))
    }
}

impl Drop for Period {
    fn drop(&mut self) {
        let db = self.db.take();
        let _dropped = catch_panic(|| {
            drop(db);
            Ok(())
        });
    }
}

/// Returns a key that follows all pieces of a job, and that no piece has.
fn key_after(job: &[u8; 16]) -> [u8; KEY_BYTES] {
    key(job, u64::MAX, u16::MAX)
}

fn parse_checked(key: &[u8], value: &[u8]) -> Result<Piece, PeriodError> {
    parse(key, value)
        .ok_or_else(|| PeriodError::Damaged("a piece does not match its checksum".into()))
}
