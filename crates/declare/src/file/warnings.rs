//! Warnings for declarations that are valid, but cannot work as they are meant to. They need no cluster.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{Rule, RuleKey, ScheduledTime, Step, StepKind};

use super::File;
use crate::Action;

/// The most limits that the warning about a deadlock names.
const LIMITS_NAMED_MAX: usize = 8;

/// Something that a run can wait for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Awaited<'a> {
    Limit(&'a str),
    Workflow(&'a str),
}

impl File {
    /// Returns the warnings about its actions and steps.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let of_actions = self.actions.iter().flat_map(move |(name, action)| {
            let of_steps = action.steps().iter().filter_map(move |step| {
                Some(format!("step {}: {}", step.name, self.step_problem(action, step)?))
            });
            let all = [in_script, ignored_shebang, in_environment, unexpanded_variable]
                .map(|find| find(action))
                .into_iter()
                .flatten()
                .chain(of_steps);
            all.map(move |problem| format!("action {name}: {problem}"))
        });
        self.crossed_limits().into_iter().chain(of_actions).chain(self.pipeline_warnings())
    }

    fn step_problem(&self, workflow: &Action, step: &Step) -> Option<String> {
        if let Some(problem) = step.for_each.as_ref().and_then(|it| it.items.list_problem()) {
            return Some(format!("`for_each` {problem}; write a list like '[\"a\", \"b\"]'"));
        }
        let is_workflow =
            |step: &&Step| self.actions.get(&step.action).is_some_and(|it| it.workflow.is_some());
        let read: BTreeSet<_> =
            step.templates().flat_map(|(_, template)| template.results()).collect();
        let mut sources = workflow.steps().iter().filter(|it| read.contains(it.name.as_str()));
        if let Some(Step { name, .. }) = sources.find(is_workflow) {
            return Some(format!(
                "\"{name}\" is a nested workflow, which has no result; pass the value in a file"
            ));
        }
        let unescaped = step.templates().filter(|(_, it)| !it.text().contains("{{scheduled:"));
        if unescaped
            .flat_map(|(_, it)| it.literals())
            .any(|text| text.contains(ScheduledTime::PLACEHOLDER_PREFIX))
        {
            return Some("an invalid offset or format stays literal text; write it like {scheduled:date-1d|%Y/%m/%d}".to_owned());
        }
        let command = self.actions.get(&step.action).filter(|_| step.kind == StepKind::Command);
        if command
            .and_then(|own| own.command.as_script())
            .is_some_and(|(_, it)| it.contains("STINT_WORKSPACE"))
            && workflow.workflow.as_ref().is_some_and(|it| !it.has_workspace())
        {
            return Some(
                "STINT_WORKSPACE is not set; add `workspace = true` to the workflow".to_owned(),
            );
        }
        let own = command.filter(|_| step.for_each.is_some())?;
        let elements = own.command.elements();
        let mut texts = elements.iter().chain(own.environment.values());
        texts.any(|text| has_placeholder(text, "{item}") || has_placeholder(text, "{item.")).then(|| {
            "{item} stays literal text outside `parameters`; add parameters = { item = \"{item}\" } and write \
             \"$STINT_PARAM_ITEM\""
                .to_owned()
        })
    }

    /// Warns if workflows hold limits that each other's steps need.
    fn crossed_limits(&self) -> Option<String> {
        let mut edges = BTreeSet::new();
        for (name, action) in self.actions.iter().filter(|(_, action)| action.workflow.is_some()) {
            let run = Awaited::Workflow(name);
            edges.extend(self.slots_used_by(name).map(|limit| (run, limit)));
            for step in action.steps() {
                let needed =
                    self.slots_used_by(&step.action).chain([Awaited::Workflow(&step.action)]);
                edges.extend(needed.map(|awaited| (awaited, run)));
            }
        }
        let limits = waiting_for_a_cycle(&edges).filter_map(|it| match it {
            Awaited::Limit(name) => Some(name),
            Awaited::Workflow(_) => None,
        });
        let limits = limits.take(LIMITS_NAMED_MAX).collect::<Vec<_>>().join(", ");
        (!limits.is_empty()).then(|| {
            format!(
                "limits {limits}: runs can deadlock, because workflows hold these limits while their steps wait \
                 for them; move `uses` from the workflows to their steps"
            )
        })
    }

    /// Returns the shared limits of an action, except for those that are known to limit only a rate.
    fn slots_used_by<'a>(&'a self, action: &str) -> impl Iterator<Item = Awaited<'a>> + use<'a> {
        let rule = self.rules.get(&RuleKey::Limits(action.into()));
        let uses = if let Some(Rule::Limits(_, limits)) = rule { Some(&limits.uses) } else { None };
        let has_slots = |name: &&String| {
            let rule = self.rules.get(&RuleKey::Pool((*name).clone()));
            !matches!(rule, Some(Rule::Pool(_, limit)) if limit.max_running.is_none())
        };
        uses.into_iter().flatten().filter(has_slots).map(|name| Awaited::Limit(name))
    }
}

/// Returns the nodes that are in a cycle or wait for one. In each edge, the second node waits for the first.
fn waiting_for_a_cycle<'a>(
    edges: &BTreeSet<(Awaited<'a>, Awaited<'a>)>,
) -> impl Iterator<Item = Awaited<'a>> {
    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    for (_, waiter) in edges {
        *counts.entry(*waiter).or_default() += 1;
    }
    let mut free: BTreeSet<_> =
        edges.iter().map(|(it, _)| *it).filter(|it| !counts.contains_key(it)).collect();
    while let Some(node) = free.pop_first() {
        for (_, waiter) in
            edges.range((node, Awaited::Limit(""))..).take_while(|(it, _)| *it == node)
        {
            let count = counts.entry(*waiter).or_default();
            *count -= 1;
            free.extend((*count == 0).then_some(*waiter));
        }
    }
    counts.into_iter().filter(|(_, count)| *count > 0).map(|(node, _)| node)
}

/// Warns of a placeholder in `shell`. A worker leaves it as it is, so that no value becomes shell code.
fn in_script(action: &Action) -> Option<String> {
    let placeholder = action.command.unfilled_placeholder()?;
    let fix = if placeholder.starts_with("{secret:") {
        format!("set environment = {{ NAME = \"{placeholder}\" }} and write \"$NAME\"")
    } else if placeholder.starts_with("{scheduled:") {
        "write \"$STINT_SCHEDULED_DATE\" or \"$STINT_SCHEDULED_AT\"".to_owned()
    } else {
        "write \"$STINT_PARAM_NAME\", with the parameter's name in capitals".to_owned()
    };
    Some(format!("{placeholder} stays literal text in `shell`; {fix}"))
}

/// Warns of a `#!` line that names another program than the one that reads the script, or that has options.
fn ignored_shebang(action: &Action) -> Option<String> {
    let (interpreter, script) = action.command.as_script()?;
    let line = script.trim_start().lines().next()?.trim_end();
    let words = line.strip_prefix("#!")?.split_whitespace();
    let mut words = words.skip_while(|word| word.ends_with("/env") || *word == "-S");
    let program = words.next()?;
    let fix = if program.rsplit('/').next() == interpreter.rsplit('/').next() {
        format!("set the option {} in the script instead", words.next()?)
    } else {
        format!("add interpreter = {program:?}")
    };
    Some(format!("the line {line:?} is ignored, and {interpreter} runs the script; {fix}"))
}

/// Warns of a value that refers to a variable of the table or to a well-known one. Any other `$` may be meant literally.
fn unexpanded_variable(action: &Action) -> Option<String> {
    action.environment.iter().find_map(|(name, value)| {
        let mut used = value.split('$').skip(1).filter_map(|rest| {
            rest.trim_start_matches('{').split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next()
        });
        let used = used.find(|it| action.environment.contains_key(*it) || ["PATH", "HOME", "USER", "PWD"].contains(it))?;
        Some(format!(
            "${used} stays literal text in environment.{name}; write the whole value, or export {name} in `shell`"
        ))
    })
}

fn in_environment(action: &Action) -> Option<String> {
    let is_unfilled =
        |text: &str| has_placeholder(text, "{scheduled:") || has_placeholder(text, "{param:");
    let (name, _) = action.environment.iter().find(|(_, value)| is_unfilled(value))?;
    Some(format!(
        "the placeholder in environment.{name} stays literal text; pass the value as a parameter, and read \
         $STINT_PARAM_NAME with the parameter's name in capitals"
    ))
}

/// Checks whether a text has a placeholder with this start. `${...}` is shell syntax.
fn has_placeholder(text: &str, start: &str) -> bool {
    text.match_indices(start)
        .any(|(at, _)| !text.split_at(at).0.trim_end_matches('{').ends_with('$'))
}
