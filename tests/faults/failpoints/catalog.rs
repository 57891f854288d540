//! The list of all failpoints.

/// A failpoint in a running replica.
#[derive(Debug, Clone, Copy)]
pub(super) struct Failpoint {
    pub(super) name: &'static str,
    pub(super) group: Group,
    /// Which replica reaches it.
    pub(super) target: FailpointTarget,
    /// The trigger that reaches the failpoint, in addition to the background load.
    pub(super) trigger: Trigger,
    /// How the replica reacts to an error there.
    pub(super) error: OnError,
}

/// Which test exercises a failpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Group {
    Log,
    State,
    Consensus,
    WorkerAndGateway,
    Snapshot,
    Compaction,
    Members,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailpointTarget {
    Leader,
    Follower,
    /// The first member, which joining replicas contact first.
    First,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trigger {
    Load,
    /// A client reads from the replica. The clients of the load may all have moved to other replicas.
    Read,
    /// A checkpoint is due.
    Checkpoint,
    /// The log is purged up to a checkpoint.
    Purge,
    /// Leadership is transferred.
    Transfer,
    /// A worker stops renewing its lease.
    LeaseExpiry,
    Backup,
    /// History is compacted.
    Compaction,
    /// SIGHUP.
    Sighup,
    /// SIGTERM.
    Stop,
    /// A returning follower needs a snapshot. The target is either that follower or the sender.
    Snapshot,
    /// A replica joins and is removed again.
    Join,
}

/// A replica's reaction to an error at a failpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OnError {
    /// The replica continues, and the operation is retried.
    Continues,
    /// The replica stops, because it can no longer trust its storage.
    Stops,
    /// The replica may stop or continue, depending on whether anything waited for the failed operation.
    MayStop,
}

const fn failpoint(
    name: &'static str,
    group: Group,
    target: FailpointTarget,
    trigger: Trigger,
    error: OnError,
) -> Failpoint {
    Failpoint { name, group, target, trigger, error }
}

use FailpointTarget::{First, Follower, Leader};
use Group::{Compaction, Consensus, Log, Members, Snapshot, State, WorkerAndGateway};
use OnError::{Continues, MayStop, Stops};

/// The failpoints of a running replica.
pub(super) const FAILPOINTS: &[Failpoint] = &[
    failpoint("storage::log::group", Log, Leader, Trigger::Load, Stops),
    failpoint("storage::log::synced", Log, Follower, Trigger::Load, Stops),
    failpoint("storage::log::purge", Log, Follower, Trigger::Purge, Stops),
    failpoint("storage::log::sweep", Log, Leader, Trigger::Purge, MayStop),
    failpoint("consensus::log::append", Log, Leader, Trigger::Load, Stops),
    failpoint("consensus::vote::save", Log, Follower, Trigger::Transfer, Stops),
    failpoint("consensus::vote::saved", Log, Follower, Trigger::Transfer, Stops),
    failpoint("consensus::upkeep::purge", Log, Follower, Trigger::Load, Continues),
    failpoint("storage::state::batch", State, Leader, Trigger::Checkpoint, Stops),
    failpoint("storage::state::put", State, Follower, Trigger::Checkpoint, Stops),
    failpoint("storage::checkpoint::begin", State, Follower, Trigger::Checkpoint, Stops),
    failpoint("storage::checkpoint::chunk", State, Leader, Trigger::Checkpoint, Stops),
    failpoint("storage::checkpoint::commit", State, Follower, Trigger::Checkpoint, Stops),
    failpoint("storage::checkpoint::committed", State, Leader, Trigger::Checkpoint, Stops),
    failpoint("storage::output::append", State, Follower, Trigger::Load, Stops),
    failpoint("storage::output::sync", State, Follower, Trigger::Checkpoint, Stops),
    failpoint("storage::output::synced", State, Follower, Trigger::Checkpoint, Stops),
    failpoint("consensus::checkpoint::build", State, Follower, Trigger::Checkpoint, Stops),
    failpoint("consensus::upkeep::checkpoint", State, Follower, Trigger::Load, Continues),
    failpoint("consensus::apply::begin", Consensus, Leader, Trigger::Load, Stops),
    failpoint("consensus::apply::applied", Consensus, Follower, Trigger::Load, Stops),
    failpoint("consensus::apply::kept", Consensus, Leader, Trigger::Load, Stops),
    failpoint("consensus::propose::begin", Consensus, Leader, Trigger::Load, Continues),
    failpoint("consensus::propose::answered", Consensus, Leader, Trigger::Load, Continues),
    failpoint("consensus::forward::send", Consensus, Follower, Trigger::Load, Continues),
    failpoint("consensus::forward::answered", Consensus, Follower, Trigger::Load, Continues),
    failpoint("consensus::forward::heard", Consensus, Leader, Trigger::Load, Continues),
    failpoint("consensus::read::index", Consensus, Leader, Trigger::Load, Continues),
    failpoint("consensus::read::ask", Consensus, Follower, Trigger::Read, Continues),
    failpoint("consensus::ticker::tick", Consensus, Leader, Trigger::Load, Continues),
    failpoint("consensus::ticker::expire", Consensus, Leader, Trigger::LeaseExpiry, Continues),
    failpoint("consensus::ticker::fire", Consensus, Leader, Trigger::Load, Continues),
    failpoint("consensus::clock::ask", Consensus, Leader, Trigger::Load, Continues),
    failpoint("consensus::peer::append", Consensus, Follower, Trigger::Load, Continues),
    failpoint("consensus::peer::vote", Consensus, Follower, Trigger::Transfer, Continues),
    failpoint("consensus::members::hand_over", Consensus, Leader, Trigger::Transfer, Continues),
    failpoint("consensus::backup::begin", WorkerAndGateway, Follower, Trigger::Backup, Continues),
    failpoint("consensus::backup::send", WorkerAndGateway, Follower, Trigger::Backup, Continues),
    failpoint("storage::snapshot::read", WorkerAndGateway, Follower, Trigger::Backup, Continues),
    failpoint("worker::life::register", WorkerAndGateway, Follower, Trigger::Stop, Continues),
    failpoint("worker::life::confirm", WorkerAndGateway, Follower, Trigger::Stop, Continues),
    failpoint("worker::life::renew", WorkerAndGateway, Follower, Trigger::Load, Continues),
    failpoint("worker::work::claim", WorkerAndGateway, Follower, Trigger::Load, Continues),
    failpoint("worker::work::finish", WorkerAndGateway, Leader, Trigger::Load, Continues),
    failpoint("worker::run::note", WorkerAndGateway, Follower, Trigger::Load, Continues),
    failpoint("worker::run::guardian", WorkerAndGateway, Follower, Trigger::Load, Continues),
    failpoint("worker::run::launch", WorkerAndGateway, Leader, Trigger::Load, Continues),
    failpoint("worker::pump::append", WorkerAndGateway, Follower, Trigger::Load, Continues),
    failpoint("worker::farewell::leave", WorkerAndGateway, Follower, Trigger::Stop, Continues),
    failpoint("gateway::frontend::request", WorkerAndGateway, Follower, Trigger::Load, Continues),
    failpoint("gateway::frontend::answer", WorkerAndGateway, Leader, Trigger::Load, Continues),
    failpoint("stint::reload::read", WorkerAndGateway, Follower, Trigger::Sighup, Continues),
    failpoint(
        "stint::certificates::reload",
        WorkerAndGateway,
        Follower,
        Trigger::Sighup,
        Continues,
    ),
    failpoint("storage::output::sweep", Compaction, Follower, Trigger::Compaction, Continues),
    failpoint("storage::output::anew", Compaction, Follower, Trigger::Compaction, Continues),
    failpoint("consensus::sweep::period", Compaction, Leader, Trigger::Compaction, Continues),
    failpoint("consensus::snapshot::send", Snapshot, Leader, Trigger::Snapshot, Continues),
    failpoint("consensus::snapshot::receive", Snapshot, Follower, Trigger::Snapshot, Continues),
    failpoint("consensus::snapshot::install", Snapshot, Follower, Trigger::Snapshot, Stops),
    failpoint("storage::state::rename", Snapshot, Follower, Trigger::Snapshot, Stops),
    failpoint("storage::state::renamed", Snapshot, Follower, Trigger::Snapshot, Stops),
    failpoint("storage::snapshot::write", Snapshot, Follower, Trigger::Snapshot, Continues),
    failpoint("storage::snapshot::finish", Snapshot, Follower, Trigger::Snapshot, Continues),
    failpoint("consensus::output::fetch", Snapshot, Follower, Trigger::Snapshot, Continues),
    failpoint("consensus::join::taken", Members, First, Trigger::Join, Continues),
    failpoint("consensus::members::add", Members, Leader, Trigger::Join, Continues),
    failpoint("consensus::members::promote", Members, Leader, Trigger::Join, Continues),
    failpoint("consensus::members::remove", Members, Leader, Trigger::Join, Continues),
];

/// The failpoints of `stint restore`, which runs before there is a replica.
pub(super) const RESTORE_FAILPOINTS: &[&str] = &[
    "consensus::restore::install",
    "consensus::restore::log",
    "storage::store::filled",
    "storage::file::write",
    "storage::file::rename",
];

/// The failpoint of `stint cluster join`.
pub(super) const JOIN_FAILPOINT: &str = "consensus::join::note";

/// The failpoints hit once when the feature level rises: one on every replica, and one on the leader.
pub(super) const LEVEL_FAILPOINTS: [&str; 2] = ["storage::level::raise", "consensus::level::raise"];
