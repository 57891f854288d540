//! A `wait_for` step, which waits until another action has succeeded for a date.

use crate::record::{ActionName, Day, Job, JobRole, ScheduledTime, Status, TimeRange, Timestamp};

/// The state of a `wait_for` step.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct DayWait {
    pub awaited: AwaitedDay,
    /// Set at the release.
    pub times_out_at: Option<Timestamp>,
}

/// The work that a `wait_for` step needs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, GetSize)]
pub struct AwaitedDay {
    pub action: ActionName,
    /// The scheduled date.
    pub day: Day,
    /// Whether the action is the step's own workflow, whose first run has nothing to wait for.
    pub is_own: bool,
    /// The period of the step's run, if the step waits by period. It is empty if the run has no previous tick.
    pub period: Option<TimeRange>,
}

impl AwaitedDay {
    /// Returns the date, or the end of the period.
    pub(crate) fn moment(&self) -> String {
        self.period.map_or_else(|| self.day.to_string(), |it| ScheduledTime::utc(it.until).time())
    }
}

impl Job {
    pub fn day_wait(&self) -> Option<&DayWait> {
        if let JobRole::Wait(own) = &self.extra().flow.as_ref()?.role { Some(own) } else { None }
    }

    /// Checks whether the job is a released `wait_for` step that has not ended.
    pub fn awaits_day(&self) -> bool {
        self.day_wait().is_some() && self.status == Status::Waiting && !self.is_blocked()
    }
}
