//! What users of other gRPC services expect: long polls, lists that lead into watches, cursors and heartbeats.

use std::time::Duration;

use stint_proto::v0;
use stint_proto::v0::events_client::EventsClient;
use stint_proto::v0::jobs_client::JobsClient;
use tonic::{Code, Request};

use crate::grpc::channel;
use crate::harness::{TestCluster, with_timeout};

fn delayed(action: &str) -> v0::SubmitJobRequest {
    v0::SubmitJobRequest { action: action.to_owned(), delay: "1h".to_owned(), ..Default::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_poll_answers_before_its_deadline_and_names_the_cluster() {
    let cluster = TestCluster::start().await;
    let mut jobs = JobsClient::new(channel(&cluster).await);
    let id = jobs.submit_job(delayed("noop")).await.expect("a job").into_inner().id;
    let mut request =
        Request::new(v0::GetJobRequest { id, wait: "5m".to_owned(), ..Default::default() });
    request.set_timeout(Duration::from_secs(3));
    let response = jobs.get_job(request).await.expect("the unfinished job");
    let status = cluster.get("/api/v0/meta/cluster_status").await.json();
    assert_eq!(
        status["clusterID"],
        response.metadata().get("stint-cluster").unwrap().to_str().unwrap()
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_of_one_action_continues_a_list() {
    let cluster = TestCluster::start().await;
    let mut jobs = JobsClient::new(channel(&cluster).await);
    jobs.submit_job(delayed("noop")).await.expect("a job");
    let list = jobs.list_jobs(v0::ListJobsRequest { watch: true, ..Default::default() });
    let from = list.await.expect("a list").into_inner().watch_from;
    jobs.submit_job(delayed("onlinegc_joblogs")).await.expect("a job");
    let id = jobs.submit_job(delayed("noop")).await.expect("a job").into_inner().id;

    let mut request = Request::new(v0::WatchRequest {
        from,
        actions: vec!["noop".to_owned()],
        ..Default::default()
    });
    request.metadata_mut().insert("stint-heartbeats", "1".parse().unwrap());
    let mut events =
        EventsClient::new(channel(&cluster).await).watch(request).await.unwrap().into_inner();
    let mut next = async || with_timeout("a message", events.message()).await.unwrap().unwrap();
    assert_eq!(next().await.name, id);
    assert_eq!(next().await, v0::WatchResponse::default());
    drop(events);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cursor_is_refused_with_another_filter_or_order() {
    let cluster = TestCluster::start().await;
    let mut jobs = JobsClient::new(channel(&cluster).await);
    for _ in 0..2 {
        jobs.submit_job(delayed("noop")).await.expect("a job");
    }
    let first = v0::ListJobsRequest { limit: Some(1), ..Default::default() };
    let after = jobs.list_jobs(first.clone()).await.expect("a page").into_inner().next;
    let next = v0::ListJobsRequest { after, ..first };
    assert_eq!(jobs.list_jobs(next.clone()).await.expect("a page").into_inner().jobs.len(), 1);
    for other in [
        v0::ListJobsRequest { action: "noop".to_owned(), ..next.clone() },
        v0::ListJobsRequest { order: "oldest".to_owned(), ..next },
    ] {
        assert_eq!(
            jobs.list_jobs(other).await.expect_err("a refusal").code(),
            Code::InvalidArgument
        );
    }
    cluster.stop().await;
}
