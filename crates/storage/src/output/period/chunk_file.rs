//! A period's append-only file of whole batches. The database holds the location and checksum of each.
//!
//! The file is synced before the database and the manifest. sled may write a location earlier, so after a crash the
//! locations that no sync covered are verified, and dropped if their bytes are missing.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, fchown};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::fs::{FallocateFlags, fallocate};

use super::PeriodError;
use crate::Error;
use crate::checked::{Fields, crc};
use crate::directory::{io_error, sync_dir};
use crate::limits::BATCH_BYTES_MAX;
use crate::output::piece::Piece;

/// The name of the file in the database's directory.
pub(in crate::output) const CHUNKS: &str = "chunks";

/// An open chunk file. Writes and syncs need the period's lock.
pub(super) struct ChunkFile {
    file: File,
    end: AtomicU64,
    /// The end at the last sync. It starts at zero, because a killed process may have left unsynced bytes.
    synced_end: AtomicU64,
}

impl ChunkFile {
    /// Opens the file, or durably creates it.
    pub(super) fn open(dir: &Path) -> Result<Self, Error> {
        let path = dir.join(CHUNKS);
        let failed = |error| io_error("open", &path, error);
        let file = File::options().read(true).write(true).create(true).truncate(false).open(&path);
        let file = file.map_err(failed)?;
        let (found, parent) =
            (file.metadata().map_err(failed)?, fs::metadata(dir).map_err(failed)?);
        if found.len() == 0 {
            // A repair may run as root, and the replica must be able to write to the file afterwards.
            if found.uid() == 0 && parent.uid() != 0 {
                fchown(&file, Some(parent.uid()), Some(parent.gid())).map_err(failed)?;
            }
            sync_dir(dir)?;
        }
        Ok(Self { file, end: found.len().into(), synced_end: 0.into() })
    }

    /// Appends a batch, and returns its encoded location.
    pub(super) fn append(&self, bytes: &[u8]) -> Result<Vec<u8>, PeriodError> {
        let len = u32::try_from(bytes.len()).expect("a batch is at most 1 MiB");
        let offset = self.end.fetch_add(len.into(), Ordering::Relaxed);
        let written = self.file.write_all_at(bytes, offset);
        written.map_err(|error| PeriodError::of_io("cannot write a chunk", &error))?;
        Ok([&offset.to_le_bytes()[..], &len.to_le_bytes(), &crc(&[bytes]).to_le_bytes()].concat())
    }

    /// Replaces the location in a stored piece, if it has one, with the bytes. Returns `None` if they are corrupt.
    pub(super) fn load(&self, piece: Piece) -> Result<Option<Piece>, PeriodError> {
        let Some((range, checksum)) = location(&piece) else {
            return Ok((!piece.is_whole()).then_some(piece));
        };
        let len = usize::try_from(range.end - range.start).unwrap_or(usize::MAX);
        let mut bytes = vec![0; len.min(BATCH_BYTES_MAX)];
        match self.file.read_exact_at(&mut bytes, range.start) {
            Ok(()) => Ok((crc(&[&bytes]) == checksum).then_some(Piece { bytes, ..piece })),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
            Err(error) => Err(PeriodError::of_io("cannot read a chunk", &error)),
        }
    }

    /// Returns whether the file ends before the bytes of a stored piece do.
    pub(super) fn lacks(&self, piece: &Piece) -> bool {
        location(piece).is_some_and(|(range, _)| range.end > self.end.load(Ordering::Relaxed))
    }

    pub(super) fn sync(&self) -> Result<(), PeriodError> {
        let end = self.end.load(Ordering::Relaxed);
        if self.synced_end.load(Ordering::Relaxed) < end {
            self.file.sync_data().map_err(|error| PeriodError::Broken(format!("sync: {error}")))?;
            self.synced_end.store(end, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Frees the space of pieces whose deletion is durable. Adjacent ones are joined, since only whole blocks are freed.
    pub(super) fn free(&self, pieces: &[Piece]) {
        let mut ranges: Vec<_> =
            pieces.iter().filter_map(location).map(|(range, _)| range).collect();
        ranges.sort_unstable_by_key(|range| range.start);
        for joined in ranges.chunk_by(|a, b| a.end == b.start) {
            let Some((first, last)) = joined.first().zip(joined.last()) else { continue };
            let mode = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
            // On a file system without holes, the next rewrite of the period frees the space.
            let _advisory = fallocate(&self.file, mode, first.start, last.end - first.start);
        }
    }
}

/// Returns the range and the checksum of a stored piece that is in the file.
fn location(piece: &Piece) -> Option<(Range<u64>, u32)> {
    let mut fields = piece.is_whole().then_some(Fields(&piece.bytes))?;
    let (offset, len) = (fields.u64()?, fields.u32()?);
    Some((offset..offset.checked_add(len.into())?, fields.u32()?))
}
