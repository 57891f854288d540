//! Jobs keep their limits and notifiers when their action is renamed or pruned, also across a restart.

use std::fs;

use serde_json::{Value, json};

use super::servers::Receiver;
use super::{apply, cluster, submit, write_secret};
use crate::support::cluster::path;
use crate::support::{Cluster, Options, text, wait_for};

const WORKER: &str = "declared_actions = true";

/// Appends `+` to the file `runs` when it starts, and `-` when it ends.
fn script(cluster: &Cluster) -> String {
    let file = cluster.dir().join("runs");
    format!("shell = 'printf + >> {0}; sleep 0.1; printf - >> {0}'", path(&file))
}

/// Waits for this many runs of [`script`], and returns the most that ran at once.
fn peak_concurrency(cluster: &Cluster, count: usize) -> usize {
    let marks = wait_for(&format!("{count} runs"), || {
        let marks = fs::read_to_string(cluster.dir().join("runs")).unwrap_or_default();
        if marks.len() == 2 * count { Ok(marks) } else { Err(marks) }
    });
    let running = marks.chars().scan(0, |running, mark| {
        *running = if mark == '+' { *running + 1 } else { *running - 1 };
        Some(*running)
    });
    running.max().unwrap_or(0)
}

/// Submits jobs that wait until their queue is resumed.
fn submit_paused(cluster: &Cluster, action: &str, count: usize) -> Vec<String> {
    cluster.stint_ok(&["queue", "pause", action]);
    (0..count).map(|_| submit(cluster, action)).collect()
}

/// Applies a file with `--prune`, restarts the replica, and returns the differences.
fn prune_and_restart(cluster: &mut Cluster, text: &str) -> Vec<Value> {
    let response = cluster.try_apply(text, &["--prune", "--output", "json"]).assert_code(0).out;
    assert_eq!(cluster.stop(0), Some(0));
    cluster.spawn(0);
    cluster.wait_until_healthy();
    let response: Value = serde_json::from_str(&response).expect("invalid JSON");
    response["differences"].as_array().expect("differences").clone()
}

#[cfg(all_tests)]
#[test]
fn a_renamed_action_keeps_max_running() {
    let mut cluster = cluster(&[WORKER]);
    let file = format!("[actions.old]\nmax_running = 1\n{}", script(&cluster));
    apply(&cluster, &file);
    submit_paused(&cluster, "old", 6);
    let differences = prune_and_restart(&mut cluster, &file.replace("actions.old", "actions.new"));

    // A restart replays the log. A backup is a checkpoint, which must have the limit too.
    let backup = cluster.dir().join("backup");
    cluster.stint_ok(&["backup", path(&backup)]);
    let options = Options { worker: WORKER, backup: Some(backup), ..Options::one_replica() };
    let restored = Cluster::start(&options);
    restored.stint_ok(&["queue", "resume", "old"]);
    restored.stint_ok(&["maintenance", "end", "restore"]);
    assert_eq!(peak_concurrency(&cluster, 6), 1);

    let [new, old] = differences.as_slice() else { panic!("{differences:?}") };
    assert_eq!((&new["unfinishedJobs"], &old["unfinishedJobs"]), (&json!(0), &json!(6)));
    assert!(
        text(&old["text"]).contains("! 6 unfinished jobs will still run, with the same limits")
    );
    assert!(!cluster.stint_ok(&["export"]).out.contains("actions.old"));
}

#[test]
fn a_renamed_action_still_counts_for_a_shared_limit() {
    let mut cluster = cluster(&[WORKER]);
    let file =
        format!("limits.db.max_running = 4\n[actions.old]\nuses = 'db'\n{}", script(&cluster));
    apply(&cluster, &file);
    submit_paused(&cluster, "old", 20);
    prune_and_restart(&mut cluster, &file.replace("actions.old", "actions.new"));
    submit_paused(&cluster, "new", 4);
    for action in ["old", "new"] {
        cluster.stint_ok(&["queue", "resume", action]);
    }
    let peak = peak_concurrency(&cluster, 24);
    assert!(peak <= 4, "{peak} ran at once");
}

#[cfg(all_tests)]
#[test]
fn failures_of_a_pruned_set_are_reported() {
    let mut cluster = cluster(&[WORKER]);
    let receiver = Receiver::start(1);
    write_secret(&cluster, "url", &receiver.url);
    let file = "set = 'shop'\ndefaults.notify.failure = 'ops'\n\
                [notifiers.ops]\nwebhook.url = '{secret:url}'\nbackoff = '10ms'\n\
                [actions.sync]\nshell = 'exit 3'\nretries = 1\nbackoff = '10ms'\nmax_running = 1";
    apply(&cluster, file);
    submit_paused(&cluster, "sync", 6);
    prune_and_restart(&mut cluster, "set = 'shop'");
    cluster.stint_ok(&["queue", "resume", "sync"]);

    // The receiver refuses the first request, so the removed notifier has to retry it.
    let requests = receiver.requests(7);
    let keys = requests.iter().map(|request| &request.headers["idempotency-key"]);
    assert_eq!(keys.collect::<std::collections::BTreeSet<_>>().len(), 6);
    assert!(requests.iter().all(|request| request.body["event"] == "failure"), "{requests:?}");
    assert_eq!(cluster.stint_ok(&["export"]).out, "set = \"default\"\n");
}
