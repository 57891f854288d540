//! Changes the parameters or the time of a retry, or of a job that is waiting.

use std::sync::Arc;

use stint_core::{
    Command, Feature, Job, JobSpec, NewJob, Parameters, Refusal, Reply, Span, Timestamp,
};
use stint_proto::v0;

use super::jobs::{check_spec_size, unexpected_reply};
use super::patterns::Patterns;
use super::submission::{encoded, start_time};
use super::{Api, ApiError, Caller, JobView};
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
}

impl Correction {
    pub(crate) fn from_request(request: v0::RetryJobRequest) -> Result<Self, ApiError> {
        let (at, delay) = start_time(request.scheduled_at, &request.delay)?;
        let parameters = encoded(request.parameters, request.encodings)?.unwrap_or_default();
        Ok(Self { parameters, without: request.without, at, delay, is_update: request.update })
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
        let given = correction.parameters.clone();
        check_spec_size("retry", &JobSpec { parameters: Some(given), ..spec.clone() })?;
        let all = spec.parameters.get_or_insert_default();
        if let Some(name) =
            correction.without.iter().find(|name| !all.remove(name) && !correction.is_update)
        {
            let problem = format!("the job has no parameter {:?}", shown(name));
            return Err(ApiError::invalid_value("without", problem));
        }
        all.overlay(&correction.parameters);
        self.check_no_imitation(caller, spec)?;
        Patterns::default().check(&self.replica, spec)
    }

    /// Corrects or moves a job that is waiting. Returns `None` if it is not, or if a retry would change nothing.
    pub(super) async fn change_waiting(
        &self,
        caller: &Caller,
        job: &Arc<Job>,
        correction: &Correction,
    ) -> Result<Option<JobView>, ApiError> {
        let has_parameters = correction.has_parameters();
        if !job.can_move() || has_parameters && !job.has_own_parameters() {
            return Ok(None);
        }
        let mut spec = job.spec.clone();
        self.correct(caller, &mut spec, correction)?;
        let parameters = spec.parameters.filter(|_| has_parameters);
        let (now, level) = self.replica.with_state(|state| (state.now(), state.level()));
        let Correction { at, mut delay, is_update, .. } = *correction;
        let has_time = at.is_some() || delay.is_some();
        let can_update = has_time || level.supports(Feature::LastingWork);
        // A correction of a first try leaves it the time that its submitter chose.
        let has_run = job.retry_from != job.id || job.extra().attempt_count > 0;
        let runs_now = can_update && !has_time && !is_update && (has_run || !has_parameters);
        if runs_now && job.claimable_at() > now {
            delay = Some(Span::ZERO);
        }
        let command = match parameters {
            Some(parameters) if !can_update => Command::Correct { job: job.id, parameters },
            // A job that has moved may be the work of a copy of this call.
            None if at.is_none() && delay.is_none() => {
                return Ok(
                    (is_update || job.extra().is_moved).then(|| self.view(caller, Arc::clone(job)))
                );
            }
            parameters => Command::Update { job: job.id, parameters, at, delay },
        };
        caller.set_job(job.id);
        match self.propose(caller, command).await? {
            Ok(Reply::Submitted(job)) => Ok(Some(self.view(caller, job))),
            Ok(reply) => Err(unexpected_reply(&reply)),
            Err(Refusal::NoSuchJob(id)) => Err(ApiError::Conflict(format!(
                "job {id} is no longer waiting; nothing was changed"
            ))),
            Err(refusal) => Err(refusal.into()),
        }
    }
}
