//! Orders the steps of a workflow, and derives their edges.

use std::collections::{BTreeMap, BTreeSet};

use super::{Links, Step, StepError, digest};

/// Sorts the steps topologically, or names a cycle.
pub(super) fn sorted(mut rest: Vec<Step>) -> Result<Vec<Step>, StepError> {
    let (mut steps, mut placed) = (Vec::with_capacity(rest.len()), BTreeSet::new());
    while !rest.is_empty() {
        let is_ready = |step: &Step| step.references().all(|(_, name)| placed.contains(name));
        let Some(next) = rest.iter().position(is_ready) else { return Err(cycle_in(&rest)) };
        let step = rest.remove(next);
        placed.insert(step.name.clone());
        steps.push(step);
    }
    Ok(steps)
}

/// Describes a cycle among steps of which each waits for another one.
fn cycle_in(steps: &[Step]) -> StepError {
    let find = |name: &str| steps.iter().find(|step| step.name == name);
    let mut path: Vec<(&Step, &str)> = Vec::new();
    let mut step = steps.first().expect("a cycle has steps");
    loop {
        let mut cycle = path.iter().skip_while(|(seen, _)| seen.name != step.name).peekable();
        if let Some((_, key)) = cycle.peek().copied() {
            let names: Vec<_> = cycle.map(|(step, _)| step.name.as_str()).collect();
            let (names, first) = (names.join(" -> "), &step.name);
            return step.error(key, format!("these steps wait for each other: {names} -> {first}"));
        }
        let next = step.references().find_map(|(key, name)| Some((key, find(name)?)));
        let (key, next) = next.expect("a step that cannot be placed waits for another such step");
        path.push((step, key));
        step = next;
    }
}

pub(super) fn links_of(steps: &[Step]) -> Vec<Links> {
    let indexes: BTreeMap<_, _> = steps.iter().map(|step| step.name.as_str()).zip(0..).collect();
    let mut links = vec![Links::default(); steps.len()];
    for (index, step) in steps.iter().enumerate() {
        let mut predecessors = BTreeSet::new();
        for (key, name) in step.references() {
            let source: usize = *indexes.get(name).expect("the references were checked");
            predecessors.insert(source);
            if let Some(source) = links.get_mut(source) {
                source.is_read |= key != "after";
                source.lists_items |= key == "for_each";
            }
        }
        if let Some(own) = links.get_mut(index) {
            own.predecessors = predecessors.into_iter().collect();
            let templates =
                step.parameters.iter().flat_map(|(name, it)| [name.as_str(), it.text()]);
            own.templates = digest(templates.chain(step.encodings.values().map(String::as_str)));
        }
    }
    links
}
