//! The kinds of faults and how they are generated from a seed.

use std::time::Duration;

use stint_test_rng::Rng;

/// The maximum message latency and sync time of a healthy, fast cluster.
pub(crate) const LATENCY_MS: u64 = 8;
pub(crate) const SYNC_MS: u64 = 3;

/// A fault that affects replicas. Hosts are identified by index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The processes are killed, or their hosts lose power.
    Crash { hosts: Vec<usize>, is_power_cut: bool },
    /// Partitions two hosts from each other.
    Cut(usize, usize),
    /// Drops messages from the first host to the second, but not in the other direction.
    CutOneWay(usize, usize),
    /// Partitions a host from all others, including clients.
    Isolate(usize),
    /// Resets and refuses the connections between a replica and these peers, to which it then looks dead.
    Reject { host: usize, peers: Vec<usize> },
    /// Holds messages between two hosts and then delivers them all at once.
    Hold(usize, usize),
    /// Raises the maximum message latency to this many milliseconds.
    SlowNetwork(u64),
    /// Raises the maximum sync time to this many milliseconds.
    SlowDisk(usize, u64),
    /// Syncs fail. The replica is restarted after a while.
    FailedSync(usize),
    /// The wall clocks of these hosts jump.
    Jump { hosts: Vec<usize>, by_ms: i64 },
    /// Skews a host's wall clock by less than a second.
    Skew(usize, i64),
    /// Randomly drops messages between two hosts, together with all messages in flight at that moment.
    Loss(usize, usize),
    /// Freezes a host: its incoming and outgoing messages and its writes are held, then released at once.
    Freeze(usize),
    /// Delays a host's messages and syncs by up to this many milliseconds.
    SlowReplica(usize, u64),
    /// The same slowdown, caused by load: the worker sees all its runs wait for a CPU.
    Overload(usize, u64),
    /// Disk writes block without an error, while the rest of the host keeps running.
    HungDisk(usize),
    /// Leaves only this many bytes of free space.
    FullDisk(usize, u64),
    /// The disk accepts `bytes` more bytes and then cuts `failures` writes short.
    ShortWrite { host: usize, bytes: u64, failures: u64 },
    /// Copies the disk, and restores the stale copy when the fault ends.
    Rollback(usize),
    /// When the fault ends, restores the copy from this replica's join, which has an empty log.
    RollbackToJoin(usize),
}

/// The base weight of each fault, indexed like the match arms of [`Fault::generate`].
const WEIGHTS: [u64; 18] = [3, 1, 4, 2, 2, 1, 2, 1, 1, 2, 3, 2, 2, 2, 3, 2, 3, 3];

/// The fault mix of one seed. Varying it per seed produces situations that a uniform mix would rarely reach.
#[derive(Debug)]
pub(crate) struct FaultProfile {
    weights: [u64; WEIGHTS.len()],
    /// The minimum and maximum time between two faults.
    pub(crate) pause_ms: (u64, u64),
    /// If set, the only host whose clock may be wrong.
    wrong_clock: Option<usize>,
    /// The maximum message latency and sync time without faults. Some seeds simulate a slow cluster.
    pub(crate) latency_ms: u64,
    pub(crate) sync_ms: u64,
}

impl FaultProfile {
    pub(crate) fn generate(rng: &mut Rng) -> Self {
        let mut weights = WEIGHTS.map(|weight| weight * *rng.one_of(&[0_u64, 1, 1, 3]));
        if weights.iter().all(|weight| *weight == 0) {
            weights = WEIGHTS;
        }
        let pause_ms = *rng.one_of(&[(300, 3_000), (300, 3_000), (150, 1_200), (1_000, 5_000)]);
        let wrong_clock = [Some(0), Some(1), Some(2), None, None, None];
        let wrong_clock = *rng.one_of(&wrong_clock);
        let latency_ms = *rng.one_of(&[LATENCY_MS, LATENCY_MS, 40, 100]);
        let sync_ms = *rng.one_of(&[SYNC_MS, SYNC_MS, 30, 200]);
        Self { weights, pause_ms, wrong_clock, latency_ms, sync_ms }
    }

    /// Picks the index of the next fault by weight.
    fn next(&self, rng: &mut Rng) -> usize {
        let mut remaining = rng.below(self.weights.iter().sum());
        let is_chosen = |weight: &u64| {
            let is_chosen = remaining < *weight;
            remaining = remaining.saturating_sub(*weight);
            is_chosen
        };
        self.weights.iter().position(is_chosen).expect("the number is below the total weight")
    }
}

impl Fault {
    pub(crate) fn generate(rng: &mut Rng, profile: &FaultProfile, hosts: u64) -> Self {
        let index = |number: u64| usize::try_from(number).unwrap_or(0);
        let first = rng.below(hosts);
        let second = (first + rng.between(1, hosts - 1)) % hosts;
        let (first, second) = (index(first), index(second));
        match profile.next(rng) {
            0 => {
                let is_power_cut = !rng.one_in(3);
                let all = (0..index(hosts)).collect();
                let hosts = match rng.below(5) {
                    0 => all,
                    1 => vec![first, second],
                    _ => vec![first],
                };
                Self::Crash { hosts, is_power_cut }
            }
            1 => Self::Cut(first, second),
            2 => Self::CutOneWay(first, second),
            3 => Self::Isolate(first),
            4 => Self::Hold(first, second),
            5 => Self::SlowNetwork(rng.between(20, 300)),
            6 => Self::SlowDisk(first, rng.between(50, 1_500)),
            7 => Self::FailedSync(first),
            8 => {
                let offset_ms = i64::try_from(rng.between(5, 900)).unwrap_or(0);
                let first = profile.wrong_clock.unwrap_or(first);
                Self::Skew(first, if rng.one_in(2) { offset_ms } else { -offset_ms })
            }
            9 => Self::Loss(first, second),
            10 => Self::Freeze(first),
            11 => match rng.between(30, 400) {
                ms if ms % 2 == 0 => Self::Overload(first, ms),
                ms => Self::SlowReplica(first, ms),
            },
            // Below 64 MiB a replica rejects new work, and below 32 MiB it rejects all writes.
            12 => Self::FullDisk(first, rng.one_of(&[48, 20]) << 20),
            13 => {
                let (bytes, failures) = (rng.below(1 << 12), rng.between(1, 4));
                Self::ShortWrite { host: first, bytes, failures }
            }
            14 => Self::Rollback(first),
            15 => Self::HungDisk(first),
            16 if rng.one_in(3) => Self::Reject { host: first, peers: vec![second] },
            16 => Self::Reject {
                host: first,
                peers: (0..index(hosts)).filter(|peer| *peer != first).collect(),
            },
            _ => {
                let offset_ms = i64::try_from(rng.between(200, 3_600_000)).unwrap_or(0);
                let by_ms = if rng.one_in(2) { offset_ms } else { -offset_ms };
                let hosts = match profile.wrong_clock {
                    Some(only) => vec![only],
                    None if rng.one_in(4) => (0..index(hosts)).collect(),
                    None => vec![first],
                };
                Self::Jump { hosts, by_ms }
            }
        }
    }

    pub(crate) fn is_rollback(&self) -> bool {
        matches!(self, Self::Rollback(_) | Self::RollbackToJoin(_))
    }

    /// Picks the duration of this fault.
    pub(crate) fn length(&self, rng: &mut Rng) -> Duration {
        match self {
            // Short enough that requests arrive and only their responses are lost.
            Self::CutOneWay(..) if !rng.one_in(3) => rng.ms(30, 600),
            // The worker's messages arrive after its lease has expired.
            Self::Hold(..) | Self::Freeze(_) if rng.one_in(2) => rng.ms(3_500, 5_000),
            // The host returns around the time its lease expires.
            Self::Cut(..) | Self::CutOneWay(..) | Self::Isolate(_) if rng.one_in(3) => {
                rng.ms(2_900, 4_300)
            }
            Self::Isolate(_) => rng.ms(1_000, 9_000),
            // Long enough for the other replicas to give up on it.
            Self::HungDisk(_) if rng.one_in(2) => rng.ms(8_000, 15_000),
            _ => rng.ms(200, 6_000),
        }
    }
}

/// The names of all faults and disruptive operations. A test checks that each one occurs in some seed.
pub(crate) const KINDS: [&str; 59] = [
    "power cut",
    "kill",
    "cut",
    "one-way cut",
    "isolation",
    "rejection",
    "hold",
    "slow network",
    "slow disk",
    "bad sync",
    "clock jump",
    "clock skew",
    "loss",
    "freeze",
    "slow replica",
    "overload",
    "hung disk",
    "full disk",
    "short write",
    "disk rollback",
    "rollback to the join",
    "remote worker joined",
    "remote worker killed",
    "remote worker cut off",
    "remote worker half open",
    "remote worker held",
    "late proposal",
    "result under an old lease",
    "disconnected run",
    "drain",
    "limits declared",
    "leader transfer",
    "member joined",
    "member removed",
    "snapshot installed",
    "repeated submission",
    "workflows declared",
    "workflows pruned",
    "step released",
    "run resumed",
    "work deferred",
    "chunk appended",
    "lines with a result",
    "finished output read",
    "batch accepted",
    "batch refused",
    "dependant released",
    "dependant skipped",
    "backfill job created",
    "backfill finished",
    "backfill canceled",
    "team job claimed",
    "job prefetched",
    "prefetched job given back",
    "prefetched job lost",
    "team queue full",
    "secret delivered",
    "started in the place of a waiter",
    "secret key rotated",
];

/// Returns the fault's name in [`KINDS`].
pub(crate) fn kind(fault: &Fault) -> &'static str {
    match fault {
        Fault::Crash { is_power_cut: true, .. } => "power cut",
        Fault::Crash { is_power_cut: false, .. } => "kill",
        Fault::Cut(..) => "cut",
        Fault::CutOneWay(..) => "one-way cut",
        Fault::Isolate(_) => "isolation",
        Fault::Reject { .. } => "rejection",
        Fault::Hold(..) => "hold",
        Fault::SlowNetwork(_) => "slow network",
        Fault::SlowDisk(..) => "slow disk",
        Fault::FailedSync(_) => "bad sync",
        Fault::Jump { .. } => "clock jump",
        Fault::Skew(..) => "clock skew",
        Fault::Loss(..) => "loss",
        Fault::Freeze(_) => "freeze",
        Fault::SlowReplica(..) => "slow replica",
        Fault::Overload(..) => "overload",
        Fault::HungDisk(_) => "hung disk",
        Fault::FullDisk(..) => "full disk",
        Fault::ShortWrite { .. } => "short write",
        Fault::Rollback(_) => "disk rollback",
        Fault::RollbackToJoin(_) => "rollback to the join",
    }
}
