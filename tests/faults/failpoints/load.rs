//! Submits jobs while replicas fail, and checks the accepted ones afterwards.

use std::time::Duration;

use jiff::Timestamp;

use crate::support::load::{Clients, Load};
use crate::support::{Cluster, records};

/// Number of jobs that may fail to start: one for each failpoint on the start path.
const START_FAILURES_MAX: usize = 3;

pub(super) fn start(cluster: &Cluster) -> Load {
    let cron = r#"{"action":"tick","schedule":"@every 1s"}"#;
    cluster.post_until(0, "/api/v0/crons", cron, 202);
    let addresses = cluster.endpoints();
    let interval = Duration::from_millis(150);
    Load::start(
        addresses,
        Clients { count: 2, interval, tolerate_errors: true, read_back: true, body },
    )
}

/// One job in four runs a process, and one is scheduled slightly in the future.
fn body(_: &str, sequence: u64) -> String {
    let soon = format!("{:.3}", Timestamp::now() + Duration::from_millis(500));
    match sequence % 4 {
        0 => r#"{"action":"say","retries":20}"#.to_owned(),
        1 => format!(r#"{{"action":"noop","retries":20,"scheduledAt":"{soon}"}}"#),
        _ => r#"{"action":"noop","retries":20}"#.to_owned(),
    }
}

/// Stops the load, and asserts that every accepted job exists and has finished.
pub(super) fn stop_and_check(mut load: Load, cluster: &Cluster) {
    let accepted = load.stop();
    assert!(accepted.len() > 8, "only {} jobs were accepted", accepted.len());
    let jobs = accepted.iter().enumerate().map(|(n, job)| cluster.wait_for_finish(n % 3, &job.id));
    let final_jobs: Vec<_> = jobs.map(|job| records::final_job("some replica", &job)).collect();
    let failed = final_jobs.iter().filter(|job| job.status.as_deref() == Some("error")).count();
    let calls = accepted.iter().map(|job| records::accepted_call(&job.key, &job.id)).collect();
    records::assert_jobs_kept(calls, final_jobs, true);
    // A job that could not start is retried as a new job.
    assert!(failed <= START_FAILURES_MAX, "{failed} jobs have failed");
}
