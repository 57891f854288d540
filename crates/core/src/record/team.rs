//! Teams: the owners of sets, with their workers, users and quotas, and the rights that a token has in them.
//!
//! A set belongs to at most one team, and an action to the team of its set. A job has no team of its own: it belongs
//! to the team of its action, also in history. Everything else belongs to the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;

use crate::record::{ActionName, LeaseId, Quota, Role, Selector, TeamId, TeamName, Worker};

/// The most teams. A claim looks at each team that has queued jobs.
pub const TEAMS_MAX: usize = 256;

/// The most users, and the most groups, of one team.
pub const TEAM_MEMBERS_MAX: usize = 64;

/// The most teams and actions that one token names. Every replica holds all tokens in memory.
pub const GRANTS_MAX: usize = 24;

/// A `[teams.NAME]` table.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Team {
    /// The workers that run its jobs, and are dedicated to it. `None` allows all that are dedicated to no team.
    pub workers: Option<Selector>,
    /// The Unix users that its jobs may run as. If empty, the team needs `workers`, and may use any user there.
    pub users: BTreeSet<String>,
    /// The most jobs that hold a lease.
    pub max_running: Option<NonZeroU32>,
    /// The number of unfinished jobs without a lease at which new jobs are refused.
    pub max_waiting: Option<NonZeroU32>,
    /// The limits that replace [`Quota::default_share`].
    pub quotas: BTreeMap<Quota, u64>,
    /// The role in this team for each group of the identity provider.
    pub groups: BTreeMap<String, Role>,
}

impl Team {
    /// Checks whether the worker may run the team's jobs. Only the labels of its invitation count, because a worker
    /// chooses the others itself. The worker of a replica has no invitation. A worker of an older release does not know
    /// teams, and would give their jobs its own secrets.
    pub fn admits(&self, worker: &Worker) -> bool {
        worker.fetches_inputs() && self.workers.as_ref().is_none_or(|it| worker.is_invited_as(it))
    }
}

impl Worker {
    /// Checks whether the labels of the worker's invitation match.
    pub(crate) fn is_invited_as(&self, selector: &Selector) -> bool {
        self.remote.as_ref().is_some_and(|remote| selector.matches(&remote.labels))
    }
}

/// The rights of a token beyond its role in the whole cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Grants {
    /// Its role in each team.
    pub teams: BTreeMap<TeamName, Role>,
    /// The actions whose jobs it may submit and follow.
    pub actions: BTreeSet<ActionName>,
}

impl Grants {
    pub fn is_empty(&self) -> bool {
        self.teams.is_empty() && self.actions.is_empty()
    }

    /// Returns the names of its teams and actions.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.teams.keys().map(TeamName::as_str).chain(self.actions.iter().map(ActionName::as_str))
    }
}

/// The state of a team that does not follow from its declarations.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TeamAccount {
    /// Empty for the jobs that belong to no team, which take turns like a team.
    pub name: TeamName,
    /// The number of the command that created it, which distinguishes it from an earlier team of this name.
    pub identity: TeamId,
    /// The last lease that one of its jobs got. The team with the oldest one is served next.
    pub last_lease: LeaseId,
    /// Its actions. A removed action stays here, so that its history stays with the team.
    pub actions: BTreeSet<ActionName>,
    /// Whether the percent quotas have a default. Otherwise the team may use the whole amounts.
    pub has_default_percent: bool,
    /// The capacities that its jobs have asked for, each with the first such action. Removing the action ends that use.
    pub capacities: BTreeMap<String, ActionName>,
    /// While it is at its `storage_bytes`, the number of notifications about it since it got there.
    pub messages_over_storage: Option<u32>,
}
