//! The middleware for both protocols: request ids, tracing, admission, authentication and panic recovery.

use std::convert::Infallible;
use std::net::IpAddr;
use std::panic::AssertUnwindSafe;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use axum::Router;
use axum::body::Body;
use bytes::Bytes;
use futures_util::FutureExt as _;
use http::{HeaderMap, HeaderValue, Method, Request, Response, Version, header};
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use stint_consensus::Replica;
use stint_failpoint::failpoint;
use stint_tls::Server;
use stint_trace::TraceParent;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tower::Service as _;
use tracing::{Instrument as _, Level, Span};

use crate::admission::{Client, Clients, Connections, Quota};
use crate::api::{Api, ApiError, Caller, HOOKS_PATH, PING_PATH, RequestContext};
use crate::config::Config;
use crate::config::public_url::PublicUrl;
use crate::grpc::Deadline;
use crate::http::page::{self, Visit};
use crate::http::probes::{self, ALIVE_PATH};
use crate::http::{hooks, ping};
use crate::identity::Credentials;
use crate::identity::session::{self, Session};
use crate::metrics::{Code, Route};
use crate::operation::Operation;
use crate::serve::connection::{Activity, InFlight};
use crate::serve::cors::Cors;
use crate::serve::headers::ResponseHeaders;
use crate::serve::inbound::Inbound;
use crate::serve::own_names::OwnNames;
use crate::serve::protocol::Protocol;
use crate::serve::workers::{self, Workers};
use crate::{grpc, limits};

/// The W3C trace context header.
const TRACE_PARENT: &str = "traceparent";

/// The hottest call, at tens of thousands a second. Its span would cost 5% of a leader's time, so it gets one
/// only with debug logging or after an internal error.
const SUBMIT_PATH: &str = "/stint.v0.Jobs/SubmitJob";

/// The routers of both protocols, and the state that all requests share.
pub(crate) struct Frontend {
    api: Arc<Api>,
    http: Router,
    grpc: Router,
    config: Config,
    requests: Arc<Semaphore>,
    clients: Arc<Clients>,
    large_bodies: Arc<Quota>,
    cors: Cors,
    own_names: OwnNames,
    /// Whether browsers use TLS, with this replica or with its proxy.
    is_encrypted: bool,
    response_headers: ResponseHeaders,
    workers: Workers,
    refusals: Refusals,
}

impl Frontend {
    pub(crate) fn new(
        api: Arc<Api>,
        replica: Replica,
        http: Router,
        grpc: Router,
        config: Config,
        tls: Option<&Server>,
        listen_ip: IpAddr,
    ) -> Self {
        Self {
            clients: api.clients(),
            api,
            http,
            grpc,
            requests: Arc::new(Semaphore::new(config.requests_max)),
            large_bodies: Arc::new(Quota::new(
                limits::LARGE_BODIES_MAX,
                limits::LARGE_BODIES_PER_CLIENT_MAX,
            )),
            cors: Cors::new(Arc::clone(&config.allowed_origins)),
            own_names: OwnNames::new(&config, replica.clone(), tls.cloned(), listen_ip),
            is_encrypted: config.public_url.as_ref().map_or(tls.is_some(), PublicUrl::is_encrypted),
            response_headers: ResponseHeaders::new(replica),
            workers: Workers::new(&config, tls.is_some_and(Server::certifies_workers)),
            refusals: Refusals::default(),
            config,
        }
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    pub(crate) fn is_ready_now(&self) -> bool {
        self.api.is_ready_now()
    }

    pub(crate) fn connections(&self) -> Arc<Connections> {
        Arc::clone(&self.api.metrics.connections)
    }

    /// Handles one request. Errors become responses.
    pub(crate) async fn handle(
        self: Arc<Self>,
        activity: Arc<Activity>,
        mut request: Request<Incoming>,
    ) -> Result<Response<Outbound>, Infallible> {
        self.strip_prefix(&mut request);
        let started = Instant::now();
        let (method, uri) = (request.method().clone(), request.uri().clone());
        let path = uri.path();
        let id = self.response_headers.id(request.headers());
        let (protocol, version) = (Protocol::of(request.headers()), request.version());
        let permit = Arc::clone(&self.requests).try_acquire_owned().ok();
        let has_permit = permit.is_some() || path == ALIVE_PATH;
        let mut in_flight = activity.begin(permit);
        let subject = Arc::<OnceLock<_>>::default();
        let body_bytes = request.body().size_hint().lower();
        let new_span = || span(id.to_str().unwrap_or_default(), &method, path);
        let has_span = path != SUBMIT_PATH || tracing::enabled!(Level::DEBUG);
        let span = if has_span { new_span() } else { Span::none() };
        let parent = request.headers().get(TRACE_PARENT).and_then(|header| header.to_str().ok());
        let trace = parent.and_then(TraceParent::parse);
        let readable =
            self.cors.readable_by(request.headers()).filter(|_| protocol == Protocol::Http);
        let mut response = if has_permit {
            let request_id = id.to_str().unwrap_or_default().to_owned();
            let (subject, followers) = (Arc::clone(&subject), activity.followers());
            let (remote, remote_text) = (activity.peer(), activity.peer_text());
            let context =
                RequestContext { remote, remote_text, request_id, subject, followers, trace };
            let dispatched = pin!(self.dispatch(protocol, context, request, &in_flight));
            let reply = dispatched.instrument(span.clone()).await;
            match failpoint!("gateway::frontend::answer") {
                Ok(()) => reply,
                Err(reason) => protocol.refusal(&ApiError::internal(&reason.to_string())),
            }
        } else {
            let message = "too many concurrent requests; retry, or use another replica";
            protocol.refusal(&ApiError::TooManyRequests(message.to_owned()))
        };
        let (route, code) = protocol.classify(path, &response);
        let time = started.elapsed();
        self.api.metrics.requests.record(route, code, time);
        span.in_scope(|| tracing::debug!(code = code.text(), ?time, "answered"));
        if !has_span && matches!(code, Code::Grpc(tonic::Code::Internal)) {
            new_span().in_scope(|| tracing::error!("job submission failed"));
        }
        if self.config.traces.is_on() && route != Route::Probe {
            let now = SystemTime::now();
            self.config.traces.record_request(&stint_trace::Request {
                parent: trace,
                operation: route.name(),
                id: id.to_str().unwrap_or_default(),
                code: code.text(),
                is_failure: code.is_failure(),
                job: subject.get().copied(),
                start: now.checked_sub(time).unwrap_or(now),
                end: now,
            });
        }
        if code.is_too_many() && in_flight.has_permit() {
            // The request keeps its permit during the delay, so a client that retries in a loop exhausts its
            // own concurrency limit.
            tokio::time::sleep(self.refusals.delay(body_bytes)).await;
        }
        if protocol == Protocol::Grpc
            && path == workers::STREAM_PATH
            && workers::is_admitted(&response)
        {
            in_flight = activity.begin_worker_stream();
        }
        self.put_headers(id, version, response.headers_mut());
        if let Some(readable) = readable {
            readable.mark(response.headers_mut());
        }
        Ok(response.map(|body| Outbound { body, _in_flight: in_flight }))
    }

    fn put_headers(&self, id: HeaderValue, version: Version, headers: &mut HeaderMap) {
        self.response_headers.put(id, headers);
        if version == Version::HTTP_11 && !self.is_ready_now() {
            // When the client reconnects, a balancer of connections can choose another replica.
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
    }

    fn strip_prefix(&self, request: &mut Request<Incoming>) {
        if let Some(uri) = self.config.public_url.as_ref().and_then(|url| url.strip(request.uri()))
        {
            *request.uri_mut() = uri;
        }
    }

    fn session(&self, request: &Request<Body>) -> Session<'_> {
        let is_encrypted = self.is_encrypted || session::is_forwarded_tls(request.headers());
        Session { is_encrypted, prefix: &self.api.prefix }
    }

    /// Rejects a request that calls an open cluster by a foreign name. Probes are harmless, and workers, triggers
    /// and check URLs have secrets of their own, so they may use any name, such as a load balancer's.
    fn check_names(&self, protocol: Protocol, request: &Request<Incoming>) -> Result<(), ApiError> {
        let path = request.uri().path();
        if has_own_secret(protocol, path) || protocol.is_probe(path) || !self.api.is_open() {
            return Ok(());
        }
        self.own_names.check(request, self.cors.allows(request.headers()))
    }

    /// Runs the request with its deadline. A panic fails only this request.
    async fn dispatch(
        &self,
        protocol: Protocol,
        context: RequestContext,
        request: Request<Incoming>,
        in_flight: &Arc<InFlight>,
    ) -> Response<Body> {
        if let Err(error) = self.check_names(protocol, &request) {
            return protocol.refusal(&error);
        }
        let deadline =
            Deadline::from_headers(request.headers()).filter(|_| protocol == Protocol::Grpc);
        let is_streaming = protocol == Protocol::Grpc
            && [workers::STREAM_PATH, Operation::STREAM_WAITS_PATH].contains(&request.uri().path());
        let mut request = request.map(|incoming| {
            if is_streaming {
                return Body::new(incoming);
            }
            let (large_bodies, in_flight) = (Arc::clone(&self.large_bodies), Arc::clone(in_flight));
            let timeout = self.config.body_timeout;
            Body::new(Inbound::new(incoming, timeout, large_bodies, in_flight))
        });
        if let Some(deadline) = deadline {
            request.extensions_mut().insert(deadline);
        }
        // Pin the future here, so that it is not copied into each future that wraps it.
        let reply = pin!(self.pass(protocol, context, request, in_flight));
        let reply = AssertUnwindSafe(reply).catch_unwind();
        if let Err(reason) = failpoint!("gateway::frontend::request") {
            return protocol.refusal(&ApiError::internal(&reason.to_string()));
        }
        let outcome = match deadline {
            None => reply.await,
            Some(Deadline(at)) => match tokio::time::timeout_at(at, reply).await {
                Ok(outcome) => outcome,
                Err(_) => return Deadline::exceeded().into_http(),
            },
        };
        match outcome {
            Ok(response) => response,
            Err(_panic) => {
                protocol.refusal(&ApiError::internal("internal error; see this replica's log"))
            }
        }
    }
}

impl Frontend {
    /// Routes a request. Preflights, workers, check URLs, triggers and the web UI are handled directly. All
    /// other requests are authenticated and passed to their protocol's router.
    async fn pass(
        &self,
        protocol: Protocol,
        context: RequestContext,
        mut request: Request<Body>,
        in_flight: &InFlight,
    ) -> Response<Body> {
        let (preflight, visit) = match protocol {
            Protocol::Http => (self.cors.preflight(&request), Visit::from_request(&request)),
            Protocol::Grpc => (None, None),
        };
        let has_secret = has_own_secret(protocol, request.uri().path());
        let credentials = self.credentials(protocol, &request);
        if has_secret || preflight.is_some() || visit.is_some() || credentials.is_err() {
            let anonymous = Client::new(None, context.remote.ip());
            let admitted = self.clients.admit(anonymous, Instant::now());
            if let Err(error) = admitted.and_then(|permit| in_flight.occupy(permit)) {
                return protocol.refusal(&error);
            }
        }
        if let Some(preflight) = preflight {
            return preflight;
        }
        // Box the rare paths, or their futures would enlarge that of every request.
        if has_secret && protocol == Protocol::Grpc {
            let response = Box::pin(self.workers.receive(in_flight.activity(), request)).await;
            return response.unwrap_or_else(|error| protocol.refusal(&error));
        }
        if has_secret && request.uri().path().starts_with(PING_PATH) {
            return Box::pin(ping::receive(&self.api, context, request)).await;
        }
        if has_secret {
            return Box::pin(hooks::receive(&self.api, context, request)).await;
        }
        if let Some(visit) = visit {
            let session = self.session(&request);
            return Box::pin(page::receive(&self.api, session, visit, context, request)).await;
        }
        if probes::is_scrape(&request, self.config.metrics_token.as_ref()) {
            return Box::pin(probes::render_metrics(&self.api)).await;
        }
        let is_malformed = matches!(credentials, Ok(None))
            && request.headers().contains_key(header::AUTHORIZATION);
        let malformed = is_malformed.then(|| Box::new(context.clone()));
        let admitted = match credentials {
            Ok(credentials) => {
                self.admit(protocol, request.uri().path(), context, credentials, in_flight).await
            }
            Err(error) => Err(error),
        };
        if let (Some(context), Err(ApiError::NotAuthenticated(_))) = (malformed, &admitted) {
            Box::pin(self.api.audit_refused_token(&context, None)).await;
        }
        match admitted {
            Ok(caller) => {
                let mut router = match protocol {
                    Protocol::Http => self.http.clone(),
                    Protocol::Grpc => self.grpc.clone(),
                };
                // Reflection and health checks are no operations.
                let operation = Operation::of_grpc(request.uri().path());
                match (caller, operation.filter(|_| protocol == Protocol::Grpc)) {
                    (Some(caller), Some(operation)) => {
                        let response =
                            grpc::forward(&self.api, caller, operation, request, router).await;
                        return response.unwrap_or_else(|error| protocol.refusal(&error));
                    }
                    (Some(caller), None) => drop(request.extensions_mut().insert(caller)),
                    (None, _) => {}
                }
                router.call(request).await.unwrap_or_else(|never| match never {})
            }
            Err(error) => protocol.refusal(&error),
        }
    }

    /// Extracts the request's credentials and rejects cross-site forgery. A page of an unlisted origin may
    /// not use the session cookie, and may not write at all: neither to an open cluster nor with Basic
    /// credentials that the browser has cached.
    fn credentials(
        &self,
        protocol: Protocol,
        request: &Request<Body>,
    ) -> Result<Option<Credentials>, ApiError> {
        let sent = Credentials::from_headers(request.headers());
        if protocol == Protocol::Grpc || Credentials::are_from_program(request.headers()) {
            return Ok(sent);
        }
        let is_foreign = !session::is_safe(request.method())
            && session::RequestSite::from_request(request) == session::RequestSite::CrossOrigin
            && !self.cors.allows(request.headers());
        if is_foreign {
            return Err(ApiError::NotAuthorized(
                "cross-origin request rejected: its origin is not listed in allowed_origins"
                    .to_owned(),
            ));
        }
        if request.headers().contains_key(header::AUTHORIZATION) {
            return Ok(sent);
        }
        self.session(request).credentials(request)
    }

    /// Applies the per-client limits and authenticates the caller. Returns `None` for public paths.
    async fn admit(
        &self,
        protocol: Protocol,
        path: &str,
        context: RequestContext,
        credentials: Option<Credentials>,
        in_flight: &InFlight,
    ) -> Result<Option<Caller>, ApiError> {
        if protocol.is_probe(path) {
            return Ok(None);
        }
        // Charge an unrecognized caller to its address before running a barrier for it, so that guessing
        // tokens is rate limited.
        let known = self.api.authenticate_locally(&context, credentials.as_ref());
        let client =
            known.as_ref().map_or_else(|| Client::new(None, context.remote.ip()), Caller::client);
        in_flight.occupy(self.clients.admit(client, Instant::now())?)?;
        if protocol.is_public(path) {
            return Ok(None);
        }
        Ok(Some(match known {
            Some(caller) => caller,
            None => Box::pin(self.api.authenticate(context, credentials)).await?,
        }))
    }
}

/// Checks whether a path belongs to workers, check URLs or triggers, which authenticate without a token.
fn has_own_secret(protocol: Protocol, path: &str) -> bool {
    match protocol {
        Protocol::Http => path.starts_with(PING_PATH) || path.starts_with(HOOKS_PATH),
        Protocol::Grpc => path.starts_with(workers::PATH),
    }
}

fn span(id: &str, method: &Method, path: &str) -> Span {
    let [method, path] = [method.as_str(), ping::without_secret(path)]
        .map(|text| text.split_at(text.floor_char_boundary(limits::LOGGED_BYTES_MAX)).0);
    tracing::info_span!("request", id, job = tracing::field::Empty, %method, path)
}

/// A response body that keeps its request active until it has been sent.
pub(crate) struct Outbound {
    body: Body,
    _in_flight: Arc<InFlight>,
}

impl HttpBody for Outbound {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Adds jitter to the delay of 429 responses, so that requests rejected together do not retry together.
#[derive(Default)]
struct Refusals(AtomicU64);

impl Refusals {
    /// Returns 0.5 to 1.5 times the mean delay for this body size. Consecutive results are far apart.
    fn delay(&self, body_bytes: u64) -> Duration {
        let is_small =
            usize::try_from(body_bytes).is_ok_and(|bytes| bytes <= limits::SMALL_BODY_BYTES_MAX);
        let mean = if is_small { limits::REFUSAL_DELAY } else { limits::LARGE_REFUSAL_DELAY };
        let step = self.0.fetch_add(37, Ordering::Relaxed) % 64;
        let step = u32::try_from(step).expect("less than 64");
        mean / 2 + mean * step / 64
    }
}
