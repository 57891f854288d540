//! SIGHUP changes the offered actions without affecting running jobs.

use std::fs;

use serde_json::{Value, json};

use crate::support::records::output_lines;
use crate::support::{Cluster, Options, wait_for};

const BEFORE: &str = r#"
[actions.old]
command = ["sh", "-c", 'echo before; while [ ! -e "$1" ]; do sleep 0.02; done; echo after', "--", "{param:gate}"]

[actions.same]
command = ["echo", "first"]
"#;

const AFTER: &str = r#"
[actions.new]
command = ["echo", "new"]
retries = 4

[actions.same]
command = ["echo", "second"]
"#;

fn rewrite(cluster: &Cluster, from: &str, to: &str) {
    for i in 0..cluster.replicas.len() {
        cluster.edit_config(i, from, to);
        cluster.send_sighup(i);
    }
}

fn workers(cluster: &Cluster) -> Vec<Value> {
    let response = cluster.get_json(0, "/api/v0/workers");
    response["workers"].as_array().expect("no list").clone()
}

#[test]
fn reload_applies_changes_and_keeps_running_jobs() {
    let capacity = "{ scan = 1 }";
    let options = Options { capacity, actions: BEFORE, ..Options::default() };
    let cluster = Cluster::start(&options);
    let gate = cluster.dir().join("gate");
    let parameters = json!({ "gate": gate });
    let body = json!({"action": "old", "parameters": parameters}).to_string();
    let running = cluster.submit(0, &body);
    cluster.wait_for_status(0, &running, "running");
    let epochs: Vec<_> = workers(&cluster).iter().map(|worker| worker["epoch"].clone()).collect();

    rewrite(&cluster, BEFORE, AFTER);
    wait_for("all workers to offer the new action", || {
        let all = workers(&cluster);
        let is_updated = |worker: &Value| {
            let actions = worker["actions"].as_array().expect("no list");
            actions.contains(&json!("new")) && !actions.contains(&json!("old"))
        };
        if all.iter().all(is_updated) { Ok(()) } else { Err(all) }
    });
    rewrite(&cluster, capacity, "{ scan = 7, io = 1 }");
    wait_for("all workers to report the new capacity", || {
        let all = workers(&cluster);
        let is_updated = |worker: &Value| worker["capacityMap"] == json!({"scan": 7, "io": 1});
        if all.iter().all(is_updated) { Ok(()) } else { Err(all) }
    });
    let response = cluster.post(0, "/api/v0/jobs", &body).expect("request failed");
    assert_eq!(response.json()["errors"][0]["code"], "NO_SUCH_ACTION", "{response:?}");
    let new = cluster.submit(0, r#"{"action":"new","capacityMap":{"io":1}}"#);
    assert_eq!(cluster.wait_for_status(0, &new, "done")["retriesTotal"], 4);
    let same = cluster.run_job(0, r#"{"action":"same"}"#);
    assert_eq!(output_lines(&cluster, 0, &same), ["second"]);

    // The job that ran throughout finishes with its original command, in the same worker epoch.
    fs::write(&gate, "").expect("I/O error");
    let job = cluster.wait_for_status(0, &running, "done");
    assert_eq!(job["attempts"].as_array().map(Vec::len), Some(1), "{job}");
    assert_eq!(output_lines(&cluster, 0, &running), ["before", "after"]);
    let epochs_after: Vec<_> =
        workers(&cluster).iter().map(|worker| worker["epoch"].clone()).collect();
    assert_eq!(epochs_after, epochs, "no worker registered again");
}

#[cfg(all_tests)]
#[test]
fn invalid_reload_is_ignored_and_reported() {
    let cluster = Cluster::start(&Options { actions: BEFORE, ..Options::one_replica() });
    let id = cluster.replicas[0].id.clone();
    let health = |expected: &str| {
        wait_for(&format!("the health to say {expected}"), || {
            let response = cluster.status(0);
            let health = response["replica_health"][&id].as_str().expect("not a string").to_owned();
            if health.contains(expected) { Ok(health) } else { Err(health) }
        })
    };
    rewrite(&cluster, "[actions.same]", "[actions.same]\nretires = 1\n\n[actions.more]");
    let line = fs::read_to_string(&cluster.replicas[0].config).expect("I/O error");
    let line = 1 + line.lines().position(|line| line.starts_with("retires")).expect("no line");
    let output = health("unknown key \"retires\"");
    assert!(output.contains(&format!(":{line}:1:")), "{output}");
    assert!(cluster.log(0).contains("invalid configuration; keeping the current one"));
    assert_eq!(cluster.get(0, "/readyz").expect("request failed").status, 200);
    cluster.run_job(0, r#"{"action":"same"}"#);

    // Changes that need a restart are logged, and the others are applied.
    rewrite(&cluster, "retires = 1\n\n[actions.more]", "");
    rewrite(&cluster, "lease_ttl = \"10s\"", "lease_ttl = \"11s\"");
    assert_eq!(health("OK"), "OK");
    wait_for("the log to name the key", || {
        let log = cluster.log(0);
        let is_named = log.contains("worker.lease_ttl") && log.contains("needs a restart");
        if is_named { Ok(()) } else { Err(log) }
    });
}
