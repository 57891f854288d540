//! One search for problems: its inputs, and the scans that several kinds share.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_consensus::ClusterStatus;
use stint_core::{ActionName, Cron, Health, Rule, State, Stuck, Subject, TeamName, Timestamp};

use super::blocking::BlockingRun;
use super::overdue::Overdue;
use super::{Kind, Problem};
use crate::api::offers::Offers;
use crate::api::{Caller, View};
use crate::limits::SHAPES_SCANNED_MAX;

/// A search in one state. Each shared scan runs at most once, and only if a selected kind needs it.
pub(in crate::api) struct Search<'a> {
    pub(in crate::api) state: &'a State,
    pub(in crate::api) status: &'a ClusterStatus,
    pub(super) now: Timestamp,
    pub(super) reads: &'a Reads,
    pub(super) scope: Scope<'a>,
    offers: &'a Offers,
    /// `None` if the scope has all actions.
    pub(super) actions: Option<Arc<BTreeSet<ActionName>>>,
    stuck: OnceCell<BTreeMap<ActionName, Stuck>>,
    unoffered: OnceCell<BTreeSet<ActionName>>,
    overdue: OnceCell<Overdue>,
    troubled: OnceCell<Vec<Arc<Health>>>,
}

/// The part of the cluster that a search covers.
#[derive(Clone, Copy)]
pub(in crate::api) enum Scope<'a> {
    Cluster,
    /// The cluster, but of its waiting jobs only those of schedules.
    Schedules,
    /// All that a caller may see. For a team, the search visits no jobs, schedules or workers of others.
    Caller(&'a Caller),
}

/// The facts that cannot be read under the state's lock. A view reads those that its kinds need.
#[derive(Default)]
pub(in crate::api) struct Reads {
    /// The title and the detail of each problem with the backups.
    pub(in crate::api) backups: Vec<(&'static str, String)>,
    pub(in crate::api) quotas: Vec<(TeamName, String)>,
    pub(in crate::api) blocking: Vec<BlockingRun>,
}

impl<'a> Search<'a> {
    pub(in crate::api) fn new(
        state: &'a State,
        status: &'a ClusterStatus,
        now: Timestamp,
        offers: &'a Offers,
        reads: &'a Reads,
        scope: Scope<'a>,
    ) -> Self {
        Self {
            state,
            status,
            now,
            reads,
            scope,
            offers,
            actions: scope.view().actions(state).map(Arc::new),
            stuck: OnceCell::new(),
            unoffered: OnceCell::new(),
            overdue: OnceCell::new(),
            troubled: OnceCell::new(),
        }
    }

    /// Returns the problems of one kind that are in scope.
    pub(in crate::api) fn find(&self, kind: &Kind) -> Vec<Problem<'_>> {
        if kind.is_for_teams || self.scope.view().is_all() { (kind.find)(self) } else { Vec::new() }
    }

    pub(in crate::api) fn has_action(&self, action: &str) -> bool {
        self.actions.as_ref().is_none_or(|all| all.contains(action))
    }

    pub(super) fn crons(&self) -> Box<dyn Iterator<Item = &Arc<Cron>> + '_> {
        match &self.actions {
            Some(own) => Box::new(own.iter().flat_map(|action| self.state.crons_of(action))),
            None => Box::new(self.state.crons()),
        }
    }

    /// Returns the due jobs that no worker can run.
    pub(super) fn stuck(&self) -> &BTreeMap<ActionName, Stuck> {
        self.stuck.get_or_init(|| {
            let all = match (&self.actions, self.scope) {
                (Some(own), _) => self.state.stuck_of(own, SHAPES_SCANNED_MAX),
                (None, Scope::Schedules) => self.state.stuck_of_schedules(SHAPES_SCANNED_MAX),
                (None, Scope::Cluster | Scope::Caller(_)) => self.state.stuck(SHAPES_SCANNED_MAX),
            };
            all.into_iter().map(|stuck| (stuck.action.clone(), stuck)).collect()
        })
    }

    /// Returns the actions of active schedules that no worker can run.
    pub(super) fn unoffered(&self) -> &BTreeSet<ActionName> {
        self.unoffered.get_or_init(|| self.offers.missing(self.state, self.crons()))
    }

    pub(super) fn overdue(&self) -> &Overdue {
        self.overdue.get_or_init(|| match &self.actions {
            Some(own) => Overdue::of_actions(self.state, own),
            None => Overdue::from_state(self.state),
        })
    }

    /// Returns the actions, schedules and checks that are failing, missing or slow.
    pub(super) fn troubled(&self) -> &[Arc<Health>] {
        self.troubled.get_or_init(|| match &self.actions {
            Some(own) => {
                let of_actions = own.iter().flat_map(|action| self.state.troubled_of(action));
                of_actions.chain(self.troubled_checks()).cloned().collect()
            }
            None => self.state.troubled().cloned().collect(),
        })
    }

    pub(super) fn troubled_checks(&self) -> Vec<&Arc<Health>> {
        if self.actions.is_none() {
            return self.state.troubled_checks().collect();
        }
        let checks = self.scope.view().rules(self.state).filter_map(|declared| {
            let Rule::Alerts(check @ Subject::Check(_), _) = &declared.rule else { return None };
            self.state.troubled_health(check)
        });
        checks.collect()
    }
}

impl<'a> Scope<'a> {
    pub(super) const fn view(self) -> &'a View {
        match self {
            Self::Cluster | Self::Schedules => &View::ALL,
            Self::Caller(caller) => caller.view(),
        }
    }
}
