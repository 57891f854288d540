//! What can go wrong, and how each seed draws it.

use std::time::Duration;

use crate::dice::Dice;
use crate::scenario::FOUNDERS;

/// How long a message takes at the most, and a sync, where nothing is slow.
pub(crate) const LATENCY_MS: u64 = 8;
pub(crate) const SYNC_MS: u64 = 3;

/// Something that goes wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The process is killed, or the power of its machine is cut.
    Crash { hosts: Vec<usize>, is_power_cut: bool },
    /// No message passes between these two.
    Cut(usize, usize),
    /// No message passes from the one to the other; the way back is open.
    CutOneWay(usize, usize),
    /// Nobody reaches the host, clients neither, and it reaches nobody.
    Isolate(usize),
    /// Messages between these two wait, and then come all at once.
    Hold(usize, usize),
    /// Messages take up to so many milliseconds.
    SlowNetwork(u64),
    /// A sync takes up to so many milliseconds.
    SlowDisk(usize, u64),
    /// The next sync fails. Whoever looks after the replica starts it anew after a while.
    BadSync(usize),
    /// The wall clocks of these jump.
    Jump { hosts: Vec<usize>, by_ms: i64 },
    /// The wall clock of this one is a little wrong.
    Skew(usize, i64),
    /// Of what is sent between these two, some is lost, and so is all that is on its way then.
    Loss(usize, usize),
    /// The machine stands still: what it sends and is sent waits, and so does what it writes. Then all
    /// of it comes at once.
    Freeze(usize),
    /// All that the machine does takes up to so many milliseconds longer.
    SlowReplica(usize, u64),
    /// The same slowdown, caused by load: the worker sees all its runs wait for a CPU.
    Overload(usize, u64),
    /// Its disk takes nothing, and says nothing: the machine goes on otherwise.
    HungDisk(usize),
    /// So many bytes are left on its disk.
    FullDisk(usize, u64),
    /// Its disk takes so many more bytes, and then, so many times, only a part of what is written.
    ShortWrite { host: usize, bytes: u64, refusals: u64 },
    /// Somebody copies its disk, and puts the copy back in the end.
    SetBack(usize),
}

/// How often each of the faults is drawn, in their order, where a seed has no taste of its own.
const WEIGHTS: [u64; 17] = [3, 1, 4, 2, 2, 1, 2, 1, 1, 2, 3, 2, 2, 2, 3, 2, 3];

/// What one seed has a taste for: some faults are rare where all may happen at once.
#[derive(Debug)]
pub(crate) struct Mood {
    weights: [u64; WEIGHTS.len()],
    /// Between two faults, at the least and at the most, in milliseconds.
    pub(crate) pause_ms: (u64, u64),
    /// Whose clock is the only one that is ever wrong, in some seeds.
    wrong_clock: Option<usize>,
    /// How long a message takes at the most, and a sync, where nothing is wrong: some clusters are slow.
    pub(crate) latency_ms: u64,
    pub(crate) sync_ms: u64,
}

impl Mood {
    pub(crate) fn draw(dice: &mut Dice) -> Self {
        let mut weights = WEIGHTS.map(|weight| weight * *dice.of(&[0_u64, 1, 1, 3]));
        if weights.iter().all(|weight| *weight == 0) {
            weights = WEIGHTS;
        }
        let pause_ms = *dice.of(&[(300, 3_000), (300, 3_000), (150, 1_200), (1_000, 5_000)]);
        let wrong_clock = [Some(0), Some(1), Some(2), None, None, None];
        let wrong_clock = *dice.of(&wrong_clock);
        let latency_ms = *dice.of(&[LATENCY_MS, LATENCY_MS, 40, 100]);
        let sync_ms = *dice.of(&[SYNC_MS, SYNC_MS, 30, 200]);
        Self { weights, pause_ms, wrong_clock, latency_ms, sync_ms }
    }

    /// The place of the fault that is next.
    fn next(&self, dice: &mut Dice) -> usize {
        let mut left = dice.below(self.weights.iter().sum());
        let is_it = |weight: &u64| {
            let is_it = left < *weight;
            left = left.saturating_sub(*weight);
            is_it
        };
        self.weights.iter().position(is_it).expect("it is below the sum")
    }
}

impl Fault {
    pub(crate) fn draw(dice: &mut Dice, mood: &Mood, hosts: u64) -> Self {
        let index = |number: u64| usize::try_from(number).unwrap_or(0);
        let one = dice.below(hosts);
        let other = (one + dice.between(1, hosts - 1)) % hosts;
        let (one, other) = (index(one), index(other));
        match mood.next(dice) {
            0 => {
                let is_power_cut = !dice.one_in(3);
                let all = (0..index(hosts)).collect();
                let hosts = match dice.below(5) {
                    0 => all,
                    1 => vec![one, other],
                    _ => vec![one],
                };
                Self::Crash { hosts, is_power_cut }
            }
            1 => Self::Cut(one, other),
            2 => Self::CutOneWay(one, other),
            3 => Self::Isolate(one),
            4 => Self::Hold(one, other),
            5 => Self::SlowNetwork(dice.between(20, 300)),
            6 => Self::SlowDisk(one, dice.between(50, 1_500)),
            7 => Self::BadSync(one),
            8 => {
                let by = i64::try_from(dice.between(5, 900)).unwrap_or(0);
                let one = mood.wrong_clock.unwrap_or(one);
                Self::Skew(one, if dice.one_in(2) { by } else { -by })
            }
            9 => Self::Loss(one, other),
            10 => Self::Freeze(one),
            11 => match dice.between(30, 400) {
                ms if ms % 2 == 0 => Self::Overload(one, ms),
                ms => Self::SlowReplica(one, ms),
            },
            // Nothing new is taken with less than 64 MiB, and nothing at all with less than 32.
            12 => Self::FullDisk(one, dice.of(&[48, 20]) << 20),
            13 => {
                let (bytes, refusals) = (dice.below(1 << 12), dice.between(1, 4));
                Self::ShortWrite { host: one, bytes, refusals }
            }
            // The last one may not have joined when its disk is copied.
            14 => Self::SetBack(one % FOUNDERS),
            15 => Self::HungDisk(one),
            _ => {
                let far = i64::try_from(dice.between(200, 3_600_000)).unwrap_or(0);
                let by_ms = if dice.one_in(2) { far } else { -far };
                let hosts = match mood.wrong_clock {
                    Some(only) => vec![only],
                    None if dice.one_in(4) => (0..index(hosts)).collect(),
                    None => vec![one],
                };
                Self::Jump { hosts, by_ms }
            }
        }
    }

    /// How long it lasts.
    pub(crate) fn length(&self, dice: &mut Dice) -> Duration {
        match self {
            // Questions get through, and answers are lost.
            Self::CutOneWay(..) if !dice.one_in(3) => dice.ms(30, 600),
            // What a worker has sent comes when its lease is over.
            Self::Hold(..) | Self::Freeze(_) if dice.one_in(2) => dice.ms(3_500, 5_000),
            // It is back when its lease is over, or nearly.
            Self::Cut(..) | Self::CutOneWay(..) | Self::Isolate(_) if dice.one_in(3) => {
                dice.ms(2_900, 4_300)
            }
            Self::Isolate(_) => dice.ms(1_000, 9_000),
            // Until others have given it up.
            Self::HungDisk(_) if dice.one_in(2) => dice.ms(8_000, 15_000),
            _ => dice.ms(200, 6_000),
        }
    }
}

/// All that happens to replicas, also what operators and clients do: whatever is never drawn proves
/// nothing.
pub(crate) const KINDS: [&str; 32] = [
    "power cut",
    "kill",
    "cut",
    "one-way cut",
    "isolation",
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
    "disk set back",
    "machine joined",
    "machine killed",
    "machine cut off",
    "machine half open",
    "machine held",
    "disconnected run",
    "drain",
    "limits declared",
    "leader transfer",
    "member joined",
    "member removed",
    "travelling snapshot",
    "repeated submission",
];

/// What it is counted as.
pub(crate) fn kind(fault: &Fault) -> &'static str {
    match fault {
        Fault::Crash { is_power_cut: true, .. } => "power cut",
        Fault::Crash { is_power_cut: false, .. } => "kill",
        Fault::Cut(..) => "cut",
        Fault::CutOneWay(..) => "one-way cut",
        Fault::Isolate(_) => "isolation",
        Fault::Hold(..) => "hold",
        Fault::SlowNetwork(_) => "slow network",
        Fault::SlowDisk(..) => "slow disk",
        Fault::BadSync(_) => "bad sync",
        Fault::Jump { .. } => "clock jump",
        Fault::Skew(..) => "clock skew",
        Fault::Loss(..) => "loss",
        Fault::Freeze(_) => "freeze",
        Fault::SlowReplica(..) => "slow replica",
        Fault::Overload(..) => "overload",
        Fault::HungDisk(_) => "hung disk",
        Fault::FullDisk(..) => "full disk",
        Fault::ShortWrite { .. } => "short write",
        Fault::SetBack(_) => "disk set back",
    }
}
