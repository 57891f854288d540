//! Computes the cron ticks that are due. Only the leader evaluates schedules. The log contains plain
//! timestamps, so replicas need not have the same time zone database.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use stint_core::limits::{FIRINGS_PER_ENTRY_MAX, TICKS_PER_ENTRY_MAX};
use stint_core::{
    AllowedDays, COMPACTION_ACTION, Command, Cron, CronKey, CronKind, CronKinds, Firing,
    Generation, JobSpec, State, TeamName, Timestamp,
};
use stint_failpoint::failpoint;
use stint_schedule::{ScheduleError, plan_firing};
use tokio::time::Instant;

use crate::blocking::blocking;
use crate::limits::{FIRE_BYTES_MAX, FIRING_TICKS_MAX, LEASE_CHECK_INTERVAL, SCHEDULE_RETRY_DELAY};
use crate::requests::disk_space::SpaceClass;
use crate::requests::handle::Requests;
use crate::requests::memory::WorkSource;

/// A due cron, and the days that its calendars allow, if it has any.
type Due = (Arc<Cron>, Option<AllowedDays>);

/// The crons whose schedules this replica cannot parse, and when to retry each. This happens if they were
/// accepted by a replica with a different time zone database.
pub(super) type InvalidSchedules = BTreeMap<(CronKey, Generation), Instant>;

/// Proposes the due ticks of one batch of crons. Returns how long to sleep. `held_until` limits how often the crons of
/// full teams are scanned, which stay due while the entries of other teams keep waking the caller.
pub(super) async fn fire(
    requests: &Requests,
    invalid: &mut InvalidSchedules,
    held_until: &mut Instant,
    now: Timestamp,
) -> Duration {
    let held_for = held_until.saturating_duration_since(Instant::now());
    if !held_for.is_zero() {
        return held_for;
    }
    invalid.retain(|_, until| *until > Instant::now());
    let mut full_teams = BTreeSet::new();
    // Each further round leaves out at least one more team.
    let due = loop {
        let (due, known) = (due_crons(requests, invalid, &full_teams, now), full_teams.len());
        let actions = due.iter().map(|(cron, _)| &cron.spec.action).collect();
        for team in requests.teams_of(actions) {
            if matches!(requests.check_team(&team).await, Ok(Err(_))) {
                full_teams.insert(team);
            }
        }
        if full_teams.len() == known {
            break due;
        }
    };
    if due.is_empty() {
        if !full_teams.is_empty() {
            *held_until = Instant::now() + LEASE_CHECK_INTERVAL;
        }
        return LEASE_CHECK_INTERVAL;
    }
    let kinds = kinds_of(&requests.node.applied.read().state, &due);
    let planned = blocking(move || {
        let mut plan = plan_firings(&due, now);
        add_times(&mut plan.firings, &due, &kinds);
        plan
    })
    .await;
    let Ok(plan) = planned else { return LEASE_CHECK_INTERVAL };
    for (cron, error) in plan.failed {
        let (action, cron_name) = (cron.spec.action.as_str(), cron.name.as_deref());
        tracing::error!(%error, action, cron_name, "cannot parse a schedule; it will not fire");
        invalid.insert(name(&cron), Instant::now() + SCHEDULE_RETRY_DELAY);
    }
    if plan.firings.is_empty() {
        return LEASE_CHECK_INTERVAL;
    }
    if failpoint!("consensus::ticker::fire").is_err() {
        return LEASE_CHECK_INTERVAL;
    }
    match requests.propose(Command::Fire(plan.firings), None).await {
        Ok(Ok(_)) => Duration::ZERO,
        Ok(Err(refusal)) => {
            tracing::error!(%refusal, "schedule ticks were refused");
            LEASE_CHECK_INTERVAL
        }
        Err(error) => {
            tracing::warn!(%error, "cannot propose schedule ticks");
            LEASE_CHECK_INTERVAL
        }
    }
}

/// Returns the first due crons that may fire. `full_teams` have used up their storage or memory.
fn due_crons(
    requests: &Requests,
    invalid: &InvalidSchedules,
    full_teams: &BTreeSet<TeamName>,
    now: Timestamp,
) -> Vec<Due> {
    // When disk or memory is full, only the compaction cron may fire.
    let has_space = requests.check_space(SpaceClass::Memory(WorkSource::Schedules)).is_ok();
    let view = requests.node.applied.read();
    let due = view.state.crons_due(now).filter(|cron| {
        view.state.team_of_action(&cron.spec.action).is_none_or(|team| !full_teams.contains(team))
    });
    let known = due.filter(|cron| !invalid.contains_key(&name(cron)));
    let known = known.filter(|cron| has_space || cron.spec.action == COMPACTION_ACTION);
    let with_days = |cron: &Arc<Cron>| (Arc::clone(cron), view.state.allowed_days(&cron.policy));
    known.take(FIRINGS_PER_ENTRY_MAX).map(with_days).collect()
}

fn name(cron: &Cron) -> (CronKey, Generation) {
    (cron.key(), cron.generation)
}

#[derive(Default)]
struct Plan {
    firings: Vec<Firing>,
    failed: Vec<(Arc<Cron>, ScheduleError)>,
}

/// Plans as many firings as fit one entry, and at least one. The more crons are due, the fewer ticks each
/// gets.
fn plan_firings(due: &[Due], now: Timestamp) -> Plan {
    let ticks_max = (TICKS_PER_ENTRY_MAX / due.len().max(1)).clamp(1, FIRING_TICKS_MAX);
    let mut plan = Plan::default();
    let mut bytes = 0;
    for (cron, days) in due {
        match plan_firing(cron, days.as_ref(), now, ticks_max) {
            Ok(firing) => {
                bytes += firing.ticks.len().max(1) * bytes_of(&cron.spec);
                if bytes > FIRE_BYTES_MAX && !plan.firings.is_empty() {
                    return plan;
                }
                plan.firings.push(firing);
            }
            Err(error) => plan.failed.push((Arc::clone(cron), error)),
        }
    }
    plan
}

fn kinds_of(state: &State, due: &[Due]) -> BTreeMap<Generation, CronKind> {
    let kinds = CronKinds::new(state);
    due.iter().filter_map(|(cron, _)| Some((cron.generation, kinds.of(cron)?))).collect()
}

/// Adds the scheduled time of each tick, and the cron's kind. The firings are in the order of `due`.
fn add_times(firings: &mut [Firing], due: &[Due], kinds: &BTreeMap<Generation, CronKind>) {
    let mut due = due.iter();
    for firing in firings {
        let Some((cron, days)) = due.find(|(cron, _)| cron.generation == firing.generation) else {
            return;
        };
        stint_schedule::add_times(
            firing,
            cron,
            days.as_ref(),
            kinds.get(&cron.generation).copied(),
        );
    }
}

/// Estimates the memory that a job with this spec uses.
fn bytes_of(spec: &JobSpec) -> usize {
    let parameters = spec.parameters.iter().flatten();
    size_of::<JobSpec>() + parameters.map(|(name, value)| name.len() + value.len()).sum::<usize>()
}

#[cfg(test)]
mod tests;
