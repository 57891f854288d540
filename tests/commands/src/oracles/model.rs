//! A deliberately naive model of the state machine, built on lists and linear searches.
//!
//! It was written from the design, not from the code. It shares the record types (`Job`, `Worker`, `Outcome`)
//! so that whole outcomes can be compared, but none of the logic.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_checkers::transitions;
use stint_core::{
    ActionName, CapacityMap, ClaimScope, Command, DefaultedField, DefaultedFields, Ending, Event,
    Job, JobId, JobSpec, LazyExtra, LeaseId, Names, NewJob, Outcome, Parts, Policy, QueuePause,
    Refusal, Reply, Status, Timestamp, Worker, limits,
};

use self::configuration::Configuration;
use self::declared::Declared;
use self::failures::Unresolved;
use self::tokens::Tokens;

mod actions;
mod claims;
pub(crate) mod configuration;
mod declared;
mod defaults;
mod disconnect;
mod failures;
mod family;
mod members;
mod policies;
mod queries;
mod runs;
mod ticks;
mod tokens;
mod workers;

pub(crate) type Answer = Result<Reply, Refusal>;

/// A live or finished job.
pub(crate) struct Entry {
    pub(crate) job: Job,
    pub(crate) is_finished: bool,
    /// The spec as submitted. For a retry, the spec of the failed job.
    pub(crate) submitted: JobSpec,
    /// The retries as submitted, or `None` if they came from the action.
    pub(crate) submitted_retries: Option<u32>,
}

#[derive(Default)]
pub(crate) struct Model {
    pub(crate) now: u64,
    pub(crate) sequence: u64,
    /// The number of jobs created before the model started.
    jobs_before: u64,
    pub(crate) last_lease: u64,
    /// Jobs up to this position are due. It only lags behind the clock during a flood of due jobs.
    due_up_to: (u64, OptionalJobId),
    /// All jobs ever created, in order.
    pub(crate) jobs: Vec<Entry>,
    /// All workers. Their runs and used capacity are recomputed on demand.
    pub(crate) workers: Vec<Worker>,
    /// The finished jobs in order, each with the entry that ended it.
    pub(crate) ended: Vec<(u64, JobId)>,
    /// The entry that ended the last job forgotten before the model started.
    forgotten_before: u64,
    pub(crate) unresolved: Vec<Unresolved>,
    /// The job at which the search for outdated defaults continues.
    pub(crate) refresh_from: Option<JobId>,
    pub(crate) configuration: Configuration,
    pub(crate) declared: Declared,
    pub(crate) tokens: Tokens,
    /// The actions whose queues are paused.
    pub(crate) paused: BTreeMap<ActionName, QueuePause>,
    pub(crate) members: members::Members,
    /// The feature level, or 0 if it was never raised.
    pub(crate) level: u32,
    /// The status transitions that were taken.
    pub(crate) rows: BTreeSet<(Status, Status)>,
    pub(crate) observed: Observed,
    events: Vec<Event>,
}

/// The decisions of the state in the current entry that the model checks by rules, instead of predicting them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Observed {
    pub(crate) claimed: Vec<JobId>,
    /// The capacity of each job after the entry.
    pub(crate) needs: BTreeMap<JobId, CapacityMap>,
    /// The reservations that the entry has ended or changed, if it has woken the workers for another claim.
    pub(crate) ended: Vec<stint_core::Reservation>,
    /// The reservations after the entry.
    pub(crate) reservations: Vec<stint_core::Reservation>,
}

/// The tie-breaker within one time. `None` sorts before all jobs.
type OptionalJobId = Option<JobId>;

impl Model {
    /// Creates a model from a checkpoint without jobs or workers.
    pub(crate) fn starting_at(parts: &Parts) -> Self {
        assert!(parts.jobs.is_empty() && parts.workers.is_empty(), "the model begins empty");
        Self {
            now: parts.now.as_ms(),
            sequence: parts.sequence,
            jobs_before: parts.last_job,
            last_lease: parts.last_lease.0,
            ended: parts.recently_ended.clone(),
            forgotten_before: parts.recently_ended_floor,
            ..Self::default()
        }
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each command")]
    pub(crate) fn apply(&mut self, at: u64, command: &Command) -> Outcome {
        self.sequence += 1;
        self.now = self.now.max(at);
        self.expire_jobs();
        self.make_due();
        let (level, defaults) = (self.level, self.defaults_named_by(command));
        let reply = match command {
            Command::Tick => Ok(Reply::Ok),
            Command::SubmitAll(_)
            | Command::Renew(_)
            | Command::NumberChildren { .. }
            | Command::ReportWaits(_)
            | Command::ReportLateStart { .. }
            | Command::Correct { .. }
            | Command::ForceCancel { .. }
            | Command::StartMaintenance(_)
            | Command::EndMaintenance { .. }
            | Command::Decide { .. }
            | Command::EndWaits(_)
            | Command::ReportFullTeams(_)
            | Command::ReportSaturation { .. }
            | Command::ReportProgress { .. }
            | Command::RemoteWorkers(_)
            | Command::Report { .. }
            | Command::ReportConditions(_)
            | Command::SetCheckSecret { .. }
            | Command::ResetTime(_)
            | Command::RedateJobs(_)
            | Command::Backfill(_)
            | Command::Secrets(_)
            | Command::TestNotifier { .. } => {
                unreachable!("these need features that are not modeled")
            }
            Command::Submit(new) => self.submit(new),
            Command::Update { job, parameters, at, delay, replaces, key, defaulted } => {
                let is_plain = parameters.is_none() && replaces.is_none() && key.is_none();
                assert!(is_plain && defaulted.iter().count() == 0, "corrections are not modeled");
                self.move_job(
                    *job,
                    delay.map(|delay| Timestamp::from_ms(self.now).plus(delay)).or(*at),
                )
            }
            Command::Cancel { job } => self.cancel(*job),
            Command::Delete { job } => Ok(self.delete(*job)),
            Command::Bulk(bulk) => Ok(self.bulk(bulk)),
            Command::PauseQueue { action, by, reason } => self.pause_queue(action, by, reason),
            Command::ResumeQueue { action } => Ok(self.resume_queue(action)),
            Command::SetCapacity { worker, capacity } => self.set_capacity(*worker, capacity),
            Command::Drain { worker, limit } => self.drain(*worker, *limit),
            Command::Resume { worker } => self.resume(*worker),
            Command::GiveToken { worker, epoch, job, lease, hash, submits: _ } => {
                self.give_token(*worker, *epoch, *job, *lease, *hash)
            }
            Command::Register(new) => self.register(new),
            Command::Offer(new) => self.offer(new),
            Command::Confirm { worker, epoch } => self.confirm(*worker, *epoch),
            Command::Heartbeat { worker, epoch } => self.heartbeat(*worker, *epoch),
            Command::Claim { worker, epoch, scope } => match scope {
                ClaimScope::Any { max, lengths } if lengths.is_empty() => {
                    self.claim(*worker, *epoch, *max)
                }
                _ => unreachable!("series and exemptions are not modeled"),
            },
            Command::AppendLines { worker, epoch, job, lease, first, lines } => {
                self.append(*worker, *epoch, *job, *lease, *first, lines)
            }
            Command::Finish { worker, epoch, runs, .. } => self.finish(*worker, *epoch, runs),
            Command::Leave { worker, epoch } => self.leave(*worker, *epoch),
            Command::Expire { worker, epoch, renewal } => self.expire(*worker, *epoch, *renewal),
            Command::Disconnect(command) => self.disconnect(*command),
            Command::PutCron(new) => self.put_cron(new),
            Command::DeleteCron { cron, undecided } => self.delete_cron(cron, undecided.as_deref()),
            Command::Fire(firings) => self.fire(firings),
            Command::PauseCron { cron } => self.pause_cron(cron, true),
            Command::ResumeCron { cron } => self.pause_cron(cron, false),
            Command::RunCron { cron, job, id_sequence, options: _ } => {
                self.run_cron(cron, *job, *id_sequence)
            }
            Command::PutActionConfig(config) => self.put_action_config(config),
            Command::DeleteActionConfig { action } => self.delete_action_config(action),
            Command::Declare(new) => self.declare(new),
            Command::PutSettings(change) => self.put_settings(change),
            Command::Compact(step) => self.compact(step),
            Command::Close { hash } => Ok(self.close_cluster(*hash)),
            Command::ResetAdmin { hash } => self.reset_admin(*hash),
            Command::ResetAfterRecovery => Ok(self.reset_after_recovery()),
            Command::CreateToken(new) => self.create_token(new),
            Command::RevokeToken { id } => self.revoke_token(*id),
            Command::Members(change) => self.members(change),
            Command::RaiseLevel { to } => self.raise_level(to.get()),
        };
        self.follow_defaults(level, &defaults);
        self.forget_left();
        self.count_revision(command);
        Outcome { reply, events: std::mem::take(&mut self.events) }
    }

    /// Returns the index of the live job with this id.
    pub(crate) fn live(&self, id: JobId) -> Option<usize> {
        self.jobs.iter().position(|entry| !entry.is_finished && entry.job.id == id)
    }

    pub(crate) fn live_jobs(&self) -> impl Iterator<Item = &Job> {
        self.jobs.iter().filter(|entry| !entry.is_finished).map(|entry| &entry.job)
    }

    /// Returns whether the job can be claimed once it is due.
    pub(crate) fn is_claimable_status(job: &Job) -> bool {
        [Status::Waiting, Status::WorkerDead, Status::WorkerShutdown].contains(&job.status)
            && job.extra().ending.is_none()
    }

    pub(crate) fn is_due(&self, job: &Job) -> bool {
        (due_at(job).as_ms(), Some(job.id)) <= self.due_up_to
    }

    /// Makes claimable jobs due in order of time and id. A flood continues in the next entry.
    fn make_due(&mut self) {
        let mut places: Vec<_> = self
            .live_jobs()
            .filter(|job| Self::is_claimable_status(job) && !self.is_due(job))
            .map(|job| (due_at(job).as_ms(), Some(job.id)))
            .filter(|(time, _)| *time <= self.now)
            .collect();
        places.sort_unstable();
        let is_flood = places.len() >= limits::PROMOTIONS_PER_ENTRY_MAX;
        places.truncate(limits::PROMOTIONS_PER_ENTRY_MAX);
        self.due_up_to = match places.last() {
            Some(last) if is_flood => *last,
            _ => self.due_up_to.max((self.now, Some(JobId::from_bytes([0xff; 16])))),
        };
        for id in places.into_iter().filter_map(|(_, id)| id) {
            let i = self.live(id).expect("it was just found");
            self.emit(Event::Due, i);
        }
    }

    fn submit(&mut self, new: &NewJob) -> Answer {
        if let Some(i) = self.live(new.id) {
            let (job, written) = (&self.jobs[i].job, self.jobs[i].submitted_retries);
            // Zero retries and unspecified retries are indistinguishable if the action has no default.
            let is_none = job.retries_total == 0 && new.retries.unwrap_or(0) == 0;
            let is_same = self.jobs[i].submitted == new.spec
                && (written == new.retries || is_none)
                && job.extra().parent == new.parent.map(|parent| parent.job)
                && job.policy == new.policy
                && job.retry_from == new.retry_from.unwrap_or(new.id);
            let same = Reply::Submitted(Arc::new(job.clone()));
            return if is_same { Ok(same) } else { Err(Refusal::IdTaken(new.id)) };
        }
        if let Some(answer) = self.find_duplicate(new.id, new.id_sequence) {
            return answer;
        }
        if let Some(job) = new.retry_from
            && new.extra.as_ref().is_some_and(|extra| extra.is_only_retry)
        {
            self.check_unhandled(job)?;
        }
        if let Some(twin) = self.job_with_same_key(new) {
            self.bring_forward(twin, new);
            return Ok(Reply::Submitted(Arc::new(self.jobs[twin].job.clone())));
        }
        let i = self.create_with_defaults(new)?;
        if let Some(job) = new.retry_from {
            self.events.push(Event::Retried { job, by: new.id });
            self.take_over(i);
        }
        self.announce_new(i);
        Ok(Reply::Submitted(Arc::new(self.jobs[i].job.clone())))
    }

    /// Creates a job with the defaults from its action and action config.
    fn create_with_defaults(&mut self, new: &NewJob) -> Result<usize, Refusal> {
        self.admit(new)?;
        new.parent.map_or(Ok(()), |parent| self.takes_child(parent))?;
        let scheduled_at = new.scheduled_at.unwrap_or(Timestamp::from_ms(self.now));
        let (spec, retries, from_config, defaulted) = if new.retry_from.is_none() {
            self.with_defaults(new)?
        } else {
            // A retry must satisfy the action's current declarations.
            if let Some(offer) = self.offered(&new.spec.action) {
                let parameters = new.spec.parameters.clone().unwrap_or_default();
                Self::as_declared(&new.spec.action, &offer, &parameters)?;
            }
            let (spec, retries, defaulted) = if self.level >= 10 {
                self.with_options(new.spec.clone(), new.retries)
            } else {
                (new.spec.clone(), new.retries.unwrap_or(0), DefaultedFields::default())
            };
            (spec, retries, BTreeSet::new(), defaulted)
        };
        let retry_from = new.retry_from.unwrap_or(new.id);
        let i = self.create(new.id, retry_from, spec, scheduled_at, retries, retries);
        self.jobs[i].submitted = new.spec.clone();
        if defaulted.contains(DefaultedField::Retries) {
            self.jobs[i].submitted_retries = None;
        }
        self.jobs[i].job.policy = new.policy.clone();
        self.jobs[i].job.from_config = from_config.into_iter().collect();
        self.jobs[i].job.extra_mut().parent = new.parent.map(|parent| parent.job);
        let parent =
            new.parent.and_then(|parent| self.live(parent.job)).filter(|_| self.level >= 6);
        self.jobs[i].job.extra_mut().scheduled =
            parent.map(|parent| self.jobs[parent].job.scheduled_time());
        self.jobs[i].job.defaulted = defaulted;
        self.jobs[i].job.extra_mut().retry_chain = new.retry_chain;
        Ok(i)
    }

    /// Returns the reply if the submission is a duplicate, or if that cannot be ruled out.
    fn find_duplicate(&self, id: JobId, id_sequence: u64) -> Option<Answer> {
        let forgotten = self.ended.len().saturating_sub(limits::RECENTLY_ENDED_MAX);
        let (forgotten, remembered) = self.ended.split_at(forgotten);
        if remembered.iter().any(|(_, ended)| *ended == id) {
            return Some(Ok(Reply::SubmittedBefore(id)));
        }
        let forgotten_up_to = forgotten.last().map_or(self.forgotten_before, |(entry, _)| *entry);
        (id_sequence < forgotten_up_to).then_some(Err(Refusal::SubmitTooLate(id)))
    }

    /// Checks the limits that a simulated submission can hit.
    fn admit(&self, new: &NewJob) -> Result<(), Refusal> {
        self.known(&new.spec.action)?;
        over_limit(u64::from(new.retries.unwrap_or(0)), u64::from(limits::RETRIES_MAX))?;
        new.spec.capacity_map.as_ref().map_or(Ok(()), |map| capacity_limits(self.level, map))?;
        self.admit_policy(new)
    }

    fn known(&self, action: &str) -> Result<(), Refusal> {
        let is_offered = self.workers.iter().any(|w| w.actions.contains_key(action));
        let built_in = ["sleep", "false", "noop", "webhook", "onlinegc_joblogs"];
        let is_declared = self.declared.actions.iter().any(|one| one.name == action);
        if is_offered || is_declared || built_in.contains(&action) {
            Ok(())
        } else {
            Err(Refusal::NoSuchAction(action.to_owned()))
        }
    }

    fn create(
        &mut self,
        id: JobId,
        retry_from: JobId,
        spec: JobSpec,
        scheduled_at: Timestamp,
        retries_left: u32,
        retries_total: u32,
    ) -> usize {
        let now = Timestamp::from_ms(self.now);
        let submitted = spec.clone();
        let job = Job {
            is_delayed: false,
            id,
            retry_from,
            spec,
            status: Status::Waiting,
            sequence: self.jobs_before
                + u64::try_from(self.jobs.len()).expect("a small number")
                + 1,
            created_at: now,
            scheduled_at,
            last_updated: now,
            retries_left,
            retries_total,
            from_config: Names::default(),
            submitter: None,
            defaulted: DefaultedFields::default(),
            policy: Policy::default(),
            extra: LazyExtra::default(),
        };
        let submitted_retries = Some(retries_total);
        self.jobs.push(Entry { job, is_finished: false, submitted, submitted_retries });
        self.jobs.len() - 1
    }

    fn announce_new(&mut self, i: usize) {
        self.count_child(i);
        self.emit(Event::Submitted, i);
        if self.is_due(&self.jobs[i].job) {
            self.emit(Event::Due, i);
        }
    }

    fn cancel(&mut self, id: JobId) -> Answer {
        let i = self.live(id).ok_or(Refusal::NoSuchJob(id))?;
        if Self::is_claimable_status(&self.jobs[i].job) {
            self.end(i, Status::Cancel);
        } else {
            self.ask_to_stop(i);
        }
        Ok(Reply::Ok)
    }

    fn delete(&mut self, id: JobId) -> Reply {
        match self.live(id) {
            // Finished jobs are the history's concern.
            None => {
                if self.level >= 10 {
                    self.mark_handled(id);
                } else {
                    self.drop_unresolved(id);
                }
                self.events.push(Event::Deleted(id));
            }
            Some(i) if Self::is_claimable_status(&self.jobs[i].job) => self.end(i, Status::Deleted),
            Some(i) => {
                self.jobs[i].job.extra_mut().delete_requested = true;
                self.ask_to_stop(i);
            }
        }
        Reply::Ok
    }

    /// Asks the worker to stop the job. Every request emits the event again.
    fn ask_to_stop(&mut self, i: usize) {
        self.jobs[i].job.extra_mut().cancel_requested = true;
        if self.jobs[i].job.status == Status::Running {
            self.set_status(i, Status::CancelRequest);
        }
        self.emit(Event::CancelRequested, i);
        self.cancel_children(i);
    }

    fn set_status(&mut self, i: usize, to: Status) {
        let from = self.jobs[i].job.status;
        assert!(transitions::is_allowed(from, to), "invalid status transition: {from} {to}");
        self.rows.insert((from, to));
        self.jobs[i].job.status = to;
        self.jobs[i].job.last_updated = Timestamp::from_ms(self.now);
    }

    /// Ends the job with `status` once its children have finished.
    fn end(&mut self, i: usize, status: Status) {
        self.conclude(i, Ending::Final(status));
    }

    fn fail(&mut self, i: usize) {
        self.conclude(i, Ending::Failure);
    }

    /// Finishes the job with `status`, and deletes it if that was requested.
    fn finish_job(&mut self, i: usize, status: Status) {
        self.conclude_error(i, status);
        self.set_status(i, status);
        if self.jobs[i].job.extra().delete_requested && status != Status::Deleted {
            self.set_status(i, Status::Deleted);
        }
        self.jobs[i].is_finished = true;
        self.ended.push((self.sequence, self.jobs[i].job.id));
        self.emit(Event::Ended, i);
        self.resolve(i);
    }

    fn emit(&mut self, event: fn(Arc<Job>) -> Event, i: usize) {
        self.events.push(event(Arc::new(self.jobs[i].job.clone())));
    }

    fn next_lease(&mut self) -> LeaseId {
        self.last_lease += 1;
        LeaseId(self.last_lease)
    }
}

/// Returns the time from which a worker may claim the job.
pub(crate) fn due_at(job: &Job) -> Timestamp {
    job.extra().snoozed_until.unwrap_or(job.scheduled_at)
}

/// Returns the job's non-zero capacity needs.
pub(crate) fn need_of(job: &Job) -> BTreeMap<String, u64> {
    let map = job.spec.capacity_map.iter().flat_map(CapacityMap::iter);
    map.map(|(name, amount)| (name.to_owned(), amount)).filter(|(_, amount)| *amount > 0).collect()
}

/// Checks a limit. The description is empty because it is not compared.
fn over_limit(got: u64, limit: u64) -> Result<(), Refusal> {
    if got <= limit { Ok(()) } else { Err(Refusal::OverLimit { what: "".into(), got, limit }) }
}

fn capacity_limits(level: u32, map: &CapacityMap) -> Result<(), Refusal> {
    let most = if level >= 10 { 1 << 50 } else { 1 << 32 };
    map.iter().try_for_each(|(_, amount)| over_limit(amount, most))
}
