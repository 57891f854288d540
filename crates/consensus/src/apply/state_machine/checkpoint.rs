//! Writes checkpoints concurrently with the applier, and verifies each before it replaces the previous one.
//!
//! A checkpoint that a start could not load is discarded. The replica then keeps running on the previous checkpoint
//! and the log after it, which is not purged. Stopping would not help, because a replay ends in the same state.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::RaftSnapshotBuilder;
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};
use stint_codec::{decode_header, encode_chunks, encode_header};
use stint_core::{Parts, invariant};
use stint_failpoint::failpoint;
use stint_storage::Error as StorageError;

use crate::apply::applied::Applied;
use crate::apply::state_machine::fatal::panic_text;
use crate::blocking::blocking;
use crate::limits::history::{CHECKPOINT_PAYOFF, STOP_WORK_DIVISOR};
use crate::limits::{MEMORY_FULL_PERCENT, VERIFIED_JOB_BYTES};
use crate::raft_types::{
    StoredMembership, Types, log_id_of, log_id_to_wire, stored_membership_of,
    stored_membership_to_wire,
};
use crate::snapshot::SnapshotData;

/// Returns the last checkpoint as an openraft snapshot.
pub(super) fn current(
    applied: &Applied,
) -> Result<Option<SnapshotOf<Types, SnapshotData>>, io::Error> {
    let header = applied.store.state.checkpoint();
    let Some(header) = header.map_err(|error| applied.fail("the checkpoint", &error))? else {
        return Ok(None);
    };
    let (_, last, membership) = decode_header(&header.header)?;
    let meta = SnapshotMetaOf::<Types> {
        last_log_id: last.as_ref().map(log_id_of),
        last_membership: stored_membership_of(membership)?,
    };
    let snapshot = SnapshotData::Stored(applied.store.state.clone());
    Ok(Some(SnapshotOf::<Types, SnapshotData> { meta, snapshot }))
}

/// The openraft snapshot builder, which writes a checkpoint.
pub(crate) struct Checkpointer(pub(super) Arc<Applied>);

impl RaftSnapshotBuilder<Types> for Checkpointer {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<Types, SnapshotData>, io::Error> {
        let applied = Arc::clone(&self.0);
        let build = blocking(move || {
            failpoint!("consensus::checkpoint::build")?;
            let _exclusive = applied.checkpointing.lock();
            write(&applied)?;
            // openraft ignores a snapshot that is not newer than its last one.
            Ok::<_, io::Error>(current(&applied)?.unwrap_or_else(|| SnapshotOf::<
                Types,
                SnapshotData,
            > {
                meta: SnapshotMetaOf::<Types> {
                    last_log_id: None,
                    last_membership: StoredMembership::default(),
                },
                snapshot: SnapshotData::Stored(applied.store.state.clone()),
            }))
        });
        build.await.map_err(io::Error::other)?
    }
}

impl Applied {
    /// Writes a checkpoint if that is quicker than the replay that it saves the next start. Raft is not notified, and
    /// therefore purges nothing. `base` is as for [`Self::is_checkpoint_due`].
    pub(crate) fn checkpoint_before_stop(&self, base: u64) -> Result<(), io::Error> {
        let _exclusive = self.checkpointing.lock();
        let threshold =
            self.work.threshold(&self.read().state, base, CHECKPOINT_PAYOFF) / STOP_WORK_DIVISOR;
        if self.work.pending() <= threshold || !self.store.has_free_space().unwrap_or(false) {
            return Ok(());
        }
        write(self)
    }
}

/// Replaces the checkpoint, unless the new one is invalid.
fn write(applied: &Applied) -> Result<(), io::Error> {
    let buffer = applied.retry_while_full("history", || applied.flushed())?;
    // The applier records its failure before it releases the buffer. The state may then be half changed.
    if applied.failure.current_error().is_some() {
        return Ok(());
    }
    applied.retry_while_full("statistics", || applied.try_flush_stats(&buffer))?;
    let bytes = applied.bytes.load(Ordering::Relaxed);
    let (work, mut size) = (applied.work.total(), 0);
    let view = applied.read();
    let (parts, last, membership) = (view.state.parts(), view.applied, view.membership.clone());
    // Rebuilding the state takes memory, and checking it in place delays the applier.
    let rebuilds = can_rebuild(applied, &parts);
    let checked =
        if rebuilds { Ok(()) } else { unless_panic(|| Ok(invariant::check(&view.state)?)) };
    drop((view, buffer));
    let index = last.as_ref().map_or(0, |id| id.index);
    let last = last.as_ref().map(log_id_to_wire);
    let header = encode_header(&parts, last, stored_membership_to_wire(&membership));
    // The log may be purged after this, so everything must be durable. Sync output first; the
    // checkpoint's commit also syncs all earlier history writes.
    applied.retry_while_full("output", || applied.store.output.sync())?;
    let problem = applied.retry_while_full("the checkpoint", || {
        let written = checked.clone().and_then(|()| {
            size = 0;
            let chunks = encode_chunks(parts.clone()).inspect(|chunk| size += chunk.len());
            applied.store.state.write_verified_checkpoint(index, &header, chunks, |stored| {
                unless_panic(|| load(&header, stored, &parts, rebuilds))
            })
        });
        match written {
            Err(error @ (StorageError::BadCheckpoint { .. } | StorageError::TooLarge { .. })) => {
                Ok(Some(error))
            }
            other => other.map(|()| None),
        }
    })?;
    let warning = problem.map(|problem| {
        tracing::error!(index, %problem, "discarding an invalid checkpoint");
        format!(
            "the checkpoint at entry {index} was invalid and was discarded: {problem}. This is a bug in stint. \
             Nothing is lost, but the log grows until a later checkpoint is valid. If the problem names a job, \
             cancel it"
        )
    });
    *applied.checkpoint_warning.lock() = warning;
    // After a discarded checkpoint, this delays the next attempt.
    applied.bytes_checkpointed.store(bytes, Ordering::Relaxed);
    applied.work.record_checkpoint(work, size);
    Ok(())
}

/// Returns whether a second set of indexes fits into memory without making the replica reject new work.
fn can_rebuild(applied: &Applied, parts: &Parts) -> bool {
    let usage = applied.memory.usage();
    let extra = u64::try_from(parts.jobs.len()).unwrap_or(u64::MAX) * VERIFIED_JOB_BYTES;
    usage.used_bytes + extra < usage.threshold(MEMORY_FULL_PERCENT)
}

type Checked = Result<(), Box<dyn std::error::Error>>;

/// Decodes a checkpoint as a start would. Only if it `rebuilds` the state, it also checks the invariants.
fn load(
    header: &[u8],
    chunks: &mut dyn Iterator<Item = Result<Vec<u8>, StorageError>>,
    original: &Parts,
    rebuilds: bool,
) -> Checked {
    let (mut restored, _, membership) = decode_header(header)?;
    stored_membership_of(membership)?;
    for chunk in chunks {
        restored.add_sharing(&chunk?, original)?;
    }
    if rebuilds {
        restored.finish()?;
    }
    Ok(())
}

/// Runs a check that may panic on an inconsistent state, and converts its failure.
fn unless_panic(check: impl FnOnce() -> Checked) -> Result<(), StorageError> {
    let detail = match catch_unwind(AssertUnwindSafe(check)) {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(panic) => panic_text(panic.as_ref()).to_owned(),
    };
    Err(StorageError::BadCheckpoint { detail })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_invariant_fails_the_verification() {
        let parts = Parts { is_closed: true, ..Parts::default() };
        let header =
            encode_header(&parts, None, stored_membership_to_wire(&StoredMembership::default()));
        let error = load(&header, &mut std::iter::empty(), &parts, true).unwrap_err();
        assert!(error.to_string().contains("lacks a non-expiring admin token"), "{error}");
    }
}
