//! Finds a replica that accepts a remote worker.
//!
//! Each address is retried independently, so that an unresponsive one cannot delay the others while the lease
//! runs out. However, handshakes from all workers at once can keep busy replicas from electing a leader. A
//! connection is therefore reused while its replica responds, and the backoff grows with the search time.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use stint_credentials::reason;
use stint_worker_api::Error;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::{Code, Status};

use super::route::{Client, Route};
use crate::limits::{BACKOFF_DIVISOR, BACKOFF_MAX, BACKOFF_MIN, CALL_TIMEOUT};

/// Returns the first address at which `call` succeeds, with its result. Retries until `limit`, or forever
/// without one, unless the cluster rejects the worker.
pub(super) async fn first<T, Called: Future<Output = Result<T, Status>>>(
    route: &Route,
    addresses: &[String],
    head_start: Duration,
    limit: Option<Duration>,
    call: impl Fn(Client) -> Called,
) -> Result<(String, T), Error> {
    let call = &call;
    let attempt = |address: String, mut kept: Option<Client>, pause: Duration| async move {
        sleep(pause).await;
        let calling = Box::pin(async {
            let client = match kept.take() {
                Some(client) => client,
                None => route.open(&address).await?,
            };
            let outcome = call(client.clone()).await;
            // Reconnect at the maximum backoff: behind a load balancer, a new connection may reach a healthy
            // replica.
            let is_answer = |status: &Status| std::error::Error::source(status).is_none();
            kept =
                (pause < BACKOFF_MAX && outcome.as_ref().is_err_and(is_answer)).then_some(client);
            outcome
        });
        let outcome = timeout(CALL_TIMEOUT, calling).await;
        (
            address,
            kept,
            outcome.unwrap_or_else(|_| Err(Status::unavailable("the replica does not answer"))),
        )
    };
    let started = Instant::now();
    let end = started + limit.unwrap_or_default();
    let (mut untried, mut attempts) = (addresses.iter(), FuturesUnordered::new());
    let mut failures = Failures::default();
    while !addresses.iter().all(|address| failures.is_refused_by(address)) {
        attempts
            .extend(untried.next().map(|address| attempt(address.clone(), None, Duration::ZERO)));
        let (address, kept, outcome) = tokio::select! {
            biased;
            Some(ended) = attempts.next() => ended,
            () = sleep(head_start), if untried.len() > 0 => continue,
            () = sleep_until(end), if limit.is_some() => {
                return Err(Error::Unavailable(failures.describe()));
            }
        };
        match outcome {
            Ok(answer) => return Ok((address, answer)),
            Err(status) => failures.record(&address, &status)?,
        }
        let pause = (started.elapsed() / BACKOFF_DIVISOR).clamp(BACKOFF_MIN, BACKOFF_MAX);
        attempts.push(attempt(address, kept, pause));
    }
    Err(Error::Refused(failures.describe()))
}

/// The last failure of each address, and whether it was a rejection.
#[derive(Default)]
struct Failures(BTreeMap<String, (String, bool)>);

impl Failures {
    /// Records a failure. Returns an error if every replica would give the same rejection.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other codes may be temporary")]
    fn record(&mut self, address: &str, status: &Status) -> Result<(), Error> {
        let is_ours = status.metadata().contains_key(crate::wire::VERDICT);
        let failure = match status.code() {
            Code::Unauthenticated if is_ours => return Err(Error::Forgotten),
            Code::InvalidArgument if is_ours => return Err(Error::Refused(reason(status))),
            Code::FailedPrecondition | Code::PermissionDenied => (reason(status), true),
            Code::Unauthenticated | Code::Unimplemented => {
                ("not a replica, or too old to accept remote workers".to_owned(), true)
            }
            _ => (reason(status), false),
        };
        if self.0.get(address).is_none_or(|(_, was_refusal)| *was_refusal != failure.1) {
            tracing::warn!(address, reason = failure.0, "the worker cannot connect to a replica");
        }
        self.0.insert(address.to_owned(), failure);
        Ok(())
    }

    fn is_refused_by(&self, address: &str) -> bool {
        self.0.get(address).is_some_and(|(_, is_refusal)| *is_refusal)
    }

    fn describe(&self) -> String {
        let mut by_reason = BTreeMap::<&str, Vec<&str>>::new();
        for (address, (reason, _)) in &self.0 {
            by_reason.entry(reason).or_default().push(address);
        }
        let all = by_reason
            .iter()
            .map(|(reason, addresses)| format!("{}: {reason}", addresses.join(", ")));
        all.reduce(|all, one| format!("{all}; {one}")).unwrap_or("no replica answers".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn retries_back_off_and_reuse_one_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addresses = [listener.local_addr().unwrap().to_string()];
        let calls = Cell::new(0);
        let call = |_| {
            calls.set(calls.get() + 1);
            std::future::ready(Err::<(), _>(Status::unavailable("no leader")))
        };
        let limit = Some(BACKOFF_MIN * 20);
        let error =
            first(&Route::default(), &addresses, BACKOFF_MIN, limit, call).await.unwrap_err();
        assert!(error.to_string().ends_with("no leader"), "{error}");
        assert!(calls.get() <= 13, "{} calls, and a constant backoff would make 20", calls.get());
        listener.set_nonblocking(true).unwrap();
        assert_eq!(listener.incoming().map_while(Result::ok).count(), 1);
    }
}
