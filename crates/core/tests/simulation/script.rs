//! Generates abstract histories. Steps refer to jobs by role instead of by id, so a history stays valid when
//! steps are removed.

mod stories;

use stint_core::Status;

use super::rng::Rng;
use stories::{as_declared, birth, family, hard_luck, newcomer, return_of, with_calendars};

mod configuration;
mod ticks;

use configuration::{action_config, cron, token};
use ticks::{late_ticks, of_ticks};

/// One log entry and the clock change before it.
#[derive(Debug, Clone)]
pub(crate) struct Step {
    pub(crate) clock: Clock,
    pub(crate) op: Op,
    /// Whether to restore a second replica from a checkpoint here and run it alongside.
    pub(crate) is_checkpoint: bool,
}

/// A change of the leader's clock. A new leader's clock may be behind, and any clock may jump.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Clock {
    Forward(u64),
    Back(u64),
    /// Advances to the next deadline.
    ToDeadline,
}

/// Selects a job by role. The number picks among the candidates.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Whose {
    Live(u64),
    In(Status, u64),
    Over(u64),
    Nobodys,
}

/// The worker that sends a command, and the epoch that it presents.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Speaker {
    pub(crate) worker: u64,
    pub(crate) epoch: Life,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Life {
    Current,
    Former,
    Next,
}

/// A fault to inject into a worker's command about a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lie {
    None,
    /// The lease has ended or was never issued.
    StaleLease,
    /// Another worker sends the command.
    WrongWorker,
    /// The worker presents its previous epoch.
    FormerLife,
    /// The job has finished.
    OverJob,
}

/// The first line number of an append, relative to the expected one.
#[derive(Debug, Clone, Copy)]
pub(crate) enum First {
    Next,
    /// Some or all of the lines are duplicates.
    Before(u64),
    Gap(u64),
}

#[derive(Debug, Clone)]
pub(crate) enum Op {
    Tick,
    // Restores the cluster.
    Refound,
    // Raises the feature level.
    RaiseLevel(u32),
    Submit { id: u64, kind: u64, need: u64, retries: Option<u32>, at: When, lag: u64, policy: u64 },
    // Retries a job manually.
    Retry { whose: Whose, id: u64 },
    // Cancels, deletes or retries several jobs, depending on `kind`.
    Bulk { kind: u64, id: u64, jobs: Vec<Whose> },
    PauseQueue(u64),
    ResumeQueue(u64),
    Resubmit { whose: Whose, is_altered: bool },
    Cancel(Whose),
    Delete(Whose),
    SetCapacity { worker: u64, capacity: u64 },
    Drain { worker: u64, limit: Option<u64> },
    Resume(u64),
    // Gives a run the token with this secret.
    GiveToken { run: u64, lie: Lie, secret: u64 },
    // Submits a child from a running job.
    SubmitChild { run: u64, lie: Lie, id: u64, kind: u64, need: u64, retries: u32 },
    Register { worker: u64, incarnation: Option<u64>, actions: u64, capacity: u64, ttl: u64 },
    Offer { speaker: Speaker, actions: u64, capacity: u64 },
    Confirm(Speaker),
    Heartbeat(Speaker),
    Claim(Speaker, u32),
    Append { run: u64, lie: Lie, first: First, lines: usize },
    // Finishes several runs of one worker, which the first run determines.
    Finish { runs: Vec<(u64, u64)>, lie: Lie, is_twice: bool },
    Leave(Speaker),
    Expire { speaker: Speaker, is_renewed: bool },
    Disconnect(Speaker, u64),
    PutCron { id: u64, kind: u64, need: u64, retries: u32, ticks: u64 },
    // Puts an existing cron again, optionally with a change.
    PutCronAgain { number: u64, is_altered: bool },
    DeleteCron(u64),
    // Fires a few crons. `lie` selects a fault for the first firing.
    Fire { numbers: Vec<u64>, lie: Option<u64> },
    PauseCron(u64),
    ResumeCron(u64),
    RunCron { number: u64, id: u64, lag: u64 },
    PutActionConfig { id: u64, kind: u64, parameters: u64 },
    PutActionConfigAgain(u64),
    DeleteActionConfig(u64),
    PutSettings(u64),
    // Declares several changes. With `is_late` they are based on another revision.
    Declare { changes: Vec<u64>, is_late: bool },
    // Compacts history, with the current retention settings or different ones.
    Compact { run: u64, lie: Lie, jobs: Vec<Whose>, is_other_rule: bool },
    Close(u64),
    // Creates a non-expiring admin token with this secret.
    ResetAdmin(u64),
    // Creates a token. `expires` counts from slightly before now.
    CreateToken { secret: u64, user: u64, role: u64, expires: Option<u64> },
    // Creates an existing token again, optionally with a change.
    CreateTokenAgain { number: u64, is_altered: bool },
    RevokeToken(u64),
    // Creates an invitation, which may already have expired.
    Invite { secret: u64, good_for: u64 },
    // Joins with the invitation that has this secret.
    Join { secret: u64, replica: u64, disk: u64 },
    RemoveReplica(u64),
    Lead(u64),
    // Runs queries without applying anything.
    Ask { action: u64, worker: u64, number: u64 },
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum When {
    Now,
    Before(u64),
    In(u64),
}

/// The number of workers. The worker with this number never registers.
pub(crate) const WORKERS: u64 = 4;

/// Generates a random history. Seeds rotate through three fault profiles, so that rare paths are covered
/// reliably.
pub(crate) fn history(seed: u64, length: usize) -> Vec<Step> {
    let mut rng = Rng::new(seed);
    let mut ops = Vec::new();
    // Start with two workers, so that a short history is not all refusals.
    for worker in 0..2 {
        ops.extend(birth(&mut rng, worker));
    }
    while ops.len() < length {
        match rng.below(100) {
            0 if seed % 3 == 1 => ops.extend(hard_luck(&mut rng)),
            1..4 => ops.extend(return_of(&mut rng)),
            4..6 => ops.extend(late_ticks(&mut rng)),
            6..9 => ops.extend(family(&mut rng)),
            9 => ops.extend(newcomer(&mut rng)),
            10 => ops.extend(as_declared(&mut rng)),
            11 => ops.extend(with_calendars(&mut rng)),
            _ => ops.push(op(&mut rng, seed % 3)),
        }
    }
    let mut step = |op| Step { clock: clock(&mut rng), op, is_checkpoint: rng.one_in(15) };
    ops.into_iter().map(&mut step).collect()
}

fn clock(rng: &mut Rng) -> Clock {
    match rng.below(100) {
        0..25 => Clock::Forward(0),
        25..70 => Clock::Forward(rng.below(100)),
        70..80 => Clock::ToDeadline,
        80..90 => Clock::Back(rng.below(2_000)),
        90..98 => Clock::Forward(rng.below(5_000)),
        98 => Clock::Forward(3_600_000),
        _ => Clock::Back(3_600_000),
    }
}

/// Generates an operation that may involve the given worker.
type Draw = fn(&mut Rng, u64) -> Op;

fn op(rng: &mut Rng, trouble: u64) -> Op {
    let (end, stop, death) = match trouble {
        0 => (14, 3, 2),
        1 => (8, 5, 8),
        _ => (10, 10, 4),
    };
    let worker = rng.below(WORKERS);
    let kinds: [(u64, Draw); 30] = [
        (6, |rng, _| configuration::members(rng)),
        (3, |_, _| Op::Tick),
        (20, |rng, _| submit(rng)),
        (4, |rng, _| Op::Resubmit { whose: whose(rng), is_altered: rng.one_in(3) }),
        (stop, |rng, _| Op::Cancel(whose(rng))),
        (stop, |rng, _| Op::Delete(whose(rng))),
        (2, |rng, worker| Op::SetCapacity { worker, capacity: rng.next() }),
        (1, drain),
        (10, |rng, _| submit_child(rng)),
        (2, |rng, _| Op::GiveToken { run: rng.next(), lie: lie(rng), secret: rng.below(40) }),
        (death, register),
        (death, |rng, worker| Op::Confirm(speaker(rng, worker))),
        (4, |rng, worker| Op::Heartbeat(speaker(rng, worker))),
        (18, |rng, worker| Op::Claim(speaker(rng, worker), max(rng))),
        (2, |rng, worker| Op::Offer {
            speaker: speaker(rng, worker),
            actions: rng.next(),
            capacity: rng.next(),
        }),
        (8, |rng, _| append(rng)),
        (end, |rng, _| finish(rng)),
        (death, |rng, worker| leave_or_expire(rng, worker)),
        (5, |rng, worker| Op::Ask { action: rng.next(), worker, number: rng.next() }),
        (4, |rng, _| cron(rng)),
        (9, |rng, _| of_ticks(rng)),
        (3, |rng, _| action_config(rng)),
        (2, |rng, _| Op::PutSettings(rng.next())),
        (4, |rng, _| configuration::declare(rng)),
        (4, |rng, _| compact(rng)),
        (6, |rng, _| token(rng)),
        (3, |rng, _| Op::Retry { whose: over_mostly(rng), id: rng.next() }),
        (2, |rng, _| bulk(rng)),
        (1, |rng, _| Op::PauseQueue(rng.next())),
        (8, |rng, _| Op::ResumeQueue(rng.next())),
    ];
    rng.weighted(&kinds)(rng, worker)
}

fn submit(rng: &mut Rng) -> Op {
    let at = match rng.below(10) {
        0..6 => When::Now,
        6 => When::Before(rng.below(10_000)),
        7 | 8 => When::In(rng.below(200)),
        _ => When::In(rng.below(10_000)),
    };
    let retries = match rng.below(40) {
        0 => Some(1_001),
        1..10 => None,
        number => Some(u32::try_from(number % 4).expect("a small number")),
    };
    let lag = if rng.one_in(10) { rng.next() } else { rng.below(3) };
    let (id, kind, need, policy) = (rng.next(), rng.next(), rng.next(), rng.next());
    Op::Submit { id, kind, need, retries, at, lag, policy }
}

fn over_mostly(rng: &mut Rng) -> Whose {
    if rng.one_in(4) { whose(rng) } else { Whose::Over(rng.next()) }
}

fn bulk(rng: &mut Rng) -> Op {
    let (kind, id) = (rng.next(), rng.next());
    let count = rng.below(4);
    let draw = if kind % 3 == 2 { over_mostly } else { whose };
    let jobs = (0..count).map(|_| draw(rng)).collect();
    Op::Bulk { kind, id, jobs }
}

fn drain(rng: &mut Rng, worker: u64) -> Op {
    if rng.one_in(4) {
        let limit = if rng.one_in(8) { u64::MAX } else { rng.below(1_000) };
        Op::Drain { worker, limit: rng.one_in(2).then_some(limit) }
    } else {
        Op::Resume(worker)
    }
}

fn submit_child(rng: &mut Rng) -> Op {
    let retries = u32::try_from(rng.below(3)).expect("a small number");
    let (run, lie, id) = (rng.next(), lie(rng), rng.next());
    Op::SubmitChild { run, lie, id, kind: rng.next(), need: rng.next(), retries }
}

fn register(rng: &mut Rng, worker: u64) -> Op {
    let incarnation = (!rng.one_in(4)).then(|| rng.next());
    let (actions, capacity, ttl) = (rng.next(), rng.next(), rng.next());
    Op::Register { worker, incarnation, actions, capacity, ttl }
}

fn append(rng: &mut Rng) -> Op {
    let first = match rng.below(10) {
        0..5 => First::Next,
        5..9 => First::Before(rng.below(6)),
        _ => First::Gap(1 + rng.below(3)),
    };
    let lines =
        if rng.one_in(40) { 4_097 } else { usize::try_from(rng.below(5)).expect("a small number") };
    Op::Append { run: rng.next(), lie: lie(rng), first, lines }
}

fn finish(rng: &mut Rng) -> Op {
    let count = 1 + rng.below(3);
    let runs = (0..count).map(|_| (rng.next(), rng.next())).collect();
    Op::Finish { runs, lie: lie(rng), is_twice: rng.one_in(6) }
}

fn compact(rng: &mut Rng) -> Op {
    let jobs = if rng.one_in(60) { 257 } else { rng.below(4) };
    let jobs = (0..jobs).map(|_| whose(rng)).collect();
    Op::Compact { run: rng.next(), lie: lie(rng), jobs, is_other_rule: rng.one_in(4) }
}

fn leave_or_expire(rng: &mut Rng, worker: u64) -> Op {
    let speaker = speaker(rng, worker);
    if rng.one_in(3) {
        Op::Leave(speaker)
    } else if rng.one_in(2) {
        Op::Disconnect(speaker, rng.next())
    } else {
        Op::Expire { speaker, is_renewed: rng.one_in(5) }
    }
}

fn lie(rng: &mut Rng) -> Lie {
    use Lie::{FormerLife, None, OverJob, StaleLease, WrongWorker};
    rng.weighted(&[(12, None), (1, StaleLease), (1, WrongWorker), (1, FormerLife), (1, OverJob)])
}

fn speaker(rng: &mut Rng, worker: u64) -> Speaker {
    let epoch = rng.weighted(&[(12, Life::Current), (2, Life::Former), (1, Life::Next)]);
    // Occasionally use a worker that never registers.
    Speaker { worker: if rng.one_in(40) { WORKERS } else { worker }, epoch }
}

fn whose(rng: &mut Rng) -> Whose {
    use Status::{CancelRequest, Running, WorkerDead, WorkerResurrection, WorkerShutdown};
    let number = rng.next();
    rng.weighted(&[
        (6, Whose::Live(number)),
        (6, Whose::In(Running, number)),
        (3, Whose::In(CancelRequest, number)),
        (8, Whose::In(WorkerDead, number)),
        (3, Whose::In(WorkerShutdown, number)),
        (4, Whose::In(WorkerResurrection, number)),
        (3, Whose::Over(number)),
        (1, Whose::Nobodys),
    ])
}

fn max(rng: &mut Rng) -> u32 {
    rng.weighted(&[(1, 0), (8, 1), (6, 2), (6, 10), (1, u32::MAX)])
}

const fn current(worker: u64) -> Speaker {
    Speaker { worker, epoch: Life::Current }
}
