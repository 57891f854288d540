//! One connection: HTTP/1.1 or HTTP/2 by prior knowledge, watched so that it cannot be held for
//! nothing.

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
use crate::serve::wire::Wire;
use crate::stopping::stopped;

/// What a connection is doing, as far as it matters for cutting it off.
#[derive(Debug)]
pub(crate) struct Activity {
    peer: SocketAddr,
    opened: Instant,
    /// Whether the other side has shown a worker's certificate.
    is_certified: bool,
    places: Arc<Connections>,
    place: Mutex<Connected>,
    followers: Arc<Semaphore>,
    requests: AtomicUsize,
    /// Of these the streams of workers. A proxy may bring several, among other requests.
    workers: AtomicUsize,
    has_asked: AtomicBool,
    /// Milliseconds from `opened` to the end of the last request.
    quiet_since: AtomicU64,
    /// Milliseconds from `opened` to the first byte after that, and one; 0 while there is none.
    head_since: AtomicU64,
    has_read: AtomicBool,
    is_http2: AtomicBool,
}

/// A request that is under way, until its answer is sent.
#[derive(Debug)]
pub(crate) struct InFlight {
    activity: Arc<Activity>,
    _request: Option<OwnedSemaphorePermit>,
    large_body: OnceLock<LargeBody>,
    place: OnceLock<Permit>,
    is_worker: bool,
}

/// What becomes of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// It is used, or has not been idle for long.
    Fine,
    /// Nothing has been asked for a long time.
    Idle,
    /// The head of a request does not come to its end.
    Slow,
}

impl Activity {
    fn new(stream: &Socket, peer: SocketAddr, places: Arc<Connections>, place: Connected) -> Self {
        Self {
            peer,
            opened: Instant::now(),
            is_certified: matches!(stream, Socket::Left(Stream::Right(tls)) if tls.is_certified()),
            places,
            place: Mutex::new(place),
            followers: Arc::new(Semaphore::new(limits::FOLLOWERS_PER_CONNECTION_MAX)),
            requests: AtomicUsize::new(0),
            workers: AtomicUsize::new(0),
            has_asked: AtomicBool::new(false),
            quiet_since: AtomicU64::new(0),
            head_since: AtomicU64::new(0),
            has_read: AtomicBool::new(false),
            is_http2: AtomicBool::new(false),
        }
    }

    /// Who is at the other end.
    pub(crate) const fn peer(&self) -> SocketAddr {
        self.peer
    }

    pub(crate) const fn is_certified(&self) -> bool {
        self.is_certified
    }

    /// The places of those who follow or watch by this connection.
    pub(crate) fn followers(&self) -> Arc<Semaphore> {
        Arc::clone(&self.followers)
    }

    /// Whether several answers are still to come.
    pub(crate) fn is_busy(&self) -> bool {
        self.requests.load(Ordering::Relaxed) > 1
    }

    fn has_only_workers(&self) -> bool {
        let workers = self.workers.load(Ordering::Relaxed);
        workers > 0 && workers >= self.requests.load(Ordering::Relaxed)
    }

    /// Whether it is time to ask the client to move. Those that came together differ by their ports, and so
    /// do not move together. HTTP/1.1 has no way to ask that cannot cross a request.
    fn is_old(&self, age: Duration) -> bool {
        let extra = age / 256 * u32::from(self.peer.port() % 64);
        self.is_http2.load(Ordering::Relaxed)
            && self.workers.load(Ordering::Relaxed) == 0
            && self.opened.elapsed() >= age.saturating_add(extra)
    }

    /// Bytes go out. h2 resets a request whose `:authority` is no host before we see it, and has no option
    /// to take it. So it is known only by the frame: `RST_STREAM` with `PROTOCOL_ERROR` (RFC 9113, 6.4).
    pub(crate) fn writes(&self, bytes: &[u8]) {
        let is_reset = |frame: &[u8]| matches!(frame, [0, 0, 4, 3, 0, _, _, _, _, 0, 0, 0, 1]);
        if !self.has_asked.load(Ordering::Relaxed) && bytes.windows(13).any(is_reset) {
            self.places.tell_malformed(self.peer.ip());
        }
    }

    fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Bytes came in. The first ones of a connection say which HTTP it speaks.
    pub(crate) fn has_read(&self, bytes: &[u8]) {
        if !self.has_read.swap(true, Ordering::Relaxed) {
            self.is_http2.store(bytes.starts_with(b"PRI"), Ordering::Relaxed);
        }
        if self.requests.load(Ordering::Relaxed) == 0 && !self.is_http2.load(Ordering::Relaxed) {
            let now = self.elapsed_ms().saturating_add(1);
            // Only the first byte of a head counts, so whoever was first is right.
            let _first =
                self.head_since.compare_exchange(0, now, Ordering::Relaxed, Ordering::Relaxed);
        }
    }

    /// The head of a request is complete.
    pub(crate) fn begin(self: &Arc<Self>, request: Option<OwnedSemaphorePermit>) -> Arc<InFlight> {
        self.count(request, false)
    }

    /// A worker was let in. Its stream has no place among requests, nor its connection among clients'.
    pub(crate) fn begin_to_work(self: &Arc<Self>) -> Arc<InFlight> {
        if let Some(place) = self.places.of_worker() {
            *self.place.lock() = place;
        }
        self.workers.fetch_add(1, Ordering::Relaxed);
        self.count(None, true)
    }

    fn count(
        self: &Arc<Self>,
        request: Option<OwnedSemaphorePermit>,
        is_worker: bool,
    ) -> Arc<InFlight> {
        self.has_asked.store(true, Ordering::Relaxed);
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.head_since.store(0, Ordering::Relaxed);
        let activity = Arc::clone(self);
        Arc::new(InFlight {
            activity,
            _request: request,
            large_body: OnceLock::new(),
            place: OnceLock::new(),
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
    /// Its connection.
    pub(crate) fn activity(&self) -> &Activity {
        &self.activity
    }

    /// Holds the right to a large body until the request is over.
    pub(crate) fn keep(&self, large_body: LargeBody) {
        // A body turns large once, so the place is empty.
        let _unused = self.large_body.set(large_body);
    }

    /// Who asks, as far as it is known: somebody without a token is an address.
    pub(crate) fn client(&self) -> Client {
        let stranger = || Client::new(None, self.activity.peer.ip());
        self.place.get().map_or_else(stranger, |place| place.client().clone())
    }

    /// Holds a place among the requests of the client until the request is over, and pays for it.
    pub(crate) fn occupy(&self, place: Permit) -> Result<(), ApiError> {
        // A request is admitted once, so there is none yet.
        self.place.get_or_init(|| place).pay(Instant::now())
    }

    /// Whether it is one of the client's own requests that are under way.
    pub(crate) fn has_place(&self) -> bool {
        self.place.get().is_some()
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

/// Serves a connection until it ends, is cut off, or the gateway stops and its requests are done.
pub(crate) async fn serve(
    stream: Socket,
    peer: SocketAddr,
    place: Connected,
    frontend: Arc<Frontend>,
    mut stopping: watch::Receiver<bool>,
) {
    let config = frontend.config();
    let activity = Arc::new(Activity::new(&stream, peer, frontend.connections(), place));
    let wire = Wire::new(stream, Arc::clone(&activity), config.write_timeout);
    let service = service_fn(|request| {
        let (frontend, activity) = (Arc::clone(&frontend), Arc::clone(&activity));
        // A connection keeps the place of its last request; of one that follows it is then small.
        Box::pin(frontend.answer(activity, request))
    });
    let builder = builder();
    let mut connection = pin!(builder.serve_connection(TokioIo::new(wire), service));
    // Half of the shortest limit: whatever is over its limit is seen within half as long again.
    let shortest = config.head_timeout.min(config.idle_timeout).min(config.connection_age);
    let period = (shortest / 2).max(Duration::from_millis(1));
    let mut look = pin!(tokio::time::sleep(period));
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
            () = look.as_mut() => match activity.verdict(config) {
                Verdict::Fine => is_idle = false,
                Verdict::Slow => return,
                Verdict::Idle if is_idle => return,
                Verdict::Idle => is_idle = true,
            },
        }
        let pause = match (is_stopping, activity.has_only_workers()) {
            // Their streams never end, and their leases run out while they stay.
            (true, true) => return,
            (true, false) => limits::STOPPING_LOOK_INTERVAL,
            (false, true) => config.idle_timeout,
            (false, false) => period,
        };
        look.set(tokio::time::sleep(pause));
        if !is_ending && (is_stopping || is_idle || activity.is_old(config.connection_age)) {
            connection.as_mut().graceful_shutdown();
            is_ending = true;
        }
    }
}

/// The bounds of both protocols. The timeouts for heads are ours: those of hyper cannot tell a
/// slow head from a connection that is kept for later.
fn builder() -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().header_read_timeout(None).max_buf_size(limits::HEAD_BYTES_MAX);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(limits::PING_INTERVAL)
        .keep_alive_timeout(limits::PING_ANSWER_MAX)
        .max_concurrent_streams(limits::STREAMS_PER_CONNECTION_MAX)
        .initial_stream_window_size(limits::STREAM_WINDOW_BYTES)
        .initial_connection_window_size(limits::CONNECTION_WINDOW_BYTES)
        .max_send_buf_size(limits::SEND_BUFFER_BYTES_MAX)
        .max_header_list_size(u32::try_from(limits::HEAD_BYTES_MAX).unwrap_or(u32::MAX));
    builder
}
