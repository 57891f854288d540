//! A period's file of whole batches, from feature level 7. The database holds the location and checksum of each.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::PeriodError;
use crate::checked::{Fields, crc};
use crate::limits::BATCH_BYTES_MAX;
use crate::output::piece::Piece;

/// The name of the file in the database's directory.
pub(in crate::output) const CHUNKS: &str = "chunks";

/// An open chunk file, or `None` if the period has none.
pub(super) struct ChunkFile {
    file: Option<File>,
    end: u64,
}

impl ChunkFile {
    pub(super) fn open(dir: &Path) -> Result<Self, PeriodError> {
        match File::open(dir.join(CHUNKS)).and_then(|file| Ok((file.metadata()?.len(), file))) {
            Ok((end, file)) => Ok(Self { file: Some(file), end }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Ok(Self { file: None, end: 0 })
            }
            Err(error) => Err(PeriodError::of_io("cannot open the chunk file", &error)),
        }
    }

    /// Replaces the location in a stored piece, if it has one, with the bytes. Returns `None` if they are corrupt.
    pub(super) fn load(&self, piece: Piece) -> Result<Option<Piece>, PeriodError> {
        let Some(((range, checksum), file)) = location(&piece).zip(self.file.as_ref()) else {
            return Ok((!piece.is_whole()).then_some(piece));
        };
        let len = usize::try_from(range.end - range.start).unwrap_or(usize::MAX);
        let mut bytes = vec![0; len.min(BATCH_BYTES_MAX)];
        match file.read_exact_at(&mut bytes, range.start) {
            Ok(()) => Ok((crc(&[&bytes]) == checksum).then_some(Piece { bytes, ..piece })),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
            Err(error) => Err(PeriodError::of_io("cannot read a chunk", &error)),
        }
    }

    /// Returns whether the file ends before the bytes of a stored piece do.
    pub(super) fn lacks(&self, piece: &Piece) -> bool {
        location(piece).is_some_and(|(range, _)| range.end > self.end)
    }
}

/// Returns the range and the checksum of a stored piece that is in the file.
fn location(piece: &Piece) -> Option<(Range<u64>, u32)> {
    let mut fields = piece.is_whole().then_some(Fields(&piece.bytes))?;
    let (offset, len) = (fields.u64()?, fields.u32()?);
    Some((offset..offset.checked_add(len.into())?, fields.u32()?))
}
