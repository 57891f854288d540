//! Finds runs that wait for each other's limits. A run holds its limits until its last step has ended.

use std::collections::{BTreeMap, BTreeSet};

use crate::record::{Job, JobId, RuleKey, TeamName, limits};
use crate::state::State;

/// The slots of a limit, or a team's share of them.
type Slots<'a> = (&'a RuleKey, Option<&'a TeamName>);

impl State {
    /// Returns the runs that hold a limit and can never finish, each with a limit that one of its steps waits for.
    pub fn deadlocked_runs(&self) -> Vec<(&Job, &RuleKey)> {
        // For each full limit, the number of its holders that wait, minus its slots.
        let mut surplus: BTreeMap<Slots<'_>, i64> = BTreeMap::new();
        let mut waiters: BTreeMap<Slots<'_>, Vec<&Job>> = BTreeMap::new();
        let (mut awaited, mut visits_left) = (BTreeMap::new(), limits::DEADLOCK_JOBS_MAX);
        let running = self.flows.running.iter().filter_map(|id| self.jobs.get(id));
        for run in running
            .filter(|run| run.holds_slot() && self.full_slots(&run.spec.action).next().is_some())
        {
            let needed = self.limits_awaited_below(run.id, &mut visits_left);
            for (limit, max) in self.full_slots(&run.spec.action) {
                *surplus.entry(limit).or_insert(-i64::from(max)) += i64::from(!needed.is_empty());
            }
            for limit in &needed {
                waiters.entry(*limit).or_default().push(run);
            }
            awaited.insert(run.id, needed);
        }
        // A limit with a holder that can finish will have a free slot, which may let further holders finish.
        let will_open = |limit: &Slots<'_>| surplus.get(limit).is_none_or(|count| *count < 0);
        let mut opening: Vec<_> = waiters.keys().copied().filter(will_open).collect();
        while let Some(limit) = opening.pop() {
            for run in waiters.remove(&limit).unwrap_or_default() {
                if awaited.get_mut(&run.id).is_some_and(|all| all.remove(&limit) && all.is_empty())
                {
                    for (held, _) in self.full_slots(&run.spec.action) {
                        let count = surplus.entry(held).or_default();
                        *count -= 1;
                        opening.extend((*count < 0).then_some(held));
                    }
                }
            }
        }
        awaited
            .iter()
            .filter_map(|(id, all)| Some((self.jobs.get(id)?.as_ref(), all.first()?.0)))
            .collect()
    }

    /// Returns the action's limits and shares that have no free slot, each with its size.
    fn full_slots<'a>(&'a self, action: &'a str) -> impl Iterator<Item = (Slots<'a>, u32)> {
        let shares = self
            .full_shares(action)
            .map(move |(key, max)| ((key, self.team_of_action(action)), max));
        self.limiters.full(action).map(|(key, max)| ((key, None), max)).chain(shares)
    }

    /// Returns the full limits that the queued descendants of a run wait for.
    fn limits_awaited_below(&self, run: JobId, visits_left: &mut usize) -> BTreeSet<Slots<'_>> {
        let (mut awaited, mut rest) = (BTreeSet::new(), vec![run]);
        while let Some(id) = rest.pop().filter(|_| *visits_left > 0) {
            *visits_left -= 1;
            rest.extend(self.children(id));
            if let Some(job) = self.jobs.get(&id).filter(|job| job.is_claimable()) {
                awaited.extend(self.full_slots(&job.spec.action).map(|(limit, _)| limit));
            }
        }
        awaited
    }
}
