//! Samples of retry control, follow-up jobs and the other options of a submission from feature level 7.

use std::collections::BTreeSet;
use std::sync::Arc;

use stint_core::{
    AttemptEnd, ChildSubmission, Command, CronKind, Declare, DeclaredChange, Detail, Epoch,
    ExitCause, Finished, Firing, JobSpec, LeaseId, Level, Missed, NewJob, NewJobExtra,
    NumberedChild, Overlap, Parameters, Parent, Parts, Pause, Policy, Rule, Span, SubjectId,
    SubjectName, TeamAccount, TeamId, Timestamp, TokenHash, TraceContext, UniqueUntil,
};

use super::{JOB, exit, worker_id};
use crate::at;

const DELAY: Span = Span::from_ms(1_500);

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let (worker, epoch, lease, hash) = (worker_id(), Epoch(3), LeaseId(7), TokenHash([8; 32]));
    let finish = |cause| Command::Finish { worker, epoch, runs: vec![exit(cause)], claim: None };
    let new = NewJob::new(JOB, 3, JobSpec::of("receipt"));
    let extra = NewJobExtra {
        is_restricted: false,
        returns_to: None,
        delay: Some(DELAY),
        trace: Some(trace()),
        submitted_by: Some(JOB),
        ..NewJobExtra::default()
    };
    let policy = Policy { unique_until: UniqueUntil::Started, ..Policy::default() };
    vec![
        ("no_retry", finish(ExitCause::NoRetry)),
        ("retry_after", finish(ExitCause::RetryAfter(DELAY))),
        ("snooze", finish(ExitCause::Snooze(Span::ZERO))),
        ("bad_result", finish(ExitCause::BadResult("large".to_owned()))),
        (
            "submits",
            Command::GiveToken { worker, epoch, job: JOB, lease, hash, submits: submits() },
        ),
        ("unique_until", Command::Submit(NewJob { policy, ..new.clone() })),
        ("extra", Command::Submit(NewJob { extra: Some(Box::new(extra)), ..new })),
    ]
}

pub(crate) fn parts() -> Parts {
    let mut job = super::job();
    let extra = job.extra_mut();
    (extra.submits, extra.submitted_by) = (submits(), Some(JOB));
    (extra.trace, extra.snoozed_until) = (Some(trace()), Some(at(9)));
    let ends = [AttemptEnd::Snoozed(DELAY), AttemptEnd::BadResult(Detail::verbatim("large"))];
    extra.attempts.truncate(ends.len());
    for (attempt, end) in extra.attempts.iter_mut().zip(ends) {
        attempt.end = Some((at(8), end));
    }
    Parts { level: Level::new(7), jobs: vec![Arc::new(job)], ..Parts::default() }
}

fn submits() -> BTreeSet<String> {
    ["receipt".to_owned()].into()
}

fn trace() -> Arc<TraceContext> {
    Arc::new(TraceContext { parent: "00-1-2-01".to_owned(), state: "a=b".to_owned() })
}

/// Returns the commands and the checkpoint of level 9 with numbered children, a shared set, a declared pause, kinds,
/// identities and encodings.
pub(crate) fn defaults() -> (Vec<(&'static str, Command)>, Parts) {
    let submission = ChildSubmission { id: JOB, work: [7; 16] };
    let number = Command::NumberChildren {
        run: Parent { job: JOB, lease: LeaseId(3) },
        submissions: vec![submission],
    };
    let changes = vec![DeclaredChange::PutRule(Box::new(Rule::Shared("shop".into())))];
    let share = Command::Declare(Box::new(Declare { set: "shop".into(), revision: 2, changes }));
    let mut crons = vec![Arc::new(super::machines::cron())];
    let pause = Pause { from: Timestamp::from_ms(4), until: None, is_declared: true };
    Arc::make_mut(&mut crons[0]).pause = Some(pause);
    let cron = Arc::make_mut(&mut crons[0]);
    (cron.policy.missed, cron.policy.overlap) = (Missed::One, Overlap::Allow);
    let [starts, ends, every] =
        ["2027-01-04", "2027-12-31", "2w"].map(|text| Some(text.to_owned()));
    (cron.policy.starts, cron.policy.ends, cron.policy.every) = (starts, ends, every);
    cron.history.periods.kind = Some(CronKind::Dates);
    let firing = Firing { kind: cron.history.periods.kind, ..super::configuration::firing() };
    let identities = vec![(SubjectId::from_key("a"), SubjectName::Action("b".into()))];
    let teams =
        vec![TeamAccount { name: "data".into(), identity: TeamId(7), ..Default::default() }];
    let numbered_children = vec![NumberedChild { parent: JOB, submission, number: 1 }];
    let mut parameters = Parameters::from([("day".to_owned(), "2027-01-04".to_owned())]);
    parameters.set_encoding("day", r#"{"text":true,"type":"date"}"#);
    let run = Finished { result_encoding: Some("{}".into()), ..exit(ExitCause::Own) };
    let parts = Parts {
        crons,
        identities,
        teams,
        numbered_children,
        level: Level::new(9),
        ..Parts::default()
    };
    (
        vec![
            ("number_children", number),
            ("share_set", share),
            ("correct", Command::Correct { job: JOB, parameters }),
            (
                "finish",
                Command::Finish {
                    worker: worker_id(),
                    epoch: Epoch(2),
                    runs: vec![run],
                    claim: None,
                },
            ),
            ("fire", Command::Fire(vec![firing])),
        ],
        parts,
    )
}
