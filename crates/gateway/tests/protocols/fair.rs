//! Fairness between a flooding client and a normal one. The tests count responses, because timing depends on
//! the machine.

use std::future::poll_fn;
use std::io::Write as _;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use prost::Message as _;
use stint_gateway::{Config, Secret};
use stint_proto::v0;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tonic::transport::Channel;
use tower::Service as _;

use crate::access::{bearer, give, with_two};
use crate::crowd::listen;
use crate::grpc::channel;
use crate::harness::{Answer, House, Puppet, soon, until};

const JOBS: &str = "/api/v0/jobs";

/// The number of concurrent requests of the flooding client.
const SHOUTS: u64 = 300;

/// The number of sequential requests of the normal client.
const ASKED: u64 = 30;

/// The maximum number of flood responses per normal request. First-come, first-served scheduling would allow
/// [`SHOUTS`].
const ANSWERS_BETWEEN_MAX: u64 = 100;

/// The number of concurrent requests when flooding with expensive messages. Each costs as much as many
/// ordinary ones.
const MESSAGES: u64 = 40;

/// gRPC status codes.
const INVALID_ARGUMENT: &str = "3";
const UNAVAILABLE: &str = "14";

fn head(method: &str, path: &str, who: &Secret, length: usize) -> String {
    format!(
        "{method} {path} HTTP/1.1\r\nHost: x\r\nAuthorization: {}\r\n\
         Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n",
        bearer(who)
    )
}

/// Sends a request on a keep-alive connection.
async fn ask(stream: &mut TcpStream, request: &str) -> Answer {
    stream.write_all(request.as_bytes()).await.expect("a request");
    Answer::read(stream).await
}

/// Floods with one request while sending another sequentially. Returns the average number of flood responses
/// per sequential request.
async fn answers_between(house: &House, shout: &str, asked: &str, status: u16) -> u64 {
    let (answers, is_over) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
    let mut shouts = JoinSet::new();
    for _ in 0..SHOUTS {
        let mut stream = house.connect().await;
        let (answers, is_over) = (Arc::clone(&answers), Arc::clone(&is_over));
        let shout = shout.to_owned();
        shouts.spawn(async move {
            while !is_over.load(Ordering::Relaxed) {
                assert_eq!(ask(&mut stream, &shout).await.status, status);
                answers.fetch_add(1, Ordering::Relaxed);
            }
        });
    }
    let mut stream = house.connect().await;
    while answers.load(Ordering::Relaxed) < 2 * SHOUTS {
        tokio::task::yield_now().await;
    }
    let before = answers.load(Ordering::Relaxed);
    for _ in 0..ASKED {
        assert_eq!(ask(&mut stream, asked).await.status, status);
    }
    let between = answers.load(Ordering::Relaxed) - before;
    is_over.store(true, Ordering::Relaxed);
    while let Some(shout) = soon("the flood to end", shouts.join_next()).await {
        shout.expect("every flood request succeeds");
    }
    between / ASKED
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn submission_flood_does_not_starve_others() {
    let config = Config { calls_at_once: 4, ..Config::default() };
    let (house, ann, bob) = with_two(config).await;
    let _worker = Puppet::register(&house, &[]).await;
    let body = r#"{"action":"say"}"#;
    let request = |who| format!("{}{body}", head("POST", JOBS, who, body.len()));
    let between = answers_between(&house, &request(&ann), &request(&bob), 202).await;
    assert!(between <= ANSWERS_BETWEEN_MAX, "{between} flood responses per request");
    house.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_flood_does_not_starve_others() {
    let config = Config { pages_at_once: 2, ..Config::default() };
    let (house, ann, bob) = with_two(config).await;
    let _worker = Puppet::register(&house, &[]).await;
    for _ in 0..20 {
        house.ask_as("POST", JOBS, &bearer(&ann), r#"{"action":"say"}"#).await;
    }
    let request = |who| head("GET", JOBS, who, 0);
    let between = answers_between(&house, &request(&ann), &request(&bob), 200).await;
    assert!(between <= ANSWERS_BETWEEN_MAX, "{between} flood responses per request");
    house.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opening_a_watch_costs_more_than_a_request() {
    let per_second = NonZeroU32::new(32).expect("not zero");
    let config = Config { requests_per_second: per_second, ..Config::default() };
    let (house, ann, bob) = with_two(config).await;
    let mut begun = 0;
    let refused = loop {
        let (_stream, seen) = listen(&house, "/api/v0/watch", &ann).await;
        if !seen.starts_with(b"HTTP/1.1 200") {
            break String::from_utf8_lossy(&seen).into_owned();
        }
        begun += 1;
        assert!(begun < 60, "watches cost no more than ordinary requests");
    };
    assert!(refused.starts_with("HTTP/1.1 429"), "{refused}");
    for _ in 0..60 {
        assert_eq!(house.ask_as("GET", JOBS, &bearer(&bob), "").await.status, 200);
    }
    house.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_client_cannot_take_all_stream_slots() {
    let config = Config { followers_max: 4, ..Config::default() };
    let (house, ann, bob) = with_two(config).await;
    let mut held = Vec::new();
    for _ in 0..2 {
        let (stream, seen) = listen(&house, "/api/v0/watch", &ann).await;
        assert!(seen.starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&seen));
        held.push(stream);
    }
    let refused = house.ask_as("GET", "/api/v0/watch", &bearer(&ann), "").await;
    assert_eq!(refused.refusal(), (429, "TOO_MANY_REQUESTS".to_owned()));
    assert!(refused.body.contains("user ann: 2 log streams and watches"), "{refused:?}");
    let (_stream, seen) = listen(&house, "/api/v0/watch", &bob).await;
    assert!(seen.starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&seen));
    drop(held);
    house.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_client_cannot_take_all_large_body_slots() {
    let (house, ann, bob) = with_two(Config::default()).await;
    let _worker = Puppet::register(&house, &[]).await;
    let text = "x".repeat(100_000);
    let body = format!(r#"{{"action":"say","parameters":{{"text":"{text}"}}}}"#);
    let whole = |who| format!("{}{body}", head("POST", JOBS, who, body.len()));
    let mut held = Vec::new();
    let refused = loop {
        let mut stream = house.connect().await;
        let request = whole(&ann);
        // Withhold the last byte, so that the body keeps its permit.
        stream.write_all(&request.as_bytes()[..request.len() - 1]).await.expect("a request");
        held.push(stream);
        let mut stream = house.connect().await;
        let answer = ask(&mut stream, &whole(&ann)).await;
        if answer.status != 202 {
            break answer;
        }
        assert!(held.len() < 1_000, "{} large bodies of one client", held.len());
    };
    assert_eq!(refused.refusal(), (429, "TOO_MANY_REQUESTS".to_owned()));
    assert!(refused.body.contains("user ann: 16 large requests"), "{refused:?}");
    assert_eq!(ask(&mut house.connect().await, &whole(&bob)).await.status, 202);
    drop(held);
    house.stop().await;
}

/// Builds a compressed gRPC submission of a few kilobytes, with so many parameters that it is rejected.
fn packed(count: u32) -> Bytes {
    let entries = (0..count).map(|n| (format!("{n:05}"), "x".to_owned())).collect();
    let message = v0::SubmitJobRequest {
        action: "say".to_owned(),
        parameters: Some(v0::StringMap { entries }),
        ..v0::SubmitJobRequest::default()
    };
    let mut packer = GzEncoder::new(Vec::new(), Compression::default());
    packer.write_all(&message.encode_to_vec()).expect("memory");
    let bytes = packer.finish().expect("memory");
    let length = u32::try_from(bytes.len()).expect("a small message");
    [&[1], length.to_be_bytes().as_slice(), &bytes].concat().into()
}

/// Sends a compressed message and returns the gRPC status code.
async fn submit_packed(channel: &mut Channel, who: &Secret, message: Bytes) -> String {
    let request = http::Request::post("http://x/stint.v0.Jobs/SubmitJob")
        .header("content-type", "application/grpc")
        .header("grpc-encoding", "gzip")
        .header("te", "trailers")
        .header("authorization", bearer(who))
        .body(tonic::body::Body::new(axum::body::Body::from(message)))
        .expect("a request");
    poll_fn(|cx| channel.poll_ready(cx)).await.expect("a connection");
    let answer = channel.call(request).await.expect("an answer");
    answer.headers()["grpc-status"].to_str().expect("a number").to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_to_decode_messages_do_not_starve_others() {
    let config = Config { pages_at_once: 2, ..Config::default() };
    let (house, ann, bob) = with_two(config).await;
    let _worker = Puppet::register(&house, &[]).await;
    let (answers, is_over) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
    let message = packed(8_000);
    assert!(message.len() < 64 * 1024, "{} bytes count as a large body", message.len());
    let mut shouts = JoinSet::new();
    for _ in 0..MESSAGES {
        let (mut channel, ann, message) = (channel(&house).await, ann, message.clone());
        let (answers, is_over) = (Arc::clone(&answers), Arc::clone(&is_over));
        shouts.spawn(async move {
            while !is_over.load(Ordering::Relaxed) {
                let status = submit_packed(&mut channel, &ann, message.clone()).await;
                // A request that gets no slot in time fails with UNAVAILABLE.
                assert!([INVALID_ARGUMENT, UNAVAILABLE].contains(&status.as_str()), "{status}");
                answers.fetch_add(u64::from(status == INVALID_ARGUMENT), Ordering::Relaxed);
            }
        });
    }
    let mut stream = house.connect().await;
    until("the flood", async || answers.load(Ordering::Relaxed) > 0).await;
    let before = answers.load(Ordering::Relaxed);
    let asked = head("GET", "/api/v0/workers", &bob, 0);
    for _ in 0..ASKED {
        assert_eq!(ask(&mut stream, &asked).await.status, 200);
    }
    let between = answers.load(Ordering::Relaxed) - before;
    is_over.store(true, Ordering::Relaxed);
    while let Some(shout) = soon("the flood to end", shouts.join_next()).await {
        shout.expect("every flood request gets a response");
    }
    let between = between / ASKED;
    assert!(between <= MESSAGES / 8, "{between} flood messages were decoded per request");
    // The submissions must not reach the log, where they would delay every read.
    let admin = give(&house, "cat", stint_core::Role::Admin, None).await;
    let audit = house.ask_as("GET", "/api/v0/audit", &bearer(&admin), "").await;
    assert!(audit.status == 200 && !audit.body.contains("Submit"), "{audit:?}");
    house.stop().await;
}
