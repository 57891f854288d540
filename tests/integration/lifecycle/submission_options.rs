//! `delay`, `uniqueUntil` and the trace context of a submission.

#![cfg(all_tests)]

use serde_json::json;

use super::{declared, finished, ms_between, output};
use crate::support::http::submit_with_key;
use crate::support::program::STINT;

const INDEX: &str = "[actions.index]\ncommand = ['sleep', '600']\nmax_running = 1";
const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-00f067aa0ba902b7-01";

#[test]
fn an_update_during_a_run_queues_one_more_job() {
    let cluster = declared(INDEX);
    let arguments = ["job", "submit", "index", "--unique", "row", "--unique-until", "started"];
    let submit = || cluster.stint_ok(&arguments).out.trim().to_owned();
    let first = submit();
    cluster.wait_for_status(0, &first, "running");
    let second = submit();
    assert_ne!(second, first);
    assert_eq!(submit(), second);
}

#[test]
fn a_delayed_submission_is_safe_to_repeat() {
    let cluster = declared(INDEX);
    let submit = |delay: &str| {
        let body = json!({"action": "index", "delay": delay}).to_string();
        submit_with_key(&cluster.replicas[0].address, "key", &body).unwrap()
    };
    let job = submit("1h").json();
    assert_eq!(ms_between(&job["lastUpdated"], &job["scheduledAt"]), 3_600_000);
    assert_eq!(submit("60m").json()["id"], job["id"]);
    assert_eq!(submit("2h").status, 409);
}

#[test]
fn invalid_values_are_refused() {
    let cluster = declared(INDEX);
    for (fields, expected) in [
        (r#""delay":"5min""#, "delay: "),
        (r#""delay":5000"#, "delay: "),
        (r#""delay":"-1s""#, "delay: "),
        (r#""delay":"9999999w""#, "delay: "),
        (r#""delay":"1s","scheduledAt":"2099-01-01T00:00:00Z""#, "delay: "),
        (r#""dealy":"5m""#, "dealy: "),
        (r#""traceparent":"00""#, "traceparent: "),
        (r#""uniqueUntil":"started""#, "uniqueKey: "),
        (r#""uniqueKey":"a","uniqueUntil":"noon""#, "uniqueUntil: "),
        (r#""only":true"#, "only: "),
        (r#""traceparent":7"#, "traceparent: "),
        (r#""tracestate":[]"#, "tracestate: "),
        (r#""uniqueUntil":{}"#, "uniqueUntil: "),
    ] {
        let job = format!(r#"{{"action":"index",{fields}}}"#);
        let batch = format!(r#"{{"jobs":[{job}]}}"#);
        for (path, body) in [("/api/v0/jobs", job), ("/api/v0/jobs/batch", batch)] {
            let error = cluster.assert_post(0, path, &body, 400).json().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
    // The original v0 route ignores the fields of other programs.
    cluster.assert_post(0, "/api/v0/jobs", r#"{"action":"index","relay":"mail"}"#, 202);
}

#[test]
fn a_trace_reaches_steps_follow_ups_and_retries() {
    let cluster = declared(&format!(
        "[actions.show]\nshell = 'echo $TRACEPARENT $STINT_TRACESTATE; false'\nretries = 1\nbackoff = '0s'\n\
         [actions.flow.steps.one]\nshell = '{STINT} job submit show'\nsubmits = ['show']"
    ));
    finished(&cluster, &json!({"action": "flow", "traceparent": PARENT, "tracestate": "a=b"}));
    let all = cluster.get_json(0, "/api/v0/jobs?action=show&order=oldest");
    let failed = cluster.wait_for_finish(0, all["jobs"][0]["id"].as_str().unwrap());
    let retry = cluster.wait_for_finish(0, failed["retriedByID"].as_str().unwrap());
    assert_eq!(output(&cluster, &retry), format!("{PARENT} a=b"));
}

#[test]
fn a_valid_trace_context_comes_from_the_body_or_header() {
    let cluster = declared("[actions.show]\nshell = 'echo $STINT_TRACEPARENT $TRACESTATE'");
    let job =
        finished(&cluster, &json!({"action": "show", "traceparent": PARENT, "tracestate": "a=b"}));
    assert_eq!(output(&cluster, &job), format!("{PARENT} a=b"));
    let request = ureq::post(&format!("http://{}/api/v0/jobs", cluster.replicas[0].address));
    let request = request.header("traceparent", PARENT).header("content-type", "application/json");
    let job = request.send(r#"{"action":"show"}"#).unwrap().body_mut().read_to_string().unwrap();
    assert!(job.contains(PARENT), "{job}");
}
