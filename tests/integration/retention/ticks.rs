//! The compaction cron fires without manual action.

use crate::support::{Cluster, Options, wait_for};

use super::settings;

#[test]
fn built_in_cron_compacts_history() {
    let mut cluster = Cluster::start(&Options::default());
    let ids: Vec<_> = (0..30).map(|i| cluster.submit(i % 3, r#"{"action":"noop"}"#)).collect();
    for id in &ids {
        cluster.wait_for_status(0, id, "done");
    }
    settings(&cluster, r#"{"jobHistoryCompactionEnabled":true,"jobHistoryToKeep":5}"#);
    let cron = || cluster.get_json(1, "/api/v0/crons/onlinegc_joblogs");
    assert_eq!(cron()["schedule"], "0 30 3 * * *");
    // Move the nightly schedule to every two seconds.
    let soon = r#"{"action":"onlinegc_joblogs","schedule":"*/2 * * * * *","overlap":"skip"}"#;
    cluster.assert_post(2, "/api/v0/crons", soon, 202);
    wait_for_compaction(&cluster, &ids);
    // It keeps firing after a leader change.
    let later_ids: Vec<_> =
        (0..30).map(|i| cluster.submit(i % 3, r#"{"action":"noop"}"#)).collect();
    let leader = cluster.leader();
    cluster.kill(leader);
    cluster.spawn(leader);
    cluster.wait_until_healthy();
    for id in &later_ids {
        wait_for("the job to finish or be removed", || {
            let response = cluster.get(0, &format!("/api/v0/jobs/{id}"))?;
            let is_finished = response.status == 404
                || response.status == 200 && response.json()["status"] == "done";
            if is_finished { Ok(()) } else { Err(format!("{response:?}")) }
        });
    }
    wait_for_compaction(&cluster, &later_ids);
}

/// Waits until each replica keeps at most the configured number of these jobs, and a cron tick has run a
/// compaction.
fn wait_for_compaction(cluster: &Cluster, ids: &[String]) {
    for i in 0..3 {
        wait_for(&format!("the history of replica {i} to be compacted"), || {
            let list = cluster.get(i, "/api/v0/jobs?action=noop&limit=0")?.json();
            let jobs = list["jobs"].as_array().ok_or("no jobs")?;
            let remaining = jobs.iter().filter(|job| ids.iter().any(|id| job["id"] == id.as_str()));
            let remaining = remaining.count();
            if remaining <= 5 {
                Ok(())
            } else {
                Err(format!("{remaining} of {} are left", ids.len()))
            }
        });
        wait_for("a compaction started by the cron", || {
            let path = "/api/v0/jobs?action=onlinegc_joblogs&limit=0";
            let list = cluster.get(i, path)?.json();
            let jobs = list["jobs"].as_array().ok_or("no jobs")?;
            let is_cron_compaction =
                |job: &serde_json::Value| job["cronTick"].is_string() && job["status"] == "done";
            if jobs.iter().any(is_cron_compaction) { Ok(()) } else { Err(list.to_string()) }
        });
    }
}
