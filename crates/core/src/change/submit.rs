//! Validates and creates the jobs that clients, crons and backfills submit.

use std::sync::Arc;

use crate::change::expansion::Expansion;
use crate::change::new_job::{self, find_duplicate, waiting_job};
use crate::change::offer::{self, action_is_known, action_is_open};
use crate::change::period::{self, Way};
use crate::change::{correct, debounce, dependants, failures, family, workflow};
use crate::record::bounds::{at_most, completed_within_limits, run_within_limits};
use crate::record::{
    Adopted, Answer, ConsequenceKind, Event, Events, Feature, Job, JobExtra, JobId, NewJob,
    OldRule, Origin, Parameters, Quota, Refusal, Reply, ScheduledTime, Start, limits,
};
use crate::state::{Shape, State};

pub(crate) fn submit(state: &mut State, events: &mut Events, mut new: NewJob) -> Answer {
    // The proposer may not have seen the rename yet.
    state.resolve_alias(&mut new.spec.action);
    if let Some(id) = debounce::merged_into(state, &new) {
        return Ok(state
            .jobs
            .get(&id)
            .cloned()
            .map_or(Reply::SubmittedBefore(id), Reply::Submitted));
    }
    if let Some(reply) =
        find_duplicate(state, new.id, new.id_sequence, |job| job.matches_ignoring_time(&new))?
    {
        return Ok(reply);
    }
    failures::check_only_retry(state, &new)?;
    if new.replace().is_none()
        && let Some(twin) = job_with_same_key(state, &new).cloned()
    {
        let moved = new
            .due_at(state.now)
            .filter(|_| new.may_move(&twin))
            .and_then(|at| correct::bring_forward(state, events, twin.id, at));
        return Ok(Reply::Submitted(moved.unwrap_or(twin)));
    }
    admit(state, events, new).map(Reply::Submitted)
}

/// Validates and creates a job from a client or cron. The caller has already checked for duplicates.
pub(crate) fn admit(
    state: &mut State,
    events: &mut Events,
    mut new: NewJob,
) -> Result<Arc<Job>, Refusal> {
    let (retried, returns_to) = (new.retry_from, new.returns_to());
    let resume = new.start.take_if(|start| matches!(**start, Start::Resume(_)));
    let way = if new.is_only_retry() { Way::Retry } else { Way::ByHand };
    let mut job = build_job(state, new)?;
    if let Some((retried, cron)) = retried.zip(state.cron_of(&job).cloned()) {
        let admitted =
            period::admit(state, events, &cron, way, job.scheduled_time(), job.policy.pinned_to());
        if let Some(after) = admitted.map_err(|_| Refusal::AlreadyHandled(retried))? {
            workflow::after::block(state, &mut job, after)?;
        }
    }
    let adopted = match resume.map(|start| *start) {
        Some(Start::Resume(resume)) => {
            workflow::resume::mark(state, &mut job, &resume).map(|()| resume.steps)?
        }
        Some(Start::After(_) | Start::Only(_)) | None => Vec::new(),
    };
    if !state.index.has_shape(&job.spec.action, &Shape::unpinned(&job)) {
        fits_shapes(state, &job.spec.action, 1)?;
    }
    let size = Expansion::of_job(state, &job);
    state.check_quota(&job.spec.action, Quota::ParameterBytes, size.memory_bytes())?;
    state.check_quota(&job.spec.action, Quota::Dependencies, job.dependency_count())?;
    has_free_space(state, &job, size)?;
    let job = insert_job(state, events, job, retried, &adopted);
    if let Some(parent) = returns_to {
        family::took_back(state, parent);
    }
    Ok(job)
}

/// Inserts a validated job. `retried` is the finished job that it retries, if any, and `adopted` has the steps that a
/// run takes over from it. A debounced job may change an older one instead, which is then returned.
pub(crate) fn insert_job(
    state: &mut State,
    events: &mut Events,
    mut new: Job,
    retried: Option<JobId>,
    adopted: &[Adopted],
) -> Arc<Job> {
    state.index.share(&mut new);
    state.submitters.share(&mut new);
    if let Some(merged) = debounce::replace(state, events, &new) {
        return merged;
    }
    state.record_period(&new);
    if let Some(job) = retried {
        events.push(Event::Retried { job, by: new.id });
        failures::retried(state, events, &mut new);
        dependants::predecessor_retried(state, job, new.id);
        // The retried job was the child of an earlier try, so this parent has not counted it.
        if let Some(parent) = new.extra().parent
            && !state.level.replays(OldRule::UncountedChildRetries)
        {
            state.change(parent, |parent| parent.extra_mut().children.total += 1);
        }
    }
    if new.after().is_some() {
        state.consequences.defer(ConsequenceKind::Review.of(new.id));
    }
    if new.workflow_run().is_some() {
        workflow::create::insert_run(state, events, new, adopted)
    } else {
        state.insert(events, new)
    }
}

/// Validates a submission and builds its job. The caller still has to check the shape and byte limits.
pub(crate) fn build_job(state: &State, mut new: NewJob) -> Result<Job, Refusal> {
    let debounce = debounce::prepare(state, &mut new)?;
    new.scheduled_at = new.start_time(state.now);
    let values = state.value_rules(&new.spec.action);
    let is_bare = new.spec.record_version(values.version);
    within_limits(state, &new)?;
    let (parent, submitted_by) = (new.parent_id(), new.submitted_by());
    match new.parent {
        Some(run) if submitted_by.is_some() => family::may_follow_up(state, run)?,
        Some(run) => family::may_have_child(state, run)?,
        None => parent.map_or(Ok(()), |parent| family::may_take_back(state, parent))?,
    }
    // A manual retry already has its parameters from the original job.
    let (retries, mut given) = match new.retry_from {
        None => offer::complete(state, &mut new.spec, new.retries),
        Some(_) if state.level.supports(Feature::LastingWork) => {
            let (retries, defaulted) = offer::complete_options(state, &mut new.spec, new.retries);
            (retries, offer::AppliedDefaults { defaulted, ..Default::default() })
        }
        Some(_) => (new.retries.unwrap_or(0), offer::AppliedDefaults::default()),
    };
    // Like a default, it is no part of the submission that a repetition must match.
    given.parameters.extend(is_bare.then(|| Parameters::VERSION.to_owned()));
    let has_delay = new.extra.as_ref().is_some_and(|extra| extra.delay.is_some());
    let submitter = new.extra.as_mut().and_then(|extra| extra.submitter.take());
    let trace = new.extra.take().and_then(|extra| extra.trace);
    let trace = trace.or_else(|| state.jobs.get(&new.parent?.job)?.extra().trace.clone());
    let Origin { cron, time } = new.origin.as_deref().copied().unwrap_or_default();
    let scheduled = time.or_else(|| new_job::inherited_time(state, state.jobs.get(&parent?)?));
    let is_expanded = expand_placeholders(state, &mut new, scheduled, &given);
    if is_expanded || !given.parameters.is_empty() {
        completed_within_limits(new.spec.parameters.as_ref(), values)?;
    }
    offer::check_declared_parameters(state, &new.spec)?;
    offer::check_process_parameters(state, &new.spec.action, new.spec.parameters.as_ref())?;
    let mut job = waiting_job(state, new.id, new.spec, new.policy, retries, given);
    job.retry_from = new.retry_from.unwrap_or(new.id);
    job.submitter = submitter;
    job.scheduled_at = new.scheduled_at.unwrap_or(state.now);
    job.is_delayed = has_delay && !state.level.replays(OldRule::AbsoluteDelays);
    job.extra = JobExtra {
        retry_chain: new.retry_chain,
        parent,
        submitted_by,
        trace,
        cron,
        scheduled,
        debounce,
        ..JobExtra::default()
    }
    .into();
    let only =
        if let Some(Start::Only(step)) = new.start.as_deref() { Some(step.as_str()) } else { None };
    workflow::create::prepare(state, &mut job, only)?;
    match new.start.map(|start| *start) {
        Some(Start::After(after)) => workflow::after::block(state, &mut job, after)?,
        Some(Start::Resume(_)) => {
            let problem = "a batch cannot resume a run".to_owned();
            return Err(Refusal::BadRun { action: job.spec.action.to_string(), problem });
        }
        Some(Start::Only(_)) | None => {}
    }
    new_job::set_alarms(state, &mut job);
    Ok(job)
}

/// Fills the scheduled time into the parameters that come from a cron or from defaults, and returns whether any had
/// a placeholder. Parameters that a client submits are data, and those of a manual retry are already filled in.
fn expand_placeholders(
    state: &State,
    new: &mut NewJob,
    scheduled: Option<ScheduledTime>,
    given: &offer::AppliedDefaults,
) -> bool {
    let cron = new.origin.as_ref().and_then(|origin| origin.cron);
    let has_templates = cron.is_some() || !given.parameters.is_empty();
    if !has_templates || new.retry_from.is_some() || state.level.replays(OldRule::NoScheduledTimes)
    {
        return false;
    }
    let at = cron.and_then(|link| link.tick).or(new.scheduled_at).unwrap_or(state.now);
    let time = scheduled.unwrap_or_else(|| ScheduledTime::utc(at));
    time.expand_parameters(state.level, &mut new.spec, |name| {
        cron.is_some() || given.parameters.contains(name)
    })
}

/// Returns the live job that holds the new job's unique key.
fn job_with_same_key<'a>(state: &'a State, new: &NewJob) -> Option<&'a Arc<Job>> {
    let key = new.policy.unique_key.as_ref()?;
    state.jobs.get(&state.index.unique(&new.spec.action, key)?)
}

fn within_limits(state: &State, new: &NewJob) -> Result<(), Refusal> {
    let action = &new.spec.action;
    match new.retry_from {
        Some(_) => action_is_known(state, action)?,
        None => action_is_open(state, action)?,
    }
    run_within_limits(state.level, &new.spec, new.retries.unwrap_or(0), state.value_rules(action))?;
    policy_within_limits(state, new)?;
    if let Some(user) = new.extra.as_ref().and_then(|extra| extra.submitter.as_ref()) {
        at_most("length of the user name", user.len(), limits::NAME_BYTES_MAX)?;
    }
    if let Some(trace) = new.extra.as_ref().and_then(|extra| extra.trace.as_ref()) {
        at_most("length of the traceparent", trace.parent.len(), limits::TRACE_PARENT_BYTES_MAX)?;
        at_most("length of the tracestate", trace.state.len(), limits::TRACE_STATE_BYTES_MAX)?;
    }
    if debounce::will_merge(state, new) {
        return Ok(());
    }
    if state.jobs.len() >= limits::LIVE_JOBS_MAX {
        return Err(Refusal::QueueFull { limit: limits::LIVE_JOBS_MAX });
    }
    state.check_team_has_space(action, 1)
}

/// Checks that an action may have `more` additional shapes.
pub(crate) fn fits_shapes(state: &State, action: &str, more: usize) -> Result<(), Refusal> {
    let limit = limits::SHAPES_PER_ACTION_MAX;
    if state.index.shape_count(action) + more > limit {
        return Err(Refusal::TooManyShapes { action: action.to_owned(), limit });
    }
    Ok(())
}

fn policy_within_limits(state: &State, new: &NewJob) -> Result<(), Refusal> {
    if let Some(live) = new.retry_from.filter(|id| state.jobs.contains_key(id)) {
        return Err(Refusal::NotFinished(live));
    }
    if let Some(id) = new.policy.pinned_to().filter(|id| !state.workers.contains_key(id)) {
        return Err(Refusal::NoSuchWorker(id));
    }
    let bytes = new.policy.unique_key.as_ref().map_or(0, String::len);
    at_most("length of the unique key", bytes, limits::UNIQUE_KEY_BYTES_MAX)?;
    let due_at = new.scheduled_at.map_or(state.now, |at| at.max(state.now));
    match new.policy.expires_at {
        Some(expires_at) if expires_at <= due_at => {
            Err(Refusal::ExpiresTooEarly { job: new.id, expires_at, due_at })
        }
        Some(_) | None => Ok(()),
    }
}

/// Checks that parameters fit the queue and one entry. `size` is that of `job` and of the earlier jobs of its batch.
pub(crate) fn has_free_space(state: &State, job: &Job, size: Expansion) -> Result<(), Refusal> {
    let limit = limits::LIVE_PARAMETER_BYTES_MAX;
    if state.shared_parameter_bytes() + size.bytes > limit {
        return Err(Refusal::QueueTooLarge { limit });
    }
    if !state.level.replays(OldRule::NoBudget)
        && job.extra().cron.is_some()
        && job.retry_from == job.id
    {
        let what =
            "bytes of parameters that a schedule starts at once, with the defaults of all steps";
        let copies =
            if state.level.replays(OldRule::UncountedCopies) { 0 } else { size.copies_with(job) };
        at_most(what, size.memory_bytes() + copies, limits::SCHEDULED_BYTES_MAX)?;
    }
    fits_one_entry(size)
}

/// Checks the number of defaults that one entry copies.
pub(crate) fn fits_one_entry(size: Expansion) -> Result<(), Refusal> {
    let what = "number of default parameters of all jobs and steps that are submitted at once";
    at_most(what, size.defaults, limits::SUBMITTED_DEFAULTS_MAX)
}
