//! The cluster is down while the workers stay up.

#![cfg(all_tests)]

use std::fs;

use serde_json::json;

use super::{assert_first_attempt, cluster, heartbeat_worker, start_heartbeat_job, submit};
use crate::faults::fencing::heartbeats::Heartbeats;
use crate::support::records::output_lines;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, wait_for};

const ACTIONS: &str = r#"
[actions.backup]
working_dir = "."
disconnect_timeout = "1h"
shell = 'touch began; until [ -e go ]; do sleep 0.1; done; seq -f %0100g 5000; echo yes > written; exit 3'
[actions.flood]
working_dir = "."
disconnect_timeout = "1h"
output_bytes_max = 100000000
shell = 'until [ -e go ]; do sleep 0.1; done; seq -f %04000g 6000; echo last; echo yes > flooded'
[actions.slow]
working_dir = "."
disconnect_timeout = "1h"
deadline = "8s"
shell = 'trap "echo yes > terminated; exit 1" TERM; sleep 600 & wait'
"#;

#[test]
fn runs_with_a_timeout_survive_the_loss_of_all_replicas() {
    let mut cluster = cluster(3);
    let heartbeats = Heartbeats::new(cluster.dir());
    let remote = heartbeat_worker(&cluster, &heartbeats, "host = 'db1'\nlabels.db", ACTIONS);
    let ordinary = start_heartbeat_job(&cluster, &heartbeats, "db");
    let pinned = start_heartbeat_job(&cluster, &heartbeats, "host == db1");
    let built_in =
        json!({"action": "sleep", "where": "host == db1", "parameters": {"seconds": "600"}});
    let built_in = submit(&cluster, &built_in);
    let [backup, flood] =
        ["backup", "flood"].map(|action| submit(&cluster, &json!({"action": action})));
    let before = remote.wait_for(&cluster, "five runs", |worker| worker["running"] == 5);
    let wait_for_processes = |expected: usize| {
        wait_for("the runs to start", || {
            let files = fs::read_dir(remote.file("data/runs")).unwrap().flatten();
            let records =
                files.filter(|file| file.file_name().to_string_lossy().parse::<u64>().is_ok());
            Some(records.count()).filter(|count| *count == expected).ok_or("not yet")
        })
    };
    wait_for_processes(4);
    // Its deadline has to pass during the outage, so it starts last.
    let slow = submit(&cluster, &json!({"action": "slow"}));
    wait_for_processes(5);

    (0..3).for_each(|i| cluster.kill(i));
    remote.wait_for_text("log", "is disconnected");
    remote.write("go", "");
    // Neither a full pipe nor a full spool blocks a job, and deadlines need no cluster.
    for file in ["written", "flooded", "terminated"] {
        remote.wait_for_text(file, "yes");
    }
    assert_eq!(heartbeats.alive(&ordinary), Vec::<String>::new());
    (0..3).for_each(|i| cluster.spawn(i));

    let job = cluster.wait_for_status(0, &backup, "error");
    assert_first_attempt(&job, "error");
    assert_eq!(job["attempts"][0]["exitCode"], 3, "{job}");
    let expected: Vec<_> = (1..=5000).map(|number| format!("{number:0100}")).collect();
    let output = cluster.stint_with_retry(&["job", "logs", &backup]);
    assert!(output.lines().eq(expected.iter()), "{} lines", output.lines().count());
    assert_first_attempt(&cluster.wait_for_status(0, &flood, "done"), "done");
    let output = cluster.stint(&["job", "logs", &flood]);
    assert!(output.out.ends_with("6000\nlast\n") && output.out.len() < 17 << 20);
    assert!((output.out + &output.err).contains("lines were dropped while the cluster"));
    assert_eq!(cluster.wait_for_status(0, &slow, "error")["attempts"][0]["end"], "deadline");
    heartbeats.assert_fenced(&cluster.wait_for_status(0, &ordinary, "done"));
    for id in [&pinned, &built_in] {
        let job = cluster.job(0, id);
        assert_first_attempt(&job, "running");
        assert_eq!(job["attempts"][0]["disconnectTimeout"], "3600s", "{job}");
    }
    assert!(!heartbeats.alive(&pinned).is_empty());
    assert_eq!(remote.wait_for_status(&cluster, "running")["epoch"], before["epoch"]);
}

#[test]
fn a_replica_keeps_its_warm_run_without_a_quorum() {
    let cluster = Cluster::start(&Options {
        lease_ttl: "3s",
        worker: "declared_actions = true",
        ..Options::default()
    });
    let go = cluster.dir().join("go");
    let script = format!(
        "echo began; until [ -e {} ]; do sleep 0.1; done; echo 0 >&0; read next",
        go.display()
    );
    cluster.apply(&format!(
        "[actions.warm]\nreuse = 9\ndisconnect_timeout = '7d'\nshell = '{script}'"
    ));
    assert!(cluster.stint_with_retry(&["action", "show", "warm"]).contains("604800s"));
    let id = submit(&cluster, &json!({"action": "warm"}));
    wait_for("its output", || output_lines(&cluster, 0, &id).pop().ok_or("none"));
    let runner = cluster.replica_running(&cluster.job(0, &id));
    let others = || (0..3).filter(|i| *i != runner);

    others().for_each(|i| cluster.pause(i));
    cluster.wait_for_log(runner, "is disconnected");
    others().for_each(|i| cluster.resume(i));
    cluster.wait_for_log(runner, "has reconnected");
    fs::write(go, "").unwrap();
    assert_first_attempt(&cluster.wait_for_status(0, &id, "done"), "done");
}

#[test]
fn outages_do_not_use_up_the_attempts_of_a_job() {
    let mut cluster = cluster(1);
    let remote = RemoteWorker::new(&cluster, "worker.lease_ttl = '1s'").start(&cluster);
    let id = submit(&cluster, &json!({"action": "sleep", "parameters": {"seconds": "600"}}));
    let logged = |message: &str| remote.read("log").matches(message).count();
    let mut attempts = 0;
    loop {
        attempts = wait_for("the next attempt", || {
            let job = cluster.job(0, &id);
            assert_ne!(job["status"], "error", "{job}");
            let attempt = job["attempt"].as_u64().filter(|attempt| *attempt > attempts);
            attempt.filter(|_| job["status"] == "running").ok_or(job)
        });
        if attempts >= 12 {
            break;
        }
        cluster.kill(0);
        wait_for("its epoch to end", || {
            (logged("epoch ended") == logged("is registered")).then_some(()).ok_or(attempts)
        });
        cluster.spawn(0);
        cluster.wait_until_ready(0);
    }
}
