//! Measures cron tick latency, tick throughput and the cost of idle crons.

use std::fmt::Write as _;
use std::thread;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use stint_core::TickOutcome;

use super::{cpu_ms, size};
use crate::faults::crons::recorder::{TickEvent, TickRecorder};
use crate::support::records::now_ms;
use crate::support::{Cluster, Options, percentile, print, wait_for};

/// Maximum number of actions per worker, not counting the built-in ones.
const ACTIONS_PER_WORKER: usize = 4_000;

/// Starts a cluster with `count` actions named `a0`, `a1` and so on. Each worker offers as many as it can.
fn with_actions(count: usize) -> Cluster {
    let actions = |range: std::ops::Range<usize>| {
        let mut text = String::new();
        for n in range {
            writeln!(text, "[actions.a{n}]\ncommand = [\"true\"]").expect("format failed");
        }
        text
    };
    let all_fit = count <= ACTIONS_PER_WORKER;
    let worker_actions = move |i: usize| {
        if all_fit {
            return actions(0..count);
        }
        let first = i * ACTIONS_PER_WORKER;
        actions(first.min(count)..(first + ACTIONS_PER_WORKER).min(count))
    };
    assert!(count <= 3 * ACTIONS_PER_WORKER, "too many actions for three workers");
    let mut cluster = Cluster::prepare(&Options::default());
    (0..3).for_each(|i| cluster.append_config(i, &worker_actions(i)));
    cluster.spawn_all();
    cluster
}

/// Creates one cron per action, from several clients at once. The jobs need a capacity that no worker has, so
/// only the ticks are measured.
fn create_crons(cluster: &Cluster, count: usize, schedule: &str) {
    thread::scope(|scope| {
        for client in 0..6 {
            scope.spawn(move || {
                for n in (client..count).step_by(6) {
                    let cron = json!({
                        "action": format!("a{n}"), "schedule": schedule,
                        "capacityMap": { "none": 1 },
                    });
                    cluster.post_until(client % 3, "/api/v0/crons", &cron.to_string(), 202);
                }
            });
        }
    });
}

fn first_ms(event: &TickEvent) -> u64 {
    event.record.first.as_ms()
}

/// Returns the sorted delays of the ticks, and asserts that each tick created a job.
fn tick_delays(ticks: &[TickEvent]) -> Vec<u64> {
    let delay = |event: &TickEvent| {
        assert!(matches!(event.record.fate, TickOutcome::Fired(_)), "{event:?}");
        event.record.at.as_ms() - event.record.first.as_ms()
    };
    let mut delays: Vec<_> = ticks.iter().map(delay).collect();
    delays.sort_unstable();
    delays
}

#[test]
#[ignore = "a measurement; run by .ci/proof"]
fn tick_latency_in_a_healthy_cluster() {
    let (count, seconds) = (size("CRONS", 50), size("SECONDS", 10));
    let cluster = with_actions(count);
    let recorder = TickRecorder::watch(&cluster.addresses());
    create_crons(&cluster, count, "* * * * * *");
    let from_ms = now_ms();
    thread::sleep(Duration::from_secs(u64::try_from(seconds).expect("out of range")));
    let to_ms = now_ms();
    let count_of_last =
        || recorder.events().iter().filter(|event| first_ms(event) >= to_ms).count();
    wait_for("all ticks to be reported", || {
        if count_of_last() >= count { Ok(()) } else { Err(count_of_last()) }
    });
    let is_measured = |event: &TickEvent| (from_ms..to_ms).contains(&first_ms(event));
    let ticks: Vec<_> = recorder.events().into_iter().filter(is_measured).collect();
    recorder.stop();
    let delays = tick_delays(&ticks);
    print(&format!(
        "{count} crons firing every second, {} ticks: delay p50 {} ms, p99 {} ms, max {} ms",
        delays.len(),
        percentile(&delays, 50),
        percentile(&delays, 99),
        percentile(&delays, 100)
    ));
    assert!(delays.len() >= count, "{} ticks", delays.len());
}

#[test]
#[ignore = "a measurement; run by .ci/proof"]
fn throughput_of_crons_due_in_the_same_second() {
    let count = size("DUE", 300);
    let cluster = with_actions(count);
    let recorder = TickRecorder::watch(&cluster.addresses());
    // Creating the crons is slow on some machines, so schedule their common tick for after they all exist.
    create_crons(&cluster, count, "0 0 0 1 1 *");
    let due = Timestamp::now();
    let due = due + SignedDuration::from_secs(5 + i64::try_from(count).expect("out of range") / 50);
    create_crons(&cluster, count, &due.strftime("%-S %-M %-H * * *").to_string());
    let ticks = wait_for("all crons to fire", || {
        let ticks = recorder.events();
        if ticks.len() == count { Ok(ticks) } else { Err(ticks.len()) }
    });
    recorder.stop();
    let delays = tick_delays(&ticks);
    let in_time = delays.iter().filter(|ms| **ms < 1_000).count();
    print(&format!(
        "{count} crons due in the same second: {in_time} fired within it; delay p50 {} ms, max {} ms",
        percentile(&delays, 50),
        percentile(&delays, 100)
    ));
}

#[test]
#[ignore = "a measurement; run by .ci/proof"]
fn cpu_cost_of_idle_crons() {
    let (count, seconds) = (size("IDLE", 1_000), size("SECONDS", 10));
    let cluster = with_actions(count);
    let duration = Duration::from_secs(u64::try_from(seconds).expect("out of range"));
    // Measure twice, because some work is left over right after startup or after creating the crons.
    let sample_cpu = || {
        [(); 2].map(|()| {
            let before = cpu_ms(&cluster);
            thread::sleep(duration);
            cpu_ms(&cluster) - before
        })
    };
    let without_crons = sample_cpu();
    create_crons(&cluster, count, "0 0 0 1 1 *");
    let with_crons = sample_cpu();
    let crons = cluster.get(0, "/metrics").expect("request failed").body;
    assert!(crons.contains(&format!("stint_crons {count}")), "some crons are missing");
    print(&format!(
        "CPU time of three idle replicas in {seconds} s, twice: {without_crons:?} ms, with {count} crons \
         {with_crons:?} ms; ratio of the second samples {} %",
        with_crons[1] * 100 / without_crons[1].max(1)
    ));
}
