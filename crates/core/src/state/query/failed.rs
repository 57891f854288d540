//! The conditions of a filter that concern failures.

use crate::record::{CauseId, Job, JobId};
use crate::state::{Filter, State};

impl Filter {
    /// Checks whether a finished job matches only while it is unresolved.
    pub const fn needs_unresolved(&self) -> bool {
        self.is_unresolved || self.cause.is_some()
    }

    /// Checks the conditions on a finished job that depend on the state instead of its record.
    pub fn admits_finished(&self, state: &State, id: JobId) -> bool {
        let is_wanted =
            |cause| self.cause.as_deref().and_then(CauseId::parse).is_none_or(|it| it == cause);
        !self.needs_unresolved() || state.unresolved_cause(id).is_some_and(is_wanted)
    }

    pub(super) fn matches_error(&self, job: &Job) -> bool {
        let error = job.extra().last_error.as_ref();
        (self.exit_code.is_none() || self.exit_code == job.last_exit_code())
            && self.cause.as_ref().is_none_or(|wanted| error.is_some_and(|it| it.matches(wanted)))
    }

    pub(super) fn is_repaired(&self, job: &Job) -> bool {
        let cron = job.extra().cron.and_then(|link| self.repairs.get(&link.id));
        cron.zip(job.period()).is_some_and(|(cron, time)| cron.history.periods.is_taken(time))
    }
}
