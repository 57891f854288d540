//! An endless stream of higher-priority jobs does not starve a lower-priority one.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::records::unix_ms;
use crate::support::{Cluster, Options, wait_for};

/// Much longer than the period in which urgent jobs may overtake the other job.
const TIMEOUT: Duration = Duration::from_mins(10);

/// Poll interval. It is shorter than a run, so that the queue never empties.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The number of queued urgent jobs. They last through a stall of the thread that submits them.
const BACKLOG: usize = 20;

const ACTIONS: &str = "[actions.work]\ncommand = [\"sleep\", \"0.2\"]\n";

fn submit(cluster: &Cluster, priority: u32) -> String {
    let body = format!(r#"{{"action":"work","priority":{priority},"capacityMap":{{"a":1}}}}"#);
    cluster.submit(0, &body)
}

/// Returns the start time of a job's first attempt, if any.
fn started_ms(job: &Value) -> Option<u64> {
    job.pointer("/attempts/0/startedAt").and_then(Value::as_str).map(unix_ms)
}

/// Keeps more urgent jobs queued than can run, and returns their IDs.
fn flood(cluster: &Cluster, should_stop: &AtomicBool) -> Vec<String> {
    let mut ids: Vec<String> = Vec::new();
    let mut oldest_waiting = 0;
    while !should_stop.load(Ordering::Acquire) {
        // Find the oldest job that has not started. If it is far from the newest, enough are queued.
        while oldest_waiting < ids.len() && cluster.job(0, &ids[oldest_waiting])["attempt"] != 0 {
            oldest_waiting += 1;
        }
        if ids.len() - oldest_waiting < BACKLOG {
            ids.push(submit(cluster, 1));
        } else {
            // Enough jobs are queued, and their runs need the CPU.
            thread::sleep(POLL_INTERVAL);
        }
    }
    ids
}

#[test]
fn the_oldest_job_gets_a_share_of_the_starts() {
    let cluster = Cluster::start(&Options {
        capacity: "{ a = 1 }",
        actions: ACTIONS,
        ..Options::one_replica()
    });
    let should_stop = AtomicBool::new(false);
    let deadline = Instant::now() + TIMEOUT;
    let (low, urgent) = thread::scope(|scope| {
        let flooding = scope.spawn(|| flood(&cluster, &should_stop));
        // Submit the low-priority job once there is a backlog.
        wait_for("urgent jobs to wait", || {
            let waiting = cluster.list(0, "status=waiting")?;
            if waiting.len() >= BACKLOG - 2 { Ok(()) } else { Err(format!("{waiting:?}")) }
        });
        let low = submit(&cluster, 0);
        let job = loop {
            let job = cluster.job(0, &low);
            if job["status"] == "done" || Instant::now() > deadline {
                break job;
            }
            thread::sleep(POLL_INTERVAL);
        };
        should_stop.store(true, Ordering::Release);
        (job, flooding.join().expect("thread panicked"))
    });
    assert_eq!(low["status"], "done", "the job starved: {low}");
    let scheduled_ms = low["scheduledAt"].as_str().map(unix_ms).expect("invalid time");
    let low_started_ms = started_ms(&low).expect("the job did not run");
    let mut overtakers = 0;
    for id in &urgent {
        let job = cluster.job(0, id);
        let job_scheduled_ms = job["scheduledAt"].as_str().map(unix_ms).expect("invalid time");
        let is_before = started_ms(&job).is_some_and(|at| at < low_started_ms);
        overtakers += usize::from(is_before && job_scheduled_ms > scheduled_ms);
    }
    // The turns of the oldest job are at most 13 starts apart.
    assert!((1..13).contains(&overtakers), "{overtakers} later jobs overtook it");
}
