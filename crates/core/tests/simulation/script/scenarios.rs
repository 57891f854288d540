//! Sequences of steps that independent random steps would rarely produce.

use stint_core::Status;

use super::{Fault, JobRole, Op, Rng, WORKERS, When, current, leave_or_expire, op};

/// Registers and confirms a worker that offers every action.
pub(super) fn new_worker(rng: &mut Rng, worker: u64) -> [Op; 2] {
    let (incarnation, capacity) = (Some(rng.next()), rng.next());
    [
        Op::Register { worker, incarnation, actions: u64::MAX, capacity, ttl: 2 },
        Op::Confirm(current(worker)),
    ]
}

/// A worker dies with running jobs and returns. Its jobs may be canceled or deleted in between.
pub(super) fn worker_returns(rng: &mut Rng) -> Vec<Op> {
    let worker = rng.below(WORKERS);
    let mut ops = vec![Op::Claim(current(worker), 3)];
    if rng.one_in(2) {
        ops.push(Op::Expire { caller: current(worker), is_renewed: false });
    }
    let [register, confirm] = new_worker(rng, worker);
    ops.push(register);
    let number = rng.next();
    match rng.below(4) {
        0 => ops.push(Op::Cancel(JobRole::In(Status::WorkerResurrection, number))),
        1 => ops.push(Op::Delete(JobRole::In(Status::WorkerResurrection, number))),
        _ => ops.push(op(rng, 0)),
    }
    ops.push(if rng.one_in(5) { leave_or_expire(rng, worker) } else { confirm });
    ops
}

/// Jobs submit children and finish, and then the children finish.
pub(super) fn family(rng: &mut Rng) -> Vec<Op> {
    let worker = rng.below(WORKERS);
    let finish = |rng: &mut Rng| {
        // A multiple of 12 is a success.
        let runs = (0..4).map(|_| (rng.next(), 12 * rng.below(1_000))).collect();
        Op::Finish { runs, fault: Fault::None, is_twice: false }
    };
    let mut ops = vec![Op::Claim(current(worker), 4)];
    for _ in 0..2 {
        for _ in 0..3 {
            let (run, id, need) = (rng.next(), rng.next(), 0);
            ops.push(Op::SubmitChild { run, fault: Fault::None, id, kind: 0, need, retries: 0 });
        }
        ops.push(Op::Claim(current(worker), 4));
    }
    for _ in 0..3 {
        ops.push(finish(rng));
        ops.push(Op::Claim(current(worker), 4));
    }
    ops
}

/// Replicas join that do not support the current feature level, or the next one.
pub(super) fn newcomer(rng: &mut Rng) -> [Op; 5] {
    let secret = rng.below(2);
    let join = |replica| Op::Join { secret, replica, disk: 0 };
    let invite = Op::Invite { secret, good_for: 3_999 };
    [invite, Op::RaiseLevel(3), join(secret), join(secret + 1), Op::RaiseLevel(3)]
}

/// Declares an action that no worker offers locally, has a worker accept it, and runs a job.
pub(super) fn as_declared(rng: &mut Rng) -> [Op; 4] {
    let (caller, kind) = (current(rng.below(WORKERS)), 5);
    let (id, need, policy) = (rng.next(), 0, rng.next());
    [
        Op::Declare { changes: vec![1], is_late: false },
        Op::Offer { caller, actions: 23, capacity: rng.next() },
        Op::Submit { id, kind, need, retries: Some(0), at: When::Now, lag: 0, policy },
        Op::Claim(caller, 10),
    ]
}

/// Declares calendars, uses them in a cron, and tries to remove them.
pub(super) fn with_calendars(rng: &mut Rng) -> [Op; 5] {
    let declare = |changes: &[u64]| Op::Declare { changes: changes.to_vec(), is_late: false };
    // The high part of `ticks` selects the cron's calendars.
    let step = 128 * 1_800;
    let ticks = step * (1 + rng.below(3)) + rng.below(step);
    let (id, kind) = (rng.next(), rng.next());
    [
        declare(&[142, 184]),
        Op::PutCron { id, kind, need: 1, retries: 0, ticks },
        declare(&[20]),
        declare(&[41]),
        Op::Fire { numbers: (0..6).map(|_| rng.next()).collect(), fault: None },
    ]
}

/// A worker loses its runs repeatedly, until a job reaches the limit on deaths or attempts.
pub(super) fn repeated_losses(rng: &mut Rng) -> Vec<Op> {
    let worker = rng.below(WORKERS);
    let (lives, is_drained) = if rng.one_in(2) { (66, true) } else { (12, false) };
    let mut ops = Vec::new();
    for _ in 0..lives {
        ops.extend(new_worker(rng, worker));
        ops.push(Op::Claim(current(worker), 10));
        if is_drained {
            ops.push(Op::Leave(current(worker)));
        }
    }
    ops
}
