//! Warnings for workflows whose waits, branches or cleanups cannot work as they are meant to.

use stint_core::{Day, ScheduledTime, Span, Step, StepKind, Timestamp, WaitBy, When, Workflow};
use stint_schedule::Timeline;

use super::{File, Schedule};
use crate::limits::{WAIT_DAYS_CHECKED, WAIT_SCHEDULES_CHECKED_MAX};

impl File {
    pub(super) fn pipeline_warnings(&self) -> Vec<String> {
        let mut warnings = self.wait_warnings(&self.schedules);
        for (name, workflow) in self.workflows() {
            let skippable = skippable_steps(workflow);
            for step in workflow.steps() {
                let problem = unreadable_branch(workflow, &skippable, step)
                    .or_else(|| self.workspace_problem(workflow, step).map(str::to_owned));
                warnings
                    .extend(problem.map(|it| format!("action {name}: step {}: {it}", step.name)));
            }
        }
        warnings
    }

    /// Returns the actions that its steps wait for.
    pub fn awaited_actions(&self) -> impl Iterator<Item = &str> {
        let steps = self.workflows().flat_map(|(_, workflow)| workflow.steps());
        steps
            .filter(|step| step.only_waits())
            .filter_map(|step| Some(step.named_action()?.as_str()))
    }

    /// Warns of steps that time out before the last tick that they need from the schedules `awaited`, which are sorted.
    pub fn wait_warnings(&self, awaited: &[Schedule]) -> Vec<String> {
        let mut warnings = Vec::new();
        let mut budget = 0..WAIT_SCHEDULES_CHECKED_MAX;
        for (name, workflow) in self.workflows() {
            for step in workflow.steps() {
                let StepKind::Wait {
                    action,
                    days_before,
                    by: WaitBy::Date,
                    timeout: Some(timeout),
                } = &step.kind
                else {
                    continue;
                };
                let others = schedules_of(awaited, action);
                let pairs = schedules_of(&self.schedules, name)
                    .iter()
                    .flat_map(|own| others.iter().map(move |other| (own, other)));
                let waits = pairs.zip(&mut budget).filter_map(|((own, other), _)| {
                    let counts = !other.policy.everywhere
                        && (other.paused != Some(true) || others.len() == 1);
                    if counts { longest_wait(own, other, *days_before) } else { None }
                });
                let Some(wait) = waits.max().filter(|wait| wait >= timeout) else { continue };
                let unless =
                    if step.after.is_empty() { "" } else { " unless earlier steps take that long" };
                warnings.push(format!(
                    "action {name}: step {}: it needs all ticks of \"{action}\" on the date, and the last is up to \
                     {wait} after its run's, so it times out after {timeout}{unless}; add by = \"period\" or an \
                     `offset`, or raise `timeout`",
                    step.name
                ));
            }
        }
        warnings
    }

    fn workflows(&self) -> impl Iterator<Item = (&str, &Workflow)> {
        self.actions.iter().filter_map(|(name, it)| Some((name.as_str(), it.workflow.as_deref()?)))
    }

    fn workspace_problem(&self, workflow: &Workflow, step: &Step) -> Option<&'static str> {
        let action = self.actions.get(&step.action)?;
        let is_inside = action.dir_in_workspace().is_some();
        if !workflow.has_workspace() || step.when != When::Always {
            return None;
        }
        let command = action.command.elements().join(" ");
        let removes =
            command.split_whitespace().any(|word| matches!(word, "rm" | "/bin/rm" | "-delete"));
        (removes && (is_inside || command.contains("STINT_WORKSPACE"))).then_some(
            "it also removes files from the workspace after a failure, so a resume has to repeat the steps that wrote \
             them; use workspace = \"until_success\" instead",
        )
    }
}

fn schedules_of<'a>(sorted: &'a [Schedule], action: &str) -> &'a [Schedule] {
    let (_, rest) = sorted.split_at(sorted.partition_point(|it| it.action.as_str() < action));
    rest.split_at(rest.partition_point(|it| it.action == action)).0
}

/// Returns the longest time from a tick of `own` to the last tick of `other` on the awaited date, among some sample days.
fn longest_wait(own: &Schedule, other: &Schedule, days_before: u32) -> Option<Span> {
    let timeline = |it: &Schedule| {
        let schedule =
            stint_schedule::Schedule::parse(&it.schedule, it.time_zone.as_deref()).ok()?;
        Some(Timeline::new(schedule, Timestamp::ZERO, None))
    };
    let own = timeline(own)?;
    let other = timeline(other)?;
    let first_after = |day: Day| own.next_after(own.before(Day(day.0 + 1))?);
    let ticks = std::iter::successors(first_after(ScheduledTime::EXAMPLE.day), |tick| {
        first_after(own.day(*tick))
    });
    let waits = ticks.take(WAIT_DAYS_CHECKED).filter_map(|tick| {
        let end = other.before(Day(own.day(tick).0.saturating_sub_unsigned(days_before) + 1))?;
        other.latest(end).filter(|last| *last > tick).map(|last| last.since(tick))
    });
    waits.max()
}

/// Returns for each step whether it can be skipped although nothing has failed.
fn skippable_steps(workflow: &Workflow) -> Vec<bool> {
    let mut skippable = Vec::new();
    for (index, step) in workflow.steps().iter().enumerate() {
        let follows_skip =
            workflow.predecessors(index).iter().any(|at| skippable.get(*at) == Some(&true));
        let skips_itself = !step.skip_exit_codes.is_empty() && step.for_each.is_none();
        skippable.push(
            skips_itself
                || step.when == When::Failure
                || step.when == When::Success && follows_skip,
        );
    }
    skippable
}

fn unreadable_branch(workflow: &Workflow, skippable: &[bool], step: &Step) -> Option<String> {
    if step.when != When::NoneFailed {
        return None;
    }
    let name = step.templates().flat_map(|(_, it)| it.required_results()).find(|name| {
        let mut all = workflow.steps().iter().zip(skippable);
        all.any(|(source, is_skippable)| {
            *is_skippable && source.for_each.is_none() && source.name == *name
        })
    })?;
    Some(format!(
        "it fails if \"{name}\" is skipped and has no result; write {{result:{name}|default=VALUE}}"
    ))
}
