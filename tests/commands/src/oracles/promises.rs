//! Checks the promises against the state and its events, without the model.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_checkers::transitions::Statuses;
use stint_checkers::{
    Capacities, Entry, JobSnapshot, Leases, Limits, PendingNotifications, check_jobs,
};
use stint_core::{
    AttemptEnd, ClaimScope, Command, CronKey, Declare, Event, Generation, Job, JobId, Level,
    Outcome, Reply, Rule, RuleKey, SENDER_PREFIX, State, Status, Subject, TickOutcome, Timestamp,
    UniqueUntil, WorkerId, WorkerStatus,
};

use super::access::Access;
use crate::plan::{Feature, Plan};
use crate::work::Input;

/// Observes a history from its start.
#[derive(Default)]
pub(crate) struct Observer {
    now: Timestamp,
    sequence: u64,
    /// The feature level before the current entry, at which its jobs expire.
    level: Level,
    leases: Leases,
    capacities: Capacities,
    statuses: Statuses,
    limits: Limits,
    access: Access,
    /// `None` if alerts can change, which the checker does not describe.
    notifications: Option<PendingNotifications>,
    last_generation: Generation,
    generations: BTreeMap<CronKey, Generation>,
    /// The generations of the existing crons.
    crons: BTreeMap<CronKey, Generation>,
    /// The last reported tick of each cron.
    ticks: BTreeMap<Generation, Timestamp>,
    /// The ticks that have a job, which no reset of log time may fire again.
    fired: BTreeSet<(Generation, Timestamp, Option<WorkerId>)>,
    /// The jobs that were live after the last entry.
    live: BTreeSet<JobId>,
    over: BTreeSet<JobId>,
}

/// The result of a check. The error describes the broken promise.
pub(super) type Checked = Result<(), String>;

pub(super) fn ensure(holds: bool, broken: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(broken()) }
}

impl Observer {
    pub(crate) fn new(plan: &Plan, state: &State) -> Self {
        let parts = state.parts();
        Self {
            now: parts.now,
            sequence: parts.sequence,
            leases: Leases::after(parts.last_lease),
            last_generation: parts.last_generation,
            notifications: (!plan.has(Feature::ChangingAlerts)).then(PendingNotifications::default),
            ..Self::default()
        }
    }

    /// Checks one entry and the resulting state.
    pub(crate) fn watch(&mut self, command: &Command, outcome: &Outcome, after: &State) -> Checked {
        if matches!(command, Command::ResetTime(_)) && outcome.reply.is_ok() {
            self.rewind(after);
        }
        if let Command::Declare(new) = command
            && new.renames().next().is_some()
            && outcome.reply.is_ok()
        {
            self.follow_renames(new, outcome, after);
        }
        ensure(after.now() >= self.now, || format!("time went back from {:?}", self.now))?;
        self.now = after.now();
        self.sequence += 1;
        ensure(after.sequence() == self.sequence, || "an entry was not counted".to_owned())?;
        self.watch_log(outcome, after)?;
        self.level = after.level();
        self.watch_generations(outcome)?;
        self.watch_ticks(outcome, after)?;
        self.watch_ends(outcome, after)?;
        watch_families(outcome, after)?;
        watch_retries(outcome, after)?;
        watch_run_limits(command, outcome, after)?;
        watch_policies(outcome, after)?;
        watch_definitions(outcome, after)?;
        watch_waking(after)?;
        self.access.watch(command, outcome, after)
    }

    /// Moves crons, notifications and running jobs to their new names. All other promises must hold across a rename.
    fn follow_renames(&mut self, new: &Declare, outcome: &Outcome, after: &State) {
        for pair in new.renames() {
            if let (Subject::Action(from), Subject::Action(to)) = pair
                && let Some(notifications) = &mut self.notifications
            {
                notifications.rename(from, to);
            }
        }
        self.limits.reload_running(|id| after.job(id).cloned());
        for event in &outcome.events {
            let Event::CronChanged(cron) = event else { continue };
            if self.crons.values().any(|known| *known == cron.generation) {
                self.crons.retain(|_, known| *known != cron.generation);
                self.crons.insert(cron.key(), cron.generation);
                self.generations.insert(cron.key(), cron.generation);
            }
        }
    }

    /// Forgets the times that a reset of log time has changed.
    fn rewind(&mut self, after: &State) {
        (self.now, self.limits) = (after.now(), Limits::default());
        self.ticks =
            after.crons().filter_map(|cron| Some((cron.generation, cron.last_tick?))).collect();
    }

    /// Runs the shared checkers for leases, capacity, statuses, limits, cron jobs and notifications.
    fn watch_log(&mut self, outcome: &Outcome, after: &State) -> Checked {
        // The state has no history, so it reports a deletion for any job that is not live, even an unknown
        // one.
        let is_known = |event: &&Event| match event {
            Event::Deleted(job) => self.statuses.of(*job).is_some(),
            _ => true,
        };
        let events: Vec<_> = outcome.events.iter().filter(is_known).cloned().collect();
        let jobs = after.jobs().map(|job| JobSnapshot::of(job)).collect();
        let entry = Entry { jobs, ..Entry::after(after, &events) };
        let mut violations = Vec::new();
        let report = &mut |violation| violations.push(violation);
        self.leases.check_entry(&entry, report);
        self.capacities.check_entry(&entry, report);
        self.statuses.check_entry(&entry, report);
        self.limits.check_entry(&entry, report);
        let of_ticks =
            events.iter().filter(|event| !event.job().is_some_and(|job| job.is_backfill()));
        check_jobs(&of_ticks.cloned().collect::<Vec<_>>(), report);
        if let Some(notifications) = &mut self.notifications {
            let events = events.iter().filter_map(|it| as_reported(it, self.level)).collect();
            notifications.check_entry(&Entry { events, ..entry }, report);
        }
        ensure(violations.is_empty(), || violations.join("\n"))
    }

    /// Checks that a new or rescheduled cron gets an unused generation.
    fn watch_generations(&mut self, outcome: &Outcome) -> Checked {
        for event in &outcome.events {
            let Event::CronChanged(cron) = event else { continue };
            let previous = self.generations.insert(cron.key(), cron.generation);
            if previous == Some(cron.generation) {
                continue;
            }
            let last = std::mem::replace(&mut self.last_generation, cron.generation);
            let action = &cron.spec.action;
            ensure(cron.generation > last, || format!("{action}: generation after {last}"))?;
        }
        Ok(())
    }

    /// Checks that each tick is reported once and in order.
    fn watch_ticks(&mut self, outcome: &Outcome, after: &State) -> Checked {
        for event in &outcome.events {
            self.follow_cron(event, after);
            let Event::CronTicked(ticked) = event else { continue };
            let record = &ticked.record;
            let is_fired = matches!(record.fate, TickOutcome::Fired(_));
            let is_new =
                !is_fired || self.fired.insert((ticked.generation, record.first, record.worker));
            ensure(is_new, || format!("{record:?} has fired before"))?;
            let last = self.ticks.insert(ticked.generation, record.last);
            let is_next = last.is_none_or(|last| {
                last < record.first || last == record.first && record.worker.is_some()
            });
            ensure(is_next && record.first <= record.last, || {
                format!("{record:?} after {last:?}")
            })?;
        }
        for cron in after.crons() {
            let last = self.ticks.get(&cron.generation).copied();
            ensure(cron.last_tick == last, || format!("{cron:?}: its last tick was {last:?}"))?;
        }
        Ok(())
    }

    /// Tracks cron changes. A rescheduled cron continues after its last tick.
    fn follow_cron(&mut self, event: &Event, after: &State) {
        if let Event::CronDeleted(cron) = event {
            self.crons.remove(&cron.key());
        }
        let Event::CronChanged(cron) = event else { return };
        let previous = self.crons.insert(cron.key(), cron.generation);
        let previous = previous.filter(|_| after.level() >= Level::new(2));
        if let Some(last) = previous.and_then(|previous| self.ticks.get(&previous)).copied() {
            self.ticks.insert(cron.generation, last);
        }
    }

    /// Checks that finished jobs stay finished and that no job disappears without an event.
    fn watch_ends(&mut self, outcome: &Outcome, after: &State) -> Checked {
        for event in &outcome.events {
            let Event::Ended(job) = event else { continue };
            self.live.remove(&job.id);
            ensure(self.over.insert(job.id), || format!("{} ended twice", job.id))?;
        }
        let live: BTreeSet<_> = after.jobs().map(|job| job.id).collect();
        let back = live.intersection(&self.over).next();
        ensure(back.is_none(), || format!("{back:?} came back"))?;
        let lost = self.live.difference(&live).next();
        ensure(lost.is_none(), || format!("{lost:?} disappeared without an event"))?;
        self.live = live;
        Ok(())
    }
}

/// Adapts an event for the checker of notifications. A run reports the failures of its steps, and an expiry
/// after an attempt counts as a failure.
fn as_reported(event: &Event, level: Level) -> Option<Event> {
    let was_tried = |job: &Job| {
        job.retry_from != job.id || level > Level::new(7) && job.extra().attempt_count > 0
    };
    match event {
        Event::Ended(job) if job.step().is_some() || job.is_trial() => None,
        Event::Ended(job) if job.extra().is_expired && was_tried(job) && !job.is_backfill() => {
            let status = if job.status == Status::Deleted { job.status } else { Status::Error };
            Some(Event::Ended(Arc::new(Job { status, ..Job::clone(job) })))
        }
        other => Some(other.clone()),
    }
}

/// Checks that no workflow run starts beyond the `max_running` of its action, except in the place of its waiter.
fn watch_run_limits(command: &Command, outcome: &Outcome, after: &State) -> Checked {
    for event in outcome.events.iter().filter(|_| !matches!(command, Command::Declare(_))) {
        let Event::Started(job) = event else { continue };
        let action = &job.spec.action;
        let rule = after.rule(&RuleKey::Limits(action.clone())).map(|declared| &declared.rule);
        let (Some(Rule::Limits(_, limits)), Some(_)) = (rule, job.workflow_run()) else { continue };
        // A run that a restore holds has no slot.
        let held = after.jobs().filter(|it| it.spec.action == *action && it.hold().is_some());
        let held = held.filter(|it| it.status.is_running()).count();
        let running = after.queue_of(action).running.saturating_sub(held);
        let running = u64::try_from(running).expect("a small number");
        let is_within = limits.own.max_running.is_none_or(|max| running <= max.get().into());
        let is_borrower = after.loans().any(|loan| loan.borrowers.contains(&job.id));
        ensure(is_within || is_borrower, || {
            format!("{} started as one of {running} runs", job.id)
        })?;
    }
    Ok(())
}

/// Checks that a finished job has no live children, and a successful job no failed ones.
fn watch_families(outcome: &Outcome, after: &State) -> Checked {
    for event in &outcome.events {
        let Some(job) = event.job() else { continue };
        let has_ended = matches!(event, Event::Ended(_));
        ensure(job.finished_at().is_some() == has_ended, || format!("{event:?}: wrong end time"))?;
        if !has_ended {
            continue;
        }
        let left = after.children(job.id).len();
        ensure(left == 0, || format!("{} finished with {left} live children", job.id))?;
        // A run may tolerate the failure of a step.
        let is_done = job.status == Status::Done && job.workflow_run().is_none();
        let failed = job.extra().children.failed;
        ensure(!is_done || failed == 0, || format!("{}: done, {failed} children failed", job.id))?;
    }
    let orphan =
        after.jobs().find(|job| job.extra().parent.is_some_and(|id| after.job(id).is_none()));
    ensure(orphan.is_none(), || format!("{orphan:?} has no live parent"))
}

/// Checks that exactly the failed jobs with retries left get one retry in the same entry.
fn watch_retries(outcome: &Outcome, after: &State) -> Checked {
    let mut retries: BTreeMap<JobId, &Job> = BTreeMap::new();
    for event in &outcome.events {
        let is_asked_for = |job: &Job| {
            let is_match =
                |other: &Event| matches!(other, Event::Retried { by, .. } if *by == job.id);
            outcome.events.iter().any(is_match)
        };
        if let Event::Submitted(job) = event
            && job.retry_from != job.id
            && !is_asked_for(job)
        {
            let other = retries.insert(job.retry_from, job);
            ensure(other.is_none(), || format!("{} has two retries", job.retry_from))?;
        }
    }
    for event in &outcome.events {
        let Event::Ended(job) = event else { continue };
        let has_failed = job.status == Status::Error && job.end_reason().is_none();
        let is_due = has_failed && job.retries_left > 0 && !job.extra().cancel_requested;
        // A server can refuse a notification for good, and the only worker of a job can be gone.
        let is_sender = job.spec.action.starts_with(SENDER_PREFIX);
        let is_lost = matches!(
            job.extra().attempts.last().and_then(|run| run.end.as_ref()),
            Some((
                _,
                AttemptEnd::WorkerDead | AttemptEnd::WorkerShutdown | AttemptEnd::Interrupted
            ))
        );
        let is_team_full =
            after.full_teams().any(|it| after.team_of_action(&job.spec.action) == Some(it));
        let is_optional = is_sender
            || is_lost && is_team_full
            || job.policy.pinned_to().is_some_and(|id| after.worker(id).is_none());
        let retry = retries.remove(&job.id);
        ensure(retry.is_some() == is_due || is_due && is_optional, || {
            format!("{}: retry {retry:?}", job.id)
        })?;
        if let Some(retry) = retry {
            let used = |job: &Job| job.retries_total - job.retries_left;
            let options = |job: &Job| {
                let all = job.spec.options(Some(job.retries_total));
                if after.level() >= Level::new(10) { job.own_options() } else { all }
            };
            let is_right = used(retry) == used(job) + 1
                && options(retry) == options(job)
                && retry.spec.action == job.spec.action
                && (retry.spec.parameters == job.spec.parameters || is_sender)
                && retry.policy == job.policy
                && job.extra().retried_by == Some(retry.id)
                && retry.status == Status::Waiting
                && retry.extra().attempts.is_empty()
                && retry.scheduled_at >= job.last_updated;
            ensure(is_right, || format!("{retry:?} is not a valid retry of {job:?}"))?;
        }
    }
    ensure(retries.is_empty(), || format!("{retries:?} have no failed job"))
}

/// Checks that unique keys are unique, and that no expired, paused or held job is claimed.
fn watch_policies(outcome: &Outcome, after: &State) -> Checked {
    let mut keys = BTreeSet::new();
    for job in after.jobs() {
        let has_started = job.status != Status::Waiting
            || !job.extra().attempts.is_empty()
            || job.retry_from != job.id;
        let is_released =
            has_started && job.policy.unique_until == UniqueUntil::Started || job.hold().is_some();
        if let Some(key) = job.policy.unique_key.as_ref().filter(|_| !is_released) {
            let is_new = keys.insert((&job.spec.action, key));
            ensure(is_new, || format!("{} is not the only one with {key}", job.id))?;
        }
    }
    let mut newest = BTreeSet::new();
    for job in after.jobs().filter(|job| job.debounce().is_some_and(|it| it.replaced_by.is_none()))
    {
        let is_only = newest.insert((&job.spec.action, &job.policy.unique_key));
        ensure(is_only, || format!("{} is not the only one with the last value", job.id))?;
    }
    for event in &outcome.events {
        let Event::Claimed(job) = event else { continue };
        let is_of_use = job.policy.expires_at.is_none_or(|at| at > after.now());
        ensure(is_of_use, || format!("{} was claimed too late", job.id))?;
        let is_awake = job.extra().snoozed_until.is_none_or(|at| at <= after.now());
        ensure(is_awake, || format!("{} was claimed during its snooze", job.id))?;
        let is_open = after.queue_of(&job.spec.action).pause.is_none();
        ensure(is_open, || format!("{} was claimed from a paused queue", job.id))?;
        let runs = std::iter::successors(Some(job), |job| after.job(job.step()?.run));
        let team = after.team_of_action(&job.spec.action);
        let mut in_force = after.maintenances().filter(|it| {
            it.request.teams.is_empty() || team.is_some_and(|team| it.request.teams.contains(team))
        });
        let is_held =
            in_force.any(|it| runs.clone().any(|job| it.actions.contains(&job.spec.action)));
        ensure(!is_held, || format!("{} was claimed during maintenance", job.id))?;
    }
    Ok(())
}

/// Checks that a worker that claims a declared action has seen its current definition or has its own.
fn watch_definitions(outcome: &Outcome, after: &State) -> Checked {
    for event in &outcome.events {
        let Event::Claimed(job) = event else { continue };
        let name = &job.spec.action;
        let worker = job.extra().worker.and_then(|id| after.worker(id));
        let worker = worker.ok_or_else(|| format!("{} has no worker", job.id))?;
        let declared = after.declared_actions().chain(after.leaving_actions());
        let number = declared.filter(|action| action.name == *name).map(|action| action.number);
        let looked = worker.declared.as_ref().map_or(0, |declared| declared.number);
        let is_known =
            worker.actions.contains_key(name) || number.max().is_some_and(|n| n <= looked);
        ensure(is_known, || format!("{} runs an outdated definition", job.id))?;
    }
    Ok(())
}

/// Checks that no job waits for a confirmation that can never come.
fn watch_waking(after: &State) -> Checked {
    let is_returning =
        |job: &&Arc<Job>| job.status == Status::WorkerResurrection && job.extra().ending.is_none();
    let returning = after.jobs().filter(is_returning);
    for job in returning {
        let worker = job.extra().worker.and_then(|id| after.worker(id));
        let is_awaited =
            worker.is_some_and(|w| w.status == WorkerStatus::Running && !w.is_confirmed);
        ensure(is_awaited, || format!("{} waits for {:?} forever", job.id, job.extra().worker))?;
    }
    Ok(())
}

/// Checks that a refused command has the same effect as a tick.
pub(crate) fn check_refusal_is_noop(
    mut before: State,
    input: Input<'_>,
    outcome: &Outcome,
    after: &State,
) -> Checked {
    let tick = input.tick().apply_to(&mut before);
    let holds = before == *after && tick.events == outcome.events;
    ensure(holds, || "a refused command has changed something".to_owned())
}

/// Checks that results with a claim do what the two commands do in consecutive entries.
pub(crate) fn check_claim_after_results(
    mut joint: State,
    input: Input<'_>,
    outcome: &Outcome,
    after: &State,
) -> Checked {
    let (Command::Finish { worker, epoch, runs, .. }, Ok(Reply::Finished { runs: answers, .. })) =
        (input.command.clone(), outcome.reply.clone())
    else {
        return Err("results have another reply".to_owned());
    };
    let (mut apart, scope) = (after.clone(), ClaimScope::up_to(runs.len().try_into().unwrap()));
    let claim = Command::Claim { worker, epoch, scope: scope.clone() };
    let next = Input { command: &claim, ..input }.apply_to(&mut apart);
    let claimed = if let Ok(Reply::Claimed { count }) = next.reply { count } else { 0 };
    let expected = Outcome {
        reply: Ok(Reply::Finished { runs: answers, claimed }),
        events: [outcome.events.clone(), next.events].concat(),
    };
    let both = Command::Finish { worker, epoch, runs, claim: Some(scope) };
    let found = Input { command: &both, ..input }.apply_to(&mut joint);
    ensure(found == expected && joint == apart, || {
        format!("a claim does something else in the entry of the results: {found:?}")
    })
}

/// Checks that repeating the command has no effect.
pub(crate) fn check_idempotent(mut state: State, input: Input<'_>) -> Checked {
    let mut ticked = state.clone();
    let events = input.tick().apply_to(&mut ticked).events;
    let again = input.apply_to(&mut state);
    let holds = again.reply.is_ok() && again.events == events && state == ticked;
    ensure(holds, || {
        format!(
            "the repeated command had an effect: {again:?}{}",
            crate::cluster::first_difference(&state, &ticked)
        )
    })
}
