//! The queue of due jobs, organized so that a claim never scans jobs that it cannot take.
//!
//! Jobs with the same action and [`Shape`] share a subqueue: if its first job does not fit a worker, none
//! does. A claim inspects only the heads of subqueues, and `ready` sorts those, so its cost grows neither with
//! the queue length nor with the number of actions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::record::{
    ActionName, BUILT_IN_ACTIONS, Events, Job, JobId, Level, PerKey, Priority, QueuePause,
    QueueStatus,
};
use crate::state::maps::move_entry;
use crate::state::{Runner, Shape, State};

mod exempt;
mod heads;
mod keyed;
mod loans;
mod open;
mod order;
mod pick;
mod ready;
mod reservation;
mod reserving;
mod runs;
mod turns;

use keyed::Keyed;
pub(super) use loans::Loans;
use open::{OpenJobs, QueuedJob};
pub(crate) use order::SortBy;
use order::{Order, Ranking};
pub(crate) use pick::Picked;
use ready::Ready;
use runs::RunCandidates;

/// A number of queued jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Count {
    all: usize,
    /// Those whose priority is not the default.
    with_priority: usize,
}

impl Count {
    fn of(job: &Job) -> Self {
        Self { all: 1, with_priority: usize::from(job.policy.priority != Priority::default()) }
    }

    const fn add(&mut self, other: Self) {
        self.all += other.all;
        self.with_priority += other.with_priority;
    }

    const fn subtract(&mut self, other: Self) {
        self.all -= other.all;
        self.with_priority -= other.with_priority;
    }
}

/// The queued jobs of one shape.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct WaitingLine {
    open: OpenJobs,
    /// The number of further jobs that are blocked by their concurrency keys.
    parked: usize,
}

impl WaitingLine {
    fn len(&self) -> usize {
        self.open.len() + self.parked
    }
}

/// The subqueues of one action.
type WaitingLines = BTreeMap<Shape, WaitingLine>;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Queue {
    shapes: BTreeMap<ActionName, WaitingLines>,
    /// The per-key state of each action that has a per-key limit.
    keyed: BTreeMap<ActionName, Keyed>,
    /// The number of queued jobs of each action.
    counts: BTreeMap<ActionName, Count>,
    total: Count,
    ranking: Ranking,
    pub(crate) ready: Ready,
    /// The actions that have queued runs.
    workflows: BTreeSet<ActionName>,
    /// The actions that have other queued jobs.
    for_workers: BTreeSet<ActionName>,
    pub(crate) candidates: RunCandidates,
}

impl Queue {
    pub(crate) fn at(level: Level) -> Self {
        Self { ranking: Ranking::at(level), ..Self::default() }
    }

    fn place(&self, job: &Job) -> Order {
        self.ranking.place(job)
    }

    pub(crate) fn insert(&mut self, job: &Job) {
        let place = self.place(job);
        self.ready.mark(&job.spec.action);
        self.total.add(Count::of(job));
        if job.workflow_run().is_some() {
            self.workflows.insert(job.spec.action.clone());
            self.candidates.add(&job.spec.action);
        } else if !self.for_workers.contains(&job.spec.action) {
            self.for_workers.insert(job.spec.action.clone());
        }
        if let Some(count) = self.counts.get_mut(&job.spec.action) {
            count.add(Count::of(job));
        } else {
            self.counts.insert(job.spec.action.clone(), Count::of(job));
        }
        let lines = match self.shapes.get_mut(&job.spec.action) {
            Some(lines) => lines,
            None => self.shapes.entry(job.spec.action.clone()).or_default(),
        };
        if let Some(keyed) = self.keyed.get_mut(&job.spec.action) {
            keyed.insert(lines, job);
        } else {
            lines.entry(Shape::of(job)).or_default().open.insert(place, QueuedJob::of(job, 0));
        }
    }

    /// Removes a job and returns whether it was queued. If the job is now running, it counts against its key.
    pub(crate) fn remove(&mut self, job: &Job) -> bool {
        let place = self.place(job);
        let Some(lines) = self.shapes.get_mut(&job.spec.action) else { return false };
        self.ready.mark(&job.spec.action);
        let shape = Shape::of(job);
        let open = lines.get_mut(&shape).and_then(|line| line.open.remove(place));
        let mut was_in = open.is_some();
        match (self.keyed.get_mut(&job.spec.action), open) {
            (Some(keyed), Some(open)) if job.holds_slot() => keyed.start(lines, job, open.key),
            (Some(keyed), _) => {
                was_in = keyed.remove(lines, job);
                // A claim can release an earlier job of the key, which parks one that it has already selected.
                if job.holds_slot() {
                    keyed.add_run(lines, job);
                }
            }
            (None, _) => {}
        }
        if lines.get(&shape).is_some_and(|line| line.len() == 0) {
            lines.remove(&shape);
            if shape.runner == Runner::Cluster {
                self.workflows.remove(&job.spec.action);
            } else if lines.keys().all(|shape| shape.runner == Runner::Cluster) {
                self.for_workers.remove(&job.spec.action);
            }
        }
        let removed = if was_in { Count::of(job) } else { Count::default() };
        self.total.subtract(removed);
        if lines.is_empty() {
            self.shapes.remove(&job.spec.action);
            self.counts.remove(&job.spec.action);
        } else if let Some(count) = self.counts.get_mut(&job.spec.action) {
            count.subtract(removed);
        }
        self.reconsider_runs(&job.spec.action);
        was_in
    }

    /// Has the action's queued runs examined again, after a change that may let one start.
    pub(crate) fn reconsider_runs(&mut self, action: &ActionName) {
        if self.workflows.contains(action) {
            self.candidates.add(action);
        }
    }

    /// Like [`Self::reconsider_runs`], for all actions.
    pub(crate) fn reconsider_all_runs(&mut self) {
        self.candidates = RunCandidates::of(&self.workflows);
    }

    /// Frees a slot for the next job with the same key when a run ends.
    pub(crate) fn end_run(&mut self, job: &Job) {
        self.ready.mark(&job.spec.action);
        if let Some(keyed) = self.keyed.get_mut(&job.spec.action) {
            keyed.end(
                self.shapes.get_mut(&job.spec.action).unwrap_or(&mut WaitingLines::new()),
                job,
            );
            self.reconsider_runs(&job.spec.action);
        }
    }

    /// Counts a job against its key if it gets a slot without a start: from its series, or after a hold.
    pub(crate) fn inherit_slot(&mut self, job: &Job) {
        self.ready.mark(&job.spec.action);
        if let Some(keyed) = self.keyed.get_mut(&job.spec.action) {
            keyed.add_run(
                self.shapes.get_mut(&job.spec.action).unwrap_or(&mut WaitingLines::new()),
                job,
            );
        }
    }

    /// Rebuilds an action's subqueues for a new per-key limit. `jobs` are its live jobs, except those
    /// scheduled for later.
    pub(crate) fn set_per_key<'a>(
        &mut self,
        action: &str,
        limit: Option<PerKey>,
        jobs: impl Iterator<Item = &'a Job> + Clone,
    ) {
        self.shapes.remove(action);
        self.keyed.remove(action);
        self.total.subtract(self.counts.remove(action).unwrap_or_default());
        self.ready.mark(action);
        self.workflows.remove(action);
        self.for_workers.remove(action);
        let running = jobs.clone().filter(|job| job.holds_slot());
        self.keyed
            .extend(limit.map(|limit| (action.into(), Keyed::new(limit, self.ranking, running))));
        jobs.filter(|job| job.is_claimable() && job.hold().is_none())
            .for_each(|job| self.insert(job));
    }

    /// Moves the subqueues of an action to a name that has none.
    pub(crate) fn rename(&mut self, from: &ActionName, to: &ActionName) {
        self.ready.clear();
        move_entry(&mut self.shapes, from, to);
        move_entry(&mut self.keyed, from, to);
        move_entry(&mut self.counts, from, to);
        for actions in [&mut self.workflows, &mut self.for_workers] {
            if actions.remove(from) {
                actions.insert(to.clone());
            }
        }
    }

    pub(crate) fn per_key(&self, action: &str) -> Option<&PerKey> {
        self.keyed.get(action).map(|keyed| &keyed.limit)
    }

    pub(crate) fn keyed_actions(&self) -> impl Iterator<Item = &ActionName> {
        self.keyed.keys()
    }

    /// Checks whether running jobs have all slots of a job's key.
    pub(crate) fn lacks_key_slot(&self, job: &Job) -> bool {
        self.keyed.get(&job.spec.action).is_some_and(|keyed| {
            keyed.free_slots(keyed.limit.number(job.spec.parameters.as_ref())) == 0
        })
    }

    /// Checks whether the job is blocked by other jobs with the same key.
    pub(crate) fn is_parked(&self, job: &Job) -> bool {
        self.keyed.get(&job.spec.action).is_some_and(|keyed| keyed.is_parked(job))
    }

    pub(crate) fn contains(&self, job: &Job) -> bool {
        let open = self.open_jobs(&job.spec.action, &Shape::of(job));
        open.is_some_and(|open| open.contains(self.place(job)) || self.is_parked(job))
    }

    /// Returns the actions that have queued jobs.
    pub(crate) fn actions(&self) -> impl Iterator<Item = &str> {
        self.shapes.keys().map(ActionName::as_str)
    }

    /// Returns each action and shape with its number of queued jobs.
    pub(crate) fn shapes(&self) -> impl Iterator<Item = (&str, &Shape, usize)> {
        self.shapes.iter().flat_map(|(action, shapes)| {
            shapes.iter().map(move |(shape, line)| (action.as_str(), shape, line.len()))
        })
    }

    /// Like [`Self::shapes`], for one action.
    pub(crate) fn shapes_of<'a>(
        &'a self,
        action: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a Shape, usize)> {
        let lines = self.shapes.get(action).into_iter().flatten();
        lines.map(move |(shape, line)| (action, shape, line.len()))
    }

    /// Returns the claimable jobs of one subqueue, in claim order.
    pub(crate) fn jobs_of(&self, action: &str, shape: &Shape) -> impl Iterator<Item = JobId> {
        self.open_jobs(action, shape).into_iter().flat_map(OpenJobs::iter).map(|(_, id)| id)
    }

    /// Returns the first job of a subqueue that passes `fits`, which must depend only on its parameters' names and version.
    pub(crate) fn first_fitting(
        &self,
        action: &str,
        shape: &Shape,
        fits: impl Fn(JobId) -> bool,
    ) -> Option<JobId> {
        let (_, job) = self.open_jobs(action, shape)?.next_fitting(None, &fits)?;
        fits(job.id).then_some(job.id)
    }

    /// Groups a subqueue by its parameters' names, and returns the first job and the size of each group.
    pub(crate) fn groups_of(
        &self,
        action: &str,
        shape: &Shape,
    ) -> impl Iterator<Item = (JobId, usize)> {
        self.open_jobs(action, shape).into_iter().flat_map(OpenJobs::groups)
    }

    fn open_jobs(&self, action: &str, shape: &Shape) -> Option<&OpenJobs> {
        Some(&self.shapes.get(action)?.get(shape)?.open)
    }

    /// Returns the number of queued jobs of the action.
    pub(crate) fn len_of(&self, action: &str) -> usize {
        self.counts.get(action).map_or(0, |count| count.all)
    }

    pub(crate) const fn len(&self) -> usize {
        self.total.all
    }
}

impl State {
    /// Updates all that the queue stores about its waits, at the end of an entry.
    pub(crate) fn review_queue(&mut self, events: &mut Events) {
        self.review_reservations(events);
        self.index_ready(events);
        if self.queue.len() == 0 {
            self.overtakes = 0;
        }
    }

    /// Returns the paused queues, sorted by action.
    pub fn paused(&self) -> impl Iterator<Item = (&str, &QueuePause)> {
        self.paused.iter().map(|(action, pause)| (action.as_str(), pause))
    }

    /// Returns the pause of an action's queue, if it is paused.
    pub fn pause_of(&self, action: &str) -> Option<&QueuePause> {
        self.paused.get(action)
    }

    /// Returns the first `max` declared or offered action names that sort after `after`.
    pub fn actions(&self, after: &str, max: usize) -> BTreeSet<&str> {
        let own = self.roster.actions_after(after, max);
        first(own.chain(self.declared.keys_after(after, max)), max)
    }

    /// Returns the first `max` queues whose names sort after `after`. This covers actions that are declared,
    /// offered, built in or paused, or that have live jobs.
    pub fn queues(&self, after: &str, max: usize) -> Vec<QueueStatus> {
        let known = self.actions(after, max).into_iter();
        let built_in = BUILT_IN_ACTIONS.into_iter().filter(|action| *action > after);
        let busy = self.index.actions_after(after, max);
        let all = known.chain(built_in).chain(keys_after(&self.paused, after, max)).chain(busy);
        first(all, max).into_iter().map(|action| self.queue_of(action)).collect()
    }

    /// Returns the queues that have live jobs, without visiting idle actions.
    pub fn busy_queues(&self) -> Vec<QueueStatus> {
        self.index.actions().map(|action| self.queue_of(action)).collect()
    }

    /// Returns the queue status of an action. An unknown action has an empty queue.
    pub fn queue_of(&self, action: &str) -> QueueStatus {
        let keys = self.index.keys(Some(action), None);
        let live = keys.len();
        let due = self.queue.len_of(action) + self.holds.count_of(action);
        let running = self.index.running_of(action);
        // Without due jobs, the search below would scan all scheduled jobs in vain.
        let jobs = keys.iter().take(if due > 0 { live } else { 0 });
        let mut oldest_due = None;
        for job in jobs.filter_map(|key| self.jobs.get(&key.id)).filter(|job| job.is_claimable()) {
            let since = if job.is_for_past_tick() { job.created_at } else { job.due_since() };
            oldest_due = Some(oldest_due.map_or(since, |oldest| since.min(oldest)));
            // The index is sorted by `scheduled_at`, which is not when these two kinds of jobs became due.
            if !job.is_for_past_tick() && job.extra().snoozed_until.is_none() {
                break;
            }
        }
        QueueStatus {
            action: action.into(),
            pause: self.paused.get(action).cloned(),
            maintenance: self.maintenance_of_queue(action).cloned(),
            due,
            // This also counts blocked jobs, and jobs that briefly wait for a returned worker to confirm.
            scheduled: live.saturating_sub(due + running),
            running,
            oldest_due,
        }
    }
}

/// Returns the first `max` keys that sort after `after`.
pub(crate) fn keys_after<'a, T>(
    all: &'a BTreeMap<ActionName, T>,
    after: &str,
    max: usize,
) -> impl Iterator<Item = &'a str> + use<'a, T> {
    let names = all.range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
    names.map(|(name, _)| name.as_str()).take(max)
}

fn first<'a>(names: impl Iterator<Item = &'a str>, max: usize) -> BTreeSet<&'a str> {
    let mut names: BTreeSet<_> = names.collect();
    while names.len() > max {
        names.pop_last();
    }
    names
}
