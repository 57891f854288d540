//! Checks the invariants of the state. Tests run this after each command, and replicas after loading a
//! snapshot.

use std::collections::{BTreeMap, BTreeSet};

use thiserror::Error;

use crate::record::{
    ActionName, CapacityMap, Cron, Generation, Job, JobId, LeaseId, Status, TokenId, WorkerId,
    WorkerStatus, limits,
};
use crate::state::holds::Holds;
use crate::state::{ListKey, State};

/// A broken invariant. A replica that finds one stops.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Violation {
    #[error("job {0} has finished with status {1} but is still live")]
    FinishedButLive(JobId, Status),
    /// A claimable job is in no queue, in both, or in the wrong one.
    #[error("job {0} is in the wrong queue for status {1}")]
    Queued(JobId, Status),
    #[error("the queues hold {queued} jobs, but {claimable} jobs are claimable")]
    QueueCount { queued: usize, claimable: usize },
    #[error("the queued jobs of action \"{0}\" are missing from the index for claims")]
    Overlooked(ActionName),
    #[error("job {0} has a loan but no lease, or a reservation but is not queued")]
    Wait(JobId),
    #[error("job {0} is running, but its worker does not hold its lease")]
    RunWithoutWorker(JobId),
    #[error("worker {0} holds lease {2}, but job {1} is not running under that lease")]
    WorkerWithoutRun(WorkerId, JobId, LeaseId),
    #[error("lease {0} was issued twice or has not been issued yet")]
    Lease(LeaseId),
    /// A dead or stopped worker has runs without a `disconnect_timeout`.
    #[error("worker {0} is not alive but still holds leases")]
    DeadHolder(WorkerId),
    #[error("the capacity in use on worker {0} does not match its running jobs")]
    Capacity(WorkerId),
    #[error("a series of prefetched jobs does not hold exactly one slot, or is not indexed")]
    Series,
    #[error("the numbers of jobs in shared processes are wrong")]
    SharedRuns,
    /// The last attempt is open although the job is not running, or the reverse.
    #[error("the last attempt of job {0} does not match its status {1}")]
    Attempt(JobId, Status),
    #[error("the pending outcome of job {0} does not match its unfinished children")]
    Ending(JobId),
    #[error("job {0} has inconsistent parent or child links")]
    Family(JobId),
    #[error("job {0} does not match its run, fan-out or predecessors, or waits for nothing")]
    Flow(JobId),
    #[error("the run token of job {0} is not indexed, or outlived its run")]
    RunToken(JobId),
    #[error("jobs {0} and {1} have the same unique key")]
    Unique(JobId, JobId),
    #[error("job {0} does not match the expiry index")]
    Expiring(JobId),
    #[error("the index counts {counted} running jobs, but there are {running}")]
    Running { counted: usize, running: usize },
    #[error("the job counts by status do not match the jobs")]
    Statuses,
    #[error("too many paused queues ({paused}), or the expiry index has stale entries")]
    Paused { paused: usize },
    #[error("the held schedules or jobs do not match the maintenance in progress")]
    Maintenance,
    #[error("job {0} is missing from a list index")]
    Listed(JobId),
    #[error("job {0} has inconsistent counters or timestamps")]
    Numbers(JobId),
    #[error("job {0} lacks a value that is recorded as a default from its action or action config")]
    FromConfig(JobId),
    #[error("schedule generation {0} was issued twice or has not been issued yet")]
    Generation(Generation),
    #[error(
        "the schedule indexes do not match the schedules, or the schedules exceed their size limit"
    )]
    Crons,
    #[error("a schedule of action \"{0}\" has its anchor, tick history and next run out of order")]
    Ticks(ActionName),
    #[error("the parameters of live jobs have {bytes} bytes, but were counted as {counted}")]
    ParameterBytes { counted: u64, bytes: u64 },
    #[error("action \"{0}\" has two schedules with the same name, or two configs")]
    DuplicateForAction(ActionName),
    #[error("too many schedules ({crons}) or action configs ({action_configs})")]
    TooMany { crons: usize, action_configs: usize },
    #[error("the declared actions exceed their limits or have inconsistent revisions")]
    Declared,
    #[error("a schedule refers to an unknown calendar, or the calendars exceed their limits")]
    Calendars,
    #[error("a backfill has no schedule, lists a job that is not its own, or exceeds its limits")]
    Backfills,
    #[error("a rule refers to an undeclared rule, or a limiter does not match the running jobs")]
    Rules,
    #[error("too many replica invitations or removed replicas")]
    Members,
    #[error("the remote workers, their invitations or the worker index are inconsistent")]
    RemoteWorkers,
    #[error("job {0} is pinned to an unknown worker, or has run on a different one")]
    Pinned(JobId),
    #[error("token {0} is duplicated, or its id does not match its hash")]
    Token(TokenId),
    /// A closed cluster has no non-expiring admin token, an open cluster has tokens, or there are too many.
    #[error(
        "the cluster has {tokens} tokens, which is too many or lacks a non-expiring admin token"
    )]
    Tokens { tokens: usize },
}

/// Returns the first broken invariant. Scans the entire state.
pub fn check(state: &State) -> Result<(), Violation> {
    let mut leases = BTreeSet::new();
    let mut claimable = 0;
    let mut running = 0;
    let mut expiring = 0;
    let mut of_crons = 0;
    let mut statuses = BTreeMap::new();
    for job in state.jobs.values() {
        check_job(state, job)?;
        *statuses.entry(job.status).or_insert(0) += 1;
        claimable += usize::from(job.is_claimable() && job.hold().is_none());
        running += usize::from(job.counts_as_running());
        expiring += usize::from(job.is_claimable() && job.policy.expires_at.is_some());
        of_crons += usize::from(job.extra().cron.is_some());
        if let Some(lease) = job.lease()
            && (lease > state.last_lease || !leases.insert(lease))
        {
            return Err(Violation::Lease(lease));
        }
    }
    let bytes = state.jobs.values().map(|job| job.parameter_bytes()).sum();
    if bytes != state.parameter_bytes {
        return Err(Violation::ParameterBytes { counted: state.parameter_bytes, bytes });
    }
    let queued = state.queue.len() + state.later.len();
    let in_lines: usize = state.queue.shapes().map(|(.., count)| count).sum();
    if queued != claimable || in_lines != state.queue.len() {
        return Err(Violation::QueueCount { queued, claimable });
    }
    let counted = state.index.running_count();
    if counted != running {
        return Err(Violation::Running { counted, running });
    }
    if state.index.count_of_crons() != of_crons {
        return Err(Violation::Crons);
    }
    if statuses != *state.count_by_status() {
        return Err(Violation::Statuses);
    }
    if state.expiring.len() != expiring || state.paused.len() > limits::PAUSED_QUEUES_MAX {
        return Err(Violation::Paused { paused: state.paused.len() });
    }
    state.workers.keys().try_for_each(|id| check_worker(state, *id))?;
    state.series_are_valid().ok_or(Violation::Series)?;
    state.shared_runs_are_valid().ok_or(Violation::SharedRuns)?;
    check_waits(state)?;
    check_family(state)?;
    if let Some(job) = state.invalid_flow().or_else(|| state.overlooked_run()) {
        return Err(Violation::Flow(job));
    }
    check_configuration(state)?;
    check_declared(state)?;
    if state.crons().any(|cron| state.has_outdated_hold(cron))
        || state.holds != Holds::of(state.jobs.values())
    {
        return Err(Violation::Maintenance);
    }
    if !state.backfills_are_valid() {
        return Err(Violation::Backfills);
    }
    if !state.rules_are_valid() {
        return Err(Violation::Rules);
    }
    if !state.members.are_within_limits() {
        return Err(Violation::Members);
    }
    if !state.remote_workers_are_valid() {
        return Err(Violation::RemoteWorkers);
    }
    check_tokens(state)
}

fn check_job(state: &State, job: &Job) -> Result<(), Violation> {
    if matches!(job.status, Status::Done | Status::Error | Status::Cancel | Status::Deleted) {
        return Err(Violation::FinishedButLive(job.id, job.status));
    }
    let (key, due) = (ListKey::of(job), ListKey::due(job));
    let (is_due, is_later) = (state.queue.contains(job), state.later.contains(&due));
    let is_queued_correctly = if job.is_claimable() && job.hold().is_none() {
        is_due != is_later && is_due == (due <= state.due_cursor)
    } else {
        !is_due && !is_later
    };
    if !is_queued_correctly {
        return Err(Violation::Queued(job.id, job.status));
    }
    check_policy(state, job)?;
    // A job that was blocked when its worker was forgotten is canceled at its release, except under `ReleasedOrphans`.
    let needs_worker = || {
        job.has_process()
            && !job.is_blocked()
            && job.extra().ending.is_none()
            && job.after().is_none()
            && !state.may_be_canceled(job.id)
    };
    if let Some(id) = job.policy.pinned_to()
        && (job.extra().worker.is_some_and(|worker| worker != id)
            || !state.workers.contains_key(&id) && needs_worker())
    {
        return Err(Violation::Pinned(job.id));
    }
    let is_open = job.extra().attempts.last().is_some_and(|attempt| attempt.end.is_none());
    if is_open != (job.status.is_running() && job.extra().ending.is_none() && job.has_process()) {
        return Err(Violation::Attempt(job.id, job.status));
    }
    if let Some(run) = job.running_attempt() {
        let holder = state.workers.get(&run.worker);
        let is_held = holder.is_some_and(|worker| {
            let may_be_disconnected = run.traits.disconnect_timeout.is_some()
                && (run.epoch == worker.epoch || run.lease <= worker.inherited_up_to);
            (worker.is_alive_in(run.epoch) || may_be_disconnected)
                && worker.runs.get(&job.id) == Some(&run.lease)
                && job.extra().worker == Some(worker.id)
        });
        if !is_held {
            return Err(Violation::RunWithoutWorker(job.id));
        }
    }
    let in_list = |action, worker| state.index.keys(action, worker).contains(&key);
    let is_for_cron =
        |id| state.index.of_cron(&job.spec.action, id).is_some_and(|jobs| jobs.contains(&job.id));
    let is_listed = in_list(None, None)
        && in_list(Some(job.spec.action.as_str()), None)
        && job.extra().worker.is_none_or(|worker| in_list(None, Some(worker)))
        && job.extra().cron.is_none_or(|cron| is_for_cron(cron.id));
    if !is_listed {
        return Err(Violation::Listed(job.id));
    }
    let are_numbers_right = job.retries_left <= job.retries_total
        && job.sequence <= state.last_job
        && job.created_at <= state.now
        && job.last_updated <= state.now;
    if !are_numbers_right {
        return Err(Violation::Numbers(job.id));
    }
    let has = |name| job.spec.parameters.as_ref().is_some_and(|all| all.contains_key(name));
    let has_all = job.from_config.iter().all(has) && job.defaulted.iter().all(|what| job.has(what));
    if has_all { Ok(()) } else { Err(Violation::FromConfig(job.id)) }
}

fn check_waits(state: &State) -> Result<(), Violation> {
    if let Some(action) = state.overlooked_action() {
        return Err(Violation::Overlooked(action.clone()));
    }
    let lenders = state.loans().map(|loan| loan.lender);
    let ended = lenders.filter(|id| state.jobs.get(id).is_none_or(|job| job.lease().is_none()));
    let is_queued = |id: &JobId| state.jobs.get(id).is_some_and(|job| state.queue.contains(job));
    let left = state.reservations.keys().copied().filter(|id| !is_queued(id));
    ended.chain(left).next().map_or(Ok(()), |job| Err(Violation::Wait(job)))
}

/// Checks the links between parents and children, and the run tokens.
fn check_family(state: &State) -> Result<(), Violation> {
    for job in state.jobs.values() {
        if job.extra().ending.is_some() != state.family.ending.contains(&job.id)
            || (job.extra().ending.is_some() && job.extra().children.left == 0)
        {
            return Err(Violation::Ending(job.id));
        }
        let children = state.children(job.id);
        let is_right = job.extra().parent.is_none_or(|parent| state.family.has(parent, job.id))
            && u32::try_from(children.len()) == Ok(job.extra().children.left)
            && job.extra().children.failed <= job.extra().children.total
            && state.ancestors(job.id).count() <= limits::GENERATIONS_MAX;
        if !is_right {
            return Err(Violation::Family(job.id));
        }
        let token = job.extra().token.map(TokenId::of);
        let is_found = token
            .is_none_or(|token| state.job_of_token(token).is_some_and(|found| found.id == job.id));
        if !is_found || (token.is_some() && job.running_attempt().is_none()) {
            return Err(Violation::RunToken(job.id));
        }
    }
    if let Some(parent) = state.family.parents().find(|parent| !state.jobs.contains_key(parent)) {
        return Err(Violation::Family(parent));
    }
    let has_token =
        |job: &JobId| state.jobs.get(job).is_some_and(|job| job.extra().token.is_some());
    let without = state
        .family
        .tokens
        .values()
        .copied()
        .chain(state.family.numbers.parents())
        .find(|job| !has_token(job));
    without.map_or(Ok(()), |job| Err(Violation::RunToken(job)))
}

/// Checks the unique-key and expiry indexes. An expired job may only be live while it waits for its children.
fn check_policy(state: &State, job: &Job) -> Result<(), Violation> {
    let holder = job.held_key().map(|key| state.index.unique(&job.spec.action, key));
    let newest = job.debounced_key().map(|key| state.index.debounced(&job.spec.action, key));
    for holder in holder.into_iter().chain(newest) {
        if holder != Some(job.id) {
            return Err(Violation::Unique(job.id, holder.unwrap_or(job.id)));
        }
    }
    let is_expiring =
        job.policy.expires_at.is_some_and(|at| state.expiring.contains(&(at, job.id)));
    let is_right = is_expiring == (job.is_claimable() && job.policy.expires_at.is_some());
    if is_right
        && (!job.extra().is_expired || job.extra().ending.is_some() || job.is_started_workflow())
        && job.extra().retried_by.is_none()
    {
        Ok(())
    } else {
        Err(Violation::Expiring(job.id))
    }
}

/// Checks the crons, action configs and calendars.
fn check_configuration(state: &State) -> Result<(), Violation> {
    let (crons, action_configs) = (state.crons.len(), state.action_configs.len());
    if crons > limits::CRONS_MAX || action_configs > limits::ACTION_CONFIGS_MAX {
        return Err(Violation::TooMany { crons, action_configs });
    }
    if !state.crons.is_consistent() || state.crons.bytes() > limits::CRONS_BYTES_MAX {
        return Err(Violation::Crons);
    }
    let mut generations = BTreeSet::new();
    for cron in state.crons.values() {
        let generation = cron.generation;
        let is_given = generation > Generation::default() && generation <= state.last_generation;
        if !is_given || !generations.insert(generation) {
            return Err(Violation::Generation(generation));
        }
        check_ticks(cron)?;
    }
    if state.calendars_are_valid() { Ok(()) } else { Err(Violation::Calendars) }
}

/// Checks that declared actions have valid revisions, and that removed ones are still in use.
fn check_declared(state: &State) -> Result<(), Violation> {
    let number = state.declared_number;
    let all = || state.declared.values().chain(state.declared.leaving());
    let is_right = state.declared.is_consistent()
        && state.declared.len() <= limits::DECLARED_ACTIONS_MAX
        && number <= state.revision
        && all().all(|action| (1..=number).contains(&action.number))
        && state.declared.leaving().all(|action| state.is_action_in_use(&action.name));
    if is_right { Ok(()) } else { Err(Violation::Declared) }
}

fn check_ticks(cron: &Cron) -> Result<(), Violation> {
    // The last tick may belong to an earlier schedule, and so precede the current anchor.
    let last = cron.last_tick.unwrap_or_default().max(cron.anchor);
    let records = &cron.history.records;
    let are_in_order = cron.next_run.is_none_or(|next| next > last)
        && records.len() <= cron.history.records_max()
        && records.iter().all(|record| record.first <= record.last && record.count > 0)
        && records.iter().zip(records.iter().skip(1)).all(|(one, next)| {
            one.last < next.first || one.last == next.first && one.worker != next.worker
        })
        && records.back().map(|record| record.last) == cron.last_tick;
    if are_in_order { Ok(()) } else { Err(Violation::Ticks(cron.spec.action.clone())) }
}

/// Checks that a closed cluster has a non-expiring admin token, and that an open one has no tokens.
fn check_tokens(state: &State) -> Result<(), Violation> {
    for (id, token) in &state.tokens {
        if *id != token.id || *id != TokenId::of(token.hash) {
            return Err(Violation::Token(*id));
        }
    }
    let tokens = state.tokens.len();
    let has_admin = state.tokens.values().any(|token| token.is_permanent_admin());
    let are_right = if state.is_closed { has_admin } else { tokens == 0 };
    let sign_ins = state.tokens.values().filter(|token| token.sign_in.is_some()).count();
    let fit = sign_ins <= limits::SIGN_INS_MAX
        && tokens - sign_ins <= limits::TOKENS_MAX + limits::TOKENS_RESERVED;
    if are_right && fit { Ok(()) } else { Err(Violation::Tokens { tokens }) }
}

fn check_worker(state: &State, id: WorkerId) -> Result<(), Violation> {
    let Some(worker) = state.workers.get(&id) else { return Ok(()) };
    let is_live = worker.status == WorkerStatus::Running;
    if !is_live && state.disconnected_runs(worker).count() != worker.runs.len() {
        return Err(Violation::DeadHolder(id));
    }
    let mut in_use = CapacityMap::default();
    for (job, lease) in &worker.runs {
        match state.jobs.get(job) {
            Some(job) if job.lease() == Some(*lease) => in_use.take(&job.held_capacity()),
            Some(_) | None => return Err(Violation::WorkerWithoutRun(id, *job, *lease)),
        }
    }
    if in_use == worker.capacity_in_use { Ok(()) } else { Err(Violation::Capacity(id)) }
}
