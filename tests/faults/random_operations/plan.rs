//! Generates the sequence of a seed, without running anything.
//!
//! A sequence stays within what the manual allows: at most one member is down or has a wrong clock, and the others
//! are a majority. It ends with all members running, on the right time. Each seed favors a random subset of the
//! moves, so that the rare combinations of a few operations are common in some seeds.

use stint_test_rng::Rng;

pub(super) const DAY: i64 = 86_400;

/// The host that creates the cluster. Each replica that joins gets the next number.
pub(super) const FOUNDER: usize = 1;

const MOVES_PER_SEED: usize = 8;
const MEMBERS_MAX: usize = 5;

/// One thing that an operator does, or that happens to a host. A `usize` is a host.
#[derive(Debug, Clone, Copy)]
pub(super) enum Operation {
    Join(usize),
    /// The removal of a member, which may be running or down.
    Remove(usize),
    /// The start of a replica that was removed while it was down.
    StartRemoved(usize),
    MakeLeader(usize),
    Kill(usize),
    Stop(usize),
    Start(usize),
    Upgrade(usize),
    /// A new address for a running member.
    Readdress(usize),
    /// New addresses for all running members at once.
    ReaddressAll,
    RotateAuthority {
        waits: bool,
    },
    RotateSecretKey,
    Backup,
    /// The loss of all replicas, and a new cluster on this host from the last backup.
    Restore {
        host: usize,
        keeps_authority: bool,
    },
    /// A copy of the disk of a member that is down.
    CopyDisk(usize),
    /// The start of a member that is down, from the copy of its disk.
    RollBack(usize),
    /// A change of one clock, relative to the others. Zero corrects it.
    Skew {
        host: usize,
        seconds: i64,
    },
    /// A change of all clocks, relative to the right time. Zero corrects them.
    Jump {
        seconds: i64,
    },
    /// A wait for log time to match the clocks again.
    CheckTime,
    /// Time that passes while all replicas are switched off.
    SwitchOff {
        days: i64,
    },
}

impl Operation {
    /// Returns whether this replaces the process of a running member, or changes its clock.
    fn disturbs(self, member: usize) -> bool {
        match self {
            Self::Remove(host)
            | Self::Kill(host)
            | Self::Stop(host)
            | Self::Upgrade(host)
            | Self::Readdress(host)
            | Self::Skew { host, .. } => host == member,
            Self::ReaddressAll
            | Self::Restore { .. }
            | Self::Jump { .. }
            | Self::SwitchOff { .. } => true,
            Self::Join(_)
            | Self::StartRemoved(_)
            | Self::MakeLeader(_)
            | Self::Start(_)
            | Self::RotateAuthority { .. }
            | Self::RotateSecretKey
            | Self::Backup
            | Self::CopyDisk(_)
            | Self::RollBack(_)
            | Self::CheckTime => false,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Step {
    pub(super) operation: Operation,
    /// The member that the operator's commands try first.
    pub(super) via: usize,
}

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// The hosts that run the released program until their upgrade.
    pub(super) released: Vec<usize>,
}

impl Plan {
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let starts_released = rng.one_in(4);
        let weigh = |(weight, one): &(u64, Move)| (weight * *rng.one_of(&[1, 1, 20]), *one);
        let moves: Vec<_> = MOVES.iter().map(weigh).collect();
        let mut planner = Planner::new(rng, starts_released);
        let (released, mut made) = (planner.released.clone(), 0);
        while made < MOVES_PER_SEED {
            let chosen = planner.choose(&moves);
            made += usize::from(chosen(&mut planner).is_some());
        }
        planner.finish();
        Self { steps: super::addresses::insert(seed, &planner.steps, &released), released }
    }

    /// Returns a sequence of `moves` moves during which the founder's process keeps running, with the right time.
    pub(super) fn sparing_founder(seed: u64, moves: u64) -> Self {
        let (mut planner, mut made) = (Planner::new(Rng::new(seed), false), 0);
        let spares = |step: &Step| !step.operation.disturbs(FOUNDER);
        while made < moves {
            let (chosen, mut trial) = (planner.choose(MOVES), planner.clone());
            if chosen(&mut trial).is_some() && trial.steps.iter().all(spares) {
                (planner, made) = (trial, made + 1);
            }
        }
        planner.finish();
        let mut steps = super::addresses::insert(seed, &planner.steps, &[]);
        steps.retain(spares);
        Self { steps, released: Vec::new() }
    }

    /// Returns whether history can have an age limit, because no job will really get old, and no backup that may predate
    /// the protection against wrong clocks is restored while they are wrong.
    pub(super) fn has_retention(&self) -> bool {
        let mut has_jumped = false;
        !self.steps.iter().any(|Step { operation, .. }| {
            if let Operation::Jump { seconds } = operation {
                has_jumped = *seconds != 0;
            }
            let is_restore = matches!(operation, Operation::Restore { .. });
            matches!(operation, Operation::SwitchOff { .. })
                || (is_restore && has_jumped && !self.released.is_empty())
        })
    }
}

/// A function that adds a few steps, or adds none and returns `None` if they are not possible now.
type Move = fn(&mut Planner) -> Option<()>;

/// The moves and their weights.
const MOVES: &[(u64, Move)] = &[
    (1, Planner::join),
    (2, Planner::remove),
    (3, Planner::replace),
    (2, Planner::restart),
    (2, Planner::take_down_or_start),
    (1, Planner::upgrade),
    (4, Planner::rotate_authority),
    (1, Planner::rotate_secret_key),
    (2, Planner::back_up_or_restore),
    (3, Planner::copy_or_roll_back),
    (3, Planner::skew_or_correct),
    (2, Planner::jump_or_correct),
    (1, Planner::switch_off),
];

/// The steps so far, and the state of the cluster after them.
#[derive(Clone)]
struct Planner {
    rng: Rng,
    steps: Vec<Step>,
    members: Vec<usize>,
    last_host: usize,
    /// The members that still run the released program.
    released: Vec<usize>,
    down: Option<usize>,
    skewed: Option<usize>,
    /// The member whose disk has a copy.
    copied: Option<usize>,
    has_jumped: bool,
    has_backup: bool,
}

impl Planner {
    fn new(rng: Rng, starts_released: bool) -> Self {
        let mut planner = Self {
            rng,
            steps: Vec::new(),
            members: vec![FOUNDER],
            last_host: FOUNDER,
            released: Vec::new(),
            down: None,
            skewed: None,
            copied: None,
            has_jumped: false,
            has_backup: false,
        };
        if !planner.rng.one_in(8) {
            planner.join();
            planner.join();
        }
        if starts_released {
            planner.released.clone_from(&planner.members);
        }
        planner
    }

    fn choose(&mut self, moves: &[(u64, Move)]) -> Move {
        if !self.is_upgraded() && self.rng.one_in(4) {
            return Self::upgrade;
        }
        // Changes that involve all members are at their riskiest while something is wrong.
        if (self.impaired().is_some() || self.has_jumped) && self.rng.one_in(3) {
            return *self.rng.one_of(&[Self::rotate_authority, Self::replace, Self::join]);
        }
        self.rng.weighted(moves)
    }

    fn finish(&mut self) {
        if self.down.is_some() {
            self.take_down_or_start();
        }
        if self.skewed.is_some() {
            self.skew_or_correct();
        }
        if self.has_jumped {
            self.jump_or_correct();
        }
        while !self.released.is_empty() {
            self.upgrade();
        }
        // The cluster warns about other sizes.
        while ![3, 5].contains(&self.members.len()) {
            self.join();
        }
        if self.copied.is_some() {
            self.copy_or_roll_back();
        }
    }

    fn join(&mut self) -> Option<()> {
        require(self.members.len() < MEMBERS_MAX)?;
        self.last_host += 1;
        self.push(Operation::Join(self.last_host));
        self.members.push(self.last_host);
        Some(())
    }

    fn remove(&mut self) -> Option<()> {
        require(self.is_upgraded() && self.members.len() > 1)?;
        let host = match self.impaired() {
            Some(impaired) if self.members.len() < 4 => impaired,
            _ => self.any_member(),
        };
        self.maybe_make_leader(host);
        if self.may_impair(host) && self.down.is_none() && self.rng.one_in(2) {
            self.take_down(host);
        }
        self.push(Operation::Remove(host));
        self.members.retain(|member| *member != host);
        let was_down = self.down == Some(host);
        for role in [&mut self.down, &mut self.skewed, &mut self.copied] {
            role.take_if(|member| *member == host);
        }
        if was_down && self.rng.one_in(3) {
            self.push(Operation::StartRemoved(host));
        }
        Some(())
    }

    fn replace(&mut self) -> Option<()> {
        self.remove()?;
        self.join()
    }

    #[expect(clippy::unnecessary_wraps, reason = "all moves have one type")]
    fn restart(&mut self) -> Option<()> {
        let host = self.running_member();
        self.maybe_make_leader(host);
        self.while_down(host, &[Operation::Start(host)]);
        Some(())
    }

    fn take_down_or_start(&mut self) -> Option<()> {
        if let Some(host) = self.down {
            self.push(Operation::Start(host));
            self.down = None;
            return Some(());
        }
        let host = self.any_member();
        require(self.may_impair(host))?;
        self.maybe_make_leader(host);
        self.take_down(host);
        Some(())
    }

    fn upgrade(&mut self) -> Option<()> {
        let host =
            if self.is_upgraded() { self.any_member() } else { *self.rng.one_of(&self.released) };
        require(self.impaired() != Some(host))?;
        self.push(Operation::Upgrade(host));
        self.released.retain(|member| *member != host);
        Some(())
    }

    #[expect(clippy::unnecessary_wraps, reason = "all moves have one type")]
    fn rotate_authority(&mut self) -> Option<()> {
        let waits = self.impaired().is_none() && self.rng.chance(2, 3);
        self.push(Operation::RotateAuthority { waits });
        Some(())
    }

    #[expect(clippy::unnecessary_wraps, reason = "all moves have one type")]
    fn rotate_secret_key(&mut self) -> Option<()> {
        self.push(Operation::RotateSecretKey);
        Some(())
    }

    fn back_up_or_restore(&mut self) -> Option<()> {
        if !self.has_backup || self.rng.one_in(4) {
            self.push(Operation::Backup);
            self.has_backup = true;
            return Some(());
        }
        self.last_host += 1;
        let (host, keeps_authority) = (self.last_host, self.rng.one_in(2));
        (self.members, self.released) = (vec![host], Vec::new());
        (self.down, self.skewed, self.copied) = (None, None, None);
        self.push(Operation::Restore { host, keeps_authority });
        self.join()?;
        self.join()
    }

    fn copy_or_roll_back(&mut self) -> Option<()> {
        if let Some(host) = self.copied {
            require(self.is_upgraded() && self.members.len() >= 3 && self.impaired().is_none())?;
            self.maybe_make_leader(host);
            self.while_down(host, &[Operation::RollBack(host)]);
            self.copied = None;
        } else {
            let host = self.running_member();
            self.while_down(host, &[Operation::CopyDisk(host), Operation::Start(host)]);
            self.copied = Some(host);
        }
        Some(())
    }

    fn skew_or_correct(&mut self) -> Option<()> {
        if let Some(host) = self.skewed {
            self.push(Operation::Skew { host, seconds: 0 });
            self.skewed = None;
            return Some(());
        }
        let host = self.any_member();
        require(self.is_upgraded() && self.may_impair(host))?;
        self.maybe_make_leader(host);
        let seconds = *self.rng.one_of(&[600, 3 * DAY, 30 * DAY, 400 * DAY]);
        let sign = *self.rng.one_of(&[1, 1, -1]);
        self.push(Operation::Skew { host, seconds: sign * seconds });
        self.skewed = Some(host);
        Some(())
    }

    fn jump_or_correct(&mut self) -> Option<()> {
        require(self.is_upgraded())?;
        let ahead = *self.rng.one_of(&[7_200, 30 * DAY, 365 * DAY, 3_650 * DAY]);
        self.push(Operation::Jump { seconds: if self.has_jumped { 0 } else { ahead } });
        self.has_jumped = !self.has_jumped;
        if !self.has_jumped && self.rng.one_in(2) {
            self.push(Operation::CheckTime);
        }
        Some(())
    }

    fn switch_off(&mut self) -> Option<()> {
        require(self.is_upgraded() && !self.has_jumped && self.impaired().is_none())?;
        let days = *self.rng.one_of(&[10, 400, 1_000]);
        self.push(Operation::SwitchOff { days });
        Some(())
    }

    fn maybe_make_leader(&mut self, host: usize) {
        if self.members.len() > 1 && self.impaired() != Some(host) && self.rng.one_in(3) {
            self.push(Operation::MakeLeader(host));
        }
    }

    fn take_down(&mut self, host: usize) {
        let operation = *self.rng.one_of(&[Operation::Kill(host), Operation::Stop(host)]);
        self.push(operation);
        self.down = Some(host);
    }

    /// Takes a member down for these operations, of which the last starts it. The majority may be lost meanwhile.
    fn while_down(&mut self, host: usize, operations: &[Operation]) {
        let down = self.down;
        self.take_down(host);
        self.down = down;
        for operation in operations {
            self.push(*operation);
        }
    }

    fn push(&mut self, operation: Operation) {
        let skewed = self.skewed.filter(|_| self.rng.one_in(2));
        let via = skewed.unwrap_or_else(|| *self.rng.one_of(&self.members));
        self.steps.push(Step { operation, via });
    }

    /// Returns a random member. The oldest is the most likely, because it is the only one at the start of the log.
    fn any_member(&mut self) -> usize {
        if self.rng.one_in(3) { self.members[0] } else { *self.rng.one_of(&self.members) }
    }

    fn running_member(&mut self) -> usize {
        let is_running = |member: &usize| self.down != Some(*member);
        let running: Vec<_> = self.members.iter().copied().filter(is_running).collect();
        *self.rng.one_of(&running)
    }

    /// Returns the member that is down or has a wrong clock.
    fn impaired(&self) -> Option<usize> {
        self.down.or(self.skewed)
    }

    fn may_impair(&self, host: usize) -> bool {
        self.members.len() >= 3 && self.impaired().is_none_or(|impaired| impaired == host)
    }

    /// Returns whether no member runs the released program, whose known bugs some moves would find again.
    fn is_upgraded(&self) -> bool {
        self.released.is_empty()
    }
}

fn require(condition: bool) -> Option<()> {
    condition.then_some(())
}
