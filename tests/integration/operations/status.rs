//! `stint cluster status` shows each replica's own report.

use serde_json::Value;

use crate::support::program::stint;
use crate::support::{Cluster, Options, wait_for};

#[test]
fn status_shows_each_replica_and_its_problems() {
    let mut cluster = Cluster::start(&Options::default());
    let addresses = cluster.addresses();
    let ids: Vec<_> = cluster.replicas.iter().map(|replica| replica.id.clone()).collect();
    let show_status = |args: &[&str]| {
        let run = stint(&[&["cluster", "status", "--address", &addresses], args].concat());
        if run.code == Some(0) { Ok(run.out) } else { Err(run) }
    };
    let is_healthy =
        |row: &str| row.contains(" OK ") && row.contains("GiB (") && row.contains("running");
    let row = |printed: &str, id: &str| {
        printed.lines().find(|line| line.starts_with(id)).unwrap_or_default().to_owned()
    };
    wait_for("all replicas to be healthy", || {
        let printed = show_status(&[]).map_err(|run| format!("{run:?}"))?;
        if ids.iter().all(|id| is_healthy(&row(&printed, id))) { Ok(()) } else { Err(printed) }
    });
    let json: Value =
        serde_json::from_str(&show_status(&["--output", "json"]).expect("invalid JSON"))
            .expect("invalid JSON");
    assert!(json["disk"]["freeBytes"].as_u64().is_some_and(|free| free > 0), "{json}");
    assert_eq!(json["warnings"], serde_json::json!([]), "{json}");

    let dead = cluster.leader();
    cluster.kill(dead);
    wait_for("the dead replica to be reported", || {
        let printed = show_status(&[]).map_err(|run| format!("{run:?}"))?;
        let not_responding = format!("\n{}: not responding", ids[dead]);
        // The new leader may have had contact with it before, so the rest of the line varies.
        let since = format!("\nreplica {} has been unreachable ", ids[dead]);
        let margin =
            "only 2 of 3 voters are reachable and 2 are needed: one more loss stops all writes";
        let others = ids.iter().enumerate().filter(|(i, _)| *i != dead);
        let is_warned = printed.contains(&since) && printed.contains(margin);
        let is_reported = is_warned
            && printed.contains(&not_responding)
            && row(&printed, &ids[dead]).contains("see below");
        let others_healthy = others.map(|(_, id)| row(&printed, id)).all(|row| is_healthy(&row));
        if is_reported && others_healthy { Ok(()) } else { Err(printed) }
    });
}

#[cfg(all_tests)]
#[test]
fn blocked_work_causes_warnings_on_both_protocols() {
    let options = Options {
        capacity: "{ scan = 1 }",
        actions: "[actions.say]\ncommand = [\"true\"]\n[actions.hush]\ncommand = [\"true\"]\n",
        ..Options::one_replica()
    };
    let cluster = Cluster::start(&options);
    let warnings = || {
        let status = cluster.status(0);
        let all = status["clusterWarnings"].as_array().expect("warnings").clone();
        all.iter()
            .map(|warning| warning.as_str().expect("not a string").to_owned())
            .collect::<Vec<_>>()
    };
    let single_voter = "the cluster has only one voter, so it tolerates no failure";
    assert!(
        matches!(&*warnings(), [warning] if warning.starts_with(single_voter)),
        "{:?}",
        warnings()
    );

    cluster.submit(0, r#"{"action":"say","capacityMap":{"gpu":1}}"#);
    let pause = r#"{"reason":"the disk is full"}"#;
    cluster.assert_post(0, "/api/v0/queues/hush/pause", pause, 200);
    let worker = &cluster.replicas[0].id;
    let drain = format!("/api/v0/workers/{worker}/drain");
    cluster.assert_post(0, &drain, "", 202);
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").expect("no host name");
    let expected_text = [
        single_voter,
        &format!("worker {} ({worker}) is draining and takes no jobs", host.trim()),
        "the queue of the action \"hush\" is paused (the disk is full): no new jobs start",
        "1 job of the action \"say\" cannot run on any worker: no live worker has the capacity",
    ];
    let all = warnings();
    assert_eq!(all.len(), expected_text.len(), "{all:?}");
    for (warning_text, expected_text) in all.iter().zip(expected_text) {
        assert!(warning_text.starts_with(expected_text), "{warning_text}");
    }
    let run = cluster.stint(&["cluster", "status"]);
    for expected_text in expected_text {
        assert!(run.out.contains(&format!("\n{expected_text}")), "{expected_text}: {run:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn cron_without_a_worker_for_its_action_causes_a_warning() {
    let action = "[actions.report]\ncommand = [\"true\"]\n";
    let cluster = Cluster::start(&Options { actions: action, ..Options::one_replica() });
    let cron = r#"{"action":"report","schedule":"@yearly"}"#;
    cluster.assert_post(0, "/api/v0/crons", cron, 202);
    let is_warned = || {
        let status = cluster.get(0, "/api/v0/meta/cluster_status")?.json();
        let expected_text =
            "no live worker offers the action \\\"report\\\", so the jobs of its schedule";
        let all = status["clusterWarnings"].to_string();
        Ok::<_, String>((all.contains(expected_text), all))
    };
    assert!(!is_warned().expect("request failed").0);
    cluster.edit_config(0, "[actions.report]", "[actions.other]");
    cluster.send_sighup(0);
    wait_for("a warning", || match is_warned()? {
        (true, _) => Ok(()),
        (false, all) => Err(all),
    });
}
