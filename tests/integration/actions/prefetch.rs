//! `prefetch`, and submissions that wait for their job.

use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Cluster, Options, text, wait_for};

const JOBS_FILE: &str = "[actions.sh]\nmax_running = 1\nprefetch = 8";

fn cluster() -> Cluster {
    let actions = "[actions.sh]\nshell = 'eval \"$STINT_PARAM_SCRIPT\"'";
    let cluster = Cluster::start(&Options {
        lease_ttl: "1m",
        worker: "finish_limit = '0s'",
        actions,
        ..Options::one_replica()
    });
    cluster.wait_for_newest_level();
    cluster
}

/// Submits scripts for the action `sh` as one series, and returns their ids once it has been claimed.
pub(crate) fn start_series<const N: usize>(cluster: &Cluster, scripts: [&str; N]) -> [String; N] {
    cluster.apply(JOBS_FILE);
    submit_series(cluster, scripts)
}

/// Like `start_series`, for an action `sh` that already has `prefetch`.
fn submit_series<const N: usize>(cluster: &Cluster, scripts: [&str; N]) -> [String; N] {
    let jobs =
        Vec::from(scripts.map(|script| json!({"action": "sh", "parameters": {"script": script}})));
    let answer = cluster
        .assert_post(0, "/api/v0/jobs/batch", &json!({"jobs": jobs}).to_string(), 202)
        .json();
    let ids: [String; N] =
        std::array::from_fn(|at| answer["jobs"][at]["id"].as_str().expect("an id").to_owned());
    wait_for("the claim", || {
        let job = cluster.job(0, &ids[0]);
        if job["attempt"] == 1 { Ok(()) } else { Err(job) }
    });
    ids
}

#[track_caller]
fn assert_ends(cluster: &Cluster, id: &str, status: &str, attempts: u32) -> Value {
    let job = cluster.wait_for_finish(0, id);
    assert!(job["status"] == status && job["attempt"] == attempts, "{job}");
    job
}

#[test]
fn a_series_runs_in_order_one_job_at_a_time() {
    let cluster = cluster();
    let file = cluster.dir().join("order");
    let note = format!("echo $STINT_JOB_ID >> {}", file.display());
    let script = format!("{note}; sleep 0.02; {note}");
    let ids = start_series(&cluster, [&script, &format!("{script}; false"), &script, &script]);
    for (id, status) in ids.iter().zip(["done", "error", "done", "done"]) {
        assert_ends(&cluster, id, status, 1);
    }
    assert_eq!(
        std::fs::read_to_string(file).unwrap(),
        ids.map(|id| format!("{id}\n{id}\n")).concat()
    );
}

#[cfg(all_tests)]
#[test]
fn jobs_behind_a_slow_one_use_no_attempt() {
    let cluster = cluster();
    let [slow, canceled, last] = start_series(&cluster, ["sleep 600", "true", "true"]);
    cluster.post(0, &format!("/api/v0/jobs/{canceled}/cancel"), "").unwrap();
    assert_ends(&cluster, &canceled, "cancel", 0);
    assert_eq!(cluster.wait_for_status(0, &last, "waiting")["attempt"], 0);
    cluster.post(0, &format!("/api/v0/jobs/{slow}/cancel"), "").unwrap();
    // The series has used three leases.
    assert_eq!(assert_ends(&cluster, &last, "done", 1)["attempts"][0]["lease"], 4);
}

#[cfg(all_tests)]
#[test]
fn a_restart_costs_only_the_started_job_an_attempt() {
    let mut cluster = cluster();
    for is_crash in [false, true] {
        let [first, second] =
            start_series(&cluster, ["[ $STINT_ATTEMPT = 2 ] || sleep 600", "true"]);
        if is_crash {
            cluster.kill(0);
        } else {
            assert_eq!(cluster.stop(0), Some(0));
        }
        cluster.spawn(0);
        cluster.wait_until_healthy();
        assert_ends(&cluster, &first, "done", 2);
        assert_ends(&cluster, &second, "done", 1);
    }
}

#[cfg(all_tests)]
#[test]
fn an_edit_applies_to_the_unstarted_jobs_of_a_series() {
    let worker = "declared_actions = true";
    let cluster =
        Cluster::start(&Options { lease_ttl: "1m", worker, actions: "", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    let declare = |version: &str| {
        let shell = format!("printf {version} > $STINT_RESULT; eval \"$STINT_PARAM_SCRIPT\"");
        cluster
            .apply(&format!("{JOBS_FILE}\nshell = '{shell}'\n[actions.{version}]\nshell = 'true'"));
    };
    declare("old");
    let gate = cluster.dir().join("gate");
    let script = format!("touch {0}; while [ -e {0} ]; do sleep 0.02; done", gate.display());
    let [first, second] = submit_series(&cluster, [&script, "true"]);
    wait_for("the first job's process", || gate.metadata());

    declare("new");
    // The worker gets this job only after it has seen the edit.
    cluster.run_job(0, r#"{"action":"new"}"#);
    std::fs::remove_file(gate).unwrap();

    assert_eq!(assert_ends(&cluster, &first, "done", 1)["result"], "old");
    let job = assert_ends(&cluster, &second, "done", 1);
    assert_eq!(job["result"], "new");
    assert_eq!(job["attempts"][0]["lease"], 4, "the job has given lease 2 back");
}

#[cfg(all_tests)]
#[test]
fn a_drain_costs_only_the_started_job_an_attempt() {
    let cluster = cluster();
    let [first, second] = start_series(&cluster, ["[ $STINT_ATTEMPT = 2 ] || sleep 600", "true"]);
    let running = cluster.job(0, &first);
    let worker = text(&running["workerID"]);

    cluster.stint_ok(&["worker", "drain", worker, "--limit", "1ms", "--wait", "--timeout", "1m"]);

    let job = cluster.job(0, &second);
    assert!(job["status"] == "waiting" && job["attempt"] == 0, "{job}");
    cluster.stint_ok(&["worker", "resume", worker]);
    assert_ends(&cluster, &first, "done", 2);
    let job = assert_ends(&cluster, &second, "done", 1);
    assert_eq!(job["attempts"][0]["lease"], 4, "the job has given lease 2 back");
}

#[cfg(all_tests)]
#[test]
fn prefetch_with_a_shared_rate_is_refused() {
    let text = format!("{JOBS_FILE}\nuses = ['db']\n[limits.db]\nrate = '5/s'");
    let answer = cluster()
        .assert_post(0, "/api/v0/declarations", &json!({"text": text}).to_string(), 400)
        .json();
    assert!(
        answer.to_string().contains("sh.prefetch: cannot be combined with the `rate`"),
        "{answer}"
    );
}

#[cfg(all_tests)]
#[test]
fn a_submission_waits_for_its_job_or_its_time() {
    let cluster = cluster();
    let submit = |path: &str, body: &Value, status| {
        cluster.assert_post(0, &format!("/api/v0/jobs{path}"), &body.to_string(), status).json()
    };
    let quick = json!({"action": "sh", "parameters": {"script": "printf 7 > $STINT_RESULT"}});
    assert_eq!(submit("?wait=5m", &quick, 202)["result"], "7");
    let later = json!({"action": "sh", "delay": "1h", "uniqueKey": "a"});
    assert_eq!(submit("?wait=20ms", &later, 202)["status"], "waiting");
    assert_eq!(submit("?wait=20ms", &later, 202)["existing"], true);
    submit("?wait=6m", &quick, 400);
    submit("/batch", &json!({"jobs": [{"action": "sh", "wait": "1s"}]}), 400);
    assert_eq!(cluster.get_json(0, "/api/v0/jobs")["jobs"].as_array().unwrap().len(), 2);
}

#[cfg(all_tests)]
#[test]
fn the_timeout_of_a_wait_includes_the_submission() {
    let cluster = cluster();
    let args = ["job", "submit", "noop", "--delay=11s", "--wait", "--timeout=12s"];
    // The stalled submission uses half of the timeout. One that started afterwards would outlast the job.
    cluster.pause(0);
    let run = thread::scope(|scope| {
        scope.spawn(|| {
            thread::sleep(Duration::from_secs(6));
            cluster.resume(0);
        });
        cluster.stint(&args)
    });
    assert_eq!(run.code, Some(5), "{run:?}");
}
