//! `finishedAt`, and waiting for one job or many.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use stint_core::{Command, JobId, Role, TokenId};
use stint_gateway::Config;
use stint_proto::v0;
use stint_proto::v0::jobs_client::JobsClient;
use stint_proto::v0::waits_client::WaitsClient;
use stint_test_replicas::propose;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::mpsc;
use tonic::{Code, Request, Status, Streaming};

use crate::access::{bearer, create_token};
use crate::grpc::channel;
use crate::harness::{HttpResponse, TestCluster, with_timeout};

const SAY: &str = r#"{"action":"say"}"#;
const UNKNOWN: &str = "1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b";

type Messages = Streaming<v0::WaitJobsResponse>;

async fn open(cluster: &TestCluster, ids: Vec<String>, follow_retries: bool) -> Messages {
    let request = v0::WaitJobsRequest { ids, follow_retries };
    let mut waits = WaitsClient::new(channel(cluster).await);
    waits.wait_jobs(request).await.expect("a stream").into_inner()
}

/// Returns the jobs of the next message, or `None` at the end of the stream.
async fn next(messages: &mut Messages) -> Option<Vec<v0::WaitedJob>> {
    with_timeout("a message", messages.message()).await.expect("no error").map(|it| it.jobs)
}

async fn job_json(cluster: &TestCluster, id: JobId) -> Value {
    cluster.get(&format!("/api/v0/jobs/{id}")).await.json()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn finished_at_is_set_exactly_for_final_jobs() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let (id, lost) = (cluster.submit(SAY).await, cluster.submit(SAY).await);
    assert_eq!(job_json(&cluster, id).await["finishedAt"], Value::Null);
    let lease = worker.claim(&cluster.replica, id).await;
    assert_eq!(job_json(&cluster, id).await["finishedAt"], Value::Null);
    worker.finish(&cluster.replica, (id, lease), 0).await;
    let done = job_json(&cluster, id).await;
    assert_eq!(done["finishedAt"], done["attempts"][0]["endedAt"]);
    assert!(done["finishedAt"].is_string(), "{done}");
    cluster.delete(&format!("/api/v0/jobs/{id}")).await;
    assert_eq!(job_json(&cluster, id).await["finishedAt"], done["finishedAt"]);

    worker.claim(&cluster.replica, lost).await;
    propose(&cluster.replica, Command::Leave { worker: worker.id, epoch: worker.epoch }).await;
    let lost = job_json(&cluster, lost).await;
    assert_eq!((&lost["status"], &lost["finishedAt"]), (&json!("worker_shutdown"), &Value::Null));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn get_waits_until_the_job_ends_or_the_time_is_up() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let id = cluster.submit(SAY).await;
    let mut stream = cluster.connect().await;
    let head = format!("GET /api/v0/jobs/{id}?wait=5m HTTP/1.1\r\nHost: x\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();

    let early = cluster.get(&format!("/api/v0/jobs/{id}?wait=200ms")).await;
    assert_eq!((early.status, &early.json()["status"]), (200, &json!("waiting")));
    worker.run(&cluster.replica, id, &["one"], 0).await;
    assert_eq!(HttpResponse::read(&mut stream).await.json(), job_json(&cluster, id).await);

    let unknown = cluster.get(&format!("/api/v0/jobs/{UNKNOWN}?wait=5m")).await;
    assert_eq!(unknown.refusal(), (404, "NO_SUCH_JOB".to_owned()));
    for wait in ["301s", "30", "-1s"] {
        let refused = cluster.get(&format!("/api/v0/jobs/{id}?wait={wait}")).await;
        assert_eq!(refused.json()["errors"][0]["detail"]["field"], "wait", "{refused:?}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_reports_each_id_once() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let (early, late) = (cluster.submit(SAY).await, cluster.submit(SAY).await);
    worker.run(&cluster.replica, early, &["one"], 0).await;
    let ids = [late.to_string(), early.to_string(), UNKNOWN.to_owned(), late.to_string()];
    let mut messages = open(&cluster, ids.to_vec(), false).await;
    let outcomes = |jobs: Option<Vec<v0::WaitedJob>>| -> Vec<_> {
        jobs.unwrap().into_iter().map(|it| (it.id, it.job.map(|job| job.status))).collect()
    };
    let expected = [(early.to_string(), Some("done".to_owned())), (UNKNOWN.to_owned(), None)];
    assert_eq!(outcomes(next(&mut messages).await), expected);
    worker.run(&cluster.replica, late, &["one"], 1).await;
    assert_eq!(outcomes(next(&mut messages).await), [(late.to_string(), Some("error".to_owned()))]);
    assert_eq!(next(&mut messages).await, None);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_follows_retries_only_on_request() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let id = cluster.submit(r#"{"action":"say","retries":1}"#).await;
    let mut following = open(&cluster, vec![id.to_string()], true).await;
    let mut plain = open(&cluster, vec![id.to_string()], false).await;
    assert_eq!(next(&mut following).await, Some(Vec::new()));
    assert_eq!(next(&mut plain).await, Some(Vec::new()));

    worker.run(&cluster.replica, id, &["one"], 1).await;
    let failed = next(&mut plain).await.unwrap().remove(0).job.unwrap();
    assert_eq!(failed.status, "error");
    cluster.post(&format!("/api/v0/jobs/{}/cancel", failed.retried_by_id), "").await;
    let last = next(&mut following).await.unwrap().remove(0);
    let job = last.job.unwrap();
    assert_eq!((last.id, job.id, &*job.status), (failed.id, failed.retried_by_id, "cancel"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_reports_thousands_of_jobs() {
    let cluster = TestCluster::start().await;
    cluster.register_worker(&[]).await;
    let job = v0::SubmitJobRequest { action: "say".to_owned(), ..Default::default() };
    let batch = v0::SubmitJobsRequest { jobs: vec![job; 3_000], ..Default::default() };
    let submitted = JobsClient::new(channel(&cluster).await).submit_jobs(batch).await.unwrap();
    let mut ids: BTreeSet<_> = submitted.into_inner().jobs.into_iter().map(|it| it.id).collect();
    let mut messages = open(&cluster, ids.iter().cloned().collect(), true).await;
    let mut cancel = json!({"operation": "cancel", "filter": {"action": "say"}, "next": ""});
    while cancel["next"].is_string() {
        cancel["next"] =
            cluster.post("/api/v0/jobs/bulk", &cancel.to_string()).await.json()["next"].take();
    }
    while let Some(jobs) = next(&mut messages).await {
        for waited in jobs {
            assert!(ids.remove(&waited.id), "{} was reported twice", waited.id);
            assert_eq!(waited.job.unwrap().status, "cancel");
        }
    }
    assert_eq!(ids.len(), 0);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_reads_large_jobs_from_history_in_parts() {
    let cluster = TestCluster::start().await;
    cluster.register_worker(&[]).await;
    let (mut ids, text) = (Vec::new(), "x".repeat(100_000));
    // Their records fill the buffer of history twice.
    for number in 0..13 {
        let parameters = json!({"number": number.to_string(), "text": text});
        let id =
            cluster.submit(&json!({"action": "say", "parameters": parameters}).to_string()).await;
        cluster.post(&format!("/api/v0/jobs/{id}/cancel"), "").await;
        ids.push(id.to_string());
    }
    ids.insert(1, UNKNOWN.to_owned());
    let mut messages = open(&cluster, ids.clone(), true).await;
    let mut reported = Vec::new();
    while let Some(jobs) = next(&mut messages).await {
        assert!(jobs.iter().flat_map(|it| &it.job).count() <= 3, "{} jobs", jobs.len());
        reported.extend(jobs.into_iter().map(|it| (it.id, it.job.map(|job| job.id))));
    }
    let expected = ids.into_iter().map(|id| (id.clone(), (id != UNKNOWN).then_some(id)));
    assert_eq!(reported, expected.collect::<Vec<_>>());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_ids_are_refused() {
    let cluster = TestCluster::start().await;
    for (ids, field) in [
        (json!([]), "ids"),
        (json!(vec![UNKNOWN; 10_001]), "ids"),
        (json!([UNKNOWN, "1fcf4c0f"]), "ids[1]"),
    ] {
        let refused = cluster.post("/api/v0/jobs/wait", &json!({"ids": ids}).to_string()).await;
        assert_eq!(refused.json()["errors"][0]["detail"]["field"], field, "{refused:?}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_replica_answers_a_get_early() {
    let cluster = TestCluster::with(Config { followers_max: 1, ..Config::default() }).await;
    cluster.register_worker(&[]).await;
    let id = cluster.submit(SAY).await;
    let _open = open(&cluster, vec![id.to_string()], false).await;
    let refused =
        cluster.post("/api/v0/jobs/wait", &json!({"ids": [id.to_string()]}).to_string()).await;
    assert_eq!(refused.refusal(), (429, "TOO_MANY_REQUESTS".to_owned()));
    let early = cluster.get(&format!("/api/v0/jobs/{id}?wait=5m")).await;
    assert_eq!(early.json()["status"], "waiting");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_ends_a_stream_with_an_error() {
    let mut cluster = TestCluster::start().await;
    cluster.register_worker(&[]).await;
    let id = cluster.submit(SAY).await;
    let mut messages = open(&cluster, vec![id.to_string()], false).await;
    assert_eq!(next(&mut messages).await, Some(Vec::new()));
    cluster.shut_down().await;
    let error = with_timeout("the end", messages.message()).await.unwrap_err();
    assert_eq!(error.code(), Code::Unavailable, "{error:?}");
    cluster.replica.shutdown().await.unwrap();
}

/// A call of `StreamWaits`.
struct Shared {
    requests: Option<mpsc::UnboundedSender<v0::StreamWaitsRequest>>,
    responses: Streaming<v0::StreamWaitsResponse>,
}

impl Shared {
    async fn open(cluster: &TestCluster, authorization: Option<&str>) -> Result<Self, Status> {
        let (requests, mut sent) = mpsc::unbounded_channel();
        let mut request = Request::new(futures_util::stream::poll_fn(move |cx| sent.poll_recv(cx)));
        if let Some(value) = authorization {
            request.metadata_mut().insert("authorization", value.parse().expect("a header"));
        }
        let response = WaitsClient::new(channel(cluster).await).stream_waits(request).await?;
        Ok(Self { requests: Some(requests), responses: response.into_inner() })
    }

    fn send(&self, add: &[(u64, &str)], remove: &[u64]) {
        let add =
            add.iter().map(|&(number, id)| v0::NewWait { number, id: id.to_owned() }).collect();
        let request = v0::StreamWaitsRequest { add, remove: remove.to_vec() };
        // If the replica has ended the stream, `ended` returns the reason.
        let _sent = self.requests.as_ref().expect("an open stream").send(request);
    }

    /// Returns `NUMBER STATUS` for the next `count` waits that end, or for fewer if the stream does.
    async fn ended(&mut self, count: usize) -> Result<Vec<String>, Status> {
        let mut all = Vec::new();
        while all.len() < count
            && let Some(message) = with_timeout("a message", self.responses.message()).await?
        {
            for v0::EndedWait { number, job } in message.waits {
                all.push(format!("{number} {}", job.map_or("missing".into(), |job| job.status)));
            }
        }
        Ok(all)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_stream_reports_the_open_waits() {
    let mut cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let (dropped, kept) = (cluster.submit(SAY).await, cluster.submit(SAY).await);
    let (kept_id, dropped_id) = (kept.to_string(), dropped.to_string());
    let mut shared = Shared::open(&cluster, None).await.unwrap();
    shared.send(&[(1, &kept_id), (2, &dropped_id), (3, "1fcf4c0f"), (4, UNKNOWN)], &[]);
    assert_eq!(shared.ended(2).await.unwrap(), ["3 missing", "4 missing"]);
    shared.send(&[(5, &kept_id), (6, UNKNOWN)], &[2, 99]);
    assert_eq!(shared.ended(1).await.unwrap(), ["6 missing"]);
    worker.run(&cluster.replica, dropped, &["one"], 0).await;
    shared.requests = None;
    worker.run(&cluster.replica, kept, &["one"], 0).await;
    assert_eq!(shared.ended(usize::MAX).await.unwrap(), ["1 done", "5 done"]);

    let mut idle = Shared::open(&cluster, None).await.unwrap();
    cluster.shut_down().await;
    assert_eq!(idle.ended(1).await.unwrap_err().code(), Code::Unavailable);
    cluster.replica.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_stream_limits_each_message() {
    let cluster = TestCluster::start().await;
    let long = "0".repeat(64 * 1024);
    for add in [vec![(1, UNKNOWN); 1_001], vec![(1, long.as_str())]] {
        let mut shared = Shared::open(&cluster, None).await.unwrap();
        shared.send(&add, &[]);
        assert_eq!(shared.ended(1).await.unwrap_err().code(), Code::InvalidArgument);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_stream_authorizes_each_added_id() {
    let (cluster, admin) = TestCluster::closed().await;
    let worker = cluster.register_worker(&[]).await;
    let admin = bearer(&admin);
    let text = async |path: &str, token: &str, body: &str, field: &str| {
        let response = cluster.request_as("POST", &format!("/api/v0/{path}"), token, body).await;
        response.json()[field].as_str().unwrap_or_else(|| panic!("{response:?}")).to_owned()
    };
    let bob = text("tokens", &admin, r#"{"user":"bob","actions":["say"]}"#, "secret").await;
    let bob = format!("Bearer {bob}");
    let (own, other) = (text("jobs", &bob, SAY, "id").await, text("jobs", &admin, SAY, "id").await);
    for id in [&own, &other] {
        worker.run(&cluster.replica, id.parse().unwrap(), &["one"], 0).await;
    }
    let refused = Shared::open(&cluster, None).await.err().unwrap();
    assert_eq!(refused.code(), Code::Unauthenticated);
    let mut limited = Shared::open(&cluster, Some(&bob)).await.unwrap();
    limited.send(&[(1, &other), (2, &own)], &[]);
    assert_eq!(limited.ended(2).await.unwrap(), ["1 missing", "2 done"]);

    let ann = create_token(&cluster, "ann", Role::Viewer, None).await;
    let mut revoked = Shared::open(&cluster, Some(&bearer(&ann))).await.unwrap();
    propose(&cluster.replica, Command::RevokeToken { id: TokenId::of(ann.hash()) }).await;
    revoked.send(&[(1, &own)], &[]);
    assert_eq!(revoked.ended(1).await.unwrap_err().code(), Code::Unauthenticated);
    cluster.stop().await;
}
