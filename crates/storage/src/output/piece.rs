//! Batches of output, and the pieces into which the databases of periods have split them.

use crate::checked::{Fields, unseal};

/// A batch of output lines, as it was appended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// The number of its first line.
    pub first_line: u64,
    /// The number of lines.
    pub line_count: u32,
    /// The lines, in the caller's encoding.
    pub bytes: Vec<u8>,
}

impl Batch {
    /// Returns the number of the line after its last.
    pub fn end(&self) -> u64 {
        self.first_line.saturating_add(u64::from(self.line_count))
    }
}

/// A batch to store, with its key.
#[derive(Debug, Clone)]
pub struct Append {
    /// The day on which the job was created, since the Unix epoch.
    pub period: u32,
    pub job: [u8; 16],
    pub batch: Batch,
    /// Whether the caller knows that the batch is not stored yet, which saves a lookup. A mistake only wastes space.
    pub is_new: bool,
}

/// The size of a piece key: job ID, first line and piece number, big-endian so that keys sort.
pub(super) const KEY_BYTES: usize = 26;

pub(super) fn key(job: &[u8; 16], first_line: u64, number: u16) -> [u8; KEY_BYTES] {
    let mut key = [0; KEY_BYTES];
    let (head, tail) = key.split_at_mut(16);
    head.copy_from_slice(job);
    let (line, piece) = tail.split_at_mut(8);
    line.copy_from_slice(&first_line.to_be_bytes());
    piece.copy_from_slice(&number.to_be_bytes());
    key
}

/// One piece of a batch.
pub(super) struct Piece {
    pub(super) first_line: u64,
    pub(super) number: u16,
    /// The number of the sync that covers it.
    pub(super) sync: u64,
    pub(super) line_count: u32,
    /// The number of pieces in the batch, or zero for one in the chunk file. The database then has the location of the
    /// bytes in their place.
    pub(super) pieces: u16,
    pub(super) bytes: Vec<u8>,
}

impl Piece {
    pub(super) fn is_whole(&self) -> bool {
        self.pieces == 0
    }
}

/// Decodes a stored piece, or returns `None` if it is corrupt.
pub(super) fn parse(key: &[u8], sealed: &[u8]) -> Option<Piece> {
    let mut fields = Fields(key);
    fields.array::<16>()?;
    let first_line = u64::from_be_bytes(fields.array()?);
    let number = u16::from_be_bytes(fields.array()?);
    let mut fields = Fields(unseal(key, sealed)?);
    let sync = fields.u64()?;
    let line_count = fields.u32()?;
    let pieces = u16::from_le_bytes(fields.array()?);
    Some(Piece { first_line, number, sync, line_count, pieces, bytes: fields.rest().to_vec() })
}

/// Reassembles batches from pieces in key order.
#[derive(Default)]
pub(super) struct Assembly {
    batch: Option<Batch>,
    next: u16,
    pieces: u16,
}

impl Assembly {
    /// Adds a piece, and returns the batch if it is now complete. Fails if the piece is not the expected one,
    /// which means that the batch was only partly written.
    pub(super) fn add(&mut self, piece: &Piece) -> Result<Option<Batch>, Incomplete> {
        if self.batch.is_none() {
            let Piece { first_line, line_count, pieces, .. } = *piece;
            self.batch = Some(Batch { first_line, line_count, bytes: Vec::new() });
            (self.next, self.pieces) = (0, pieces);
        }
        let Some(batch) = self.batch.as_mut() else { return Err(Incomplete) };
        let follows = piece.number == self.next && piece.first_line == batch.first_line;
        if !follows || piece.pieces != self.pieces {
            return Err(Incomplete);
        }
        batch.bytes.extend_from_slice(&piece.bytes);
        self.next += 1;
        Ok(if self.next >= self.pieces { self.batch.take() } else { None })
    }
}

/// The error for a partly written batch.
pub(super) struct Incomplete;
