//! Jobs that submit child jobs, as `scan_check` does for each layer of an image.

use serde_json::Value;

use super::{attempt_outcomes, output_lines, worker};
use crate::support::program::STINT;
use crate::support::records::unix_ms;
use crate::support::{Cluster, Options, wait_for};

/// Returns the actions. `scan_check` uses the CLI and its run's environment to submit one job per layer, then
/// runs `then_script`.
fn actions(then_script: &str) -> &'static str {
    let text = format!(
        "[actions.scan_check]\nchildren = true\ncommand = [\"sh\", \"-c\", '''
set -e
for layer in $STINT_PARAM_LAYERS; do
  {STINT} job submit scan_check_single -p LAYER=$layer -p SECONDS=$STINT_PARAM_SECONDS \\
    --capacity scan=1 --idempotency-key $layer
done
{then_script}
''']\n\n[actions.scan_check_single]\ncommand = [\"sleep\", \"{{param:SECONDS}}\"]\n"
    );
    Box::leak(text.into_boxed_str())
}

fn scan(layers: &str, seconds: &str) -> String {
    scan_with(layers, seconds, "0")
}

fn scan_with(layers: &str, seconds: &str, code: &str) -> String {
    format!(
        r#"{{"action":"scan_check","capacityMap":{{"scan":1}},
            "parameters":{{"LAYERS":"{layers}","SECONDS":"{seconds}","CODE":"{code}"}}}}"#
    )
}

/// Waits until the parent's process has exited while some children are unfinished, and returns the IDs of all
/// children.
fn wait_until_parent_waits(cluster: &Cluster, i: usize, parent: &str, count: usize) -> Vec<String> {
    wait_for("the parent to wait for its children", || {
        let job = cluster.job(i, parent);
        let waits = job["status"] == "running" && attempt_outcomes(&job) == ["exited"];
        if waits && job["childrenLeft"] != 0 { Ok(()) } else { Err(job) }
    });
    let children = output_lines(cluster, i, parent);
    assert_eq!(children.len(), count, "{children:?}");
    children
}

fn children(cluster: &Cluster, i: usize, ids: &[String]) -> Vec<Value> {
    ids.iter().map(|id| cluster.job(i, id)).collect()
}

#[test]
fn parent_waits_for_children_without_holding_capacity() {
    let options =
        Options { capacity: "{ scan = 1 }", actions: actions(""), ..Options::one_replica() };
    let cluster = Cluster::start(&options);
    let id = cluster.submit(0, &scan("a b c", "1"));
    // The only capacity slot passes from the parent to each child in turn.
    let ids = wait_until_parent_waits(&cluster, 0, &id, 3);
    let listed = cluster.get(0, "/api/v0/jobs?running=true&limit=0").expect("request failed").body;
    assert!(listed.contains(&id), "v0 clients should see it as running: {listed}");
    let used = worker(&cluster, 0, "000000000001")["capacityInUse"]["scan"].clone();
    assert!(used.as_u64().unwrap_or(0) <= 1, "{used} in use");
    let job = cluster.wait_for_status(0, &id, "done");
    assert_eq!((&job["childrenLeft"], &job["childrenFailed"]), (&0.into(), &0.into()), "{job}");
    let mut ended = job["attempts"][0]["endedAt"].as_str().expect("invalid time").to_owned();
    for child in children(&cluster, 0, &ids) {
        assert_eq!(child["parentID"], id.as_str(), "{child}");
        assert_eq!(child["status"], "done", "{child}");
        let start = child["attempts"][0]["startedAt"].as_str().expect("invalid time").to_owned();
        assert!(
            unix_ms(&start) >= unix_ms(&ended),
            "two jobs overlapped: {start} is before {ended}"
        );
        ended = child["attempts"][0]["endedAt"].as_str().expect("invalid time").to_owned();
    }
}

#[cfg(all_tests)]
#[test]
fn failure_propagates_between_parent_and_children() {
    let options = Options {
        capacity: "{ scan = 9 }",
        actions: actions("exit $STINT_PARAM_CODE"),
        ..Options::one_replica()
    };
    let cluster = Cluster::start(&options);
    // `sleep never` exits with an error.
    let id = cluster.submit(0, &scan_with("a b", "never", "0"));
    let job = cluster.wait_for_status(0, &id, "error");
    assert_eq!(
        (&job["childrenFailed"], attempt_outcomes(&job)),
        (&2.into(), vec!["exited"]),
        "{job}"
    );
    assert_eq!(job["attempts"][0]["exitCode"], 0, "{job}");
    let id = cluster.submit(0, &scan_with("a b", "600", "3"));
    let job = cluster.wait_for_status(0, &id, "error");
    assert_eq!(job["attempts"][0]["exitCode"], 3, "{job}");
    for child in children(&cluster, 0, &output_lines(&cluster, 0, &id)) {
        assert_eq!(child["status"], "cancel", "{child}");
    }
}

#[cfg(all_tests)]
#[test]
fn canceling_a_parent_cancels_its_descendants_first() {
    let options = Options { capacity: "{ scan = 1 }", actions: actions(""), ..Options::default() };
    let cluster = Cluster::start(&options);
    // At most three children run, and the others wait.
    let id = cluster.submit(0, &scan("a b c d e f", "600"));
    let ids = wait_until_parent_waits(&cluster, 0, &id, 6);
    cluster.stint(&["job", "cancel", &id]).assert_code(0);
    let job = cluster.wait_for_finish(1, &id);
    assert_eq!(job["status"], "cancel", "{job}");
    for child in children(&cluster, 2, &ids) {
        assert_eq!(child["status"], "cancel", "the child outlived its parent: {child}");
    }
    cluster.assert_post(0, &format!("/api/v0/jobs/{id}/cancel"), "", 409);
}

#[cfg(all_tests)]
#[test]
fn parent_and_children_survive_a_leader_kill() {
    let options = Options { capacity: "{ scan = 1 }", actions: actions(""), ..Options::default() };
    let mut cluster = Cluster::start(&options);
    let id = cluster.submit(0, &scan("a b c d e f", "1"));
    let ids = wait_until_parent_waits(&cluster, 0, &id, 6);
    let leader = cluster.leader();
    cluster.kill(leader);
    let other = (leader + 1) % 3;
    let job = cluster.wait_for_status(other, &id, "done");
    assert_eq!(attempt_outcomes(&job), ["exited"], "the parent should not run again: {job}");
    for child in children(&cluster, other, &ids) {
        assert_eq!((&child["status"], &child["parentID"]), (&"done".into(), &job["id"]), "{child}");
    }
}

#[cfg(all_tests)]
#[test]
fn next_attempt_reuses_the_existing_children() {
    let options = Options {
        capacity: "{ scan = 3 }",
        actions: actions("if [ $STINT_ATTEMPT = 1 ]; then sleep 600; fi"),
        ..Options::default()
    };
    let mut cluster = Cluster::start(&options);
    let id = cluster.submit(0, &scan("a b", "1"));
    wait_for("both children", || {
        let job = cluster.job(0, &id);
        if output_lines(&cluster, 0, &id).len() == 2 { Ok(()) } else { Err(job) }
    });
    let dead = cluster.replica_running(&cluster.job(0, &id));
    cluster.kill(dead);
    let other = (dead + 1) % 3;
    let job = cluster.wait_for_status(other, &id, "done");
    assert_eq!(attempt_outcomes(&job), ["worker_dead", "exited"], "{job}");
    let mut ids = output_lines(&cluster, other, &id);
    assert_eq!(ids.len(), 4, "each attempt should submit both children: {ids:?}");
    ids.sort();
    ids.dedup();
    assert_eq!(ids.len(), 2, "both attempts should get the same children: {ids:?}");
    assert_eq!(children(&cluster, other, &ids)[0]["parentID"], id.as_str());
}
