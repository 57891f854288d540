//! Authenticates remote workers, and warns operators about rejected ones.

use std::collections::VecDeque;

use sha2::{Digest as _, Sha256};
use stint_consensus::{Replica, WarningKind};
use stint_core::{State, TokenHash, WorkerId};
use tokio::time::Instant;

use crate::limits::{REFUSAL_TTL, REFUSALS_MAX, WORKER_VERSION_MIN};

/// Returns the hash that the cluster stores for a secret.
pub(super) fn hash(secret: &str) -> TokenHash {
    TokenHash(Sha256::digest(secret).into())
}

/// Returns whether `token` belongs to this remote worker. Comparing hashes leaks nothing about the secret
/// through timing.
pub(super) fn is_known(state: &State, worker: WorkerId, token: TokenHash) -> bool {
    let machine = state.worker(worker).and_then(|worker| worker.remote.as_ref());
    machine.is_some_and(|machine| machine.token == token)
}

/// Checks that the replica can understand the worker. A newer one may be one minor version ahead.
pub(super) fn check_version(worker: &str, replica: &str) -> Result<(), String> {
    let numbers = |version: &str| {
        let mut parts = version.split('.').map(|part| part.parse::<u32>().ok());
        Some((parts.next()??, parts.next()??))
    };
    let Some((theirs, (major, minor))) = numbers(worker).zip(numbers(replica)) else {
        return Err(format!("the worker's version {worker:?} is not valid: upgrade the worker"));
    };
    if theirs < WORKER_VERSION_MIN {
        return Err(format!(
            "the worker's version {worker} is too old for a replica of version {replica}: upgrade the worker"
        ));
    }
    if theirs <= (major, minor + 1) {
        return Ok(());
    }
    Err(format!(
        "the worker's version {worker} is too new for a replica of version {replica}, which accepts workers \
         up to one minor version ahead: upgrade the replicas first"
    ))
}

/// The recently rejected workers. Unauthenticated callers can cause these, so they are kept out of the log.
#[derive(Default)]
pub(super) struct Refusals(VecDeque<(WorkerId, Instant, String)>);

impl Refusals {
    pub(super) fn record(&mut self, replica: &Replica, worker: WorkerId, text: String) {
        let now = Instant::now();
        self.0.retain(|(previous, _, logged)| *previous != worker || *logged != text);
        self.0.push_front((worker, now, text));
        self.0.truncate(REFUSALS_MAX);
        self.publish(replica, now);
    }

    /// Clears the warnings about a worker that has since been accepted.
    pub(super) fn forget(&mut self, worker: WorkerId) {
        self.0.retain(|(previous, ..)| *previous != worker);
    }

    pub(super) fn publish(&mut self, replica: &Replica, now: Instant) {
        self.0.retain(|(_, at, _)| now < *at + REFUSAL_TTL);
        let notices =
            self.0.iter().map(|(worker, _, text)| format!("a worker was refused: {worker} {text}"));
        replica.notice_as("refused workers", WarningKind::RefusedWorker, notices.collect());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_supported_versions_are_admitted() {
        for version in ["0.4.0", "1.8.9", "1.10.0", "1.11.0-rc.1"] {
            assert_eq!(check_version(version, "1.10.2"), Ok(()));
        }
        for (version, problem) in
            [("", "not valid"), ("0.3.9", "too old"), ("1.12.0", "too new"), ("2.0.0", "too new")]
        {
            let message = check_version(version, "1.10.2").unwrap_err();
            assert!(message.contains(problem), "{message}");
        }
    }
}
