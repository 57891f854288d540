//! Voids one entry that no replica can apply, and keeps the rest of the log. `raft/skipped.rs` explains how.

use std::path::Path;

use bytes::Bytes;
use openraft::EntryPayload;
use stint_codec::{describe_proposal, wire_level};
use stint_core::Level;
use stint_storage::Store;

use crate::error::Error;
use crate::raft::log_store::COMMITTED;
use crate::raft::skipped::Skipped;
use crate::raft_types::{LeaderId, decode_entry};
use crate::recovery::repair::{open, stored_id};
use crate::recovery::restore::invalid;

/// The entry to skip, as one replica has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntryToSkip {
    /// A command, described with its user.
    Command(String),
    /// The replica has not received the entry.
    Missing,
    /// The replica skips it already.
    Skipped,
}

/// Looks up the entry to skip in the data directory of a stopped replica.
///
/// # Errors
/// [`Error::Invalid`] if it cannot be skipped; [`Error::Storage`] if the directory is in use or corrupt.
pub fn examine_entry(dir: &Path, index: u64) -> Result<EntryToSkip, Error> {
    find(&open(dir)?, index).map(|(entry, _)| entry)
}

/// Makes a stopped replica skip an entry, and reject the replicas that do not. Repeating it changes nothing.
///
/// # Errors
/// The errors of [`examine_entry`], in which case nothing is changed.
pub fn skip_entry(dir: &Path, index: u64) -> Result<(), Error> {
    let store = open(dir)?;
    let (entry, leader) = find(&store, index)?;
    if entry == EntryToSkip::Skipped {
        return Ok(());
    }
    // An older version would apply the entry, so it must refuse the directory.
    store.level().raise(wire_level(Level::SEVENTH))?;
    Skipped::read(&store)?.add(&store, index, leader)
}

/// Returns the entry, and the leader that wrote it if it is a command.
fn find(store: &Store, index: u64) -> Result<(EntryToSkip, Option<LeaderId>), Error> {
    if Skipped::read(store)?.contains(index) {
        return Ok((EntryToSkip::Skipped, None));
    }
    if let Some(checkpoint) = store.state.checkpoint()?.filter(|it| it.index >= index) {
        return Err(invalid(format!(
            "this replica has applied entry {index}: its checkpoint is at entry {}. Check the index. If the other \
             replicas skip this entry, remove this replica and join a new one",
            checkpoint.index
        )));
    }
    let stored = store.log.read(index, index.saturating_add(1), 0)?.pop();
    let Some((_, bytes)) = stored else { return Ok((EntryToSkip::Missing, None)) };
    let entry = decode_entry(Bytes::from(bytes))?;
    if let EntryPayload::Normal(payload) = &entry.payload {
        let command = EntryToSkip::Command(describe_proposal(&payload.0));
        return Ok((command, Some(entry.log_id.leader_id)));
    }
    if stored_id(store, COMMITTED)?.is_some_and(|committed| committed.index >= index) {
        return Err(invalid(format!("entry {index} has no command to skip; check the index")));
    }
    // This entry was never committed, if the other replicas have a command in its place.
    Ok((EntryToSkip::Missing, None))
}
