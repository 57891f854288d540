//! The on-disk storage of one replica. It stores opaque keys and bytes, and knows nothing about Raft or jobs.
//! "Durable" means that `fdatasync` has returned.
//!
//! Start at [`Store`], which locks the data directory and exposes three components. Each is a cheap `Clone +
//! Send + Sync` handle with a blocking API.
//!
//! - [`Log`] (`log/`): numbered entries, and small named values such as the vote. One writer thread commits
//!   queued changes in groups, with one write and one sync each.
//! - [`StateStore`] (`state.redb`): the checkpoint of the in-memory state, the indexed history of finished
//!   jobs, and the snapshot stream that contains both.
//! - [`Output`] (`output/`): job output, in segments in order of arrival, with an index by job.
//!   [`Output::losses`] reports lost output, which can be fetched again from a peer.
//!
//! # Errors
//!
//! [`Error::Failed`] is permanent. A sync failed or a file broke, every later call on that component returns
//! the same error, and the replica should stop. [`Error::DiskFull`] is temporary. Nothing was changed, and
//! the same call succeeds once there is space. Check [`Store::has_free_space`] before accepting new work; it
//! returns false while the log still has space in reserve.

mod backup;
mod checked;
mod database;
mod directory;
mod disk;
mod error;
mod identity;
mod limits;
mod log;
mod metrics;
mod output;
mod state;
mod store;
#[cfg(test)]
mod testing;

pub use backup::{BackupEncoder, BackupReader};
pub use directory::is_in_use;
pub use directory::private::restrict_to_owner;
pub use disk::{FileHook, FreeSpace};
pub use error::Error;
pub use identity::level::StoredLevel;
pub use identity::{Identity, Lineage};
pub use limits::{
    ACTION_BYTES_MAX, AUDIT_BYTES_MAX, AUDIT_RECORDS_MAX, BATCH_BYTES_MAX, BLOCK_BYTES_MAX,
    CHUNK_BYTES_MAX, ENTRY_BYTES_MAX, FRAME_BYTES_MAX, HEADER_BYTES_MAX, NEW_WORK_FREE_BYTES,
    RECORD_BYTES_MAX, VALUE_BYTES_MAX,
};
pub use log::{Durable, Log, Scheduler, WritePermit};
pub use metrics::{Counter, Distribution, LatencyHistogram};
pub use output::{ANY_PERIOD, Append, Batch, LineRange, Loss, Output};
pub use state::snapshot::{
    Received, SnapshotDecoder, SnapshotItem, SnapshotReader, SnapshotWriter,
};
pub use state::{
    Audited, CheckpointHeader, Counted, Counts, Ended, FacetsOf, Filter, HistoryView, Key, KeySet,
    Kind, Latest, Oldest, Record, Removed, StateStore, StatsRow, ZoneFilter,
};
pub use store::{Disk, PEERS_FILE, StateRebuild, Store, Usage};
