//! Accepted input whose records are larger than usual stops no replica, and survives a backup.

#![cfg(all_tests)]

use std::fs;

use serde_json::json;

use super::back_up;
use crate::support::cluster::path;
use crate::support::program::stint;
use crate::support::{Cluster, Options};

#[test]
fn a_typo_among_many_values_gets_a_short_refusal() {
    let cluster = Cluster::start(&Options::default());
    let hosts: Vec<_> = (0..2_000).map(|number| format!("web-{number}.example.org")).collect();
    cluster.apply(&format!("[actions.deploy]\nshell = 'true'\nparameters.host.values = {hosts:?}"));
    let job = |host: &str| json!({"action": "deploy", "parameters": {"host": host}});
    let mut jobs = vec![job(&hosts[0]); 300];
    jobs.push(job("typo"));
    let is_short = |text: &str| {
        text.contains("2000 values that its action declares: web-0.") && !text.contains("web-100.")
    };
    for i in 0..3 {
        for (route, body) in [("jobs", job("typo")), ("jobs/batch", json!({"jobs": jobs}))] {
            let response =
                cluster.post_until(i, &format!("/api/v0/{route}"), &body.to_string(), 400);
            assert!(is_short(&response.json().to_string()), "{response:?}");
        }
    }
    let run = cluster.stint(&["job", "submit", "deploy", "-p", "host=typo"]);
    assert!(is_short(&run.err), "{run:?}");
    // A backup first writes the buffered audit records. Its own record is the newest.
    back_up(&cluster, &cluster.dir().join("backup"));
    let audit = cluster.get_with_retry(0, "/api/v0/audit?limit=2");
    assert_eq!(audit["records"][1]["result"], "INVALID_PARAMETERS", "{audit}");
}

#[test]
fn large_offers_are_checkpointed_and_restored() {
    let values: Vec<_> = (0..60_000).map(|number| format!("{number:04x}")).collect();
    let actions =
        format!("[actions.pick]\ncommand = ['true']\nparameters.code.values = {values:?}\n");
    let mut cluster = Cluster::start(&Options { actions: actions.leak(), ..Options::default() });
    let done = cluster.run_job(0, r#"{"action":"pick","parameters":{"code":"00ff"}}"#);
    let file = cluster.dir().join("backup");
    back_up(&cluster, &file);
    let restored = Cluster::start(&Options { backup: Some(file), ..Options::one_replica() });
    assert_eq!(restored.job(0, &done)["status"], "done");

    // A replica that is asked for its state writes a checkpoint.
    cluster.kill(2);
    fs::remove_file(cluster.replicas[2].data_dir.join("state.redb")).expect("I/O error");
    stint(&["repair", "--from-peers", "--config", path(&cluster.replicas[2].config)])
        .assert_code(0);
    cluster.kill(0);
    cluster.kill(1);
    cluster.spawn_all();
    assert_eq!(cluster.job(2, &done)["status"], "done");
}
