//! Short jobs of an application: the series that they form by themselves, and their tokens.

#![cfg(all_tests)]

use serde_json::{Value, json};

use crate::support::records::output_lines;
use crate::support::{Cluster, Options, text};

const JOBS_FILE: &str = r#"
[applications.app]
command = ["python3", "-u", "-c", '''
import json, os, subprocess, urllib.request
env = dict(os.environ)
while True:
    code = 0
    exec(env["STINT_PARAM_SCRIPT"])
    os.write(0, b"%d=ok\n" % code)
    line = open(0, closefd=False).readline()
    if not line:
        break
    env.update(json.loads(line))
''']
reuse = 100000
max_running = 1

[actions.quick]
application = "app"

[actions.held]
application = "app"
prefetch = 8

[actions.single]
application = "app"
prefetch = 1

[actions.once]
application = "app"
on_worker_loss = "abandon"
"#;

fn cluster(options: Options) -> Cluster {
    let cluster = Cluster::start(&Options {
        lease_ttl: "1m",
        worker: "declared_actions = true",
        actions: "",
        ..options
    });
    cluster.wait_for_newest_level();
    cluster.apply(JOBS_FILE);
    cluster
}

/// Submits the scripts as one batch, and returns the finished jobs.
fn run_all(cluster: &Cluster, action: &str, scripts: &[&str]) -> Vec<Value> {
    let jobs: Vec<_> = scripts
        .iter()
        .map(|script| json!({"action": action, "parameters": {"script": script}}))
        .collect();
    let answer = cluster
        .assert_post(0, "/api/v0/jobs/batch", &json!({"jobs": jobs}).to_string(), 202)
        .json();
    let jobs = answer["jobs"].as_array().expect("the jobs");
    jobs.iter().map(|job| cluster.wait_for_finish(0, text(&job["id"]))).collect()
}

#[test]
fn short_jobs_share_a_series_unless_their_action_forbids_it() {
    let cluster = cluster(Options::one_replica());
    for (action, has_series) in [("quick", true), ("single", false), ("once", false)] {
        let jobs = run_all(&cluster, action, &["pass"; 150]);
        let start = |job: &Value| job["attempts"][0]["startedAt"].clone();
        let is_shared = jobs.windows(2).any(|pair| start(&pair[0]) == start(&pair[1]));
        assert_eq!(is_shared, has_series, "{action}");
        assert!(jobs.iter().all(|job| job["status"] == "done" && job["attempt"] == 1), "{action}");
    }
}

#[test]
fn output_failures_and_leftovers_in_a_series_belong_to_their_job() {
    let cluster = cluster(Options::one_replica());
    let print = "print(env['STINT_JOB_ID'], end='')";
    let (fail, leave) = (
        format!("{print}; code = 3"),
        "subprocess.Popen(['sleep', '600'], stdin=subprocess.DEVNULL)",
    );
    let jobs = run_all(&cluster, "held", &[print, print, &fail, print, leave, print, print]);
    for (at, job) in jobs.iter().enumerate() {
        let lines = output_lines(&cluster, 0, text(&job["id"]));
        assert_eq!(job["status"], if at == 2 { "error" } else { "done" }, "{job}");
        if at == 4 {
            assert!(lines.concat().contains("left running: sleep"), "{lines:?}");
        } else {
            assert_eq!(lines, [text(&job["id"])]);
        }
    }
}

#[test]
fn a_token_works_on_every_replica_from_the_first_moment() {
    let cluster = cluster(Options { requires_token: true, ..Options::default() });
    let scripts = cluster.replicas.iter().map(|replica| {
        let url = format!("'http://{}/api/v0/jobs/' + env['STINT_JOB_ID']", replica.address);
        let request = format!("urllib.request.Request({url}, headers=dict(authorization='Bearer ' + env['STINT_TOKEN']))");
        format!("urllib.request.build_opener(urllib.request.ProxyHandler(dict())).open({request}); print(env['STINT_TOKEN'])")
    });
    let scripts: Vec<_> = scripts.collect();
    let scripts: Vec<_> = scripts.iter().chain(&scripts).map(String::as_str).collect();
    for job in run_all(&cluster, "held", &scripts) {
        assert_eq!(output_lines(&cluster, 0, text(&job["id"])), ["***"], "{job}");
    }
}
