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

fn graph_of(job: &Job) -> Option<(ActionName, Graph)> {
    let graph = Graph(Arc::clone(&job.workflow_run()?.workflow));
    Some((job.spec.action.clone(), graph))
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Index {
    by_action: BTreeMap<ActionName, Keys>,
    by_worker: BTreeMap<WorkerId, Keys>,
    /// The jobs of crons, by action and cron id.
    by_cron: BTreeMap<ActionName, BTreeMap<CronId, BTreeSet<JobId>>>,
    /// The number of jobs by action and [`Shape::unpinned`].
    shapes: BTreeMap<ActionName, BTreeMap<Shape, usize>>,
    /// The number of runs by action and graph.
    graphs: BTreeMap<(ActionName, Graph), usize>,
    /// The jobs that are pinned to one worker.
    pinned: BTreeSet<Pin>,
    /// The jobs by action and unique key.
    unique: BTreeMap<ActionName, BTreeMap<String, JobId>>,
    /// The number of running jobs by action.
    running: BTreeMap<ActionName, usize>,
    /// The number of jobs by status. Zero counts are omitted.
    statuses: BTreeMap<Status, usize>,
    /// The same for each action that has jobs.
    statuses_by_action: BTreeMap<ActionName, BTreeMap<Status, usize>>,
}

/// Moves one job between the counts of two statuses.
fn move_count(counts: &mut BTreeMap<Status, usize>, before: Option<Status>, after: Option<Status>) {
    if let Some(before) = before {
        decrement(counts, &before);
    }
    if let Some(after) = after {
        *counts.entry(after).or_default() += 1;
    }
}

impl Index {
    pub(crate) fn insert(&mut self, job: &Job) {
        let key = ListKey::of(job);
        if let Some(keys) = self.by_action.get_mut(&job.spec.action) {
            keys.insert(key);
        } else {
            self.by_action.insert(job.spec.action.clone(), BTreeSet::from([key]));
        }
        if let Some(worker) = job.extra().worker {
            self.by_worker.entry(worker).or_default().insert(key);
        }
        if let Some(cron) = job.extra().cron {
            let crons = self.by_cron.entry(job.spec.action.clone()).or_default();
            crons.entry(cron.id).or_default().insert(job.id);
        }
        self.pinned.extend(pin_of(job));
        if let Some(graph) = graph_of(job) {
            *self.graphs.entry(graph).or_default() += 1;
        }
        if !self.shapes.contains_key(&job.spec.action) {
            self.shapes.insert(job.spec.action.clone(), BTreeMap::new());
        }
        if let Some(shapes) = self.shapes.get_mut(&job.spec.action) {
            *shapes.entry(Shape::unpinned(job)).or_default() += 1;
        }
        if let Some(key) = job.held_key() {
            let keys = self.unique.entry(job.spec.action.clone()).or_default();
            let other = keys.insert(key.clone(), job.id);
            assert!(other.is_none(), "job {} has the same unique key as {other:?}", job.id);
        }
        self.set_running(&job.spec.action, false, job.counts_as_running());
        self.set_status(&job.spec.action, None, Some(job.status));
    }

    pub(crate) fn remove(&mut self, job: &Job) {
        let key = ListKey::of(job);
        remove_member(&mut self.by_action, &job.spec.action, &key);
        self.set_worker(key, job.extra().worker, None);
        if let Some(graph) = graph_of(job) {
            decrement(&mut self.graphs, &graph);
        }
        if let Some(pin) = pin_of(job) {
            self.pinned.remove(&pin);
        }
        if let Some(cron) = job.extra().cron
            && let Some(crons) = self.by_cron.get_mut(&job.spec.action)
        {
            remove_member(crons, &cron.id, &job.id);
            if crons.is_empty() {
                self.by_cron.remove(&job.spec.action);
            }
        }
        if let Some(shapes) = self.shapes.get_mut(&job.spec.action) {
            decrement(shapes, &Shape::unpinned(job));
            if shapes.is_empty() {
                self.shapes.remove(&job.spec.action);
            }
        }
        if job.held_key().is_some() {
            self.release_key(job);
        }
        self.set_running(&job.spec.action, job.counts_as_running(), false);
        self.set_status(&job.spec.action, Some(job.status), None);
    }

    /// Moves the jobs of an action to a name that has none.
    pub(crate) fn rename(&mut self, from: &ActionName, to: &ActionName) {
        move_entry(&mut self.by_action, from, to);
        move_entry(&mut self.by_cron, from, to);
        move_entry(&mut self.shapes, from, to);
        move_entry(&mut self.unique, from, to);
        move_entry(&mut self.running, from, to);
        move_entry(&mut self.statuses_by_action, from, to);
        let moved: Vec<_> = self.graphs.extract_if(.., |(action, _), _| action == from).collect();
        self.graphs.extend(moved.into_iter().map(|((_, graph), runs)| ((to.clone(), graph), runs)));
    }

    /// Returns the graphs that runs have, each with its action.
    pub(super) fn graphs(&self) -> impl Iterator<Item = &(ActionName, Graph)> {
        self.graphs.keys()
    }

    pub(super) fn replace_graphs(&mut self, new: &BTreeMap<(ActionName, Graph), Arc<Workflow>>) {
        let runs: Vec<_> = new.keys().map(|old| self.graphs.remove(old).unwrap_or(0)).collect();
        for (((action, _), graph), runs) in new.iter().zip(runs) {
            *self.graphs.entry((action.clone(), Graph(Arc::clone(graph)))).or_default() += runs;
        }
    }

    /// Returns a copy for checking declarations. It has the counts by status, and only one job of each action and cron.
    pub(crate) fn outline(&self) -> Self {
        let first = |keys: &Keys| keys.first().copied().into_iter().collect();
        let firsts = |crons: &BTreeMap<CronId, BTreeSet<JobId>>| {
            crons
                .iter()
                .map(|(cron, jobs)| (*cron, jobs.first().copied().into_iter().collect()))
                .collect()
        };
        Self {
            by_action: self
                .by_action
                .iter()
                .map(|(name, keys)| (name.clone(), first(keys)))
                .collect(),
            by_cron: self
                .by_cron
                .iter()
                .map(|(name, crons)| (name.clone(), firsts(crons)))
                .collect(),
            graphs: self.graphs.clone(),
            statuses_by_action: self.statuses_by_action.clone(),
            ..Self::default()
        }
    }

    /// Frees the unique key that the job has held until now.
    pub(crate) fn release_key(&mut self, job: &Job) {
        if let Some(key) = &job.policy.unique_key
            && let Some(keys) = self.unique.get_mut(&job.spec.action)
        {
            keys.remove(key);
            if keys.is_empty() {
                self.unique.remove(&job.spec.action);
            }
        }
    }

    /// Returns the action's live job with this unique key.
    pub(crate) fn unique(&self, action: &str, key: &str) -> Option<JobId> {
        self.unique.get(action)?.get(key).copied()
    }

    /// Returns the number of running jobs of the action.
    pub(crate) fn running_of(&self, action: &str) -> usize {
        self.running.get(action).copied().unwrap_or(0)
    }

    /// Returns the total number of running jobs.
    pub(crate) fn running_count(&self) -> usize {
        self.running.values().sum()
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

    pub(crate) fn set_running(&mut self, action: &str, before: bool, after: bool) {
        match (before, after) {
            (false, true) => *self.running.entry(action.into()).or_default() += 1,
            (true, false) => decrement(&mut self.running, action),
            (true, true) | (false, false) => {}
        }
    }

    pub(crate) fn count_by_status(&self) -> &BTreeMap<Status, usize> {
        &self.statuses
    }

    /// Returns the actions with live jobs, from the name `first` on.
    pub(crate) fn actions_from(&self, first: &str) -> impl Iterator<Item = &ActionName> + use<'_> {
        self.statuses_by_action.range(ActionName::from(first)..).map(|(name, _)| name)
    }

    pub(crate) fn statuses_of(&self, action: &str) -> Option<&BTreeMap<Status, usize>> {
        self.statuses_by_action.get(action)
    }

    pub(crate) fn set_status(
        &mut self,
        action: &str,
        before: Option<Status>,
        after: Option<Status>,
    ) {
        if before == after {
            return;
        }
        move_count(&mut self.statuses, before, after);
        let counts = match self.statuses_by_action.get_mut(action) {
            Some(counts) => counts,
            None => self.statuses_by_action.entry(action.into()).or_default(),
        };
        move_count(counts, before, after);
        if counts.is_empty() {
            self.statuses_by_action.remove(action);
        }
    }

    /// Returns the live jobs of a cron, or `None` if it has none.
    pub(crate) fn of_cron(&self, action: &str, cron: CronId) -> Option<&BTreeSet<JobId>> {
        self.by_cron.get(action)?.get(&cron)
    }

    /// Returns the live jobs of each of the action's crons, including deleted crons.
    pub(crate) fn of_crons(
        &self,
        action: &str,
    ) -> impl Iterator<Item = (CronId, &BTreeSet<JobId>)> {
        self.by_cron.get(action).into_iter().flatten().map(|(cron, jobs)| (*cron, jobs))
    }

    /// Returns the number of live jobs that crons created.
    pub(crate) fn count_of_crons(&self) -> usize {
        self.by_cron.values().flat_map(BTreeMap::values).map(BTreeSet::len).sum()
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
        let Some(shapes) = self.shapes.get(&job.spec.action) else { return };
        let Some((same, _)) = shapes.get_key_value(&Shape::unpinned(job)) else { return };
        if let Some(need) = &mut job.spec.capacity_map {
            need.clone_from(&same.need);
        }
        if job.policy.pinned_to().is_none() {
            job.policy.placement.clone_from(&same.placement);
        }
    }

    /// Checks whether a live job of the action has this shape, ignoring pinning.
    pub(crate) fn has_shape(&self, action: &str, shape: &Shape) -> bool {
        self.shapes.get(action).is_some_and(|shapes| shapes.contains_key(shape))
    }

    /// Returns the number of distinct shapes among the action's live jobs.
    pub(crate) fn shape_count(&self, action: &str) -> usize {
        self.shapes.get(action).map_or(0, BTreeMap::len)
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

    /// Returns disjoint key sets that together cover the live jobs of this action and worker. If a worker is
    /// given, they also include its jobs of other actions.
    pub(crate) fn keys(&self, action: Option<&str>, worker: Option<WorkerId>) -> Vec<&Keys> {
        match (worker, action) {
            (Some(worker), _) => self.by_worker.get(&worker).into_iter().collect(),
            (None, Some(action)) => self.by_action.get(action).into_iter().collect(),
            (None, None) => self.by_action.values().collect(),
        }
    }
}
