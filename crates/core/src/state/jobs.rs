//! The records of the unfinished jobs.
//!
//! A rename does not visit them, because there can be half a million. It is noted here, a record gets its new names when
//! it is first read or changed, and each later entry updates a few more. No reader can tell, so none of this is in a
//! checkpoint or depends on the feature level.

#![expect(
    clippy::disallowed_types,
    reason = "the cached copy of a record depends on the log alone"
)]

use std::collections::BTreeMap;
use std::ops::RangeBounds;
use std::sync::{Arc, OnceLock};

use crate::record::{ActionName, Job, JobId, JobRole, Workflow};
use crate::state::NewNames;
use crate::state::index::Graph;

/// The records that one entry updates after a rename, in about a millisecond. A run counts for more, because of its graph.
const UPDATED_PER_ENTRY_MAX: usize = 2_048;
const RUN_WEIGHT: usize = 16;

#[derive(Debug, Clone, Eq, Default)]
pub(crate) struct Jobs {
    slots: BTreeMap<JobId, Slot>,
    /// The number of renames so far.
    version: usize,
    /// The last of them, which some records may lack.
    renames: Vec<Rename>,
    /// The next record to update, and the version that those before it have.
    cursor: Option<(JobId, usize)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Slot {
    job: Arc<Job>,
    version: usize,
    /// The copy for readers after a rename.
    newer: OnceLock<Box<Self>>,
}

/// The new names of one declaration, and the new graphs for the runs of each action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Rename {
    pub(super) names: NewNames,
    pub(super) graphs: BTreeMap<(ActionName, Graph), Arc<Workflow>>,
}

impl PartialEq for Jobs {
    fn eq(&self, other: &Self) -> bool {
        self.values().eq(other.values())
    }
}

impl Jobs {
    pub(crate) fn get(&self, id: &JobId) -> Option<&Arc<Job>> {
        self.slots.get(id).map(|slot| self.current(slot))
    }

    pub(super) fn get_mut(&mut self, id: JobId) -> Option<&mut Arc<Job>> {
        self.slots.get_mut(&id).map(|slot| slot.update(self.version, &self.renames))
    }

    pub(crate) fn contains_key(&self, id: &JobId) -> bool {
        self.slots.contains_key(id)
    }

    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    pub(crate) fn values(&self) -> impl ExactSizeIterator<Item = &Arc<Job>> + Clone {
        self.slots.values().map(|slot| self.current(slot))
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut Arc<Job>> {
        self.slots.values_mut().map(|slot| slot.update(self.version, &self.renames))
    }

    pub(crate) fn range(
        &self,
        ids: impl RangeBounds<JobId>,
    ) -> impl Iterator<Item = (&JobId, &Arc<Job>)> {
        self.slots.range(ids).map(|(id, slot)| (id, self.current(slot)))
    }

    /// Adds a job, and returns whether its id was unused.
    pub(super) fn insert(&mut self, job: Arc<Job>) -> bool {
        self.slots
            .insert(job.id, Slot { job, version: self.version, newer: OnceLock::new() })
            .is_none()
    }

    pub(super) fn remove(&mut self, id: JobId) {
        self.slots.remove(&id);
    }

    pub(super) fn rename(&mut self, rename: Rename) {
        self.version += 1;
        self.renames.push(rename);
    }

    pub(super) fn has_old_records(&self) -> bool {
        !self.renames.is_empty()
    }

    /// Updates the next records, and forgets the renames that all of them have.
    pub(crate) fn update_some(&mut self) {
        if !self.has_old_records() {
            return;
        }
        let (first, version) =
            self.cursor.take().unwrap_or((JobId::from_bytes([0; 16]), self.version));
        let mut work = 0;
        for (id, slot) in self.slots.range_mut(first..) {
            if work >= UPDATED_PER_ENTRY_MAX {
                self.cursor = Some((*id, version));
                return;
            }
            let is_run = slot.update(self.version, &self.renames).workflow_run().is_some();
            work += if is_run { RUN_WEIGHT } else { 1 };
        }
        self.renames.drain(..self.renames.len() - (self.version - version));
    }

    fn current<'a>(&self, mut slot: &'a Slot) -> &'a Arc<Job> {
        while slot.version < self.version {
            slot = slot.newer.get_or_init(|| {
                let mut newer = Slot {
                    job: Arc::clone(&slot.job),
                    version: slot.version,
                    newer: OnceLock::new(),
                };
                newer.update(self.version, &self.renames);
                Box::new(newer)
            });
        }
        &slot.job
    }
}

impl Slot {
    fn update(&mut self, version: usize, renames: &[Rename]) -> &mut Arc<Job> {
        if self.version < version {
            self.newer.take();
            for rename in renames.iter().skip(renames.len() - (version - self.version)) {
                rename.apply(&mut self.job);
            }
            self.version = version;
        }
        &mut self.job
    }
}

impl Rename {
    fn apply(&self, job: &mut Arc<Job>) {
        let graph = job
            .workflow_run()
            .map(|run| (job.spec.action.clone(), Graph(Arc::clone(&run.workflow))));
        if let Some(graph) = graph.and_then(|key| self.graphs.get(&key)) {
            Arc::make_mut(job).workflow_run_mut().workflow = Arc::clone(graph);
        }
        if let Some(name) = self.names.get(&job.spec.action) {
            Arc::make_mut(job).spec.action.clone_from(name);
        }
        if let Some(name) = job.day_wait().and_then(|wait| self.names.get(&wait.awaited.action))
            && let JobRole::Wait(wait) = &mut Arc::make_mut(job).flow_mut().role
        {
            wait.awaited.action.clone_from(name);
        }
    }
}
