//! What can go wrong, to whom, and which of the two together make no sense.

use std::fmt;

/// What goes wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// kill -9.
    Kill,
    /// SIGSTOP.
    Stop,
    /// kill -9, and the guardians of its runs in the same moment.
    KillWhole,
    /// SIGSTOP, and the guardians of its runs with it.
    StopWhole,
    /// Frozen by a cgroup.
    Freeze,
    /// Neither hears nor is heard by any other replica; clients reach it.
    Partition,
    /// Hears no other replica, and is heard by all.
    OneWay,
    /// The others hear it and do not hear each other: it is the bridge between them.
    Bridge,
    /// Of all packets to it 30 % are lost.
    Loss,
    /// The wall clock jumps forward, and back again.
    Clock,
    /// The disk is full.
    Full,
    /// The disk takes nothing and says nothing: whoever writes to it waits.
    Hang,
    /// Nothing reaches the disk any more, and fsync says EIO.
    Eio,
    /// The disk is gone, and there is an empty one in its place.
    Wipe,
    /// The disk goes back to a copy from before the fault.
    Back,
    /// SIGTERM, and a start. Of a worker: it is drained, and resumed.
    Restart,
    /// A burst of jobs that compute without end.
    Overload,
}

/// Whom it befalls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Leader,
    Follower,
    /// As many as nothing can be agreed on without, the leader among them.
    Majority,
    All,
    /// Of one replica the part that runs jobs: the guardians of its runs.
    Worker,
    /// A worker without a vote. Its bridge is the other replicas, when it is cut from its own.
    Machine,
}

/// One fault and one target.
pub(super) type Cell = (Fault, Target);

pub(super) const FAULTS: [Fault; 17] = [
    Fault::Kill,
    Fault::Stop,
    Fault::KillWhole,
    Fault::StopWhole,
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
    Fault::Back,
    Fault::Restart,
    Fault::Overload,
];

pub(super) const TARGETS: [Target; 6] = [
    Target::Leader,
    Target::Follower,
    Target::Majority,
    Target::All,
    Target::Worker,
    Target::Machine,
];

/// Each fault once, and each target at least once: for each commit.
pub(super) const SUBSET: [Cell; 17] = [
    (Fault::Kill, Target::All),
    (Fault::Stop, Target::Worker),
    (Fault::KillWhole, Target::Follower),
    (Fault::StopWhole, Target::Leader),
    (Fault::Freeze, Target::Majority),
    (Fault::Partition, Target::Leader),
    (Fault::OneWay, Target::Leader),
    (Fault::Bridge, Target::Leader),
    (Fault::Loss, Target::All),
    (Fault::Clock, Target::Majority),
    (Fault::Full, Target::Leader),
    (Fault::Hang, Target::Leader),
    (Fault::Eio, Target::Leader),
    (Fault::Wipe, Target::Follower),
    (Fault::Back, Target::Follower),
    (Fault::Restart, Target::Machine),
    (Fault::Overload, Target::All),
];

/// Why there is no such cell.
pub(super) fn senseless(cell: Cell) -> Option<&'static str> {
    match cell {
        (Fault::Wipe | Fault::Back, Target::Majority | Target::All) => {
            Some("what most disks had is gone: no promise is about that")
        }
        (Fault::Bridge, Target::Majority | Target::All) => {
            Some("who is a bridge has others to be one between")
        }
        (Fault::Partition | Fault::OneWay | Fault::Bridge | Fault::Loss, Target::Worker) => {
            Some("a worker speaks to no one but its own replica, in one process: see follower")
        }
        (Fault::KillWhole | Fault::StopWhole, Target::Worker) => {
            Some("the guardians without their replica: see kill and stop")
        }
        (Fault::Clock, Target::Worker) => {
            Some("a guardian counts on the boot-time clock, and has no wall clock")
        }
        (Fault::Full | Fault::Hang | Fault::Eio | Fault::Wipe | Fault::Back, Target::Worker) => {
            Some("a worker's notes are on its replica's disk: see follower")
        }
        (Fault::Full | Fault::Hang | Fault::Eio | Fault::Wipe | Fault::Back, Target::Machine) => {
            Some("a machine's disk has nothing of the cluster")
        }
        (Fault::Overload, target) if target != Target::All => {
            Some("all hosts share the processors of the test machine: see all")
        }
        _ => None,
    }
}

/// The cell that is called so.
pub(super) fn named(name: &str) -> Option<Cell> {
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

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}
