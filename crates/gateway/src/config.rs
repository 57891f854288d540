//! The gateway's configuration.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use stint_tls::SharedSecret;
use stint_trace::Traces;
use tonic::service::Routes;

use crate::limits;

pub(crate) mod origin;
pub(crate) mod process_info;
pub(crate) mod public_url;
pub(crate) mod single_sign_on;

use origin::Origin;
use process_info::ProcessInfo;
use public_url::PublicUrl;
use single_sign_on::SingleSignOn;

/// The gateway's resource limits and access settings. The default limits suit most hosts.
#[derive(Debug, Clone)]
pub struct Config {
    /// The timeout for a TLS handshake.
    pub handshake_timeout: Duration,
    /// The timeout for a request's headers, from their first byte. Slower clients are disconnected.
    pub head_timeout: Duration,
    /// The timeout for a request's body.
    pub body_timeout: Duration,
    /// How long a connection may stay open without a request.
    pub idle_timeout: Duration,
    /// The age at which an HTTP/2 client is asked to reconnect. Active requests continue.
    pub connection_age: Duration,
    /// How long a write may block because the client is not reading.
    pub write_timeout: Duration,
    /// How long active requests may continue during shutdown.
    pub shutdown_grace: Duration,
    /// The maximum number of open connections. Further ones wait to be accepted.
    pub connections_max: usize,
    /// The maximum number of connections per address. Further ones are closed immediately, with a
    /// `TOO_MANY_REQUESTS` response if they are not encrypted.
    pub connections_per_address: NonZeroU32,
    /// The maximum number of concurrent requests. Further ones get `TOO_MANY_REQUESTS`.
    pub requests_max: usize,
    /// The maximum number of concurrent log streams and watches. One client may use half of them.
    pub followers_max: usize,
    /// The number of writes and single-record reads that run concurrently. Waiting clients are served
    /// round-robin.
    pub calls_at_once: usize,
    /// The number of list pages that are built concurrently. Waiting clients are served round-robin.
    pub pages_at_once: usize,
    /// The time that a request may wait for its turn among either of these.
    pub slot_timeout: Duration,
    /// The rate limit per client, which is a token's user or else an address. Bursts may be twice as large.
    pub requests_per_second: NonZeroU32,
    /// The maximum number of concurrent requests per client.
    pub requests_at_once: NonZeroU32,
    /// Whether requests without a token are accepted. It has no effect once the cluster has had a token.
    pub is_open: bool,
    /// A bearer token that can read `/metrics`, and nothing else. None by default.
    pub metrics_token: Option<SharedSecret>,
    /// The URL at which a proxy serves the cluster. None by default.
    pub public_url: Option<PublicUrl>,
    /// The origins whose pages may read responses in a browser. Empty by default.
    pub allowed_origins: Arc<[Origin]>,
    /// The identity provider through which people can sign in. None by default.
    pub single_sign_on: Option<Arc<SingleSignOn>>,
    /// The log lines and configuration for diagnostics. Empty by default.
    pub process_info: Arc<ProcessInfo>,
    /// The exporter for request traces. Off by default.
    pub traces: Traces,
    /// The gRPC service for remote workers. It authenticates requests itself, and finds the caller's
    /// `SocketAddr` in the request extensions.
    pub workers: Option<Routes>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            handshake_timeout: limits::HANDSHAKE_TIMEOUT,
            head_timeout: limits::HEAD_TIMEOUT,
            body_timeout: limits::BODY_TIMEOUT,
            idle_timeout: limits::IDLE_TIMEOUT,
            connection_age: limits::CONNECTION_AGE,
            write_timeout: limits::WRITE_TIMEOUT,
            shutdown_grace: limits::SHUTDOWN_GRACE,
            connections_max: limits::CONNECTIONS_MAX,
            connections_per_address: limits::CONNECTIONS_PER_ADDRESS,
            requests_max: limits::REQUESTS_MAX,
            followers_max: limits::FOLLOWERS_MAX,
            slot_timeout: limits::SLOT_WAIT_MAX,
            calls_at_once: limits::CALLS_AT_ONCE,
            pages_at_once: limits::pages_at_once(),
            requests_per_second: limits::REQUESTS_PER_SECOND,
            requests_at_once: limits::REQUESTS_AT_ONCE,
            is_open: false,
            metrics_token: None,
            public_url: None,
            allowed_origins: Arc::default(),
            single_sign_on: None,
            process_info: Arc::default(),
            traces: Traces::default(),
            workers: None,
        }
    }
}
