//! Draining workers, on an operator's request or on a signal.

use super::{attempt_outcomes, worker};
use crate::support::{Cluster, Options, wait_for};

const SLEEPER: &str = "[actions.sleeper]\ncommand = [\"sleep\", \"{param:SECONDS}\"]\n";

fn sleeper(seconds: &str) -> String {
    format!(r#"{{"action":"sleeper","parameters":{{"SECONDS":"{seconds}"}}}}"#)
}

#[cfg(all_tests)]
#[test]
fn drain_persists_across_a_worker_restart() {
    let mut cluster = Cluster::start(&Options { actions: SLEEPER, ..Options::default() });
    let ids: Vec<_> = cluster.replicas.iter().map(|replica| replica.id.clone()).collect();
    cluster.stint_ok(&["worker", "drain", &ids[0]]);
    for round in 0..2 {
        let jobs: Vec<_> = (0..20).map(|_| cluster.submit(0, r#"{"action":"noop"}"#)).collect();
        for job in &jobs {
            let job = cluster.wait_for_status(1, job, "done");
            assert_ne!(job["workerID"], ids[0].as_str(), "round {round}: {job}");
        }
        let drained = worker(&cluster, 1, &ids[0]);
        assert_eq!((&drained["draining"], &drained["status"]), (&true.into(), &"running".into()));
        if round == 0 {
            cluster.kill(0);
            cluster.spawn(0);
            cluster.wait_until_healthy();
        }
    }
    // With all workers draining, a job waits and reports why.
    cluster.stint_ok(&["worker", "drain", &ids[1]]);
    cluster.stint_ok(&["worker", "drain", &ids[2]]);
    let job = cluster.submit(0, r#"{"action":"noop"}"#);
    let waiting = cluster.job(0, &job);
    assert_eq!(waiting["waitReason"], "the workers that could run it are draining", "{waiting}");
    let all: Vec<_> = ids.iter().map(String::as_str).collect();
    assert_eq!(waiting["waitDetail"]["kind"], "draining", "{waiting}");
    assert_eq!(waiting["waitDetail"]["workerIDs"], serde_json::json!(all), "{waiting}");
    cluster.stint_ok(&["worker", "resume", &ids[0]]);
    let job = cluster.wait_for_status(0, &job, "done");
    assert_eq!(job["workerID"], ids[0].as_str(), "{job}");
    let response =
        cluster.post(0, "/api/v0/workers/0000000000ff/drain", "").expect("request failed");
    assert_eq!((response.status, response.error_code().as_str()), (404, "NO_SUCH_WORKER"));
    let response =
        cluster.post(0, &format!("/api/v0/workers/{}/drain", ids[0]), r#"{"limit":"-1s"}"#);
    assert_eq!(response.expect("request failed").status, 400);
}

#[cfg(all_tests)]
#[test]
fn drain_lets_jobs_finish_unless_it_has_a_limit() {
    let cluster = Cluster::start(&Options { actions: SLEEPER, ..Options::default() });
    let job = cluster.submit(0, &sleeper("2"));
    let running = cluster.wait_for_status(0, &job, "running");
    let id = running["workerID"].as_str().expect("no worker");
    cluster.stint_ok(&["worker", "drain", id, "--wait", "--timeout", "1m"]);
    let done = cluster.job(0, &job);
    assert_eq!(
        (&done["status"], attempt_outcomes(&done)),
        (&"done".into(), vec!["exited"]),
        "{done}"
    );

    let job = cluster.submit(0, &sleeper("600"));
    let running = cluster.wait_for_status(0, &job, "running");
    let second = running["workerID"].as_str().expect("no worker");
    assert_ne!(second, id);
    cluster.stint_ok(&["worker", "drain", second, "--limit", "500ms"]);
    assert!(worker(&cluster, 0, second)["drainStopsAt"].is_string());
    let moved = wait_for("another worker to run the job", || {
        let job = cluster.job(0, &job);
        if job["status"] == "running" && job["attempt"] == 2 { Ok(job) } else { Err(job) }
    });
    assert_eq!(attempt_outcomes(&moved), ["worker_shutdown", ""], "{moved}");
    assert_ne!(moved["workerID"], second, "{moved}");
    cluster.post(0, &format!("/api/v0/jobs/{job}/cancel"), "").expect("request failed");
    cluster.wait_for_status(0, &job, "cancel");
}

#[test]
fn sigterm_hands_over_jobs_and_leadership() {
    let mut cluster = Cluster::start(&Options {
        actions: SLEEPER,
        worker: "finish_limit = '0s'",
        ..Options::default()
    });
    let jobs: Vec<_> = (0..6).map(|_| cluster.submit(0, &sleeper("600"))).collect();
    for job in &jobs {
        cluster.wait_for_status(0, job, "running");
    }
    let leader = cluster.leader();
    let id = cluster.replicas[leader].id.clone();
    let other = (leader + 1) % 3;
    let running_before = worker(&cluster, other, &id)["running"].clone();
    assert_eq!(cluster.stop(leader), Some(0));
    assert_eq!(worker(&cluster, other, &id)["status"], "shutdown");
    assert_ne!(cluster.leader(), leader);
    let mut lost = 0;
    for job in &jobs {
        let job = wait_for("each job to run on another worker", || {
            let job = cluster.job(other, job);
            let has_moved = job["status"] == "running" && job["workerID"] != id.as_str();
            if has_moved { Ok(job) } else { Err(job) }
        });
        lost += u64::from(attempt_outcomes(&job) == ["worker_shutdown", ""]);
    }
    assert_eq!(running_before, lost, "only the stopped worker's jobs should move");
}
