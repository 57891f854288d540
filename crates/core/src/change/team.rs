//! Keeps the declarations of teams apart, and records which team owns each action.
//!
//! The gateway decides who may apply a set. This module checks what the set refers to, whoever applies it, so that
//! moving an action to another team cannot leave the previous team with a way to run it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::record::bounds::{at_most, truncated};
use crate::record::{
    ActionName, CronPolicy, DeclaredAction, Feature, GRANTS_MAX, Grants, OldRule, Refusal, Rule,
    RuleKey, Step, StepKind, Subject, TEAMS_MAX, TeamAccount, TeamId, TeamName, limits,
};
use crate::state::State;

/// The most action names that teams own: all declared actions, and as many removed ones.
const OWNED_NAMES_MAX: usize = 2 * limits::DECLARED_ACTIONS_MAX;

/// Refuses a team's declaration that uses an action outside the team, or anything of another team. The cluster's own
/// notifiers, shared limits and calendars are open to all teams.
pub(crate) fn check_references(state: &State) -> Result<(), Refusal> {
    let teams = state.teams().count();
    if teams == 0 {
        return Ok(());
    }
    at_most("number of teams", teams, TEAMS_MAX)?;
    for action in state.declared_actions() {
        check_approvals(state, action)?;
        let (Some(workflow), Some(team)) = (&action.offer.workflow, state.team_of_set(&action.set))
        else {
            continue;
        };
        for named in workflow.steps().iter().filter_map(Step::named_action) {
            let of = || format!("the workflow \"{}\"", action.name);
            check_action(state, team, named).map_err(|refusal| within(of(), refusal))?;
        }
    }
    for cron in state.crons() {
        let of = || format!("a schedule of \"{}\"", cron.spec.action);
        let Some(team) = cron.set.as_ref().and_then(|set| state.team_of_set(set)) else { continue };
        check_action(state, team, &cron.spec.action).map_err(|refusal| within(of(), refusal))?;
        check_calendars(state, team, &cron.policy).map_err(|refusal| within(of(), refusal))?;
    }
    for declared in state.rules() {
        let Some(team) = state.team_of_set(&declared.set) else { continue };
        check_rule(state, team, &declared.rule)
            .map_err(|refusal| within(declared.rule.key().to_string(), refusal))?;
    }
    Ok(())
}

/// Refuses a workflow if the jobs of one of its approvals would have the name of an action with another owner, who could
/// then decide them.
fn check_approvals(state: &State, workflow: &DeclaredAction) -> Result<(), Refusal> {
    let owner = state.team_of_set(&workflow.set);
    for action in approvals_of(workflow).filter_map(|name| state.declared_action(name)) {
        let other = state.team_of_set(&action.set);
        if let Some(team) = owner.or(other).filter(|_| other != owner) {
            return Err(outside(team, format!("the name \"{}\"", action.name)));
        }
    }
    Ok(())
}

/// Returns the action names of the jobs of a workflow's approvals. They are not declared actions.
fn approvals_of(action: &DeclaredAction) -> impl Iterator<Item = &ActionName> {
    action.offer.workflow.iter().flat_map(|workflow| workflow.approval_actions())
}

/// Refuses a schedule of `team` that uses a calendar of another team.
pub(crate) fn check_calendars(
    state: &State,
    team: &TeamName,
    policy: &CronPolicy,
) -> Result<(), Refusal> {
    let is_foreign = |name: &&String| {
        let owner = state.calendars.get(*name).and_then(|one| state.team_of_set(&one.set));
        owner.is_some_and(|owner| owner != team)
    };
    let foreign = policy.calendars().find(is_foreign);
    foreign.map_or(Ok(()), |name| Err(outside(team, format!("the calendar \"{name}\""))))
}

fn check_rule(state: &State, team: &TeamName, rule: &Rule) -> Result<(), Refusal> {
    match rule {
        Rule::Notifier(_, notifier) => check_action(state, team, &notifier.action)?,
        Rule::Limits(action, _) | Rule::Alerts(Subject::Action(action), _) => {
            check_action(state, team, action)?;
        }
        Rule::Alerts(Subject::Schedule(cron), _) => check_action(state, team, &cron.action)?,
        Rule::Cluster(_) | Rule::Team(..) | Rule::Alerts(Subject::Condition(_), _) => {
            return Err(outside(team, "a table about the whole cluster".to_owned()));
        }
        Rule::RenamedFrom(subject, _) => {
            check_action(state, team, subject.action().unwrap_or_default())?;
        }
        Rule::Owner(..) => return Ok(()),
        Rule::Alerts(Subject::Check(_), _)
        | Rule::Pool(..)
        | Rule::Default(..)
        | Rule::Exclusive(_)
        | Rule::Shared(_) => {}
    }
    let is_foreign = |key: &RuleKey| state.team_of_rule(key).is_some_and(|owner| owner != team);
    rule.needs()
        .into_iter()
        .find(is_foreign)
        .map_or(Ok(()), |key| Err(outside(team, key.to_string())))
}

fn check_action(state: &State, team: &TeamName, action: &str) -> Result<(), Refusal> {
    let owner = match state.declared_action(action) {
        Some(declared) => state.team_of_set(&declared.set),
        None => state.team_of_action(action),
    };
    if owner == Some(team) {
        return Ok(());
    }
    Err(outside(team, format!("the action \"{action}\"")))
}

fn outside(team: &TeamName, what: String) -> Refusal {
    Refusal::OutsideTeam { team: team.to_string(), what }
}

fn within(of: String, refusal: Refusal) -> Refusal {
    Refusal::Change { of, refusal: Box::new(refusal) }
}

/// Gives each declared action to the team of its set, and drops what removed teams had. Returns whether a definition
/// has changed, which then has this `number`.
pub(crate) fn take_effect(state: &mut State, number: u64) -> bool {
    if state.teams.is_empty() && state.teams().next().is_none() {
        return false;
    }
    let moved = state.declared_actions().filter_map(|action| {
        let team = state.team_of_set(&action.set);
        (action.team.as_ref() != team).then(|| DeclaredAction {
            team: team.cloned(),
            number,
            ..(**action).clone()
        })
    });
    let moved: Vec<_> = moved.collect();
    let has_moved = !moved.is_empty();
    for action in moved {
        state.declared.put(Arc::new(action));
    }
    let held = state.flows_without_storage();
    state.teams = state.build_teams(accounts(state));
    state.queue.ready.clear();
    state.continue_flows(held);
    state.index_invited_workers();
    // Otherwise a later team of the same name would inherit these tokens.
    let is_gone = |team: &TeamName| state.team(team).is_none();
    let outdated = state.tokens().flat_map(|token| {
        token
            .grants
            .teams
            .keys()
            .filter(|team| is_gone(team))
            .map(move |team| (token.id, team.clone()))
    });
    for (id, team) in outdated.collect::<Vec<_>>() {
        if let Some(token) = state.tokens.get_mut(&id) {
            Arc::make_mut(token).grants.teams.remove(&team);
        }
    }
    has_moved
}

/// Returns the accounts that match the declarations.
fn accounts(state: &State) -> Vec<TeamAccount> {
    let names = state.teams().map(|(name, _)| name.clone());
    let has_default_percent = !state.level.replays(OldRule::NoQuotas);
    let identity = if state.level.replays(OldRule::NoTeamIdentities) { 0 } else { state.sequence };
    let account = |name: TeamName| {
        (
            name.clone(),
            TeamAccount {
                name,
                identity: TeamId(identity),
                has_default_percent,
                ..TeamAccount::default()
            },
        )
    };
    let mut all: BTreeMap<_, _> = names.map(account).collect();
    if !all.is_empty() {
        all.extend([account(TeamName::default())]);
    }
    let mut owners = BTreeMap::new();
    for action in state.declared_actions() {
        let names = approvals_of(action).chain([&action.name]);
        owners.extend(names.map(|name| (name, action.team.as_ref())));
    }
    for action in state.declared_actions() {
        for name in state.former_names(&action.name) {
            owners.entry(name).or_insert(action.team.as_ref());
        }
    }
    for previous in state.teams.accounts() {
        let Some(account) = all.get_mut(&previous.name) else { continue };
        let removed = previous.actions.iter().filter(|name| !owners.contains_key(name));
        (account.last_lease, account.actions) = (previous.last_lease, removed.cloned().collect());
        account.identity = previous.identity;
        account.has_default_percent = previous.has_default_percent;
        account.messages_over_storage = previous.messages_over_storage;
        account.capacities.clone_from(&previous.capacities);
        account.capacities.retain(|_, action| owners.get(&*action) == Some(&Some(&previous.name)));
    }
    for (name, team) in &owners {
        if let Some(account) = team.and_then(|team| all.get_mut(team)) {
            account.actions.insert((*name).clone());
        }
    }
    // Over the limit, the teams with the most names lose their removed actions, whose history falls to the cluster.
    let mut all: Vec<_> = all.into_values().collect();
    all.sort_by_key(|account| std::cmp::Reverse(account.actions.len()));
    let mut total: usize = all.iter().map(|account| account.actions.len()).sum();
    for account in &mut all {
        account.actions.retain(|name| {
            let is_dropped = total > OWNED_NAMES_MAX
                && !owners.contains_key(name)
                && state.declared.for_jobs(name).is_none();
            total -= usize::from(is_dropped);
            !is_dropped
        });
    }
    all
}

/// Validates the teams and actions of a new token.
pub(crate) fn check_grants(state: &State, grants: &Grants) -> Result<(), Refusal> {
    let names = grants.names().count();
    at_most("number of teams and actions of a token", names, GRANTS_MAX)?;
    if let Some(team) = grants.teams.keys().find(|team| state.team(team).is_none()) {
        return Err(Refusal::NoSuchTeam(truncated(team)));
    }
    let mut others = grants.actions.iter().filter(|action| !is_approval(state, action));
    others.try_for_each(|action| super::offer::action_is_open(state, action))
}

/// Checks whether a name is that of an approval step, which a token can then decide.
fn is_approval(state: &State, name: &ActionName) -> bool {
    let workflow = state.owner_of_step(name).and_then(|owner| state.workflow(owner));
    let mut steps = workflow.into_iter().flat_map(|workflow| workflow.steps());
    state.level.supports(Feature::OutsideEvents)
        && steps.any(|step| step.action == *name && matches!(step.kind, StepKind::Approval { .. }))
}
