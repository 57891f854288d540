//! Examples for checks, notifiers and attention items.

use serde_json::json;

use super::{Example, UNKNOWN_ID, both, empty_request, query, separate, with_id};
use crate::support::Cluster;

const DECLARED: &str = "set = 'alarms'\n[notifiers.pager]\naction = 'sleep'\n\
    [checks.backup]\nexpect_every = '25h'\nslow = '1h'\n[checks.old]\nexpect_every = '1h'\n\
    [actions.false]\nnotify = { failure = 'pager' }\n";

pub(super) fn for_operation(operation: &str, cluster: &Cluster) -> Vec<Example> {
    cluster.wait_for_newest_level();
    let declared = cluster.post(0, "/api/v0/declarations", &json!({"text": DECLARED}).to_string());
    assert!(declared.as_ref().is_ok_and(|response| response.status == 200), "{declared:?}");
    // Keep the notification jobs from changing between the two calls.
    cluster.post(0, "/api/v0/queues/sleep/pause", "").expect("request failed");
    let failed = cluster.submit(0, r#"{"action":"false"}"#);
    cluster.wait_for_status(0, &failed, "error");
    let report = |body| both(with_id("backup").with_body(body));
    let times = &["at", "lastSuccess", "expectedBy", "startedAt", "failures"];
    match operation {
        // A warning may contain a changing number, such as the free disk space.
        "GetAttention" => vec![both(empty_request()).ignoring(&["at", "description"])],
        "ListRevisions" => {
            vec![both(empty_request()), both(query([("set", "alarms"), ("action", "false")]))]
        }
        "GetRevision" => {
            vec![both(with_id("alarms")), both(with_id("none")).fails_with("NO_SUCH_REVISION")]
        }
        "ListTeams" => {
            cluster.apply("set = 'teams'\n[teams.data]\nmax_running = 2");
            // The default limits of storage and memory follow the host's free space.
            vec![both(empty_request()).ignoring(&["limit"])]
        }
        "ListChecks" => {
            vec![
                both(empty_request()),
                both(query([("after", "backup")])),
                both(query([("limit", "1")])),
            ]
        }
        "ReportCheck" => vec![
            report(json!({"exitCode": 3, "output": "\u{20ac}".repeat(5_000)})).ignoring(times),
            both(with_id("backup")).ignoring(times),
            // Keep this after the other valid reports. Each protocol starts a run, and a later report would
            // end only one of them.
            report(json!({"event": "start"})).ignoring(times),
            report(json!({"event": "end"})).fails_with("INVALID_PARAMETERS"),
            report(json!({"exitCode": 256})).fails_with("INVALID_PARAMETERS"),
            report(json!({"event": "success", "exitCode": 1})).fails_with("INVALID_PARAMETERS"),
            both(with_id("x")).fails_with("NO_SUCH_CHECK"),
        ],
        "CreateCheckUrl" => {
            vec![
                both(with_id("backup")).ignoring(&["path"]),
                both(with_id("x")).fails_with("NO_SUCH_CHECK"),
            ]
        }
        "TestNotifier" => vec![
            both(with_id("pager")).ignoring(&[
                "id",
                "retryFromID",
                "lastUpdated",
                "scheduledAt",
                "at_ms",
            ]),
            both(with_id("x")).fails_with("NO_SUCH_NOTIFIER"),
        ],
        "DismissJob" => {
            let other = cluster.submit(0, r#"{"action":"false"}"#);
            cluster.wait_for_status(0, &other, "error");
            vec![
                separate(with_id(failed), with_id(other)),
                both(with_id(UNKNOWN_ID)).fails_with("NO_SUCH_JOB"),
            ]
        }
        "ListJobNotifications" => {
            vec![both(with_id(failed)), both(with_id(UNKNOWN_ID)).fails_with("NO_SUCH_JOB")]
        }
        _ => vec![both(empty_request())],
    }
}
