//! The reserves of two teams that share a worker, and their use in `stint team status`.

#![cfg(all_tests)]

mod disk;

use std::fs;

use serde_json::{Value, json};

use super::{TEAMS, User, cluster};
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, text, wait_for};

/// Starts a cluster whose teams use the same workers. Each has an action of its own name with these keys.
fn sharing(keys: &str) -> Cluster {
    let cluster = cluster();
    cluster.apply(&TEAMS.replace("== cobalt", "== amber"));
    for team in ["amber", "cobalt"] {
        cluster.apply(&format!("set = '{team}'\nteam = '{team}'\n[actions.{team}]\n{keys}"));
    }
    cluster
}

fn worker(cluster: &Cluster, keys: &str) -> RemoteWorker {
    let mut args = cluster.invite_workers(&["--labels", "pool=amber"]);
    args.push("--config=worker.toml".to_owned());
    let worker = RemoteWorker::with_args(&args);
    worker.write("worker.toml", &format!("[worker]\ndeclared_actions = true\n{keys}"));
    worker
}

fn reserve(cluster: &Cluster, team: &str, name: &str) -> Value {
    let status = cluster.stint_json(&["team", "status", team]);
    let all = status["teams"][0]["reserves"].as_array().expect("no reserves");
    all.iter().find(|it| it["name"] == name).expect("no such reserve").clone()
}

/// Returns the use of a reserve by `amber`, after an apply has made the worker inspect its host.
fn reported(cluster: &Cluster, name: &str) -> Value {
    cluster.apply("[actions.other]\nshell = 'true'");
    wait_for("the worker's report", || {
        let found = reserve(cluster, "amber", name);
        if found["used"] == 0 { Err(found) } else { Ok(found) }
    })
}

#[test]
fn sleeping_jobs_leave_a_slot_for_another_teams_tick() {
    let cluster = sharing("shell = 'sleep ${STINT_PARAM_S:-0}'");
    let _worker = worker(&cluster, "runs_max = 4").start(&cluster);
    let jobs =
        [(); 4].map(|()| cluster.submit(0, r#"{"action":"amber","parameters":{"s":"600"}}"#));
    cluster.wait_for_status(0, &jobs[2], "running");
    let waiting = cluster.job(0, &jobs[3]).to_string();
    assert!(waiting.contains("share of run_slots"), "{waiting}");
    let slots = reserve(&cluster, "amber", "run_slots");
    assert_eq!([&slots["used"], &slots["limit"]], [3, 3]);
    cluster.stint_ok(&["job", "cancel", &jobs[0]]);
    cluster.wait_for_status(0, &jobs[3], "running");

    cluster.assert_post(0, "/api/v0/crons", r#"{"action":"cobalt","schedule":"@every 1s"}"#, 202);
    wait_for("a tick", || {
        cluster.list(0, "action=cobalt&status=done").unwrap().pop().ok_or("none")
    });
}

#[test]
fn a_requests_audit_record_counts_for_its_team() {
    let cluster = sharing("shell = 'true'");
    User::of_team(&cluster, "amber", "operator").submit("amber");
    let used =
        ["amber", "cobalt"].map(|team| reserve(&cluster, team, "audit_records")["used"].clone());
    assert_eq!(used, [1, 0]);
}

#[test]
fn job_tokens_share_their_teams_request_limit() {
    let mut cluster =
        sharing("children = true\nshell = 'echo $STINT_TOKEN > $STINT_PARAM_TO; sleep 600'");
    cluster.stop(0);
    cluster.append_config(0, "\n[limits]\nrequests_per_second = 10\n");
    cluster.spawn(0);
    cluster.wait_until_ready(0);
    let other = User::of_team(&cluster, "cobalt", "viewer");
    let (mut worker, file) = (worker(&cluster, ""), cluster.dir().join("job-token"));
    let id = cluster.submit(0, &json!({"action": "amber", "parameters": {"to": file}}).to_string());
    worker.spawn(&cluster);
    let token = wait_for("the job's token", || {
        let line = fs::read_to_string(&file).unwrap_or_default();
        line.strip_suffix('\n').map(str::to_owned).ok_or("none")
    });
    let job = User { cluster: &cluster, token };

    let refusal = (0..1_000).map(|_| job.get(&format!("/jobs/{id}"))).find(|it| it.status == 429);

    assert!(refusal.unwrap().body.contains("team amber: more than 10 requests"));
    let status = other.stint(&["team", "status"]).out;
    let row = status.lines().find(|line| line.contains("requests_at_once")).unwrap();
    assert_eq!(row.split_whitespace().nth(2), Some("1"), "{status}");
}

#[test]
fn status_shows_a_teams_warm_processes() {
    let cluster = sharing("reuse = 9\nshell = 'while echo 0 >&0; read -r next; do :; done'");
    let worker = worker(&cluster, "").start(&cluster);
    cluster.run_job(0, r#"{"action":"amber"}"#);
    let warm = reported(&cluster, "warm_processes");
    assert_eq!(warm["used"], 1);
    assert!(text(&warm["worker"]).contains(&worker.id()), "{warm}");
    assert_eq!(reserve(&cluster, "cobalt", "warm_processes")["used"], 0);
}
