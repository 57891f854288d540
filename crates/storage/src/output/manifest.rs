//! A period's manifest, stored outside its database. It records that the period exists and what its last sync
//! covered, which shows whether the database survived a crash intact.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use crate::Error;
use crate::checked::{Fields, crc, seal, unseal};
use crate::directory::io_error;

/// The checksum context, which distinguishes a manifest from other checksummed values.
const CONTEXT: &[u8] = b"period";

/// The manifest format. Format 2 added the generation.
const FORMAT: u32 = 2;

/// A summary of a set of pieces: their count and an order-independent hash.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Digest {
    count: u64,
    sum: u64,
}

impl Digest {
    pub(super) fn add(&mut self, digest: u64) {
        self.count = self.count.wrapping_add(1);
        self.sum ^= digest;
    }
}

/// Returns the hash of one piece.
pub(super) fn digest(key: &[u8], value: &[u8]) -> u64 {
    u64::from(crc(&[key, value])) << 32 | u64::from(crc(&[value, key]))
}

/// The contents of a manifest: the state of the database at its last sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Synced {
    /// The sync number. Each piece carries the number of the sync that covers it.
    pub(super) number: u64,
    /// The tally of all pieces up to this sync.
    pub(super) contents: Digest,
    /// Whether the database was closed cleanly after this sync, so that it needs no verification.
    pub(super) is_closed: bool,
    /// The number of rewrites of the period, which determines the database's directory.
    pub(super) generation: u32,
}

impl Synced {
    fn encode(&self) -> Vec<u8> {
        let mut body = self.number.to_le_bytes().to_vec();
        body.extend_from_slice(&self.contents.count.to_le_bytes());
        body.extend_from_slice(&self.contents.sum.to_le_bytes());
        body.push(u8::from(self.is_closed));
        body.extend_from_slice(&self.generation.to_le_bytes());
        seal(CONTEXT, &body)
    }

    /// Decodes a manifest, and returns whether it has extra fields from a newer version.
    fn decode(sealed: &[u8]) -> Option<(Self, bool)> {
        let mut fields = Fields(unseal(CONTEXT, sealed)?);
        let number = fields.u64()?;
        let contents = Digest { count: fields.u64()?, sum: fields.u64()? };
        let is_closed = fields.u8()? == 1;
        // Format 1 has no generation.
        let generation = fields.u32().unwrap_or(0);
        let is_newer = !fields.rest().is_empty();
        Some((Self { number, contents, is_closed, generation }, is_newer))
    }

    /// Reads a manifest, or returns `None` if it is corrupt. One from a newer version is an error, and must not be
    /// treated as corrupt or overwritten.
    pub(super) fn read(path: &Path) -> Result<Option<Self>, Error> {
        let sealed = std::fs::read(path).map_err(|error| io_error("read", path, error))?;
        match Self::decode(&sealed) {
            Some((_, true)) => {
                let (found, known) = (FORMAT + 1, FORMAT);
                Err(Error::NewerFormat { path: path.to_owned(), found, known })
            }
            other => Ok(other.map(|(synced, _)| synced)),
        }
    }

    /// Durably overwrites a manifest. The write fits one sector, so a power cut leaves the old or the new contents.
    pub(super) fn write(&self, path: &Path) -> Result<(), Error> {
        let file = File::options().write(true).open(path);
        file.and_then(|file| file.write_all_at(&self.encode(), 0).and_then(|()| file.sync_data()))
            .map_err(|error| io_error("write", path, error))
    }
}
