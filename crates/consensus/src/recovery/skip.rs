//! Voids one entry that no replica can apply, and keeps the rest of the log. `raft/skipped.rs` explains how.
//!
//! Skipping an entry that was applied changes the outcome of all later ones: finished jobs run again, under lease
//! numbers that were already used. The replica must therefore have stopped on the entry, or fail on it in a replay in
//! memory. The replay covers older versions, which record no index, and replicas that had not reached the entry.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use bytes::Bytes;
use openraft::EntryPayload;
use stint_codec::{DecodeError, decode_audited, describe_proposal};
use stint_core::{Command, LeaseId, Level, State, WorkerId};
use stint_storage::Store;

use crate::apply::applied::restore_view;
use crate::apply::failed_entry;
use crate::error::Error;
use crate::failure::Failure;
use crate::limits::APPLY_BATCH_BYTES;
use crate::raft::log_store::COMMITTED;
use crate::raft::skipped::Skipped;
use crate::raft_types::{LeaderId, decode_entry};
use crate::recovery::repair::{open, stored_id};
use crate::recovery::restore::invalid;

/// The entry to skip, as one replica has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntryToSkip {
    /// A command that fails, described with its user.
    Command(String),
    /// A command that fails now, although jobs were claimed and finished after it.
    AppliedBefore(String),
    /// A command that the replica does not know to be committed, and that does not fail in memory.
    NotReached(String),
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
    // An older version might apply the entry, so it must refuse the directory.
    store.level().raise(Level::FLOOR.get())?;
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
        let command = classify(store, index, describe_proposal(&payload.0))?;
        return Ok((command, Some(entry.log_id.leader_id)));
    }
    if is_committed(store, index)? {
        return Err(invalid(format!("entry {index} has no command to skip; check the index")));
    }
    // This entry was never committed, if the other replicas have a command in its place.
    Ok((EntryToSkip::Missing, None))
}

fn is_committed(store: &Store, index: u64) -> Result<bool, Error> {
    Ok(stored_id(store, COMMITTED)?.is_some_and(|committed| committed.index >= index))
}

/// Decides whether the command at `index` may be skipped.
fn classify(store: &Store, index: u64, description: String) -> Result<EntryToSkip, Error> {
    let skipped = Skipped::read(store)?;
    let recorded = failed_entry::read(&store.log)?.filter(|failed| !skipped.contains(*failed));
    let replica = Store::identity_of(store.dir())?.and_then(|found| WorkerId::new(found.replica));
    let failure = Failure::new(replica.ok_or_else(|| invalid("the directory has no replica id"))?);
    let mut view = restore_view(store, &failure).map_err(Error::failed)?;
    let first = view.applied.map_or(0, |id| id.index + 1);
    let mut last_lease = LeaseId::default();
    let replayed = find_command(store, first, index + 1, |at, proposal| {
        if at == index {
            last_lease = view.state.parts().last_lease;
        }
        fails(&mut view.state, proposal)
    })?;
    let failed = replayed.or(recorded);
    if let Some(failed) = failed.filter(|failed| *failed != index) {
        return Err(invalid(format!("this replica fails on entry {failed}, not on entry {index}")));
    }
    // A worker learns of a lease only from a replica that has applied the claim.
    let ends_later_run = |_, proposal: &[u8]| {
        matches!(decode_audited(proposal), Ok((_, Command::Finish { runs, .. }, _))
            if runs.iter().any(|run| run.lease > last_lease))
    };
    let was_applied = find_command(store, index + 1, u64::MAX, ends_later_run)?.is_some();
    match failed {
        Some(_) if was_applied => Ok(EntryToSkip::AppliedBefore(description)),
        Some(_) => Ok(EntryToSkip::Command(description)),
        None if was_applied || is_committed(store, index)? => Err(invalid(format!(
            "this replica has not failed on entry {index} ({description}), and skipping an applied entry makes \
             finished jobs run again. Start the replica with this version: if it stops, its error names the entry \
             to skip"
        ))),
        None => Ok(EntryToSkip::NotReached(description)),
    }
}

/// Applies a proposal, and returns whether that would stop a replica with the advice to skip it.
pub(super) fn fails(state: &mut State, proposal: &[u8]) -> bool {
    match decode_audited(proposal) {
        Ok((at, command, _)) => {
            catch_unwind(AssertUnwindSafe(|| state.apply(at, command))).is_err()
        }
        Err(DecodeError::Invalid { .. }) => true,
        Err(DecodeError::TooNew { .. }) => false,
    }
}

/// Returns the first index from `first` to before `end` whose command is not skipped and matches.
pub(super) fn find_command(
    store: &Store,
    first: u64,
    end: u64,
    mut matches: impl FnMut(u64, &[u8]) -> bool,
) -> Result<Option<u64>, Error> {
    let skipped = Skipped::read(store)?;
    let mut next = first;
    while next < end {
        let entries = store.log.read(next, end, APPLY_BATCH_BYTES)?;
        let Some((last, _)) = entries.last() else { break };
        next = last + 1;
        for (index, bytes) in entries {
            let entry = skipped.void(decode_entry(Bytes::from(bytes))?);
            if let EntryPayload::Normal(payload) = entry.payload
                && matches(index, &payload.0)
            {
                return Ok(Some(index));
            }
        }
    }
    Ok(None)
}
