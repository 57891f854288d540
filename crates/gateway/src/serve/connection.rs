//! Serves one connection, either HTTP/1.1 or HTTP/2 with prior knowledge, and closes it if it is idle or too
//! slow.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use parking_lot::Mutex;
use stint_tls::{Socket, Stream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::Instant;

use crate::admission::{Client, Connected, Connections, Permit};
use crate::api::ApiError;
use crate::config::Config;
use crate::limits;
use crate::serve::frontend::Frontend;
use crate::serve::inbound::LargeBody;
use crate::serve::stream::ClientStream;
use crate::stopping::stopped;

/// The activity of a connection, from which its timeouts are evaluated.
#[derive(Debug)]
pub(crate) struct Activity {
    peer: SocketAddr,
    /// `peer` as audit records have it, formatted once for all requests.
    peer_text: Arc<str>,
    opened: Instant,
    /// Whether the peer presented a valid worker certificate.
    is_certified: bool,
    connections: Arc<Connections>,
    permit: Mutex<Connected>,
    followers: Arc<Semaphore>,
    requests: AtomicUsize,
    /// The number of `requests` that are worker streams. A proxy may multiplex several with other requests.
    workers: AtomicUsize,
    has_seen_request: AtomicBool,
    /// When the last request ended, in milliseconds since `opened`.
    quiet_since: AtomicU64,
    /// When the first byte of the next request arrived, in milliseconds since `opened` plus one. 0 if none
    /// has.
    head_since: AtomicU64,
    has_read: AtomicBool,
    is_http2: AtomicBool,
}

/// A guard that counts a request as active until its response has been sent.
#[derive(Debug)]
pub(crate) struct InFlight {
    activity: Arc<Activity>,
    _request: Option<OwnedSemaphorePermit>,
    large_body: OnceLock<LargeBody>,
    permit: OnceLock<Permit>,
    is_worker: bool,
}

/// The result of checking a connection's timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// The connection is in use or has been idle only briefly.
    Fine,
    /// The idle timeout has expired.
    Idle,
    /// The timeout for a request's headers has expired.
    Slow,
}

impl Activity {
    fn new(
        stream: &Socket,
        peer: SocketAddr,
        connections: Arc<Connections>,
        permit: Connected,
    ) -> Self {
        Self {
            peer,
            peer_text: peer.to_string().into(),
            opened: Instant::now(),
            is_certified: matches!(stream, Socket::Left(Stream::Right(tls)) if tls.is_certified()),
            connections,
            permit: Mutex::new(permit),
            followers: Arc::new(Semaphore::new(limits::FOLLOWERS_PER_CONNECTION_MAX)),
            requests: AtomicUsize::new(0),
            workers: AtomicUsize::new(0),
            has_seen_request: AtomicBool::new(false),
            quiet_since: AtomicU64::new(0),
            head_since: AtomicU64::new(0),
            has_read: AtomicBool::new(false),
            is_http2: AtomicBool::new(false),
        }
    }

    pub(crate) const fn peer(&self) -> SocketAddr {
        self.peer
    }

    pub(crate) fn peer_text(&self) -> Arc<str> {
        Arc::clone(&self.peer_text)
    }

    pub(crate) const fn is_certified(&self) -> bool {
        self.is_certified
    }

    /// Returns the connection's permits for log streams and watches.
    pub(crate) fn followers(&self) -> Arc<Semaphore> {
        Arc::clone(&self.followers)
    }

    /// Returns whether more than one request is active.
    pub(crate) fn is_busy(&self) -> bool {
        self.requests.load(Ordering::Relaxed) > 1
    }

    fn has_only_workers(&self) -> bool {
        let workers = self.workers.load(Ordering::Relaxed);
        workers > 0 && workers >= self.requests.load(Ordering::Relaxed)
    }

    /// Returns whether to ask the client to reconnect. The peer's port provides jitter, so that connections
    /// opened together do not reconnect together. This applies only to HTTP/2: closing an HTTP/1.1 connection
    /// can race with a request.
    fn is_old(&self, age: Duration) -> bool {
        let extra = age / 256 * u32::from(self.peer.port() % 64);
        self.is_http2.load(Ordering::Relaxed)
            && self.workers.load(Ordering::Relaxed) == 0
            && self.opened.elapsed() >= age.saturating_add(extra)
    }

    /// Inspects outgoing bytes for a reset of the first request. h2 resets a request with an invalid
    /// `:authority` before we see it, and has no option to accept it. The only trace is the frame:
    /// `RST_STREAM` with `PROTOCOL_ERROR` (RFC 9113, 6.4).
    pub(crate) fn writes(&self, bytes: &[u8]) {
        let is_reset = |frame: &[u8]| matches!(frame, [0, 0, 4, 3, 0, _, _, _, _, 0, 0, 0, 1]);
        if !self.has_seen_request.load(Ordering::Relaxed) && bytes.windows(13).any(is_reset) {
            self.connections.log_malformed(self.peer.ip());
        }
    }

    fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Records incoming bytes. The first bytes of a connection identify the HTTP version.
    pub(crate) fn has_read(&self, bytes: &[u8]) {
        if !self.has_read.swap(true, Ordering::Relaxed) {
            self.is_http2.store(bytes.starts_with(b"PRI"), Ordering::Relaxed);
        }
        if self.requests.load(Ordering::Relaxed) == 0 && !self.is_http2.load(Ordering::Relaxed) {
            let now = self.elapsed_ms().saturating_add(1);
            // Only the first byte of a request starts the timer, so keep an existing value.
            let _first =
                self.head_since.compare_exchange(0, now, Ordering::Relaxed, Ordering::Relaxed);
        }
    }

    /// Starts tracking a request whose headers have arrived.
    pub(crate) fn begin(self: &Arc<Self>, request: Option<OwnedSemaphorePermit>) -> Arc<InFlight> {
        self.count(request, false)
    }

    /// Starts tracking an accepted worker stream. It does not count against the limits on client requests and
    /// connections.
    pub(crate) fn begin_worker_stream(self: &Arc<Self>) -> Arc<InFlight> {
        if let Some(permit) = self.connections.worker_permit() {
            *self.permit.lock() = permit;
        }
        self.workers.fetch_add(1, Ordering::Relaxed);
        self.count(None, true)
    }

    fn count(
        self: &Arc<Self>,
        request: Option<OwnedSemaphorePermit>,
        is_worker: bool,
    ) -> Arc<InFlight> {
        self.has_seen_request.store(true, Ordering::Relaxed);
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.head_since.store(0, Ordering::Relaxed);
        let activity = Arc::clone(self);
        Arc::new(InFlight {
            activity,
            _request: request,
            large_body: OnceLock::new(),
            permit: OnceLock::new(),
            is_worker,
        })
    }

    fn verdict(&self, config: &Config) -> Verdict {
        if self.requests.load(Ordering::Relaxed) > 0 {
            return Verdict::Fine;
        }
        let is_older = |since: u64, timeout: Duration| {
            u128::from(self.elapsed_ms().saturating_sub(since)) >= timeout.as_millis()
        };
        let head_since = self.head_since.load(Ordering::Relaxed);
        if head_since > 0 && is_older(head_since, config.head_timeout) {
            return Verdict::Slow;
        }
        let quiet_since = self.quiet_since.load(Ordering::Relaxed);
        if is_older(quiet_since, config.idle_timeout) { Verdict::Idle } else { Verdict::Fine }
    }
}

impl InFlight {
    pub(crate) fn activity(&self) -> &Activity {
        &self.activity
    }

    /// Holds a large-body permit until the request ends.
    pub(crate) fn keep(&self, large_body: LargeBody) {
        // A body becomes large at most once, so the cell is empty.
        let _unused = self.large_body.set(large_body);
    }

    /// Returns the admitted client, or the peer's address if the request has not been admitted.
    pub(crate) fn client(&self) -> Client {
        let anonymous = || Client::new(None, self.activity.peer.ip());
        self.permit.get().map_or_else(anonymous, |permit| permit.client().clone())
    }

    /// Holds the client's concurrency permit until the request ends, and charges its rate limit.
    pub(crate) fn occupy(&self, permit: Permit) -> Result<(), ApiError> {
        // A request is admitted only once, so the cell is empty.
        self.permit.get_or_init(|| permit).consume_token(Instant::now())
    }

    /// Returns whether the request holds one of its client's concurrency permits.
    pub(crate) fn has_permit(&self) -> bool {
        self.permit.get().is_some()
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.activity.quiet_since.store(self.activity.elapsed_ms(), Ordering::Relaxed);
        if self.is_worker {
            self.activity.workers.fetch_sub(1, Ordering::Relaxed);
        }
        self.activity.requests.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Serves a connection until it closes or times out, or until its requests finish after shutdown.
pub(crate) async fn serve(
    stream: Socket,
    peer: SocketAddr,
    permit: Connected,
    frontend: Arc<Frontend>,
    mut stopping: watch::Receiver<bool>,
) {
    let config = frontend.config();
    let activity = Arc::new(Activity::new(&stream, peer, frontend.connections(), permit));
    let wire = ClientStream::new(stream, Arc::clone(&activity), config.write_timeout);
    let service = service_fn(|request| {
        let (frontend, activity) = (Arc::clone(&frontend), Arc::clone(&activity));
        // The connection keeps its last request's future allocated. Boxing keeps that small for long-lived
        // streams.
        Box::pin(frontend.handle(activity, request))
    });
    let builder = builder();
    let mut connection = pin!(builder.serve_connection(TokioIo::new(wire), service));
    // Checking at half the shortest timeout detects any expiry within 1.5 times that timeout.
    let shortest = config.head_timeout.min(config.idle_timeout).min(config.connection_age);
    let period = (shortest / 2).max(Duration::from_millis(1));
    let mut check_timer = pin!(tokio::time::sleep(period));
    let (mut is_stopping, mut is_ending, mut is_idle) = (false, false, false);
    loop {
        tokio::select! {
            () = stopped(&mut stopping), if !is_stopping => is_stopping = true,
            outcome = connection.as_mut() => {
                if let Err(error) = outcome {
                    tracing::debug!(error, "connection closed with an error");
                }
                return;
            }
            () = check_timer.as_mut() => match activity.verdict(config) {
                Verdict::Fine => is_idle = false,
                Verdict::Slow => return,
                Verdict::Idle if is_idle => return,
                Verdict::Idle => is_idle = true,
            },
        }
        let pause = match (is_stopping, activity.has_only_workers()) {
            // Worker streams never end by themselves, and their leases would expire if they stayed here.
            (true, true) => return,
            (true, false) => limits::SHUTDOWN_POLL_INTERVAL,
            (false, true) => config.idle_timeout,
            (false, false) => period,
        };
        check_timer.set(tokio::time::sleep(pause));
        if !is_ending && (is_stopping || is_idle || activity.is_old(config.connection_age)) {
            connection.as_mut().graceful_shutdown();
            is_ending = true;
        }
    }
}

/// Configures the limits of both HTTP versions. hyper's header timeout is disabled, because it cannot
/// distinguish slow headers from an idle keep-alive connection.
fn builder() -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().header_read_timeout(None).max_buf_size(limits::HEAD_BYTES_MAX);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(limits::PING_INTERVAL)
        .keep_alive_timeout(limits::PING_TIMEOUT)
        .max_concurrent_streams(limits::STREAMS_PER_CONNECTION_MAX)
        .initial_stream_window_size(limits::STREAM_WINDOW_BYTES)
        .initial_connection_window_size(limits::CONNECTION_WINDOW_BYTES)
        .max_send_buf_size(limits::SEND_BUFFER_BYTES_MAX)
        .max_header_list_size(u32::try_from(limits::HEAD_BYTES_MAX).unwrap_or(u32::MAX));
    builder
}
