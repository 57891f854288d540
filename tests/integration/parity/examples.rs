//! Example requests for each operation, both valid and invalid.
//!
//! Each example is sent over HTTP first, then over gRPC. Operations that cannot be repeated use two
//! equivalent resources.

mod attention;
mod crons;
mod workers;

use serde_json::{Value, json};

use crate::support::{Cluster, wait_for};

/// A request for each protocol, and how to compare the responses.
#[derive(Debug, Clone)]
pub(super) struct Example {
    pub(super) by_http: ExampleRequest,
    pub(super) by_grpc: ExampleRequest,
    /// The expected error code, if the request should fail.
    pub(super) refusal: Option<&'static str>,
    /// Response fields that differ between any two calls.
    pub(super) differs: &'static [&'static str],
    /// Maximum number of stream messages to read.
    pub(super) count_max: usize,
}

/// A request in HTTP terms. For gRPC, all parts become fields of one message.
#[derive(Debug, Clone, Default)]
pub(super) struct ExampleRequest {
    /// The `{id}` in the path.
    pub(super) id: Option<String>,
    pub(super) query: Vec<(&'static str, &'static str)>,
    pub(super) body: Option<Value>,
}

/// Builds a request without parameters.
fn plain() -> ExampleRequest {
    ExampleRequest::default()
}

/// Builds a request for the resource with this ID.
fn about(id: impl Into<String>) -> ExampleRequest {
    ExampleRequest { id: Some(id.into()), ..ExampleRequest::default() }
}

/// Builds a request with this query.
fn query<const N: usize>(query: [(&'static str, &'static str); N]) -> ExampleRequest {
    ExampleRequest { query: query.to_vec(), ..ExampleRequest::default() }
}

/// Builds a request with this body.
fn body(body: Value) -> ExampleRequest {
    ExampleRequest { body: Some(body), ..ExampleRequest::default() }
}

impl ExampleRequest {
    fn with_query<const N: usize>(self, query: [(&'static str, &'static str); N]) -> Self {
        Self { query: query.to_vec(), ..self }
    }

    fn with_body(self, body: Value) -> Self {
        Self { body: Some(body), ..self }
    }
}

/// Sends the same request over both protocols.
fn same(request: ExampleRequest) -> Example {
    separate(request.clone(), request)
}

/// Sends a separate but equivalent request over each protocol.
fn separate(by_http: ExampleRequest, by_grpc: ExampleRequest) -> Example {
    Example { by_http, by_grpc, refusal: None, differs: &[], count_max: 10_000 }
}

impl Example {
    /// Expects this error code.
    fn refused(self, code: &'static str) -> Self {
        Self { refusal: Some(code), ..self }
    }

    /// Compares only the presence of these response fields, not their values.
    fn ignoring(self, differs: &'static [&'static str]) -> Self {
        Self { differs, ..self }
    }

    /// Reads at most this many messages.
    fn first(self, count_max: usize) -> Self {
        Self { count_max, ..self }
    }
}

/// An ID that does not exist.
const UNKNOWN_ID: &str = "1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b";

/// Far enough in the future that a job waits for as long as a test runs.
const LATER: &str = "2199-01-02T03:04:05.678Z";

const WORKER: &str = "000000000001";

/// Returns the examples for this operation.
pub(super) fn of(operation: &str, cluster: &Cluster) -> Vec<Example> {
    match operation {
        "ListJobs" => list_jobs(cluster),
        "SubmitJob" => submit_job(),
        "SubmitJobs" => submit_jobs(),
        "GetJob" => vec![
            same(about(ended(cluster))),
            same(about(waiting(cluster))),
            same(about(UNKNOWN_ID)).refused("NO_SUCH_JOB"),
            same(about("x")).refused("NO_SUCH_JOB"),
            same(about(ended(cluster).to_uppercase().replace('-', ""))),
            same(about(unique_prefix(&ended(cluster)))),
            same(about(ambiguous_prefix(cluster))).refused("INVALID_PARAMETERS"),
        ],
        "DeleteJob" => vec![
            separate(about(waiting(cluster)), about(waiting(cluster))),
            separate(about(ended(cluster)), about(ended(cluster))),
            same(about(UNKNOWN_ID)).refused("NO_SUCH_JOB"),
        ],
        "CancelJob" => vec![
            separate(about(waiting(cluster)), about(waiting(cluster))),
            same(about(ended(cluster))).refused("CONFLICT"),
            same(about(UNKNOWN_ID)).refused("NO_SUCH_JOB"),
        ],
        "GetJobLogs" => get_job_logs(cluster),
        "ListJobAttempts" => vec![
            same(about(ended(cluster))),
            same(about(waiting(cluster))),
            same(about(UNKNOWN_ID)).refused("NO_SUCH_JOB"),
        ],
        "ListWorkers" | "InviteWorker" | "RevokeWorker" | "ConfirmWorkerOff" => {
            workers::of(operation)
        }
        "SetWorkerCapacity" => vec![
            same(about(WORKER).with_body(json!({"capacityMap": {"scan": 3}}))),
            same(about(WORKER).with_body(json!({}))),
            same(about(WORKER).with_body(json!({"capacityMap": {"scan": -1}})))
                .refused("INVALID_PARAMETERS"),
            same(about("00000000ffff").with_body(json!({"capacityMap": {}})))
                .refused("NO_SUCH_WORKER"),
        ],
        "DrainWorker" => vec![
            same(about(WORKER).with_body(json!({"limit": "soon"}))).refused("INVALID_PARAMETERS"),
            same(about("00000000ffff").with_body(json!({}))).refused("NO_SUCH_WORKER"),
            same(about(WORKER).with_body(json!({"limit": "1h"}))),
            same(about(WORKER).with_body(json!({}))),
        ],
        "ResumeWorker" => {
            vec![same(about(WORKER)), same(about("00000000ffff")).refused("NO_SUCH_WORKER")]
        }
        "Watch" => watch(cluster),
        "GetClusterStatus" | "GetDiagnostics" | "GetStatistics" | "InviteReplica"
        | "RemoveReplica" | "TransferLeader" => member_examples(operation),
        "GetSettings" => vec![same(plain())],
        "ChangeSettings" => vec![
            same(body(json!({}))),
            same(body(json!({
                "jobHistoryCompactionEnabled": false,
                "jobHistoryToKeep": 1_000_000,
                "jobHistoryMaxAge": "48h",
                "forgetWorkersAfter": "2d",
            }))),
            same(body(json!({"forgetWorkersAfter": "0s"}))).refused("INVALID_PARAMETERS"),
            same(body(json!({"jobHistoryMaxAge": "soon"}))).refused("INVALID_PARAMETERS"),
        ],
        other => queue_examples(other, cluster),
    }
}

fn queue_examples(operation: &str, cluster: &Cluster) -> Vec<Example> {
    match operation {
        "RetryJob" => {
            let generated = &[
                "id",
                "lastUpdated",
                "scheduledAt",
                "retryFromID",
                "status",
                "workerID",
                "attempt",
                "attempts",
                "lineCount",
                "waitReason",
                "waitDetail",
            ];
            vec![
                separate(about(ended(cluster)), about(ended(cluster))).ignoring(generated),
                same(about(waiting(cluster))).refused("CONFLICT"),
                same(about(UNKNOWN_ID)).refused("NO_SUCH_JOB"),
                same(about("x")).refused("NO_SUCH_JOB"),
            ]
        }
        "BulkJobs" => bulk_jobs(cluster),
        "ListQueues" => {
            let pause = r#"{"reason":"the disk is full"}"#;
            cluster.post(0, "/api/v0/queues/noop/pause", pause).expect("request failed");
            wait_for("nothing to run", || {
                let running = cluster.get(0, "/api/v0/jobs?running=true").expect("request failed");
                let running = running.json();
                if running["jobs"] == json!([]) { Ok(()) } else { Err(running) }
            });
            vec![same(plain())]
        }
        "PauseQueue" => vec![
            same(about("noop").with_body(json!({"reason": "why not"}))),
            same(about("noop")),
            same(about("noop").with_body(json!({"reason": "x".repeat(257)})))
                .refused("INVALID_PARAMETERS"),
            same(about("x")).refused("NO_SUCH_ACTION"),
        ],
        "ResumeQueue" => {
            cluster.post(0, "/api/v0/queues/noop/pause", "").expect("request failed");
            vec![same(about("noop")), same(about("x")).refused("NO_SUCH_ACTION")]
        }
        "GetAttention"
        | "ListChecks"
        | "ReportCheck"
        | "CreateCheckUrl"
        | "ListNotifiers"
        | "TestNotifier"
        | "ListJobNotifications" => attention::of(operation, cluster),
        other => crons::cron_examples(other, cluster),
    }
}

fn member_examples(operation: &str) -> Vec<Example> {
    match operation {
        // A sampling interval may end between the two calls.
        "GetStatistics" => {
            vec![
                same(plain()).ignoring(&["samples", "jobs"]),
                same(query([("since", LATER)])).ignoring(&["jobs"]),
            ]
        }
        "GetClusterStatus" => {
            // Other tests write to the same disk, and the feature level rises in the first seconds.
            vec![same(plain()).ignoring(&[
                "lastLogIndex",
                "committedIndex",
                "appliedIndex",
                "freeBytes",
                "logBytes",
                "stateBytes",
                "outputBytes",
                "diskFreeBytes?",
                "diskTotalBytes?",
                "timeZoneRules?",
                "featureLevel",
                "lag?",
            ])]
        }
        "GetDiagnostics" => {
            vec![same(plain()).ignoring(&["at", "log", "logLinesBefore", "metrics", "machine"])]
        }
        "InviteReplica" => vec![
            same(body(json!({"expiresIn": "2h"}))).ignoring(&["invitation", "expiresAt"]),
            same(body(json!({}))).ignoring(&["invitation", "expiresAt"]),
            same(body(json!({"expiresIn": "169h"}))).refused("INVALID_PARAMETERS"),
            same(body(json!({"expiresIn": "soon"}))).refused("INVALID_PARAMETERS"),
        ],
        _ => vec![
            same(about("00000000ffff")).refused("NO_SUCH_MEMBER"),
            same(about("x")).refused("NO_SUCH_MEMBER"),
        ],
    }
}

fn access_examples(operation: &str, cluster: &Cluster) -> Vec<Example> {
    match operation {
        "ListTokens" | "GetCaller" => vec![same(plain())],
        "CreateToken" => {
            let user = json!({"user": "ann", "role": "viewer", "expiresIn": "1h",
                              "description": "to look"});
            vec![
                same(body(user)).ignoring(&["id", "secret", "createdAt", "expiresAt"]),
                same(body(json!({"user": "ann", "role": "king"}))).refused("INVALID_PARAMETERS"),
                same(body(json!({"role": "viewer"}))).refused("INVALID_PARAMETERS"),
                same(body(json!({"user": "a:b", "role": "viewer"}))).refused("INVALID_PARAMETERS"),
            ]
        }
        "RevokeToken" => {
            let token = || cluster.create_token("bob", "viewer", "").0;
            let first = cluster.get_json(0, "/api/v0/tokens");
            let first = first["tokens"][0]["id"].as_str().expect("no ID").to_owned();
            vec![
                separate(about(token()), about(token())),
                same(about(first)).refused("CONFLICT"),
                same(about(UNKNOWN_ID)).refused("NO_SUCH_TOKEN"),
            ]
        }
        "ListAudit" => vec![
            same(plain()),
            same(query([("start", "1"), ("limit", "2"), ("user", "admin")])),
            same(query([("user", "nobody")])),
            same(query([("since", "2026-01-01T00:00:00Z")])),
            same(query([("since", LATER)])),
            same(query([("start", "1000001")])).refused("INVALID_PARAMETERS"),
        ],
        other => panic!("{other}: add examples to tests/integration/parity/examples.rs"),
    }
}

fn list_jobs(cluster: &Cluster) -> Vec<Example> {
    ended(cluster);
    waiting(cluster);
    let filters = [("action", "say"), ("worker", WORKER), ("running", "false")];
    vec![
        same(plain()),
        same(query(filters)),
        same(query([("action", "any"), ("worker", "any"), ("running", "any")])),
        same(query([("start", "1"), ("limit", "1")])),
        same(query([("limit", "0")])),
        same(query([("worker", "nobody")])),
        same(query([("running", "maybe")])).refused("INVALID_PARAMETERS"),
        same(query([("status", "waiting,done"), ("limit", "2")])),
        same(query([("status", "deleted")])).refused("INVALID_PARAMETERS"),
        same(query([("parent", UNKNOWN_ID), ("cron", UNKNOWN_ID)])),
        same(query([("parent", "me")])).refused("INVALID_PARAMETERS"),
        same(query([("text", "nothing"), ("failed", "true")])),
        same(query([("since", LATER), ("until", LATER)])),
        same(query([("startedSince", LATER)])),
        same(query([("endedUntil", "2026-01-01T00:00:00Z")])),
        same(query([("priority", "50"), ("limit", "2")])),
        same(query([("priority", "101")])).refused("INVALID_PARAMETERS"),
        same(query([("order", "oldest"), ("limit", "3")])),
        same(query([("order", "newest"), ("limit", "3")])),
        same(query([("order", "up")])).refused("INVALID_PARAMETERS"),
        same(query([("after", "here")])).refused("INVALID_PARAMETERS"),
        same(query([("start", "1000001")])).refused("INVALID_PARAMETERS"),
    ]
}

fn bulk_jobs(cluster: &Cluster) -> Vec<Example> {
    waiting(cluster);
    ended(cluster);
    let bulk = |operation: &str, filter: Value| json!({"operation": operation, "filter": filter, "dryRun": true});
    vec![
        same(body(bulk("cancel", json!({"status": "waiting", "action": "noop"})))),
        same(body(bulk("retry", json!({"failed": true})))),
        same(body(json!({"operation": "delete", "filter": {"text": "nothing", "failed": true}}))),
        same(body(json!({"operation": "delete", "all": true, "dryRun": true}))),
        same(body(json!({"operation": "delete"}))).refused("INVALID_PARAMETERS"),
        same(body(bulk("burn", json!({"failed": true})))).refused("INVALID_PARAMETERS"),
        same(body(bulk("cancel", json!({"status": "sad"})))).refused("INVALID_PARAMETERS"),
        same(body(json!({"operation": "cancel", "all": true, "next": "there"})))
            .refused("INVALID_PARAMETERS"),
    ]
}

fn submit_job() -> Vec<Example> {
    const GENERATED: &[&str] = &["id", "retryFromID", "lastUpdated"];
    let full = json!({
        "action": "say", "parameters": {"A": "b", "": "é"}, "retries": 3,
        "capacityMap": {"scan": 1}, "deadline": "1h30m", "stopTimeout": "1.5h",
        "scheduledAt": LATER, "where": "gpu && zone != us", "prefer": "pack",
    });
    let with = |field: &str, value: Value| {
        let mut body = json!({"action": "noop", "scheduledAt": LATER});
        body[field] = value;
        ExampleRequest { body: Some(body), ..ExampleRequest::default() }
    };
    vec![
        same(body(full)).ignoring(GENERATED),
        same(with("capacityMap", json!({}))).ignoring(GENERATED),
        same(body(json!({}))).refused("INVALID_PARAMETERS"),
        same(with("action", json!("unheard-of"))).refused("NO_SUCH_ACTION"),
        same(with("retries", json!(1_001))).refused("INVALID_PARAMETERS"),
        same(with("where", json!("gpu &&"))).refused("INVALID_PARAMETERS"),
        same(with("prefer", json!("nearest"))).refused("INVALID_PARAMETERS"),
        same(with("deadline", json!("soon"))).refused("INVALID_PARAMETERS"),
        same(with("stopTimeout", json!("-1s"))).refused("INVALID_PARAMETERS"),
        same(with("capacityMap", json!({"scan": -1}))).refused("INVALID_PARAMETERS"),
        same(with("parameters", json!({"A": "x".repeat(300_000)}))).refused("INVALID_PARAMETERS"),
        same(with("parameters", json!({"A": "x".repeat(600_000)}))).refused("INVALID_PARAMETERS"),
    ]
}

fn submit_jobs() -> Vec<Example> {
    let first = json!({"action": "noop", "scheduledAt": LATER});
    let batch_with = |job: Value| same(body(json!({"jobs": [first, job]})));
    vec![
        batch_with(first.clone()).ignoring(&["id"]),
        batch_with(json!({"action": "unheard-of"})).refused("NO_SUCH_ACTION"),
        batch_with(json!({})).refused("INVALID_PARAMETERS"),
        batch_with(json!({"action": "noop", "retries": 1_001})).refused("INVALID_PARAMETERS"),
        batch_with(json!({"action": "noop", "idempotencyKey": "a b"}))
            .refused("INVALID_PARAMETERS"),
        same(body(json!({}))).refused("INVALID_PARAMETERS"),
        same(body(json!({"jobs": vec![json!({"action": "noop"}); 10_001]})))
            .refused("INVALID_PARAMETERS"),
    ]
}

fn get_job_logs(cluster: &Cluster) -> Vec<Example> {
    let job = ended(cluster);
    let with = |query: &[(&'static str, &'static str)]| ExampleRequest {
        query: query.to_vec(),
        ..about(job.clone())
    };
    // Only the JSON response repeats the line in `Data`.
    vec![
        same(with(&[])).ignoring(&["Data?"]),
        same(with(&[("stream", "true")])).ignoring(&["Data?"]),
        same(with(&[("offset", "1"), ("limit", "1")])).ignoring(&["Data?"]),
        same(with(&[("offset", "1000")])),
        same(about(UNKNOWN_ID)).refused("NO_SUCH_JOB"),
        same(about(UNKNOWN_ID).with_query([("stream", "true")])).refused("NO_SUCH_JOB"),
    ]
}

fn watch(cluster: &Cluster) -> Vec<Example> {
    // Past events are the same on every read. These are the last ones that the examples need.
    cluster.post(0, "/api/v0/crons", crons::YEARLY).expect("request failed");
    ended(cluster);
    vec![
        same(query([("from", "0")])).first(12),
        same(query([("from", "0"), ("kinds", "jobs")])).first(6),
        same(query([("from", "0"), ("kinds", "crons,workers")])).first(3),
        same(query([("fromIndex", "0")])).first(3),
        same(query([("from", "0"), ("fromIndex", "1")])).refused("INVALID_PARAMETERS"),
        same(query([("kinds", "jobs,stars")])).refused("INVALID_PARAMETERS"),
    ]
}

/// Drops the last four digits of an ID. The prefix is still unique, because nothing else was created in the
/// same microseconds.
fn unique_prefix(id: &str) -> String {
    id[..id.len() - 4].to_owned()
}

/// Returns a prefix that two job IDs share. IDs start with a timestamp.
fn ambiguous_prefix(cluster: &Cluster) -> String {
    let (one, other) = (ended(cluster), ended(cluster));
    let alike = one.chars().zip(other.chars()).take_while(|(one, other)| one == other).count();
    one[..alike].to_owned()
}

/// Submits a job that waits for the whole test.
fn waiting(cluster: &Cluster) -> String {
    cluster.submit(0, &format!(r#"{{"action":"noop","scheduledAt":"{LATER}"}}"#))
}

/// Runs a job that writes output, and returns its ID once it is done.
fn ended(cluster: &Cluster) -> String {
    cluster.run_job(0, r#"{"action":"say"}"#)
}
