//! The unresolved work: failed jobs that were neither retried nor dismissed, in groups by action and cause.
//!
//! The records of these jobs are in history. The state has only their ids, so that a summary costs the same for any
//! number of jobs, and an entry can count or settle them without I/O. `change/failures.rs` has the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{RangeBounds, RangeInclusive};
use std::sync::Arc;

use crate::record::{
    ActionName, CauseId, CronKey, FailedJob, FailureGroup, FailureKey, JobId, LastError,
    RemovedWork, Rewind, Timestamp, limits,
};
use crate::state::State;

const LOWEST_ID: JobId = JobId::from_bytes([0; 16]);

#[derive(Debug, Clone, Eq, Default)]
pub(crate) struct Failures {
    /// No group is empty. Its number stays the same through a rename.
    groups: BTreeMap<u64, FailureGroup>,
    numbers: BTreeMap<FailureKey, u64>,
    /// The group of each job, and its [`FailedJob::at`].
    by_job: BTreeMap<JobId, (u64, Timestamp)>,
    /// The jobs that are retries, by the first job of their chain.
    by_first: BTreeMap<JobId, JobId>,
    /// Pairs of an unfinished ancestor and a job.
    by_parent: BTreeSet<(JobId, JobId)>,
    /// Pairs of [`FailedJob::after`] and a job.
    by_predecessor: BTreeSet<(JobId, JobId)>,
    counts: BTreeMap<ActionName, usize>,
    by_count: BTreeSet<(usize, ActionName)>,
    pub(super) removed: BTreeMap<ActionName, RemovedWork>,
}

/// Ignores the numbers of the groups, which are different after a restart.
impl PartialEq for Failures {
    fn eq(&self, other: &Self) -> bool {
        self.in_order(..).eq(other.in_order(..))
            && self.by_job.keys().eq(other.by_job.keys())
            && (&self.by_first, &self.by_parent) == (&other.by_first, &other.by_parent)
            && self.by_predecessor == other.by_predecessor
            && (&self.counts, &self.by_count, &self.removed)
                == (&other.counts, &other.by_count, &other.removed)
    }
}

impl Failures {
    pub(super) fn from_parts(
        groups: Vec<FailureGroup>,
        removed: BTreeMap<ActionName, RemovedWork>,
    ) -> Self {
        let mut all = Self { removed, ..Self::default() };
        for group in groups {
            all.add(group);
        }
        all
    }

    /// Returns a copy for checking declarations, without the jobs.
    pub(crate) fn counts_only(&self) -> Self {
        Self { counts: self.counts.clone(), ..Self::default() }
    }

    /// Returns the groups for a checkpoint, with large ones in several parts.
    pub(super) fn parts(&self) -> Vec<FailureGroup> {
        let mut parts = Vec::new();
        for group in self.in_order(..) {
            let mut rest = group.jobs.iter().copied().peekable();
            while rest.peek().is_some() {
                let jobs = rest.by_ref().take(limits::FAILED_JOBS_PER_RECORD_MAX).collect();
                parts.push(FailureGroup {
                    key: group.key.clone(),
                    error: Arc::clone(&group.error),
                    jobs,
                    ..*group
                });
            }
        }
        parts
    }

    /// Adds jobs to the group with the same key. Each replaces any other job of its work.
    pub(crate) fn add(&mut self, mut new: FailureGroup) {
        for failed in std::mem::take(&mut new.jobs) {
            self.remove(failed.job);
            if let Some(other) = self.job_of_work(failed.first) {
                self.remove(other);
            }
            let unused = self.groups.last_key_value().map_or(0, |(number, _)| number + 1);
            let number = *self.numbers.entry(new.key.clone()).or_insert(unused);
            let group = self.groups.entry(number).or_insert_with(|| new.clone());
            group.error = Arc::clone(&new.error);
            group.latest = new.latest;
            group.jobs.insert(failed);
            self.by_job.insert(failed.job, (number, failed.at));
            if failed.first != failed.job {
                self.by_first.insert(failed.first, failed.job);
            }
            self.by_parent.extend(failed.parent.map(|parent| (parent, failed.job)));
            self.by_predecessor.extend(failed.after.map(|after| (after, failed.job)));
            self.recount(&new.key.action, |count| count + 1);
        }
    }

    pub(crate) fn remove(&mut self, id: JobId) -> Option<FailedJob> {
        let failed = self.find(id)?;
        let (number, _) = self.by_job.remove(&id)?;
        let group = self.groups.get_mut(&number)?;
        let action = group.key.action.clone();
        group.jobs.remove(&failed);
        if group.jobs.is_empty() {
            self.numbers.remove(&group.key);
            self.groups.remove(&number);
        }
        if failed.first != id {
            self.by_first.remove(&failed.first);
        }
        if let Some(parent) = failed.parent {
            self.by_parent.remove(&(parent, id));
        }
        if let Some(after) = failed.after {
            self.by_predecessor.remove(&(after, id));
        }
        self.recount(&action, |count| count - 1);
        Some(failed)
    }

    /// Removes a job that is still unresolved, and counts that for its action.
    pub(crate) fn discard(&mut self, id: JobId, now: Timestamp) {
        let Some(action) = self.group_of(id).map(|group| group.key.action.clone()) else { return };
        self.remove(id);
        if !self.removed.get(&action).is_some_and(|removed| removed.is_recent(now)) {
            self.removed.retain(|_, removed| removed.is_recent(now));
        }
        let removed = self.removed.entry(action).or_default();
        *removed = RemovedWork { count: removed.count + 1, at: now };
    }

    /// Returns the job that has to make way while the set is over its limit.
    pub(crate) fn surplus(&self) -> Option<JobId> {
        if self.by_job.len() <= limits::UNRESOLVED_MAX {
            return None;
        }
        let (_, action) = self.by_count.last()?;
        let groups = self.groups_of(action).take(limits::FAILURE_GROUPS_PER_ACTION_MAX + 1);
        Some(groups.max_by_key(|group| group.jobs.len())?.jobs.first()?.job)
    }

    /// Checks whether a group with this key exists or may be created.
    pub(crate) fn has_space_for(&self, key: &FailureKey) -> bool {
        let max = if self.groups.len() < limits::FAILURE_GROUPS_MAX {
            limits::FAILURE_GROUPS_PER_ACTION_MAX
        } else {
            limits::FAILURE_GROUPS_RESERVED
        };
        // The schedules and workers of an action have their own groups, and must not split a cause.
        let first = || self.groups_of(&key.action).take(max);
        self.numbers.contains_key(key)
            || first().count() < max
            || first().any(|group| group.key.cause == key.cause)
    }

    /// Removes the jobs within `times` from the groups that differ from `like` only in their cause.
    pub(crate) fn settle(&mut self, like: &FailureKey, times: &RangeInclusive<Timestamp>) {
        let [first, last] =
            [0, u64::MAX].map(|id| FailureKey { cause: CauseId(id), ..like.clone() });
        let settled = self.in_order(first..=last).flat_map(|group| {
            let later = group.jobs.range(FailedJob::lowest(*times.start(), LOWEST_ID)..);
            later.take_while(|failed| failed.at <= *times.end()).map(|failed| failed.job)
        });
        for id in settled.collect::<Vec<_>>() {
            self.remove(id);
        }
    }

    /// Checks whether a job of this schedule's tick is unresolved.
    pub(crate) fn has_tick(&self, cron: &CronKey, tick: Timestamp) -> bool {
        let is_own =
            |key: &FailureKey| key.is_scheduled && !key.is_backfill && key.schedule == cron.name;
        self.groups_of(&cron.action).filter(|group| is_own(&group.key)).any(|group| {
            group
                .jobs
                .range(FailedJob::lowest(tick, LOWEST_ID)..)
                .next()
                .is_some_and(|it| it.at == tick)
        })
    }

    /// Returns the jobs whose [`FailedJob::parent`] is this one.
    pub(crate) fn children_of(&self, parent: JobId) -> Vec<JobId> {
        let pairs = self.by_parent.range((parent, LOWEST_ID)..);
        pairs.take_while(|(of, _)| *of == parent).map(|(_, child)| *child).collect()
    }

    pub(crate) fn set_parent(&mut self, id: JobId, parent: Option<JobId>) {
        let Some(failed) = self.find(id) else { return };
        let Some(group) = self.by_job.get(&id).and_then(|(key, _)| self.groups.get_mut(key)) else {
            return;
        };
        group.jobs.remove(&failed);
        group.jobs.insert(FailedJob { parent, ..failed });
        if let Some(previous) = failed.parent {
            self.by_parent.remove(&(previous, id));
        }
        self.by_parent.extend(parent.map(|parent| (parent, id)));
    }

    /// Returns the unresolved job of the retry chain that starts with `first`.
    pub(crate) fn job_of_work(&self, first: JobId) -> Option<JobId> {
        let own =
            || self.find(first).filter(|failed| failed.first == first).map(|failed| failed.job);
        self.by_first.get(&first).copied().or_else(own)
    }

    pub(crate) fn error_of(&self, id: JobId) -> Option<Arc<LastError>> {
        self.group_of(id).map(|group| Arc::clone(&group.error))
    }

    /// Gives the groups of an action the keys that `new_key` returns.
    pub(super) fn rename(
        &mut self,
        action: &ActionName,
        new_key: impl Fn(&FailureKey) -> Option<FailureKey>,
    ) {
        let keys =
            self.groups_of(action).filter_map(|old| Some((old.key.clone(), new_key(&old.key)?)));
        for (old, key) in keys.collect::<Vec<_>>() {
            let Some((number, group)) =
                self.numbers.get(&old).and_then(|it| Some((*it, self.groups.get_mut(it)?)))
            else {
                continue;
            };
            if self.numbers.contains_key(&key) {
                let joined = FailureGroup { key, ..group.clone() };
                self.add(joined);
                continue;
            }
            let jobs = group.jobs.len();
            group.key = key.clone();
            self.recount(action, |count| count - jobs);
            self.recount(&key.action, |count| count + jobs);
            self.numbers.remove(&old);
            self.numbers.insert(key, number);
        }
    }

    pub(super) fn rewind(&mut self, by: Rewind) {
        let Self { mut groups, numbers, mut removed, .. } = std::mem::take(self);
        by.events(removed.values_mut().map(|removed| &mut removed.at));
        self.removed = removed;
        for mut group in numbers.values().filter_map(|number| groups.remove(number)) {
            by.events([&mut group.since, &mut group.latest]);
            let jobs =
                group.jobs.iter().map(|it| FailedJob { at: it.at.min(by.to), ..*it }).collect();
            self.add(FailureGroup { jobs, ..group });
        }
    }

    fn find(&self, id: JobId) -> Option<FailedJob> {
        let (key, at) = self.by_job.get(&id)?;
        self.groups.get(key)?.jobs.range(FailedJob::lowest(*at, id)..).next().copied()
    }

    fn group_of(&self, id: JobId) -> Option<&FailureGroup> {
        self.groups.get(&self.by_job.get(&id)?.0)
    }

    fn groups_of(&self, action: &ActionName) -> impl Iterator<Item = &FailureGroup> + use<'_> {
        let action = action.clone();
        let first = FailureKey { action: action.clone(), ..FailureKey::default() };
        self.in_order(first..).take_while(move |group| group.key.action == action)
    }

    fn in_order(&self, keys: impl RangeBounds<FailureKey>) -> impl Iterator<Item = &FailureGroup> {
        self.numbers.range(keys).filter_map(|(_, number)| self.groups.get(number))
    }

    fn recount(&mut self, action: &ActionName, change: impl FnOnce(usize) -> usize) {
        let before = self.counts.remove(action).unwrap_or(0);
        self.by_count.remove(&(before, action.clone()));
        let after = change(before);
        if after > 0 {
            self.counts.insert(action.clone(), after);
            self.by_count.insert((after, action.clone()));
        }
    }
}

impl State {
    /// Returns the id that stands for all values of a debounced key, such as in [`FailedJob::first`].
    pub(crate) fn debounce_id(&self, action: &ActionName, key: &str) -> JobId {
        let action = self.identities.of_action(action);
        LOWEST_ID.derive(Timestamp::ZERO, &format!("{}\n{key}", action.key()))
    }

    /// Returns the cause of a finished job, if its work is unresolved.
    pub fn unresolved_cause(&self, id: JobId) -> Option<CauseId> {
        self.failures.group_of(id).map(|group| group.key.cause)
    }

    /// Returns the unresolved jobs that a failure has canceled, each after the job that failed, from the pair `from` on.
    pub fn undone_dependants(
        &self,
        from: Option<(JobId, JobId)>,
    ) -> impl Iterator<Item = (JobId, JobId)> {
        self.failures.by_predecessor.range(from.unwrap_or((LOWEST_ID, LOWEST_ID))..).copied()
    }

    /// Returns the number of unresolved jobs of each action that has some.
    pub fn unresolved_counts(&self) -> &BTreeMap<ActionName, usize> {
        &self.failures.counts
    }

    /// Returns the unresolved jobs of an action.
    pub fn failure_groups(
        &self,
        action: &ActionName,
    ) -> impl Iterator<Item = &FailureGroup> + use<'_> {
        self.failures.groups_of(action)
    }

    /// Returns the number of unresolved jobs that each action has lost recently.
    pub fn removed_work(&self) -> impl Iterator<Item = (&ActionName, u64)> {
        let recent =
            self.failures.removed.iter().filter(|(_, removed)| removed.is_recent(self.now));
        recent.map(|(action, removed)| (action, removed.count))
    }
}
