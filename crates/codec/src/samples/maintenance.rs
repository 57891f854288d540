//! Samples of maintenance, submitters and `notify.after`, which need feature level 8.

use std::num::NonZeroU32;
use std::sync::Arc;

use stint_core::{
    ActionSelector, Alerts, Command, DeclaredRule, Flow, Level, Maintenance, MaintenanceId, NewJob,
    NewMaintenance, Notify, Parts, Pause, Rule, SkipReason, Span, Subject, Timestamp,
};

const ID: MaintenanceId = MaintenanceId::from_bytes([3; 16]);
const START: Timestamp = Timestamp::from_ms(7_000);

fn request() -> NewMaintenance {
    NewMaintenance {
        id: ID,
        selector: ActionSelector {
            actions: ["encode".into()].into(),
            tags: ["audio".into()].into(),
            sets: ["studio".into()].into(),
            uses: ["database".into()].into(),
        },
        teams: ["data".into()].into(),
        by: "ann".to_owned(),
        reason: "an upgrade".to_owned(),
        duration: Span::from_ms(60_000),
    }
}

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let mut submit = Command::Submit(NewJob::new(super::JOB, 300, super::spec()));
    submit.set_submitter("ann", false);
    vec![
        ("start", Command::StartMaintenance(Box::new(request()))),
        ("end", Command::EndMaintenance { id: ID }),
        ("submit", submit),
    ]
}

pub(crate) fn parts() -> Parts {
    let mut job = super::job();
    job.submitter = Some(Arc::new("ann".to_owned()));
    job.extra_mut().flow = Some(Box::new(Flow { held_by: Some(ID), ..Flow::default() }));
    let mut cron = super::machines::cron();
    cron.history.held = Some(Pause { from: START, until: None, is_declared: false });
    cron.history.counts.skipped.insert(SkipReason::Maintenance, 3);
    let notify = Notify { after: NonZeroU32::new(3), ..Notify::default() };
    let rules = [
        Rule::Default("studio".into(), notify.clone()),
        Rule::Alerts(Subject::Action("encode".into()), Alerts { notify, ..Alerts::default() }),
    ];
    let maintenance = Maintenance {
        request: request(),
        started_at: START,
        until: Timestamp::from_ms(9_000),
        has_ended: true,
        actions: ["encode".into()].into(),
    };
    Parts {
        level: Level::new(8),
        jobs: vec![Arc::new(job)],
        crons: vec![Arc::new(cron)],
        rules: rules.map(|rule| Arc::new(DeclaredRule { set: "studio".into(), rule })).into(),
        maintenances: vec![Arc::new(maintenance)],
        ..Parts::default()
    }
}
