//! The client, and the loop that sends one call to the replicas until one responds.

pub(crate) mod builder;

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryFutureExt as _;
use futures_util::future::BoxFuture;
use tonic::{Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use crate::error::{Code, Error, Failure};
use crate::limits;
use crate::transport::bearer::{Authorized, Bearer};
use crate::transport::delivery::Delivery;
use crate::transport::endpoints::{Endpoint, Endpoints};
use crate::transport::reason::Reason;
use crate::transport::retry::{AttemptError, Failover, GeneratedKey, Retry, Timeouts};
use builder::Builder;

/// A client for one cluster. Clones share their connections.
#[derive(Debug, Clone)]
pub struct Client {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    endpoints: Endpoints,
    bearer: Bearer,
    timeouts: Timeouts,
    prefers_leader: bool,
    generates_keys: bool,
}

type AnyMessage = Box<dyn Any + Send>;
type AnyCall<'a> = BoxFuture<'a, Result<Response<AnyMessage>, Status>>;

impl Client {
    /// Returns a builder for a new client.
    ///
    /// ```
    /// let client = stint_client::Client::builder()
    ///     .endpoints(["http://127.0.0.1:7401", "http://127.0.0.1:7402"])
    ///     .build()?;
    /// # Ok::<(), stint_client::Error>(())
    /// ```
    pub fn builder() -> Builder {
        Builder::default()
    }

    pub(crate) fn endpoints(&self) -> &Endpoints {
        &self.inner.endpoints
    }

    /// Returns an authenticated channel to this replica.
    pub(crate) fn channel(&self, endpoint: &Endpoint, delivery: Option<Delivery>) -> Authorized {
        Authorized::new(endpoint.channel(delivery), self.inner.bearer.clone())
    }

    /// Returns a channel whose streams get empty messages while they are quiet.
    pub(crate) fn channel_with_heartbeats(&self, endpoint: &Endpoint) -> Authorized {
        Authorized::new(endpoint.channel(None), self.inner.bearer.with_heartbeats())
    }

    pub(crate) fn failover(&self) -> Failover {
        Failover::begin(&self.inner.endpoints, self.inner.timeouts)
    }

    /// Returns the retry policy of a call with this idempotency key, which it generates if it is empty.
    pub(crate) fn ensure_key(&self, key: &mut String) -> Retry {
        if !key.is_empty() {
            return Retry::Keyed;
        }
        let Some(generated) = self.inner.generates_keys.then(GeneratedKey::new).flatten() else {
            return Retry::Unsafe;
        };
        *key = generated.to_string();
        Retry::Generated(generated)
    }

    /// Sends a read, starting at the replica that responded last.
    pub(crate) async fn call<T, F>(&self, rpc: impl Fn(Authorized) -> F + Sync) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<Response<T>, Status>> + Send,
    {
        self.send(self.failover(), limits::ATTEMPT_TIMEOUT, Retry::Keyed, rpc).await
    }

    /// Sends a write, starting at the leader.
    pub(crate) async fn change<T, F>(
        &self,
        policy: Retry,
        rpc: impl Fn(Authorized) -> F + Sync,
    ) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<Response<T>, Status>> + Send,
    {
        self.change_within(limits::ATTEMPT_TIMEOUT, policy, rpc).await
    }

    /// Like `change`, with a custom timeout for each attempt.
    pub(crate) fn change_within<T, F>(
        &self,
        longest: Duration,
        policy: Retry,
        rpc: impl Fn(Authorized) -> F + Sync,
    ) -> impl Future<Output = Result<T, Error>>
    where
        T: Send + 'static,
        F: Future<Output = Result<Response<T>, Status>> + Send,
    {
        self.send(self.failover_for_write(), longest, policy, rpc)
    }

    pub(crate) fn failover_for_write(&self) -> Failover {
        let mut failover = self.failover();
        if self.inner.prefers_leader {
            failover.prefer_leader(self.endpoints());
        }
        failover
    }

    /// Tries the replicas in turn until one responds, or until a retry would be unsafe.
    pub(crate) async fn send<T, F>(
        &self,
        failover: Failover,
        longest: Duration,
        policy: Retry,
        rpc: impl Fn(Authorized) -> F + Sync,
    ) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<Response<T>, Status>> + Send,
    {
        let erased = |channel| -> AnyCall<'_> {
            Box::pin(rpc(channel).map_ok(|all| all.map(|one| -> AnyMessage { Box::new(one) })))
        };
        let message = self.send_erased(failover, longest, policy, &erased).await?;
        Ok(*message.downcast().expect("the call returns this type"))
    }

    /// Takes trait objects, so that the loop is compiled once and not for each method of the API.
    async fn send_erased<'a>(
        &self,
        mut failover: Failover,
        longest: Duration,
        policy: Retry,
        rpc: &(dyn Fn(Authorized) -> AnyCall<'a> + Sync),
    ) -> Result<AnyMessage, Error> {
        let endpoints = self.endpoints();
        // The latest attempt that may have taken effect.
        let mut lost: Option<Failure> = None;
        let extra = self.prepare(&mut failover, longest, policy).await;
        let error = loop {
            let attempt_timeout = failover.attempt_timeout(longest);
            let original = Delivery::default();
            let (first, mut copies) = (failover.number, Vec::new());
            let asked = self.race(&mut failover, extra, original.clone(), &mut copies, rpc);
            let answer = tokio::time::timeout(attempt_timeout, asked).await;
            let endpoint = failover.endpoint(endpoints);
            // A copy gets the same refusal as the original, unless the cause passes.
            let is_final = |status: &Status| failover.number == first && is_final_refusal(status);
            let is_other_open = if failover.number == first {
                copies.iter().any(Delivery::may_have_arrived)
            } else {
                original.may_have_arrived()
            };
            if is_other_open
                && !answer.as_ref().is_ok_and(|it| it.as_ref().err().is_none_or(is_final))
            {
                let reason = "the call was also sent to another replica".to_owned();
                lost = Some(Failure { endpoint: endpoint.url.clone(), reason });
            }
            let failure = match answer {
                Ok(Ok(response)) => {
                    failover.record_response(endpoints);
                    failover.record_headers(endpoints, response.metadata());
                    return Ok(response.into_inner());
                }
                Ok(Err(status)) => {
                    failover.record_headers(endpoints, status.metadata());
                    AttemptError::of(&status)
                }
                Err(_) if original.may_have_arrived() => AttemptError::timeout(attempt_timeout),
                Err(_) => AttemptError::NoEffect(Reason::timeout(attempt_timeout)),
            };
            let reason = match failure {
                AttemptError::Refused(code, message) => {
                    failover.record_response(endpoints);
                    let (endpoint, is_repetition) = (endpoint.url.clone(), lost.is_some());
                    break Error::Refused { code, message, endpoint, is_repetition };
                }
                AttemptError::Unknown(reason) if policy == Retry::Unsafe => {
                    failover.record_failure(endpoints, &reason);
                    let (endpoint, reason) = (endpoint.url.clone(), reason.text);
                    return Err(Error::OutcomeUnknown { endpoint, reason });
                }
                AttemptError::Unknown(reason) => {
                    lost = Some(Failure {
                        endpoint: endpoint.url.clone(),
                        reason: reason.text.clone(),
                    });
                    reason
                }
                AttemptError::NoEffect(reason) => reason,
            };
            if let Err(error) = failover.advance(endpoints, reason).await {
                break error;
            }
        };
        // Any other error would tell the caller that it can repeat the call.
        if let (Retry::Generated(key), Some(Failure { endpoint, reason })) = (policy, lost) {
            let reason =
                format!("{reason}; retrying with the idempotency key {key} failed: {error}");
            return Err(Error::OutcomeUnknown { endpoint, reason });
        }
        Err(error)
    }

    /// Returns the time that a replica may need beyond that of a usual call, or `None` if the call must not be copied.
    async fn prepare(
        &self,
        failover: &mut Failover,
        longest: Duration,
        policy: Retry,
    ) -> Option<Duration> {
        if matches!(policy, Retry::Keyed | Retry::Generated(_)) {
            return Some(failover.held + longest.saturating_sub(limits::ATTEMPT_TIMEOUT) / 8);
        }
        if self.endpoints().len() > 1 && !self.endpoints().hedging.is_busy() {
            self.find_live_replica(failover).await;
        }
        None
    }

    /// Sends a call to the current replica and, if it is overdue by `extra`, to the next one that answers. If that is
    /// first, `failover` moves there. `copies` tells whether each copy may have arrived.
    async fn race<'a>(
        &self,
        failover: &mut Failover,
        extra: Option<Duration>,
        original: Delivery,
        copies: &mut Vec<Delivery>,
        rpc: &(dyn Fn(Authorized) -> AnyCall<'a> + Sync),
    ) -> Result<Response<AnyMessage>, Status> {
        let (endpoints, first) = (self.endpoints(), failover.number);
        let ask = async |number, delivery| {
            let began = tokio::time::Instant::now();
            (
                rpc(self.channel(endpoints.get(number), Some(delivery))).await,
                number,
                began.elapsed(),
            )
        };
        let copy = async {
            if let Some(extra) = extra {
                endpoints.hedging.overdue(extra).await;
                // A single address may be a proxy, which chooses another replica.
                for number in first + 1..first + endpoints.len().max(2) {
                    let delivery = Delivery::default();
                    copies.push(delivery.clone());
                    let answer = ask(number, delivery).await;
                    match answer
                        .0
                        .as_ref()
                        .err()
                        .filter(|it| !is_final_refusal(it))
                        .map(AttemptError::of)
                    {
                        None => return answer,
                        Some(AttemptError::Unknown(_)) => {}
                        Some(_) => drop(copies.pop()),
                    }
                }
            }
            std::future::pending().await
        };
        let (answer, number, took) = tokio::select! {
            biased;
            answer = ask(first, original) => answer,
            answer = copy => answer,
        };
        if answer.as_ref().err().is_none_or(is_final_refusal) {
            endpoints
                .hedging
                .record(extra.filter(Duration::is_zero).map(|_| took), number != first);
        }
        if number != first {
            failover.switch_to(endpoints, number);
        }
        answer
    }

    /// Moves past silent and unready replicas with a harmless call, before one that must not be sent twice.
    async fn find_live_replica(&self, failover: &mut Failover) {
        let check = |channel| -> AnyCall<'_> {
            let answer =
                async { HealthClient::new(channel).check(HealthCheckRequest::default()).await };
            Box::pin(answer.map_ok(|all| all.map(|one| -> AnyMessage { Box::new(one) })))
        };
        let (longest, mut copies) =
            (failover.attempt_timeout(limits::HANDSHAKE_TIMEOUT) / 2, Vec::new());
        let search = async {
            for _ in 0..self.endpoints().len() {
                let (extra, delivery) = (Some(Duration::ZERO), Delivery::default());
                let answer = self.race(failover, extra, delivery, &mut copies, &check).await.ok();
                let health =
                    answer.and_then(|it| it.into_inner().downcast::<HealthCheckResponse>().ok());
                if health.is_none_or(|health| health.status() == ServingStatus::Serving) {
                    return;
                }
                failover.switch_to(self.endpoints(), failover.number + 1);
            }
        };
        drop(tokio::time::timeout(longest, search).await);
    }
}

fn is_final_refusal(status: &Status) -> bool {
    matches!(AttemptError::of(status), AttemptError::Refused(code, _) if code != Code::TooManyRequests)
}
