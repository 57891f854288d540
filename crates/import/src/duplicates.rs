//! Detects jobs that a cluster already runs under another name.
//!
//! Earlier releases did not prefix names with the host: they imported a job as plain `backup`, in the set
//! `default`. Applying a new import alongside that one would run the job twice.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::Parameters;
use stint_declare::File;

use crate::{names, shell};

/// The parts of a scheduled action that two imports of one job have in common.
struct Job<'a> {
    /// The program and its first arguments, without wrappers such as `cd` and `flock`.
    command: Vec<String>,
    schedules: BTreeSet<&'a str>,
    selector: Option<&'a str>,
    user: Option<&'a str>,
}

/// Returns pairs of actions, one from `new` and one from `existing`, that look like the same job. A pair
/// shares at least two of: the name without its prefix, the command, and a schedule.
pub fn duplicates<'a>(new: &'a File, existing: &'a File) -> Vec<(&'a str, &'a str)> {
    let mut old = jobs(existing);
    old.retain(|name, _| !new.actions.contains_key(*name));
    let mut index = BTreeMap::new();
    for (name, job) in old.iter().filter(|(_, job)| !job.command.is_empty()) {
        for schedule in &job.schedules {
            index.insert((job.command.as_slice(), *schedule, job.selector, job.user), *name);
        }
    }
    let mut found = Vec::new();
    for (name, job) in jobs(new) {
        let is_same = |other: &Job<'_>| {
            other.selector.is_none_or(|_| other.selector == job.selector)
                && other.user.is_none_or(|_| other.user == job.user)
                && (other.command == job.command || !other.schedules.is_disjoint(&job.schedules))
        };
        let suffixes = name.match_indices('-').filter_map(|(at, _)| name.get(at + 1..));
        let mut by_name = suffixes.filter(|suffix| old.get(suffix).is_some_and(is_same));
        let places =
            [(None, None), (None, job.user), (job.selector, None), (job.selector, job.user)];
        let keys = job.schedules.iter().flat_map(|schedule| {
            places.map(|(selector, user)| (job.command.as_slice(), *schedule, selector, user))
        });
        let mut by_command = keys.filter_map(|key| index.get(&key).copied());
        found.extend(by_command.next().or_else(|| by_name.next()).map(|other| (name, other)));
    }
    found
}

fn jobs(file: &File) -> BTreeMap<&str, Job<'_>> {
    let mut jobs = BTreeMap::new();
    for schedule in &file.schedules {
        let Some(action) = file.actions.get(&schedule.action).filter(|it| it.workflow.is_none())
        else {
            continue;
        };
        let job = jobs.entry(schedule.action.as_str()).or_insert_with(|| {
            let arguments = action.command.arguments(&Parameters::new(), &|name| Ok(name.into()));
            let mut words = arguments.unwrap_or_default();
            words.insert(0, action.command.program().to_owned());
            let selector = action.placement.as_ref().and_then(|place| place.selector.as_ref());
            Job {
                command: match words.as_slice() {
                    [_, flag, script] if flag == "-c" => names::command_words(script),
                    _ => names::command_words(&shell::joined(&words)),
                },
                schedules: BTreeSet::new(),
                selector: selector.map(stint_core::Selector::text),
                user: action.confinement.user.as_deref(),
            }
        });
        job.schedules.insert(schedule.schedule.as_str());
    }
    jobs
}
