//! Schedules that do not run are reported without any alarm key.

#![cfg(all_tests)]

use std::fs;

use super::{declare, run, run_ok};
use crate::support::cluster::path;
use crate::support::{Cluster, Options, wait_for};

const ALERTS: &str = "[cluster]\nnotify = 'pager'\ngrace = '1s'\n";

fn wait_for_alert(cluster: &Cluster, event: &str, condition: &str) {
    wait_for(condition, || {
        let jobs = cluster.list(0, "action=noop")?;
        let mut sent = jobs.iter().map(|job| &job["parameters"]);
        let is_sent = sent.any(|it| it["event"] == event && it["condition"] == condition);
        if is_sent { Ok(()) } else { Err(format!("{jobs:?}")) }
    });
}

#[test]
fn a_schedule_without_a_worker_is_a_cluster_alert() {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    let jobs = "[actions]
        dump = { shell = 'true', where = 'db', schedules = [{ schedule = '0 0 29 2 *' }] }
        etl = { steps.load = { shell = 'true', capacity.gpu = 1 }, schedules = [{ schedule = '0 0 29 2 *' }] }";
    declare(&cluster, &format!("{ALERTS}{jobs}"));
    run_ok(&cluster, "cron run etl");
    wait_for_alert(&cluster, "failure", "scheduled action dump cannot run");
    wait_for_alert(&cluster, "failure", "scheduled action etl.load cannot run");
    declare(&cluster, &format!("{ALERTS}{}", jobs.replace("where = 'db',", "")));
    wait_for_alert(&cluster, "recovery", "scheduled action dump cannot run");
}

#[test]
fn a_hung_job_that_blocks_its_schedule_is_reported() {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    let jobs = "[actions.fetch]
        shell = '[ ! -e DIR/hang ] || exec sleep 600'
        schedules = [{ schedule = '@every 1s', overlap = 'skip' }]";
    declare(&cluster, &format!("{ALERTS}{}", jobs.replace("DIR", path(cluster.dir()))));
    wait_for("a success", || {
        cluster.list(0, "action=fetch&status=done")?.pop().ok_or_else(String::new)
    });
    fs::write(cluster.dir().join("hang"), "").expect("I/O error");
    let is_listed = || run(&cluster, &["status"]).out.contains("\"fetch\" is blocked by a job");
    wait_for_alert(&cluster, "failure", "scheduled action fetch blocks its schedule");
    assert!(is_listed());
    run_ok(&cluster, "maintenance start --action fetch --for 1h");
    assert!(!is_listed());
}
