//! The client listener, its background tasks and their shutdown.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use stint_consensus::Replica;
use stint_tls::{BoundListener, Carrier, Listener, Server, Socket, Stream};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::either::Either;

use crate::admission::Connected;
use crate::api::{Api, ApiError};
use crate::config::Config;
use crate::error::Error;
use crate::serve::connection;
use crate::serve::frontend::Frontend;
use crate::stopping::stopped;
use crate::{grpc, http, limits};

/// The running gateway. Dropping it stops it immediately, while [`Self::shutdown`] lets requests finish.
#[derive(derive_more::Debug)]
#[debug("Gateway({local_addr})")]
pub struct Gateway {
    local_addr: SocketAddr,
    stop: watch::Sender<bool>,
    api: Arc<Api>,
    tasks: JoinSet<()>,
}

impl Gateway {
    /// Serves HTTP and gRPC on `listener`, with TLS if `tls` is given. Must be called within a Tokio runtime.
    pub fn start(
        listener: impl Into<BoundListener>,
        replica: Replica,
        config: Config,
        tls: Option<Server>,
    ) -> Result<Self, Error> {
        Self::start_on(listener.into(), replica, config, tls)
    }

    /// Is not generic, so that the HTTP server is compiled here, with this crate's optimization level.
    fn start_on(
        listener: BoundListener,
        replica: Replica,
        config: Config,
        tls: Option<Server>,
    ) -> Result<Self, Error> {
        let listener = listener.listen()?;
        let local_addr = listener.local_addr()?;
        let (stop, stopping) = watch::channel(false);
        let api = Arc::new(Api::new(replica.clone(), &config, stopping.clone()));
        let (services, health) = grpc::router(&api);
        let is_encrypted = tls.is_some();
        let http = http::router(&api);
        let ip = local_addr.ip();
        let frontend =
            Frontend::new(Arc::clone(&api), replica, http, services, config, tls.as_ref(), ip);
        let frontend = Arc::new(frontend);
        let mut tasks = JoinSet::new();
        tasks.spawn(accept(listener, tls, frontend, stopping.clone()));
        tasks.spawn({
            let api = Arc::clone(&api);
            async move { health.run(&api, stopping).await }
        });
        tasks.spawn({
            let api = Arc::clone(&api);
            async move { api.run_metrics().await }
        });
        let gateway_api = Arc::clone(&api);
        tasks.spawn(async move { api.run_hub().await });
        tracing::info!(address = %local_addr, is_encrypted, "serving clients");
        Ok(Self { local_addr, stop, api: gateway_api, tasks })
    }

    /// Returns the address that the gateway listens on.
    pub const fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Fails readiness probes but keeps serving, so that load balancers can move traffic away before the
    /// shutdown.
    pub fn leave(&self) {
        self.api.leave();
    }

    /// Stops accepting connections, ends all streams, and gives active requests [`Config::shutdown_grace`] to
    /// finish. Returns when all connections are closed.
    pub async fn shutdown(mut self) {
        self.stop.send_replace(true);
        while let Some(outcome) = self.tasks.join_next().await {
            if let Err(error) = outcome {
                tracing::error!(%error, "gateway task panicked");
            }
        }
    }
}

/// Accepts connections until the gateway stops, then drains them.
async fn accept(
    listener: Listener,
    tls: Option<Server>,
    frontend: Arc<Frontend>,
    mut stopping: watch::Receiver<bool>,
) {
    let config = frontend.config().clone();
    let slots = frontend.connections();
    let mut connections = JoinSet::new();
    loop {
        let slot = tokio::select! {
            () = stopped(&mut stopping) => break,
            slot = slots.acquire_slot() => slot,
        };
        let accepted = tokio::select! {
            () = stopped(&mut stopping) => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, peer)) => match slots.admit(slot, peer.ip()) {
                Ok(permit) => {
                    let tls = tls.as_ref().map(|tls| tls.with_readiness(frontend.is_ready_now()));
                    let opened = open(stream, peer, tls, config.handshake_timeout);
                    // Box the handshake, so that a long-lived connection does not keep its kilobytes.
                    let (opened, frontend) = (Box::pin(opened), Arc::clone(&frontend));
                    connections.spawn(serve(opened, peer, permit, frontend, stopping.clone()));
                }
                Err(reason) if tls.is_none() => {
                    if let Either::Left(stream) = stream {
                        reject(&stream, &reason);
                    }
                }
                // Do not spend a TLS handshake on a connection that is over the limit.
                Err(_) => {}
            },
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection");
                tokio::time::sleep(limits::ACCEPT_PAUSE).await;
            }
        }
        while connections.try_join_next().is_some() {}
    }
    drop(listener);
    drain(connections, config.shutdown_grace).await;
}

/// Waits for the handshake, then serves the connection.
async fn serve(
    opened: impl Future<Output = Option<Socket>>,
    peer: SocketAddr,
    permit: Connected,
    frontend: Arc<Frontend>,
    mut stopping: watch::Receiver<bool>,
) {
    let opened = tokio::select! {
        () = stopped(&mut stopping) => None,
        opened = opened => opened,
    };
    if let Some(stream) = opened {
        connection::serve(stream, peer, permit, frontend, stopping).await;
    }
}

/// Performs the TLS handshake, if any. The connection holds its slot meanwhile.
async fn open(
    stream: Either<TcpStream, Box<dyn Carrier>>,
    peer: SocketAddr,
    tls: Option<Server>,
    timeout: Duration,
) -> Option<Socket> {
    let stream = match stream {
        Either::Left(stream) => stream,
        Either::Right(carrier) => return Some(Socket::Right(carrier)),
    };
    configure_socket(&stream);
    let Some(tls) = tls else { return Some(Socket::Left(Stream::Left(stream))) };
    let accepted = tls.accept(stream, timeout).await;
    // Any client can trigger this at will, so log it only at debug level.
    accepted
        .inspect_err(|why| tracing::debug!(%peer, %why, "TLS handshake failed"))
        .ok()
        .map(Socket::Left)
}

/// Disables Nagle's algorithm so that small responses are sent at once, and enables keepalive to detect dead
/// peers.
fn configure_socket(stream: &TcpStream) {
    let keepalive =
        TcpKeepalive::new().with_time(limits::PING_INTERVAL).with_interval(limits::PING_TIMEOUT);
    let outcome =
        stream.set_nodelay(true).and_then(|()| SockRef::from(stream).set_tcp_keepalive(&keepalive));
    if let Err(error) = outcome {
        tracing::debug!(%error, "failed to set socket options");
    }
}

async fn drain(mut connections: JoinSet<()>, grace: Duration) {
    let all_ended = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(grace, all_ended).await.is_err() {
        tracing::warn!(
            count = connections.len(),
            "shutdown grace period expired; closing connections"
        );
        connections.shutdown().await;
    }
}

/// Writes an error to a refused plain-text connection. It never blocks, so a client that is not reading is
/// simply disconnected.
fn reject(stream: &TcpStream, reason: &ApiError) {
    let response = http::closing_response(reason);
    if let Err(error) = stream.try_write(&response) {
        tracing::debug!(%error, "failed to send the rejection");
    }
}
