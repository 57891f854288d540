//! The one list of a cluster's problems.
//!
//! The warnings of the cluster status (`issues.rs`), the items of `stint status` (`attention.rs`) and the cluster alerts
//! are views of this list. Each selects by [`ProblemKind`], and none finds or words such a problem itself.

pub(super) mod actions;
mod forecasts;
pub(super) mod replicas;
#[cfg(test)]
pub(super) mod tests;
pub(super) mod workers;

use stint_consensus::{ClusterStatus, Replica, WarningKind};
use stint_core::{ActionName, State, Stuck, TeamName, WorkerId};

use super::backup::scheduled;
use super::{maintenance, notifiers, secrets};
use crate::limits::SHAPES_SCANNED_MAX;
use crate::metrics::offers::Offers;

/// A problem, with its description for the operator.
#[derive(Debug)]
pub struct Problem {
    /// The type and the subject.
    pub kind: ProblemKind,
    /// The facts, and what to do.
    pub text: String,
}

/// The type and the subject of a [`Problem`].
#[derive(Debug)]
pub enum ProblemKind {
    /// This replica knows no leader.
    NoLeader,
    /// The cluster has one voter, which may be deliberate.
    SingleVoter,
    /// Too few voters are reachable for another loss, or their number is even.
    Voters,
    /// A replica does not respond.
    Unreachable(WorkerId),
    /// A replica is far behind.
    Lag,
    /// The replicas differ in their versions or time zone rules.
    Versions,
    /// The clock of a replica is wrong.
    Clock(WorkerId),
    /// Log time is ahead of the clocks.
    Standstill,
    /// `cluster.peers` differs from the members.
    PeerList,
    /// The cluster has gone back to earlier data, and nobody has decided about the held work.
    Restored,
    /// A standby is far behind.
    StandbyLag(WorkerId),
    /// A replica warns about itself. The text does not name it.
    OfReplica(WorkerId, WarningKind),
    /// The disk of a replica will soon be full.
    DiskForecast(WorkerId),
    /// A worker has lost its lease, or has runs whose end is unknown.
    DeadWorker(WorkerId),
    /// A worker takes no new jobs.
    DrainingWorker(WorkerId),
    /// A worker warns about itself.
    OfWorker(WorkerId),
    /// The queue of an action is paused.
    PausedQueue(ActionName),
    /// No worker can run some jobs.
    Stuck(Stuck),
    /// No worker offers the action of a schedule.
    Unoffered(ActionName),
    /// A calendar or the cluster's alerts will not work as declared.
    Declaration,
    /// This calendar runs out before a schedule that needs it.
    CalendarEnds(String),
    /// Stored secrets are lost, or a backup could not restore them.
    Secrets,
    /// The scheduled backups do not protect the cluster. The title stays the same while that lasts.
    Backup(&'static str),
    /// A team is near a quota.
    Quota(TeamName),
}

impl ProblemKind {
    pub(super) const fn with(self, text: String) -> Problem {
        Problem { kind: self, text }
    }
}

impl Problem {
    /// Returns the problems of the cluster itself, which are all except those of single actions.
    pub async fn of_cluster(replica: &Replica, status: &ClusterStatus) -> Vec<Self> {
        let mut all = replica.with_state(|state| of_state(status, state, Vec::new()));
        all.extend(scheduled::problems(replica));
        all.extend(of_quotas(replica, |_| true).await);
        all
    }

    /// Returns the text with the names that the kind holds.
    pub(crate) fn described(&self) -> String {
        if let ProblemKind::OfReplica(id, _) = self.kind {
            format!("replica {id}: {}", self.text)
        } else if let ProblemKind::Backup(title) = self.kind {
            format!("{title}: {}", self.text)
        } else {
            self.text.clone()
        }
    }
}

/// Returns the problems that need no read of the disk, most severe first.
pub(super) fn find(replica: &Replica, status: &ClusterStatus, offers: &Offers) -> Vec<Problem> {
    let mut all = replica.with_state(|state| of_state(status, state, of_actions(state, offers)));
    all.extend(scheduled::problems(replica));
    all
}

pub(super) async fn of_quotas(
    replica: &Replica,
    is_selected: impl Fn(&TeamName) -> bool + Send,
) -> Vec<Problem> {
    let all = replica.quota_warnings(is_selected).await.into_iter();
    all.map(|(team, text)| ProblemKind::Quota(team).with(text)).collect()
}

fn of_actions(state: &State, offers: &Offers) -> Vec<Problem> {
    actions::find(state, state.paused(), state.stuck(SHAPES_SCANNED_MAX), offers.missing(state))
}

fn of_state(status: &ClusterStatus, state: &State, of_actions: Vec<Problem>) -> Vec<Problem> {
    let mut all = replicas::find(status);
    all.extend(restored(state).map(|text| ProblemKind::Restored.with(text)));
    all.extend(workers::find(status, state));
    all.extend(of_actions);
    let of_declarations = actions::calendars(state).chain(notifiers::outage_gap(state, status));
    all.extend(of_declarations.map(|text| ProblemKind::Declaration.with(text)));
    all.extend(actions::ending_calendars(state, state.crons()));
    all.extend(secrets::warnings(state).map(|text| ProblemKind::Secrets.with(text)));
    all.extend(forecasts::full_disks(status));
    all
}

fn restored(state: &State) -> Option<String> {
    let restore = state.restore()?;
    let time = |at: stint_core::Timestamp| {
        stint_core::ScheduledTime::utc(stint_core::Timestamp::from_ms(at.as_ms() / 1_000 * 1_000))
            .time()
    };
    Some(format!(
        "a {} has lost what the cluster accepted from {} to {}, and holds {} that may have run then. To run that work: \
         stint maintenance end restore. To cancel it, add --dismiss",
        restore.request.reason,
        time(restore.started_at),
        time(restore.lost_until()),
        stint_text::counted(maintenance::count_held_by_restore(state), "job"),
    ))
}
