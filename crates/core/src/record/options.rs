//! The options that a submission, a schedule or an action can set for a job.

use crate::record::{ActionName, CapacityMap, DefaultedField, Job, JobSpec, Parameters, Timeout};

/// The options of a job. One that a submission or schedule leaves unset comes from the action's
/// [`defaults`](crate::ActionOffer::defaults).
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct JobOptions {
    /// The worker capacity that the job needs.
    pub capacity_map: Option<CapacityMap>,
    /// The time from the start of the process to SIGTERM.
    pub deadline: Option<Timeout>,
    /// The time from SIGTERM to SIGKILL.
    pub stop_timeout: Option<Timeout>,
    /// The number of retries after a failure. An action without retries has `None`, never zero.
    pub retries: Option<u32>,
}

impl JobOptions {
    /// Builds the stored form of a job. The retries are separate there, because a job counts them down.
    pub fn into_spec(
        self,
        action: impl Into<ActionName>,
        parameters: Option<Parameters>,
    ) -> (JobSpec, Option<u32>) {
        let Self { capacity_map, deadline, stop_timeout, retries } = self;
        (
            JobSpec { action: action.into(), parameters, capacity_map, deadline, stop_timeout },
            retries,
        )
    }
}

impl JobSpec {
    /// Returns the options that [`JobOptions::into_spec`] turned into this spec and `retries`.
    pub fn options(&self, retries: Option<u32>) -> JobOptions {
        JobOptions {
            capacity_map: self.capacity_map.clone(),
            deadline: self.deadline.clone(),
            stop_timeout: self.stop_timeout.clone(),
            retries,
        }
    }
}

impl Job {
    /// Returns the options that its submission or schedule has set.
    pub fn own_options(&self) -> JobOptions {
        let mut own = self.spec.options(Some(self.retries_total));
        for field in self.defaulted.iter() {
            match field {
                DefaultedField::Deadline => own.deadline = None,
                DefaultedField::StopTimeout => own.stop_timeout = None,
                DefaultedField::CapacityMap => own.capacity_map = None,
                DefaultedField::Retries => own.retries = None,
            }
        }
        own
    }
}
