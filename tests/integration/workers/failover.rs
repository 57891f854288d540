//! A remote worker whose replica goes down.

#![cfg(all_tests)]

use serde_json::json;

use super::submit_and_wait;
use crate::support::records::output_lines;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, text, wait_for};

const COUNTER: &str = r#"
worker.lease_ttl = "30s"
[actions.count]
working_dir = "."
shell = 'i=0; until [ -e enough ]; do i=$((i + 1)); echo $i; sleep 0.1; done; echo $i > last'
"#;

#[test]
fn worker_switches_replicas_without_losing_jobs_or_output() {
    let mut cluster =
        Cluster::for_remote_workers(Options { tls: true, ..Options::default() }).start_replicas();
    let mut remote = RemoteWorker::new(&cluster, COUNTER);
    // The worker knows only the first replica, which is down.
    let first = remote.args[1].find(',').expect("no address");
    remote.args[1].truncate(first);
    cluster.kill(0);
    remote.spawn(&cluster);
    remote.wait_for_text("log", "cannot connect");
    cluster.spawn(0);
    let epoch = remote.wait_for_status(&cluster, "running")["epoch"].clone();
    let job = submit_and_wait(&cluster, "running", &json!({"action": "count"}));

    for fault in ["kill", "pause", "stop"] {
        let current = remote.replica(&cluster);
        match fault {
            "kill" => cluster.kill(current),
            "pause" => cluster.pause(current),
            _ => assert_eq!(cluster.stop(current), Some(0)),
        }
        wait_for("the worker to switch replicas", || {
            (remote.replica(&cluster) != current).then_some(()).ok_or(fault)
        });
        if fault == "pause" {
            cluster.resume(current);
        } else {
            cluster.spawn(current);
        }
        cluster.wait_until_ready(current);
    }
    remote.write("enough", "");
    let job = cluster.wait_for_status(0, text(&job["id"]), "done");
    assert_eq!(job["attempt"], 1, "{job}");
    assert_eq!(remote.wait_for_status(&cluster, "running")["epoch"], epoch);
    let number = |text: &String| text.trim().parse::<u32>().unwrap();
    let numbers: Vec<_> = output_lines(&cluster, 0, text(&job["id"])).iter().map(number).collect();
    assert_eq!(numbers, (1..=number(&remote.read("last"))).collect::<Vec<_>>());

    remote.wait_for_text("data/identity.json", &cluster.replicas[2].address);
    remote.stop();
    cluster.kill(0);
    remote.start(&cluster);
}
