//! The faults, the targets, and the combinations that do not apply.

use std::fmt;

/// A fault. Its lowercase name is part of the cell's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// SIGKILL.
    Kill,
    /// SIGSTOP.
    Stop,
    /// SIGKILL for the process and its guardians at once.
    KillTree,
    /// SIGSTOP for the process and its guardians.
    StopTree,
    /// Frozen by a cgroup.
    Freeze,
    /// Cut off from all other replicas in both directions. Clients can still reach it.
    Partition,
    /// Receives nothing from other replicas, but can still send to them.
    OneWay,
    /// The other replicas can reach the target, but not each other.
    Bridge,
    /// 30% of the packets to the target are dropped.
    Loss,
    /// The wall clock jumps forward, and back again.
    Clock,
    /// The disk is full.
    Full,
    /// Writes to the disk block without an error.
    Hang,
    /// No writes reach the disk, and fsync fails with EIO.
    Eio,
    /// The disk is replaced by an empty one.
    Wipe,
    /// The disk is rolled back to a copy from before the fault.
    Rollback,
    /// SIGTERM and a restart. A worker is drained and resumed instead.
    Restart,
    /// A burst of CPU-bound jobs that never end.
    Overload,
}

/// The target of a fault. Its lowercase name is part of the cell's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FaultTarget {
    Leader,
    Follower,
    /// Enough replicas to break the quorum, including the leader.
    Majority,
    All,
    /// The part of one replica that runs jobs: its guardians.
    Worker,
    /// A remote worker. For a bridge fault, it is cut off from its current replica only.
    Remote,
}

/// One fault and one target.
pub(super) type Cell = (Fault, FaultTarget);

pub(super) const FAULTS: [Fault; 17] = [
    Fault::Kill,
    Fault::Stop,
    Fault::KillTree,
    Fault::StopTree,
    Fault::Freeze,
    Fault::Partition,
    Fault::OneWay,
    Fault::Bridge,
    Fault::Loss,
    Fault::Clock,
    Fault::Full,
    Fault::Hang,
    Fault::Eio,
    Fault::Wipe,
    Fault::Rollback,
    Fault::Restart,
    Fault::Overload,
];

pub(super) const TARGETS: [FaultTarget; 6] = [
    FaultTarget::Leader,
    FaultTarget::Follower,
    FaultTarget::Majority,
    FaultTarget::All,
    FaultTarget::Worker,
    FaultTarget::Remote,
];

/// The fault and target combinations that CI runs: each fault once, and each target at least once.
pub(super) const SUBSET: [Cell; 17] = [
    (Fault::Kill, FaultTarget::All),
    (Fault::Stop, FaultTarget::Worker),
    (Fault::KillTree, FaultTarget::Follower),
    (Fault::StopTree, FaultTarget::Leader),
    (Fault::Freeze, FaultTarget::Majority),
    (Fault::Partition, FaultTarget::Leader),
    (Fault::OneWay, FaultTarget::Leader),
    (Fault::Bridge, FaultTarget::Leader),
    (Fault::Loss, FaultTarget::All),
    (Fault::Clock, FaultTarget::Majority),
    (Fault::Full, FaultTarget::Leader),
    (Fault::Hang, FaultTarget::Leader),
    (Fault::Eio, FaultTarget::Leader),
    (Fault::Wipe, FaultTarget::Follower),
    (Fault::Rollback, FaultTarget::Follower),
    (Fault::Restart, FaultTarget::Remote),
    (Fault::Overload, FaultTarget::All),
];

/// Returns why this fault does not apply to this target, or `None` if it does.
pub(super) fn skip_reason(cell: Cell) -> Option<&'static str> {
    match cell {
        (Fault::Wipe | Fault::Rollback, FaultTarget::Majority | FaultTarget::All) => {
            Some("no guarantee covers losing the data of a majority")
        }
        (Fault::Bridge, FaultTarget::Majority | FaultTarget::All) => {
            Some("a bridge needs other replicas to connect")
        }
        (Fault::Partition | Fault::OneWay | Fault::Bridge | Fault::Loss, FaultTarget::Worker) => {
            Some("this worker only talks to its replica, in the same process; see follower")
        }
        (Fault::KillTree | Fault::StopTree, FaultTarget::Worker) => {
            Some("kill and stop already target the guardians alone")
        }
        (Fault::Clock, FaultTarget::Worker) => {
            Some("a guardian uses the boot-time clock, not the wall clock")
        }
        (
            Fault::Full | Fault::Hang | Fault::Eio | Fault::Wipe | Fault::Rollback,
            FaultTarget::Worker,
        ) => Some("this worker's files are on its replica's disk; see follower"),
        (
            Fault::Full | Fault::Hang | Fault::Eio | Fault::Wipe | Fault::Rollback,
            FaultTarget::Remote,
        ) => Some("a remote worker's disk holds no cluster data"),
        (Fault::Overload, target) if target != FaultTarget::All => {
            Some("all hosts share the processors of the test machine: see all")
        }
        _ => None,
    }
}

/// Looks up a cell by name.
pub(super) fn cell_by_name(name: &str) -> Option<Cell> {
    let all = FAULTS.iter().flat_map(|fault| TARGETS.map(|target| (*fault, target)));
    all.into_iter().find(|cell| name_of(*cell) == name)
}

pub(super) fn name_of((fault, target): Cell) -> String {
    format!("{fault}-{target}")
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

impl fmt::Display for FaultTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}
