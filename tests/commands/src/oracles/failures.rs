//! Checks the unresolved work in any history, also in those that the naive model cannot follow.

use stint_core::{Event, State, Status};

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
