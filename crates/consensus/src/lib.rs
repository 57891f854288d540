//! Raft consensus: turns a proposal on any replica into one log entry that all replicas apply.
//!
//! This crate has no HTTP and starts no processes. `stint-core` defines what commands mean, and
//! `stint-storage` owns the on-disk layout. Start reading at [`Replica`], the handle that the rest of the
//! program uses.
#![deny(missing_docs)]

mod apply;
mod blocking;
mod clock;
mod codec;
mod config;
mod damage;
mod error;
mod failure;
mod inner;
mod limits;
#[doc(hidden)]
pub mod measured;
mod measures;
mod members;
mod peer_service;
mod peers;
mod raft;
mod recovery;
mod replica;
mod requests;
mod snapshot;
mod tasks;
mod version;
pub mod wire;

pub use apply::events::Events;
pub use apply::recent::Happening;
pub use apply::witness::{Seen, Witness};
pub use blocking::{blocking, in_place};
pub use clock::WallClock;
pub use codec::audited::{AuditRecord, Origin};
pub use config::{Config, Keep, Member, Timing};
pub use damage::in_words as damage_in_words;
pub use error::Error;
pub use measures::Measures;
pub use members::condition::Condition;
pub use members::disks::may_begin;
pub use members::even_voters;
pub use members::level::check_level;
pub use members::status::{ClusterStatus, MemberStatus};
pub use raft::silence::Silence;
pub use recovery::join::{Joining, join, join_over};
pub use recovery::recover::{Recovered, Recovering, recover};
pub use recovery::repair::{Survivor, examine, repair};
pub use recovery::restore::{BackupInfo, read_backup, restore, verify_backup};
pub use replica::Replica;
pub use requests::audit::{AuditFilter, AuditPage};
pub use requests::backup::Backup;
pub use requests::compaction::Outdated;
pub use requests::memory::{Filling, Memory};
pub use requests::page::{JobPage, List, PageStart};
pub use version::{Build, VERSION};
