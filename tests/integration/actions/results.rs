//! Results that jobs write to `STINT_RESULT`.

use std::fs;

use super::scripts::run;
use crate::support::{Cluster, Options};

const ACTIONS: &str = r#"
[actions.own]
command = ["sh", "-c", "{param:script}"]

[actions.other]
command = ["sh", "-c", "{param:script}"]
user = "nobody"
"#;

fn cluster(worker: &'static str) -> Cluster {
    let cluster = Cluster::start(&Options { worker, actions: ACTIONS, ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster
}

#[cfg(all_tests)]
#[test]
fn result_must_be_a_small_regular_file() {
    let cluster = cluster("");
    let link = format!("ln -sf {} $STINT_RESULT", cluster.replicas[0].config.display());
    let other = rustix::process::geteuid().is_root().then_some("other");
    for action in other.into_iter().chain(["own"]) {
        assert!(run(&cluster, action, "true").job["result"].is_null());
        let done = run(&cluster, action, "echo é > $STINT_RESULT; echo $STINT_RESULT");
        assert_eq!(done.job["result"], "é\n", "{done:?}");
        assert!(!fs::exists(&done.out[0]).unwrap(), "{done:?}");
        assert_eq!(
            run(&cluster, action, "printf why > $STINT_RESULT; exit 1").job["result"],
            "why"
        );
        run(&cluster, action, &link).assert_failed("not a regular file");
        run(&cluster, action, "seq 20000 > $STINT_RESULT").assert_failed("set worker.results_dir");
        run(&cluster, action, "truncate -s 2G $STINT_RESULT").assert_failed("more than");
    }
}

#[test]
fn large_or_binary_result_is_stored_as_a_file() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = cluster(format!("results_dir = '{}'", dir.path().display()).leak());
    let write =
        |command: &str| run(&cluster, "own", &format!("{command} | tee $STINT_RESULT | sha256sum"));
    assert_eq!(write("yes | head -c 65536").job["result"].as_str().map(str::len), Some(65_536));
    for (command, bytes) in [("yes | head -c 65537", 65_537), (r"printf '\377'", 1)] {
        let done = write(command);
        let reference = &done.job["resultReference"];
        assert_eq!(reference["sha256"], done.out[0][..64], "{done:?}");
        assert_eq!(fs::read(reference["location"].as_str().unwrap()).unwrap().len(), bytes);
    }
}

#[cfg(all_tests)]
#[test]
fn any_user_can_open_its_output_by_name() {
    let action = if rustix::process::geteuid().is_root() { "other" } else { "own" };
    let finished = run(&cluster(""), action, "echo one > /dev/stderr && echo two > /dev/stdout");
    assert_eq!(finished.job["status"], "done", "{finished:?}");
}
