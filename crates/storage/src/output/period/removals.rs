//! A period's list of the synced pieces that were removed or replaced since.
//!
//! sled could write a removal before the manifest recorded it. After a kill, this list tells such a piece from a lost one.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::checked::Fields;

/// Returns the digests of the pieces that the sync `number` covered, and that may have been removed since.
pub(super) fn since(dir: &Path, number: u64) -> BTreeSet<u64> {
    let bytes = fs::read(dir.join("removals")).unwrap_or_default();
    let mut fields = Fields(&bytes);
    // Each entry has the period's last sync number, the piece's sync number and its digest.
    let entries = std::iter::from_fn(|| Some((fields.u64()?, fields.u64()?, fields.u64()?)));
    entries
        .filter(|(synced, sync, _)| (*sync..=*synced).contains(&number))
        .map(|(_, _, digest)| digest)
        .collect()
}
