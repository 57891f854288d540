//! The jobs that can be claimed, ordered so that a claim never walks over what cannot run.
//!
//! Jobs of one action and one [`Shape`] stand in one line: if the first of them does not fit, none
//! does. A claim looks at the first job of each shape, so its cost does not grow with the queue.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::record::{BUILT_IN_ACTIONS, Job, JobId, PerKey, QueuePause, QueueStatus, Timestamp};
use crate::state::{Shape, State};

mod keyed;
mod pick;

use keyed::Keyed;

/// The order of claims: [`Job::place`], which is the time with the head start of the priority, and
/// then the order of creation.
pub(crate) type Order = (Timestamp, u64);

/// The jobs of one shape.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct WaitingLine {
    /// Each with the number of its concurrency key, so that a claim need not read its parameters.
    open: BTreeMap<Order, (JobId, u64)>,
    /// How many more wait for their keys.
    parked: usize,
}

impl WaitingLine {
    fn len(&self) -> usize {
        self.open.len() + self.parked
    }
}

/// The lines of one action.
type WaitingLines = BTreeMap<Shape, WaitingLine>;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Queue {
    shapes: BTreeMap<String, WaitingLines>,
    /// By action.
    keyed: BTreeMap<String, Keyed>,
    /// How many jobs each action has in all its lines.
    counts: BTreeMap<String, usize>,
}

impl Queue {
    pub(crate) fn insert(&mut self, job: &Job) {
        if let Some(count) = self.counts.get_mut(&job.spec.action) {
            *count += 1;
        } else {
            self.counts.insert(job.spec.action.clone(), 1);
        }
        let lines = match self.shapes.get_mut(&job.spec.action) {
            Some(lines) => lines,
            None => self.shapes.entry(job.spec.action.clone()).or_default(),
        };
        if let Some(keyed) = self.keyed.get_mut(&job.spec.action) {
            keyed.insert(lines, job);
        } else {
            lines.entry(Shape::of(job)).or_default().open.insert(job.place(), (job.id, 0));
        }
    }

    /// Takes the job out, and says whether it was in. If it runs now, it counts for its key.
    pub(crate) fn remove(&mut self, job: &Job) -> bool {
        let Some(lines) = self.shapes.get_mut(&job.spec.action) else { return false };
        let shape = Shape::of(job);
        let open = lines.get_mut(&shape).and_then(|line| line.open.remove(&job.place()));
        let mut was_in = open.is_some();
        match (self.keyed.get_mut(&job.spec.action), open) {
            (Some(keyed), Some((_, key))) if job.run().is_some() => keyed.start(lines, job, key),
            (Some(keyed), _) => was_in = keyed.remove(lines, job),
            (None, _) => {}
        }
        if lines.get(&shape).is_some_and(|line| line.len() == 0) {
            lines.remove(&shape);
        }
        if lines.is_empty() {
            self.shapes.remove(&job.spec.action);
            self.counts.remove(&job.spec.action);
        } else if let Some(count) = self.counts.get_mut(&job.spec.action) {
            *count -= usize::from(was_in);
        }
        was_in
    }

    /// The run of a job is over, which makes room for the next of its key.
    pub(crate) fn end_run(&mut self, job: &Job) {
        if let Some(keyed) = self.keyed.get_mut(&job.spec.action) {
            keyed.end(
                self.shapes.get_mut(&job.spec.action).unwrap_or(&mut WaitingLines::new()),
                job,
            );
        }
    }

    /// Orders an action by another key, or by none. These are its jobs, but for those that are for later.
    pub(crate) fn set_per_key<'a>(
        &mut self,
        action: &str,
        limit: Option<PerKey>,
        jobs: impl Iterator<Item = &'a Job> + Clone,
    ) {
        self.shapes.remove(action);
        self.keyed.remove(action);
        self.counts.remove(action);
        let running = jobs.clone().filter(|job| job.run().is_some());
        self.keyed.extend(limit.map(|limit| (action.to_owned(), Keyed::new(limit, running))));
        jobs.filter(|job| job.is_claimable()).for_each(|job| self.insert(job));
    }

    pub(crate) fn per_key(&self, action: &str) -> Option<&PerKey> {
        self.keyed.get(action).map(|keyed| &keyed.limit)
    }

    pub(crate) fn keyed_actions(&self) -> impl Iterator<Item = &String> {
        self.keyed.keys()
    }

    /// Whether the job waits for others of its key.
    pub(crate) fn is_parked(&self, job: &Job) -> bool {
        self.keyed.get(&job.spec.action).is_some_and(|keyed| keyed.is_parked(job))
    }

    pub(crate) fn contains(&self, job: &Job) -> bool {
        let line = self.shapes.get(&job.spec.action).and_then(|lines| lines.get(&Shape::of(job)));
        line.is_some_and(|line| line.open.contains_key(&job.place()) || self.is_parked(job))
    }

    /// The actions that have jobs here.
    pub(crate) fn actions(&self) -> impl Iterator<Item = &str> {
        self.shapes.keys().map(String::as_str)
    }

    /// Each action with the shapes of its jobs, and how many jobs have each.
    pub(crate) fn shapes(&self) -> impl Iterator<Item = (&str, &Shape, usize)> {
        self.shapes.iter().flat_map(|(action, shapes)| {
            shapes.iter().map(move |(shape, line)| (action.as_str(), shape, line.len()))
        })
    }

    /// How many jobs of the action there are.
    pub(crate) fn len_of(&self, action: &str) -> usize {
        self.counts.get(action).copied().unwrap_or(0)
    }

    pub(crate) fn len(&self) -> usize {
        self.counts.values().sum()
    }
}

impl State {
    /// The actions whose queues are paused, in the order of their names.
    pub fn paused(&self) -> impl Iterator<Item = (&str, &QueuePause)> {
        self.paused.iter().map(|(action, pause)| (action.as_str(), pause))
    }

    /// The names behind `after` of actions that are declared or offered, in their order: the first `max`.
    pub fn actions(&self, after: &str, max: usize) -> BTreeSet<&str> {
        let own = self.roster.actions_behind(after, max);
        first(own.chain(self.declared.behind(after, max)), max)
    }

    /// The queues behind `after` of actions that are declared, offered, built in or paused, or that have
    /// jobs which are not over; in the order of their names, and the first `max`.
    pub fn queues(&self, after: &str, max: usize) -> Vec<QueueStatus> {
        let known = self.actions(after, max).into_iter();
        let built_in = BUILT_IN_ACTIONS.into_iter().filter(|action| *action > after);
        let busy = self.index.actions_behind(after, max);
        let all = known.chain(built_in).chain(behind(&self.paused, after, max)).chain(busy);
        first(all, max).into_iter().map(|action| self.queue_of(action)).collect()
    }

    /// Those that have jobs which are not over. How many actions there are makes no difference.
    pub fn busy_queues(&self) -> Vec<QueueStatus> {
        self.index.actions().map(|action| self.queue_of(action)).collect()
    }

    /// The queue of an action, whether anybody knows that or not.
    pub fn queue_of(&self, action: &str) -> QueueStatus {
        let keys = self.index.keys(Some(action), None);
        let live = keys.iter().map(|keys| keys.len()).sum::<usize>();
        let (due, running) = (self.queue.len_of(action), self.index.running_of(action));
        // Where none is due, all that is scheduled would be walked for nothing.
        let jobs = keys.into_iter().filter(|_| due > 0).flatten();
        let oldest = jobs.map(|key| self.expect_job(key.id)).find(|job| job.is_claimable());
        QueueStatus {
            action: action.to_owned(),
            pause: self.paused.get(action).cloned(),
            due,
            // Beside these there are the jobs that wait for their returned worker, a moment.
            scheduled: live.saturating_sub(due + running),
            running,
            oldest_due: oldest.map(|job| job.scheduled_at),
        }
    }
}

/// The first keys behind `after`.
pub(crate) fn behind<'a, T>(
    all: &'a BTreeMap<String, T>,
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
