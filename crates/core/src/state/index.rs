//! Secondary indexes and counters over the live jobs.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{ActionName, CronId, Job, JobId, Status, WorkerId, Workflow};
use crate::state::maps::{decrement, move_entry, remove_member};
use crate::state::queue::keys_after;
use crate::state::{ListKey, Shape};

type Keys = BTreeSet<ListKey>;

/// A pinned job, sorted by its worker and then by its cron.
type Pin = (WorkerId, Option<CronId>, JobId);

fn pin_of(job: &Job) -> Option<Pin> {
    Some((job.policy.pinned_to()?, job.extra().cron.map(|cron| cron.id), job.id))
}

/// The graph of a run. Comparing one with itself costs nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Graph(pub(super) Arc<Workflow>);

impl Ord for Graph {
    fn cmp(&self, other: &Self) -> Ordering {
        if Arc::ptr_eq(&self.0, &other.0) { Ordering::Equal } else { self.0.cmp(&other.0) }
    }
}

impl PartialOrd for Graph {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

fn graph_of(job: &Job) -> Option<Graph> {
    Some(Graph(Arc::clone(&job.workflow_run()?.workflow)))
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Index {
    /// The actions that have jobs. This key is the only name in the index, so a rename moves one entry.
    by_action: BTreeMap<ActionName, ActionJobs>,
    all: Keys,
    by_worker: BTreeMap<WorkerId, Keys>,
    /// The jobs that are pinned to one worker.
    pinned: BTreeSet<Pin>,
    /// The number of jobs by status. Zero counts are omitted.
    statuses: BTreeMap<Status, usize>,
}

/// The live jobs of one action.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct ActionJobs {
    keys: Keys,
    by_cron: BTreeMap<CronId, BTreeSet<JobId>>,
    by_unique_key: BTreeMap<String, JobId>,
    /// The job with the newest value of each debounced key. It may be waiting for the key.
    debounced: BTreeMap<String, JobId>,
    /// The number of jobs by [`Shape::unpinned`].
    shapes: BTreeMap<Shape, usize>,
    /// The number of runs by graph.
    graphs: BTreeMap<Graph, usize>,
    statuses: BTreeMap<Status, usize>,
    running: usize,
}

impl Index {
    pub(crate) fn insert(&mut self, job: &Job) {
        let key = ListKey::of(job);
        self.all.insert(key);
        self.set_worker(key, None, job.extra().worker);
        self.pinned.extend(pin_of(job));
        *self.statuses.entry(job.status).or_default() += 1;
        let own = match self.by_action.get_mut(&job.spec.action) {
            Some(own) => own,
            None => self.by_action.entry(job.spec.action.clone()).or_default(),
        };
        own.keys.insert(key);
        if let Some(cron) = job.extra().cron {
            own.by_cron.entry(cron.id).or_default().insert(job.id);
        }
        if let Some(key) = job.held_key() {
            let other = own.by_unique_key.insert(key.clone(), job.id);
            assert!(other.is_none(), "job {} has the same unique key as {other:?}", job.id);
        }
        own.debounced.extend(job.debounced_key().map(|key| (key.clone(), job.id)));
        if let Some(graph) = graph_of(job) {
            *own.graphs.entry(graph).or_default() += 1;
        }
        *own.shapes.entry(Shape::unpinned(job)).or_default() += 1;
        *own.statuses.entry(job.status).or_default() += 1;
        own.running += usize::from(job.counts_as_running());
    }

    pub(crate) fn remove(&mut self, job: &Job) {
        let key = ListKey::of(job);
        self.all.remove(&key);
        self.set_worker(key, job.extra().worker, None);
        if let Some(pin) = pin_of(job) {
            self.pinned.remove(&pin);
        }
        decrement(&mut self.statuses, &job.status);
        let Some(own) = self.by_action.get_mut(&job.spec.action) else { return };
        own.keys.remove(&key);
        if let Some(cron) = job.extra().cron {
            remove_member(&mut own.by_cron, &cron.id, &job.id);
        }
        if let Some(key) = job.held_key() {
            own.by_unique_key.remove(key);
        }
        if let Some(key) = job.debounced_key() {
            own.debounced.remove(key);
        }
        if let Some(graph) = graph_of(job) {
            decrement(&mut own.graphs, &graph);
        }
        decrement(&mut own.shapes, &Shape::unpinned(job));
        decrement(&mut own.statuses, &job.status);
        own.running -= usize::from(job.counts_as_running());
        if own.keys.is_empty() {
            self.by_action.remove(&job.spec.action);
        }
    }

    /// Updates the counts for a job that has changed.
    pub(crate) fn recount(&mut self, job: &Job, previous: Status, was_running: bool) {
        let Some(own) = self.by_action.get_mut(&job.spec.action) else { return };
        own.running = own.running + usize::from(job.counts_as_running()) - usize::from(was_running);
        if previous != job.status {
            for counts in [&mut self.statuses, &mut own.statuses] {
                decrement(counts, &previous);
                *counts.entry(job.status).or_default() += 1;
            }
        }
    }

    /// Moves the jobs of an action to a name that has none.
    pub(crate) fn rename(&mut self, from: &ActionName, to: &ActionName) {
        move_entry(&mut self.by_action, from, to);
    }

    /// Returns the graphs that runs have, each with its action.
    pub(super) fn graphs(&self) -> impl Iterator<Item = (&ActionName, &Graph)> {
        self.by_action.iter().flat_map(|(name, own)| own.graphs.keys().map(move |it| (name, it)))
    }

    pub(super) fn replace_graphs(&mut self, new: &BTreeMap<(ActionName, Graph), Arc<Workflow>>) {
        for (action, own) in &mut self.by_action {
            for (old, runs) in std::mem::take(&mut own.graphs) {
                let new = new.get(&(action.clone(), old.clone()));
                *own.graphs.entry(new.cloned().map_or(old, Graph)).or_default() += runs;
            }
        }
    }

    /// Returns a copy for checking declarations. It has the counts by status, and only one job of each action and cron.
    pub(crate) fn outline(&self) -> Self {
        fn first<T: Copy + Ord>(all: &BTreeSet<T>) -> BTreeSet<T> {
            all.first().copied().into_iter().collect()
        }
        let outline = |own: &ActionJobs| ActionJobs {
            keys: first(&own.keys),
            by_cron: own.by_cron.iter().map(|(cron, jobs)| (*cron, first(jobs))).collect(),
            graphs: own.graphs.clone(),
            statuses: own.statuses.clone(),
            ..ActionJobs::default()
        };
        let by_action = self.by_action.iter().map(|(name, own)| (name.clone(), outline(own)));
        Self { by_action: by_action.collect(), ..Self::default() }
    }

    /// Records that the job has released its unique key, or has taken it back after a hold.
    pub(crate) fn update_key(&mut self, job: &Job) {
        let Some(own) = self.by_action.get_mut(&job.spec.action) else { return };
        if let Some(key) = job.held_key() {
            let other = own.by_unique_key.insert(key.clone(), job.id);
            assert!(other.is_none(), "job {} has the same unique key as {other:?}", job.id);
        } else if let Some(key) = &job.policy.unique_key {
            own.by_unique_key.remove(key);
        }
    }

    /// Returns the action's live job with this unique key.
    pub(crate) fn unique(&self, action: &str, key: &str) -> Option<JobId> {
        self.by_action.get(action)?.by_unique_key.get(key).copied()
    }

    /// Returns the action's live job with the newest value of a debounced key.
    pub(crate) fn debounced(&self, action: &str, key: &str) -> Option<JobId> {
        self.by_action.get(action)?.debounced.get(key).copied()
    }

    /// Returns the number of running jobs of the action.
    pub(crate) fn running_of(&self, action: &str) -> usize {
        self.by_action.get(action).map_or(0, |own| own.running)
    }

    /// Returns the total number of running jobs.
    pub(crate) fn running_count(&self) -> usize {
        self.by_action.values().map(|own| own.running).sum()
    }

    /// Checks whether the action has live jobs.
    pub(crate) fn has_jobs_of(&self, action: &str) -> bool {
        self.by_action.contains_key(action)
    }

    /// Returns the actions that have live jobs.
    pub(crate) fn actions(&self) -> impl Iterator<Item = &ActionName> {
        self.by_action.keys()
    }

    /// Returns up to `max` actions with live jobs that sort after `after`.
    pub(crate) fn actions_after(&self, after: &str, max: usize) -> impl Iterator<Item = &str> {
        keys_after(&self.by_action, after, max)
    }

    pub(crate) fn count_by_status(&self) -> &BTreeMap<Status, usize> {
        &self.statuses
    }

    /// Returns the actions with live jobs, from the name `first` on.
    pub(crate) fn actions_from(&self, first: &str) -> impl Iterator<Item = &ActionName> + use<'_> {
        self.by_action.range(ActionName::from(first)..).map(|(name, _)| name)
    }

    pub(crate) fn statuses_of(&self, action: &str) -> Option<&BTreeMap<Status, usize>> {
        Some(&self.by_action.get(action)?.statuses)
    }

    /// Returns the live jobs of a cron, or `None` if it has none.
    pub(crate) fn of_cron(&self, action: &str, cron: CronId) -> Option<&BTreeSet<JobId>> {
        self.by_action.get(action)?.by_cron.get(&cron)
    }

    /// Returns the live jobs of each of the action's crons, including deleted crons.
    pub(crate) fn of_crons(
        &self,
        action: &str,
    ) -> impl Iterator<Item = (CronId, &BTreeSet<JobId>)> {
        let all = self.by_action.get(action).into_iter().flat_map(|own| &own.by_cron);
        all.map(|(cron, jobs)| (*cron, jobs))
    }

    /// Returns the number of live jobs that crons created.
    pub(crate) fn count_of_crons(&self) -> usize {
        self.by_action.values().flat_map(|own| own.by_cron.values()).map(BTreeSet::len).sum()
    }

    /// Returns the live jobs that are pinned to this worker.
    pub(crate) fn pinned_to(&self, worker: WorkerId) -> impl Iterator<Item = JobId> {
        let from = self.pinned.range((worker, None, JobId::from_bytes([0; 16]))..);
        from.take_while(move |(to, ..)| *to == worker).map(|(.., job)| *job)
    }

    /// Returns the live jobs of this cron that are pinned to this worker, oldest first.
    pub(crate) fn pinned_by(&self, cron: CronId, worker: WorkerId) -> impl Iterator<Item = JobId> {
        let pin = |byte| (worker, Some(cron), JobId::from_bytes([byte; 16]));
        self.pinned.range(pin(0)..=pin(u8::MAX)).map(|(.., job)| *job)
    }

    /// Makes a new job share its capacity map and placement with live jobs that have equal ones, to save
    /// memory.
    pub(crate) fn share(&self, job: &mut Job) {
        let Some(own) = self.by_action.get(&job.spec.action) else { return };
        let Some((same, _)) = own.shapes.get_key_value(&Shape::unpinned(job)) else { return };
        if let Some(need) = &mut job.spec.capacity_map {
            need.clone_from(&same.need);
        }
        if job.policy.pinned_to().is_none() {
            job.policy.placement.clone_from(&same.placement);
        }
    }

    /// Checks whether a live job of the action has this shape, ignoring pinning.
    pub(crate) fn has_shape(&self, action: &str, shape: &Shape) -> bool {
        self.by_action.get(action).is_some_and(|own| own.shapes.contains_key(shape))
    }

    /// Returns the number of distinct shapes among the action's live jobs.
    pub(crate) fn shape_count(&self, action: &str) -> usize {
        self.by_action.get(action).map_or(0, |own| own.shapes.len())
    }

    pub(crate) fn set_worker(
        &mut self,
        key: ListKey,
        before: Option<WorkerId>,
        after: Option<WorkerId>,
    ) {
        if before == after {
            return;
        }
        if let Some(worker) = before {
            remove_member(&mut self.by_worker, &worker, &key);
        }
        if let Some(worker) = after {
            self.by_worker.entry(worker).or_default().insert(key);
        }
    }

    /// Returns the live jobs of this worker, or else of this action, or else all of them.
    pub(crate) fn keys(&self, action: Option<&str>, worker: Option<WorkerId>) -> &Keys {
        static NONE: Keys = Keys::new();
        match (worker, action) {
            (Some(worker), _) => self.by_worker.get(&worker).unwrap_or(&NONE),
            (None, Some(action)) => self.by_action.get(action).map_or(&NONE, |own| &own.keys),
            (None, None) => &self.all,
        }
    }
}
