//! How the gateway forwards to the worker service, which an echo service stands in for.

use std::fs;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::time::Duration;

use axum::body::Body;
use rcgen::{CertificateParams, KeyPair};
use stint_gateway::Config;
use stint_proto::work::v1::work_client::WorkClient;
use stint_proto::work::v1::{FromWorker, ToWorker, from_worker};
use stint_tls::{Files, Server};
use tempfile::TempDir;
use tokio::sync::mpsc;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Identity};
use tonic::{Code, Status, Streaming};

use crate::encrypted::write_key;
use crate::grpc::channel;
use crate::harness::{TestCluster, read_some, with_timeout};

fn echoing() -> Config {
    let echo = async |request: http::Request<Body>| {
        assert!(request.extensions().get::<SocketAddr>().is_some());
        if request.headers()["authorization"] != "known" {
            return Status::unauthenticated("unknown").into_http();
        }
        http::Response::new(request.into_body())
    };
    Config { workers: Some(axum::Router::new().fallback(echo).into()), ..Config::default() }
}

#[derive(Debug)]
struct Worker {
    up: mpsc::Sender<FromWorker>,
    down: Streaming<ToWorker>,
}

impl Worker {
    async fn attach(channel: Channel, token: &str) -> Result<Self, Status> {
        let (up, mut received) = mpsc::channel(1);
        let mut request =
            tonic::Request::new(futures_util::stream::poll_fn(move |cx| received.poll_recv(cx)));
        request.metadata_mut().insert("authorization", token.parse().expect("a word"));
        let down = with_timeout("a response", WorkClient::new(channel).attach(request))
            .await?
            .into_inner();
        Ok(Self { up, down })
    }

    async fn assert_echoes(&mut self) {
        let kind = Some(from_worker::Kind::Propose(std::iter::repeat_n(0, 100_000).collect()));
        self.up
            .send(FromWorker { call: 7, kind, ..FromWorker::default() })
            .await
            .expect("a stream");
        let echo = with_timeout("the echo", self.down.message()).await;
        assert_eq!(echo.expect("no error").expect("no end").call, 7);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn worker_streams_bypass_client_limits() {
    let config = Config {
        connections_max: 1,
        requests_max: 1,
        requests_at_once: NonZeroU32::MIN,
        body_timeout: Duration::from_millis(100),
        idle_timeout: Duration::from_secs(2),
        shutdown_grace: Duration::from_hours(1),
        ..echoing()
    };
    let mut cluster = TestCluster::open(config, None).await;
    let mut workers = Vec::new();
    // More than the per-client limit on large bodies.
    for _ in 0..20 {
        workers.push(Worker::attach(channel(&cluster).await, "known").await.expect("a stream"));
    }
    // Once an idle client has been disconnected, all timeouts have expired.
    with_timeout("the end", read_some(&mut cluster.connect().await, &mut Vec::new())).await;
    for worker in &mut workers {
        worker.assert_echoes().await;
    }
    with_timeout("the gateway to close", cluster.shut_down()).await;
    for worker in &mut workers {
        with_timeout("the end", worker.down.message()).await.expect_err("the stream is aborted");
    }
    cluster.replica.shutdown().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_workers_stay_under_client_limits() {
    let config = Config { connections_per_address: NonZeroU32::MIN, ..echoing() };
    let cluster = TestCluster::open(config, None).await;
    let held = channel(&cluster).await;
    let refused = Worker::attach(held.clone(), "unknown").await.expect_err("a refusal");
    assert_eq!(refused.code(), Code::Unauthenticated);
    with_timeout(
        "another connection to be refused",
        read_some(&mut cluster.connect().await, &mut Vec::new()),
    )
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_ca_requires_a_valid_client_certificate() {
    let [own, signed, foreign] = [(); 3].map(|()| {
        let key = KeyPair::generate().expect("a key");
        let params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name");
        (params.self_signed(&key).expect("a certificate").pem(), key)
    });
    let dir = TempDir::new().expect("a temporary directory");
    let [certificate, key, ca] = ["own.pem", "own.key", "ca.pem"].map(|name| dir.path().join(name));
    fs::write(&certificate, &own.0).expect("a file");
    fs::write(&ca, &signed.0).expect("a file");
    write_key(&key, &own.1);
    let server = Server::load_with_workers(Files { certificate, key }, Some(ca.clone()));
    let server = server.expect("certificates");
    let cluster = TestCluster::open(echoing(), Some(server.clone())).await;
    let attach = |shown: Option<&(String, KeyPair)>| {
        let mut tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(&own.0));
        if let Some((certificate, key)) = shown {
            tls = tls.identity(Identity::from_pem(certificate, key.serialize_pem()));
        }
        let endpoint = Channel::from_shared(format!("https://{}", cluster.address)).expect("a URL");
        Worker::attach(endpoint.tls_config(tls).expect("TLS").connect_lazy(), "known")
    };
    let refused = attach(None).await.expect_err("a refusal");
    assert_eq!(refused.code(), Code::PermissionDenied);
    assert!(refused.message().contains("tls.certificate"), "{refused:?}");
    attach(Some(&foreign)).await.expect_err("no handshake");
    let mut worker = attach(Some(&signed)).await.expect("a stream");
    worker.assert_echoes().await;

    fs::write(&ca, &foreign.0).expect("a file");
    server.reload(true);
    with_timeout("the end", worker.down.message()).await.expect_err("the stream is aborted");
    attach(Some(&foreign)).await.expect("a stream").assert_echoes().await;
    cluster.stop().await;
}
