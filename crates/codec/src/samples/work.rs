//! Samples of holds, moved and undone work, versions of values, and the outcomes of periods, from feature level 10.

use std::sync::Arc;

use stint_core::{
    ActionOffer, ActionTraits, BackfillChange, Command, Day, Epoch, ExitCause, FailedJob, Flow,
    Hold, JobSpec, Level, NewJob, NewJobExtra, NewMaintenance, Offer, Parts, PeriodOutcome,
    Periods, Step, StepKind, Template, TickPeriod, TimeRange, ValueRules, Workflow,
};

use super::{JOB, capacity, worker_id};
use crate::at;

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let values = ValueRules { is_large: true, version: Some(3), reads_from: Some(2) };
    let offer = Offer {
        worker: worker_id(),
        epoch: Epoch(3),
        number: 4,
        capacity: capacity(),
        actions: [("a".into(), ActionOffer { values, ..ActionOffer::default() })].into(),
        declared: None,
        profile: None,
    };
    let step = Step {
        parameters: [("p".to_owned(), Template::parse("1").expect("a valid template"))].into(),
        encodings: [("p".to_owned(), "{}".to_owned())].into(),
        ..Step::new("s", StepKind::Action, "a")
    };
    let workflow = Some(Workflow::new(vec![step]).expect("a valid workflow").into());
    let actions = [("w".into(), ActionOffer { workflow, ..ActionOffer::default() })].into();
    let with_step = Offer { actions, ..offer.clone() };
    let traits = ActionTraits { concurrency: 100, process_key: 7, ..ActionTraits::default() };
    let shared = Offer { actions: [("a".into(), traits.into())].into(), ..offer.clone() };
    let runs = vec![super::exit(ExitCause::Interrupted)];
    let range = TimeRange { after: at(5), until: at(7) };
    let dismiss =
        BackfillChange::Dismiss { cron: "a".into(), range, from: Some(Day(-1)), to: Some(Day(2)) };
    let extra =
        NewJobExtra { is_restricted: true, returns_to: Some(JOB), ..NewJobExtra::default() };
    let retry = NewJob { extra: Some(Box::new(extra)), ..NewJob::new(JOB, 3, JobSpec::of("a")) };
    vec![
        ("returning_child", Command::Submit(retry)),
        ("values", Command::Offer(Box::new(offer))),
        ("step_encodings", Command::Offer(Box::new(with_step))),
        ("concurrency", Command::Offer(Box::new(shared))),
        (
            "interrupted",
            Command::Finish { worker: worker_id(), epoch: Epoch(3), runs, claim: None },
        ),
        ("dismiss_dates", Command::Backfill(Box::new(dismiss))),
    ]
}

pub(crate) fn parts() -> Parts {
    let restore = Hold::Maintenance(NewMaintenance::RESTORE);
    let held =
        [restore, Hold::Slot, Hold::Turn(JOB), Hold::Key(JOB), Hold::Parent(JOB)].map(|hold| {
            let mut job = super::job();
            job.extra_mut().flow = Some(Box::new(Flow { hold: Some(hold), ..Flow::default() }));
            job.extra_mut().is_moved = true;
            Arc::new(job)
        });
    let period = TickPeriod {
        after: at(1),
        until: at(2),
        day: Day(4),
        days: 3,
        outcome: PeriodOutcome::Skipped,
        is_hole: true,
        has_failed: false,
        repeats_success: false,
    };
    let mut cron = super::machines::cron();
    cron.history.periods = Periods { all: [period].into(), is_by_date: true, ..Periods::default() };
    let mut failures = super::failures::parts().failures;
    for group in &mut failures {
        group.jobs =
            [FailedJob { at: at(1), job: JOB, first: JOB, parent: None, after: Some(JOB) }].into();
    }
    Parts {
        level: Level::new(10),
        jobs: held.into(),
        crons: vec![Arc::new(cron)],
        failures,
        refresh_from: Some(JOB),
        ..Parts::default()
    }
}
