//! Idempotency keys: a repeated submission creates only one job.

use serde_json::{Value, json};
use stint_core::{JobId, Role, State};
use stint_proto::v0;
use stint_proto::v0::jobs_client::JobsClient;
use tonic::Code;

use crate::access::{bearer, create_token};
use crate::grpc::{channel, reason};
use crate::harness::{HttpResponse, TestCluster, with_timeout};

const LATER: &str = r#"{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z"}"#;

/// Posts a submission with extra header lines.
async fn post(cluster: &TestCluster, lines: &str, body: &str) -> HttpResponse {
    post_to(cluster, "jobs", lines, body).await
}

async fn post_to(cluster: &TestCluster, path: &str, lines: &str, body: &str) -> HttpResponse {
    let length = body.len();
    cluster
        .ask(&format!(
            "POST /api/v0/{path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{lines}\
             Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
        ))
        .await
}

async fn submit(cluster: &TestCluster, key: &str, body: &str) -> HttpResponse {
    post(cluster, &format!("Idempotency-Key: {key}\r\n"), body).await
}

fn id(response: &HttpResponse) -> JobId {
    assert_eq!(response.status, 202, "{response:?}");
    let json = response.json();
    json.get("id").and_then(Value::as_str).expect("an id").parse().expect("an id")
}

/// Asserts that a key was rejected as already used, for the given reason.
fn assert_conflict(response: &HttpResponse, reason: &str) {
    assert_eq!(response.refusal(), (409, "CONFLICT".to_owned()), "{response:?}");
    assert!(
        response.body.contains("idempotency key") && response.body.contains(reason),
        "{response:?}"
    );
}

async fn count(cluster: &TestCluster) -> usize {
    let json = cluster.get("/api/v0/jobs?limit=0").await.json();
    json.get("jobs").and_then(Value::as_array).expect("a list").len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reused_key_returns_the_job_or_a_conflict() {
    let cluster = TestCluster::start().await;
    let mut jobs = JobsClient::new(channel(&cluster).await);
    let first = id(&submit(&cluster, "build-42", LATER).await);
    assert_eq!(first.to_string().as_bytes()[14], b'8', "{first} is not a UUID of version 8");
    assert_eq!(id(&submit(&cluster, "build-42", LATER).await), first);
    let same = v0::SubmitJobRequest {
        action: "noop".to_owned(),
        scheduled_at: Some(prost_types::Timestamp { seconds: 4_070_908_800, nanos: 0 }),
        idempotency_key: "build-42".to_owned(),
        ..v0::SubmitJobRequest::default()
    };
    let job = jobs.submit_job(same.clone()).await.expect("a job").into_inner();
    assert_eq!(job.id, first.to_string());

    for different in [
        r#"{"action":"sleep","scheduledAt":"2099-01-01T00:00:00Z"}"#,
        r#"{"action":"noop","scheduledAt":"2099-01-01T00:00:01Z"}"#,
        r#"{"action":"noop"}"#,
        r#"{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z","retries":1}"#,
        r#"{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z","parameters":{"A":"b"}}"#,
    ] {
        assert_conflict(&submit(&cluster, "build-42", different).await, "submitted differently");
    }
    let different = v0::SubmitJobRequest { retries: Some(1), ..same.clone() };
    let status = jobs.submit_job(different).await.expect_err("a refusal");
    assert_eq!(reason(&status), (Code::FailedPrecondition, "CONFLICT".to_owned()));
    assert_eq!(count(&cluster).await, 1);

    assert_ne!(id(&submit(&cluster, "build-43", LATER).await), first);
    assert_ne!(cluster.submit(LATER).await, first);
    let without = v0::SubmitJobRequest { idempotency_key: String::new(), ..same };
    assert_ne!(jobs.submit_job(without).await.expect("a job").into_inner().id, job.id);
    assert_eq!(count(&cluster).await, 4);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_is_remembered_until_its_job_is_deleted() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let say = r#"{"action":"say","parameters":{"A":"b"}}"#;
    let first = id(&submit(&cluster, "k", say).await);
    worker.run(&cluster.replica, first, &["one"], 0).await;
    let commands = cluster.replica.with_state(State::sequence);
    let again = submit(&cluster, "k", say).await;
    assert_eq!((id(&again), again.json()["status"].clone()), (first, json!("done")));
    // The job was found in history, without a proposal.
    assert_eq!(cluster.replica.with_state(State::sequence), commands);
    assert_conflict(&submit(&cluster, "k", r#"{"action":"say"}"#).await, "submitted differently");

    assert_eq!(cluster.delete(&format!("/api/v0/jobs/{first}")).await.status, 204);
    assert_conflict(&submit(&cluster, "k", say).await, "deleted");

    let running = id(&submit(&cluster, "l", say).await);
    worker.claim(&cluster.replica, running).await;
    assert_eq!(id(&submit(&cluster, "l", say).await), running);
    assert_eq!(cluster.delete(&format!("/api/v0/jobs/{running}")).await.status, 204);
    assert_conflict(&submit(&cluster, "l", say).await, "deleted");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_submissions_with_one_key_create_one_job() {
    const CLIENTS: usize = 32;
    let cluster = TestCluster::start().await;
    let jobs = JobsClient::new(channel(&cluster).await);
    let mut clients = tokio::task::JoinSet::new();
    for _ in 0..CLIENTS {
        let mut jobs = jobs.clone();
        clients.spawn(async move {
            let submission = v0::SubmitJobRequest {
                action: "noop".to_owned(),
                idempotency_key: "once".to_owned(),
                ..v0::SubmitJobRequest::default()
            };
            jobs.submit_job(submission).await.expect("a job").into_inner().id
        });
    }
    let ids = with_timeout("all clients", clients.join_all()).await;
    assert_eq!(ids.len(), CLIENTS);
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    assert_eq!(count(&cluster).await, 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_runs_a_schedule_once() {
    let cluster = TestCluster::start().await;
    cluster.post("/api/v0/crons", r#"{"action":"noop","schedule":"0 0 1 1 *"}"#).await;
    let run = async |key: &str, body: &str| {
        post_to(&cluster, "crons/noop/run", &format!("Idempotency-Key: {key}\r\n"), body).await
    };
    let first = id(&run("january", "{}").await);
    assert_eq!(id(&run("january", "{}").await), first);
    cluster.post(&format!("/api/v0/jobs/{first}/cancel"), "").await;
    assert_eq!(id(&run("january", "{}").await), first, "it has finished");
    for other in [r#"{"at":"2020-01-01"}"#, r#"{"trial":true}"#, r#"{"parameters":{"a":"b"}}"#] {
        assert_eq!(run("january", other).await.status, 409, "{other}");
    }
    assert_ne!(id(&run("february", "{}").await), first);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_waits_in_the_line_of_its_schedule() {
    let cluster = TestCluster::start().await;
    let cron = r#"{"action":"noop","schedule":"0 0 1 1 *","overlap":"wait"}"#;
    cluster.post("/api/v0/crons", cron).await;
    let first = id(&cluster.post("/api/v0/crons/noop/run", "{}").await);
    let second = id(&cluster.post("/api/v0/crons/noop/run", "{}").await);
    cluster.post(&format!("/api/v0/jobs/{second}/cancel"), "").await;
    let path = format!("jobs/{second}/retry");
    let retry = async || post_to(&cluster, &path, "Idempotency-Key: again\r\n", "{}").await;
    let created = retry().await;
    assert!(created.body.contains(&first.to_string()), "{created:?}");
    assert_eq!(id(&retry().await), id(&created));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_are_scoped_to_the_user() {
    let (cluster, admin) = TestCluster::closed().await;
    let mut jobs = Vec::new();
    for user in ["ann", "ann", "bob"] {
        let secret = create_token(&cluster, user, Role::Operator, None).await;
        let head = format!("Authorization: {}\r\nIdempotency-Key: k\r\n", bearer(&secret));
        jobs.push(id(&post(&cluster, &head, LATER).await));
    }
    let head = format!("Authorization: {}\r\nIdempotency-Key: k\r\n", bearer(&admin));
    jobs.push(id(&post(&cluster, &head, LATER).await));
    assert_eq!(jobs[0], jobs[1], "two tokens of one user");
    jobs.sort();
    jobs.dedup();
    assert_eq!(jobs.len(), 3, "{jobs:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_keys_are_rejected() {
    let cluster = TestCluster::start().await;
    let (long, twice) =
        ("x".repeat(256), "Idempotency-Key: a\r\nIdempotency-Key: a\r\n".to_owned());
    let line = |key: &str| format!("Idempotency-Key: {key}\r\n");
    for head in [line(""), line("a b"), line("schl\u{fc}ssel"), line(&long), twice] {
        let response = post(&cluster, &head, LATER).await;
        assert_eq!(
            response.refusal(),
            (400, "INVALID_PARAMETERS".to_owned()),
            "{head}: {response:?}"
        );
        assert_eq!(
            response.json()["errors"][0]["detail"]["field"],
            "Idempotency-Key",
            "{response:?}"
        );
    }
    let mut jobs = JobsClient::new(channel(&cluster).await);
    for key in ["a b", &long] {
        let submission = v0::SubmitJobRequest {
            action: "noop".to_owned(),
            idempotency_key: key.to_owned(),
            ..v0::SubmitJobRequest::default()
        };
        let status = jobs.submit_job(submission).await.expect_err("a refusal");
        assert_eq!(reason(&status), (Code::InvalidArgument, "INVALID_PARAMETERS".to_owned()));
        assert!(status.message().starts_with("idempotencyKey: expected 1 to 255"), "{status:?}");
    }
    assert_eq!(count(&cluster).await, 0);
    cluster.stop().await;
}
