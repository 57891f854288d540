//! Warnings for declarations that are valid, but may not work as they are meant to. They need no cluster.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{Rule, RuleKey};

use super::File;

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
        self.crossed_limits().into_iter().chain(self.pipeline_warnings())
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
            !matches!(rule, Some(Rule::Pool(_, limit, None)) if limit.max_running.is_none())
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
