//! Deduplicates values that many jobs have in common.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::record::limits::SHARED_MAX;
use crate::record::{CapacityMap, Job, JobRole, Placement, Timeout, Workflow};

/// An interner for the values of decoded jobs, each of which initially has its own copies.
#[derive(Debug, Default)]
pub struct Shared {
    capacity_maps: BTreeSet<CapacityMap>,
    timeouts: BTreeSet<Timeout>,
    placements: BTreeSet<Arc<Placement>>,
    workflows: BTreeSet<Arc<Workflow>>,
    submitters: Submitters,
}

impl Shared {
    /// Replaces the job's values with shared copies where earlier jobs had equal ones.
    pub fn share(&mut self, job: &mut Job) {
        self.submitters.share(job);
        let Job { spec, policy, .. } = job;
        share(&mut self.placements, &mut policy.placement);
        share(&mut self.capacity_maps, &mut spec.capacity_map);
        share(&mut self.timeouts, &mut spec.deadline);
        share(&mut self.timeouts, &mut spec.stop_timeout);
        if job.extra().flow.is_some()
            && let JobRole::WorkflowRun(run) = &mut job.flow_mut().role
        {
            share_value(&mut self.workflows, &mut run.workflow);
        }
    }
}

/// An interner for [`Job::submitter`], so that a long queue holds each name once.
#[derive(Debug, Clone, Eq, Default)]
pub(crate) struct Submitters(BTreeSet<Arc<String>>);

/// The names only save memory, and a restored state starts without them.
impl PartialEq for Submitters {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Submitters {
    pub(crate) fn share(&mut self, job: &mut Job) {
        share(&mut self.0, &mut job.submitter);
    }
}

fn share<T: Ord + Clone>(known: &mut BTreeSet<T>, own: &mut Option<T>) {
    if let Some(value) = own {
        share_value(known, value);
    }
}

fn share_value<T: Ord + Clone>(known: &mut BTreeSet<T>, value: &mut T) {
    if let Some(same) = known.get(value) {
        value.clone_from(same);
    } else if known.len() < SHARED_MAX {
        known.insert(value.clone());
    }
}
