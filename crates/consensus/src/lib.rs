//! Raft consensus: turns a proposal on any replica into one log entry that all replicas apply.
//!
//! This crate has no HTTP and starts no processes. `stint-core` defines what commands mean, and
//! `stint-storage` owns the on-disk layout. Start reading at [`Replica`], the handle that the rest of the
//! program uses.
#![deny(missing_docs)]

mod apply;
mod blocking;
mod clock;
mod config;
mod error;
mod failure;
mod formation;
mod limits;
mod members;
mod memory;
mod peer_service;
mod peers;
mod raft;
mod raft_types;
mod recovery;
mod replica;
mod requests;
mod secret_keys;
mod snapshot;
mod tasks;

pub use apply::audit_lines::log_audit_after;
pub use apply::caller_team::team_of_token;
pub use apply::events::Events;
pub use apply::observer::{AppliedEntry, ApplyObserver};
pub use apply::recent::EntryEvents;
pub use blocking::{blocking, in_place};
pub use clock::WallClock;
pub use config::{Addresses, Config, LogRetention, Member, Timing};
pub use error::Error;
pub use failure::damage::describe as describe_damage;
pub use formation::directory::FormationRecord;
pub use formation::repair_check::{RepairContacts, check_needs_repair};
pub use formation::startup::{FormationConfig, form};
pub use formation::transport::PeerList;
pub use members::admission::check_can_bootstrap;
pub use members::changes::even_voters_warning;
pub use members::level::check_level;
pub use members::status::{ClusterStatus, MemberStatus};
pub use memory::{Memory, MemoryUsage};
pub use peers::build::Build;
pub use peers::condition::Condition;
pub use peers::warning::{Warning, WarningKind};
pub use raft::leader_contact::LeaderOutage;
pub use recovery::join::{JoinConfig, join, join_managed, join_via};
pub use recovery::new_cluster::NewCluster;
pub use recovery::recover::{RecoverConfig, Recovered, recover};
pub use recovery::rehearsal::{Rehearsal, rehearse};
pub use recovery::repair::{SurvivorInfo, examine, repair};
pub use recovery::restore::{BackupFile, BackupInfo, restore};
pub use recovery::skip::{EntryToSkip, examine_entry, skip_entry};
pub use replica::Replica;
pub use replica::audit::{AuditFilter, AuditPage};
pub use replica::compaction::CompactionBatch;
pub use replica::count::JobCounts;
pub use replica::runs::Gathered;
pub use replica::stats::RaftStats;
pub use requests::backup::Backup;
pub use requests::page::{JobPage, List, PageStart};
pub use secret_keys::cipher::RecoveryKey;
pub use stint_codec::{AuditRecord, Origin, RevisionBody, VERSION, shorten};
pub use stint_storage::{Counter, Distribution, LatencyHistogram};
