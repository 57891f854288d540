//! Checks that HTTP and gRPC expose the same API: the same operations, field names and responses.
//!
//! The operations come from `docs.json` and from reflection. A new operation fails these tests until
//! `examples.rs` has examples for it.

mod examples;
mod fields;
mod protocols;
pub(super) mod shape;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::support::document::{ApiOperation, Document};
use crate::support::reflection::GrpcMethods;
use crate::support::{Cluster, Options};
use protocols::Outcome;

/// Starts a cluster that requires tokens, so that the token operations are covered too.
fn setup() -> (Cluster, Document, GrpcMethods) {
    let options = Options {
        requires_token: true,
        capacity: "{ scan = 2 }",
        actions: "[actions.say]\ncommand = [\"/bin/sh\", \"-c\", \"echo one; echo two >&2; echo three\"]\n",
        ..Options::one_replica()
    };
    let cluster = Cluster::start(&options);
    crate::integration::placement::wait_for_labels(&cluster);
    let address = &cluster.replicas[0].address;
    let document = Document::fetch(address);
    let methods = GrpcMethods::fetch(address, cluster.admin.as_deref());
    (cluster, document, methods)
}

#[test]
fn both_protocols_return_the_same_responses() {
    let (cluster, document, methods) = setup();
    let documented: BTreeSet<_> =
        document.operations.iter().map(|operation| operation.name.clone()).collect();
    let reflected: BTreeSet<_> = methods.by_name.keys().cloned().collect();
    assert_eq!(documented, reflected, "docs.json and reflection");
    let mut errors = Vec::new();
    for operation in &document.operations {
        let method = &methods.by_name[&operation.name];
        // No two backups are identical. The `disaster` tests restore one from each protocol.
        if operation.name == "Backup" {
            continue;
        }
        for example in examples::for_operation(&operation.name, &cluster) {
            let by_http = protocols::by_http(&cluster, operation, &example);
            let by_grpc = protocols::by_grpc(&methods, method, &example);
            let is_expected = match (&by_http, example.error_code) {
                (Outcome::Success(_), None) => true,
                (Outcome::Failure { code, .. }, Some(expected)) => code == expected,
                (Outcome::Success(_), Some(_)) | (Outcome::Failure { .. }, None) => false,
            };
            if by_http != by_grpc || !is_expected {
                errors
                    .push(format!("{}: {example:?}\n  {by_http:?}\n  {by_grpc:?}", operation.name));
            }
        }
    }
    assert!(errors.is_empty(), "{} failures:\n{}", errors.len(), errors.join("\n"));
}

/// Returns the latest audit record.
fn latest_audit_record(cluster: &Cluster) -> Value {
    let response = cluster.get_json(0, "/api/v0/audit?limit=1");
    response["records"][0].clone()
}

/// Returns the examples of an operation, adjusted so that they really change something. Some are dry runs by
/// default.
fn mutating_examples(operation: &str, cluster: &Cluster) -> Vec<examples::Example> {
    let mut examples = examples::for_operation(operation, cluster);
    if operation == "PutCron" {
        // Putting an identical cron again would change nothing.
        examples.truncate(1);
        let body = examples[0].by_grpc.body.as_mut().expect("no cron");
        body["schedule"] = json!("@monthly");
    }
    if operation == "Declare" {
        examples.truncate(1);
        let schedule = |when: &str| {
            Some(json!({"text": format!("[[actions.noop.schedules]]\nschedule = '{when}'\n")}))
        };
        examples[0].by_http.body = schedule("@monthly");
        examples[0].by_grpc.body = schedule("@weekly");
    }
    if operation == "StartBackfill" {
        // A cron has one backfill at a time, so each protocol needs its own.
        let cron = r#"{"action":"say","schedule":"@yearly","capacityMap":{"none":1}}"#;
        cluster.post(0, "/api/v0/crons", cron).expect("request failed");
        examples.truncate(1);
        examples[0].by_http.body = Some(json!({"from": "2020-01-01", "to": "2020-01-01"}));
        examples[0].by_grpc = examples[0].by_http.clone();
        examples[0].by_grpc.id = Some("say".to_owned());
    }
    if operation == "BulkJobs" {
        let all = |operation: &str, status: &str| {
            Some(json!({"operation": operation, "filter": {"status": status}}))
        };
        examples.truncate(1);
        examples[0].by_http.body = all("cancel", "waiting");
        examples[0].by_grpc.body = all("delete", "cancel");
    }
    examples
}

/// Operations that change nothing here. The `members`, `placement`, `setup` and `clocks` tests check their audit records.
const NEED_SEVERAL_REPLICAS: &[&str] = &[
    "RemoveReplica",
    "TransferLeader",
    "RevokeWorker",
    "ConfirmWorkerOff",
    "RevokeInvitation",
    "RotateAuthority",
    "ResetTime",
];

/// Asserts that a new record is administrative exactly if its operation needs an administrator. Otherwise other users
/// could evict administrative records.
fn assert_kind_follows_role(
    cluster: &Cluster,
    operation: &ApiOperation,
    before: &Value,
    after: &Value,
) {
    if before == after || after["result"] != "OK" {
        return;
    }
    let line = format!("audit record index={} kind=Administrative", after["index"]);
    assert_eq!(cluster.log(0).contains(&line), operation.role == "admin", "{after}");
}

#[cfg(all_tests)]
#[test]
fn both_protocols_audit_every_change() {
    let (cluster, document, methods) = setup();
    let mut missing = Vec::new();
    let changes =
        document.operations.iter().filter(|it| it.method != "GET" && it.name != "WaitJobs");
    for operation in
        changes.filter(|operation| !NEED_SEVERAL_REPLICAS.contains(&operation.name.as_str()))
    {
        let method = &methods.by_name[&operation.name];
        let (mut by_http, mut by_grpc) = (false, false);
        for example in mutating_examples(&operation.name, &cluster) {
            let is_audited = |send: &dyn Fn() -> Outcome| {
                let before = latest_audit_record(&cluster);
                let response = send();
                let after = latest_audit_record(&cluster);
                assert_kind_follows_role(&cluster, operation, &before, &after);
                let is_by_caller = after["user"] == "admin" && after["remote"] != "";
                matches!(response, Outcome::Success(_)) && before != after && is_by_caller
            };
            by_http |= is_audited(&|| protocols::by_http(&cluster, operation, &example));
            by_grpc |= is_audited(&|| protocols::by_grpc(&methods, method, &example));
        }
        if !(by_http && by_grpc) {
            missing.push(format!("{}: {by_http} by HTTP, {by_grpc} by gRPC", operation.name));
        }
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn both_protocols_have_the_same_fields() {
    let (_cluster, document, methods) = setup();
    let mut errors = Vec::new();
    for operation in &document.operations {
        let method = &methods.by_name[&operation.name];
        errors.extend(fields::request_difference(operation, &method.input()));
        errors.extend(fields::response_differences(&document, operation, &method.output()));
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}
