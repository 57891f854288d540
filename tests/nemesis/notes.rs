//! Records the clients' requests and responses, with their times.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::Value;
use stint_core::JobId;
use stint_promises::{Answer, Ask, Call};

use crate::harness::http;
use crate::harness::records::shown;

/// The outcome of a request.
#[derive(Debug, Clone)]
pub(super) enum Outcome {
    /// Success, with the returned record, if any.
    Done(Value),
    /// A definite failure that changed nothing: the status and error code.
    Refused(u16, #[expect(dead_code, reason = "printed when a check fails")] String),
    /// No response, or one that reports an unknown outcome.
    Unknown(#[expect(dead_code, reason = "printed when a check fails")] String),
}

/// The history of one cell's clients.
#[derive(Debug, Default)]
pub(super) struct Notes {
    calls: Mutex<Vec<Call>>,
    /// The accepted jobs, which clients may cancel, delete and read.
    known: Mutex<Vec<JobId>>,
    /// The numbered output lines that a log stream delivered for each job.
    lines: Mutex<BTreeMap<JobId, Vec<(u64, String)>>>,
}

fn held<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Notes {
    pub(super) fn add(&self, call: Call) {
        if let (Ask::Submit(_), Answer::Done(_), Some(job)) = (&call.ask, &call.answer, call.job) {
            held(&self.known).push(job);
        }
        held(&self.calls).push(call);
    }

    pub(super) fn calls(&self) -> Vec<Call> {
        held(&self.calls).clone()
    }

    pub(super) fn known(&self) -> Vec<JobId> {
        held(&self.known).clone()
    }

    pub(super) fn followed(&self, id: JobId, lines: Vec<(u64, String)>) {
        held(&self.lines).insert(id, lines);
    }

    pub(super) fn lines(&self) -> BTreeMap<JobId, Vec<(u64, String)>> {
        held(&self.lines).clone()
    }
}

impl Outcome {
    pub(super) fn of(answer: Result<http::Answer, String>) -> Self {
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) => return Self::Unknown(error),
        };
        if matches!(answer.status, 200..=202) {
            return Self::Done(answer.json());
        }
        if answer.status == 204 {
            return Self::Done(Value::Null);
        }
        let Ok(json) = serde_json::from_str::<Value>(&answer.body) else {
            return Self::Unknown(format!("{answer:?}"));
        };
        // After an internal error, the request may or may not have taken effect.
        if json["errors"][0]["detail"]["outcome"] == "unknown" || answer.status == 500 {
            return Self::Unknown(answer.body);
        }
        Self::Refused(answer.status, answer.error_code())
    }

    /// Converts the outcome for the checkers.
    pub(super) fn brief(&self) -> Answer {
        match self {
            Self::Done(job) => Answer::Done(shown(job)),
            Self::Refused(404, _) => Answer::NotFound,
            Self::Refused(status, _) => Answer::Refused(*status),
            Self::Unknown(_) => Answer::Unknown,
        }
    }
}

/// Summarizes the outcomes and the slowest response time.
pub(super) fn summary(calls: &[Call]) -> String {
    let count = |is: fn(&Answer) -> bool| calls.iter().filter(|call| is(&call.answer)).count();
    let longest = calls.iter().map(|call| call.ended.saturating_sub(call.began)).max();
    format!(
        "{} ok, {} refused, {} unknown, slowest {:.1} s",
        count(|answer| matches!(answer, Answer::Done(_))),
        count(|answer| matches!(answer, Answer::Refused(_) | Answer::NotFound)),
        count(|answer| *answer == Answer::Unknown),
        longest.unwrap_or(Duration::ZERO).as_secs_f32()
    )
}
