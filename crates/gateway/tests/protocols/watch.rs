//! The watch stream over both protocols.

use std::time::Duration;

use serde_json::{Value, json};
use stint_gateway::Config;
use stint_proto::v0;
use stint_proto::v0::events_client::EventsClient;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tonic::Code;
use tonic_types::StatusExt as _;

use crate::grpc::channel;
use crate::harness::{HttpResponse, TestCluster, read_some, until, with_timeout};

const SAY: &str = r#"{"action":"say"}"#;

/// Reads a streaming response line by line.
pub(crate) struct Lines {
    stream: TcpStream,
    bytes: Vec<u8>,
}

impl Lines {
    pub(crate) async fn ask(cluster: &TestCluster, query: &str, headers: &str) -> Self {
        let mut stream = cluster.connect().await;
        // HTTP/1.0 responses are not chunked, so the lines can be read directly.
        let head = format!("GET /api/v0/watch{query} HTTP/1.0\r\nHost: x\r\n{headers}\r\n");
        stream.write_all(head.as_bytes()).await.expect("a request");
        let mut lines = Self { stream, bytes: Vec::new() };
        let status = lines.next().await.expect("a status line");
        assert!(status.contains(" 200 "), "{status}");
        while lines.next().await.is_some_and(|header| !header.trim().is_empty()) {}
        lines
    }

    /// Returns the next line, or `None` at the end of the response.
    async fn next(&mut self) -> Option<String> {
        with_timeout("a line", async {
            loop {
                if let Some(end) = self.bytes.iter().position(|byte| *byte == b'\n') {
                    let line: Vec<u8> = self.bytes.drain(..=end).collect();
                    return Some(String::from_utf8(line).expect("UTF-8").trim_end().to_owned());
                }
                if !read_some(&mut self.stream, &mut self.bytes).await {
                    return None;
                }
            }
        })
        .await
    }

    pub(crate) async fn json(&mut self) -> Value {
        let line = self.next().await.expect("a line");
        serde_json::from_str(&line).expect("JSON")
    }

    /// Returns all messages up to and including the first of this kind.
    pub(crate) async fn until(&mut self, kind: &str) -> Vec<Value> {
        let mut seen = Vec::new();
        loop {
            seen.push(self.json().await);
            if seen.last().is_some_and(|last| last["kind"] == kind) {
                return seen;
            }
        }
    }
}

fn kinds(messages: &[Value]) -> Vec<&str> {
    messages.iter().map(|message| message["kind"].as_str().expect("a kind")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_resumes_from_any_next_index() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let mut live = Lines::ask(&cluster, "?from=0", "").await;
    let job = cluster.submit(SAY).await;
    worker.run(&cluster.replica, job, &["one"], 0).await;
    let seen = live.until("job_ended").await;
    // The worker registers, then confirms that it has no old runs.
    let worker_event = ["worker_changed", "worker_changed"];
    let job_event = ["job_submitted", "job_due", "job_claimed", "job_ended"];
    assert_eq!(kinds(&seen), [&worker_event[..], &job_event].concat());
    let [_, _, submitted, due, _, ended] = &seen[..] else { panic!("{seen:?}") };
    assert_eq!(submitted["name"], job.to_string());
    assert_eq!(submitted["job"]["status"], "waiting");
    assert_eq!((&submitted["number"], &due["number"]), (&json!(0), &json!(1)));
    assert_eq!(submitted["index"], submitted["next"], "more events of the entry follow");
    assert_eq!(due["next"].as_u64(), due["index"].as_u64().map(|index| index + 1));
    assert_eq!((&ended["job"]["status"], &ended["job"]["lineCount"]), (&json!("done"), &json!(1)));
    for (place, message) in seen.iter().enumerate() {
        let next = message["next"].as_u64().expect("a number");
        let rest: Vec<_> = seen.iter().filter(|m| m["index"].as_u64() >= Some(next)).collect();
        if place + 1 < seen.len() {
            let mut again = Lines::ask(&cluster, &format!("?from={next}"), "").await;
            assert_eq!(again.until("job_ended").await.iter().collect::<Vec<_>>(), rest);
        }
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_without_an_index_starts_with_a_bookmark() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    cluster.submit(SAY).await;
    let mut live = Lines::ask(&cluster, "?kinds=jobs", "").await;
    let bookmark = live.json().await;
    assert_eq!(bookmark["kind"], "bookmark");
    assert_eq!(bookmark["next"].as_u64(), bookmark["index"].as_u64().map(|index| index + 1));
    let job = cluster.submit(SAY).await;
    let first = live.json().await;
    assert_eq!(
        (&first["kind"], &first["name"]),
        (&json!("job_submitted"), &json!(job.to_string()))
    );
    assert!(first["index"].as_u64() >= bookmark["next"].as_u64(), "{bookmark} {first}");

    let mut workers = Lines::ask(&cluster, "?kinds=workers,crons", "").await;
    workers.json().await;
    let path = format!("/api/v0/workers/{}/capacity", worker.id);
    assert_eq!(cluster.post(&path, r#"{"capacityMap":{"scan":3}}"#).await.status, 202);
    let changed = workers.json().await;
    assert_eq!(changed["kind"], "worker_changed");
    assert_eq!(changed["worker"]["capacityMap"], json!({"scan": 3}));
    let body = r#"{"action":"say","schedule":"@yearly","retries":2}"#;
    let put = cluster.post("/api/v0/crons", body).await.json();
    assert_eq!(cluster.delete("/api/v0/crons/say").await.status, 204);
    for kind in ["cron_changed", "cron_deleted"] {
        let event = workers.json().await;
        assert_eq!((&event["kind"], &event["name"]), (&json!(kind), &json!("say")));
        assert_eq!(event["cron"], put, "the same cron as in the POST response");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_waits_for_a_future_index() {
    let cluster = TestCluster::start().await;
    cluster.register_worker(&[]).await;
    let now = Lines::ask(&cluster, "", "").await.json().await["next"].as_u64().expect("a number");
    let mut live = Lines::ask(&cluster, &format!("?from={}", now + 2), "").await;
    for _ in 0..4 {
        cluster.submit(SAY).await;
    }
    let first = live.json().await;
    assert!(first["index"].as_u64() >= Some(now + 2), "{first} before {now} + 2");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_have_ids_for_resuming() {
    let cluster = TestCluster::start().await;
    cluster.register_worker(&[]).await;
    let job = cluster.submit(SAY).await;
    let accept = "Accept: text/event-stream\r\n";
    let mut live = Lines::ask(&cluster, "?from=0&kinds=jobs", accept).await;
    let mut events = Vec::new();
    for _ in 0..2 {
        let mut event = Vec::new();
        while let Some(line) = live.next().await.filter(|line| !line.is_empty()) {
            event.push(line);
        }
        events.push(event);
    }
    assert_eq!(events[0][1], "event: job_submitted");
    assert!(events[0][0].ends_with(".0"), "the first of two in an entry: {events:?}");
    assert!(events[0][2].starts_with("data: {\"index\":"), "{events:?}");
    assert!(!events[1][0].contains('.'), "an entry is complete: {events:?}");
    let id = events[0][0].strip_prefix("id: ").expect("an id");
    // A browser reconnects to the same URL.
    let headers = format!("{accept}Last-Event-ID: {id}\r\n");
    let mut again = Lines::ask(&cluster, "?from=0&kinds=jobs", &headers).await;
    for line in &events[1] {
        assert_eq!(again.next().await.as_ref(), Some(line), "the rest of the entry for {job}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_watch_requests_are_rejected() {
    let cluster = TestCluster::start().await;
    for query in ["?from=x", "?from=-1", "?kinds=dogs", "?kinds=jobs,Workers"] {
        let response = cluster.get(&format!("/api/v0/watch{query}")).await;
        assert_eq!(response.refusal(), (400, "INVALID_PARAMETERS".to_owned()), "{query}");
    }
    let ask = "GET /api/v0/watch HTTP/1.1\r\nHost: x\r\nConnection: close\r\n";
    let response =
        cluster.ask(format!("{ask}Accept: text/event-stream\r\nLast-Event-ID: x\r\n\r\n"));
    assert_eq!(response.await.refusal(), (400, "INVALID_PARAMETERS".to_owned()));
    let response = cluster.ask(format!("{ask}Accept: text/html\r\n\r\n")).await;
    assert_eq!(response.refusal(), (406, "NOT_ACCEPTABLE".to_owned()));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watches_are_limited_and_end_at_shutdown() {
    let mut cluster = TestCluster::with(Config { followers_max: 1, ..Config::default() }).await;
    let mut first = Lines::ask(&cluster, "", "").await;
    assert_eq!(first.json().await["kind"], "bookmark");
    let second = cluster.get("/api/v0/watch").await;
    assert_eq!(second.refusal(), (429, "TOO_MANY_REQUESTS".to_owned()));
    drop(first);
    let mut stream = cluster.connect().await;
    until("the permit to be released", async || {
        stream = cluster.connect().await;
        let head = "GET /api/v0/watch HTTP/1.1\r\nHost: x\r\n\r\n";
        stream.write_all(head.as_bytes()).await.expect("a request");
        let mut head = Vec::new();
        read_some(&mut stream, &mut head).await && head.starts_with(b"HTTP/1.1 200")
    })
    .await;
    let mut rest = Vec::new();
    tokio::join!(cluster.shut_down(), async {
        with_timeout("the end", async { while read_some(&mut stream, &mut rest).await {} }).await;
    });
    assert!(rest.ends_with(b"0\r\n\r\n"), "{}", String::from_utf8_lossy(&rest));
    cluster.replica.shutdown().await.expect("a clean shutdown");
}

/// Submits `count` jobs of nearly the maximum size.
async fn submit_large(cluster: &TestCluster, count: usize) {
    let half = "x".repeat(125 * 1024);
    let body = json!({"action": "say", "parameters": {"a": half, "b": half}}).to_string();
    for _ in 0..count {
        cluster.submit(&body).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compacted_error_includes_the_oldest_index() {
    // The slow reader pauses for all submissions, and the gateway would close a connection that is stalled for 30 s.
    let config = Config { write_timeout: Duration::from_hours(1), ..Config::default() };
    let cluster = TestCluster::with(config).await;
    cluster.register_worker(&[]).await;
    let mut slow = Lines::ask(&cluster, "?from=0", "").await;
    // More than the event ring and all socket buffers can hold.
    submit_large(&cluster, 120).await;
    let response = cluster.get("/api/v0/watch?from=1").await;
    assert_eq!(response.refusal(), (410, "COMPACTED".to_owned()));
    let oldest = response.json()["errors"][0]["detail"]["oldest"].clone();
    let oldest = oldest.as_str().expect("a string").to_owned();
    let mut rest = Lines::ask(&cluster, &format!("?from={oldest}"), "").await;
    assert_eq!(rest.json().await["kind"], "job_submitted");

    // A slow reader gets what was already sent, followed by the same error.
    let mut last = slow.json().await;
    while let Some(line) = slow.next().await {
        last = serde_json::from_str(&line).expect("JSON");
    }
    assert_eq!(last["errors"][0]["code"], "COMPACTED", "{last}");

    let mut events = EventsClient::new(channel(&cluster).await);
    let request = v0::WatchRequest { from: Some(1), ..Default::default() };
    let status = events.watch(request).await.expect_err("the index is compacted");
    let info = status.get_details_error_info().expect("an ErrorInfo");
    assert_eq!((status.code(), info.reason.as_str()), (Code::OutOfRange, "COMPACTED"));
    assert_eq!(info.metadata.get("oldest"), Some(&oldest));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_match_on_both_protocols() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let job = cluster.submit(SAY).await;
    worker.run(&cluster.replica, job, &[], 3).await;
    assert_eq!(cluster.delete(&format!("/api/v0/jobs/{job}")).await.status, 204);
    let seen = Lines::ask(&cluster, "?from=0", "").await.until("job_deleted").await;
    let mut events = EventsClient::new(channel(&cluster).await);
    let request = v0::WatchRequest { from: Some(0), ..Default::default() };
    let mut stream = events.watch(request).await.expect("a stream").into_inner();
    for json in seen {
        let message =
            with_timeout("a message", stream.message()).await.expect("no error").expect("more");
        assert_eq!(json["index"], message.index);
        assert_eq!(json["number"], message.number);
        assert_eq!(json["next"], message.next);
        assert_eq!(json["kind"], message.kind.as_str());
        assert_eq!(json["name"], message.name.as_str());
        let job = message.job.as_ref().map(|job| json!(job.status));
        assert_eq!(json["job"]["status"], job.unwrap_or_default());
        let worker = message.worker.as_ref().map(|worker| json!(worker.status));
        assert_eq!(json["worker"]["status"], worker.unwrap_or_default());
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_rejects_post() {
    let cluster = TestCluster::start().await;
    let mut stream = cluster.connect().await;
    let head = "POST /api/v0/watch HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n";
    stream.write_all(head.as_bytes()).await.expect("a request");
    assert_eq!(HttpResponse::read(&mut stream).await.refusal(), (405, "NOT_ALLOWED".to_owned()));
    cluster.stop().await;
}

/// Parses a timestamp as Unix seconds.
fn second(text: &Value) -> i64 {
    let text = text.as_str().expect("a time");
    text.parse::<jiff::Timestamp>().expect("a time").as_second()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ticks_dropped_with_their_cron_are_reported() {
    let cluster = TestCluster::start().await;
    let every_second = r#"{"action":"noop","schedule":"* * * * * *"}"#;
    let put = cluster.post("/api/v0/crons", every_second).await;
    assert_eq!(put.status, 202, "{put:?}");
    assert_eq!(cluster.post("/api/v0/crons/noop/pause", "").await.status, 202);
    let mut watch = Lines::ask(&cluster, "?kinds=crons", "").await;
    for replaced in [true, false] {
        // A paused cron produces no events, so wait for the clock.
        let begun = cluster.replica.now();
        until("three ticks", async || cluster.replica.now().as_ms() > begun.as_ms() + 3_000).await;
        let (response, reason) = if replaced {
            let other = every_second.replace("* * * * * *", "*/1 * * * * *");
            (cluster.post("/api/v0/crons", &other).await, "replaced")
        } else {
            (cluster.delete("/api/v0/crons/noop").await, "deleted")
        };
        assert!(response.status < 300, "{response:?}");
        let reported = watch.until("cron_skipped").await;
        let tick = &reported.last().expect("a cron_skipped event")["tick"];
        assert_eq!(tick["skipReason"], reason, "{tick}");
        let (first, last) = (second(&tick["first"]), second(&tick["last"]));
        let at = second(&tick["decidedAt"]);
        assert_eq!(tick["count"], last - first + 1, "{tick}");
        assert!(last - first >= 2, "{tick}");
        assert!(last == at, "each second has a tick, and this was decided at {at}: {tick}");
        if replaced {
            assert_eq!(cluster.post("/api/v0/crons/noop/pause", "").await.status, 202);
        }
    }
    cluster.stop().await;
}
