//! The per-address connection limit.

use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU32;
use std::time::Duration;

use stint_gateway::Config;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpSocket, TcpStream};

use crate::encrypted::Encrypted;
use crate::harness::{HttpResponse, TestCluster, read_some, until, with_timeout};

/// The per-address limit in these tests.
const PER_ADDRESS: u32 = 3;

fn limited_config() -> Config {
    Config {
        connections_per_address: NonZeroU32::new(PER_ADDRESS).expect("some"),
        // Keep timeouts from closing connections.
        handshake_timeout: Duration::from_mins(10),
        idle_timeout: Duration::from_mins(10),
        ..Config::default()
    }
}

/// Connects from a different loopback address than the other requests.
async fn connect_from_other_address(to: SocketAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind((Ipv4Addr::new(127, 0, 0, 9), 0).into()).expect("an address");
    socket.connect(to).await.expect("a connection")
}

async fn get(mut stream: TcpStream, path: &str) -> (HttpResponse, TcpStream) {
    let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\n\r\n");
    // A refused connection may be closed before the request is written.
    let _turned_away = stream.write_all(request.as_bytes()).await.is_err();
    (HttpResponse::read(&mut stream).await, stream)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_are_limited_per_address() {
    let cluster = TestCluster::with(limited_config()).await;
    let mut held = Vec::new();
    // Connections from the readiness check may still be closing.
    until("the per-address limit to be reached", async || {
        let (response, stream) = get(cluster.connect().await, "/healthz").await;
        if response.status == 200 {
            held.push(stream);
        }
        held.len() == 3
    })
    .await;

    // The error arrives without a request.
    let mut one_more = cluster.connect().await;
    let response = HttpResponse::read(&mut one_more).await;
    assert_eq!(response.refusal(), (429, "TOO_MANY_REQUESTS".to_owned()));
    assert_eq!(response.header("retry-after"), Some("1"));
    assert_eq!(response.header("connection"), Some("close"));
    assert!(response.body.contains("address 127.0.0.1: 3 connections"), "{response:?}");
    assert!(response.body.contains("limits.connections_per_address"), "{response:?}");
    let mut rest = Vec::new();
    assert!(!with_timeout("the end of it", read_some(&mut one_more, &mut rest)).await);

    let (metrics, _stream) =
        get(connect_from_other_address(cluster.address).await, "/metrics").await;
    assert_eq!(metrics.status, 200);
    let number = |name: &str| {
        let line = metrics.body.lines().find_map(|line| line.strip_prefix(name));
        line.expect("a metric").trim().parse::<f64>().expect("a number")
    };
    assert!(number("stint_connections ") >= 4.0);
    assert!(number("stint_connections_refused_total ") >= 1.0);

    held.pop();
    until("the released slot", async || {
        get(cluster.connect().await, "/healthz").await.0.status == 200
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn excess_tls_connections_close_before_the_handshake() {
    let encrypted = Encrypted::start(limited_config()).await;
    let address = encrypted.house.address;
    // Connections are accepted in order, and these never complete their handshake.
    let mut held = Vec::new();
    for _ in 0..PER_ADDRESS {
        held.push(TcpStream::connect(address).await.expect("a connection"));
    }
    let mut one_more = TcpStream::connect(address).await.expect("a connection");
    let mut received = Vec::new();
    assert!(!with_timeout("the end of it", read_some(&mut one_more, &mut received)).await);
    let stream = encrypted.encrypt(connect_from_other_address(address).await).await;
    drop((held, stream));
    encrypted.house.stop().await;
}
