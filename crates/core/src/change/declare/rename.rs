//! Checks the renames of a declaration. `state/rename.rs` moves the records.

use std::collections::{BTreeMap, BTreeSet};

use crate::record::bounds::{at_most, truncated};
use crate::record::{
    ActionName, CronKey, Declare, Event, Events, OldRule, Refusal, RuleKey, SENDER_PREFIX, SetName,
    Step, StepKind, Subject, limits,
};
use crate::state::{NewNames, State};

/// Renames the actions, and then the schedules. A refusal leaves the state unusable, so a dry run comes first.
pub(super) fn apply(state: &mut State, events: &mut Events, new: &Declare) -> Result<(), Refusal> {
    if new.revision != state.revision {
        return Err(Refusal::DeclarationsChanged { revision: state.revision });
    }
    let mut names = NewNames::new();
    let mut schedules = Vec::new();
    for pair in new.renames() {
        match pair {
            (Subject::Action(from), Subject::Action(to)) => {
                add_action(state, &new.set, from, to, &mut names)?;
            }
            (Subject::Schedule(from), Subject::Schedule(to)) if from.action == to.action => {
                schedules.push((from, to));
            }
            (from, _) => {
                let problem = "only an action, or a schedule within its action, can be renamed";
                return Err(refusal(from.action().unwrap_or_default(), problem));
            }
        }
    }
    if !names.is_empty() {
        check_together(state, &names)?;
        state.rename_actions(events, &names)?;
        at_most("bytes of declared actions", state.declared.bytes(), limits::DECLARED_BYTES_MAX)?;
    }
    for &(from, to) in &schedules {
        check_schedule(state, &new.set, from, to)?;
        events.extend(state.rename_schedule(from, to).map(Event::CronChanged));
    }
    rename_storms(state, &names, &schedules.into_iter().collect());
    at_most(
        "number of renamed actions and schedules",
        state.identities.len(),
        limits::IDENTITIES_MAX,
    )?;
    at_most("bytes of all crons", state.crons.bytes(), limits::CRONS_BYTES_MAX)
}

/// Moves held-back notifications, so that a failure under the old name cannot follow a recovery under the new one.
fn rename_storms(state: &mut State, names: &NewNames, schedules: &BTreeMap<&CronKey, &CronKey>) {
    state.storms.rename(|subject| {
        if let Subject::Action(action) | Subject::Schedule(CronKey { action, .. }) = subject
            && let Some(name) = names.get(&*action)
        {
            action.clone_from(name);
        }
        if let Subject::Schedule(key) = subject
            && let Some(new) = schedules.get(&*key).map(|new| CronKey::clone(new))
        {
            *key = new;
        }
    });
}

/// Adds an action to `names`, with the actions that are named after its steps.
fn add_action(
    state: &State,
    set: &SetName,
    from: &ActionName,
    to: &ActionName,
    names: &mut NewNames,
) -> Result<(), Refusal> {
    let action = state.declared.get(from).ok_or_else(|| Refusal::NoSuchAction(truncated(from)))?;
    if from.starts_with(SENDER_PREFIX) || state.owner_of_step(from).is_some() {
        return Err(refusal(from, "a step or a notifier cannot be renamed"));
    }
    let steps = action.offer.workflow.iter().flat_map(|workflow| workflow.steps());
    let own = steps.filter(|step| {
        step.kind != StepKind::Action && step.action.as_str() == Step::own_action(from, &step.name)
    });
    let own = own.map(|step| (&step.action, Step::own_action(to, &step.name).into()));
    for (from, to) in std::iter::once((from, to.clone())).chain(own) {
        at_most("length of the action name", to.len(), limits::NAME_BYTES_MAX)?;
        if state.declared.get(from).is_some_and(|action| action.set != *set) {
            return Err(refusal(from, "only its own set can rename it; move it to this set first"));
        }
        if !is_free(state, &to, from) {
            return Err(refusal(
                &to,
                "a rename needs an unused name, but this one has an action, unfinished jobs, a schedule, rules or another owner",
            ));
        }
        if !state.level.replays(OldRule::RenamesOntoUnresolvedWork)
            && state.unresolved_counts().contains_key(&to)
        {
            return Err(refusal(
                &to,
                "a removed action of this name has unresolved work; dismiss it first",
            ));
        }
        if names.insert(from.clone(), to).is_some() {
            return Err(refusal(from, "it cannot get two new names"));
        }
    }
    Ok(())
}

/// Checks that `action` would take nothing from another action by getting `name`.
fn is_free(state: &State, name: &ActionName, action: &str) -> bool {
    let team = state
        .declared
        .get(action)
        .map_or_else(|| state.team_of_action(action), |it| state.team_of_set(&it.set));
    let rules = [RuleKey::Limits(name.clone()), RuleKey::Alerts(Subject::Action(name.clone()))];
    !state.is_name_in_use(name)
        && !name.is_empty()
        && !name.starts_with(SENDER_PREFIX)
        && !state.is_action_in_use(name)
        && state.crons.of_action(name).next().is_none()
        && rules.iter().all(|key| state.rule_in_force(key).is_none())
        && state.team_of_action(name).is_none_or(|owner| Some(owner) == team)
}

fn check_together(state: &State, names: &NewNames) -> Result<(), Refusal> {
    let mut taken = BTreeSet::new();
    if let Some(name) = names.values().find(|name| !taken.insert(*name)) {
        return Err(refusal(name, "two actions cannot get this name"));
    }
    let unfinished = |name: &ActionName| -> usize {
        state.count_by_status_of(name).map(|(_, count)| count).sum()
    };
    let total: usize = names.keys().map(unfinished).sum();
    if total > OldRule::RENAMED_JOBS_MAX
        && state.level.replays(OldRule::FewerRenamedJobs)
        && let Some(busiest) = names.keys().max_by_key(|name| unfinished(name))
    {
        let problem = format!(
            "one apply can rename {} unfinished jobs, but this one has {total}; rename fewer actions at once, \
             or declare the new name without renamed_from and keep the old action, without its schedules, \
             until its jobs have finished",
            OldRule::RENAMED_JOBS_MAX
        );
        return Err(refusal(busiest, &problem));
    }
    Ok(())
}

fn check_schedule(
    state: &State,
    set: &SetName,
    from: &CronKey,
    to: &CronKey,
) -> Result<(), Refusal> {
    let cron = state.crons.get(from).ok_or_else(|| Refusal::NoSuchCron(from.truncated()))?;
    if let Some(name) = to.name.as_ref().filter(|name| !CronKey::is_name(name)) {
        return Err(Refusal::BadCronName(truncated(name)));
    }
    if cron.set.as_ref().is_some_and(|own| own != set) {
        return Err(refusal(
            &from.action,
            &format!("only its own set can rename its {from}; move it to this set first"),
        ));
    }
    if state.crons.get(to).is_some() || state.alerts(&Subject::Schedule(to.clone())).is_some() {
        return Err(refusal(
            &to.action,
            &format!("a rename needs an unused name, but its {to} exists or has alerts"),
        ));
    }
    Ok(())
}

/// Records the name in a new `renamed_from` that had nothing to rename, as in a new cluster or after a prune. A token
/// for the action would gain the history of that name, so such an action adopts none.
pub(super) fn adopt_former_name(state: &mut State, key: &RuleKey) {
    let Some((from, to)) = state.rule(key).and_then(|it| it.rule.rename()) else { return };
    let may_adopt = match (&from, to) {
        (Subject::Action(from), Subject::Action(to)) => {
            state.declared.get(to).is_some()
                && is_free(state, from, to)
                && state.action_config(from).is_none()
                && !state.tokens().any(|token| token.grants.actions.contains(to))
        }
        (Subject::Schedule(from), Subject::Schedule(to)) => {
            state.crons.get(from).is_none() && state.crons.get(to).is_some()
        }
        _ => false,
    };
    if may_adopt && state.renamed_to(&from).is_none() {
        let to = to.clone();
        if !state.level.replays(OldRule::NoIdentities)
            && state.identities.len() + 2 <= limits::IDENTITIES_MAX
        {
            state.identities.adopt(&from, &to);
        }
        state.former_names.add(from, to);
    }
}

fn refusal(action: &str, problem: &str) -> Refusal {
    Refusal::BadRun { action: truncated(action), problem: problem.to_owned() }
}
