//! A container with a `disconnect_timeout` outlives an outage of the cluster.

use std::fs;

use super::Engine;
use crate::support::records::output_lines;
use crate::support::{Options, wait_for};

const ACTIONS: &str = r"
[actions.backup]
container = { image = '$IMAGE', volumes = ['$DIR:/shared'] }
disconnect_timeout = '1h'
shell = 'echo started; until [ -e /shared/go ]; do sleep 0.1; done; echo ended; touch /shared/ended'
";

#[test]
#[ignore = "needs root and a container engine"]
fn a_container_finishes_while_the_quorum_is_lost() {
    let (engine, dir) = (Engine::shared("stint-test-outage"), tempfile::tempdir().unwrap());
    let options = Options { actions: ACTIONS, lease_ttl: "5s", ..Options::default() };
    let cluster = engine.cluster(dir.path(), &options);
    let id = cluster.submit(0, r#"{"action":"backup"}"#);
    wait_for("its output", || output_lines(&cluster, 0, &id).pop().ok_or("none"));
    let runner = cluster.replica_running(&cluster.job(0, &id));
    let others = || (0..3).filter(|i| *i != runner);

    others().for_each(|i| cluster.pause(i));
    cluster.wait_for_log(runner, "is disconnected");
    fs::write(dir.path().join("go"), "").unwrap();
    wait_for("the container to finish", || fs::metadata(dir.path().join("ended")));
    others().for_each(|i| cluster.resume(i));

    let job = cluster.wait_for_status(runner, &id, "done");
    assert_eq!(job["attempt"], 1, "{job}");
    assert_eq!(output_lines(&cluster, runner, &id), ["started", "ended"]);
    engine.wait_until_empty();
}
