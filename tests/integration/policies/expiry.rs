//! A job that expires while there is no leader ends, and does not run once there is one again.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use serde_json::Value;

use crate::support::records::unix_ms;
use crate::support::{Cluster, Options, http, wait_for};

fn time_from_now(time: Duration) -> (SystemTime, String) {
    let at = SystemTime::now() + time;
    (at, format!("{:.3}", Timestamp::try_from(at).expect("time out of range")))
}

/// Returns the actions. Each run appends a line to a file named after its job.
fn actions(out: &Path) -> &'static str {
    let run = |name: &str, seconds: u32| {
        format!(
            "[actions.{name}]\ncommand = [\"sh\", \"-c\", \"echo run >> {}/$STINT_JOB_ID; exec sleep {seconds}\"]\n",
            out.display()
        )
    };
    Box::leak((run("short", 0) + &run("long", 600)).into_boxed_str())
}

fn runs(out: &Path, id: &str) -> usize {
    fs::read_to_string(out.join(id)).map_or(0, |text| text.lines().count())
}

/// Starts a job with an expiry time. Returns its ID, that time and the index of its replica. Retries with
/// more time if the machine was too slow to start it.
fn start_expiring_job(cluster: &Cluster, out: &Path) -> (String, SystemTime, usize) {
    for seconds in [6, 12, 25, 50] {
        let (at, text) = time_from_now(Duration::from_secs(seconds));
        let id = cluster.submit(0, &format!(r#"{{"action":"long","expiresAt":"{text}"}}"#));
        let job = wait_for("the job to run, or to expire", || {
            let job = cluster.job(0, &id);
            // The status is `running` before the process starts.
            let has_started = job["status"] == "running" && runs(out, &id) == 1;
            if has_started || job["status"] == "cancel" { Ok(job) } else { Err(job) }
        });
        if job["status"] == "running" && SystemTime::now() + Duration::from_secs(3) < at {
            return (id, at, cluster.replica_running(&job));
        }
        cluster.post(0, &format!("/api/v0/jobs/{id}/cancel"), "").expect("request failed");
    }
    panic!("no job started before it expired");
}

fn is_expired(job: &Value) -> bool {
    job["status"] == "cancel" && job["endReason"] == "expired"
}

#[test]
fn job_that_expires_during_an_outage_never_runs_again() {
    let out = tempfile::TempDir::new().expect("no temp dir");
    let mut cluster =
        Cluster::start(&Options { actions: actions(out.path()), ..Options::default() });
    let (lost, expires, worker) = start_expiring_job(&cluster, out.path());
    let (_, due) = time_from_now(Duration::from_secs(2));
    let (late, text) = time_from_now(Duration::from_secs(4));
    let submit_short = |action: &str, expires: &str| {
        let body = format!(r#"{{"action":"{action}","scheduledAt":"{due}"{expires}}}"#);
        cluster.post(0, "/api/v0/jobs", &body).expect("request failed")
    };
    let expires_soon = submit_short("short", &format!(r#","expiresAt":"{text}""#));
    let expires_late = submit_short("short", r#","expiresAt":"2099-01-01T00:00:00Z""#);
    let leader = cluster.leader();
    // Kill the job's worker and one more replica, so that there is no quorum.
    let other = if leader == worker { (leader + 1) % 3 } else { leader };
    cluster.kill(worker);
    cluster.kill(other);

    let end = expires.max(late);
    wait_for("both expiry times to pass", || {
        let remaining = end.duration_since(SystemTime::now());
        if remaining.is_err() { Ok(()) } else { Err(remaining) }
    });
    let third = 3 - worker - other;
    let response = cluster.get(third, &format!("/api/v0/jobs/{lost}")).expect("request failed");
    assert_eq!(response.status, 503, "the cluster still has a leader: {response:?}");
    cluster.spawn(worker);
    cluster.spawn(other);
    cluster.wait_until_healthy();

    let job_id_of =
        |response: &http::Response| response.json()["id"].as_str().expect("no ID").to_owned();
    // On a slow machine, the submission may have been rejected as expired.
    let mut expiring = vec![lost.clone()];
    expiring.extend((expires_soon.status == 202).then(|| job_id_of(&expires_soon)));
    for (i, id) in (0..3).flat_map(|i| expiring.iter().map(move |id| (i, id))) {
        let job = wait_for("the job to finish", || {
            let job = cluster.job(i, id);
            if job["status"] == "cancel" || job["status"] == "done" { Ok(job) } else { Err(job) }
        });
        // On a slow machine, the job may have run before the kill.
        assert!(is_expired(&job) || (job["status"] == "done" && *id != lost), "{job}");
        let expires_ms = job["expiresAt"].as_str().map(unix_ms).expect("invalid time");
        for attempt in job["attempts"].as_array().expect("no attempts") {
            let started_ms = attempt["startedAt"].as_str().map(unix_ms).expect("invalid time");
            assert!(started_ms < expires_ms, "an attempt began too late: {job}");
        }
    }
    // If an expired job were going to run, it would have run before this one.
    let expires_late = job_id_of(&expires_late);
    cluster.wait_for_status(third, &expires_late, "done");
    for id in expiring.iter().chain([&expires_late]) {
        let job = cluster.job(third, id);
        // An attempt that was claimed just before the kill may not have run.
        let attempts = job["attempts"].as_array().expect("no attempts").len();
        let at_least = usize::from(job["status"] == "done" || *id == lost);
        assert!((at_least..=attempts).contains(&runs(out.path(), id)), "{job}");
    }
    assert_eq!(cluster.job(third, &lost)["attempt"], 1);
}
