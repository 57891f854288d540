//! Generates workflows, and the commands that resume runs and decide approvals.

use std::num::NonZeroU32;
use std::sync::Arc;

use stint_core::{
    ActionOffer, Command, Decision, DeclaredChange, ForEach, Job, JobSpec, NewJob, Repairs, Start,
    Step, StepKind, Template, WaitBy, When, Workflow, limits,
};

use super::Generator;
use super::actions::PROCESSES;
use super::values::padded;
use crate::plan::Feature;

/// Returns the name of a workflow. Each may include the one with the next number.
pub(super) fn workflow_name(number: usize) -> String {
    format!("flow{number}")
}

fn template(text: &str) -> Template {
    Template::parse(text).expect("a valid template")
}

impl Generator<'_> {
    /// Returns `None` if the workflow exceeds a limit, for which `stint apply` rejects it.
    fn put_workflow(&self, number: usize, steps: Vec<Step>) -> Option<DeclaredChange> {
        let has_workspace = self.uses(Feature::Repairs, 2);
        let workflow = Workflow::new(steps).ok()?.with_workspace(has_workspace);
        let workflow = Some(Arc::new(
            workflow.freeing_workspace(has_workspace && self.uses(Feature::Holes, 2)),
        ));
        let offer = Box::new(ActionOffer { workflow, ..ActionOffer::default() });
        let (name, definition) = (workflow_name(number).into(), String::new());
        Some(DeclaredChange::PutAction { name, definition, offer })
    }

    /// Declares workflows together with the actions of their steps, or prunes them.
    pub(super) fn declare_workflows(&mut self) {
        if self.state().workflow(&workflow_name(0)).is_some() && self.one_in(8) {
            let names = self.state().declared_actions().map(|action| action.name.clone());
            let names = names.filter(|name| !name.starts_with(stint_core::SENDER_PREFIX));
            return self.declare(names.map(|name| DeclaredChange::RemoveAction { name }).collect());
        }
        let names = PROCESSES.iter().filter(|name| **name != "sleep").map(|name| self.named(name));
        let names = names.filter(|name| !self.state().offers(name) || self.one_in(4));
        let mut changes: Vec<_> = names.map(|name| self.put_action(name.into())).collect();
        let depth = self.count(2..=3, limits::GENERATIONS_MAX).max(2);
        for number in 0..depth {
            let steps = self.graph(number, number + 1 < depth);
            let own = steps.iter().filter(|step| step.kind == StepKind::Command);
            changes.extend(own.map(|step| self.put_action(step.action.clone())));
            let Some(change) = self.put_workflow(number, steps) else {
                return;
            };
            changes.push(change);
        }
        self.declare(changes);
    }

    /// Declares a workflow of a few large steps, and runs it with large results. Separate moves rarely get that far,
    /// because one of many stretched values is usually refused.
    pub(super) fn run_new_workflow(&mut self) {
        let mut steps = Vec::new();
        self.stretch = 7;
        // These kinds read the first step's result.
        let second =
            if self.has(Feature::NestedInputs) { self.one_of(&[1, 4, 4]) } else { self.below(7) };
        for kind in [9, second, self.below(7)] {
            steps.push(self.workflow_step(0, &steps, kind, None, limits::WORKFLOW_BYTES_MAX / 2));
        }
        self.stretch = 0;
        let own = steps.iter().filter(|step| step.kind == StepKind::Command);
        let mut changes: Vec<_> = own.map(|step| self.put_action(step.action.clone())).collect();
        let Some(change) = self.put_workflow(0, steps) else { return };
        changes.push(change);
        self.declare(changes);
        self.start_some_worker();
        let spec = JobSpec::of(workflow_name(0));
        self.propose(Command::Submit(NewJob::new(self.job_id(), self.id_sequence(), spec)));
        for _ in 0..4 {
            self.propose(Command::Tick);
            let (worker, epoch) = self.caller();
            self.propose(Command::claim(worker, epoch, 10));
            self.stretch = 7;
            self.finish_all(worker);
        }
    }

    fn graph(&self, number: usize, may_nest: bool) -> Vec<Step> {
        let count = self.count(1..=6, limits::STEPS_MAX).min(limits::STEPS_MAX);
        let bytes_max = limits::WORKFLOW_BYTES_MAX / 2 / count;
        // Equal steps multiply whatever one of them costs.
        let (kind, is_uniform) = (self.below(10), self.is_stretched());
        let edges = self.one_of(&[0, 1, 3, 3, bytes_max / 16]);
        let mut steps: Vec<Step> = Vec::new();
        for index in 0..count {
            let kind = if is_uniform { kind } else { self.below(10) };
            let nested =
                (may_nest && (index < 16 || number > 0)).then(|| workflow_name(number + 1));
            let mut step = self.workflow_step(number, &steps, kind, nested, bytes_max);
            let earlier = steps.iter().rev().filter(|_| edges != 3 || self.one_in(2)).take(edges);
            step.after = earlier.map(|step| step.name.clone()).collect();
            step.may_fail = self.one_in(6);
            if !step.after.is_empty() && self.one_in(2) {
                step.when = self.condition();
            }
            steps.push(step);
        }
        steps
    }

    pub(super) fn condition(&self) -> When {
        self.one_of(&When::ALL[..if self.has(Feature::Repairs) { 4 } else { 3 }])
    }

    fn workflow_step(
        &self,
        workflow: usize,
        earlier: &[Step],
        kind: u64,
        nested: Option<String>,
        bytes_max: usize,
    ) -> Step {
        let name = format!("s{}", earlier.len());
        let own_action = Step::own_action(&workflow_name(workflow), &name).into();
        let mut step = Step::new(&name, StepKind::Action, &self.process_action());
        let reads_approvals = self.state().level().supports(stint_core::Feature::OutsideEvents);
        let sources = earlier.iter().filter(|step| {
            !step.only_waits() || reads_approvals && matches!(step.kind, StepKind::Approval { .. })
        });
        let source = self.pick(sources).filter(|_| !self.one_in(3));
        let result = |step: &Step| format!("{{result:{}}}", step.name);
        if let (1..5, Some(nested)) = (kind, &nested)
            && self.uses(Feature::NestedInputs, 2)
        {
            step.action = nested.as_str().into();
        }
        match (kind, nested) {
            (0, _) => {
                let message = self.text(bytes_max.min(limits::APPROVAL_TEXT_BYTES_MAX));
                step.kind = StepKind::Approval { timeout: self.maybe(2, || self.span()), message };
                step.action = own_action;
            }
            (1..4, _) => {
                let list = source.filter(|step| step.for_each.is_none()).map(result);
                let items = template(&list.unwrap_or_else(|| self.item_list(bytes_max)));
                let max_running = self.maybe(2, || self.positive(3, limits::ITEMS_AT_ONCE_MAX));
                let max_running = max_running.or(NonZeroU32::new(self.one_of(&[0, 2])));
                let max_failures = self.uses(Feature::Holes, 2).then(|| self.one_of(&[0, 0, 1]));
                step.for_each = Some(ForEach { items, max_running, max_failures });
                let value =
                    self.repeated(self.one_of(&["{item}", "{item}", "{item.0}"]), bytes_max / 2);
                step.parameters.insert(self.one_of(&["a", "x"]).to_owned(), template(&value));
            }
            (4, _) if step.action != "sleep" => {
                let date =
                    if self.has(Feature::Repairs) { "{scheduled:date-1mo|%Y%m}" } else { "b" };
                let other = || self.one_of(&["{scheduled:time}", date, "b", "{a}"]).to_owned();
                let read = |step: &Step| match step.for_each {
                    None if self.uses(Feature::Holes, 2) => {
                        format!("{{result:{}|default=1}}", step.name)
                    }
                    None if self.one_in(2) => {
                        self.repeated(&format!("{{result:{}.0}}", step.name), bytes_max)
                    }
                    _ => result(step),
                };
                step.parameters.insert("x".to_owned(), template(&source.map_or_else(other, read)));
            }
            (5, Some(nested)) => step.action = nested.into(),
            (6, _) if earlier.len() < 8 => {
                (step.kind, step.action) = (StepKind::Command, own_action);
            }
            (7, _) if self.has(Feature::Repairs) => {
                let action = std::mem::replace(&mut step.action, own_action);
                let (days_before, timeout) = (self.one_of(&[0, 1, u32::MAX]), Some(self.span()));
                let is_by_period = days_before == 0 && self.uses(Feature::Holes, 2);
                let by = if is_by_period { WaitBy::Period } else { WaitBy::Date };
                step.kind = StepKind::Wait { action, days_before, by, timeout };
            }
            _ => step.skip_exit_codes = [9].into(),
        }
        if step.parameters.contains_key("x") && self.is_at(stint_core::Level::new(10)) {
            step.encodings.extend(self.encoding().map(|text| ("x".to_owned(), text.to_owned())));
        }
        step
    }

    /// Repeats a placeholder.
    fn repeated(&self, placeholder: &str, bytes_max: usize) -> String {
        let most = bytes_max / placeholder.len();
        placeholder.repeat(self.count(1..=1, most))
    }

    /// Returns a JSON array for a `for_each`.
    pub(super) fn item_list(&self, bytes_max: usize) -> String {
        let is_long = self.is_stretched() || self.uses(Feature::Crowds, 4);
        let count = if is_long { self.around(limits::ITEMS_MAX) } else { self.index(4) };
        let count = count.min(bytes_max / 2 - 1);
        let bytes = if self.is_stretched() { (bytes_max - 2) / count.max(1) - 1 } else { 0 };
        let item =
            if bytes > 2 { format!("\"{}\"", padded("", bytes - 2)) } else { "1".to_owned() };
        format!("[{}]", vec![item; count].join(","))
    }

    /// Resumes a finished run, as the gateway does.
    pub(super) fn resume_run(&mut self) {
        let is_run = |job: &&Arc<Job>| job.workflow_run().is_some() && job.step().is_none();
        let Some(run) = self.pick(self.cluster.ended.iter().filter(is_run)) else { return };
        let Some(workflow) = self.state().workflow(&run.spec.action) else { return };
        let from = self.one_of(&[None, None, None, Some("s1"), Some("s0/s1")]);
        let mut repairs = Repairs { from, ..Repairs::default() };
        if self.uses(Feature::Repairs, 3) {
            let start = Some(Box::new(Start::Only(self.one_of(&["s0", "s1", "s2"]).to_owned())));
            let new = NewJob::new(self.job_id(), self.id_sequence(), run.spec.clone());
            self.propose(Command::Submit(NewJob { start, ..new }));
            return;
        }
        if self.has(Feature::Repairs) {
            repairs.done.extend(self.maybe(2, || workflow.steps()[0].name.as_str()));
            repairs.parameters.extend(self.maybe(3, || ("a", "[1]")));
        }
        let Ok((spec, resume)) = self.state().resumption(run, &self.cluster.history, &repairs)
        else {
            return;
        };
        let start = Some(Box::new(Start::Resume(resume)));
        self.propose(Command::Submit(NewJob { spec, start, ..self.retry_of(run) }));
    }

    /// Ends the steps that wait for one day, as the leader does.
    pub(super) fn end_waits(&mut self) {
        if let Some((_, steps)) = self.state().next_awaited_day(None) {
            self.propose(Command::EndWaits([steps, self.some_jobs(1)].concat()));
        }
    }

    pub(super) fn decide(&mut self) {
        self.end_waits();
        let is_new = self.state().level().supports(stint_core::Feature::OutsideEvents);
        let may_be_early = is_new && self.one_in(3);
        let open = self
            .state()
            .jobs()
            .filter(|job| job.awaits_approval() || may_be_early && job.is_undecided());
        let waiting = self.pick(open);
        let job = waiting.map_or_else(|| self.some_jobs(1)[0], |job| job.id);
        let comment = self.text(limits::APPROVAL_TEXT_BYTES_MAX);
        let result = (is_new && self.one_in(2)).then(|| self.text(limits::RESULT_BYTES_MAX));
        let decision = Decision { is_approved: !self.one_in(3), by: self.user(), comment, result };
        self.propose(Command::Decide { job, decision: Box::new(decision) });
    }
}
