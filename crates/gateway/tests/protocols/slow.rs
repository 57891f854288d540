//! Slow and idle connections are closed, and others are not.

use std::time::{Duration, Instant};

use stint_gateway::Config;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use crate::harness::{HttpResponse, TestCluster, read_some, until, with_timeout};

fn short_timeouts() -> Config {
    Config {
        head_timeout: Duration::from_millis(300),
        body_timeout: Duration::from_millis(300),
        idle_timeout: Duration::from_millis(900),
        write_timeout: Duration::from_millis(300),
        ..Config::default()
    }
}

/// Returns the time until the server closes the connection, and what it sent before.
async fn until_closed(stream: &mut TcpStream) -> (Duration, String) {
    let start = Instant::now();
    let mut received = Vec::new();
    with_timeout("the end of the connection", async {
        while read_some(stream, &mut received).await {}
    })
    .await;
    (start.elapsed(), String::from_utf8_lossy(&received).into_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trickled_headers_time_out() {
    let cluster = TestCluster::with(short_timeouts()).await;
    let mut stream = cluster.connect().await;
    let start = Instant::now();
    let is_closed = async {
        while stream.write_all(b"G").await.is_ok() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    with_timeout("the slow sender to be cut off", is_closed).await;
    let took = start.elapsed();
    assert!(took >= Duration::from_millis(300) && took < Duration::from_secs(5), "{took:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn header_timeout_applies_to_later_requests() {
    let idle_timeout = Duration::from_mins(5);
    let cluster = TestCluster::with(Config { idle_timeout, ..short_timeouts() }).await;
    let mut stream = cluster.connect().await;
    stream.write_all(b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    assert_eq!(HttpResponse::read(&mut stream).await.status, 200);
    stream.write_all(b"GET /healthz HT").await.unwrap();
    let (_, received) = until_closed(&mut stream).await;
    assert_eq!(received, "");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_body_times_out_with_408() {
    let cluster = TestCluster::with(short_timeouts()).await;
    let mut stream = cluster.connect().await;
    let head = "POST /api/v0/jobs HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{\"action\":";
    stream.write_all(head.as_bytes()).await.unwrap();
    let response = HttpResponse::read(&mut stream).await;
    assert_eq!(response.refusal(), (408, "REQUEST_TIMEOUT".to_owned()));
    until_closed(&mut stream).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_idle_connections_are_closed() {
    let idle_timeout = Duration::from_secs(2);
    let cluster = TestCluster::with(Config { idle_timeout, ..short_timeouts() }).await;
    let mut silent = cluster.connect().await;
    let mut kept = cluster.connect().await;
    let start = Instant::now();
    while start.elapsed() < idle_timeout + Duration::from_secs(1) {
        kept.write_all(b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
        assert_eq!(HttpResponse::read(&mut kept).await.status, 200);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let (_, received) = until_closed(&mut silent).await;
    assert_eq!(received, "");
    until_closed(&mut kept).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn excess_connections_wait_for_a_slot() {
    let config = Config { connections_max: 1, ..Config::default() };
    let cluster = TestCluster::with(config).await;
    let mut first = cluster.connect().await;
    first.write_all(b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    assert_eq!(HttpResponse::read(&mut first).await.status, 200);
    let mut second = cluster.connect().await;
    second.write_all(b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    let mut received = Vec::new();
    let early =
        tokio::time::timeout(Duration::from_millis(200), read_some(&mut second, &mut received));
    assert!(early.await.is_err(), "the second connection was served despite the limit");
    drop(first);
    assert_eq!(HttpResponse::read(&mut second).await.status, 200);
    drop(second);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overload_rejects_requests_but_not_probes() {
    let cluster = TestCluster::with(Config { requests_max: 1, ..Config::default() }).await;
    let head = "POST /api/v0/jobs HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{";
    let mut holder = cluster.connect().await;
    until("the only permit to be taken", async || {
        // The previous probe may have held the permit when the holder arrived, so reconnect each time.
        holder = cluster.connect().await;
        holder.write_all(head.as_bytes()).await.unwrap();
        let response = cluster.get("/version").await;
        let is_refused = response.status == 429;
        if is_refused {
            assert_eq!(response.refusal().1, "TOO_MANY_REQUESTS");
            assert_eq!(response.header("retry-after"), Some("1"));
        }
        is_refused
    })
    .await;
    assert_eq!(cluster.get("/healthz").await.body, "ok\n");
    drop(holder);
    until("a free permit", async || cluster.get("/version").await.status == 200).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn header_size_is_limited() {
    let cluster = TestCluster::start().await;
    let long = "x".repeat(64 << 10);
    for head in [
        format!("GET /{long} HTTP/1.1\r\nHost: x\r\n\r\n"),
        format!("GET / HTTP/1.1\r\nHost: x\r\nX-Long: {long}\r\n\r\n"),
        format!("GET / HTTP/1.1\r\nHost: x\r\n{}\r\n", "X-Many: y\r\n".repeat(101)),
    ] {
        let mut stream = cluster.connect().await;
        let _refused = stream.write_all(head.as_bytes()).await.is_err();
        let (_, received) = until_closed(&mut stream).await;
        let status = received.split(' ').nth(1).unwrap_or("none");
        assert!(["431", "414", "400", "none"].contains(&status), "{received}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_that_stops_reading_is_disconnected() {
    let cluster = TestCluster::with(Config { requests_max: 1, ..short_timeouts() }).await;
    let worker = cluster.register_worker(&[]).await;
    let job = cluster.submit(r#"{"action":"say"}"#).await;
    let lease = worker.claim(&cluster.replica, job).await;
    let line = "x".repeat(10_000);
    // More than the socket buffers on both ends can hold.
    for batch in 0..24 {
        worker.print(&cluster.replica, (job, lease), batch * 50, &[line.as_str(); 50]).await;
    }
    let head = format!("GET /api/v0/jobs/{job}/logs HTTP/1.1\r\nHost: x\r\n\r\n");
    // An earlier request may still hold the only permit, so retry until this one gets it.
    let (mut stream, mut received) = with_timeout("the only permit", async {
        loop {
            let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
            socket.set_recv_buffer_size(8_192).expect("a small buffer");
            let mut stream = socket.connect(cluster.address).await.expect("a connection");
            stream.write_all(head.as_bytes()).await.expect("a request");
            let mut received = Vec::new();
            while received.len() < 12 && read_some(&mut stream, &mut received).await {}
            if received.starts_with(b"HTTP/1.1 200") {
                return (stream, received);
            }
            assert!(
                received.starts_with(b"HTTP/1.1 429"),
                "{}",
                String::from_utf8_lossy(&received)
            );
        }
    })
    .await;
    until("a free permit", async || cluster.get("/version").await.status == 200).await;
    with_timeout("the end of the connection", async {
        while read_some(&mut stream, &mut received).await {}
    })
    .await;
    let received = String::from_utf8_lossy(&received);
    assert!(!received.ends_with("]\r\n0\r\n\r\n"), "all {} bytes were delivered", received.len());
    cluster.stop().await;
}
