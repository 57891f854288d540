//! Shell scripts that decide about their own retries.

use serde_json::{Value, json};

use super::{attempt_outcomes, declared, finished, ms_between, output};
use crate::support::wait_for;

const ACTIONS: &str = r#"
[actions.script]
command = ["sh", "-c", "{param:script}"]
retries = 2
backoff = "1h"
no_retry_exit_codes = [65]
"#;

/// Returns a job that writes the output of `script` to its result.
fn job(script: &str) -> Value {
    json!({"action": "script", "parameters": {"script": format!("exec > $STINT_RESULT; {script}")}})
}

#[cfg(all_tests)]
#[test]
fn a_job_can_fail_without_a_retry() {
    let cluster = declared(ACTIONS);
    for (script, result, is_retried) in [
        ("exit 65", None, false),
        ("exit 66", None, true),
        ("echo ::stint-no-retry; exit 1", None, false),
        (r"printf '\357\273\277::stint-no-retry\r\ngone'; exit 1", Some("gone"), false),
        ("echo ::stint-no-retry; seq 20000; exit 1", None, false),
        (r"printf 'a\n::stint-no-retry'; exit 1", Some("a\n::stint-no-retry"), true),
    ] {
        let job = finished(&cluster, &job(script));
        assert_eq!(job["status"], "error", "{job}");
        assert_eq!(
            (job["result"].as_str(), job["retriedByID"].is_string()),
            (result, is_retried),
            "{job}"
        );
    }
}

#[cfg(all_tests)]
#[test]
fn only_a_valid_directive_of_a_failure_counts() {
    let cluster = declared(ACTIONS);
    let done = finished(&cluster, &job("printf '::stint-snooze 1h'"));
    assert_eq!((&done["status"], &done["result"]), (&json!("done"), &json!("::stint-snooze 1h")));
    let failed = finished(&cluster, &job("echo ::stint-snooze 30; exit 1"));
    assert!(output(&cluster, &failed).contains("a duration such as 30s"), "{failed}");
}

#[cfg(all_tests)]
#[test]
fn finished_work_is_not_repeated_for_its_result() {
    let job = finished(&declared(ACTIONS), &job("seq 20000"));
    assert_eq!(attempt_outcomes(&job), ["bad_result"]);
    assert_eq!((&job["status"], &job["retriedByID"]), (&json!("error"), &Value::Null));
}

#[test]
fn a_job_names_the_delay_of_its_retry() {
    let cluster = declared(ACTIONS);
    for (delay, minutes) in [("10m", 10), ("2h", 120), ("30d", 7 * 24 * 60)] {
        let failed = finished(&cluster, &job(&format!("echo ::stint-retry-after {delay}; exit 1")));
        let retry = cluster.job(0, failed["retriedByID"].as_str().unwrap());
        assert_eq!(ms_between(&failed["finishedAt"], &retry["scheduledAt"]), minutes * 60_000);
        assert_eq!(retry["retriesLeft"], 1);
    }
}

#[cfg(all_tests)]
#[test]
fn a_snooze_uses_no_retry() {
    let script = "[ $STINT_ATTEMPT = 11 ] || { echo ::stint-snooze $((STINT_ATTEMPT % 2))0ms; echo why; exit 1; }";
    let job = finished(&declared(ACTIONS), &job(script));
    assert_eq!(attempt_outcomes(&job)[..10], ["snoozed"; 10]);
    assert_eq!(
        (&job["status"], &job["retriesLeft"], &job["result"]),
        (&json!("done"), &json!(2), &Value::Null)
    );
}

#[cfg(all_tests)]
#[test]
fn a_snooze_survives_a_restart() {
    let mut cluster = declared(ACTIONS);
    let id = cluster.submit(0, &job("echo ::stint-snooze 1h; exit 1").to_string());
    wait_for("the snooze", || {
        let job = cluster.job(0, &id);
        if attempt_outcomes(&job) == ["snoozed"] { Ok(()) } else { Err(job) }
    });
    cluster.stop(0);
    cluster.spawn(0);
    cluster.wait_until_healthy();
    let job = cluster.job(0, &id);
    assert_eq!(ms_between(&job["attempts"][0]["endedAt"], &job["waitDetail"]["until"]), 3_600_000);
}
