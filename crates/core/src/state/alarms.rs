//! An index of the live jobs that have a `late` or `slow` alarm.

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
    /// Updates the index after a job's alarm changed from `before`.
    pub(crate) fn update(&mut self, before: Alarm, job: &Job) {
        if before == job.extra().alarm {
            return;
        }
        match before {
            Alarm::Off => false,
            Alarm::Set(at) => self.set.remove(&(at, job.id)),
            Alarm::Raised(at) => self.raised.remove(&(at, job.id)),
        };
        self.set.extend(job.extra().alarm.due().map(|at| (at, job.id)));
        self.raised.extend(job.extra().alarm.raised().map(|at| (at, job.id)));
    }

    pub(crate) fn first_due(&self) -> Option<(Timestamp, JobId)> {
        self.set.first().copied()
    }
}

impl State {
    /// Returns the late and slow jobs, longest overdue first.
    pub fn overdue(&self) -> impl Iterator<Item = &Arc<Job>> {
        self.alarms.raised.iter().filter_map(|(_, id)| self.jobs.get(id))
    }

    pub fn overdue_count(&self) -> usize {
        self.alarms.raised.len()
    }
}
