//! Counts late and slow jobs by action, for the attention list and the metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{ActionName, Filter, Job, Order, State, Status, Timestamp};

use crate::limits::{OVERDUE_SCANNED_MAX, SHAPES_SCANNED_MAX};

/// The late and slow jobs, by action.
#[derive(Debug, Default)]
pub(crate) struct Overdue {
    pub(crate) late: BTreeMap<ActionName, Group>,
    pub(crate) slow: BTreeMap<ActionName, Group>,
    /// Whether the scan hit its limit, so that the counts are lower bounds.
    pub(crate) is_cut: bool,
}

/// The late or slow jobs of one action.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) count: usize,
    /// The job that has been overdue the longest.
    pub(crate) first: Arc<Job>,
    /// When that job became overdue.
    pub(crate) since: Timestamp,
}

impl Overdue {
    /// Counts the overdue jobs. The cost does not depend on the queue length.
    pub(crate) fn from_state(state: &State) -> Self {
        let (mut all, mut jobs) = (Self::default(), state.overdue());
        for job in jobs.by_ref().take(OVERDUE_SCANNED_MAX) {
            all.add(job);
        }
        all.is_cut = jobs.next().is_some();
        if all.is_cut {
            // Many overdue jobs of one action must not hide a single one of another.
            for job in queue_heads(state) {
                if !all.groups_for(&job).contains_key(&job.spec.action) {
                    all.add(&job);
                }
            }
        }
        all
    }

    fn groups_for(&mut self, job: &Job) -> &mut BTreeMap<ActionName, Group> {
        if job.status.is_running() { &mut self.slow } else { &mut self.late }
    }

    fn add(&mut self, job: &Arc<Job>) {
        let Some(since) = job.alarm.raised() else { return };
        let new = || Group { count: 0, first: Arc::clone(job), since };
        let group = self.groups_for(job).entry(job.spec.action.clone()).or_insert_with(new);
        group.count += 1;
        if since < group.since {
            *group = Group { count: group.count, ..new() };
        }
    }
}

/// Returns all running jobs, and the longest-waiting job of each action.
fn queue_heads(state: &State) -> Vec<Arc<Job>> {
    let running = Filter { is_running: Some(true), ..Filter::default() };
    let mut jobs = state.list(&running, None, usize::MAX);
    for (action, _, since) in state.due_by_action().take(SHAPES_SCANNED_MAX) {
        let (action, statuses) = (Some(action.into()), [Status::Waiting].into());
        let waiting = Filter { action, statuses, since: Some(since), ..Filter::default() };
        jobs.extend(state.scan(&waiting, Order::OldestFirst, None, 1, SHAPES_SCANNED_MAX).jobs);
    }
    jobs
}
