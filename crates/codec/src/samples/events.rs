//! Samples of debouncing, triggers and the results of approvals, from feature level 10.

use std::sync::Arc;

use stint_core::{
    ActionOffer, Command, Debounce, Decision, Declare, DeclaredChange, JobSpec, Level, NewJob,
    NewJobExtra, Parts, Replace, SignatureScheme, Span, Trigger,
};

use super::JOB;
use crate::at;

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let replace = Some(Replace { delay_max: Some(Span::from_ms(9)) });
    let extra = Some(Box::new(NewJobExtra { replace, ..NewJobExtra::default() }));
    let (by, comment, result) = (String::new(), String::new(), Some("{}".to_owned()));
    let decision = Box::new(Decision { is_approved: true, by, comment, result });
    let put = |scheme| {
        let trigger = Some(Box::new(Trigger { scheme, secrets: vec!["s".to_owned()] }));
        let offer = Box::new(ActionOffer { trigger, ..ActionOffer::default() });
        DeclaredChange::PutAction { name: "a".into(), definition: String::new(), offer }
    };
    let changes = SignatureScheme::ALL.map(put).into();
    vec![
        ("replace", Command::Submit(NewJob { extra, ..NewJob::new(JOB, 3, JobSpec::of("a")) })),
        ("result", Command::Decide { job: JOB, decision }),
        ("triggers", Command::Declare(Box::new(Declare { set: "s".into(), revision: 1, changes }))),
    ]
}

pub(crate) fn parts() -> Parts {
    let mut job = super::job();
    job.extra_mut().debounce =
        Some(Box::new(Debounce { since: at(1), is_merged: true, replaced_by: Some(JOB) }));
    Parts { level: Level::new(10), jobs: vec![Arc::new(job)], ..Parts::default() }
}
