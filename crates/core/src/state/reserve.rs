//! Lets some steps start although the memory for workflows is in use, so that waiting for it cannot deadlock.
//!
//! The steps that hold the memory may wait for a run that needs more: for a descendant, or for a run of another
//! workflow that holds a shared limit. So each workflow may start one step from a reserve, at each depth of nesting.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use crate::record::bounds::count;
use crate::record::{ActionName, Consequence, JobId, Quota, limits};
use crate::state::State;
use crate::state::rename::NewNames;

/// The runs that share one step from the reserve.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RunGroup {
    /// The number of ancestors of each run.
    depth: usize,
    workflow: ActionName,
}

/// An index of the runs and fan-outs that wait for memory, derived from their consequences.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct MemoryWaiters {
    group_of: BTreeMap<JobId, RunGroup>,
    by_group: BTreeSet<(RunGroup, JobId)>,
}

impl MemoryWaiters {
    pub(super) fn remove(&mut self, job: JobId) {
        if let Some(group) = self.group_of.remove(&job) {
            self.by_group.remove(&(group, job));
        }
    }

    pub(super) fn rename(&mut self, names: &NewNames) {
        for (job, group) in &mut self.group_of {
            if let Some(name) = names.get(&group.workflow) {
                self.by_group.remove(&(group.clone(), *job));
                group.workflow.clone_from(name);
                self.by_group.insert((group.clone(), *job));
            }
        }
    }

    /// Returns the first waiter in a later group.
    fn first_after(&self, group: RunGroup) -> Option<&(RunGroup, JobId)> {
        let last = (group, JobId::from_bytes([u8::MAX; 16]));
        self.by_group.range((Excluded(last), Unbounded)).next()
    }
}

impl State {
    /// Makes a run or fan-out wait until memory or its share of the reserve is free.
    pub(crate) fn await_memory(&mut self, consequence: Consequence) {
        let Some(job) = self.jobs.get(&consequence.job) else { return };
        let run = job.step().filter(|_| job.fan_out().is_some()).map_or(job.id, |link| link.run);
        let Some(group) = self.group_of(run) else { return };
        let waiters = &mut self.consequences.memory_waiters;
        waiters.by_group.insert((group.clone(), consequence.job));
        waiters.group_of.insert(consequence.job, group);
        self.consequences.defer(consequence);
    }

    /// Checks whether a step of this run may start from the reserve.
    pub(crate) fn has_reserve_for(&self, run: JobId) -> bool {
        let users = self.reserve_users();
        self.group_of(run)
            .is_some_and(|it| !is_full(&users, it.depth) && !self.has_its_part(&users, &it))
    }

    /// Returns a waiting run or fan-out that may use the reserve. The cost does not depend on the number of waiters.
    pub(crate) fn next_for_reserve(&self) -> Option<JobId> {
        let waiters = &self.consequences.memory_waiters;
        let mut next = waiters.by_group.first()?;
        let users = self.reserve_users();
        loop {
            let (group, job) = next;
            next = if is_full(&users, group.depth) {
                waiters.first_after(RunGroup { depth: group.depth + 1, workflow: "".into() })?
            } else if self.has_its_part(&users, group) {
                waiters.first_after(group.clone())?
            } else {
                return Some(*job);
            };
        }
    }

    /// Checks whether the group already uses the reserve, or its team uses its whole share of it.
    fn has_its_part(&self, users: &[RunGroup], group: &RunGroup) -> bool {
        users.contains(group)
            || self.team_of_action(&group.workflow).is_some_and(|team| {
                let peers = users.iter().filter(|it| it.depth == group.depth);
                let own =
                    peers.clone().filter(|it| self.team_of_action(&it.workflow) == Some(team));
                let own = own.count();
                let available = limits::RESERVE_WORKFLOWS_MAX.saturating_sub(peers.count() - own);
                count(own) >= Quota::default_share(count(available)).max(1)
            })
    }

    fn reserve_users(&self) -> Vec<RunGroup> {
        let steps = self.flows.reserve_users.iter().filter_map(|id| self.jobs.get(id)?.step());
        steps.filter_map(|link| self.group_of(link.run)).collect()
    }

    fn group_of(&self, run: JobId) -> Option<RunGroup> {
        let workflow = self.jobs.get(&run)?.spec.action.clone();
        Some(RunGroup { depth: self.ancestors(run).count(), workflow })
    }
}

fn is_full(users: &[RunGroup], depth: usize) -> bool {
    users.iter().filter(|group| group.depth == depth).count() >= limits::RESERVE_WORKFLOWS_MAX
}
