//! A period's list of the synced pieces that were removed or replaced since.
//!
//! sled can write a removal before the manifest records it. After a kill, this list tells such a piece from a lost one.
//! It is not synced, and its errors are ignored, because a missing entry only causes a needless report of a loss.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use crate::checked::Fields;
use crate::output::manifest::digest;
use crate::output::piece::parse;

/// The file, whose entries have the period's last sync number, the piece's sync number and its digest.
pub(super) struct Removals(PathBuf);

impl Removals {
    pub(super) fn of(dir: &Path) -> Self {
        Self(dir.join("removals"))
    }

    /// Records a stored piece before it is removed or replaced. `synced` is the number of the last sync.
    pub(super) fn record(&self, synced: u64, key: &[u8], value: &[u8]) {
        if let Some(piece) = parse(key, value).filter(|piece| piece.sync <= synced) {
            let entry = [synced, piece.sync, digest(key, value)].map(u64::to_le_bytes);
            let file = File::options().append(true).create(true).open(&self.0);
            drop(file.and_then(|mut file| file.write_all(entry.as_flattened())));
        }
    }

    /// Returns the digests of the pieces that the sync `number` covered, and that may have been removed since.
    pub(super) fn since(&self, number: u64) -> BTreeSet<u64> {
        let bytes = fs::read(&self.0).unwrap_or_default();
        let mut fields = Fields(&bytes);
        let entries = std::iter::from_fn(|| Some((fields.u64()?, fields.u64()?, fields.u64()?)));
        entries
            .filter(|(synced, sync, _)| (*sync..=*synced).contains(&number))
            .map(|(_, _, digest)| digest)
            .collect()
    }

    /// Removes the list, after the manifest has recorded its removals.
    pub(super) fn clear(&self) {
        drop(fs::remove_file(&self.0));
    }
}
