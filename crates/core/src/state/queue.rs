//! The queue of due jobs, organized so that a claim never scans jobs that it cannot take.
//!
//! Jobs with the same action and [`Shape`] share a subqueue: if its first job does not fit a worker, none
//! does. A claim inspects only the heads of subqueues, and `ready` sorts those, so its cost grows neither with
//! the queue length nor with the number of actions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::record::{
    ActionName, BUILT_IN_ACTIONS, Event, Events, Feature, Job, JobId, Level, Priority, QueuePause,
    QueueStatus, Timestamp,
};
use crate::state::maps::move_entry;
use crate::state::{Runner, Shape, State};

mod exempt;
mod heads;
mod key_waits;
mod keyed;
mod keys;
mod loans;
mod open;
mod order;
mod pick;
mod ready;
mod reservation;
mod reserving;
mod runs;
mod turns;

pub use key_waits::KeyBacklog;
use keys::Keys;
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
    /// Those that no key holds back.
    open: OpenJobs,
    /// The open jobs, sorted by the turns of their keys. Empty if keys take no turns.
    by_turn: OpenJobs,
    len: usize,
}

/// The subqueues of one action.
type WaitingLines = BTreeMap<Shape, WaitingLine>;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Queue {
    shapes: BTreeMap<ActionName, WaitingLines>,
    pub(crate) keys: Keys,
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
        let line = lines.entry(Shape::of(job)).or_default();
        line.len += 1;
        if self.keys.count_of(&job.spec.action) > 0 {
            self.insert_keyed(job, place);
        } else {
            line.open.insert(place, QueuedJob::of(job, 0));
        }
    }

    /// Removes a job and returns whether it was queued.
    pub(crate) fn remove(&mut self, job: &Job) -> bool {
        let (place, shape) = (self.place(job), Shape::of(job));
        let was_keyed = self.remove_keyed(job, place);
        let Some(lines) = self.shapes.get_mut(&job.spec.action) else { return false };
        let Some(line) = lines.get_mut(&shape) else { return false };
        if !was_keyed && line.open.remove(place).is_none() {
            return false;
        }
        self.ready.mark(&job.spec.action);
        line.len -= 1;
        if line.len == 0 {
            lines.remove(&shape);
            if shape.runner == Runner::Cluster {
                self.workflows.remove(&job.spec.action);
            } else if lines.keys().all(|shape| shape.runner == Runner::Cluster) {
                self.for_workers.remove(&job.spec.action);
            }
        }
        let removed = Count::of(job);
        self.total.subtract(removed);
        if lines.is_empty() {
            self.shapes.remove(&job.spec.action);
            self.counts.remove(&job.spec.action);
        } else if let Some(count) = self.counts.get_mut(&job.spec.action) {
            count.subtract(removed);
        }
        self.reconsider_runs(&job.spec.action);
        true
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

    /// Moves the subqueues of an action to a name that has none.
    pub(crate) fn rename(&mut self, from: &ActionName, to: &ActionName) {
        self.ready.clear();
        move_entry(&mut self.shapes, from, to);
        self.keys.rename(from, to);
        move_entry(&mut self.counts, from, to);
        for actions in [&mut self.workflows, &mut self.for_workers] {
            if actions.remove(from) {
                actions.insert(to.clone());
            }
        }
    }

    /// Checks whether a job is queued, and no key holds it back.
    fn is_open(&self, job: &Job) -> bool {
        let open = self.open_jobs(&job.spec.action, &Shape::of(job));
        open.is_some_and(|open| open.contains(self.place(job)))
    }

    pub(crate) fn contains(&self, job: &Job) -> bool {
        self.is_open(job) || self.is_in_lane(job)
    }

    /// Returns the actions that have queued jobs.
    pub(crate) fn actions(&self) -> impl Iterator<Item = &str> {
        self.shapes.keys().map(ActionName::as_str)
    }

    /// Returns each action and shape with its number of queued jobs.
    pub(crate) fn shapes(&self) -> impl Iterator<Item = (&str, &Shape, usize)> {
        self.shapes.iter().flat_map(|(action, shapes)| {
            shapes.iter().map(move |(shape, line)| (action.as_str(), shape, line.len))
        })
    }

    /// Like [`Self::shapes`], for one action.
    pub(crate) fn shapes_of<'a>(
        &'a self,
        action: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a Shape, usize)> {
        let lines = self.shapes.get(action).into_iter().flatten();
        lines.map(move |(shape, line)| (action, shape, line.len))
    }

    /// Returns the claimable jobs of one subqueue, in claim order.
    pub(crate) fn jobs_of(&self, action: &str, shape: &Shape) -> impl Iterator<Item = JobId> {
        self.open_jobs(action, shape).into_iter().flat_map(OpenJobs::entries).map(|(_, it)| it.id)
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
        self.open_keys(events);
        self.review_reservations(events);
        self.index_ready(events);
        if self.queue.len() == 0 {
            self.overtakes = 0;
        }
    }

    /// Holds the keys of a job until a time, or ends their holds. A step without keys holds those of its run.
    pub(crate) fn hold_keys(&mut self, id: JobId, until: Option<Timestamp>) {
        let first = self.jobs.get(&id).filter(|_| self.level.supports(Feature::KeyTurns));
        let mut jobs = std::iter::successors(first, |job| {
            self.jobs.get(&until.and(job.step()).and(job.extra().parent)?)
        });
        let keyed = jobs.find(|job| self.queue.keys.count_of(&job.spec.action) > 0).cloned();
        if let Some(job) = keyed {
            self.queue.hold_keys(&job, until);
        }
    }

    /// Ends the waits of keys whose time has come.
    pub(crate) fn open_keys(&mut self, events: &mut Events) {
        if self.queue.open_keys(self.now) {
            events.push(Event::LimitFreed);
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
