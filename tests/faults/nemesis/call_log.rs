//! Records the clients' requests and responses, with their times.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use serde_json::Value;
use stint_checkers::{Call, CallKind, CallResult};
use stint_core::JobId;

use crate::support::records::job_response;
use crate::support::{http, lock};

/// The outcome of a request.
#[derive(Debug, Clone)]
pub(super) enum Outcome {
    /// Success, with the returned record, if any.
    Success(Value),
    /// A definite failure that changed nothing: the status and error code.
    Rejected(u16, #[expect(dead_code, reason = "printed when a check fails")] String),
    /// No response, or one that reports an unknown outcome.
    Unknown(#[expect(dead_code, reason = "printed when a check fails")] String),
}

/// The requests and responses of all clients during one cell of the test matrix.
#[derive(Debug, Default)]
pub(super) struct CallLog {
    calls: Mutex<Vec<Call>>,
    /// The accepted jobs, which clients may cancel, delete and read.
    accepted_jobs: Mutex<Vec<JobId>>,
    /// The numbered output lines that a log stream delivered for each job.
    lines: Mutex<BTreeMap<JobId, Vec<(u64, String)>>>,
}

impl CallLog {
    pub(super) fn add(&self, call: Call) {
        if let (CallKind::Submit(_), CallResult::Success(_), Some(job)) =
            (&call.kind, &call.result, call.job)
        {
            lock(&self.accepted_jobs).push(job);
        }
        lock(&self.calls).push(call);
    }

    pub(super) fn calls(&self) -> Vec<Call> {
        lock(&self.calls).clone()
    }

    pub(super) fn accepted_jobs(&self) -> Vec<JobId> {
        lock(&self.accepted_jobs).clone()
    }

    pub(super) fn add_followed_lines(&self, id: JobId, lines: Vec<(u64, String)>) {
        lock(&self.lines).insert(id, lines);
    }

    pub(super) fn lines(&self) -> BTreeMap<JobId, Vec<(u64, String)>> {
        lock(&self.lines).clone()
    }
}

impl Outcome {
    pub(super) fn from_response(response: Result<http::Response, String>) -> Self {
        let response = match response {
            Ok(response) => response,
            Err(error) => return Self::Unknown(error),
        };
        if matches!(response.status, 200..=202) {
            return Self::Success(response.json());
        }
        if response.status == 204 {
            return Self::Success(Value::Null);
        }
        let Ok(json) = serde_json::from_str::<Value>(&response.body) else {
            return Self::Unknown(format!("{response:?}"));
        };
        // After an internal error, the request may or may not have taken effect.
        if json["errors"][0]["detail"]["outcome"] == "unknown" || response.status == 500 {
            return Self::Unknown(response.body);
        }
        Self::Rejected(response.status, response.error_code())
    }

    /// Converts the outcome for the checkers.
    pub(super) fn to_call_result(&self) -> CallResult {
        match self {
            Self::Success(job) => CallResult::Success(job_response(job)),
            Self::Rejected(404, _) => CallResult::NotFound,
            Self::Rejected(status, _) => CallResult::Rejected(*status),
            Self::Unknown(_) => CallResult::Unknown,
        }
    }
}

/// Summarizes the outcomes and the slowest response time.
pub(super) fn summary(calls: &[Call]) -> String {
    let count = |matches: fn(&CallResult) -> bool| {
        calls.iter().filter(|call| matches(&call.result)).count()
    };
    let longest = calls.iter().map(|call| call.ended.saturating_sub(call.started)).max();
    format!(
        "{} ok, {} refused, {} unknown, slowest {:.1} s",
        count(|result| matches!(result, CallResult::Success(_))),
        count(|result| matches!(result, CallResult::Rejected(_) | CallResult::NotFound)),
        count(|result| *result == CallResult::Unknown),
        longest.unwrap_or(Duration::ZERO).as_secs_f32()
    )
}
