//! Creates, updates and deletes crons.

use std::sync::Arc;

use crate::change::calendar;
use crate::change::offer::{self, action_is_open};
use crate::record::bounds::{at_most, completed_within_limits, run_within_limits, truncated};
use crate::record::{
    Answer, Cron, CronKey, CronPolicy, Event, Events, Feature, Firing, JobSpec, NewCron, OldRule,
    Refusal, Reply, ScheduledTime, SkipReason, Span, TickRecord, TimeRange, Timeout, limits,
};
use crate::state::State;

mod control;
mod fire;
mod undecided;

pub(crate) use control::{pause, run};
pub(crate) use fire::fire;

/// Creates a cron, or updates the one with the same action and name. An update keeps the id, pause state and
/// history. Putting an identical cron does nothing, so a repeated deployment does not reset the schedule.
pub(crate) fn put(state: &mut State, events: &mut Events, mut new: NewCron) -> Answer {
    let previous = state.crons.get(&new.key()).cloned();
    if new.set.is_none() && state.level.supports(Feature::LargeValues) {
        record_encodings(state, &mut new.spec, previous.as_deref());
    }
    let is_declared = new.set.is_some() && !state.level.replays(OldRule::NoPauseOrigins);
    let keeps = !state.level.replays(OldRule::PutResetsCron);
    let is_put = |previous: &Arc<Cron>| {
        previous.was_created_by(&new) || keeps && previous.is_up_to_date(&new)
    };
    if previous.as_ref().is_some_and(is_put) {
        return Ok(Reply::Ok);
    }
    within_limits(state, &new)?;
    // The schedules of a set are checked together with its other declarations.
    if let (None, Some(team)) = (&new.set, state.team_of_action(&new.spec.action)) {
        super::team::check_calendars(state, team, &new.policy)?;
    }
    let limit = if state.level.replays(OldRule::FewerCrons) {
        OldRule::CRONS_MAX
    } else {
        limits::CRONS_MAX
    };
    if previous.is_none() && state.crons.len() >= limit {
        return Err(Refusal::TooManyCrons { limit });
    }
    let previous_bytes = previous.as_ref().map_or(0, |cron| cron.bytes());
    let bytes = (state.crons.bytes() - previous_bytes).saturating_add(new.bytes());
    at_most("bytes of all crons", bytes, limits::CRONS_BYTES_MAX)?;
    let stays = |it: &&Arc<Cron>| {
        !state.level.replays(OldRule::ChangesDetachCrons) || it.is_equivalent(&new)
    };
    if let Some(previous) = previous.as_ref().filter(stays) {
        // A manual change does not detach the cron from its set, whose alarms it has.
        new.set = new.set.or_else(|| previous.set.clone());
    }
    let (generation, paused) = (state.last_generation.next(), new.paused);
    let mut cron = match previous {
        None => Cron::new(new, generation),
        Some(previous) if keeps && previous.has_same_schedule(&new) => {
            let NewCron { set, spec, retries, policy, .. } = new;
            Cron { set, spec, retries, policy, ..Cron::clone(&previous) }
        }
        Some(previous) => {
            let named = new.undecided.as_ref();
            let lost = undecided::lost(&previous, named, state.now, SkipReason::Replaced)?;
            let times = new.undecided.take().filter(|it| it.kind.is_some()).map(|it| it.times);
            let mut cron = Cron::new(new, generation);
            if keeps {
                cron.take_over(&previous, lost)?;
            }
            pass_lost_ticks(state, &previous, &mut cron, lost, times);
            events.extend(lost.map(|record| previous.ticked(record)));
            cron
        }
    };
    if let Some(is_paused) = paused {
        cron.set_paused(is_paused, is_declared, state.now);
    }
    state.last_generation = state.last_generation.max(cron.generation);
    let cron = Arc::new(cron);
    state.crons.put(Arc::clone(&cron));
    events.push(Event::CronChanged(cron));
    Ok(Reply::Ok)
}

/// Gives the deployed version to new values. A value that is put again without an encoding keeps its own, because most
/// clients change a cron by sending back what they have read.
fn record_encodings(state: &State, spec: &mut JobSpec, previous: Option<&Cron>) {
    let mut repeated = previous.and_then(|it| it.spec.parameters.clone()).unwrap_or_default();
    let version = state.value_rules(&spec.action).version;
    let Some(all) = spec.parameters.as_mut().filter(|all| !all.is_empty()) else {
        spec.record_version(version);
        return;
    };
    repeated.retain(|name, value| all.get(name) == Some(value) && all.encoding(name).is_none());
    all.record_version(version);
    all.overlay(&repeated);
}

/// Records holes for the ticks that a change of schedule loses. `times` has those of them that the calendars allow, and the
/// dates that both schedules would leave out, unless the proposer could not evaluate the old schedule.
fn pass_lost_ticks(
    state: &State,
    previous: &Cron,
    cron: &mut Cron,
    lost: Option<TickRecord>,
    times: Option<Vec<ScheduledTime>>,
) {
    let (periods, last_tick) = (&mut cron.history.periods, cron.last_tick);
    let is_listed = state.level.supports(Feature::PeriodOutcomes) && times.is_some();
    if is_listed {
        for time in times.into_iter().flatten().filter(|time| Some(time.at) <= last_tick) {
            let is_lost = lost.is_some_and(|lost| lost.first <= time.at);
            if (is_lost || periods.is_by_date) && previous.has_periods(previous.is_paused()) {
                periods.pass(time, periods.end);
            }
            periods.end = periods.end.max(is_lost.then_some(time.at));
        }
    } else if let Some((record, last)) = lost.zip(periods.all.last())
        && !state.level.replays(OldRule::NoHoles)
    {
        let after = periods.end.unwrap_or_else(|| last.until.max(previous.anchor));
        if state.level.supports(Feature::PeriodOutcomes) {
            periods.pass(
                ScheduledTime { previous: Some(after), ..ScheduledTime::utc(record.last) },
                None,
            );
        } else {
            periods.skip(TimeRange { after, until: record.last });
        }
    }
    if !state.level.replays(OldRule::NoPeriods)
        && (lost.is_some() && !is_listed || periods.end.is_none())
    {
        periods.end = last_tick;
    }
}

/// Removes a cron. The jobs that it created remain.
pub(crate) fn delete(
    state: &mut State,
    events: &mut Events,
    key: &CronKey,
    undecided: Option<&Firing>,
) -> Answer {
    let cron = state.crons.get(key).ok_or_else(|| Refusal::NoSuchCron(key.truncated()))?;
    let lost = undecided::lost(cron, undecided, state.now, SkipReason::Deleted)?;
    if let Some(cron) = state.crons.remove(key) {
        events.extend(lost.map(|record| cron.ticked(record)));
        events.push(Event::CronDeleted(cron));
    }
    Ok(Reply::Ok)
}

fn within_limits(state: &State, new: &NewCron) -> Result<(), Refusal> {
    if let Some(name) = new.name.as_ref().filter(|name| !CronKey::is_name(name)) {
        return Err(Refusal::BadCronName(truncated(name)));
    }
    let set_bytes = new.set.as_deref().map_or(0, str::len);
    at_most("length of the set name", set_bytes, limits::NAME_BYTES_MAX)?;
    action_is_open(state, &new.spec.action)?;
    let values = state.value_rules(&new.spec.action);
    run_within_limits(state.level, &new.spec, new.retries.unwrap_or(0), values)?;
    at_most("bytes of the schedule", new.schedule.len(), limits::SCHEDULE_BYTES_MAX)?;
    let zone_bytes = new.time_zone.as_ref().map_or(0, String::len);
    at_most("length of the time zone name", zone_bytes, limits::NAME_BYTES_MAX)?;
    for text in new.policy.dates().into_iter().flatten() {
        at_most("length of starts, ends or every", text.len(), limits::CRON_DATE_BYTES_MAX)?;
    }
    calendar::check_exist(state, new)?;
    let CronPolicy { window, jitter, expires, .. } = &new.policy;
    span_within("expires in milliseconds", expires.as_ref(), limits::EXPIRES_MAX)?;
    span_within("window in milliseconds", window.as_ref(), limits::WINDOW_MAX)?;
    span_within("jitter in milliseconds", jitter.as_ref(), limits::JITTER_MAX)?;
    if new.next_run <= new.anchor {
        return Err(Refusal::NextRunTooEarly { next_run: new.next_run, anchor: new.anchor });
    }
    // Check that the cron's jobs would be accepted. The defaults are applied to a copy and not stored.
    let mut spec = new.spec.clone();
    let (_, given) = offer::complete(state, &mut spec, new.retries);
    let is_expanded = !state.level.replays(OldRule::NoScheduledTimes)
        && ScheduledTime::EXAMPLE.expand_parameters(state.level, &mut spec, |_| true);
    if is_expanded || !given.parameters.is_empty() {
        completed_within_limits(spec.parameters.as_ref(), values)?;
    }
    offer::check_declared_parameters(state, &spec)?;
    offer::check_process_parameters(state, &spec.action, spec.parameters.as_ref())
}

fn span_within(what: &'static str, span: Option<&Timeout>, max: Span) -> Result<(), Refusal> {
    let Some(span) = span else { return Ok(()) };
    let bytes = span.text().len();
    at_most("length of a duration string", bytes, limits::TIMEOUT_BYTES_MAX)?;
    at_most(what, span.span().as_ms(), max.as_ms())
}
