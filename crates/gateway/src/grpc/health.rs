//! The gRPC health service. Every service is `SERVING` while the replica is ready, as in `/readyz`.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;

use futures_util::{Stream, stream};
use stint_proto::service;
use tokio::sync::watch;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health as Service, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use crate::api::Api;
use crate::limits;
use crate::operation::Operation;
use crate::stopping::stopped;

/// Polls readiness on behalf of all health watchers.
pub(crate) struct Health(Arc<watch::Sender<bool>>);

/// The implementation of the health service.
#[derive(Clone)]
pub(super) struct HealthService {
    api: Arc<Api>,
    /// The result of the latest poll. Receivers are woken after every poll.
    seen: Arc<watch::Sender<bool>>,
    names: Arc<BTreeSet<&'static str>>,
}

type StatusStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

/// The state of one health watch.
struct Watch {
    seen: watch::Receiver<bool>,
    stopping: watch::Receiver<bool>,
    /// Whether the service exists. An unknown service's status never changes.
    is_known: bool,
    now: ServingStatus,
    last_sent: Option<ServingStatus>,
}

impl Health {
    /// Creates the poller and the service.
    pub(super) fn new(api: &Arc<Api>) -> (Self, HealthServer<HealthService>) {
        let seen = Arc::new(watch::Sender::new(false));
        // The empty name stands for the whole server.
        let names = Operation::ALL.into_iter().map(|operation| operation.grpc().0);
        let names = Arc::new(names.chain([""]).collect());
        let service = HealthService { api: Arc::clone(api), seen: Arc::clone(&seen), names };
        (Self(seen), HealthServer::new(service))
    }

    /// Polls until the gateway stops. It polls only while there are watchers, because each check costs a
    /// request to the leader.
    pub(crate) async fn run(self, api: &Api, mut stopping: watch::Receiver<bool>) {
        loop {
            tokio::select! {
                () = stopped(&mut stopping) => return,
                () = tokio::time::sleep(limits::HEALTH_INTERVAL) => {}
            }
            if self.0.receiver_count() > 0 {
                let is_ready = api.readiness().await.is_ok();
                self.0.send_replace(is_ready);
            }
        }
    }
}

service!(Service for HealthService, WatchStream = StatusStream {
    check(HealthCheckRequest) -> HealthCheckResponse;
    watch(HealthCheckRequest) -> StatusStream;
});

impl HealthService {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        if !self.names.contains(request.get_ref().service.as_str()) {
            return Err(Status::not_found("unknown service"));
        }
        Ok(Response::new(response(status(self.api.readiness().await.is_ok()))))
    }

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<StatusStream>, Status> {
        let seen = self.seen.subscribe();
        // For `Watch`, the protocol reports an unknown service as a status, because it may appear later.
        let is_known = self.names.contains(request.get_ref().service.as_str());
        let now = if is_known {
            status(self.api.readiness().await.is_ok())
        } else {
            ServingStatus::ServiceUnknown
        };
        let watch = Watch { seen, stopping: self.api.stopping(), is_known, now, last_sent: None };
        let updates = stream::unfold(watch, async |mut watch| {
            let next = watch.next().await?;
            Some((Ok(response(next)), watch))
        });
        Ok(Response::new(Box::pin(updates)))
    }
}

impl Watch {
    /// Waits for a status change. Returns `None` after the final status at shutdown.
    async fn next(&mut self) -> Option<ServingStatus> {
        loop {
            let is_stopping = *self.stopping.borrow();
            if is_stopping && self.is_known {
                self.now = ServingStatus::NotServing;
            }
            if self.last_sent.replace(self.now) != Some(self.now) {
                return Some(self.now);
            }
            if is_stopping {
                return None;
            }
            tokio::select! {
                () = stopped(&mut self.stopping) => {}
                changed = self.seen.changed(), if self.is_known => {
                    changed.ok()?;
                    self.now = status(*self.seen.borrow_and_update());
                }
            }
        }
    }
}

fn status(is_ready: bool) -> ServingStatus {
    if is_ready { ServingStatus::Serving } else { ServingStatus::NotServing }
}

fn response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}
