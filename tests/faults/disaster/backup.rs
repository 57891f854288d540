//! A backup taken under load restores to a new cluster with all its data.

#![cfg(all_tests)]

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, SystemTime};

use serde_json::Value;

use super::{back_up, options};
use crate::support::cluster::path;
use crate::support::program::{stint, stint_with_stdin};
use crate::support::{Cluster, Options, http, wait_for};

/// The data that must survive the restore.
struct Expected {
    /// The records and output of finished jobs.
    finished: Vec<(Value, Value)>,
    /// A running job and its lease.
    running: (String, u64),
    /// A job scheduled for the next century.
    waiting: Value,
    /// Jobs accepted before the backup, in any status.
    accepted: Vec<String>,
    settings: Value,
    /// A run of a workflow that waits for approval.
    run: String,
}

const GATED: &str = "[actions.gated.steps]\nfirst.action = 'noop'\n\
    review = { approval = {}, after = 'first' }\n\
    each = { action = 'noop', for_each = '[1, 2]', after = 'review' }";

const LATER: &str = "2199-01-02T03:04:05Z";

/// Creates one of each kind of data.
fn populate(cluster: &Cluster) -> Expected {
    let ids: Vec<_> = (1..=5)
        .map(|lines| {
            let body = format!(r#"{{"action":"say","parameters":{{"LINES":"{}"}}}}"#, lines * 700);
            cluster.submit(0, &body)
        })
        .collect();
    let finished = ids.iter().map(|id| {
        let job = cluster.wait_for_status(0, id, "done");
        (job, logs(cluster, id))
    });
    let finished = finished.collect();
    let running = cluster.submit(0, r#"{"action":"long","capacityMap":{"slot":1}}"#);
    let job = cluster.wait_for_status(0, &running, "running");
    let lease = job["attempts"][0]["lease"].as_u64().expect("no lease");
    let waiting = cluster.submit(0, &format!(r#"{{"action":"say","scheduledAt":"{LATER}"}}"#));
    let waiting = cluster.job(0, &waiting);
    for (path, body) in [
        ("/api/v0/crons", r#"{"action":"say","schedule":"@every 1s","missedWindow":"100ms"}"#),
        ("/api/v0/action_configs", r#"{"action":"say","parameters":{"COLOUR":"blue"}}"#),
        ("/api/v0/meta/settings", r#"{"jobHistoryToKeep":1000000}"#),
    ] {
        cluster.assert_post(0, path, body, 202);
    }
    let settings = cluster.get_json(0, "/api/v0/meta/settings");
    let run = start_gated_run(cluster);
    Expected { finished, running: (running, lease), waiting, accepted: Vec::new(), settings, run }
}

/// Submits a run, and returns its ID once it waits for approval.
fn start_gated_run(cluster: &Cluster) -> String {
    cluster.wait_for_newest_level();
    cluster.apply(GATED);
    let run = cluster.submit(0, r#"{"action":"gated"}"#);
    wait_for("the approval", || {
        let steps = steps(cluster, &run);
        if steps[1]["state"] == "waiting" { Ok(()) } else { Err(steps) }
    });
    run
}

fn steps(cluster: &Cluster, run: &str) -> Value {
    cluster.get_json(0, &format!("/api/v0/jobs/{run}/steps"))["steps"].take()
}

fn logs(cluster: &Cluster, id: &str) -> Value {
    cluster.get_json(0, &format!("/api/v0/jobs/{id}/logs"))
}

/// Runs `work` while submitting jobs, and returns the jobs that were accepted before it started.
fn under_load(cluster: &Cluster, work: impl FnOnce()) -> Vec<String> {
    let should_stop = AtomicBool::new(false);
    thread::scope(|scope| {
        let before: Vec<_> = (0..20).map(|_| cluster.submit(1, r#"{"action":"say"}"#)).collect();
        scope.spawn(|| {
            while !should_stop.load(Ordering::Relaxed) {
                cluster.submit(1, r#"{"action":"say"}"#);
            }
        });
        work();
        should_stop.store(true, Ordering::Relaxed);
        before
    })
}

#[test]
fn backup_under_load_restores_completely() {
    let mut old = Cluster::start(&options());
    let mut expected = populate(&old);
    let file = old.dir().join("stint.backup");
    expected.accepted = under_load(&old, || back_up(&old, &file));
    let taken_at = backup_info(&file)["at"].as_str().expect("invalid time").to_owned();
    for i in 0..3 {
        old.kill(i);
    }

    let mut new = Cluster::prepare(&Options { backup: Some(file), ..options() });
    new.admin.clone_from(&old.admin);
    // Wait, so that the cron misses some ticks.
    let resume_at = SystemTime::now() + Duration::from_secs(3);
    wait_for("three more seconds", || match SystemTime::now() {
        now if now >= resume_at => Ok(()),
        now => Err(now),
    });
    let started_at = now();
    new.spawn_all();
    new.stint_with_retry(&["maintenance", "end", "restore"]);
    for (job, lines) in &expected.finished {
        let id = job["id"].as_str().expect("no ID");
        assert_eq!((&new.job(2, id), &logs(&new, id)), (job, lines));
    }
    let waiting = expected.waiting["id"].as_str().expect("no ID");
    assert_eq!(new.job(1, waiting), expected.waiting);
    for id in &expected.accepted {
        new.wait_for_status(0, id, "done");
    }
    assert_eq!(new.get_json(0, "/api/v0/meta/settings"), expected.settings);
    let configs = new.get_json(0, "/api/v0/action_configs");
    assert_eq!(configs["actionConfigs"][0]["parameters"]["COLOUR"], "blue", "{configs}");
    assert_run_restarts(&new, &expected.running);
    assert_one_catch_up_job(&new, &taken_at, &started_at);
    assert_restore_audited(&new);
    assert_old_watch_rejected(&new);
    assert_workflow_continues(&new, &expected.run);
    assert_survives_restart(&mut new, &expected);
    assert_replica_can_join(&mut new, &expected);
}

/// Asserts that the old run is lost, and that the job runs again under a lease that the old cluster cannot
/// have issued.
fn assert_run_restarts(new: &Cluster, (id, lease): &(String, u64)) {
    let job = new.wait_for_status(0, id, "running");
    let attempts = &job["attempts"];
    assert_eq!(attempts[0]["end"], "worker_dead", "{job}");
    assert_eq!(attempts[0]["lease"], *lease, "{job}");
    let new_lease = attempts[1]["lease"].as_u64().expect("no lease");
    assert!(new_lease > lease + (1 << 40), "lease {new_lease} after {lease}");
}

/// By default, a cron creates one job for all its missed ticks.
fn assert_one_catch_up_job(new: &Cluster, taken_at: &str, started_at: &str) {
    let ticks = wait_for("ticks of the new cluster", || {
        let jobs = new.get_json(0, "/api/v0/jobs?action=say&limit=1000");
        let jobs = jobs["jobs"].as_array().cloned().unwrap_or_default();
        let ticks = jobs.iter().filter_map(|job| Some(job.get("cronTick")?.as_str()?.to_owned()));
        let ticks: Vec<_> = ticks.collect();
        if ticks.iter().any(|tick| tick.as_str() > started_at) { Ok(ticks) } else { Err(ticks) }
    });
    let missed = ticks.iter().filter(|at| at.as_str() > taken_at && at.as_str() < started_at);
    let missed: Vec<_> = missed.collect();
    assert!(missed.len() <= 1, "{missed:?} between {taken_at} and {started_at}, of {ticks:?}");
}

fn assert_restore_audited(new: &Cluster) {
    let audit = new.get_json(0, "/api/v0/audit?limit=100");
    let records = audit["records"].as_array().expect("no records");
    let restore = records.iter().find(|record| record["operation"] == "Refound");
    assert_eq!(restore.expect("no audit record")["requestID"], "restore", "{audit}");
    assert!(records.iter().any(|record| record["operation"] == "PutCron"), "{audit}");
}

/// A watcher of the old cluster must not mistake the new cluster's events for a continuation.
fn assert_old_watch_rejected(new: &Cluster) {
    let response = new.get(0, "/api/v0/watch?from=100").expect("request failed");
    assert_eq!(
        (response.status, response.error_code().as_str()),
        (410, "COMPACTED"),
        "{response:?}"
    );
}

fn assert_workflow_continues(new: &Cluster, run: &str) {
    let before = steps(new, run);
    let states = [0_usize, 1, 2].map(|step| before[step]["state"].as_str());
    assert_eq!(states, ["succeeded", "waiting", "blocked"].map(Some), "{before}");
    new.stint_ok(&["job", "approve", run]);
    new.wait_for_status(0, run, "done");
    let after = steps(new, run);
    assert_eq!(after[0], before[0]);
    assert_eq!(after[2]["items"]["succeeded"], 2, "{after}");
}

fn assert_survives_restart(new: &mut Cluster, expected: &Expected) {
    new.restart_all();
    let (job, lines) = &expected.finished[4];
    let id = job["id"].as_str().expect("no ID");
    assert_eq!((&new.job(0, id), &logs(new, id)), (job, lines));
}

/// A joining replica receives everything, including output from before the backup.
fn assert_replica_can_join(new: &mut Cluster, expected: &Expected) {
    // Setting `backup` selects the restored cluster's ID.
    let joined = new.add_replica(1, 4, &Options { backup: Some(PathBuf::new()), ..options() });
    let (job, lines) = &expected.finished[4];
    let id = job["id"].as_str().expect("no ID");
    let path = format!("/api/v0/jobs/{id}/logs");
    let replicated = new.get_json(joined, &path);
    assert_eq!((&new.job(joined, id), &replicated), (job, lines));
}

/// Returns the JSON output of `stint backup --check`.
fn backup_info(file: &Path) -> Value {
    let run = stint(&["--output", "json", "backup", "--check", path(file)]).assert_code(0);
    serde_json::from_str(&run.out).expect("invalid JSON")
}

fn now() -> String {
    let run = std::process::Command::new("date").args(["-u", "+%Y-%m-%dT%H:%M:%S.%3NZ"]).output();
    String::from_utf8(run.expect("date").stdout).expect("invalid UTF-8").trim().to_owned()
}

#[test]
fn only_admins_can_back_up_over_either_protocol() {
    let cluster = Cluster::start(&Options { replicas: 1, ..options() });
    cluster.run_job(0, r#"{"action":"say"}"#);
    let address = &cluster.replicas[0].address;
    let (by_http, by_grpc) = (cluster.dir().join("http"), cluster.dir().join("grpc"));
    let bearer = format!("Bearer {}", cluster.admin.as_deref().expect("no token"));
    let (kind, bytes) = http::download(address, "/api/v0/meta/backup", &bearer).expect("I/O error");
    assert_eq!(kind, "application/octet-stream");
    std::fs::write(&by_http, bytes).expect("I/O error");
    back_up(&cluster, &by_grpc);
    for file in [&by_http, &by_grpc] {
        let info = backup_info(file);
        assert_eq!((&info["jobsOver"], &info["lines"]), (&1.into(), &3.into()), "{info}");
        let bytes = std::fs::read(file).expect("I/O error");
        let secret = cluster.admin.as_deref().expect("no token").as_bytes();
        assert!(
            !bytes.windows(secret.len()).any(|window| window == secret),
            "the backup contains a token secret"
        );
    }
    let (_, token) = cluster.create_token("ann", "operator", "");
    let file = cluster.dir().join("operator");
    let run =
        stint(&["--address", address, "--token", &token, "backup", path(&file)]).assert_code(1);
    assert!(!file.exists() && !file.with_extension("partial").exists(), "{run:?}");
}

#[test]
fn initialized_replicas_cannot_join_restored_ones() {
    // Replicas that were only initialized would not know any token.
    let options = Options { requires_token: false, ..options() };
    let mut old = Cluster::start(&Options { replicas: 1, ..options.clone() });
    old.run_job(0, r#"{"action":"say"}"#);
    let file = old.dir().join("stint.backup");
    back_up(&old, &file);
    old.kill(0);
    let mut new = Cluster::prepare(&Options { backup: Some(file), ..options });
    // Simulate an operator who restores one replica but only initializes the other two, which form a
    // majority.
    for i in [1, 2] {
        std::fs::remove_dir_all(&new.replicas[i].data_dir).expect("I/O error");
        stint_with_stdin(&["init", "--config", path(&new.replicas[i].config)], "").assert_code(0);
    }
    for i in 0..3 {
        new.spawn(i);
    }
    wait_for("the initialized replicas to commit without the third", || {
        let status = new.get(1, "/api/v0/meta/cluster_status")?.json();
        if status["committedIndex"].as_u64() > Some(1) { Ok(()) } else { Err(status.to_string()) }
    });
    wait_for("the cluster mismatch to be logged", || {
        let log = new.log(0) + &new.log(1) + &new.log(2);
        if log.contains("another cluster") { Ok(()) } else { Err(log) }
    });
    let status = new.get(0, "/healthz").expect("request failed");
    assert_eq!(status.status, 200, "the restored replica should stay up and wait for its peers");
    assert!(!new.log(0).contains("panicked"), "{}", new.log(0));
}
