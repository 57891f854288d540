//! Read-only queries: single records, counts and ordered job lists.

use std::cmp::Ordering;
use std::collections::{BTreeMap, btree_set};
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;

use crate::record::{
    ActionConfig, ActionName, ActionOffer, Cron, CronId, CronKey, Job, JobId, Level, SENDER_PREFIX,
    Settings, Status, Timestamp, Token, TokenId, Worker, WorkerId,
};
use crate::state::State;

mod failed;
mod filter;

pub use filter::Filter;

/// The sort key of a job in a list: its scheduled time, then its id. Lists are descending by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListKey {
    pub scheduled_at: Timestamp,
    pub id: JobId,
}

impl ListKey {
    pub fn of(job: &Job) -> Self {
        Self { scheduled_at: job.scheduled_at, id: job.id }
    }

    /// Returns the position of a claimable job among those that become due.
    pub(crate) fn due(job: &Job) -> Self {
        Self { scheduled_at: job.claimable_at(), id: job.id }
    }

    /// Returns the smallest key with this scheduled time.
    const fn start_of(instant: Timestamp) -> Self {
        Self { scheduled_at: instant, id: JobId::from_bytes([0; 16]) }
    }

    /// Returns the largest key with this scheduled time.
    pub(crate) const fn end_of(instant: Timestamp) -> Self {
        Self { scheduled_at: instant, id: JobId::from_bytes([0xff; 16]) }
    }
}

impl Default for ListKey {
    /// Returns the smallest possible key.
    fn default() -> Self {
        Self { scheduled_at: Timestamp::ZERO, id: JobId::from_bytes([0; 16]) }
    }
}

/// The sort order of a job list, by scheduled time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Order {
    #[default]
    NewestFirst,
    OldestFirst,
}

impl Order {
    /// Compares two keys in this order. The one that is `Less` comes first.
    pub fn compare(self, a: &ListKey, b: &ListKey) -> Ordering {
        match self {
            Self::NewestFirst => b.cmp(a),
            Self::OldestFirst => a.cmp(b),
        }
    }
}

/// One page of a job list.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Scan {
    /// The matching jobs, in list order.
    pub jobs: Vec<Arc<Job>>,
    /// The last key that was examined, if more follow it.
    pub stopped: Option<ListKey>,
}

impl State {
    /// Returns the log time, which is the timestamp of the last entry.
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// Returns the number of commands that have been applied.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Returns the cluster's feature level.
    pub fn level(&self) -> Level {
        self.level
    }

    /// Returns the [`Job::sequence`] of the last job that was created.
    pub fn last_job(&self) -> u64 {
        self.last_job
    }

    /// Returns a live job. Finished jobs are in history.
    pub fn job(&self, id: JobId) -> Option<&Arc<Job>> {
        self.jobs.get(&id)
    }

    /// Returns the ids of the live jobs in this range.
    pub fn job_ids(&self, within: RangeInclusive<JobId>) -> impl Iterator<Item = JobId> {
        self.jobs.range(within).map(|(id, _)| *id)
    }

    /// Returns the live jobs by id, which is not the order of a job list.
    pub fn jobs(&self) -> impl ExactSizeIterator<Item = &Arc<Job>> {
        self.jobs.values()
    }

    /// Returns a worker, even if it is dead.
    pub fn worker(&self, id: WorkerId) -> Option<&Arc<Worker>> {
        self.workers.get(&id)
    }

    /// Returns all workers, sorted by id.
    pub fn workers(&self) -> impl ExactSizeIterator<Item = &Arc<Worker>> {
        self.workers.values()
    }

    /// Returns the action and name of the cron with this id.
    pub fn cron_key(&self, id: CronId) -> Option<&CronKey> {
        self.crons.key_by_id(id)
    }

    /// Checks whether the action is declared, or offered by any live or dead worker.
    pub fn offers(&self, action: &str) -> bool {
        self.declared.get(action).is_some() || self.roster.first_offering(action).is_some()
    }

    /// Returns the properties of an action, or `None` if it is unknown. A declared action takes precedence.
    /// Otherwise the offer of one worker is used: live before dead, replicas before remote workers, then
    /// lowest id.
    pub fn offer(&self, action: &str) -> Option<&ActionOffer> {
        if let Some(declared) = self.declared.get(action) {
            return Some(&declared.offer);
        }
        self.workers.get(&self.roster.first_offering(action)?)?.actions.get(action)
    }

    /// Returns a cron. An action name alone selects its unnamed cron.
    pub fn cron(&self, which: impl Into<CronKey>) -> Option<&Arc<Cron>> {
        self.crons.get(&which.into())
    }

    /// Returns all crons, sorted by action and name.
    pub fn crons(&self) -> impl ExactSizeIterator<Item = &Arc<Cron>> {
        self.crons.values()
    }

    /// Returns the crons of one action, the unnamed one first.
    pub fn crons_of(&self, action: &str) -> impl Iterator<Item = &Arc<Cron>> {
        self.crons.of_action(action)
    }

    pub fn action_config(&self, action: &str) -> Option<&Arc<ActionConfig>> {
        self.action_configs.get(action)
    }

    /// Returns all action configs, sorted by action.
    pub fn action_configs(&self) -> impl ExactSizeIterator<Item = &Arc<ActionConfig>> {
        self.action_configs.values()
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns a token, even if it has expired.
    pub fn token(&self, id: TokenId) -> Option<&Arc<Token>> {
        self.tokens.get(&id)
    }

    /// Returns all tokens sorted by id, including expired ones.
    pub fn tokens(&self) -> impl ExactSizeIterator<Item = &Arc<Token>> {
        self.tokens.values()
    }

    /// Checks whether callers need a token, which is the case once the cluster has ever had one.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Returns the number of live jobs by status.
    pub fn count_by_status(&self) -> &BTreeMap<Status, usize> {
        self.index.count_by_status()
    }

    /// Returns the number of an action's live jobs in each status.
    pub fn count_by_status_of(&self, action: &str) -> impl Iterator<Item = (&Status, &usize)> {
        self.index.statuses_of(action).into_iter().flatten()
    }

    /// Returns the senders of notifiers that have live jobs.
    pub fn busy_senders(&self) -> impl Iterator<Item = &ActionName> {
        self.index.actions_from(SENDER_PREFIX).take_while(|name| name.starts_with(SENDER_PREFIX))
    }

    /// Returns the number of live jobs.
    pub fn live_count(&self) -> usize {
        self.jobs.len()
    }

    /// Returns the number of jobs that are due and unclaimed.
    pub fn due_count(&self) -> usize {
        self.queue.len()
    }

    /// Returns the number of an action's jobs that are due and unclaimed.
    pub fn due_count_of(&self, action: &str) -> usize {
        self.queue.len_of(action)
    }

    /// Returns the number of claimable jobs that are scheduled for later.
    pub fn later_count(&self) -> usize {
        self.later.len()
    }

    /// Returns each action with due jobs, their number and the oldest due time. The cost depends on the
    /// number of shapes and running jobs, and not on the queue length.
    pub fn due_by_action(&self) -> impl Iterator<Item = (&str, usize, Timestamp)> {
        self.queue.actions().map(|action| {
            let queue = self.queue_of(action);
            (action, queue.due, queue.oldest_due.unwrap_or(self.now))
        })
    }

    /// Returns up to `limit` matching live jobs that follow `after`, newest first.
    pub fn list(&self, filter: &Filter, after: Option<ListKey>, limit: usize) -> Vec<Arc<Job>> {
        self.scan(filter, Order::NewestFirst, after, limit, usize::MAX).jobs
    }

    /// Like [`Self::list`], but in either order, and examines at most `places_max` jobs.
    pub fn scan(
        &self,
        filter: &Filter,
        order: Order,
        after: Option<ListKey>,
        limit: usize,
        places_max: usize,
    ) -> Scan {
        if filter.matches_only_running() && !self.has_few_jobs(filter, places_max) {
            return self.list_running(filter, order, after, limit);
        }
        let mut scan = Scan::default();
        let Some(bounds) = bounds(filter, order, after) else { return scan };
        let take = |keys: &mut btree_set::Range<'_, ListKey>| match order {
            Order::NewestFirst => keys.next_back().copied(),
            Order::OldestFirst => keys.next().copied(),
        };
        let lists = match (&filter.actions, &filter.action, filter.worker) {
            (Some(all), None, None) => {
                all.iter().map(|one| self.index.keys(Some(one), None)).collect()
            }
            _ => vec![self.index.keys(filter.action.as_deref(), filter.worker)],
        };
        let heads = lists.into_iter().filter_map(|keys| {
            let mut keys = keys.range(bounds);
            Some((take(&mut keys)?, keys))
        });
        let mut heads: BTreeMap<_, _> = heads.collect();
        let mut next = || {
            let (key, mut keys) = match order {
                Order::NewestFirst => heads.pop_last(),
                Order::OldestFirst => heads.pop_first(),
            }?;
            if let Some(next) = take(&mut keys) {
                heads.insert(next, keys);
            }
            Some(key)
        };
        let (mut last, mut looked_at) = (None, 0);
        while let Some(key) = next() {
            if scan.jobs.len() >= limit || looked_at >= places_max {
                scan.stopped = last;
                break;
            }
            (last, looked_at) = (Some(key), looked_at + 1);
            if let Some(job) = self.jobs.get(&key.id).filter(|job| self.lists(filter, job)) {
                scan.jobs.push(Arc::clone(job));
            }
        }
        scan
    }

    /// Checks whether a live job meets a filter.
    pub fn lists(&self, filter: &Filter, job: &Job) -> bool {
        filter.matches(job) && (!filter.is_held || self.is_held(job))
    }

    /// Checks whether the filter is limited to actions that have fewer live jobs than the cluster runs, so that it is
    /// cheaper to scan those.
    fn has_few_jobs(&self, filter: &Filter, places_max: usize) -> bool {
        let Some(actions) = &filter.actions else { return false };
        let running = self.count_by_status().get(&Status::Running).copied().unwrap_or(0);
        let counts = actions.iter().flat_map(|action| self.count_by_status_of(action));
        counts.map(|(_, count)| count).sum::<usize>() < running.min(places_max)
    }

    /// Lists running jobs from the workers' runs and the waiting parents, without scanning the queued jobs.
    fn list_running(
        &self,
        filter: &Filter,
        order: Order,
        after: Option<ListKey>,
        limit: usize,
    ) -> Scan {
        let mut jobs: Vec<_> = self
            .workers
            .values()
            .flat_map(|worker| worker.runs.keys())
            .chain(&self.family.ending)
            .chain(&self.flows.running)
            .filter_map(|id| self.jobs.get(id))
            .filter(|job| self.lists(filter, job))
            .filter(|job| {
                after.is_none_or(|after| order.compare(&ListKey::of(job), &after).is_gt())
            })
            .map(Arc::clone)
            .collect();
        jobs.sort_by(|a, b| order.compare(&ListKey::of(a), &ListKey::of(b)));
        let is_cut = jobs.len() > limit;
        jobs.truncate(limit);
        let stopped = jobs.last().map(|job| ListKey::of(job)).filter(|_| is_cut);
        Scan { jobs, stopped }
    }
}

/// Returns the key range that a list covers after `after`, or `None` if it is empty.
fn bounds(
    filter: &Filter,
    order: Order,
    after: Option<ListKey>,
) -> Option<(Bound<ListKey>, Bound<ListKey>)> {
    let since = filter.since.map_or(ListKey::default(), ListKey::start_of);
    let until = filter.until.map(ListKey::end_of);
    // Use the tighter bound on each side. On a tie, the exclusive one is tighter.
    let (lower, upper) = match (order, after) {
        (Order::NewestFirst, Some(after)) if until.is_none_or(|until| until >= after) => {
            (Bound::Included(since), Bound::Excluded(after))
        }
        (Order::OldestFirst, Some(after)) if since <= after => {
            (Bound::Excluded(after), until.map_or(Bound::Unbounded, Bound::Included))
        }
        (Order::NewestFirst | Order::OldestFirst, Some(_) | None) => {
            (Bound::Included(since), until.map_or(Bound::Unbounded, Bound::Included))
        }
    };
    let key = |bound: &Bound<ListKey>| match bound {
        Bound::Included(key) | Bound::Excluded(key) => Some(*key),
        Bound::Unbounded => None,
    };
    let is_empty = key(&lower).zip(key(&upper)).is_some_and(|(lower, upper)| lower > upper);
    (!is_empty).then_some((lower, upper))
}
