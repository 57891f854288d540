//! Planned operations repeat no job, and a broken cluster says so.

#![cfg(all_tests)]

use std::{fs, thread};

use serde_json::json;

use super::Shop;
use crate::integration::notifications::servers::Receiver;
use crate::support::cluster::path;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, text, wait_for};

#[test]
fn a_replica_finishes_its_jobs_before_it_is_removed() {
    let cluster = Cluster::start(&Options {
        worker: "declared_actions = true",
        lease_ttl: "1m",
        ..Options::default()
    });
    cluster.wait_for_newest_level();
    let end = cluster.dir().join("end");
    cluster
        .apply(&format!("actions.held.shell = 'until [ -e {} ]; do sleep 0.05; done'", path(&end)));
    let id = cluster.submit(0, r#"{"action":"held"}"#);
    let running = cluster.wait_for_status(0, &id, "running");
    let replica = text(&running["workerID"]);
    let other = cluster.replicas.iter().position(|it| it.id != replica).expect("one replica");

    let refused =
        cluster.delete(other, &format!("/api/v0/meta/members/{replica}")).expect("request failed");
    assert!(refused.status == 409 && refused.body.contains("still has some"), "{}", refused.body);
    thread::scope(|scope| {
        let removal = scope.spawn(|| cluster.stint(&["cluster", "remove", replica]));
        fs::write(&end, "").expect("I/O error");
        removal.join().expect("the command panicked").assert_code(0);
    });

    let job = cluster.job(other, &id);
    assert!(job["status"] == "done" && job["attempt"] == 1, "{job}");
}

#[test]
fn the_status_of_a_cluster_without_a_leader_fails() {
    let mut cluster = Cluster::start(&Options::default());
    cluster.stint(&["cluster", "status"]).assert_code(0);
    let leader = cluster.leader();
    let exits_with_one = |cluster: &Cluster, args: &[&str]| {
        wait_for("the status to fail", || {
            let run = cluster.stint(args);
            if run.code == Some(1) { Ok(()) } else { Err(format!("{run:?}")) }
        });
    };
    cluster.kill((leader + 1) % 3);
    exits_with_one(&cluster, &["cluster", "status", "--strict"]);
    cluster.kill(leader);
    exits_with_one(&cluster, &["cluster", "status"]);
}

#[test]
fn a_dead_host_is_reported_to_the_default_notifiers() {
    let (ours, theirs) = (Receiver::start(0), Receiver::start(0));
    let defaults = |name: &str, url: &str| {
        format!("defaults.notify.failure = '{name}'\nnotifiers.{name}.webhook.url = '{url}'\n")
    };
    let shop = Shop::open(&format!(
        "set = 'shop'\n{}teams.data = {{}}\ncluster.grace = '1s'",
        defaults("ops", &ours.url)
    ));
    shop.apply(&format!("set = 'etl'\nteam = 'data'\n{}", defaults("data", &theirs.url)), &[])
        .assert_code(0);
    let remote = RemoteWorker::new(&shop.0, "[worker]\nlease_ttl = '2s'").start(&shop.0);

    remote.signal(rustix::process::Signal::KILL);

    wait_for("the alert", || {
        let titles = ours.titles();
        if titles.iter().any(|title| title.contains("is dead")) {
            Ok(())
        } else {
            Err(format!("{titles:?}"))
        }
    });
    let jobs = shop.0.list(0, "limit=0").expect("request failed");
    assert!(
        !json!(jobs).to_string().contains("notify.data") && theirs.titles().is_empty(),
        "{jobs:?}"
    );
}

#[test]
fn a_backup_that_cannot_restore_its_secrets_fails() {
    let shop = Shop::open("set = 'shop'");
    shop.0.assert_post(0, "/api/v0/secrets", r#"{"name":"db","value":"correct-horse"}"#, 200);
    let backup = |name: &str| shop.run(&format!("backup {}", path(&shop.0.dir().join(name))));
    let failed = backup("first").assert_code(1);
    assert!(
        failed.err.contains("no recovery key") && shop.0.dir().join("first").exists(),
        "{failed:?}"
    );
    assert_eq!(["status", "status --strict"].map(|line| shop.run(line).code), [Some(0), Some(1)]);

    let directory = shop.0.dir().join("backups");
    let table =
        format!("[cluster.backup]\nschedule = '@yearly'\ndirectory = '{}'", path(&directory));
    shop.apply(&format!("set = 'shop'\n{table}"), &[]).assert_code(0);
    let is_alert = || shop.run("status").out.contains("backups have no recovery key");
    assert!(is_alert());

    shop.run("secret rotate-key").assert_code(0);

    backup("second").assert_code(0);
    assert!(!is_alert());
}
