//! Samples of the stored waits of level 10.

use stint_core::{Command, LeaseId, Level, Loan, Parent, Parts, Reservation, RunWait, Timestamp};

use super::{JOB, capacity, worker_id};

pub(crate) fn command() -> Command {
    let run = Parent { job: JOB, lease: LeaseId(3) };
    Command::ReportWaits(vec![RunWait { run, awaited: vec![JOB] }])
}

pub(crate) fn parts() -> Parts {
    let [since, until] = [4, 9].map(Timestamp::from_ms);
    let (worker, capacity, limits) = (worker_id(), capacity(), ["db".to_owned()].into());
    Parts {
        loans: vec![Loan { lender: JOB, awaited: vec![JOB], until, borrowers: vec![JOB] }],
        reservations: vec![Reservation { job: JOB, worker, capacity, limits, since, until }],
        overtakes: 7,
        level: Level::new(10),
        ..Parts::default()
    }
}
