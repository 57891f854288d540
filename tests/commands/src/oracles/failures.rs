//! Checks the unresolved work, which the naive model does not describe.

use std::sync::Arc;

use stint_core::{Event, Job, Outcome, Reply, State, Status};

/// Checks that no job is unresolved after it was handled, and that an unresolved job is in the group of its cause.
pub(super) fn check(events: &[Event], after: &State) {
    for event in events {
        let handled = match event {
            Event::Retried { job, .. }
            | Event::Superseded { job, .. }
            | Event::Dismissed(job)
            | Event::Deleted(job) => vec![*job],
            Event::Compacted(jobs) => jobs.clone(),
            Event::Ended(job)
                if job.status == Status::Done
                    || job.extra().retried_by.is_some()
                    || job.step().is_some() =>
            {
                vec![job.id]
            }
            _ => Vec::new(),
        };
        for job in handled {
            assert_eq!(
                after.unresolved_cause(job),
                None,
                "{job} is unresolved after {}",
                event.describe().0
            );
        }
        if let Event::Ended(job) = event
            && let Some(cause) = after.unresolved_cause(job.id)
        {
            assert_eq!(
                job.extra().last_error.as_ref().map(|error| error.cause),
                Some(cause),
                "{}",
                job.id
            );
        }
    }
}

pub(super) fn without_error(job: &Arc<Job>) -> Arc<Job> {
    let mut job = Arc::clone(job);
    if job.extra().last_error.is_some() {
        Arc::make_mut(&mut job).extra_mut().last_error = None;
    }
    job
}

/// Returns an outcome as the model would have it.
pub(super) fn unmodeled_removed(outcome: &Outcome) -> Outcome {
    let mut outcome = outcome.clone();
    if let Ok(Reply::Submitted(job)) = &mut outcome.reply {
        *job = without_error(job);
    }
    outcome.events.retain(|event| !matches!(event, Event::Superseded { .. }));
    for event in &mut outcome.events {
        if let Event::Submitted(job)
        | Event::Due(job)
        | Event::Claimed(job)
        | Event::CancelRequested(job)
        | Event::WorkerLost(job)
        | Event::WorkerReturned(job)
        | Event::Resurrected(job)
        | Event::AwaitsChildren(job)
        | Event::Ended(job)
        | Event::LinesAppended { job, .. } = event
        {
            *job = without_error(job);
        }
    }
    outcome
}
