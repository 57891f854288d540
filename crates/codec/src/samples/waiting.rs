//! Samples of the stored waits and keys of level 10.

use std::num::NonZeroU32;

use stint_core::{
    Command, Declare, DeclaredChange, Epoch, Exit, ExitCause, Finished, KeyPart, KeyRecord,
    KeyRecords, LeaseId, Level, Limit, Loan, Parent, Parts, PerKey, Rate, Reservation, Rule,
    RuleKey, RunWait, Span, Timestamp,
};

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

pub(crate) fn key_commands() -> Vec<(&'static str, Command)> {
    let one = NonZeroU32::MIN;
    let rate = Some(Rate { count: one, per: Span::from_ms(2), burst: NonZeroU32::new(3) });
    let key = vec![KeyPart::Field("payload.tenant".to_owned())];
    let per_key = Some(PerKey { key, max_running: one, rate, is_ordered: true });
    let rule = Rule::Pool("tenants".to_owned(), Limit::default(), per_key);
    let changes = vec![DeclaredChange::PutRule(Box::new(rule))];
    let (worker, epoch, lease) = (worker_id(), Epoch(2), LeaseId(3));
    vec![
        (
            "shared_key",
            Command::Declare(Box::new(Declare { set: "shop".into(), revision: 1, changes })),
        ),
        ("report_late_start", Command::ReportLateStart { worker, epoch, job: JOB, lease }),
    ]
}

pub(crate) fn hold_key() -> Vec<(&'static str, Command)> {
    let exit = Exit { cause: ExitCause::HoldKey(Span::from_ms(9)), code: 1, signal: None };
    let (result, result_encoding, usage, output, error_line) = Default::default();
    let (job, lease) = (JOB, LeaseId(3));
    let runs =
        vec![Finished { job, lease, exit, result, result_encoding, usage, output, error_line }];
    vec![("hold_key", Command::Finish { worker: worker_id(), epoch: Epoch(2), runs, claim: None })]
}

pub(crate) fn key_parts() -> Parts {
    let [opens_at, held_until] = [4, 9].map(|ms| Some(Timestamp::from_ms(ms)));
    let key = KeyRecord { number: u64::MAX, turn: 6, full_at_us: 5_000, opens_at, held_until };
    let keys = vec![KeyRecords { of: RuleKey::Pool("tenants".to_owned()), keys: vec![key] }];
    Parts { keys, last_turn: 7, level: Level::new(10), ..Parts::default() }
}
