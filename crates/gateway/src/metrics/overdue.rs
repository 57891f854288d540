//! Counts late and slow jobs by action, for the attention list and the metrics.

use std::collections::{BTreeMap, BTreeSet};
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
            let queues = state.due_by_action().map(|(action, _, since)| (action, since));
            all.add_hidden(queue_heads(state, Filter::default(), queues));
        }
        all
    }

    /// Counts the overdue jobs of these actions. It scans the cluster's overdue jobs or the actions' live jobs,
    /// whichever are fewer.
    pub(crate) fn of_actions(state: &State, actions: &Arc<BTreeSet<ActionName>>) -> Self {
        let mut all = Self::default();
        let counts = actions.iter().flat_map(|action| state.count_by_status_of(action));
        let live: usize = counts.map(|(_, count)| count).sum();
        if state.overdue_count() <= live.min(OVERDUE_SCANNED_MAX) {
            for job in state.overdue().filter(|job| actions.contains(&job.spec.action)) {
                all.add(job);
            }
            return all;
        }
        let filter = Filter { actions: Some(Arc::clone(actions)), ..Filter::default() };
        let scan = state.scan(&filter, Order::OldestFirst, None, usize::MAX, OVERDUE_SCANNED_MAX);
        for job in &scan.jobs {
            all.add(job);
        }
        all.is_cut = scan.stopped.is_some();
        if all.is_cut {
            let queues =
                actions.iter().filter_map(|it| Some((it.as_str(), state.queue_of(it).oldest_due?)));
            all.add_hidden(queue_heads(state, filter, queues));
        }
        all
    }

    /// Adds jobs that a cut scan may have missed, so that many overdue jobs of one action do not hide a single one of
    /// another.
    fn add_hidden(&mut self, jobs: Vec<Arc<Job>>) {
        for job in jobs {
            if !self.groups_for(&job).contains_key(&job.spec.action) {
                self.add(&job);
            }
        }
    }

    fn groups_for(&mut self, job: &Job) -> &mut BTreeMap<ActionName, Group> {
        if job.status.is_running() { &mut self.slow } else { &mut self.late }
    }

    fn add(&mut self, job: &Arc<Job>) {
        let Some(since) = job.extra().alarm.raised() else { return };
        let new = || Group { count: 0, first: Arc::clone(job), since };
        let group = self.groups_for(job).entry(job.spec.action.clone()).or_insert_with(new);
        group.count += 1;
        if since < group.since {
            *group = Group { count: group.count, ..new() };
        }
    }
}

/// Returns the running jobs that match `filter`, and the longest-waiting job of each queue. A queue is given by its
/// action and oldest due time.
fn queue_heads<'a>(
    state: &State,
    filter: Filter,
    queues: impl Iterator<Item = (&'a str, Timestamp)>,
) -> Vec<Arc<Job>> {
    let running = Filter { is_running: Some(true), ..filter };
    let mut jobs = state.list(&running, None, usize::MAX);
    for (action, since) in queues.take(SHAPES_SCANNED_MAX) {
        let (action, statuses) = (Some(action.into()), [Status::Waiting].into());
        let waiting = Filter { action, statuses, since: Some(since), ..Filter::default() };
        jobs.extend(state.scan(&waiting, Order::OldestFirst, None, 1, SHAPES_SCANNED_MAX).jobs);
    }
    jobs
}
