//! The table of all kinds of problems.

use super::{
    Problem, Search, actions, blocking, cluster, overdue, replicas, runs, schedules, waiting,
    workers,
};
use crate::limits::ATTENTION_PER_KIND_MAX;

/// Every kind of problem. The cluster status and the alerts keep this order, and so does each [`Section`].
#[rustfmt::skip]
pub(in crate::api) const KINDS: &[Kind] = {
    use Section::{
        Approval, Critical, Dead, Draining, Failed, Failing, Forecast, Hole, Late, Maintenance, Missing, Omitted, Paused,
        Saturated, Slow, Stuck, Waiting, Warning,
    };
    &[
        // Nothing can be committed, so the server's `outage.rs` sends this alert.
        kind(replicas::no_leader, Critical).for_teams().warn(Warn::Cluster),
        kind(replicas::rival_cluster, Critical).warn(Warn::Cluster).alert(Alert::Cluster),
        // A deliberate cluster of one must be able to show as healthy.
        kind(replicas::single_voter, Omitted).warn(Warn::Cluster),
        kind(replicas::bare_majority, Warning).warn(Warn::Cluster),
        kind(replicas::unreachable, Warning).warn(Warn::Cluster).alert(Alert::Cluster),
        kind(replicas::lagging, Warning).warn(Warn::Cluster).alert(Alert::Cluster),
        kind(replicas::incomplete_standbys, Warning).warn(Warn::Cluster),
        kind(replicas::versions, Warning).warn(Warn::Cluster),
        kind(replicas::clocks, Warning).warn(Warn::Cluster).alert(Alert::Cluster),
        kind(replicas::standstill, Warning).warn(Warn::Cluster),
        kind(replicas::even_voters, Warning).warn(Warn::Cluster),
        kind(replicas::peer_list, Warning).warn(Warn::Cluster).alert(Alert::Cluster),
        kind(replicas::own_warnings, Warning).warn(Warn::Replica).alert(Alert::Cluster),
        kind(cluster::restored, Critical).warn(Warn::Cluster).alert(Alert::Cluster),
        kind(workers::dead, Dead).for_teams().warn(Warn::Workers("are dead")).alert(Alert::Worker),
        kind(workers::draining, Draining).warn(Warn::Workers("are draining")),
        kind(workers::own_warnings, Warning).numerous().warn(Warn::Workers("have warnings")),
        kind(workers::saturated, Saturated),
        kind(runs::failing, Failing).for_teams(),
        kind(runs::missing, Missing).for_teams(),
        kind(runs::failed, Failed).for_teams(),
        kind(actions::paused_queues, Paused).for_teams().warn(Warn::Action),
        kind(schedules::paused, Paused).for_teams(),
        kind(actions::stuck, Stuck).for_teams().warn(Warn::Action).alert(CANNOT_RUN)
            .gauge(Gauge::ByAction("stint_jobs_stuck")),
        kind(actions::unoffered_notifiers, Stuck).for_teams(),
        kind(actions::unoffered, Stuck).for_teams().warn(Warn::Action).alert(CANNOT_RUN)
            .gauge(Gauge::ByAction("stint_action_unoffered")),
        kind(runs::deadlocks, Stuck).for_teams(),
        kind(schedules::holes, Hole).for_teams(),
        kind(overdue::late, Late).for_teams().gauge(Gauge::BySubject("stint_jobs_late")),
        kind(waiting::late_runs, Late).for_teams(),
        kind(runs::slow_checks, Slow).for_teams().gauge(SLOW),
        kind(overdue::slow, Slow).for_teams().gauge(SLOW),
        kind(blocking::lingering, Slow).for_teams(),
        kind(blocking::hung, Slow).for_teams().alert(Alert::Running("blocks its schedule")),
        kind(runs::approvals, Approval).for_teams(),
        kind(waiting::reservations, Waiting).for_teams(),
        kind(waiting::runs, Waiting).for_teams(),
        kind(cluster::declarations, Warning).numerous().warn(Warn::Cluster),
        kind(schedules::ending_calendars, Warning).for_teams().numerous().warn(Warn::Cluster).alert(Alert::Early),
        kind(cluster::secrets, Forecast).warn(Warn::Cluster),
        kind(replicas::full_disks, Forecast).alert(Alert::Cluster),
        kind(cluster::backups, Warning).warn(Warn::Cluster).alert(Alert::Cluster),
        kind(cluster::quotas, Warning).for_teams().numerous().alert(Alert::Early),
        kind(actions::delayed_messages, Warning).for_teams(),
        kind(cluster::maintenance, Maintenance).for_teams(),
    ]
};

const CANNOT_RUN: Alert = Alert::Waiting("cannot run");
const SLOW: Gauge = Gauge::BySubject("stint_jobs_slow");

/// A kind of problem: how it is found, and how each view shows it.
#[derive(Clone, Copy)]
pub(in crate::api) struct Kind {
    pub(super) find: Find,
    /// Whether `find` keeps to the scope of its search. A team sees no other kind.
    pub(super) is_for_teams: bool,
    pub(in crate::api) section: Section,
    /// The length of the section from which problems of this kind are only counted.
    pub(in crate::api) items_max: usize,
    pub(in crate::api) warn: Option<Warn>,
    pub(in crate::api) alert: Option<Alert>,
    pub(in crate::api) gauge: Option<Gauge>,
}

type Find = for<'a> fn(&'a Search<'_>) -> Vec<Problem<'a>>;

/// A part of `stint status`, most severe first. Its name is the `kind` of its items.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display(rename_all = "lowercase")]
pub(in crate::api) enum Section {
    Critical,
    Failing,
    Missing,
    Failed,
    Stuck,
    Hole,
    Late,
    Slow,
    Dead,
    Saturated,
    Warning,
    Approval,
    Waiting,
    Paused,
    Maintenance,
    Draining,
    /// Problems that are expected soon. They are no items, and fail only a strict health check.
    Forecast,
    Omitted,
}

/// The form of a kind in the cluster status.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::api) enum Warn {
    Cluster,
    Action,
    /// Many of these become one warning, in which this phrase follows the number of workers.
    Workers(&'static str),
    /// A warning that belongs to one replica, and not to the cluster.
    Replica,
}

/// The form of a kind in the cluster alerts. With the first three, only a problem that has a title raises one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::api) enum Alert {
    Cluster,
    Worker,
    /// A notice that is days ahead, and so the first to be left out.
    Early,
    /// Scheduled work does not start, which is expected of a paused queue. This phrase follows the action in the title.
    Waiting(&'static str),
    /// Scheduled work does not end. This phrase follows the action in the title.
    Running(&'static str),
}

/// The metric family of a kind, which is described in `metrics/families.txt`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::api) enum Gauge {
    /// A family with the label `action`, for the first few actions.
    ByAction(&'static str),
    /// A family with the labels of the health gauges.
    BySubject(&'static str),
}

const fn kind(find: Find, section: Section) -> Kind {
    let items_max = ATTENTION_PER_KIND_MAX;
    Kind { find, is_for_teams: false, section, items_max, warn: None, alert: None, gauge: None }
}

impl Kind {
    const fn for_teams(self) -> Self {
        Self { is_for_teams: true, ..self }
    }

    /// Leaves half of the section to other kinds.
    const fn numerous(self) -> Self {
        Self { items_max: self.items_max / 2, ..self }
    }

    const fn warn(self, warn: Warn) -> Self {
        Self { warn: Some(warn), ..self }
    }

    const fn alert(self, alert: Alert) -> Self {
        Self { alert: Some(alert), ..self }
    }

    const fn gauge(self, gauge: Gauge) -> Self {
        Self { gauge: Some(gauge), ..self }
    }
}
