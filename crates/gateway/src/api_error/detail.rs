//! The machine-readable details of errors, which spare clients from parsing messages.

use super::ApiError;

impl ApiError {
    /// Returns the machine-readable details.
    pub(crate) fn detail(&self) -> Vec<(&'static str, String)> {
        match self {
            Self::InvalidField { field, expected, got } => {
                vec![("field", field.clone()), ("expected", expected.clone()), ("got", got.clone())]
            }
            Self::InvalidValue { field, problem } => {
                vec![("field", field.clone()), ("problem", problem.clone())]
            }
            Self::NoSuchJob(id) => vec![("jobID", id.clone())],
            Self::NoSuchWorker(id) => vec![("workerID", id.clone())],
            Self::Compacted { oldest, .. } => vec![("oldest", oldest.to_string())],
            Self::NoSuchInvitation(id) => vec![("invitationID", id.clone())],
            Self::NoSuchToken(id) => vec![("tokenID", id.clone())],
            Self::NoSuchMember(id) => vec![("replicaID", id.clone())],
            Self::NoSuchCron(cron) => {
                let name = cron.name.iter().map(|name| ("name", name.to_string()));
                std::iter::once(("action", cron.action.to_string())).chain(name).collect()
            }
            Self::NoSuchActionConfig(action) => vec![("action", action.clone())],
            Self::OutcomeUnknown(_) => vec![("outcome", "unknown".to_owned())],
            Self::SubmissionUnknown { job, .. } => {
                vec![("outcome", "unknown".to_owned()), ("jobID", job.to_string())]
            }
            Self::Located { error, name, place } => {
                error.detail().into_iter().chain([(*name, place.clone())]).collect()
            }
            Self::InvalidJson(_)
            | Self::InvalidParameters(_)
            | Self::NoSuchAction(_)
            | Self::NoSuchCheck(_)
            | Self::NoSuchNotifier(_)
            | Self::NoSuchRevision { .. }
            | Self::NoSuchSecret(_)
            | Self::NoSuchMaintenance(_)
            | Self::NotAuthenticated(_)
            | Self::NotAuthorized(_)
            | Self::NotFound(_)
            | Self::NotAllowed(_)
            | Self::NotAcceptable
            | Self::Conflict(_)
            | Self::TooLarge { .. }
            | Self::UnsupportedMediaType(_)
            | Self::TooSlow(_)
            | Self::TooManyRequests(_)
            | Self::NoLeader(_)
            | Self::InsufficientStorage(_)
            | Self::Internal(_) => Vec::new(),
        }
    }

    /// Prefixes the error with the job's index in a batch, and adds the detail `jobIndex`.
    pub(crate) fn in_batch(mut self, index: usize) -> Self {
        if let Self::InvalidField { field, .. } | Self::InvalidValue { field, .. } = &mut self {
            *field = format!("jobs[{index}].{field}");
        } else if let Self::InvalidJson(message)
        | Self::InvalidParameters(message)
        | Self::NoSuchAction(message)
        | Self::Conflict(message)
        | Self::TooManyRequests(message) = &mut self
        {
            *message = format!("jobs[{index}]: {message}");
        } else {
            return self;
        }
        self.located("jobIndex", index.to_string())
    }

    /// Adds a detail that says which part of the request the error is about.
    pub(crate) fn located(self, name: &'static str, place: String) -> Self {
        Self::Located { error: Box::new(self), name, place }
    }

    /// Returns the error without its location.
    pub(crate) fn cause(&self) -> &Self {
        if let Self::Located { error, .. } = self { error.cause() } else { self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_in_a_batch_has_the_index_of_its_job() {
        let plain = ApiError::TooManyRequests("the queue is full".to_owned());
        let located = plain.clone().in_batch(17);
        assert_eq!(located.detail(), [("jobIndex", "17".to_owned())]);
        assert_eq!((located.codes(), located.is_retryable()), (plain.codes(), true));
    }

    #[test]
    fn released_clients_find_the_index_in_the_message() {
        let whole = ApiError::Conflict("the key is taken".to_owned()).in_batch(17);
        assert_eq!(whole.to_string(), "jobs[17]: the key is taken");
        let of_field = ApiError::invalid_value("deadline", "too long").in_batch(17);
        assert_eq!(of_field.to_string(), "jobs[17].deadline: too long");
    }
}
