//! Checks that each step of a workflow is released exactly once, after its predecessors, or has a recorded
//! reason.
//!
//! The checker follows the events of the steps' jobs and applies the rules of `when` itself. It does not read
//! the progress that a run records, except for the steps that a resumed run adopts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::{EndKind, Event, Job, JobId, Status, Step, StepKind, StepState, When, Workflow};

use crate::{CallKind, Entry, History, Reporter, entries};

/// How a step ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StepEnd {
    Succeeded,
    /// It failed, or was canceled or deleted. `may_fail` excuses this.
    Failed,
    /// It did not run because of an earlier failure or because its run was stopped.
    Prevented,
    /// It skipped itself or was not needed.
    Skipped,
}

impl StepEnd {
    fn new(is_done: bool, reason: Option<EndKind>) -> Self {
        match reason {
            _ if is_done => Self::Succeeded,
            Some(EndKind::UpstreamFailed | EndKind::RunCanceled) => Self::Prevented,
            Some(EndKind::UpstreamSkipped | EndKind::NothingFailed | EndKind::Skipped) => {
                Self::Skipped
            }
            _ => Self::Failed,
        }
    }
}

/// The observed progress of one unfinished run. Steps are identified by name.
#[derive(Debug)]
struct WorkflowProgress {
    /// The graph at the time of the submission.
    graph: Arc<Workflow>,
    has_started: bool,
    /// Whether a cancellation or a deadline may have stopped the run.
    may_be_stopped: bool,
    released: BTreeSet<String>,
    ended: BTreeMap<String, StepEnd>,
    /// The items of its fan-outs that have a job.
    items: BTreeSet<(String, usize)>,
}

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut runs = BTreeMap::new();
    entries(history, |entry, report| check_entry(history, &mut runs, entry, report))
}

fn check_entry(
    history: &History,
    runs: &mut BTreeMap<JobId, WorkflowProgress>,
    entry: &Entry,
    report: Reporter<'_>,
) {
    if entry.follows_gap {
        runs.clear();
    }
    for event in entry.events.iter() {
        let Some(job) = event.job() else { continue };
        // A nested run is both a run and a step.
        check_run_event(history, runs, event, job, &mut |violation| {
            report(format!("run {}: {violation}", job.id));
        });
        let Some(link) = job.step() else { continue };
        let Some(run) = runs.get_mut(&link.run) else { continue };
        let violation = match link.item {
            Some(item) => run.check_item_event(&link.name, item, event, job),
            None => run.check_step_event(history, &link.name, event, job),
        };
        if let Some(violation) = violation {
            report(format!("step {} of run {} {violation}", link.name, link.run));
        }
    }
    // A watch that is interrupted may have received only a part of an entry.
    if !history.is_from_watch && !entry.has_pending_work {
        for (id, run) in runs.iter().filter(|(_, run)| run.has_started) {
            for step in run.graph.steps().iter().filter(|step| run.is_overdue(step)) {
                report(format!(
                    "step {} of run {id} is still blocked after its predecessors ended",
                    step.name
                ));
            }
        }
    }
}

/// Tracks the submission, start, cancellation and end of a run.
fn check_run_event(
    history: &History,
    runs: &mut BTreeMap<JobId, WorkflowProgress>,
    event: &Event,
    job: &Job,
    report: Reporter<'_>,
) {
    if let Event::Submitted(_) = event {
        let graph =
            job.workflow_run().map(|run| &run.workflow).or_else(|| history.graphs.get(&job.id));
        runs.extend(graph.map(|graph| (job.id, WorkflowProgress::new(graph, job))));
    }
    let Some(run) = runs.get_mut(&job.id) else { return };
    if job.workflow_run().is_some_and(|now| !is_same_graph(history, &run.graph, &now.workflow)) {
        report("its graph changed after the submission".to_owned());
    }
    match event {
        Event::Started(_) => {
            run.has_started = true;
            // A debounced run has the deadline of its last submission.
            run.may_be_stopped |= job.spec.deadline.is_some();
        }
        Event::CancelRequested(_) => run.may_be_stopped = true,
        Event::Ended(_) => {
            run.check_end(job, report);
            runs.remove(&job.id);
        }
        _ => {}
    }
}

/// Checks that a graph has changed only by renames. The action of a step's own command is named after its workflow.
fn is_same_graph(history: &History, old: &Workflow, new: &Workflow) -> bool {
    let is_new = |name: &str| history.new_names.iter().any(|it| name.starts_with(it.as_str()));
    let is_same = |(old, new): (&Step, &Step)| {
        let mut renamed = old.clone();
        if is_new(&new.action) {
            renamed.action.clone_from(&new.action);
        }
        if let StepKind::Wait { action, .. } = &mut renamed.kind
            && let Some(name) = new.named_action().filter(|name| is_new(name.as_str()))
        {
            action.clone_from(name);
        }
        renamed == *new
    };
    let outline = |it: &Workflow| (it.steps().len(), it.has_workspace(), it.frees_workspace());
    old == new || outline(old) == outline(new) && old.steps().iter().zip(new.steps()).all(is_same)
}

impl WorkflowProgress {
    fn new(graph: &Arc<Workflow>, job: &Job) -> Self {
        let records = job.workflow_run().into_iter().flat_map(stint_core::WorkflowRun::records);
        let adopted = records.filter(|(_, record)| record.is_adopted).map(|(step, record)| {
            (step.name.clone(), StepEnd::new(record.state == StepState::Succeeded, record.reason))
        });
        Self {
            graph: Arc::clone(graph),
            has_started: false,
            may_be_stopped: job.spec.deadline.is_some(),
            released: BTreeSet::new(),
            ended: adopted.collect(),
            items: BTreeSet::new(),
        }
    }

    /// Returns the violation in an event of a step's job or of one of its retries.
    fn check_step_event(
        &mut self,
        history: &History,
        name: &str,
        event: &Event,
        job: &Job,
    ) -> Option<String> {
        let graph = Arc::clone(&self.graph);
        let Some(step) = graph.steps().iter().find(|step| step.name == name) else {
            return Some("is not in the graph".to_owned());
        };
        let is_released = self.released.contains(name);
        match event {
            Event::Released(_) => {
                self.released.insert(name.to_owned());
                self.check_release(step, is_released)
            }
            Event::Claimed(_) | Event::Started(_) if !is_released => {
                Some("started without being released".to_owned())
            }
            Event::Ended(_) if job.extra().retried_by.is_none() => {
                let reason = job.end_reason().map(|reason| reason.kind);
                let end = StepEnd::new(job.status == Status::Done, reason);
                if self.ended.insert(name.to_owned(), end).is_some() {
                    return Some("ended twice".to_owned());
                }
                let is_explained = is_released || self.is_valid_reason(history, step, job, reason);
                (!is_explained)
                    .then(|| format!("was not released, and has no valid reason: {reason:?}"))
            }
            _ => None,
        }
    }

    fn check_release(&self, step: &Step, is_released: bool) -> Option<String> {
        if is_released || self.ended.contains_key(&step.name) {
            Some("was released twice, or after it ended".to_owned())
        } else if !self.has_started || !self.is_due(step) {
            Some("was released before its predecessors ended".to_owned())
        } else {
            self.reason_to_skip(step).map(|reason| format!("was released despite {reason:?}"))
        }
    }

    /// Returns the violation in an event of an item of a fan-out.
    fn check_item_event(
        &mut self,
        name: &str,
        item: usize,
        event: &Event,
        job: &Job,
    ) -> Option<String> {
        if !matches!(event, Event::Submitted(_)) || job.retry_from != job.id {
            return None;
        }
        let is_valid = self.released.contains(name) && self.items.insert((name.to_owned(), item));
        (!is_valid).then(|| format!("created item {item} twice, or before its release"))
    }

    /// Returns whether the reason for ending a step without releasing it is true.
    fn is_valid_reason(
        &self,
        history: &History,
        step: &Step,
        job: &Job,
        reason: Option<EndKind>,
    ) -> bool {
        match reason {
            Some(EndKind::RunCanceled) => self.may_be_stopped || !self.has_started,
            Some(_) => self.is_due(step) && reason == self.reason_to_skip(step),
            None => history.calls.iter().any(|call| {
                [Some(job.id), Some(job.retry_from)].contains(&call.job)
                    && matches!(call.kind, CallKind::Cancel | CallKind::Delete)
            }),
        }
    }

    fn check_end(&self, job: &Job, report: Reporter<'_>) {
        let mut has_failed = false;
        for step in self.graph.steps() {
            match self.ended.get(&step.name) {
                None => report(format!("it ended before its step {}", step.name)),
                Some(end) => has_failed |= *end == StepEnd::Failed && !step.may_fail,
            }
        }
        let is_step_failure =
            job.end_reason().is_some_and(|reason| reason.kind == EndKind::StepFailed);
        if job.status == Status::Done && has_failed || is_step_failure && !has_failed {
            report(format!("it is {}, but its steps ended as {:?}", job.status, self.ended));
        }
    }

    fn predecessors(&self, step: &Step) -> impl Iterator<Item = &Step> {
        let indexes = self.graph.position(&step.name).map(|index| self.graph.predecessors(index));
        indexes.into_iter().flatten().filter_map(|index| self.graph.steps().get(*index))
    }

    /// Returns whether all direct and indirect predecessors of a step have ended.
    fn is_due(&self, step: &Step) -> bool {
        self.predecessors(step)
            .all(|before| self.ended.contains_key(&before.name) && self.is_due(before))
    }

    fn is_overdue(&self, step: &Step) -> bool {
        !self.released.contains(&step.name)
            && !self.ended.contains_key(&step.name)
            && self.is_due(step)
    }

    /// Applies `when` to the ends of a step's predecessors.
    fn reason_to_skip(&self, step: &Step) -> Option<EndKind> {
        let (mut has_failure, mut has_unexcused_failure, mut has_skip) = (false, false, false);
        for before in self.predecessors(step) {
            let end = *self.ended.get(&before.name)?;
            has_failure |= matches!(end, StepEnd::Failed | StepEnd::Prevented);
            has_unexcused_failure |=
                end == StepEnd::Prevented || end == StepEnd::Failed && !before.may_fail;
            has_skip |= end == StepEnd::Skipped;
        }
        match step.when {
            When::Success | When::NoneFailed if has_unexcused_failure => {
                Some(EndKind::UpstreamFailed)
            }
            When::Success if has_skip => Some(EndKind::UpstreamSkipped),
            When::Failure if !has_failure => Some(EndKind::NothingFailed),
            When::Success | When::Failure | When::Always | When::NoneFailed => None,
        }
    }
}
