//! Jobs that wait for other jobs through their run tokens.

use serde_json::json;

use super::output;
use crate::support::program::STINT;
#[cfg(all_tests)]
use crate::support::wait_for;
use crate::support::{Cluster, Options};

const JOBS: &str = "
[limits.one]
max_running = 1
[actions.shared]
command = ['sh', '-ec', '{param:script}']
submits = ['shared']
uses = ['one']
[actions.parent]
command = ['sh', '-ec', '{param:script}']
children = true
uses = ['one']
[actions.free]
command = ['sh', '-ec', '{param:script}']
submits = ['free']
";

fn start(options: &Options) -> Cluster {
    let cluster = Cluster::start(options);
    cluster.wait_for_newest_level();
    cluster.apply(JOBS);
    cluster
}

fn submit(cluster: &Cluster, action: &str, script: &str) -> String {
    let script = script.replace("stint ", &format!("{STINT} "));
    cluster.submit(0, &json!({"action": action, "parameters": {"script": script}}).to_string())
}

fn assert_done(cluster: &Cluster, id: &str) {
    let job = cluster.wait_for_finish(0, id);
    assert_eq!(job["status"], "done", "{}", output(cluster, &job));
}

#[test]
fn every_way_to_wait_gives_way() {
    let worker = "declared_actions = true\nruns_max = 2";
    let cluster = start(&Options { worker, ..Options::one_replica() });
    let submits = "stint job submit shared -p script=true";
    let nested = |action: &str| {
        let inner = format!("stint job submit {action} -p script=true --wait");
        format!("stint job submit {action} -p 'script={inner}' --wait")
    };
    let scripts = [
        ("shared", format!("{submits} --wait")),
        ("shared", format!("{submits} --follow")),
        ("shared", format!("stint job wait $({submits})")),
        ("shared", format!("id=$({submits}); until stint job result $id; do sleep 0.1; done")),
        ("parent", format!("{submits}; stint job wait --children $STINT_JOB_ID")),
        ("shared", nested("shared")),
        ("free", nested("free")),
    ];
    for (action, script) in scripts {
        assert_done(&cluster, &submit(&cluster, action, &script));
    }
}

#[cfg(all_tests)]
#[test]
fn status_shows_the_room_that_a_reservation_keeps_idle() {
    let (worker, capacity) = ("declared_actions = true", "{ cpu = 4 }");
    let cluster = start(&Options { capacity, worker, ..Options::one_replica() });
    let needing = |action: &str, cpu: u32| {
        let parameters = json!({"script": "sleep 600"});
        let job = json!({"action": action, "parameters": parameters, "capacityMap": {"cpu": cpu}});
        cluster.submit(0, &job.to_string())
    };
    cluster.wait_for_status(0, &needing("free", 1), "running");
    let [large, small] = [needing("free", 4), needing("free", 1)];
    wait_for("the reservation", || {
        let detail = cluster.job(0, &small)["waitDetail"].clone();
        if detail["jobIDs"] == json!([large]) { Ok(()) } else { Err(detail.to_string()) }
    });
    let status = cluster.stint(&["status"]).assert_code(0);
    assert!(status.out.contains("keeps 3 cpu on worker"), "{}", status.out);
}

#[cfg(all_tests)]
#[test]
fn a_wait_gives_way_after_a_change_of_leader() {
    let mut cluster = start(&Options { worker: "declared_actions = true", ..Options::default() });
    let leader = cluster.leader();
    let survivor = (leader + 1) % 3;
    cluster.stint(&["worker", "drain", &cluster.replicas[leader].id]).assert_code(0);
    cluster.stint(&["queue", "pause", "shared"]).assert_code(0);
    let parent = submit(&cluster, "parent", "stint job submit shared -p script=true --wait");
    wait_for("the child", || {
        let children = cluster.list(survivor, "action=shared")?;
        if children.is_empty() { Err("none".to_owned()) } else { Ok(()) }
    });
    cluster.kill(leader);
    cluster.stint(&["queue", "resume", "shared"]).assert_code(0);
    assert_eq!(cluster.wait_for_finish(survivor, &parent)["status"], "done");
}
