//! Samples of unresolved work, which needs feature level 8.

use std::sync::Arc;

use stint_core::{
    Bulk, CauseId, Command, Detail, Epoch, ExitCause, FailedJob, FailureGroup, FailureKey,
    Finished, JobSpec, LastError, Level, NewJob, NewJobExtra, Parts, RemovedWork,
};

use super::{JOB, exit, worker_id};
use crate::at;

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let runs = vec![Finished { error_line: Some("refused".to_owned()), ..exit(ExitCause::Own) }];
    let extra = Some(Box::new(NewJobExtra { is_only_retry: true, ..NewJobExtra::default() }));
    vec![
        ("error_line", Command::Finish { worker: worker_id(), epoch: Epoch(3), runs, claim: None }),
        (
            "only_retry",
            Command::Submit(NewJob { extra, ..NewJob::new(JOB, 3, JobSpec::of("receipt")) }),
        ),
        ("dismiss", Command::Bulk(Box::new(Bulk::Dismiss(vec![JOB])))),
    ]
}

pub(crate) fn parts() -> Parts {
    let cause = CauseId(77);
    let error =
        Arc::new(LastError { cause, text: Detail::verbatim("refused"), exit_code: Some(3) });
    let mut job = super::job();
    job.extra_mut().last_error = Some(Arc::clone(&error));
    job.extra_mut().is_dismissed = true;
    let key = FailureKey {
        action: "receipt".into(),
        is_scheduled: true,
        schedule: Some("nightly".into()),
        worker: Some(worker_id()),
        is_backfill: true,
        cause,
    };
    let jobs =
        [FailedJob { at: at(1), job: JOB, first: JOB, parent: Some(JOB), after: None }].into();
    Parts {
        level: Level::new(8),
        jobs: vec![Arc::new(job)],
        failures: vec![FailureGroup { key, error, since: at(2), latest: at(3), jobs }],
        removed_work: [("receipt".into(), RemovedWork { count: 5, at: at(4) })].into(),
        ..Parts::default()
    }
}
