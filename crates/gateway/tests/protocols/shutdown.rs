//! Graceful shutdown: new connections are refused, and active requests finish.

use std::time::{Duration, Instant};

use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use crate::harness::{HttpResponse, TestCluster, read_some, with_timeout};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_finishes_requests_and_closes_streams() {
    let mut cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let job = cluster.submit(r#"{"action":"say"}"#).await;
    let lease = worker.claim(&cluster.replica, job).await;
    worker.print(&cluster.replica, (job, lease), 0, &["one"]).await;

    let mut idle = cluster.connect().await;
    idle.write_all(b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    assert_eq!(HttpResponse::read(&mut idle).await.status, 200);
    let mut follower = cluster.connect().await;
    let head = format!("GET /api/v0/jobs/{job}/logs?stream=true HTTP/1.1\r\nHost: x\r\n\r\n");
    follower.write_all(head.as_bytes()).await.unwrap();
    let mut seen = Vec::new();
    while !String::from_utf8_lossy(&seen).contains("one") {
        assert!(read_some(&mut follower, &mut seen).await, "the response ended");
    }
    let mut busy = cluster.connect().await;
    let body = r#"{"action":"noop"}"#;
    let head =
        format!("POST /api/v0/jobs HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n", body.len());
    busy.write_all(head.as_bytes()).await.unwrap();
    busy.write_all(&body.as_bytes()[..5]).await.unwrap();
    // Once a later request has been served, the server has received these headers.
    assert_eq!(cluster.get("/healthz").await.status, 200);

    let address = cluster.address;
    let start = Instant::now();
    let (closed, ()) = tokio::join!(cluster.shut_down(), async {
        with_timeout("the follower to be cut", async {
            while read_some(&mut follower, &mut seen).await {}
        })
        .await;
        busy.write_all(&body.as_bytes()[5..]).await.unwrap();
        assert_eq!(HttpResponse::read(&mut busy).await.status, 202);
    });
    let () = closed;
    assert!(start.elapsed() < Duration::from_secs(5), "{:?}", start.elapsed());
    assert!(!seen.ends_with(b"\r\n0\r\n\r\n"), "the stream ended as if the job had finished");
    let mut rest = Vec::new();
    assert!(!read_some(&mut idle, &mut rest).await, "{rest:?}");
    assert!(TcpStream::connect(address).await.is_err(), "the port is still open");
    cluster.replica.shutdown().await.expect("a clean shutdown");
}
