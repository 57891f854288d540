//! `where`, `prefer` and `everywhere` with real remote workers.

use std::collections::BTreeSet;

use serde_json::json;

use super::{small_cluster, submit_and_wait, wait_until_offered};
use crate::support::records::unix_ms;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, text, wait_for};

fn labeled(cluster: &Cluster, labels: &str) -> RemoteWorker {
    RemoteWorker::with_args(&cluster.invite_workers(&["--labels", labels])).start(cluster)
}

#[cfg(all_tests)]
#[test]
fn job_runs_only_where_both_selectors_match() {
    let cluster = small_cluster();
    cluster.apply("[actions.train]\ncommand = ['true']\nwhere = 'gpu'\n");
    let _plain = labeled(&cluster, "zone=eu");
    let id = cluster.submit(0, r#"{"action":"train","where":"zone != us"}"#);
    wait_for("the missing label to be named", || {
        let job = cluster.job(0, &id).to_string();
        if job.contains(r#""label":"gpu""#) { Ok(()) } else { Err(job) }
    });
    let us_worker = labeled(&cluster, "gpu=a100,zone=us");
    assert_eq!(
        submit_and_wait(&cluster, "done", &json!({"action": "train"}))["workerID"],
        us_worker.id()
    );
    assert_eq!(cluster.job(0, &id)["status"], "waiting");
    let eu_worker = labeled(&cluster, "gpu=h100,zone=eu");
    assert_eq!(cluster.wait_for_status(0, &id, "done")["workerID"], eu_worker.id());
    let listed = cluster.stint_with_retry(&["worker", "list", "--where", "zone == us"]);
    assert!(listed.contains(&us_worker.id()) && !listed.contains(&eu_worker.id()), "{listed}");
}

#[cfg(all_tests)]
#[test]
fn prefer_spreads_packs_or_reuses_workers() {
    let cluster = small_cluster();
    let _remotes = ["a=1", "b=1", "c=1"].map(|labels| labeled(&cluster, labels));
    for (prefer, expected) in [("spread", 3), ("pack", 1), ("same", 1)] {
        let job = json!({"action": "sleep", "parameters": {"seconds": "600"}, "prefer": prefer});
        let jobs = [(); 3].map(|()| submit_and_wait(&cluster, "running", &job));
        let workers: BTreeSet<_> = jobs.iter().map(|job| text(&job["workerID"])).collect();
        // A preference applies for only two seconds, and a busy machine may stall for that long.
        let is_late = jobs.iter().any(|job| {
            unix_ms(text(&job["attempts"][0]["startedAt"]))
                >= unix_ms(text(&job["scheduledAt"])) + 2_000
        });
        assert!(workers.len() == expected || is_late, "{prefer}: {workers:?}");
    }
}

#[test]
fn everywhere_gives_each_worker_a_job_or_a_skip_reason() {
    let cluster = small_cluster();
    let action = "[actions.rotate]\ncommand = ['true']\nwhere = 'role == web'\n";
    cluster.apply(action);
    let mut web = [(); 4].map(|()| labeled(&cluster, "role=web"));
    let _other = labeled(&cluster, "role=db");
    wait_until_offered(&cluster, "rotate", web.len());
    cluster.stint_with_retry(&["worker", "drain", &web[2].id()]);
    web[3].stop();
    let schedule = "[[actions.rotate.schedules]]\nschedule = '*/2 * * * * *'\neverywhere = true\n";
    cluster.apply(&format!("{action}{schedule}"));

    let mut records = wait_for("a tick", || {
        let history = cluster.get(0, "/api/v0/crons/rotate/history")?.json();
        history["history"]
            .as_array()
            .filter(|all| !all.is_empty())
            .cloned()
            .ok_or(history.to_string())
    });
    let tick = records[records.len() - 1]["first"].clone();
    records.retain(|record| record["first"] == tick);
    assert_eq!(records.len(), web.len(), "{records:?}");
    for (remote, reason) in web.iter().zip(["", "", "worker_draining", "worker_gone"]) {
        let record = records.iter().find(|record| record["workerID"] == remote.id()).unwrap();
        assert_eq!(record["skipReason"].as_str().unwrap_or_default(), reason, "{record}");
        if reason.is_empty() {
            let job = cluster.wait_for_status(0, text(&record["jobID"]), "done");
            assert_eq!(job["workerID"], remote.id());
        }
    }
}
