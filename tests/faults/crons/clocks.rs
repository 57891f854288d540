//! When the clocks of a majority jump together, cluster time follows them, and every tick is still accounted
//! for. After they come back, an administrator can reset log time.

#![cfg(all_tests)]

use serde_json::{Value, json};

use super::counters::{check_counters, ticks_of};
use super::plan;
use super::recorder::TickRecorder;
use super::{checks, faults};
use crate::support::program::stint;
use crate::support::records::{now_ms, unix_ms};
use crate::support::{Cluster, Options, wait_for};

/// Size of the jump in seconds, chosen so that cluster time can be seen to stand still and then resume.
const JUMP_SECONDS: i64 = 35;

/// Maximum number of missed ticks that a cron catches up on.
const CAUGHT_UP_MAX: u64 = 1_000;

fn set_clocks(cluster: &Cluster, replicas: [usize; 2], offset_seconds: i64) {
    for i in replicas {
        cluster.hosts().set_clock(i, offset_seconds);
    }
}

/// Waits until a tick was decided at or after this cluster time.
fn wait_for_log_time(recorder: &TickRecorder, at_ms: u64) {
    wait_for("cluster time to advance", || {
        let latest = recorder.events().iter().map(|event| event.record.at.as_ms()).max();
        if latest >= Some(at_ms) { Ok(()) } else { Err((latest, at_ms)) }
    });
}

#[test]
#[ignore = "takes 90 s; needs root, libfaketime and iproute2; run by .ci/run"]
fn each_tick_is_accounted_for_when_a_majority_of_clocks_jump() {
    let out = tempfile::TempDir::new().expect("no temp dir");
    let crons = plan::crons();
    let mut cluster = Cluster::start(&Options {
        actions: Box::leak(plan::actions(&crons, out.path()).into_boxed_str()),
        lease_ttl: "5s",
        simulate_hosts: true,
        ..Options::default()
    });
    let recorder = TickRecorder::watch(&cluster.addresses());
    let created: Vec<_> = crons.iter().map(|cron| cron.put(&cluster)).collect();
    faults::sleep_seconds(4);

    set_clocks(&cluster, [0, 1], JUMP_SECONDS);
    let ahead_ms = u64::try_from(JUMP_SECONDS * 1_000).expect("out of range");
    wait_for_log_time(&recorder, now_ms() + ahead_ms);
    faults::sleep_seconds(4);
    set_clocks(&cluster, [0, 1], 0);
    // Replicas compare their clocks every two seconds.
    faults::sleep_seconds(5);
    let latest =
        || recorder.events().iter().map(|event| event.record.at.as_ms()).max().unwrap_or(0);
    let peak_ms = latest();
    // Now set a majority behind and change the leader. Cluster time must stand still, never go back.
    set_clocks(&cluster, [1, 2], -JUMP_SECONDS);
    let leader = cluster.leader();
    cluster.kill(leader);
    faults::sleep_seconds(4);
    cluster.spawn(leader);
    set_clocks(&cluster, [1, 2], 0);
    cluster.wait_until_healthy();
    let (latest_ms, end_ms) = (latest(), peak_ms.max(now_ms() + 1_000));
    assert!(latest_ms <= end_ms, "cluster time advanced to {latest_ms}, beyond {end_ms}");
    wait_for_log_time(&recorder, peak_ms + 5_000);

    let summary = checks::verify(&cluster, &created, recorder, out.path(), ahead_ms + 1_000);
    assert!(summary.skipped.contains_key("missed"), "{:?}", summary.skipped);
    let was_logged = |message| (0..3).any(|i| cluster.log(i).contains(message));
    assert!(was_logged("differs from cluster time"), "no clock skew was detected");
}

#[test]
#[ignore = "needs root, libfaketime and iproute2; run by .ci/run"]
fn reset_time_restarts_schedules_after_a_year_ahead() {
    let cluster = Cluster::start(&Options { simulate_hosts: true, ..Options::default() });
    let addresses = cluster.addresses();
    let run = |args: &[&str]| stint(&[&["--address", addresses.as_str()], args].concat());
    let wait_for_output = |args: &[&str], text: &str| {
        wait_for(text, || {
            let output = run(args).out;
            if output.contains(text) { Ok(()) } else { Err(output) }
        });
    };
    let wait_for_log = |text: &str| {
        wait_for(text, || {
            if cluster.log(0).contains(text) { Ok(()) } else { Err(cluster.log_tail(0)) }
        });
    };
    run(&["cron", "set", "noop", "0 0 3 * * *"]).assert_code(0);
    (0..3).for_each(|i| cluster.hosts().set_clock(i, 365 * 86_400));
    wait_for_log("log time has jumped ahead");
    wait_for_output(&["job", "list"], "done");
    (0..3).for_each(|i| cluster.hosts().set_clock(i, 0));
    wait_for_log("log time is ahead of the clocks");
    wait_for_output(&["status"], "stint cluster reset-time");
    wait_for_output(&["cluster", "status"], "stint cluster reset-time");

    wait_for_output(&["cluster", "reset-time", "--yes"], "noop: ");
    assert!(run(&["cluster", "reset-time"]).assert_code(0).out.contains("nothing was changed"));
    assert!(run(&["audit"]).out.contains("ResetTime"));
    run(&["cron", "set", "noop", "* * * * * *", "--yes"]).assert_code(0);
    wait_for("ticks", || {
        cluster
            .list(0, "")
            .and_then(|jobs| if jobs.len() > 2 { Ok(()) } else { Err(format!("{jobs:?}")) })
    });
    wait_for_log("log time matches the clocks again");
}

fn cron(cluster: &Cluster, name: &str) -> Value {
    cluster.get_with_retry(0, &format!("/api/v0/crons/{name}"))
}

#[test]
#[ignore = "needs root, libfaketime and iproute2; run by .ci/run"]
fn ticks_lost_to_a_clock_jump_follow_the_missed_policy() {
    let names = ["skip", "one", "all"];
    let action = |name| format!("[actions.{name}]\ncommand = [\"true\"]\n");
    let cluster = Cluster::start(&Options {
        actions: Box::leak(names.map(action).concat().into_boxed_str()),
        simulate_hosts: true,
        lease_ttl: "2s",
        ..Options::default()
    });
    for name in names {
        // No worker has this capacity, because only the ticks matter. By default, waiting ticks would be merged.
        let cron = json!({
            "action": name, "schedule": "* * * * * *", "missed": name, "overlap": "allow", "capacityMap": { "none": 1 },
        });
        cluster.post_until(0, "/api/v0/crons", &cron.to_string(), 202);
    }
    wait_for("two ticks of each cron", || {
        let all = names.map(|name| cron(&cluster, name)["fired"].as_u64());
        if all.iter().all(|fired| *fired >= Some(2)) { Ok(()) } else { Err(all) }
    });
    // Two hours have more ticks than the catch-up limit.
    let jump_seconds = 7_200;
    set_clocks(&cluster, [1, 2], jump_seconds);
    let jump = u64::try_from(jump_seconds).expect("out of range");
    let after_ms = now_ms() + jump * 1_000;
    for name in names {
        wait_for(&format!("{name}: ticks after the jump"), || {
            let cron = cron(&cluster, name);
            let last = cron["lastTick"].as_str().map(unix_ms);
            if last >= Some(after_ms) { Ok(()) } else { Err(cron) }
        });
        cluster.post_until(0, &format!("/api/v0/crons/{name}/pause"), "", 202);
    }
    // The default window is 10 s. Ticks that are later than that count as missed.
    for (name, reason, caught_up) in
        [("skip", "missed", 0), ("one", "missed", 0), ("all", "too_many", CAUGHT_UP_MAX)]
    {
        let cron = cron(&cluster, name);
        // Every second was a tick, and each has exactly one outcome.
        let ticks = ticks_of(&cluster, &cron).expect("no list");
        let first = ticks.first().copied().expect("no job");
        assert_eq!(check_counters(&cron, first, &ticks), Ok(()), "{cron}");
        let missed = cron["skipped"][reason].as_u64().unwrap_or(0) + caught_up;
        assert!(missed + 60 >= jump, "only {missed} ticks were missed: {cron}");
    }
}
