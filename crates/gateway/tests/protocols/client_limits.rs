//! Per-client rate and concurrency limits, and streams whose token becomes invalid.

use std::num::NonZeroU32;
use std::time::Duration;

use futures_util::future::join_all;
use stint_core::{Command, Role, Timestamp, TokenId};
use stint_credentials::Secret;
use stint_gateway::Config;
use stint_proto::v0;
use stint_proto::v0::events_client::EventsClient;
use stint_proto::v0::jobs_client::JobsClient;
use stint_test_replicas::propose;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tonic::codec::Streaming;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};
use tonic_types::StatusExt as _;

use crate::access::{bearer, create_token, with_two};
use crate::grpc::channel;
use crate::harness::{HttpResponse, TestCluster, read_some, until, with_timeout};

const JOBS: &str = "/api/v0/jobs";

/// Starts a cluster with these per-client limits, and returns the tokens of two users.
async fn with_limits(per_second: u32, at_once: u32) -> (TestCluster, Secret, Secret) {
    let nonzero = |number| NonZeroU32::new(number).expect("a bound");
    with_two(Config {
        requests_per_second: nonzero(per_second),
        requests_at_once: nonzero(at_once),
        ..Config::default()
    })
    .await
}

async fn list(cluster: &TestCluster, secret: &Secret) -> HttpResponse {
    cluster.request_as("GET", JOBS, &bearer(secret), "").await
}

/// Asserts that an HTTP response reports the per-client limit `key`.
fn assert_refused(response: &HttpResponse, key: &str) {
    assert_eq!(response.refusal(), (429, "TOO_MANY_REQUESTS".to_owned()));
    assert_eq!(response.header("retry-after"), Some("1"));
    assert!(response.body.contains("user ann") && response.body.contains(key), "{response:?}");
}

/// Asserts that a gRPC status reports the per-client limit `key`.
fn assert_exhausted(status: &Status, key: &str) {
    assert_eq!(status.code(), Code::ResourceExhausted, "{status:?}");
    assert!(status.message().contains("user ann") && status.message().contains(key), "{status:?}");
    let details = status.get_error_details();
    let wait = details.retry_info().and_then(|info| info.retry_delay);
    assert_eq!(wait, Some(Duration::from_secs(1)));
    assert_eq!(details.error_info().map(|info| info.reason.as_str()), Some("TOO_MANY_REQUESTS"));
}

fn request<T>(secret: &Secret, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let value = bearer(secret).parse().expect("a header value");
    request.metadata_mut().insert("authorization", value);
    request
}

async fn list_by_grpc(channel: &Channel, secret: &Secret) -> Result<(), Status> {
    let mut jobs = JobsClient::new(channel.clone());
    jobs.list_jobs(request(secret, v0::ListJobsRequest::default())).await.map(drop)
}

async fn watch_by_grpc(
    channel: &Channel,
    secret: &Secret,
) -> Result<Streaming<v0::WatchResponse>, Status> {
    let mut events = EventsClient::new(channel.clone());
    let message = v0::WatchRequest::default();
    Ok(events.watch(request(secret, message)).await?.into_inner())
}

/// Starts a streaming request and reads its first bytes.
pub(crate) async fn listen(
    cluster: &TestCluster,
    path: &str,
    secret: &Secret,
) -> (TcpStream, Vec<u8>) {
    let mut stream = cluster.connect().await;
    let authorization = bearer(secret);
    let head = format!("GET {path} HTTP/1.1\r\nHost: x\r\nAuthorization: {authorization}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.expect("a request");
    let mut seen = Vec::new();
    assert!(with_timeout("the head of a response", read_some(&mut stream, &mut seen)).await);
    (stream, seen)
}

/// Reads until the response or the connection ends.
async fn rest(mut stream: TcpStream, mut seen: Vec<u8>) -> String {
    let is_complete = |seen: &[u8]| seen.ends_with(b"\r\n0\r\n\r\n");
    with_timeout("the end of a response", async {
        while !is_complete(&seen) && read_some(&mut stream, &mut seen).await {}
    })
    .await;
    String::from_utf8_lossy(&seen).into_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rate_limit_affects_only_the_offending_client() {
    let (cluster, ann, bob) = with_limits(1, 100).await;
    let channel = channel(&cluster).await;
    until("a refusal by HTTP", async || {
        let responses = join_all((0..20).map(|_| list(&cluster, &ann))).await;
        let refused: Vec<_> = responses.iter().filter(|response| response.status != 200).collect();
        for response in &refused {
            assert_refused(response, "limits.requests_per_second");
        }
        !refused.is_empty()
    })
    .await;
    assert_eq!(list(&cluster, &bob).await.status, 200);
    until("a refusal by gRPC", async || {
        let responses = join_all((0..20).map(|_| list_by_grpc(&channel, &ann))).await;
        let refused: Vec<_> = responses.into_iter().filter_map(Result::err).collect();
        for status in &refused {
            assert_exhausted(status, "limits.requests_per_second");
        }
        !refused.is_empty()
    })
    .await;
    list_by_grpc(&channel, &bob).await.expect("a list");
    // Probes do not count against the address's rate limit.
    let probes = join_all((0..20).map(|_| cluster.get("/readyz"))).await;
    assert!(probes.iter().all(|probe| probe.status == 200), "{probes:?}");

    // `Retry-After` promises a duration, so the test has to sleep.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(list(&cluster, &ann).await.status, 200, "after waiting for Retry-After");
    // Likewise for `RetryInfo`.
    tokio::time::sleep(Duration::from_secs(1)).await;
    list_by_grpc(&channel, &ann).await.expect("success after waiting for RetryInfo");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_tokens_are_rate_limited_by_address() {
    let (cluster, ann, _) = with_limits(1, 100).await;
    let unknown = Secret::generate().expect("a secret");
    until("a refusal", async || {
        let responses = join_all((0..20).map(|_| list(&cluster, &unknown))).await;
        let codes: Vec<_> = responses.iter().map(HttpResponse::refusal).collect();
        assert!(codes.iter().all(|(status, _)| [401, 429].contains(status)), "{codes:?}");
        let refused = responses.iter().find(|response| response.status == 429);
        refused.is_some_and(|response| response.body.contains("address 127.0.0.1"))
    })
    .await;
    assert_eq!(list(&cluster, &ann).await.status, 200, "a valid token has its own limit");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrency_limit_spans_both_protocols() {
    let (cluster, ann, bob) = with_limits(1_000, 2).await;
    let channel = channel(&cluster).await;
    let watching = watch_by_grpc(&channel, &ann).await.expect("a watch");
    let (following, _) = listen(&cluster, "/api/v0/watch", &ann).await;

    assert_refused(&list(&cluster, &ann).await, "limits.requests_at_once");
    let status = list_by_grpc(&channel, &ann).await.expect_err("a refusal");
    assert_exhausted(&status, "limits.requests_at_once");
    assert_eq!(list(&cluster, &bob).await.status, 200);
    list_by_grpc(&channel, &bob).await.expect("a list");

    drop(following);
    until("a free permit", async || list(&cluster, &ann).await.status == 200).await;
    drop(watching);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revoking_a_token_ends_only_its_streams() {
    let (cluster, ann, bob) = with_limits(1_000, 100).await;
    let worker = cluster.register_worker(&[]).await;
    let submitted = cluster.request_as("POST", JOBS, &bearer(&ann), r#"{"action":"say"}"#).await;
    let job: stint_core::JobId = submitted.json()["id"].as_str().unwrap().parse().unwrap();
    let lease = worker.claim(&cluster.replica, job).await;
    worker.print(&cluster.replica, (job, lease), 0, &["one"]).await;
    let path = format!("{JOBS}/{job}/logs?stream=true");
    let (mut log, mut log_seen) = listen(&cluster, &path, &ann).await;
    // The head of the response can arrive before the first line.
    while !String::from_utf8_lossy(&log_seen).contains(r#""one""#) {
        assert!(with_timeout("the first line", read_some(&mut log, &mut log_seen)).await);
    }
    let (watch, watch_seen) = listen(&cluster, "/api/v0/watch", &ann).await;
    let (bobs_watch, bob_seen) = listen(&cluster, &path, &bob).await;
    let channel = channel(&cluster).await;
    let mut watch_by_grpc = watch_by_grpc(&channel, &ann).await.expect("a watch");
    let message = v0::GetJobLogsRequest {
        id: job.to_string(),
        stream: true,
        offset: 1,
        ..Default::default()
    };
    let followed = JobsClient::new(channel.clone()).get_job_logs(request(&ann, message)).await;
    let mut log_by_grpc = followed.expect("an output").into_inner();

    propose(&cluster.replica, Command::RevokeToken { id: TokenId::of(ann.hash()) }).await;

    let log = rest(log, log_seen).await;
    assert!(log.contains("one") && !log.ends_with("\r\n0\r\n\r\n"), "not aborted: {log}");
    let watch = rest(watch, watch_seen).await;
    assert!(watch.contains("NOT_AUTHENTICATED"), "{watch}");
    let status = with_timeout("the end", log_by_grpc.message()).await.expect_err("an end");
    assert_eq!(status.code(), Code::Unauthenticated, "{status:?}");
    let status = with_timeout("the end", async {
        loop {
            match watch_by_grpc.message().await {
                Ok(message) => assert!(message.is_some(), "the watch ended with OK"),
                Err(status) => break status,
            }
        }
    })
    .await;
    assert_eq!(status.code(), Code::Unauthenticated, "{status:?}");
    assert_eq!(list(&cluster, &ann).await.status, 401);

    worker.print(&cluster.replica, (job, lease), 1, &["two"]).await;
    worker.finish(&cluster.replica, (job, lease), 0).await;
    let whole = rest(bobs_watch, bob_seen).await;
    assert!(whole.contains("two") && whole.ends_with("\r\n0\r\n\r\n"), "{whole}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_ends_when_its_token_expires() {
    let (cluster, _, _) = with_limits(1_000, 100).await;
    // On a slow machine the token may expire before the watch starts, so retry with a longer lifetime.
    for seconds in [2, 4, 8] {
        let end = Timestamp::from_ms(cluster.replica.now().as_ms() + seconds * 1_000);
        let secret =
            create_token(&cluster, &format!("guest-{seconds}"), Role::Operator, Some(end)).await;
        let (watch, seen) = listen(&cluster, "/api/v0/watch", &secret).await;
        if seen.starts_with(b"HTTP/1.1 200") {
            let whole = rest(watch, seen).await;
            assert!(whole.contains("NOT_AUTHENTICATED"), "{whole}");
            return cluster.stop().await;
        }
    }
    panic!("no watch began within 8 s");
}
