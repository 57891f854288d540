//! Jobs that submit independent jobs, with `submits`.

use serde_json::{Value, json};

use super::{declared, finished, output};
use crate::support::Cluster;
use crate::support::program::STINT;

/// Starts a cluster whose action `charge` has these keys, and runs the script in its parameter.
fn cluster(keys: &str) -> Cluster {
    declared(&format!(
        "[actions.charge]\ncommand = ['sh', '-ec', '{{param:script}}']\nbackoff = '0s'\n{keys}"
    ))
}

fn charge(cluster: &Cluster, script: &str) -> Value {
    let script = script.replace("stint ", &format!("{STINT} "));
    finished(cluster, &json!({"action": "charge", "retries": 1, "parameters": {"script": script}}))
}

fn only_job(cluster: &Cluster, action: &str) -> Value {
    let all = cluster.get_json(0, &format!("/api/v0/jobs?action={action}"));
    assert_eq!(all["jobs"].as_array().map(Vec::len), Some(1), "{all}");
    all["jobs"][0].clone()
}

#[test]
fn a_failed_follow_up_does_not_rerun_its_submitter() {
    let cluster = cluster("submits = ['false']\nchildren = true");
    let job = charge(&cluster, "stint job submit noop; stint job submit false --wait | grep error");
    assert_eq!(job["status"], "done", "{}", output(&cluster, &job));
    let follow_up = only_job(&cluster, "false");
    assert_eq!((&follow_up["submittedByID"], &follow_up["parentID"]), (&job["id"], &Value::Null));
    assert_eq!(only_job(&cluster, "noop")["parentID"], job["id"]);
}

#[cfg(all_tests)]
#[test]
fn a_retry_finds_the_follow_up_of_the_failed_job() {
    let cluster = cluster("submits = ['noop']");
    let failed = charge(
        &cluster,
        "id=$(stint job submit noop --delay 1h --idempotency-key a); stint job get $id; [ $STINT_RETRIES_LEFT = 0 ]",
    );
    let retry = cluster.wait_for_finish(0, failed["retriedByID"].as_str().unwrap());
    assert_eq!(retry["status"], "done", "{}", output(&cluster, &retry));
    assert_eq!(only_job(&cluster, "noop")["status"], "waiting");
}

#[cfg(all_tests)]
#[test]
fn submits_grants_nothing_else() {
    let cluster = cluster("submits = ['noop']");
    let foreign = cluster.submit(0, r#"{"action":"noop"}"#);
    for (script, expected) in [
        ("stint job submit false", "add that name to `submits`"),
        ("echo {} | stint job submit false --from -", "add that name to `submits`"),
        (format!("stint job get {foreign}").as_str(), "is not a descendant"),
    ] {
        let text = output(&cluster, &charge(&cluster, script));
        assert!(text.contains(expected), "{script}: {text}");
    }
}

#[cfg(all_tests)]
#[test]
fn a_job_never_uses_a_saved_login() {
    let cluster = cluster("");
    let (dir, address) = (cluster.dir().display(), &cluster.replicas[0].address);
    let login = format!("export XDG_CONFIG_HOME={dir}; stint login {address} --name own");
    let job = charge(&cluster, &format!("{login}; stint job submit noop"));
    let text = output(&cluster, &job);
    assert!(text.contains("logged in") && text.contains("uses no saved context"), "{text}");
    assert_eq!(cluster.list(0, "action=noop"), Ok(Vec::new()));
}

#[cfg(all_tests)]
#[test]
fn invalid_lists_are_rejected() {
    let cluster = cluster("");
    let names: Vec<_> = (0..65).map(|number| format!("a{number}")).collect();
    for (keys, expected) in [
        ("submits = ['*']", "without wildcards"),
        (format!("submits = {names:?}").as_str(), "has 65 actions; the limit is 64"),
        ("no_retry_exit_codes = [0]", "0 is out of range: expected 1 to 255"),
    ] {
        let error = cluster.try_apply(&format!("[actions.a]\nshell = 'true'\n{keys}"), &[]).err;
        assert!(error.contains(expected), "{keys}: {error}");
    }
}
