//! The problems of jobs that have exceeded `late` or `slow`, counted by action.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::{ActionName, Filter, Job, Order, State, Status, Timestamp, WaitReason};
use stint_proto::v0::AttentionItem;
use stint_text::counted;

use super::items::{for_job, number};
use super::{Problem, Search, actions};
use crate::limits::{OVERDUE_SCANNED_MAX, SHAPES_SCANNED_MAX};
use crate::parse::timestamp;

pub(super) fn late<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let state = search.state;
    let all = search.overdue().late.iter().map(|(action, group)| {
        let what = move || {
            // This item covers that of a paused queue, so it has to say who paused it, and why.
            let paused = state.pause_of(action).map(|pause| actions::paused(action, pause));
            let waits = || state.why_waiting(&group.first).filter(|it| *it != WaitReason::Soon);
            let reason = paused.or_else(|| Some(waits()?.to_string()));
            format!("that should have started{}", reason.map_or_default(|it| format!(": {it}")))
        };
        problem(search, group, what).merged_if(move || search.stuck().contains_key(action))
    });
    all.collect()
}

pub(super) fn slow<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let groups = search.overdue().slow.values();
    groups.map(|it| problem(search, it, || "running longer than expected".to_owned())).collect()
}

fn problem<'a>(
    search: &'a Search<'_>,
    group: &'a Group,
    what: impl Fn() -> String + 'a,
) -> Problem<'a> {
    let item = move || {
        let at_least = if search.overdue().is_cut { "at least " } else { "" };
        let description = format!("has {at_least}{} {}", counted(group.count, "job"), what());
        AttentionItem {
            since: Some(timestamp(group.since)),
            count: number(group.count),
            ..for_job(search.state, &group.first, &description)
        }
    };
    Problem { count: group.count, ..Problem::of_action(&group.first.spec.action, item) }
}

/// The late and slow jobs, by action.
#[derive(Debug, Default)]
pub(super) struct Overdue {
    pub(super) late: BTreeMap<ActionName, Group>,
    slow: BTreeMap<ActionName, Group>,
    /// Whether the scan hit its limit, so that the counts are lower bounds.
    is_cut: bool,
}

/// The late or slow jobs of one action.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) count: usize,
    /// The job that has been overdue the longest.
    first: Arc<Job>,
    /// When that job became overdue.
    since: Timestamp,
}

impl Overdue {
    /// Counts the overdue jobs. The cost does not depend on the queue length.
    pub(super) fn from_state(state: &State) -> Self {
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
    pub(super) fn of_actions(state: &State, actions: &Arc<BTreeSet<ActionName>>) -> Self {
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
