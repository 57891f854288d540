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
}

impl Shared {
    /// Replaces the job's values with shared copies where earlier jobs had equal ones.
    pub fn share(&mut self, job: &mut Job) {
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
