//! The gRPC API, compared with HTTP.

use std::time::{Duration, Instant};

use serde_json::json;
use stint_gateway::Operation;
use stint_proto::v0;
use stint_proto::v0::cluster_client::ClusterClient;
use stint_proto::v0::jobs_client::JobsClient;
use stint_proto::v0::workers_client::WorkersClient;
use tonic::codec::CompressionEncoding;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};
use tonic_types::StatusExt as _;

use crate::harness::{TestCluster, with_timeout};

pub(crate) async fn channel(cluster: &TestCluster) -> Channel {
    let endpoint =
        Channel::from_shared(format!("http://{}", cluster.address)).expect("an endpoint");
    endpoint.connect().await.expect("a connection")
}

pub(crate) fn reason(status: &Status) -> (Code, String) {
    let info = status.get_details_error_info().expect("an ErrorInfo");
    assert_eq!(info.domain, "stint");
    (status.code(), info.reason)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn jobs_match_on_both_protocols() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[("scan", 1)]).await;
    let mut jobs = JobsClient::new(channel(&cluster).await);
    let submitted = jobs
        .submit_job(v0::SubmitJobRequest {
            action: "say".to_owned(),
            capacity_map: Some(v0::CapacityMap { entries: [("scan".to_owned(), 1)].into() }),
            parameters: Some(v0::StringMap::default()),
            deadline: "1h30m".to_owned(),
            retries: Some(1),
            scheduled_at: Some(prost_types::Timestamp {
                seconds: 1_487_293_787,
                nanos: 771_000_000,
            }),
            ..v0::SubmitJobRequest::default()
        })
        .await
        .expect("a job")
        .into_inner();
    assert_eq!(submitted.status, "waiting");
    assert_eq!(submitted.wait_reason, "it is about to be claimed");
    let id = submitted.id.parse().expect("an id");
    worker.run(&cluster.replica, id, &["one", "two"], 3).await;
    let job = jobs
        .get_job(v0::GetJobRequest { id: submitted.id, ..Default::default() })
        .await
        .expect("a job")
        .into_inner();
    let json = cluster.get(&format!("/api/v0/jobs/{id}")).await.json();
    assert_eq!(json["scheduledAt"], "2017-02-17T01:09:47.771Z");
    assert_eq!(job.scheduled_at.map(|at| at.nanos), Some(771_000_000));
    assert_eq!(json["status"], job.status.as_str());
    assert_eq!(json["workerID"], job.worker_id.as_str());
    assert_eq!(json["capacityMap"], json!({"scan": 1}));
    assert_eq!(job.capacity_map.expect("a map").entries["scan"], 1);
    assert_eq!(json["parameters"], json!({}));
    assert_eq!(job.parameters, Some(v0::StringMap::default()));
    assert_eq!(json["deadline"], job.deadline.as_str());
    assert_eq!(json["lineCount"], job.line_count);
    let attempt = &job.attempts[0];
    assert_eq!(json["attempts"][0]["exitCode"], json!(attempt.exit_code));
    assert_eq!(json["attempts"][0]["reason"], attempt.reason.as_str());
    assert_eq!(json["attempts"][0]["lease"], attempt.lease);

    let list = jobs.list_jobs(v0::ListJobsRequest::default()).await.expect("a list").into_inner();
    assert_eq!(list.jobs.len(), 2, "the job and its retry");
    let running = v0::ListJobsRequest { running: "T".to_owned(), ..Default::default() };
    assert!(jobs.list_jobs(running).await.expect("a list").into_inner().jobs.is_empty());
    let workers = WorkersClient::new(channel(&cluster).await)
        .list_workers(v0::ListWorkersRequest::default())
        .await
        .expect("a list");
    assert_eq!(workers.into_inner().workers[0].actions, ["say"]);
    let status = ClusterClient::new(channel(&cluster).await)
        .get_cluster_status(v0::GetClusterStatusRequest {})
        .await
        .expect("a status");
    assert_eq!(status.into_inner().replica_health["000000000000"], "OK");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_match_on_both_protocols() {
    let cluster = TestCluster::start().await;
    let mut jobs = JobsClient::new(channel(&cluster).await);
    let mut submit = async |request: v0::SubmitJobRequest| {
        reason(&jobs.submit_job(request).await.expect_err("a refusal"))
    };
    let base = || v0::SubmitJobRequest { action: "noop".to_owned(), ..Default::default() };
    let invalid = (Code::InvalidArgument, "INVALID_PARAMETERS".to_owned());
    assert_eq!(submit(v0::SubmitJobRequest::default()).await, invalid);
    let unknown = v0::SubmitJobRequest { action: "unheard-of".to_owned(), ..base() };
    assert_eq!(submit(unknown).await, (Code::NotFound, "NO_SUCH_ACTION".to_owned()));
    assert_eq!(submit(v0::SubmitJobRequest { deadline: "5".to_owned(), ..base() }).await, invalid);
    assert_eq!(submit(v0::SubmitJobRequest { retries: Some(u32::MAX), ..base() }).await, invalid);
    let at = Some(prost_types::Timestamp { seconds: -1, nanos: 0 });
    assert_eq!(submit(v0::SubmitJobRequest { scheduled_at: at, ..base() }).await, invalid);
    let entries = [("scan".to_owned(), -1)].into();
    let capacity_map = Some(v0::CapacityMap { entries });
    assert_eq!(submit(v0::SubmitJobRequest { capacity_map, ..base() }).await, invalid);
    let entries = [("P".to_owned(), "x".repeat(3 << 20))].into();
    let parameters = Some(v0::StringMap { entries });
    assert_eq!(submit(v0::SubmitJobRequest { parameters, ..base() }).await, invalid);

    let id = "1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b".to_owned();
    let missing = (Code::NotFound, "NO_SUCH_JOB".to_owned());
    let status = jobs
        .get_job(v0::GetJobRequest { id: id.clone(), ..Default::default() })
        .await
        .expect_err("a refusal");
    assert_eq!(reason(&status), missing);
    assert_eq!(status.get_details_error_info().expect("one").metadata["jobID"], id);
    let status = jobs.cancel_job(v0::CancelJobRequest { id: "x".to_owned(), force: false }).await;
    assert_eq!(reason(&status.expect_err("a refusal")), missing);
    let request = v0::GetJobLogsRequest { id, stream: true, ..Default::default() };
    assert_eq!(reason(&jobs.get_job_logs(request).await.expect_err("a refusal")), missing);
    let running = v0::ListJobsRequest { running: "maybe".to_owned(), ..Default::default() };
    let status = jobs.list_jobs(running).await.expect_err("a refusal");
    assert_eq!(reason(&status), invalid);
    let violations = status.get_details_bad_request().expect("a BadRequest").field_violations;
    assert_eq!(violations[0].field, "running");

    let job = cluster.submit(r#"{"action":"noop"}"#).await.to_string();
    jobs.cancel_job(v0::CancelJobRequest { id: job.clone(), force: false })
        .await
        .expect("canceled");
    let status = jobs
        .cancel_job(v0::CancelJobRequest { id: job, force: false })
        .await
        .expect_err("a refusal");
    assert_eq!(reason(&status), (Code::FailedPrecondition, "CONFLICT".to_owned()));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn serves_exactly_the_listed_methods() {
    let cluster = TestCluster::start().await;
    let mut client = tonic::client::Grpc::new(channel(&cluster).await);
    let others = [("stint.v0.Jobs", "Nothing"), ("stint.v0.Nobody", "ListJobs")];
    for (i, (service, method)) in
        Operation::ALL.into_iter().map(Operation::grpc).chain(others).enumerate()
    {
        client.ready().await.expect("a connection");
        let path = format!("/{service}/{method}").parse().expect("a path");
        let codec = tonic_prost::ProstCodec::<v0::GetJobRequest, v0::CancelJobResponse>::default();
        // An unknown id, or the wrong wire type for methods that take a number. A valid watch would never
        // end.
        let request = v0::GetJobRequest { id: "nobody".to_owned(), ..Default::default() };
        let outcome = client.unary(Request::new(request), path, codec).await;
        let code = outcome.err().map_or(Code::Ok, |status| status.code());
        let is_served = code != Code::Unimplemented;
        assert_eq!(is_served, i < Operation::ALL.len(), "{service}/{method}: {code:?}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn output_is_followed_until_the_job_ends() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let job = cluster.submit(r#"{"action":"say"}"#).await;
    let lease = worker.claim(&cluster.replica, job).await;
    worker.print(&cluster.replica, (job, lease), 0, &["one"]).await;
    let mut jobs = JobsClient::new(channel(&cluster).await);
    let request = v0::GetJobLogsRequest { id: job.to_string(), stream: true, ..Default::default() };
    let mut pages = jobs.get_job_logs(request).await.expect("output").into_inner();
    let mut lines = Vec::new();
    let first = with_timeout("a page", pages.message()).await.expect("a page").expect("a page");
    lines.extend(first.lines);
    worker.print(&cluster.replica, (job, lease), 1, &["two", "three"]).await;
    worker.finish(&cluster.replica, (job, lease), 0).await;
    while let Some(page) = with_timeout("a page", pages.message()).await.expect("a page") {
        lines.extend(page.lines);
    }
    let lines: Vec<_> = lines.iter().map(|line| (line.line_num, line.data.as_str())).collect();
    assert_eq!(lines, [(0, "one"), (1, "two"), (2, "three")]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deadline_ends_a_stream() {
    let cluster = TestCluster::start().await;
    cluster.register_worker(&[]).await;
    let job = cluster.submit(r#"{"action":"say"}"#).await;
    let mut jobs = JobsClient::new(channel(&cluster).await);
    let follow = v0::GetJobLogsRequest { id: job.to_string(), stream: true, ..Default::default() };
    let mut request = Request::new(follow);
    // Set the header directly, so that the server enforces the deadline and not the client.
    request.metadata_mut().insert("grpc-timeout", "200m".parse().expect("a value"));
    let ended = with_timeout("the deadline", async {
        match jobs.get_job_logs(request).await {
            Ok(pages) => pages.into_inner().message().await.expect_err("an end"),
            Err(status) => status,
        }
    });
    assert_eq!(ended.await.code(), Code::DeadlineExceeded);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_can_be_compressed_and_are_size_limited() {
    let cluster = TestCluster::start().await;
    let mut jobs = JobsClient::new(channel(&cluster).await)
        .send_compressed(CompressionEncoding::Gzip)
        .accept_compressed(CompressionEncoding::Gzip);
    let noop = |bytes: usize| v0::SubmitJobRequest {
        action: "noop".to_owned(),
        parameters: Some(v0::StringMap { entries: [("P".to_owned(), "x".repeat(bytes))].into() }),
        ..v0::SubmitJobRequest::default()
    };
    let job = jobs.submit_job(noop(1_000)).await.expect("a job").into_inner();
    assert_eq!(job.parameters.expect("parameters").entries["P"].len(), 1_000);
    // Small when compressed, but over the limit when decompressed.
    assert!(jobs.submit_job(noop(64 << 20)).await.is_err());
    let mut plain = JobsClient::new(channel(&cluster).await);
    let status = plain.submit_job(noop(5 << 20)).await.expect_err("a refusal");
    assert_eq!(status.code(), Code::ResourceExhausted, "{status:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn health_tracks_readiness_and_shutdown() {
    use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};
    let mut cluster = TestCluster::start().await;
    let mut health = HealthClient::new(channel(&cluster).await);
    for service in ["", "stint.v0.Jobs", "stint.v0.Workers", "stint.v0.Cluster"] {
        crate::harness::until("the service to be serving", async || {
            let request = HealthCheckRequest { service: service.to_owned() };
            health.check(request).await.is_ok_and(|response| response.into_inner().status == 1)
        })
        .await;
    }
    let request = HealthCheckRequest { service: String::new() };
    let mut watch = health.watch(request).await.expect("a watch").into_inner();
    assert_eq!(watch.message().await.expect("a status").expect("a status").status, 1);
    // A watch of an unknown service reports that at once, and then stays open.
    let request = HealthCheckRequest { service: "stint.v1.Jobs".to_owned() };
    let mut unknown = health.watch(request).await.expect("a watch").into_inner();
    assert_eq!(unknown.message().await.expect("a status").expect("a status").status, 3);
    let next = tokio::time::timeout(Duration::from_millis(100), unknown.message()).await;
    assert!(next.is_err(), "the watch has ended: {next:?}");
    cluster.leave();
    let updates =
        with_timeout("the update", watch.message()).await.expect("a status").expect("a status");
    assert_eq!(updates.status, 2, "not serving, before the gateway closes");
    let start = Instant::now();
    let ((), last) = tokio::join!(cluster.shut_down(), with_timeout("the end", watch.message()));
    assert!(matches!(last, Ok(None) | Err(_)), "{last:?}");
    assert!(start.elapsed() < Duration::from_secs(5), "a watch holds the gateway open");
    cluster.replica.shutdown().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_reflection_versions_list_all_services() {
    use tonic_reflection::pb::{v1, v1alpha};
    let cluster = TestCluster::start().await;
    let channel = channel(&cluster).await;
    let names = ["stint.v0.Jobs", "stint.v0.Workers", "stint.v0.Cluster", "grpc.health.v1.Health"];

    let request = v1::ServerReflectionRequest {
        host: String::new(),
        message_request: Some(v1::server_reflection_request::MessageRequest::ListServices(
            String::new(),
        )),
    };
    let mut client = v1::server_reflection_client::ServerReflectionClient::new(channel.clone());
    let requests = futures_util::stream::iter([request]);
    let mut responses =
        client.server_reflection_info(requests).await.expect("responses").into_inner();
    let response = responses.message().await.expect("a response").expect("a response");
    let text = format!("{response:?}");
    assert!(names.iter().all(|name| text.contains(name)), "{text}");

    let request = |symbol: &str| v1alpha::ServerReflectionRequest {
        host: String::new(),
        message_request: Some(
            v1alpha::server_reflection_request::MessageRequest::FileContainingSymbol(
                symbol.to_owned(),
            ),
        ),
    };
    let mut client = v1alpha::server_reflection_client::ServerReflectionClient::new(channel);
    let symbols = ["stint.v0.Jobs", "google.rpc.ErrorInfo", "google.protobuf.Duration"];
    let requests = futures_util::stream::iter(symbols.map(request));
    let mut responses =
        client.server_reflection_info(requests).await.expect("responses").into_inner();
    for symbol in symbols {
        let response = responses.message().await.expect("a response").expect("a response");
        let text = format!("{response:?}");
        assert!(text.contains("FileDescriptorResponse"), "{symbol}: {text}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn truncated_page_continues_at_its_cursor() {
    let cluster = TestCluster::start().await;
    cluster.register_worker(&[]).await;
    let half = "x".repeat(125 << 10);
    let body = json!({"action": "say", "parameters": {"a": half, "b": half}}).to_string();
    let mut expected = Vec::new();
    for _ in 0..20 {
        expected.insert(0, cluster.submit(&body).await.to_string());
    }
    let mut jobs = JobsClient::new(channel(&cluster).await);
    let mut which = v0::ListJobsRequest { limit: Some(0), ..Default::default() };
    let (mut ids, mut messages) = (Vec::new(), 0);
    loop {
        let page = jobs.list_jobs(which.clone()).await.expect("a page").into_inner();
        messages += 1;
        ids.extend(page.jobs.into_iter().map(|job| job.id));
        if page.next.is_empty() {
            break;
        }
        which.after = page.next;
    }
    assert_eq!((ids, messages), (expected, 2));
    cluster.stop().await;
}
