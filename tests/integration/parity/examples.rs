//! Example requests for each operation, both valid and invalid.
//!
//! Each example is sent over HTTP first, then over gRPC. Operations that cannot be repeated use two
//! equivalent resources.

mod attention;
mod crons;
mod maintenance;
mod secrets;
mod stats;
mod waits;
mod workers;
mod workflows;

use serde_json::{Value, json};

use crate::support::{Cluster, wait_for};

/// A request for each protocol, and how to compare the responses.
#[derive(Debug, Clone)]
pub(super) struct Example {
    pub(super) by_http: ExampleRequest,
    pub(super) by_grpc: ExampleRequest,
    /// The expected error code, if the request should fail.
    pub(super) error_code: Option<&'static str>,
    /// Response fields that differ between any two calls.
    pub(super) volatile_fields: &'static [&'static str],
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
fn empty_request() -> ExampleRequest {
    ExampleRequest::default()
}

/// Builds a request for the resource with this ID.
fn with_id(id: impl Into<String>) -> ExampleRequest {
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
fn both(request: ExampleRequest) -> Example {
    separate(request.clone(), request)
}

/// Sends a separate but equivalent request over each protocol.
fn separate(by_http: ExampleRequest, by_grpc: ExampleRequest) -> Example {
    Example { by_http, by_grpc, error_code: None, volatile_fields: &[], count_max: 10_000 }
}

impl Example {
    /// Expects this error code.
    fn fails_with(self, code: &'static str) -> Self {
        Self { error_code: Some(code), ..self }
    }

    /// Compares only the presence of these response fields, not their values.
    fn ignoring(self, volatile_fields: &'static [&'static str]) -> Self {
        Self { volatile_fields, ..self }
    }

    /// Reads at most this many messages.
    fn limit_messages(self, count_max: usize) -> Self {
        Self { count_max, ..self }
    }
}

/// An ID that does not exist.
const UNKNOWN_ID: &str = "1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b";

/// Far enough in the future that a job waits for as long as a test runs.
const LATER: &str = "2199-01-02T03:04:05.678Z";

const WORKER: &str = "000000000001";

/// Returns the examples for this operation.
pub(super) fn for_operation(operation: &str, cluster: &Cluster) -> Vec<Example> {
    match operation {
        "ListJobs" => list_jobs(cluster),
        "SubmitJob" => submit_job(),
        "SubmitJobs" => submit_jobs(),
        "GetJob" => waits::get_job(cluster),
        "WaitJobs" => waits::wait_jobs(cluster),
        "DeleteJob" => vec![
            separate(with_id(waiting_job(cluster)), with_id(waiting_job(cluster))),
            separate(with_id(finished_job(cluster)), with_id(finished_job(cluster))),
            both(with_id(UNKNOWN_ID)).fails_with("NO_SUCH_JOB"),
        ],
        "CancelJob" => vec![
            separate(with_id(waiting_job(cluster)), with_id(waiting_job(cluster))),
            both(with_id(finished_job(cluster))).fails_with("CONFLICT"),
            both(with_id(UNKNOWN_ID)).fails_with("NO_SUCH_JOB"),
        ],
        "GetJobLogs" => get_job_logs(cluster),
        "ListJobAttempts" => vec![
            both(with_id(finished_job(cluster))),
            both(with_id(waiting_job(cluster))),
            both(with_id(UNKNOWN_ID)).fails_with("NO_SUCH_JOB"),
        ],
        "ListWorkers" | "InviteWorker" | "RevokeWorker" | "ConfirmWorkerOff" | "ReadmitWorkers" => {
            workers::for_operation(operation)
        }
        "SetWorkerCapacity" => vec![
            both(with_id(WORKER).with_body(json!({"capacityMap": {"scan": 3}}))),
            both(with_id(WORKER).with_body(json!({}))),
            both(with_id(WORKER).with_body(json!({"capacityMap": {"scan": -1}})))
                .fails_with("INVALID_PARAMETERS"),
            both(with_id("00000000ffff").with_body(json!({"capacityMap": {}})))
                .fails_with("NO_SUCH_WORKER"),
        ],
        "DrainWorker" => vec![
            both(with_id(WORKER).with_body(json!({"limit": "soon"})))
                .fails_with("INVALID_PARAMETERS"),
            both(with_id("00000000ffff").with_body(json!({}))).fails_with("NO_SUCH_WORKER"),
            both(with_id(WORKER).with_body(json!({"limit": "1h"}))),
            both(with_id(WORKER).with_body(json!({}))),
        ],
        "ResumeWorker" => {
            vec![both(with_id(WORKER)), both(with_id("00000000ffff")).fails_with("NO_SUCH_WORKER")]
        }
        "Watch" => watch(cluster),
        "GetClusterStatus" | "GetDiagnostics" | "GetStatistics" | "InviteReplica"
        | "RemoveReplica" | "TransferLeader" | "ListInvitations" | "RevokeInvitation"
        | "GetAuthority" | "RotateAuthority" | "ResetTime" => member_examples(operation),
        "GetSettings" => vec![both(empty_request())],
        "ChangeSettings" => vec![
            both(body(json!({}))),
            both(body(json!({
                "jobHistoryCompactionEnabled": false,
                "jobHistoryToKeep": 1_000_000,
                "jobHistoryMaxAge": "48h",
                "forgetWorkersAfter": "2d",
            }))),
            both(body(json!({"forgetWorkersAfter": "0s"}))).fails_with("INVALID_PARAMETERS"),
            both(body(json!({"jobHistoryMaxAge": "soon"}))).fails_with("INVALID_PARAMETERS"),
        ],
        other => queue_examples(other, cluster),
    }
}

fn retry_job(cluster: &Cluster) -> Vec<Example> {
    let generated = &[
        "id",
        "lastUpdated",
        "scheduledAt",
        "scheduledFor",
        "scheduledDate",
        "retryFromID",
        "status",
        "workerID",
        "attempt",
        "attempts",
        "lineCount",
        "waitReason",
        "waitDetail",
    ];
    let again = || ExampleRequest { id: Some(finished_job(cluster)), ..query([("again", "true")]) };
    vec![
        separate(again(), again()).ignoring(generated),
        both(with_id(finished_job(cluster))).fails_with("CONFLICT"),
        separate(with_id(waiting_job(cluster)), with_id(waiting_job(cluster))).ignoring(generated),
        both(with_id(UNKNOWN_ID)).fails_with("NO_SUCH_JOB"),
        both(with_id("x")).fails_with("NO_SUCH_JOB"),
    ]
}

/// The fields of a queue that change with time.
const RATES: &[&str] = &["arrivalsPerMinute", "completionsPerMinute"];

fn queue_examples(operation: &str, cluster: &Cluster) -> Vec<Example> {
    match operation {
        "RetryJob" => retry_job(cluster),
        "GetRun" | "ListRuns" | "ResumeJob" | "ApproveJob" | "RejectJob" => {
            workflows::for_operation(operation, cluster)
        }
        "GetActionStats" | "GetCronStats" | "ListRunSummaries" | "GetOverview" | "GetTimeline" => {
            stats::for_operation(operation, cluster)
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
            vec![both(empty_request()).ignoring(RATES)]
        }
        "PauseQueue" => vec![
            both(with_id("noop").with_body(json!({"reason": "why not"}))).ignoring(RATES),
            both(with_id("noop")).ignoring(RATES),
            both(with_id("noop").with_body(json!({"reason": "x".repeat(257)})))
                .fails_with("INVALID_PARAMETERS"),
            both(with_id("x")).fails_with("NO_SUCH_ACTION"),
        ],
        "ListMaintenance" | "StartMaintenance" | "EndMaintenance" => {
            maintenance::for_operation(operation, cluster)
        }
        "ResumeQueue" => {
            cluster.post(0, "/api/v0/queues/noop/pause", "").expect("request failed");
            vec![
                both(with_id("noop")).ignoring(RATES),
                both(with_id("x")).fails_with("NO_SUCH_ACTION"),
            ]
        }
        "GetAttention"
        | "ListFailures"
        | "DismissJob"
        | "ListChecks"
        | "ReportCheck"
        | "CreateCheckUrl"
        | "ListNotifiers"
        | "ListRevisions"
        | "GetRevision"
        | "ListTeams"
        | "TestNotifier"
        | "ListJobNotifications" => attention::for_operation(operation, cluster),
        "ListSecrets" | "SetSecret" | "DeleteSecret" | "RotateSecretKey" => {
            secrets::for_operation(operation, cluster)
        }
        other => crons::cron_examples(other, cluster),
    }
}

fn member_examples(operation: &str) -> Vec<Example> {
    match operation {
        // A sampling interval may end between the two calls.
        "GetStatistics" => {
            vec![
                both(empty_request()).ignoring(&["samples", "jobs"]),
                both(query([("since", LATER)])).ignoring(&["jobs"]),
            ]
        }
        "GetClusterStatus" => {
            // Other tests write to the same disk, and the feature level rises in the first seconds.
            vec![both(empty_request()).ignoring(&[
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
            vec![both(empty_request()).ignoring(&[
                "at",
                "log",
                "logLinesBefore",
                "metrics",
                "machine",
            ])]
        }
        "ListInvitations" | "GetAuthority" => vec![both(empty_request())],
        "RotateAuthority" => vec![both(empty_request()).fails_with("CONFLICT")],
        "ResetTime" => vec![both(body(json!({"dryRun": false}))).ignoring(&["from", "to"])],
        "RevokeInvitation" => vec![both(with_id("x")).fails_with("NO_SUCH_INVITATION")],
        "InviteReplica" => vec![
            both(body(json!({"expiresIn": "2h"}))).ignoring(&["invitation", "expiresAt"]),
            both(body(json!({}))).ignoring(&["invitation", "expiresAt"]),
            both(body(json!({"expiresIn": "169h"}))).fails_with("INVALID_PARAMETERS"),
            both(body(json!({"expiresIn": "soon"}))).fails_with("INVALID_PARAMETERS"),
        ],
        _ => vec![
            both(with_id("00000000ffff")).fails_with("NO_SUCH_MEMBER"),
            both(with_id("x")).fails_with("NO_SUCH_MEMBER"),
        ],
    }
}

fn access_examples(operation: &str, cluster: &Cluster) -> Vec<Example> {
    match operation {
        "ListTokens" | "GetCaller" => vec![both(empty_request())],
        "CreateToken" => {
            let user = json!({"user": "ann", "role": "viewer", "expiresIn": "1h",
                              "description": "to look"});
            vec![
                both(body(user)).ignoring(&["id", "secret", "createdAt", "expiresAt"]),
                both(body(json!({"user": "ann", "role": "king"}))).fails_with("INVALID_PARAMETERS"),
                both(body(json!({"role": "viewer"}))).fails_with("INVALID_PARAMETERS"),
                both(body(json!({"user": "a:b", "role": "viewer"})))
                    .fails_with("INVALID_PARAMETERS"),
            ]
        }
        "RevokeToken" => {
            let token = || cluster.create_token("bob", "viewer", "").0;
            let first = cluster.get_json(0, "/api/v0/tokens");
            let first = first["tokens"][0]["id"].as_str().expect("no ID").to_owned();
            vec![
                separate(with_id(token()), with_id(token())),
                both(with_id(first)).fails_with("CONFLICT"),
                both(with_id(UNKNOWN_ID)).fails_with("NO_SUCH_TOKEN"),
            ]
        }
        "ListAudit" => vec![
            both(empty_request()),
            both(query([("start", "1"), ("limit", "2"), ("user", "admin")])),
            both(query([("user", "nobody")])),
            both(query([("since", "2026-01-01T00:00:00Z")])),
            both(query([("since", LATER)])),
            both(query([("start", "1000001")])).fails_with("INVALID_PARAMETERS"),
        ],
        other => panic!("{other}: add examples to tests/integration/parity/examples.rs"),
    }
}

fn list_jobs(cluster: &Cluster) -> Vec<Example> {
    finished_job(cluster);
    waiting_job(cluster);
    let filters = [("action", "say"), ("worker", WORKER), ("running", "false")];
    vec![
        both(empty_request()),
        both(query(filters)),
        both(query([("action", "any"), ("worker", "any"), ("running", "any")])),
        both(query([("start", "1"), ("limit", "1")])),
        both(query([("limit", "0")])),
        both(query([("worker", "nobody")])),
        both(query([("running", "maybe")])).fails_with("INVALID_PARAMETERS"),
        both(query([("status", "waiting,done"), ("limit", "2")])),
        both(query([("status", "deleted")])).fails_with("INVALID_PARAMETERS"),
        both(query([("parent", UNKNOWN_ID), ("cron", UNKNOWN_ID)])),
        both(query([("parent", "me")])).fails_with("INVALID_PARAMETERS"),
        both(query([("text", "nothing"), ("failed", "true")])),
        both(query([("since", LATER), ("until", LATER)])),
        both(query([("startedSince", LATER)])),
        both(query([("endedUntil", "2026-01-01T00:00:00Z")])),
        both(query([("priority", "50"), ("limit", "2")])),
        both(query([("priority", "101")])).fails_with("INVALID_PARAMETERS"),
        both(query([("order", "oldest"), ("limit", "3")])),
        both(query([("order", "newest"), ("limit", "3")])),
        both(query([("order", "up")])).fails_with("INVALID_PARAMETERS"),
        both(query([("after", "here")])).fails_with("INVALID_PARAMETERS"),
        both(query([("start", "1000001")])).fails_with("INVALID_PARAMETERS"),
    ]
}

fn bulk_jobs(cluster: &Cluster) -> Vec<Example> {
    waiting_job(cluster);
    finished_job(cluster);
    let bulk = |operation: &str, filter: Value| json!({"operation": operation, "filter": filter, "dryRun": true});
    vec![
        both(body(bulk("cancel", json!({"status": "waiting", "action": "noop"})))),
        both(body(bulk("retry", json!({"failed": true})))),
        both(body(json!({"operation": "delete", "filter": {"text": "nothing", "failed": true}}))),
        both(body(json!({"operation": "delete", "all": true, "dryRun": true}))),
        both(body(json!({"operation": "delete"}))).fails_with("INVALID_PARAMETERS"),
        both(body(bulk("burn", json!({"failed": true})))).fails_with("INVALID_PARAMETERS"),
        both(body(bulk("cancel", json!({"status": "sad"})))).fails_with("INVALID_PARAMETERS"),
        both(body(json!({"operation": "cancel", "all": true, "next": "there"})))
            .fails_with("INVALID_PARAMETERS"),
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
        both(body(full)).ignoring(GENERATED),
        both(with("capacityMap", json!({}))).ignoring(GENERATED),
        both(body(json!({}))).fails_with("INVALID_PARAMETERS"),
        both(with("action", json!("unheard-of"))).fails_with("NO_SUCH_ACTION"),
        both(with("retries", json!(1_001))).fails_with("INVALID_PARAMETERS"),
        both(with("where", json!("gpu &&"))).fails_with("INVALID_PARAMETERS"),
        both(with("prefer", json!("nearest"))).fails_with("INVALID_PARAMETERS"),
        both(with("deadline", json!("soon"))).fails_with("INVALID_PARAMETERS"),
        both(with("stopTimeout", json!("-1s"))).fails_with("INVALID_PARAMETERS"),
        both(with("capacityMap", json!({"scan": -1}))).fails_with("INVALID_PARAMETERS"),
        both(with("parameters", json!({"A": "x".repeat(300_000)})))
            .fails_with("INVALID_PARAMETERS"),
        both(with("parameters", json!({"A": "x".repeat(600_000)})))
            .fails_with("INVALID_PARAMETERS"),
    ]
}

fn submit_jobs() -> Vec<Example> {
    let first = json!({"action": "noop", "scheduledAt": LATER});
    let batch_with = |job: Value| both(body(json!({"jobs": [first, job]})));
    vec![
        batch_with(first.clone()).ignoring(&["id"]),
        batch_with(json!({"action": "unheard-of"})).fails_with("NO_SUCH_ACTION"),
        batch_with(json!({})).fails_with("INVALID_PARAMETERS"),
        batch_with(json!({"action": "noop", "retries": 1_001})).fails_with("INVALID_PARAMETERS"),
        batch_with(json!({"action": "noop", "idempotencyKey": "a b"}))
            .fails_with("INVALID_PARAMETERS"),
        both(body(json!({}))).fails_with("INVALID_PARAMETERS"),
        both(body(json!({"jobs": vec![json!({"action": "noop"}); 10_001]})))
            .fails_with("INVALID_PARAMETERS"),
    ]
}

fn get_job_logs(cluster: &Cluster) -> Vec<Example> {
    let job = finished_job(cluster);
    let with = |query: &[(&'static str, &'static str)]| ExampleRequest {
        query: query.to_vec(),
        ..with_id(job.clone())
    };
    // Only the JSON response repeats the line in `Data`.
    vec![
        both(with(&[])).ignoring(&["Data?"]),
        both(with(&[("stream", "true")])).ignoring(&["Data?"]),
        both(with(&[("timestamps", "true")])).ignoring(&["Data?"]),
        both(with(&[("offset", "1"), ("limit", "1")])).ignoring(&["Data?"]),
        both(with(&[("offset", "1000")])),
        both(with_id(UNKNOWN_ID)).fails_with("NO_SUCH_JOB"),
        both(with_id(UNKNOWN_ID).with_query([("stream", "true")])).fails_with("NO_SUCH_JOB"),
    ]
}

fn watch(cluster: &Cluster) -> Vec<Example> {
    // Past events are the same on every read. These are the last ones that the examples need.
    cluster.post(0, "/api/v0/crons", crons::YEARLY).expect("request failed");
    finished_job(cluster);
    vec![
        both(query([("from", "0")])).limit_messages(12),
        both(query([("from", "0"), ("kinds", "jobs")])).limit_messages(6),
        both(query([("from", "0"), ("kinds", "crons,workers")])).limit_messages(3),
        both(query([("fromIndex", "0")])).limit_messages(3),
        both(query([("from", "0"), ("fromIndex", "1")])).fails_with("INVALID_PARAMETERS"),
        both(query([("kinds", "jobs,stars")])).fails_with("INVALID_PARAMETERS"),
    ]
}

/// Drops the last four digits of an ID. The prefix is still unique, because nothing else was created in the
/// same microseconds.
fn unique_prefix(id: &str) -> String {
    id[..id.len() - 4].to_owned()
}

/// Returns a prefix that two job IDs share. IDs start with a timestamp.
fn ambiguous_prefix(cluster: &Cluster) -> String {
    let (first_id, other) = (finished_job(cluster), finished_job(cluster));
    let common_len = first_id
        .chars()
        .zip(other.chars())
        .take_while(|(first_id, other)| first_id == other)
        .count();
    first_id[..common_len].to_owned()
}

/// Submits a job that waits for the whole test.
fn waiting_job(cluster: &Cluster) -> String {
    cluster.submit(0, &format!(r#"{{"action":"noop","scheduledAt":"{LATER}"}}"#))
}

/// Runs a job that writes output, and returns its ID once it is done.
fn finished_job(cluster: &Cluster) -> String {
    cluster.run_job(0, r#"{"action":"say"}"#)
}
