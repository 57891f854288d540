//! Samples of `prefetch`.

use std::num::NonZeroU32;
use std::sync::Arc;

use stint_core::{
    ActionLimits, Command, Declare, DeclaredChange, Epoch, ExitCause, LeaseId, Level, Parts, Rule,
    SeriesPlace,
};

use super::{exit, worker_id};

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let limits = ActionLimits { prefetch: NonZeroU32::new(16), ..ActionLimits::default() };
    let changes = vec![DeclaredChange::PutRule(Box::new(Rule::Limits("charge".into(), limits)))];
    let runs = vec![exit(ExitCause::Unstarted)];
    vec![
        (
            "prefetch",
            Command::Declare(Box::new(Declare { set: "shop".into(), revision: 2, changes })),
        ),
        ("unstarted", Command::Finish { worker: worker_id(), epoch: Epoch(3), runs, claim: None }),
    ]
}

pub(crate) fn parts() -> Parts {
    let mut job = super::job();
    job.extra_mut().attempts.truncate(1);
    job.extra_mut().series =
        Some(SeriesPlace { first: LeaseId(5), has_slot: true, is_prefetched: true });
    Parts { level: Level::new(7), jobs: vec![Arc::new(job)], ..Parts::default() }
}
