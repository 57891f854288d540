//! Host names for workers, and short ids for jobs.

#![cfg(all_tests)]

use serde_json::{Value, json};

use super::{small_cluster, submit_and_wait};
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, text, wait_for};

fn on_host(cluster: &Cluster, host: &str) -> RemoteWorker {
    let invitation = cluster.invite_workers(&["--labels", &format!("host={host}")]);
    RemoteWorker::with_args(&invitation).start(cluster)
}

fn jobs(cluster: &Cluster, query: &str) -> Vec<Value> {
    let page = cluster.get_json(0, &format!("/api/v0/jobs?{query}"));
    page["jobs"].as_array().expect("no jobs").clone()
}

#[test]
fn a_worker_is_known_by_its_host_name() {
    let cluster = small_cluster();
    let web = on_host(&cluster, "Web1");
    let job = submit_and_wait(&cluster, "done", &json!({"action": "noop"}));
    assert_eq!([&job["workerHost"], &job["attempts"][0]["workerHost"]], ["Web1", "Web1"]);
    let (id, name) = (text(&job["id"]), format!("Web1 ({})", web.id()));
    assert!(cluster.stint_ok(&["job", "get", id]).out.contains(&name));
    assert!(cluster.stint_ok(&["job", "list", "--worker", "web1"]).out.contains(id));
    assert!(jobs(&cluster, "worker=web2").is_empty());

    cluster.stint_ok(&["worker", "drain", "web1"]);
    let status = cluster.stint(&["status"]);
    assert!(status.out.contains(&format!("{name} is draining")), "{status:?}");
    cluster.stint(&["worker", "drain", "web2"]).assert_code(7);
}

#[test]
fn a_job_keeps_the_host_of_a_forgotten_worker() {
    let cluster = small_cluster();
    let web = on_host(&cluster, "web1");
    let (id, worker) =
        (submit_and_wait(&cluster, "done", &json!({"action": "noop"}))["id"].take(), web.id());
    cluster.stint_ok(&["worker", "revoke", "web1"]);
    wait_for("the worker to be forgotten", || {
        let workers = cluster.get(0, "/api/v0/workers")?.body;
        if workers.contains(&worker) { Err(workers) } else { Ok(()) }
    });
    let (job, timeline) = (cluster.job(0, text(&id)), cluster.get_json(0, "/api/v0/timeline"));
    for named in [&job, &job["attempts"][0], &timeline["attempts"][0]] {
        assert_eq!(named["workerHost"], "web1", "{named}");
    }
}

#[test]
fn a_suggested_command_names_the_host() {
    let cluster = small_cluster();
    let web = on_host(&cluster, "web1");
    cluster.stint_ok(&["worker", "drain", "web1"]);
    let name = format!("web1/{}", &web.id()[8..]);
    let status = cluster.status(0).to_string();
    assert!(status.contains(&format!("`stint worker resume {name}`")), "{status}");
    cluster.stint_ok(&["worker", "resume", &name]);
    web.wait_for(&cluster, "the end of the drain", |worker| worker["draining"] == false);
}

#[test]
fn a_refusal_names_the_host() {
    let cluster = small_cluster();
    let web = on_host(&cluster, "web1");
    let refused = cluster.stint(&["worker", "confirm-off", "web1"]);
    let expected = format!("worker web1 ({}) still has its lease", web.id());
    assert!(refused.err.contains(&expected), "{refused:?}");
}

#[test]
fn a_pinned_job_names_its_host_before_it_runs() {
    let cluster = small_cluster();
    let web = on_host(&cluster, "web1");
    cluster.stint_ok(&["queue", "pause", "noop"]);
    cluster.stint_ok(&["cron", "put", "noop", "* * * * * *", "--everywhere"]);
    let job = wait_for("a tick", || jobs(&cluster, "action=noop").pop().ok_or("no job"));
    assert_eq!([&job["status"], &job["pinnedWorkerHost"]], ["waiting", "web1"]);
    let shown = cluster.stint_ok(&["job", "get", text(&job["id"])]).out;
    assert!(shown.contains(&format!("web1 ({})", web.id())), "{shown}");
}

#[test]
fn a_host_name_may_look_like_an_id() {
    let cluster = small_cluster();
    let container = on_host(&cluster, "3f2a9c1b7d4e");
    cluster.stint_ok(&["worker", "drain", "3f2a9c1b7d4e"]);
    container.wait_for(&cluster, "the drain", |worker| worker["draining"] == true);

    // An id takes precedence, so that no worker can stand in for another one.
    let namesake = on_host(&cluster, &container.id());
    cluster.stint_ok(&["worker", "drain", &namesake.id()]);
    cluster.stint_ok(&["worker", "resume", &container.id()]);
    container.wait_for(&cluster, "the end of the drain", |worker| worker["draining"] == false);
    namesake.wait_for(&cluster, "the drain", |worker| worker["draining"] == true);
}

#[test]
fn a_host_with_two_workers_is_ambiguous() {
    let cluster = small_cluster();
    let (one, two) = (on_host(&cluster, "db"), on_host(&cluster, "db"));
    let refused = cluster.stint(&["worker", "revoke", "db"]).assert_code(2);
    assert!(refused.err.contains(&one.id()) && refused.err.contains(&two.id()), "{refused:?}");
    assert_eq!(cluster.get(0, "/api/v0/jobs?worker=db").unwrap().status, 400);

    cluster.stint_ok(&["worker", "drain", &format!("db/{}", &two.id()[6..])]);
    two.wait_for(&cluster, "the drain", |worker| worker["draining"] == true);
    one.wait_for(&cluster, "no drain", |worker| worker["draining"] == false);
}

#[test]
fn a_short_id_is_unique_among_unlisted_jobs_too() {
    let cluster = small_cluster();
    let _worker = on_host(&cluster, "web1");
    // The jobs of a batch are created within a few milliseconds. Half of them stay in memory.
    let (due, later) = (
        json!({"action": "noop"}),
        json!({"action": "noop", "scheduledAt": "2099-01-01T00:00:00Z"}),
    );
    let batch = json!({"jobs": ([&due, &later].repeat(20))});
    let created = cluster.assert_post(0, "/api/v0/jobs/batch", &batch.to_string(), 202).json();
    cluster.wait_for_status(0, text(&created["jobs"][0]["id"]), "done");
    for status in ["waiting", "done"] {
        let listed = jobs(&cluster, &format!("status={status}&limit=1&shortIDs=true"));
        let short_id = text(&listed[0]["shortID"]);
        assert!(short_id.len() < 36, "{short_id}");
        let alone = cluster.get_json(0, &format!("/api/v0/jobs/{short_id}?shortIDs=true"));
        assert_eq!(alone["shortID"], short_id);
        assert_eq!(cluster.stint_json(&["job", "get", short_id])["id"], listed[0]["id"]);
    }
    assert!(jobs(&cluster, "limit=1")[0]["shortID"].is_null());
}
