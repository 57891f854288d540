//! A remote worker's `/healthz` and `/readyz`, in plain HTTP on `machine.health_address`.

use std::convert::Infallible;
use std::net::SocketAddr;

use anyhow::Context as _;
use futures_util::{StreamExt as _, stream};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use stint_worker::Worker;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::limits::{HEALTH_PROBE_TIMEOUT, HEALTH_PROBES_MAX};

/// The server for health probes.
pub(super) struct HealthServer {
    listener: Option<TcpListener>,
    /// The readiness of the current worker, once the process has joined.
    readiness: watch::Sender<Option<watch::Receiver<bool>>>,
}

impl HealthServer {
    /// Opens the port, if one is configured.
    pub(super) fn bind(address: Option<SocketAddr>) -> anyhow::Result<Self> {
        let mut listener = None;
        if let Some(address) = address {
            let failure = || format!("machine.health_address: cannot listen on {address}");
            let bound = stint_tls::bind(address).with_context(failure)?;
            bound.set_nonblocking(true)?;
            listener = Some(TcpListener::from_std(bound)?);
        }
        Ok(Self { listener, readiness: watch::Sender::default() })
    }

    pub(super) fn report_on(&self, worker: &Worker) {
        self.readiness.send_replace(Some(worker.readiness()));
    }

    pub(super) async fn serve(&self) -> Infallible {
        if let Some(listener) = &self.listener {
            let answer = |()| self.answer_next(listener);
            stream::repeat(()).for_each_concurrent(HEALTH_PROBES_MAX, answer).await;
        }
        std::future::pending().await
    }

    async fn answer_next(&self, listener: &TcpListener) {
        let Ok((stream, _)) = listener.accept().await else {
            // The process may be out of descriptors.
            return sleep(HEALTH_PROBE_TIMEOUT).await;
        };
        let service = service_fn(|request: Request<Incoming>| {
            let (status, text) = self.status(request.uri().path());
            std::future::ready(Response::builder().status(status).body(format!("{text}\n")))
        });
        let connection =
            http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
        timeout(HEALTH_PROBE_TIMEOUT, connection).await.ok();
    }

    fn status(&self, path: &str) -> (StatusCode, &'static str) {
        let is_ready = self.readiness.borrow().as_ref().map(|readiness| *readiness.borrow());
        let unavailable = StatusCode::SERVICE_UNAVAILABLE;
        match (path, is_ready) {
            ("/healthz", _) | ("/readyz", Some(true)) => (StatusCode::OK, "ok"),
            ("/readyz", Some(false)) => (unavailable, "the worker has no lease, or is stopping"),
            ("/readyz", None) => (unavailable, "the worker has not joined; see its log"),
            _ => (StatusCode::NOT_FOUND, "a worker serves only /healthz and /readyz"),
        }
    }
}
