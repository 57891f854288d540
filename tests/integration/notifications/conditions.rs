//! `[cluster]`: alerts about replicas, workers, certificates and the quorum, and the heartbeat.

#![cfg(all_tests)]

use std::time::Duration;

use super::servers::Receiver;
use super::{apply, cluster};
use crate::support::certificates::peer_name;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options};

fn file(ops: &Receiver, extra: &str) -> String {
    format!(
        "notifiers.ops.webhook.url = '{}'\n[cluster]\nnotify = 'ops'\ngrace = '2s'\n{extra}",
        ops.url
    )
}

#[test]
fn a_lost_replica_and_a_lost_majority_are_reported() {
    let mut cluster = cluster(&["declared_actions = true"; 3]);
    let (ops, heartbeat) = (Receiver::start(0), Receiver::start(0));
    apply(
        &cluster,
        &file(&ops, &format!("heartbeat = '{}'\nheartbeat_every = '1s'", heartbeat.url)),
    );
    heartbeat.requests(1);

    let leader = cluster.leader();
    let [first, survivor] = [1, 2].map(|step| (leader + step) % 3);
    let down = format!("replica {} is unreachable", cluster.replicas[first].id);
    cluster.kill(first);
    assert_eq!(ops.wait_for_title(&["Cluster alert", &down])["event"], "failure");
    // Wait until the message is recorded as sent. Otherwise another worker would send it again.
    crate::support::wait_for("the message to be recorded", || {
        let done = cluster.list(survivor, "action=notify%20ops&status=done")?;
        if done.is_empty() { Err(String::new()) } else { Ok(()) }
    });

    cluster.kill(leader);
    ops.wait_for_title(&["Cluster alert", "no working majority"]);
    let beat_count = heartbeat.requests(0).len();
    // The survivor must still report the end of the outage after a restart.
    crate::support::wait_for("the alert to be remembered", || {
        std::fs::metadata(cluster.replicas[survivor].data_dir.join("outage-reported"))
    });
    cluster.kill(survivor);
    assert_eq!(heartbeat.requests(0).len(), beat_count, "a heartbeat without a majority");

    for i in [survivor, leader] {
        cluster.spawn(i);
    }
    ops.wait_for_title(&["Resolved", "no working majority"]);
    heartbeat.requests(beat_count + 1);
    cluster.spawn(first);
    assert_eq!(ops.wait_for_title(&["Resolved", &down])["failing"], false);
    let matching = ops.titles().into_iter().filter(|title| title.contains(&down));
    assert_eq!(matching.count(), 2, "{:?}", ops.titles());
}

#[test]
fn a_dead_worker_and_an_expiring_certificate_are_reported() {
    let worker = "declared_actions = true";
    let options = Options {
        tls: true,
        requires_token: true,
        lease_ttl: "3s",
        worker,
        ..Options::one_replica()
    };
    let cluster = Cluster::start(&options);
    cluster.wait_for_newest_level();
    let ops = Receiver::start(0);
    cluster.apply(&file(&ops, ""));
    let mut remote =
        RemoteWorker::new(&cluster, "[worker]\nlease_ttl = '3s'\nlabels = { host = 'web1' }\n")
            .start(&cluster);
    remote.kill();
    let dead = format!("worker web1 ({}) is dead", remote.id());
    ops.wait_for_title(&["Cluster alert", &dead]);
    cluster.stint_with_retry(&["worker", "revoke", &remote.id()]);
    ops.wait_for_title(&["Resolved", &dead]);

    let id = &cluster.replicas[0].id;
    for (days, start) in [(3, "Cluster alert"), (300, "Resolved")] {
        let authority = cluster.authority().expect("TLS is off");
        authority.sign_for(
            &peer_name(id),
            &cluster.dir().join("1-peer"),
            Duration::from_hours(24 * days),
        );
        cluster.send_sighup(0);
        ops.wait_for_title(&[start, id, "has an expiring certificate"]);
    }
}

#[test]
fn a_team_near_a_quota_is_reported() {
    let cluster = cluster(&["declared_actions = true"]);
    let ops = Receiver::start(0);
    let team = "[teams.data]\nworkers = 'pool == data'\nquotas = { memory_bytes = '1KiB' }";
    apply(&cluster, &file(&ops, team));
    apply(&cluster, "set = 'etl'\nteam = 'data'\nactions.load.shell = 'true'");
    cluster.assert_post(0, "/api/v0/jobs", r#"{"action":"load"}"#, 202);
    ops.wait_for_title(&["Cluster alert", "team data is near a quota"]);
}

#[test]
fn status_warns_if_no_replica_can_report_an_outage() {
    let cluster = cluster(&["declared_actions = true"]);
    apply(&cluster, "notifiers.ops.action = 'noop'\ncluster.notify = 'ops'");
    let status = cluster.stint(&["status"]);
    assert!(status.out.contains("no replica can report a lost majority"), "{status:?}");
    let exported = cluster.stint(&["export"]).out;
    assert!(exported.contains("[cluster]\nnotify = [\"ops\"]"), "{exported}");
}
