//! Changes the parameters or the time of a retry, or of a job that is waiting.

use std::sync::Arc;

use stint_core::{
    Command, DefaultedFields, Feature, Job, JobId, JobSpec, KeyWait, NewJob, Parameters, Refusal,
    Reply, Span, Timestamp, WaitReason,
};
use stint_proto::v0;

use super::jobs::{check_spec_size, unexpected_reply};
use super::patterns::Patterns;
use super::submission::{encoded, start_time};
use super::{Api, ApiError, Caller, JobView, versions};
use crate::limits::CORRECTION_TRIES_MAX;
use crate::parse::shown;

/// The changes that a request for a retry makes.
#[derive(Debug)]
pub(crate) struct Correction {
    parameters: Parameters,
    without: Vec<String>,
    at: Option<Timestamp>,
    delay: Option<Span>,
    /// Whether the request may only change a waiting job.
    pub(super) is_update: bool,
    if_version: String,
}

impl Correction {
    pub(crate) fn from_request(request: v0::RetryJobRequest) -> Result<Self, ApiError> {
        let (at, delay) = start_time(request.scheduled_at, &request.delay)?;
        let parameters = encoded(request.parameters, request.encodings)?.unwrap_or_default();
        Ok(Self {
            parameters,
            without: request.without,
            at,
            delay,
            is_update: request.update,
            if_version: request.if_version,
        })
    }

    /// Checks that the latest try is the one that the author of the request has seen.
    pub(super) fn check_version(&self, latest: &Job) -> Result<(), ApiError> {
        versions::check("the job", &self.if_version, || Some(versions::of_job(latest)))
    }

    pub(super) fn has_parameters(&self) -> bool {
        !self.parameters.is_empty() || !self.without.is_empty()
    }
}

impl Api {
    pub(super) fn correct_retry(
        &self,
        caller: &Caller,
        retry: &mut NewJob,
        correction: &Correction,
    ) -> Result<(), ApiError> {
        retry.scheduled_at = correction.at;
        if correction.delay.is_some() {
            retry.extra.get_or_insert_default().delay = correction.delay;
        }
        self.correct(caller, &mut retry.spec, correction)
    }

    /// Corrects the parameters, and checks the outcome like a submission.
    fn correct(
        &self,
        caller: &Caller,
        spec: &mut JobSpec,
        correction: &Correction,
    ) -> Result<(), ApiError> {
        if !correction.has_parameters() {
            return Ok(());
        }
        caller.check_may_submit(&spec.action)?;
        let given = correction.parameters.clone();
        check_spec_size("retry", &JobSpec { parameters: Some(given), ..spec.clone() })?;
        let all = spec.parameters.get_or_insert_default();
        if let Some(name) =
            correction.without.iter().find(|name| !all.remove(name) && !correction.is_update)
        {
            let problem = format!("the job has no parameter {:?}", shown(name));
            return Err(ApiError::invalid_value("without", problem));
        }
        if !correction.parameters.is_empty() {
            // The new values have their own version.
            all.remove(Parameters::VERSION);
        }
        all.overlay(&correction.parameters);
        self.check_no_imitation(caller, spec, false)?;
        Patterns::default().check(&self.replica, spec)
    }

    /// Corrects or moves a job that is waiting. Returns `None` if it is not, or if a retry would change nothing. `key` is
    /// the id of the request's idempotency key.
    pub(super) async fn change_waiting(
        &self,
        caller: &Caller,
        job: &Arc<Job>,
        correction: &Correction,
        key: Option<JobId>,
    ) -> Result<Option<JobView>, ApiError> {
        if !job.can_move() || correction.has_parameters() && !job.has_own_parameters() {
            return Ok(None);
        }
        let mut job = Arc::clone(job);
        for _ in 0..CORRECTION_TRIES_MAX {
            let Some(command) = self.change_of(caller, &job, correction, key)? else {
                return Ok(is_as_requested(&job, correction).then(|| self.view(caller, job)));
            };
            caller.set_job(job.id);
            match self.propose(caller, command).await? {
                Ok(Reply::Submitted(job)) => return Ok(Some(self.view(caller, job))),
                Ok(reply) => return Err(unexpected_reply(&reply)),
                // Another correction came first.
                Err(Refusal::AlreadyHandled(id)) => job = self.existing(id).await?,
                Err(Refusal::NoSuchJob(id)) => {
                    let job = self.existing(id).await?;
                    if self.was_updated_by(&job, key) {
                        return Ok(Some(self.view(caller, job)));
                    }
                    let problem = format!("job {id} is no longer waiting; nothing was changed");
                    return Err(ApiError::Conflict(problem));
                }
                Err(refusal) => return Err(refusal.into()),
            }
        }
        Err(ApiError::Conflict(format!(
            "job {} kept changing during this request; try again",
            job.id
        )))
    }

    /// Returns the command that applies a correction to a waiting job, unless there is nothing to record.
    fn change_of(
        &self,
        caller: &Caller,
        job: &Job,
        correction: &Correction,
        key: Option<JobId>,
    ) -> Result<Option<Command>, ApiError> {
        let (mut spec, has_parameters) = (job.spec.clone(), correction.has_parameters());
        self.correct(caller, &mut spec, correction)?;
        let parameters = spec.parameters.filter(|_| has_parameters);
        let (now, level) = self.replica.with_state(|state| (state.now(), state.level()));
        let Correction { at, mut delay, is_update, .. } = *correction;
        let has_time = at.is_some() || delay.is_some();
        if !has_time && !level.supports(Feature::LastingWork) {
            return Ok(parameters.map(|parameters| Command::Correct { job: job.id, parameters }));
        }
        // A correction of work that has never run leaves it the time that its submitter chose.
        let has_run = job.chain_for_retry().attempts > 0;
        let is_held = || {
            let reason = self.replica.with_state(|state| state.why_waiting(job));
            matches!(reason, Some(WaitReason::Key { wait: KeyWait::Held(_), .. }))
        };
        if !has_time
            && !is_update
            && (has_run || !has_parameters)
            && (job.claimable_at() > now || is_held())
        {
            delay = Some(Span::ZERO);
        }
        let changes = has_parameters || at.is_some() || delay.is_some();
        let replaces = has_parameters.then(|| job.parameters_fingerprint());
        let defaulted = DefaultedFields::default();
        Ok((changes || key.is_some() && is_as_requested(job, correction)).then_some(
            Command::Update { job: job.id, parameters, at, delay, replaces, key, defaulted },
        ))
    }
}

/// Checks whether a request that changes nothing succeeds. A job that has moved may be the work of a copy of the call,
/// and a blocked retry has returned with its predecessor.
fn is_as_requested(job: &Job, correction: &Correction) -> bool {
    correction.is_update || job.extra().is_moved || job.is_blocked() && job.retry_from != job.id
}
