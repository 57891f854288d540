//! Changes the parameters of a retry, or of a job that is waiting for a worker.

use std::collections::BTreeMap;

use stint_core::{Command, Job, JobSpec};

use super::jobs::check_spec_size;
use super::patterns::Patterns;
use super::{Api, ApiError, Caller, JobView};
use crate::parse::shown;

/// The changes to a job's parameters.
#[derive(Debug)]
pub(crate) struct Correction {
    pub(crate) parameters: BTreeMap<String, String>,
    pub(crate) without: Vec<String>,
}

impl Correction {
    pub(super) fn is_empty(&self) -> bool {
        self.parameters.is_empty() && self.without.is_empty()
    }
}

impl Api {
    /// Applies a correction, and checks the outcome like a submission.
    pub(super) fn correct(
        &self,
        caller: &Caller,
        spec: &mut JobSpec,
        correction: &Correction,
    ) -> Result<(), ApiError> {
        if correction.is_empty() {
            return Ok(());
        }
        let given = correction.parameters.clone().into();
        check_spec_size("retry", &JobSpec { parameters: Some(given), ..spec.clone() })?;
        let all = spec.parameters.get_or_insert_default();
        if let Some(name) = correction.without.iter().find(|name| !all.remove(name)) {
            let problem = format!("the job has no parameter {:?}", shown(name));
            return Err(ApiError::invalid_value("without", problem));
        }
        for (name, value) in &correction.parameters {
            all.insert(name.clone(), value.clone());
        }
        self.check_no_imitation(caller, spec)?;
        Patterns::default().check(&self.replica, spec)
    }

    pub(super) async fn correct_waiting(
        &self,
        caller: &Caller,
        job: &Job,
        correction: &Correction,
    ) -> Result<JobView, ApiError> {
        let mut spec = job.spec.clone();
        self.correct(caller, &mut spec, correction)?;
        let parameters = spec.parameters.unwrap_or_default();
        self.created(caller, Command::Correct { job: job.id, parameters }, job.id).await
    }
}
