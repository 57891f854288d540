//! Fencing on hosts whose kernel or sandbox refuses some features.

use super::heartbeats::Heartbeats;
use crate::integration::actions::scripts::run;
use crate::integration::workers::capabilities::submit_blocked;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options};

/// The features that fencing must not need. Most of them are only used without cgroups and namespaces.
pub(super) const OPTIONAL_FEATURES: [&str; 11] = [
    "cgroups",
    "unshare",
    "mount",
    "setns",
    "new_calls",
    "cgroups,unshare,mlockall",
    "cgroups,unshare,pidfd_open",
    "cgroups,unshare,pidfd_send_signal",
    "cgroups,unshare,pidfd_wait",
    "cgroups,unshare,new_calls",
    "cgroups,unshare,unlisted_calls",
];

fn cluster() -> Cluster {
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    cluster.wait_for_newest_level();
    cluster
}

#[cfg(all_tests)]
#[test]
fn a_stopped_run_is_gone_on_an_old_kernel() {
    assert_stopped_runs_are_gone(&["new_calls", "cgroups,unshare,unlisted_calls"]);
}

#[cfg(all_tests)]
#[test]
#[ignore = "takes a minute"]
fn a_stopped_run_is_gone_without_each_optional_feature() {
    assert_stopped_runs_are_gone(&OPTIONAL_FEATURES);
}

fn assert_stopped_runs_are_gone(refused: &[&str]) {
    let cluster = cluster();
    let heartbeats = Heartbeats::new(cluster.dir());
    let config = format!(
        "[worker]\nrequire_fencing = true\nlease_ttl = '1m'\n{}stop_timeout = '0s'",
        heartbeats.action()
    );
    for &features in refused {
        let mut remote = RemoteWorker::new(&cluster, &config).without(features).start(&cluster);
        let id = cluster.submit(0, r#"{"action":"beat"}"#);
        heartbeats.wait_for(&id);

        cluster.stint(&["job", "cancel", &id]).assert_code(0);
        cluster.wait_for_status(0, &id, "cancel");

        assert_eq!(heartbeats.alive(&id), Vec::<String>::new(), "{features}");
        let fencing = &remote.wait_for_status(&cluster, "running")["fencing"];
        let may_have_namespace = !features.contains("unshare") && features != "mount";
        assert!(
            fencing == "guardian" || may_have_namespace && fencing == "namespace",
            "{features}: {fencing}"
        );
        remote.stop();
    }
}

#[cfg(all_tests)]
#[test]
fn a_worker_that_fails_the_fencing_test_gets_no_jobs() {
    for features in ["timer_create", "timer_settime"] {
        let cluster = cluster();
        let config = "[worker]\ndeclared_actions = true\n[actions.own]\nshell = 'true'";
        let _remote = RemoteWorker::new(&cluster, config).without(features).start(&cluster);
        cluster.apply("actions.declared.shell = 'true'");

        for action in ["own", "declared"] {
            submit_blocked(&cluster, action, "test failed: the guardian cannot set a timer");
        }
    }
}

#[cfg(all_tests)]
#[test]
fn a_worker_that_cannot_kill_says_so() {
    let cluster = cluster();
    // The process ends when the test removes its directory.
    let config = format!(
        "worker.require_fencing = false\nactions.stray.shell = 'while [ -d {} ]; do sleep 1; done > /dev/null 2>&1 &'",
        cluster.dir().display()
    );
    let features = "cgroups,unshare,kill,pidfd_send_signal";
    let remote = RemoteWorker::new(&cluster, &config).without(features).start(&cluster);

    remote.wait_for(&cluster, "the result of the test", |worker| worker["fencing"] == "failed");
    let listed = cluster.stint(&["worker", "list"]);
    assert!(listed.out.contains(" failed"), "{listed:?}");
    assert!(listed.err.contains("could not kill a stray process"), "{listed:?}");
    let done = run(&cluster, "stray", "");
    assert!(done.rest.contains("could not kill all processes"), "{done:?}");
}
