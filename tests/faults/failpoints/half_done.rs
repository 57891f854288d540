//! Makes each read of a write request fail in turn. A 503 without an unknown outcome promises that nothing has changed.

use super::driver::Driver;
use super::options;
use crate::support::{Cluster, text, wait_for};

/// The replica that gets the requests. Replica 0 is the leader.
const FOLLOWER: usize = 1;
/// More reads than any of these requests needs.
const READS_MAX: usize = 12;

/// A request, and the path of an object that it changes.
struct Write {
    path: String,
    body: String,
    object: String,
}

#[test]
#[ignore = "needs the program from tests/faults/failpoints/build"]
fn an_approval_is_not_reported_as_refused() {
    fail_each_read(approval);
}

#[test]
#[ignore = "needs the program from tests/faults/failpoints/build"]
fn a_half_done_bulk_cancel_is_not_reported_as_refused() {
    fail_each_read(bulk_cancel);
}

fn fail_each_read(prepare: fn(&Cluster) -> Write) {
    let mut driver = Driver::prepare(options());
    driver.cluster.append_config(FOLLOWER, "[raft]\nrequest_timeout = '2s'\n");
    driver.cluster.spawn_all();
    driver.cluster.wait_for_newest_level();
    driver.cluster.make_leader(0, 0);
    let succeeds = |reads| try_write(&driver, &prepare(&driver.cluster), reads);
    let needed = (0..READS_MAX).position(succeeds).expect("the request never succeeded");
    assert!(needed > 0, "the failpoint has no effect");
}

/// Sends the request while only so many reads succeed, and checks the response. Returns whether it did all its work.
fn try_write(driver: &Driver, write: &Write, reads: usize) -> bool {
    let cluster = &driver.cluster;
    let before = cluster.get_json(0, &write.object);
    fail_reads_after(driver, reads);

    let response = cluster.post(FOLLOWER, &write.path, &write.body).expect("no response");

    let after = cluster.get_json(0, &write.object);
    if response.status != 503 {
        assert_eq!(response.status, 200, "{response:?}");
        assert_ne!(before, after, "{response:?}");
    } else if !response.body.contains(r#""outcome":"unknown""#) {
        assert_eq!(before, after, "{} after {reads} reads: {response:?}", write.path);
    }
    response.status == 200 && response.json()["next"].as_str().is_none_or(str::is_empty)
}

fn fail_reads_after(driver: &Driver, reads: usize) {
    // The second failpoint shows that the replica has loaded the file.
    let loads =
        || driver.cluster.log(FOLLOWER).matches("failpoint gateway::frontend::request").count();
    let before = loads();
    let failpoints = format!(
        "consensus::read::ask={reads}*off->return(error)\ngateway::frontend::request=1*return(error)\n"
    );
    driver.set_failpoints(FOLLOWER, &failpoints);
    wait_for("the failpoints to be loaded", || {
        drop(driver.cluster.get(FOLLOWER, "/healthz"));
        (loads() > before).then_some(()).ok_or("no hit")
    });
}

fn approval(cluster: &Cluster) -> Write {
    cluster
        .apply("set = 'flows'\n[actions.gate.steps.review]\napproval = { message = 'ship it?' }\n");
    let run = cluster.submit(0, r#"{"action":"gate"}"#);
    let steps = cluster.list(0, &format!("parent={run}")).expect("no list");
    let step = format!("/api/v0/jobs/{}", text(&steps[0]["id"]));
    Write { path: format!("{step}/approve"), body: "{}".to_owned(), object: step }
}

/// Cancels more jobs than fit one page. The newest job is on the first page.
fn bulk_cancel(cluster: &Cluster) -> Write {
    let job = r#"{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z"}"#;
    let batch = format!(r#"{{"jobs":[{}]}}"#, [job; 300].join(","));
    cluster.assert_post(0, "/api/v0/jobs/batch", &batch, 202);
    let object = format!("/api/v0/jobs/{}", cluster.submit(0, job));
    let body = r#"{"operation":"cancel","filter":{"action":"noop","status":"waiting"}}"#;
    Write { path: "/api/v0/jobs/bulk".to_owned(), body: body.to_owned(), object }
}
