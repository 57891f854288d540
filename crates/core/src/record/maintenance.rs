//! Maintenance: a period in which the jobs and ticks of some actions are held, and their alarms are silent.

use std::collections::BTreeSet;
use std::fmt;

use crate::record::{
    ActionName, ActionSelector, Flow, Job, JobId, MaintenanceId, ScheduledTime, Span, TeamName,
    Timestamp, limits,
};

/// A request to start maintenance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewMaintenance {
    pub id: MaintenanceId,
    pub selector: ActionSelector,
    /// The teams to whose actions it is limited. Empty for the whole cluster.
    pub teams: BTreeSet<TeamName>,
    /// The user who starts it, or empty if the caller is anonymous.
    pub by: String,
    pub reason: String,
    pub duration: Span,
}

/// Maintenance that is in progress, or that has ended and still delays alarms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Maintenance {
    pub request: NewMaintenance,
    pub started_at: Timestamp,
    /// The planned end, or the actual one if it has ended.
    pub until: Timestamp,
    pub has_ended: bool,
    /// The selected actions. They follow the declarations until it ends.
    pub actions: BTreeSet<ActionName>,
}

/// The reason why a job is outside the queue, without its unique key or a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, GetSize)]
pub enum Hold {
    /// It waits for the end of a restore, or of the maintenance of its workflow.
    Maintenance(MaintenanceId),
    /// It is a started workflow run, and waits to get its slot back.
    Slot,
    /// It waits for the end of a job of its schedule.
    Turn(JobId),
    /// It waits for another job to release its unique key.
    Key(JobId),
    /// It is a step or item, and waits for its parent's hold to end.
    Parent(JobId),
}

impl Hold {
    pub const fn maintenance(self) -> Option<MaintenanceId> {
        if let Self::Maintenance(id) = self { Some(id) } else { None }
    }

    pub(crate) const fn job(self) -> Option<JobId> {
        match self {
            Self::Turn(id) | Self::Key(id) | Self::Parent(id) => Some(id),
            Self::Maintenance(_) | Self::Slot => None,
        }
    }

    /// Returns the holds that name a live job, each with whether the job still causes it.
    pub(crate) fn caused_by(job: &Job) -> [(Self, bool); 3] {
        [
            (Self::Turn(job.id), true),
            (Self::Key(job.id), job.held_key().is_some() && job.outdated_by().is_none()),
            (Self::Parent(job.id), job.hold().is_some()),
        ]
    }
}

impl Job {
    pub fn hold(&self) -> Option<Hold> {
        self.extra().flow.as_ref()?.hold
    }

    pub(crate) fn set_hold(&mut self, hold: Option<Hold>) {
        let flow = self.flow_mut();
        (flow.hold, flow.held_by) = (hold, None);
        self.extra_mut().flow.take_if(|flow| **flow == Flow::default());
    }
}

impl NewMaintenance {
    /// The id of the maintenance that follows a restore or repair. It holds no action, but the jobs that the lost
    /// cluster may have run, and only an administrator ends it. Its `duration` is the time that was lost.
    pub const RESTORE: MaintenanceId = MaintenanceId::from_bytes([0xff; 16]);

    /// Returns the request that a restore or repair writes, at the time of the last entry that it has.
    pub fn after_restore(reason: &str) -> Self {
        Self {
            id: Self::RESTORE,
            selector: ActionSelector::default(),
            teams: BTreeSet::new(),
            by: String::new(),
            reason: reason.to_owned(),
            duration: Span::default(),
        }
    }

    /// Checks whether it may hold the work of this team. `None` is the cluster itself.
    pub(crate) fn covers(&self, team: Option<&TeamName>) -> bool {
        self.teams.is_empty() || team.is_some_and(|team| self.teams.contains(team))
    }
}

impl Maintenance {
    pub fn is_restore(&self) -> bool {
        self.request.id == NewMaintenance::RESTORE
    }

    /// Returns the end of the time that a restore has lost.
    pub fn lost_until(&self) -> Timestamp {
        self.started_at.plus(self.request.duration)
    }

    /// Checks whether the time that a restore has lost was over before a job was due.
    pub(crate) fn precedes(&self, job: &Job) -> bool {
        job.is_unstarted() && !job.is_backfill() && job.claimable_at() > self.lost_until()
    }

    /// Returns the time at which it ends or, once it has, at which it no longer delays any alarm.
    pub(crate) fn deadline(&self) -> Timestamp {
        if self.is_restore() && self.request.duration == Span::default() && !self.has_ended {
            // The next entry shows how much time was lost.
            return self.started_at.plus(Span::from_ms(1));
        }
        if self.has_ended { self.until.plus(self.until.since(self.started_at)) } else { self.until }
    }

    /// Returns the time at which to look again at an alarm that is due, or `None` to raise it.
    ///
    /// Held work gets the alarm's `threshold` to catch up after the end, but no longer than it was held. Otherwise
    /// ten minutes of maintenance every night would silence a daily `expect_every` for good.
    pub(crate) fn postpone(&self, threshold: Span, now: Timestamp) -> Option<Timestamp> {
        let after = |end: Timestamp| end.plus(threshold.min(end.since(self.started_at)));
        let mut at = after(self.until);
        if !self.has_ended {
            // An operator may end it at any moment.
            at = at.min(after(now).max(now.plus(limits::SILENCED_ALARM_DELAY_MIN)));
        }
        (at > now).then_some(at)
    }
}

/// Says who started it, why, and until when.
impl fmt::Display for Maintenance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NewMaintenance { by, reason, .. } = &self.request;
        if self.is_restore() {
            return write!(f, "maintenance after a {reason}, because it may have run already");
        }
        let until = Timestamp::from_ms(self.until.as_ms() / 1_000 * 1_000);
        f.write_str("maintenance")?;
        if !by.is_empty() {
            write!(f, " by {by}")?;
        }
        write!(f, " until {}", ScheduledTime::utc(until).time())?;
        if reason.is_empty() { Ok(()) } else { write!(f, " ({reason})") }
    }
}
