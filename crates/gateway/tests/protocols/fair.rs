//! Fairness between a flooding client and a normal one. The tests count responses, because timing depends on
//! the machine.

use std::future::poll_fn;
use std::io::Write as _;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use prost::Message as _;
use stint_credentials::Secret;
use stint_gateway::Config;
use stint_proto::v0;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tonic::transport::Channel;
use tower::Service as _;

use crate::access::{bearer, create_token, with_two};
use crate::client_limits::listen;
use crate::grpc::channel;
use crate::harness::{HttpResponse, TestCluster, until, with_timeout};

const JOBS: &str = "/api/v0/jobs";

/// The number of concurrent requests of the flooding client.
const FLOOD_CONNECTIONS: u64 = 300;

/// The number of sequential requests of the normal client.
const PROBE_REQUESTS: u64 = 30;

/// The maximum number of flood responses per normal request. First-come, first-served scheduling would allow
/// [`FLOOD_CONNECTIONS`].
const RESPONSES_BETWEEN_MAX: u64 = 100;

/// The number of concurrent requests when flooding with expensive messages. Each costs as much as many
/// ordinary ones.
const MESSAGES: u64 = 40;

/// gRPC status codes.
const INVALID_ARGUMENT: &str = "3";
const UNAVAILABLE: &str = "14";

/// A slow machine needs longer than the default timeout to serve all connections of a flood once.
fn without_slot_timeout() -> Config {
    Config { slot_timeout: Duration::MAX, ..Config::default() }
}

fn head(method: &str, path: &str, who: &Secret, length: usize) -> String {
    format!(
        "{method} {path} HTTP/1.1\r\nHost: x\r\nAuthorization: {}\r\n\
         Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n",
        bearer(who)
    )
}

/// Sends a request on a keep-alive connection.
async fn ask(stream: &mut TcpStream, request: &str) -> HttpResponse {
    stream.write_all(request.as_bytes()).await.expect("a request");
    HttpResponse::read(stream).await
}

/// Floods with one request while sending another sequentially. Returns the average number of flood responses
/// per sequential request.
async fn responses_between(cluster: &TestCluster, flood: &str, asked: &str, status: u16) -> u64 {
    let (responses, is_finished) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
    let mut floods = JoinSet::new();
    for _ in 0..FLOOD_CONNECTIONS {
        let mut stream = cluster.connect().await;
        let (responses, is_finished) = (Arc::clone(&responses), Arc::clone(&is_finished));
        let flood = flood.to_owned();
        floods.spawn(async move {
            while !is_finished.load(Ordering::Relaxed) {
                assert_eq!(ask(&mut stream, &flood).await.status, status);
                responses.fetch_add(1, Ordering::Relaxed);
            }
        });
    }
    let mut stream = cluster.connect().await;
    while responses.load(Ordering::Relaxed) < 2 * FLOOD_CONNECTIONS {
        tokio::task::yield_now().await;
    }
    let before = responses.load(Ordering::Relaxed);
    for _ in 0..PROBE_REQUESTS {
        assert_eq!(ask(&mut stream, asked).await.status, status);
    }
    let between = responses.load(Ordering::Relaxed) - before;
    is_finished.store(true, Ordering::Relaxed);
    while let Some(flood) = with_timeout("the flood to end", floods.join_next()).await {
        flood.expect("every flood request succeeds");
    }
    between / PROBE_REQUESTS
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn submission_flood_does_not_starve_others() {
    let config = Config { calls_at_once: 4, ..without_slot_timeout() };
    let (cluster, ann, bob) = with_two(config).await;
    let _worker = cluster.register_worker(&[]).await;
    let body = r#"{"action":"say"}"#;
    let request = |who| format!("{}{body}", head("POST", JOBS, who, body.len()));
    let between = responses_between(&cluster, &request(&ann), &request(&bob), 202).await;
    assert!(between <= RESPONSES_BETWEEN_MAX, "{between} flood responses per request");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_flood_does_not_starve_others() {
    let config = Config { pages_at_once: 2, ..without_slot_timeout() };
    let (cluster, ann, bob) = with_two(config).await;
    let _worker = cluster.register_worker(&[]).await;
    for _ in 0..20 {
        cluster.request_as("POST", JOBS, &bearer(&ann), r#"{"action":"say"}"#).await;
    }
    let request = |who| head("GET", JOBS, who, 0);
    let between = responses_between(&cluster, &request(&ann), &request(&bob), 200).await;
    assert!(between <= RESPONSES_BETWEEN_MAX, "{between} flood responses per request");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opening_a_watch_costs_more_than_a_request() {
    let per_second = NonZeroU32::new(32).expect("not zero");
    let config = Config { requests_per_second: per_second, ..Config::default() };
    let (cluster, ann, bob) = with_two(config).await;
    let mut begun = 0;
    let refused = loop {
        let (_stream, seen) = listen(&cluster, "/api/v0/watch", &ann).await;
        if !seen.starts_with(b"HTTP/1.1 200") {
            break String::from_utf8_lossy(&seen).into_owned();
        }
        begun += 1;
        assert!(begun < 60, "watches cost no more than ordinary requests");
    };
    assert!(refused.starts_with("HTTP/1.1 429"), "{refused}");
    for _ in 0..60 {
        assert_eq!(cluster.request_as("GET", JOBS, &bearer(&bob), "").await.status, 200);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_client_cannot_take_all_stream_slots() {
    let config = Config { followers_max: 4, ..Config::default() };
    let (cluster, ann, bob) = with_two(config).await;
    let mut held = Vec::new();
    for _ in 0..2 {
        let (stream, seen) = listen(&cluster, "/api/v0/watch", &ann).await;
        assert!(seen.starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&seen));
        held.push(stream);
    }
    let refused = cluster.request_as("GET", "/api/v0/watch", &bearer(&ann), "").await;
    assert_eq!(refused.refusal(), (429, "TOO_MANY_REQUESTS".to_owned()));
    assert!(refused.body.contains("user ann: 2 log streams and watches"), "{refused:?}");
    let (_stream, seen) = listen(&cluster, "/api/v0/watch", &bob).await;
    assert!(seen.starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&seen));
    drop(held);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_client_cannot_take_all_large_body_slots() {
    let (cluster, ann, bob) = with_two(Config::default()).await;
    let _worker = cluster.register_worker(&[]).await;
    let text = "x".repeat(100_000);
    let body = format!(r#"{{"action":"say","parameters":{{"text":"{text}"}}}}"#);
    let whole = |who| format!("{}{body}", head("POST", JOBS, who, body.len()));
    let mut held = Vec::new();
    let refused = loop {
        let mut stream = cluster.connect().await;
        let request = whole(&ann);
        // Withhold the last byte, so that the body keeps its permit.
        stream.write_all(&request.as_bytes()[..request.len() - 1]).await.expect("a request");
        held.push(stream);
        let mut stream = cluster.connect().await;
        let response = ask(&mut stream, &whole(&ann)).await;
        if response.status != 202 {
            break response;
        }
        assert!(held.len() < 1_000, "{} large bodies of one client", held.len());
    };
    assert_eq!(refused.refusal(), (429, "TOO_MANY_REQUESTS".to_owned()));
    assert!(refused.body.contains("user ann: 16 large requests"), "{refused:?}");
    assert_eq!(ask(&mut cluster.connect().await, &whole(&bob)).await.status, 202);
    drop(held);
    cluster.stop().await;
}

/// Builds a compressed gRPC submission of a few kilobytes, with so many parameters that it is rejected.
fn compress(count: u32) -> Bytes {
    let entries = (0..count).map(|n| (format!("{n:05}"), "x".to_owned())).collect();
    let message = v0::SubmitJobRequest {
        action: "say".to_owned(),
        parameters: Some(v0::StringMap { entries }),
        ..v0::SubmitJobRequest::default()
    };
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(&message.encode_to_vec()).expect("memory");
    let bytes = encoder.finish().expect("memory");
    let length = u32::try_from(bytes.len()).expect("a small message");
    [&[1], length.to_be_bytes().as_slice(), &bytes].concat().into()
}

/// Sends a compressed message and returns the gRPC status code.
async fn submit_compressed(channel: &mut Channel, who: &Secret, message: Bytes) -> String {
    let request = http::Request::post("http://x/stint.v0.Jobs/SubmitJob")
        .header("content-type", "application/grpc")
        .header("grpc-encoding", "gzip")
        .header("te", "trailers")
        .header("authorization", bearer(who))
        .body(tonic::body::Body::new(axum::body::Body::from(message)))
        .expect("a request");
    poll_fn(|cx| channel.poll_ready(cx)).await.expect("a connection");
    let response = channel.call(request).await.expect("a response");
    response.headers()["grpc-status"].to_str().expect("a number").to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_to_decode_messages_do_not_starve_others() {
    let config = Config { pages_at_once: 2, ..Config::default() };
    let (cluster, ann, bob) = with_two(config).await;
    let _worker = cluster.register_worker(&[]).await;
    let (responses, is_finished) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
    let message = compress(8_000);
    assert!(message.len() < 64 * 1024, "{} bytes count as a large body", message.len());
    let mut floods = JoinSet::new();
    for _ in 0..MESSAGES {
        let (mut channel, ann, message) = (channel(&cluster).await, ann, message.clone());
        let (responses, is_finished) = (Arc::clone(&responses), Arc::clone(&is_finished));
        floods.spawn(async move {
            while !is_finished.load(Ordering::Relaxed) {
                let status = submit_compressed(&mut channel, &ann, message.clone()).await;
                // A request that gets no slot in time fails with UNAVAILABLE.
                assert!([INVALID_ARGUMENT, UNAVAILABLE].contains(&status.as_str()), "{status}");
                responses.fetch_add(u64::from(status == INVALID_ARGUMENT), Ordering::Relaxed);
            }
        });
    }
    let mut stream = cluster.connect().await;
    until("the flood", async || responses.load(Ordering::Relaxed) > 0).await;
    let before = responses.load(Ordering::Relaxed);
    let asked = head("GET", "/api/v0/workers", &bob, 0);
    for _ in 0..PROBE_REQUESTS {
        assert_eq!(ask(&mut stream, &asked).await.status, 200);
    }
    let between = responses.load(Ordering::Relaxed) - before;
    is_finished.store(true, Ordering::Relaxed);
    while let Some(flood) = with_timeout("the flood to end", floods.join_next()).await {
        flood.expect("every flood request gets a response");
    }
    let between = between / PROBE_REQUESTS;
    assert!(between <= MESSAGES / 8, "{between} flood messages were decoded per request");
    // The submissions must not reach the log, where they would delay every read.
    let admin = create_token(&cluster, "cat", stint_core::Role::Admin, None).await;
    let audit = cluster.request_as("GET", "/api/v0/audit", &bearer(&admin), "").await;
    assert!(audit.status == 200 && !audit.body.contains("Submit"), "{audit:?}");
    cluster.stop().await;
}
