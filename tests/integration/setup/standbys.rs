//! There is only one cluster, also after a move to new hosts, a restore, or the loss of all voters.

use std::collections::BTreeSet;
use std::fs;

use serde_json::{Value, json};

use super::site::{Site, finish};
use crate::support::{text, wait_for};

const STANDBY: usize = 3;

#[cfg(all_tests)]
#[test]
#[ignore = "needs root and iproute2; run by .ci/run"]
fn a_standby_continues_after_the_loss_of_the_site() {
    let mut site = Site::in_namespaces();
    for host in 0..=STANDBY {
        site.prepare_peer(host, &[0, 1, 2]);
        site.edit_config(
            host,
            "secret_file",
            &format!("standbys = ['{}']\nsecret_file", site.ip(STANDBY)),
        );
        site.serve(host);
    }
    site.wait_for_peers(3);
    site.wait_for_status("standby");
    let ledger = site.path(STANDBY, "ledger");
    site.apply(&format!(
        "[actions.pay]\nshell = 'echo $STINT_JOB_ID $STINT_LEASE >> {ledger}; sleep 0.5'\nmax_running = 2\n"
    ));
    let submit =
        |site: &Site| site.admin(&["job", "submit", "pay"]).succeeds().out.trim().to_owned();
    let accepted: Vec<_> = (0..40).map(|_| submit(&site)).collect();
    site.wait_until_ready(STANDBY);
    let workers = site.admin_json(&["worker", "list"]).expect("no workers");
    assert_eq!(workers["workers"].as_array().map(Vec::len), Some(3), "{workers}");
    site.wait_for_voters(3);

    (0..=STANDBY).for_each(|host| site.kill(host));
    site.repair(STANDBY);
    site.serve(STANDBY);
    site.wait_for_status("stint maintenance end restore");
    let new = submit(&site);
    site.admin(&["job", "wait", &new]).succeeds();

    // A worker that loses its lease before the takeover repeats its jobs under new leases.
    let paid = site.read(STANDBY, "ledger");
    assert_eq!(paid.lines().count(), paid.lines().collect::<BTreeSet<_>>().len(), "{paid}");
    for (id, lease) in paid.lines().map(|line| line.split_once(' ').expect("no lease")) {
        let lease: u64 = lease.parse().expect("invalid lease");
        assert_eq!(lease > stint_core::limits::RESTORE_COUNTER_GAP, id == new, "{paid}");
    }
    for id in accepted.iter().filter(|id| !paid.contains(*id)) {
        let job = site.admin_json(&["job", "get", id]).expect("no job");
        let is_held = job["waitReason"].as_str().is_some_and(|it| it.contains("after a repair"));
        assert!(
            is_held || job["status"] == "worker_dead" || job["retriedByID"].is_string(),
            "{job}"
        );
    }
    site.admin(&["maintenance", "end", "restore"]).succeeds();
    site.admin(&["job", "wait", accepted.last().expect("no job")]).succeeds();
    for host in 0..2 {
        site.serve(host);
        site.wait_for_exit(host);
        site.wait_for_log(host, "has taken over");
    }
}

#[test]
fn a_standby_that_has_just_joined_keeps_the_secrets() {
    let mut site = Site::on_loopback();
    let listed = format!("standbys = ['{}']\nsecret_file", site.ip(STANDBY));
    site.prepare_peer(0, &[0]);
    site.serve(0);
    site.wait_for_peers(1);
    site.prepare_peer(STANDBY, &[0]);
    for host in [0, STANDBY] {
        site.edit_config(host, "secret_file", &listed);
    }
    site.write(0, "value", "made-up");
    site.admin(&["secret", "set", "db", "--file", &site.path(0, "value")]).succeeds();
    site.apply("[actions.use]\nshell = 'test $DB = made-up'\nenvironment.DB = '{secret:db}'\n");

    site.serve(STANDBY);
    site.wait_until_ready(STANDBY);
    site.kill(0);
    site.kill(STANDBY);
    site.repair(STANDBY);
    site.serve(STANDBY);

    site.wait_until_ready(STANDBY);
    site.admin(&["job", "submit", "use", "--wait"]).succeeds();
}

#[cfg(all_tests)]
#[test]
fn new_hosts_join_instead_of_restoring_the_backup() {
    let mut site = Site::on_loopback();
    site.prepare_peer(0, &[0]);
    site.serve(0);
    site.wait_for_peers(1);
    site.prepare_peer(1, &[1]);
    site.admin(&["backup", &site.path(1, "backups/nightly.backup")]).succeeds();
    let job = site.run_job();

    site.serve(1);
    site.wait_for_log(1, "cannot admit this replica");
    site.list_peers(0, &[1]);

    site.wait_for_exit(0);
    site.admin(&["job", "get", &job]).succeeds();
}

#[cfg(all_tests)]
#[test]
fn a_replica_leaves_after_its_successor_has_the_output() {
    let mut site = Site::on_loopback();
    site.prepare_peer(0, &[0]);
    site.serve(0);
    site.wait_for_peers(1);
    site.print_in_many_jobs();
    // A restored cluster has no log to replay, so a new replica gets a snapshot, which has no output.
    let backup = site.path(0, "backups/nightly.backup");
    site.admin(&["backup", &backup]).succeeds();
    site.wipe(0);
    site.serve(0);
    site.wait_for_peers(1);

    site.prepare_peer(1, &[1]);
    site.list_peers(0, &[1]);
    site.serve(1);
    site.wait_for_exit(0);

    let summary = site.admin_json(&["backup", &site.path(1, "after.backup")]).expect("no backup");
    assert_eq!(summary["linesMissing"], 0, "{summary}");
}

#[cfg(all_tests)]
#[test]
fn the_hold_of_a_restore_is_listed_as_maintenance() {
    let mut site = Site::on_loopback();
    site.prepare_peer(0, &[0]);
    site.serve(0);
    site.wait_for_peers(1);
    site.admin(&["job", "submit", "noop", "--capacity=none=1"]).succeeds();
    site.admin(&["backup", &site.path(0, "backups/nightly.backup")]).succeeds();
    site.wipe(0);
    site.serve(0);
    site.wait_for_peers(1);
    site.admin(&["maintenance", "start", "--all", "--for=1h"]).succeeds();

    let table = site.admin(&["maintenance", "list"]).succeeds().out;
    let row: Vec<_> = table.lines().nth(1).unwrap_or_default().split_whitespace().collect();
    assert_eq!(row, ["restore", "-", "-", "1", "0", "-", "restore"], "{table}");

    let list = || site.admin_json(&["maintenance", "list"]).expect("no list")["maintenance"].take();
    let before = list();
    assert_eq!(before[0]["mayEnd"], true, "{before}");
    let token = site.admin(&["token", "create", "--user=ann", "--role=operator"]).succeeds().out;
    site.write(0, "ann.token", &token);
    let mut as_operator = site.command(0);
    as_operator.args(["--address", &format!("{}:7400", site.ip(0))]);
    as_operator.args(["--ca", &site.path(0, "first-ca.pem")]);
    as_operator.args(["--token-file", &site.path(0, "ann.token")]);
    as_operator.args(["maintenance", "list", "--output=json"]);
    let seen: Value = serde_json::from_str(&finish(as_operator).succeeds().out).expect("not JSON");
    assert_eq!(seen["maintenance"][0]["mayEnd"], false, "{seen}");

    site.admin(&["maintenance", "end", text(&before[0]["id"])]).succeeds();
    let mut planned = before[1].clone();
    planned["held"] = json!(1);
    assert_eq!(list(), json!([planned]), "the released job waits for the other maintenance");
}

#[cfg(all_tests)]
#[test]
fn an_automatic_restore_holds_the_old_jobs_until_they_are_dismissed() {
    let mut site = Site::on_loopback();
    site.prepare_peer(0, &[0]);
    site.serve(0);
    site.wait_for_peers(1);
    let ledger = site.path(0, "ledger");
    site.apply(&format!("[actions.pay]\nshell = 'echo paid >> {ledger}'\n"));
    site.admin(&["queue", "pause", "pay"]).succeeds();
    let old = site.admin_json(&["job", "submit", "pay"]).expect("no job");
    site.admin(&["backup", &site.path(0, "backups/nightly.backup")]).succeeds();

    site.wipe(0);
    site.serve(0);
    site.wait_for_peers(1);
    site.admin(&["queue", "resume", "pay"]).succeeds();
    site.admin(&["job", "submit", "pay", "--wait"]).succeeds();
    let status = site.admin(&["status"]).assert_code(1);
    assert!(
        status.out.contains("a restore has lost") && status.out.contains("holds 1 job"),
        "{status:?}"
    );

    site.admin(&["maintenance", "end", "restore", "--dismiss"]).succeeds();
    let job = site.admin_json(&["job", "get", text(&old["id"])]).expect("no job");
    assert_eq!(
        (text(&job["status"]), fs::read_to_string(ledger).expect("no ledger").as_str()),
        ("cancel", "paid\n")
    );
    wait_for("the status to recover", || {
        let status = site.admin(&["status"]);
        if status.out.contains("restore") { Err(status) } else { Ok(()) }
    });
}
