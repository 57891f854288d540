//! One job writes output as fast as it can. Measures the effect on other clients.
//!
//! Submissions must continue while the job prints 20,000 lines a second. `.ci/proof flood` runs this in a
//! `dist` build, and needs an idle machine.

#![cfg(all_tests)]

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::records::{is_finished, unix_ms};
use crate::support::{Cluster, Options, text, wait_for};

const LINES: usize = 400_000;
const ACTIONS: &str = r#"
[actions.flood]
command = ["seq", "-f", "line %.0f of a job that writes as fast as it may", "0", "399999"]
"#;

/// Targets for a release build on an idle two-core machine.
const LINES_PER_SECOND_MIN: f64 = 20_000.0;
const SUBMIT_P99_MAX: Duration = Duration::from_millis(100);

/// Delay between submissions, so that the test measures latency and not throughput.
const PAUSE: Duration = Duration::from_millis(10);

/// Fetches the job's numbered output lines from replica `i`, starting at `offset`.
fn page(cluster: &Cluster, i: usize, id: &str, offset: usize) -> Vec<(u64, String)> {
    let path = format!("/api/v0/jobs/{id}/logs?offset={offset}");
    let response = cluster.get_json(i, &path);
    let lines = response.as_array().unwrap_or_else(|| panic!("no lines: {response}")).iter();
    lines
        .map(|line| {
            let number = line["lineNum"].as_u64().expect("invalid number");
            (number, line["data"].as_str().expect("not a string").to_owned())
        })
        .collect()
}

/// Checks one page of output starting at `offset`, and returns its length.
fn check(cluster: &Cluster, i: usize, id: &str, offset: usize) -> usize {
    let lines = page(cluster, i, id, offset);
    for (index, (number, text)) in (offset..).zip(&lines) {
        assert_eq!(usize::try_from(*number), Ok(index), "a gap at replica {i}");
        assert_eq!(*text, format!("line {index} of a job that writes as fast as it may"));
    }
    lines.len()
}

/// Submits jobs until the flag is set, and returns the latency of each.
fn submissions(cluster: &Cluster, i: usize, should_stop: &AtomicBool) -> Vec<Duration> {
    let mut latencies = Vec::new();
    while !should_stop.load(Ordering::Relaxed) {
        let sent_at = Instant::now();
        cluster.submit(i, r#"{"action":"noop"}"#);
        latencies.push(sent_at.elapsed());
        thread::sleep(PAUSE);
    }
    latencies
}

/// Prints its measurements. The targets are enforced only in release builds and need an idle machine.
#[test]
#[expect(clippy::print_stdout, reason = "prints the measurements")]
#[ignore = "generates load for a minute"]
fn output_flood_has_no_gaps_and_submissions_stay_fast() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let should_stop = AtomicBool::new(false);
    let (job, id, mut latencies, read) = thread::scope(|scope| {
        let threads: Vec<_> = (0..3)
            .map(|i| {
                scope.spawn({
                    let (cluster, should_stop) = (&cluster, &should_stop);
                    move || submissions(cluster, i, should_stop)
                })
            })
            .collect();
        let id = cluster.submit(0, r#"{"action":"flood"}"#);
        // Read from every replica for as long as the job runs.
        let mut read = [0; 3];
        let job = loop {
            for (i, read) in read.iter_mut().enumerate() {
                *read += check(&cluster, i, &id, *read);
            }
            let job = cluster.job(0, &id);
            if is_finished(&job) {
                break job;
            }
        };
        should_stop.store(true, Ordering::Relaxed);
        let latencies: Vec<_> = threads
            .into_iter()
            .flat_map(|handle| handle.join().expect("thread panicked"))
            .collect();
        (job, id, latencies, read)
    });
    assert_eq!((&job["status"], &job["lineCount"]), (&"done".into(), &LINES.into()), "{job}");
    for (i, read) in read.into_iter().enumerate() {
        let mut offset = read;
        while offset < LINES {
            // A follower may not have the last lines yet.
            offset += wait_for("more lines", || match check(&cluster, i, &id, offset) {
                0 => Err((i, offset)),
                count => Ok(count),
            });
        }
    }
    latencies.sort();
    let p99 = latencies[latencies.len() * 99 / 100];
    let lines = f64::from(u32::try_from(LINES).expect("out of range"));
    let (rate, median) = (lines / seconds(&job), latencies[latencies.len() / 2]);
    println!(
        "{LINES} lines in {:.2} s: {rate:.0}/s, without a gap at 3 replicas; read while it ran: \
         {read:?}\n{} submissions meanwhile: p50 {median:?}, p99 {p99:?}, max {:?}",
        seconds(&job),
        latencies.len(),
        latencies[latencies.len() - 1],
    );
    if !cfg!(debug_assertions) {
        assert!(rate >= LINES_PER_SECOND_MIN, "{rate:.0} lines a second");
        assert!(p99 < SUBMIT_P99_MAX, "p99 of submissions is {p99:?}");
    }
}

/// Returns the duration of the job's only attempt, which ends when all its lines are in the log.
fn seconds(job: &Value) -> f64 {
    let time = |name: &str| unix_ms(text(&job["attempts"][0][name]));
    Duration::from_millis(time("endedAt") - time("startedAt")).as_secs_f64()
}
