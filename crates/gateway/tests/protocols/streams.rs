//! Long-lived gRPC connections: their maximum age, their stream limit and how streams end.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::TryFutureExt as _;
use hyper_util::rt::TokioIo;
use stint_gateway::Config;
use stint_proto::v0;
use stint_proto::v0::events_client::EventsClient;
use stint_proto::v0::jobs_client::JobsClient;
use tokio::net::TcpStream;
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

use crate::grpc::{channel, reason};
use crate::harness::{TestCluster, until, with_timeout};

async fn watch(channel: &Channel) -> Result<Streaming<v0::WatchResponse>, Status> {
    let mut events = EventsClient::new(channel.clone());
    Ok(with_timeout("a response", events.watch(v0::WatchRequest::default())).await?.into_inner())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_ends_as_unavailable_when_its_replica_stops() {
    let mut cluster = TestCluster::start().await;
    let mut watch = watch(&channel(&cluster).await).await.expect("a watch");
    cluster.shut_down().await;
    let end = loop {
        match with_timeout("the end", watch.message()).await {
            Ok(Some(_)) => {}
            other => break other.expect_err("a watch never ends with OK"),
        }
    };
    assert_eq!(reason(&end), (Code::Unavailable, "NO_LEADER".to_owned()));
    cluster.replica.shutdown().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_limit_does_not_block_other_calls() {
    let cluster = TestCluster::start().await;
    let full = channel(&cluster).await;
    let mut held = Vec::new();
    for _ in 0..128 {
        held.push(watch(&full).await.expect("a watch"));
    }
    let refused = watch(&full).await.expect_err("a refusal");
    assert_eq!(refused.code(), Code::ResourceExhausted);
    assert!(refused.message().contains("open another connection"), "{refused:?}");
    let mut jobs = JobsClient::new(full.clone());
    with_timeout("a list", jobs.list_jobs(v0::ListJobsRequest::default())).await.expect("a list");
    watch(&channel(&cluster).await).await.expect("a watch on another connection");
    held.pop();
    until("the released permit", async || watch(&full).await.is_ok()).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_connections_get_goaway_but_keep_their_streams() {
    let connection_age = Duration::from_millis(200);
    let cluster = TestCluster::with(Config { connection_age, ..Config::default() }).await;
    let made = Arc::new(AtomicUsize::new(0));
    let (address, counted) = (cluster.address, Arc::clone(&made));
    let connector = tower::service_fn(move |_| {
        counted.fetch_add(1, Ordering::Relaxed);
        TcpStream::connect(address).map_ok(TokioIo::new)
    });
    let channel = Channel::from_static("http://localhost").connect_with_connector_lazy(connector);
    let mut first = Err(Status::ok(""));
    until("a watch", async || {
        first = watch(&channel).await;
        first.is_ok()
    })
    .await;
    let (mut first, before) = (first.expect("a watch"), made.load(Ordering::Relaxed));
    until("a new connection", async || {
        watch(&channel).await.is_ok() && made.load(Ordering::Relaxed) > before
    })
    .await;
    let job = cluster.submit(r#"{"action":"noop"}"#).await.to_string();
    while with_timeout("the job", first.message()).await.expect("no error").expect("no end").name
        != job
    {}
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_name_the_replica_and_the_leader() {
    let cluster = TestCluster::start().await;
    let mut jobs = JobsClient::new(channel(&cluster).await);
    let listed = jobs.list_jobs(v0::ListJobsRequest::default()).await.expect("a list");
    let refused = jobs.get_job(v0::GetJobRequest::default()).await.expect_err("a refusal");
    for name in ["stint-replica", "stint-leader"] {
        assert_eq!(cluster.get("/api/v0/jobs").await.header(name), Some("000000000000"));
        for headers in [listed.metadata(), refused.metadata()] {
            assert_eq!(headers.get(name).expect("a header"), "000000000000");
        }
    }
    cluster.stop().await;
}
