//! Which remote workers can join, and the errors that the others get.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use serde_json::{Value, json};

use super::{small_cluster, submit_and_wait, wait_for_list_text};
use crate::support::certificates::Authority;
use crate::support::cluster::path;
use crate::support::records::{now_ms, output_lines};
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, http, text, wait_for};

#[test]
fn invited_worker_keeps_its_id_and_has_no_api_access() {
    let cluster = small_cluster();
    cluster.apply("[actions.hello]\nshell = 'echo hello from $STINT_WORKER_ID'\n");
    let mut remote = RemoteWorker::with_args(&cluster.invite_workers(&["--labels", "zone=eu"]));
    remote.args.extend(["zone=us", "rack=7"].map(|label| format!("--set=worker.labels.{label}")));
    remote.spawn(&cluster);
    let (worker, id) = (remote.wait_for_status(&cluster, "running"), remote.id());
    assert_eq!(worker["kind"], "machine");
    assert_eq!(
        ["zone", "rack", "os"].map(|name| text(&worker["labels"][name])),
        ["eu", "7", "linux"]
    );
    let job = submit_and_wait(&cluster, "done", &json!({"action": "hello"}));
    assert!(output_lines(&cluster, 0, text(&job["id"]))[0].contains(&format!("hello from {id}")));

    let file = "data/identity.json";
    assert_eq!(fs::metadata(remote.file(file)).unwrap().mode() & 0o777, 0o600);
    let identity: Value = serde_json::from_str(&remote.read(file)).unwrap();
    let bearer = format!("Bearer {}", text(&identity["token"]));
    let response = http::request(&cluster.addresses(), "GET", "/api/v0/jobs", Some(&bearer), None);
    assert_eq!(response.unwrap().status, 401);
    assert!(!remote.read("log").contains(text(&identity["token"])));

    // Restart as if the join response had been lost, and then without any invitation.
    remote.stop();
    remote.write(file, &remote.read(file).replace("joined", "joining"));
    for _ in 0..2 {
        remote.wait_for_status(&cluster, "shutdown");
        remote.spawn(&cluster);
        assert_eq!(submit_and_wait(&cluster, "done", &json!({"action": "hello"}))["workerID"], id);
        remote.stop();
        remote.args.clear();
    }
}

#[cfg(all_tests)]
#[test]
fn join_errors_appear_on_the_worker_and_in_the_list() {
    let cluster = small_cluster();
    let (short_lived, invited_at) = (cluster.invite_workers(&["--expires", "2s"]), now_ms());
    let used = cluster.invite_workers(&[]);
    let first = RemoteWorker::with_args(&used).start(&cluster);
    let good = cluster.invite_workers(&[]);
    let other_cluster: Vec<_> = good.iter().map(|word| word.replace("/0001", "/ffff")).collect();
    let with_id = |id: &str| [good.clone(), vec![format!("--set=machine.id={id}")]].concat();
    wait_for("the invitation to expire", || {
        (now_ms() > invited_at + 2_000).then_some(()).ok_or("not yet")
    });
    let mut second = RemoteWorker::with_args(&good);
    for (args, expected_text) in [
        (used, "used up".to_owned()),
        (short_lived, "has expired".to_owned()),
        (other_cluster.clone(), "another cluster".to_owned()),
        (with_id(&first.id()), format!("{} is in use", first.id())),
        (with_id("000000000001"), "000000000001 is in use".to_owned()),
    ] {
        second.args = args;
        second.assert_rejected(&cluster, &expected_text);
        wait_for_list_text(&cluster, &expected_text);
    }
    // None of these failures has spoiled the data directory or the invitation.
    second.args = good;
    let mut second = second.start(&cluster);
    second.stop();
    second.args = other_cluster;
    second.assert_rejected(&cluster, "the invitation is for cluster ffff");

    for (dir, expected_text) in [
        (first.file("data"), "another worker is using"),
        (cluster.replicas[0].data_dir.clone(), "data directory of a replica"),
    ] {
        RemoteWorker::with_args(&["--data-dir", path(&dir)])
            .assert_rejected(&cluster, expected_text);
    }
    second.args.clear();
    second.write("data/identity.json", "{");
    second.assert_rejected(&cluster, "identity.json: the file is damaged");
}

#[cfg(all_tests)]
#[test]
fn copied_identity_cannot_displace_a_running_worker() {
    let cluster = small_cluster();
    let first = RemoteWorker::new(&cluster, "worker.lease_ttl = '1m'").start(&cluster);
    let epoch = first.wait_for_status(&cluster, "running")["epoch"].clone();
    let mut copy = RemoteWorker::with_args(&["--data-dir=."]);
    copy.write("identity.json", &first.read("data/identity.json"));
    copy.spawn(&cluster);
    copy.wait_for_text("log", "in use");
    wait_for_list_text(&cluster, "in use");
    submit_and_wait(&cluster, "done", &json!({"action": "noop"}));
    assert_eq!(first.wait_for_status(&cluster, "running")["epoch"], epoch);
}

#[cfg(all_tests)]
#[test]
fn workers_ca_requires_a_client_certificate() {
    let cluster = Cluster::for_remote_workers(Options { tls: true, ..Options::one_replica() });
    let (trusted, other) = (Authority::new(cluster.dir()), Authority::new(cluster.dir()));
    let table = format!("[tls]\nworkers_ca = '{}'\n", trusted.certificate.display());
    cluster.edit_config(0, "[tls]\n", &table);
    let cluster = cluster.start_replicas();

    let mut remote = RemoteWorker::new(&cluster, "");
    remote.assert_rejected(&cluster, "certificate");
    remote.write("worker.toml", "[tls]\ncertificate = 'own.pem'\nkey = 'own.key'\n");
    remote.assert_rejected(&cluster, "own.");
    other.sign("worker", &remote.file("own"));
    remote.spawn(&cluster);
    remote.wait_for_text("log", "cannot connect");
    remote.wait_for(&cluster, "no such worker", Value::is_null);

    trusted.sign("worker", &remote.file("own"));
    remote.wait_for_status(&cluster, "running");
    submit_and_wait(&cluster, "done", &json!({"action": "noop"}));
}
