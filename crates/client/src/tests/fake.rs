//! A scripted fake replica that serves real connections.

mod configuration;

use std::collections::{BTreeMap, HashMap};
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use futures_util::{Stream, StreamExt as _};
use stint_proto::v0;
use stint_proto::v0::action_configs_server::ActionConfigsServer;
use stint_proto::v0::crons_server::CronsServer;
use stint_proto::v0::events_server::{Events, EventsServer};
use stint_proto::v0::jobs_server::{Jobs, JobsServer};
use stint_proto::v0::settings_server::SettingsServer;
use stint_proto::v0::waits_server::{Waits, WaitsServer};
use tokio::net::{TcpListener, TcpSocket};
use tokio::runtime::Runtime;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Code, Request, Response, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use configuration::Configuration;

type Reply<T> = Result<Response<T>, Status>;
type Lines = Result<v0::GetJobLogsResponse, Status>;
type Message = Result<v0::WatchResponse, Status>;

/// The fake's response to a call.
pub(super) enum Answer {
    Job(Box<Response<v0::Job>>),
    Done,
    Error(Status),
    /// Sends these messages and keeps the stream open.
    LinesAndSilence(Vec<Lines>),
    Lines(Vec<Lines>),
    Messages(Vec<Message>),
    Silence,
}

/// A call received by the fake.
#[derive(Debug, Clone, Default)]
pub(super) struct Call {
    pub(super) method: &'static str,
    /// The number of earlier calls of this method.
    pub(super) number: usize,
    /// The idempotency key of a submission.
    pub(super) key: String,
    pub(super) logs: v0::GetJobLogsRequest,
    pub(super) watch: v0::WatchRequest,
}

/// A running fake replica.
pub(super) struct Fake {
    pub(super) address: SocketAddr,
    calls: Arc<Mutex<BTreeMap<&'static str, usize>>>,
    /// A separate runtime, so that dropping the fake closes its connections.
    runtime: Option<Runtime>,
}

impl Fake {
    pub(super) fn start(script: impl Fn(Call) -> Answer + Send + Sync + 'static) -> Self {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        listener.set_nonblocking(true).expect("a socket");
        let address = listener.local_addr().expect("an address");
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime");
        let calls = Arc::default();
        let service = Arc::new(Service { script: Box::new(script), calls: Arc::clone(&calls) });
        runtime.spawn(async {
            let listener = TcpListener::from_std(listener).expect("a socket");
            tonic::transport::Server::builder()
                .add_service(CronsServer::new(Configuration(Arc::clone(&service))))
                .add_service(ActionConfigsServer::new(Configuration(Arc::clone(&service))))
                .add_service(SettingsServer::new(Configuration(Arc::clone(&service))))
                .add_service(EventsServer::from_arc(Arc::clone(&service)))
                .add_service(WaitsServer::from_arc(Arc::clone(&service)))
                .add_service(JobsServer::from_arc(service))
                .serve_with_incoming(TcpListenerStream::new(listener))
                .await
        });
        Self { address, calls, runtime: Some(runtime) }
    }

    /// Returns how often this method was called.
    pub(super) fn calls(&self, method: &str) -> usize {
        self.calls.lock().expect("no test panicked").get(method).copied().unwrap_or(0)
    }
}

impl Drop for Fake {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// A port that is bound but refuses connections. Keeping it bound stops a concurrent test's fake from taking
/// it.
pub(super) struct ClosedPort {
    pub(super) address: SocketAddr,
    _taken: TcpSocket,
}

impl ClosedPort {
    pub(super) fn take() -> Self {
        let taken = TcpSocket::new_v4().expect("a socket");
        taken.bind((Ipv4Addr::LOCALHOST, 0).into()).expect("a port");
        Self { address: taken.local_addr().expect("an address"), _taken: taken }
    }
}

/// Starts a replica that is shutting down: it answers every request with a graceful GOAWAY.
pub(super) fn stopping() -> SocketAddr {
    const SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    // Last processed stream 0, error code `NO_ERROR`.
    const GO_AWAY: [u8; 17] = [0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    /// The type of the frame that starts a request.
    const HEADERS: u8 = 1;
    const PREFACE_BYTES: usize = 24;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.expect("a connection");
            if stream.read_exact(&mut [0; PREFACE_BYTES]).is_err() {
                continue;
            }
            stream.write_all(&SETTINGS).expect("a client");
            loop {
                let mut head = [0; 9];
                if stream.read_exact(&mut head).is_err() {
                    break;
                }
                let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
                let length = usize::try_from(length).expect("24 bits");
                stream.read_exact(&mut vec![0; length]).expect("a frame");
                if head[3] == HEADERS {
                    stream.write_all(&GO_AWAY).expect("a client");
                }
            }
        }
    });
    address
}

/// Returns a refusal in the format that replicas use.
pub(super) fn refusal(code: Code, reason: &str, message: &str) -> Answer {
    let details = ErrorDetails::with_error_info(reason, "stint", HashMap::new());
    Answer::Error(Status::with_error_details(code, message, details))
}

/// Returns the error that replicas use for an unknown outcome.
pub(super) fn unknown() -> Answer {
    let metadata = HashMap::from([("outcome".to_owned(), "unknown".to_owned())]);
    let details = ErrorDetails::with_error_info("NO_LEADER", "stint", metadata);
    Answer::Error(Status::with_error_details(Code::Unavailable, "the leader was lost", details))
}

/// Returns a job with this status.
pub(super) fn job(status: &str) -> Answer {
    let finished_at = (status == "done").then(Default::default);
    let job = v0::Job { id: "a".into(), status: status.into(), finished_at, ..Default::default() };
    Answer::Job(Box::new(Response::new(job)))
}

#[expect(clippy::unnecessary_wraps, reason = "used in lists that also contain errors")]
/// Returns one message with the lines in this range.
pub(super) fn lines(numbers: std::ops::Range<u64>) -> Lines {
    let line = |line_num| v0::LogLine {
        at: None,
        data: format!("line {line_num}"),
        line_num,
        source: "stdout".into(),
    };
    Ok(v0::GetJobLogsResponse { lines: numbers.map(line).collect() })
}

struct Service {
    script: Box<dyn Fn(Call) -> Answer + Send + Sync>,
    calls: Arc<Mutex<BTreeMap<&'static str, usize>>>,
}

impl Service {
    fn answer(&self, call: Call) -> Answer {
        let method = call.method;
        let number = {
            let mut calls = self.calls.lock().expect("no test panicked");
            let count = calls.entry(method).or_default();
            *count += 1;
            *count - 1
        };
        (self.script)(Call { number, ..call })
    }

    async fn job(&self, method: &'static str, key: String) -> Reply<v0::Job> {
        match self.answer(Call { method, key, ..Call::default() }) {
            Answer::Job(job) => Ok(*job),
            Answer::Error(status) => Err(status),
            Answer::Silence => std::future::pending().await,
            Answer::Done | Answer::Lines(_) | Answer::LinesAndSilence(_) | Answer::Messages(_) => {
                panic!("not an answer to {method}")
            }
        }
    }

    async fn done<T: Default>(&self, method: &'static str) -> Reply<T> {
        match self.answer(Call { method, ..Call::default() }) {
            Answer::Done => Ok(Response::new(T::default())),
            Answer::Error(status) => Err(status),
            Answer::Silence => std::future::pending().await,
            Answer::Job(_)
            | Answer::Lines(_)
            | Answer::LinesAndSilence(_)
            | Answer::Messages(_) => {
                panic!("not an answer to {method}")
            }
        }
    }
}

#[tonic::async_trait]
impl Jobs for Service {
    type GetJobLogsStream = Pin<Box<dyn Stream<Item = Lines> + Send>>;

    async fn list_jobs(&self, _: Request<v0::ListJobsRequest>) -> Reply<v0::ListJobsResponse> {
        self.done("list").await
    }

    async fn submit_job(&self, request: Request<v0::SubmitJobRequest>) -> Reply<v0::Job> {
        self.job("submit", request.into_inner().idempotency_key).await
    }

    async fn submit_jobs(
        &self,
        _: Request<v0::SubmitJobsRequest>,
    ) -> Reply<v0::SubmitJobsResponse> {
        self.done("batch").await
    }

    async fn get_job(&self, _: Request<v0::GetJobRequest>) -> Reply<v0::Job> {
        self.job("get", String::new()).await
    }

    async fn delete_job(&self, _: Request<v0::DeleteJobRequest>) -> Reply<v0::DeleteJobResponse> {
        self.done("delete").await
    }

    async fn cancel_job(&self, _: Request<v0::CancelJobRequest>) -> Reply<v0::CancelJobResponse> {
        self.done("cancel").await
    }

    async fn retry_job(&self, request: Request<v0::RetryJobRequest>) -> Reply<v0::Job> {
        self.job("retry", request.into_inner().idempotency_key).await
    }

    async fn bulk_jobs(&self, _: Request<v0::BulkJobsRequest>) -> Reply<v0::BulkJobsResponse> {
        self.done("bulk").await
    }

    async fn list_job_attempts(
        &self,
        _: Request<v0::ListJobAttemptsRequest>,
    ) -> Reply<v0::ListJobAttemptsResponse> {
        self.done("attempts").await
    }

    async fn list_job_notifications(
        &self,
        _: Request<v0::ListJobNotificationsRequest>,
    ) -> Reply<v0::ListJobNotificationsResponse> {
        self.done("notifications").await
    }

    async fn get_job_logs(
        &self,
        request: Request<v0::GetJobLogsRequest>,
    ) -> Reply<Self::GetJobLogsStream> {
        let logs = request.into_inner();
        match self.answer(Call { method: "logs", logs, ..Call::default() }) {
            Answer::Lines(lines) => Ok(Response::new(Box::pin(futures_util::stream::iter(lines)))),
            Answer::LinesAndSilence(lines) => {
                let silence = futures_util::stream::pending();
                Ok(Response::new(Box::pin(futures_util::stream::iter(lines).chain(silence))))
            }
            Answer::Error(status) => Err(status),
            Answer::Silence => std::future::pending().await,
            Answer::Job(_) | Answer::Done | Answer::Messages(_) => panic!("not an answer to logs"),
        }
    }
}

#[tonic::async_trait]
impl Waits for Service {
    type WaitJobsStream = futures_util::stream::Empty<Result<v0::WaitJobsResponse, Status>>;
    type StreamWaitsStream = futures_util::stream::Empty<Result<v0::StreamWaitsResponse, Status>>;

    async fn stream_waits(
        &self,
        _: Request<tonic::Streaming<v0::StreamWaitsRequest>>,
    ) -> Reply<Self::StreamWaitsStream> {
        Err(Status::unimplemented("this client does not share waits"))
    }

    async fn wait_jobs(&self, _: Request<v0::WaitJobsRequest>) -> Reply<Self::WaitJobsStream> {
        let details = ErrorDetails::with_error_info("TOO_MANY_REQUESTS", "stint", HashMap::new());
        Err(Status::with_error_details(Code::ResourceExhausted, "too many streams", details))
    }
}

#[tonic::async_trait]
impl Events for Service {
    type WatchStream = Pin<Box<dyn Stream<Item = Message> + Send>>;

    async fn watch(&self, request: Request<v0::WatchRequest>) -> Reply<Self::WatchStream> {
        let watch = request.into_inner();
        match self.answer(Call { method: "watch", watch, ..Call::default() }) {
            Answer::Messages(messages) => {
                Ok(Response::new(Box::pin(futures_util::stream::iter(messages))))
            }
            Answer::Error(status) => Err(status),
            Answer::Silence => std::future::pending().await,
            Answer::Job(_) | Answer::Done | Answer::Lines(_) | Answer::LinesAndSilence(_) => {
                panic!("not an answer to watch")
            }
        }
    }
}
