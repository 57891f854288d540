//! The list of all failpoints.

/// A failpoint in a running replica.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place {
    pub(super) name: &'static str,
    pub(super) part: Part,
    /// Which replica reaches it.
    pub(super) at: At,
    /// What leads to it, in addition to the background load.
    pub(super) by: By,
    /// How the replica reacts to an error there.
    pub(super) error: Then,
}

/// Which test exercises a failpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Log,
    State,
    Consensus,
    Edge,
    Snapshot,
    Sweep,
    Members,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum At {
    Leader,
    Follower,
    /// The first member, which joining replicas contact first.
    First,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum By {
    Load,
    /// A checkpoint is due.
    Checkpoint,
    /// The log is purged up to a checkpoint.
    Purge,
    /// Leadership is transferred.
    Transfer,
    /// A worker stops renewing its lease.
    Silence,
    Backup,
    /// History is compacted.
    Compaction,
    /// SIGHUP.
    HangUp,
    /// SIGTERM.
    Stop,
    /// A returning follower needs a snapshot. The target is either that follower or the sender.
    Snapshot,
    /// A replica joins and is removed again.
    Join,
}

/// A replica's reaction to an error at a failpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Then {
    /// The replica continues, and the operation is retried.
    GoesOn,
    /// The replica stops, because it can no longer trust its storage.
    Stops,
    /// The replica may stop or continue, depending on whether anything waited for the failed operation.
    Either,
}

const fn place(name: &'static str, part: Part, at: At, by: By, error: Then) -> Place {
    Place { name, part, at, by, error }
}

use At::{First, Follower, Leader};
use Part::{Consensus, Edge, Log, Members, Snapshot, State, Sweep};
use Then::{Either, GoesOn, Stops};

/// The failpoints of a running replica.
pub(super) const PLACES: &[Place] = &[
    place("storage::log::group", Log, Leader, By::Load, Stops),
    place("storage::log::synced", Log, Follower, By::Load, Stops),
    place("storage::log::purge", Log, Follower, By::Purge, Stops),
    place("storage::log::sweep", Log, Leader, By::Purge, Either),
    place("consensus::log::append", Log, Leader, By::Load, Stops),
    place("consensus::vote::save", Log, Follower, By::Transfer, Stops),
    place("consensus::vote::saved", Log, Follower, By::Transfer, Stops),
    place("consensus::upkeep::purge", Log, Follower, By::Load, GoesOn),
    place("storage::state::batch", State, Leader, By::Checkpoint, Stops),
    place("storage::state::put", State, Follower, By::Checkpoint, Stops),
    place("storage::checkpoint::begin", State, Follower, By::Checkpoint, Stops),
    place("storage::checkpoint::chunk", State, Leader, By::Checkpoint, Stops),
    place("storage::checkpoint::commit", State, Follower, By::Checkpoint, Stops),
    place("storage::checkpoint::committed", State, Leader, By::Checkpoint, Stops),
    place("storage::output::append", State, Follower, By::Load, Stops),
    place("storage::output::sync", State, Follower, By::Checkpoint, Stops),
    place("storage::output::synced", State, Follower, By::Checkpoint, Stops),
    place("consensus::checkpoint::build", State, Follower, By::Checkpoint, Stops),
    place("consensus::upkeep::checkpoint", State, Follower, By::Load, GoesOn),
    place("consensus::apply::begin", Consensus, Leader, By::Load, Stops),
    place("consensus::apply::applied", Consensus, Follower, By::Load, Stops),
    place("consensus::apply::kept", Consensus, Leader, By::Load, Stops),
    place("consensus::propose::begin", Consensus, Leader, By::Load, GoesOn),
    place("consensus::propose::answered", Consensus, Leader, By::Load, GoesOn),
    place("consensus::forward::send", Consensus, Follower, By::Load, GoesOn),
    place("consensus::forward::answered", Consensus, Follower, By::Load, GoesOn),
    place("consensus::forward::heard", Consensus, Leader, By::Load, GoesOn),
    place("consensus::read::index", Consensus, Leader, By::Load, GoesOn),
    place("consensus::read::ask", Consensus, Follower, By::Load, GoesOn),
    place("consensus::ticker::tick", Consensus, Leader, By::Load, GoesOn),
    place("consensus::ticker::expire", Consensus, Leader, By::Silence, GoesOn),
    place("consensus::ticker::fire", Consensus, Leader, By::Load, GoesOn),
    place("consensus::clock::ask", Consensus, Leader, By::Load, GoesOn),
    place("consensus::peer::append", Consensus, Follower, By::Load, GoesOn),
    place("consensus::peer::vote", Consensus, Follower, By::Transfer, GoesOn),
    place("consensus::members::hand_over", Consensus, Leader, By::Transfer, GoesOn),
    place("consensus::backup::begin", Edge, Follower, By::Backup, GoesOn),
    place("consensus::backup::send", Edge, Follower, By::Backup, GoesOn),
    place("storage::snapshot::read", Edge, Follower, By::Backup, GoesOn),
    place("worker::life::register", Edge, Follower, By::Stop, GoesOn),
    place("worker::life::confirm", Edge, Follower, By::Stop, GoesOn),
    place("worker::life::renew", Edge, Follower, By::Load, GoesOn),
    place("worker::work::claim", Edge, Follower, By::Load, GoesOn),
    place("worker::work::finish", Edge, Leader, By::Load, GoesOn),
    place("worker::run::note", Edge, Follower, By::Load, GoesOn),
    place("worker::run::guardian", Edge, Follower, By::Load, GoesOn),
    place("worker::run::launch", Edge, Leader, By::Load, GoesOn),
    place("worker::pump::append", Edge, Follower, By::Load, GoesOn),
    place("worker::farewell::leave", Edge, Follower, By::Stop, GoesOn),
    place("gateway::frontend::request", Edge, Follower, By::Load, GoesOn),
    place("gateway::frontend::answer", Edge, Leader, By::Load, GoesOn),
    place("stint::reload::read", Edge, Follower, By::HangUp, GoesOn),
    place("stint::certificates::reload", Edge, Follower, By::HangUp, GoesOn),
    place("storage::output::sweep", Sweep, Follower, By::Compaction, GoesOn),
    place("storage::output::anew", Sweep, Follower, By::Compaction, GoesOn),
    place("consensus::sweep::period", Sweep, Leader, By::Compaction, GoesOn),
    place("consensus::snapshot::send", Snapshot, Leader, By::Snapshot, GoesOn),
    place("consensus::snapshot::receive", Snapshot, Follower, By::Snapshot, GoesOn),
    place("consensus::snapshot::install", Snapshot, Follower, By::Snapshot, Stops),
    place("storage::state::rename", Snapshot, Follower, By::Snapshot, Stops),
    place("storage::state::renamed", Snapshot, Follower, By::Snapshot, Stops),
    place("storage::snapshot::write", Snapshot, Follower, By::Snapshot, GoesOn),
    place("storage::snapshot::finish", Snapshot, Follower, By::Snapshot, GoesOn),
    place("consensus::output::fetch", Snapshot, Follower, By::Snapshot, GoesOn),
    place("consensus::join::taken", Members, First, By::Join, GoesOn),
    place("consensus::members::add", Members, Leader, By::Join, GoesOn),
    place("consensus::members::promote", Members, Leader, By::Join, GoesOn),
    place("consensus::members::remove", Members, Leader, By::Join, GoesOn),
];

/// The failpoints of `stint restore`, which runs before there is a replica.
pub(super) const OF_RESTORE: &[&str] = &[
    "consensus::restore::install",
    "consensus::restore::log",
    "storage::store::filled",
    "storage::file::write",
    "storage::file::rename",
];

/// The failpoint of `stint cluster join`.
pub(super) const OF_JOIN: &str = "consensus::join::note";

/// The failpoints hit once when the feature level rises: one on every replica, and one on the leader.
pub(super) const OF_LEVEL: [&str; 2] = ["storage::level::raise", "consensus::level::raise"];
