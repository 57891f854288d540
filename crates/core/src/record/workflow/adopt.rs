//! Selects the work that a resumed run takes over from a finished one.
//!
//! Finished jobs are not in the state, so the proposer reads them from history and puts its selection into the
//! submission. The state machine checks it again against the graph that the new run gets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{
    Conclusion, EndKind, Item, Job, JobId, JobResult, Status, Step, StepError, StepKind,
    StepRecord, StepState, Template, Workflow, WorkflowRun, Workspace,
};

/// The work that a resumed run takes over.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Resume {
    pub steps: Vec<Adopted>,
    /// The [`Job::first_run`] of the earlier run.
    pub first: Option<JobId>,
    /// Whether to refuse the run if another has continued the earlier one, or has covered its period.
    pub is_exclusive: bool,
    /// The workspace of the earlier run.
    pub workspace: Option<Workspace>,
}

/// The operator's changes to a run that is resumed. A step is named by its path, such as `load` or `inner/load`.
#[derive(Debug, Clone, Default)]
pub struct Repairs<'a> {
    /// A step to repeat in any case.
    pub from: Option<&'a str>,
    /// The steps that count as succeeded.
    pub done: BTreeSet<&'a str>,
    /// The parameters to add or replace.
    pub parameters: BTreeMap<&'a str, &'a str>,
}

/// The part of one step that a resumed run does not repeat.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Adopted {
    /// The name of the step.
    pub step: String,
    /// The earlier outcome, if the whole step is adopted.
    pub record: Option<StepRecord>,
    /// For a fan-out that is repeated, all its items. Those without a conclusion run again.
    pub items: Vec<Item>,
    /// The [`crate::FanOut::list`] of those items.
    pub list: Option<u64>,
    /// For a nested run that is repeated, its adopted steps.
    pub steps: Vec<Adopted>,
    /// The workspace of that run.
    pub workspace: Option<Workspace>,
}

/// The inputs for selecting from one run, or from one of its nested runs.
pub(crate) struct Selection<'a> {
    /// The jobs of all steps, including those of nested runs.
    pub(crate) jobs: &'a BTreeMap<JobId, Arc<Job>>,
    /// Returns the current graph of an action.
    pub(crate) graph_of: &'a dyn Fn(&str) -> Option<Arc<Workflow>>,
    pub(crate) from: Option<&'a str>,
    pub(crate) done: BTreeSet<&'a str>,
    /// The parameters of the run that have another value now.
    pub(crate) changed: BTreeSet<&'a str>,
    /// The value for [`Workspace::checks_files`].
    pub(crate) checks_files: bool,
}

impl Selection<'_> {
    pub(crate) fn workspace_of(&self, earlier: &WorkflowRun) -> Option<Workspace> {
        Some(Workspace { checks_files: self.checks_files, ..earlier.workspace? })
    }

    /// Checks whether a template has the same value as its earlier form, if the results that it reads are the same.
    fn is_unchanged(&self, old: Option<&Template>, new: Option<&Template>) -> bool {
        old == new && !new.is_some_and(|it| it.parameters().any(|name| self.changed.contains(name)))
    }

    /// Returns the selection for the nested run of a step.
    fn below<'a>(&'a self, old: &'a Step, step: &'a Step) -> Selection<'a> {
        let inner = |path: &'a str| path.strip_prefix(step.name.as_str())?.strip_prefix('/');
        let names = old.parameters.keys().chain(step.parameters.keys()).map(String::as_str);
        let is_changed =
            |name: &&str| !self.is_unchanged(old.parameters.get(*name), step.parameters.get(*name));
        Selection {
            jobs: self.jobs,
            checks_files: self.checks_files,
            graph_of: self.graph_of,
            from: self.from.and_then(inner),
            done: self.done.iter().copied().filter_map(inner).collect(),
            changed: names.filter(is_changed).collect(),
        }
    }
}

impl Workflow {
    /// Returns what a new run of this workflow adopts from a finished one.
    ///
    /// A step is adopted if it succeeded or was not needed, and all its predecessors are adopted. But a step whose
    /// result has failed another step, and would do so again, is repeated.
    pub(crate) fn adopt(
        &self,
        earlier: &WorkflowRun,
        with: &Selection<'_>,
    ) -> Result<Vec<Adopted>, StepError> {
        let mut given = with.from.iter().chain(&with.done).map(|path| first_name(path));
        if let Some(name) = given.find(|name| self.position(name).is_none()) {
            return Err(self.no_such_step(name));
        }
        // The steps that ran before the workflow had a workspace have left no files in it.
        let has_same_files = earlier.workflow.has_workspace || !self.has_workspace;
        let (mut adopted, mut is_whole) = (Vec::new(), Vec::new());
        for (index, step) in self.steps.iter().enumerate() {
            let has_same_input =
                self.predecessors(index).iter().all(|before| is_whole.get(*before) == Some(&true));
            let is_start = with.from.is_some_and(|path| path.trim_end_matches('/') == step.name);
            let one = if has_same_input && has_same_files && !is_start {
                self.adopt_step(index, earlier, with)?
            } else {
                None
            };
            if one.is_none() && with.done.iter().any(|path| first_name(path) == step.name) {
                let problem = "it cannot be marked as done, because it is new or has changed, or a step before it runs again";
                return Err(step.error("steps", problem));
            }
            is_whole.push(one.as_ref().is_some_and(|one| one.record.is_some()));
            adopted.extend(one);
        }
        Ok(adopted)
    }

    /// Returns the adopted part of a step whose predecessors are adopted.
    fn adopt_step(
        &self,
        index: usize,
        earlier: &WorkflowRun,
        with: &Selection<'_>,
    ) -> Result<Option<Adopted>, StepError> {
        let step = self.steps.get(index).expect("the caller iterates over the steps");
        let is_same = |(old, _): &(&Step, _)| {
            let has_same_wait = old.named_action() == step.named_action()
                || !matches!(step.kind, StepKind::Wait { .. });
            old.name == step.name && has_same_wait && with.is_unchanged(list_of(old), list_of(step))
        };
        let Some((old, record)) = earlier.records().find(is_same) else { return Ok(None) };
        let job = with.jobs.get(&record.job).filter(|job| job.status != Status::Deleted);
        let mut adopted = Adopted { step: step.name.clone(), ..Adopted::default() };
        let (is_read, below) = (self.is_result_read(index), with.below(old, step));
        if with.done.contains(step.name.as_str()) && record.state != StepState::Succeeded {
            if is_read && (step.for_each.is_none() || job.is_none()) {
                return Err(step.error(
                    "steps",
                    "it cannot be marked as done, because a later step reads its result",
                ));
            }
            let (state, reason) = (StepState::Succeeded, Some(EndKind::MarkedDone));
            let record = Some(StepRecord { state, reason, is_adopted: true, ..record.clone() });
            return Ok(Some(Adopted { record, ..adopted }));
        }
        let names_inner = below.from.is_some() || !below.done.is_empty();
        if !names_inner && is_kept(step, record, earlier) && (job.is_some() || !is_read) {
            let mut record = StepRecord { is_adopted: true, ..record.clone() };
            let result = job.filter(|_| is_read).and_then(|job| job.extra().result.as_deref());
            record.set_result(result.map(JobResult::for_steps).as_ref());
            record.result_encoding =
                job.filter(|_| is_read).and_then(|it| it.extra().result_encoding.clone());
            let is_usable = step.for_each.is_some() || self.can_read(step, &record, earlier);
            return Ok(is_usable.then_some(Adopted { record: Some(record), ..adopted }));
        }
        let Some(job) = job else { return Ok(None) };
        if let Some(nested) = job.workflow_run() {
            // Steps of the same name in another workflow do other work.
            let Some(graph) = (with.graph_of)(&step.action).filter(|_| old.action == step.action)
            else {
                return Ok(None);
            };
            adopted.steps = graph.adopt(nested, &below)?;
            adopted.workspace = with.workspace_of(nested);
        } else if names_inner {
            return Err(step.error("steps", "it is not a nested workflow, so it has no steps"));
        } else if let Some(fan_out) = job.fan_out() {
            adopted.items = fan_out.items.iter().map(Item::if_adoptable).collect();
            adopted.list = fan_out.list;
        }
        Ok(Some(adopted).filter(|it| !it.steps.is_empty() || !it.items.is_empty()))
    }

    /// Checks that the steps that had bad input in the earlier run can read the result of `source` now.
    fn can_read(&self, source: &Step, record: &StepRecord, earlier: &WorkflowRun) -> bool {
        let failed = earlier.records().filter(|(_, it)| it.reason == Some(EndKind::BadInput));
        let readers = failed.filter_map(|(step, _)| self.steps.get(self.position(&step.name)?));
        readers.flat_map(Step::templates).all(|(key, template)| {
            template.can_read(&source.name, record.result.as_deref(), key == "for_each")
        })
    }
}

fn first_name(path: &str) -> &str {
    path.split_once('/').map_or(path, |(name, _)| name)
}

fn list_of(step: &Step) -> Option<&Template> {
    step.for_each.as_ref().map(|for_each| &for_each.items)
}

/// Checks whether a step's outcome stands. A tolerated failure does if a later step has built on it, because
/// repeating it would repeat that step too.
fn is_kept(step: &Step, record: &StepRecord, earlier: &WorkflowRun) -> bool {
    let has_successful_dependant = || {
        let Some(own) = earlier.workflow.position(&step.name) else { return false };
        earlier.steps.iter().enumerate().any(|(index, other)| {
            other.state == StepState::Succeeded
                && earlier.workflow.predecessors(index).contains(&own)
        })
    };
    match record.conclusion() {
        Some(Conclusion::Succeeded | Conclusion::Skipped) => true,
        Some(Conclusion::Failed) => {
            step.may_fail && record.state == StepState::Failed && has_successful_dependant()
        }
        None => false,
    }
}
