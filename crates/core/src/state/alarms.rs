//! The live jobs that are to start or to end by an instant, and those that have not.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::record::{Alarm, Job, JobId, Timestamp};
use crate::state::State;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Alarms {
    set: BTreeSet<(Timestamp, JobId)>,
    raised: BTreeSet<(Timestamp, JobId)>,
}

impl Alarms {
    /// The alarm of a job is what it is now, and was this before.
    pub(crate) fn follow(&mut self, before: Alarm, job: &Job) {
        if before == job.alarm {
            return;
        }
        match before {
            Alarm::Off => false,
            Alarm::Set(at) => self.set.remove(&(at, job.id)),
            Alarm::Raised(at) => self.raised.remove(&(at, job.id)),
        };
        self.set.extend(job.alarm.due().map(|at| (at, job.id)));
        self.raised.extend(job.alarm.raised().map(|at| (at, job.id)));
    }

    pub(crate) fn first_due(&self) -> Option<(Timestamp, JobId)> {
        self.set.first().copied()
    }
}

impl State {
    /// The jobs that are late or, if they run, slow; first the one that has been for longest.
    pub fn overdue(&self) -> impl ExactSizeIterator<Item = &Arc<Job>> {
        self.alarms.raised.iter().map(|(_, id)| self.expect_job(*id))
    }
}
