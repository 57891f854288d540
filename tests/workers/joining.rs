//! Which remote workers can join, and the errors that the others get.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use serde_json::{Value, json};

use super::{job_that_is, list_says, small, text};
use crate::harness::certificates::Authority;
use crate::harness::cluster::path;
use crate::harness::machine::Machine;
use crate::harness::records::{lines, now_ms};
use crate::harness::{Cluster, Options, http, wait_for};

#[test]
fn invited_worker_keeps_its_id_and_has_no_api_access() {
    let cluster = small();
    cluster.apply("[actions.hello]\nshell = 'echo hello from $STINT_WORKER_ID'\n");
    let mut machine = Machine::told(&cluster.invite_workers(&["--labels", "zone=eu"]));
    machine.args.extend(["zone=us", "rack=7"].map(|label| format!("--set=worker.labels.{label}")));
    machine.spawn(&cluster);
    let (worker, id) = (machine.wait_until(&cluster, "running"), machine.id());
    assert_eq!(worker["kind"], "machine");
    assert_eq!(
        ["zone", "rack", "os"].map(|name| text(&worker["labels"][name])),
        ["eu", "7", "linux"]
    );
    let job = job_that_is(&cluster, "done", &json!({"action": "hello"}));
    assert!(lines(&cluster, 0, text(&job["id"]))[0].contains(&format!("hello from {id}")));

    let file = "data/identity.json";
    assert_eq!(fs::metadata(machine.file(file)).unwrap().mode() & 0o777, 0o600);
    let saved: Value = serde_json::from_str(&machine.read(file)).unwrap();
    let bearer = format!("Bearer {}", text(&saved["token"]));
    let answer = http::ask(&cluster.addresses(), "GET", "/api/v0/jobs", Some(&bearer), None);
    assert_eq!(answer.unwrap().status, 401);
    assert!(!machine.read("log").contains(text(&saved["token"])));

    // Restart as if the join response had been lost, and then without any invitation.
    machine.stop();
    machine.write(file, &machine.read(file).replace("joined", "joining"));
    for _ in 0..2 {
        machine.wait_until(&cluster, "shutdown");
        machine.spawn(&cluster);
        assert_eq!(job_that_is(&cluster, "done", &json!({"action": "hello"}))["workerID"], id);
        machine.stop();
        machine.args.clear();
    }
}

#[test]
fn join_errors_appear_on_the_worker_and_in_the_list() {
    let cluster = small();
    let (brief, invited_at) = (cluster.invite_workers(&["--expires", "2s"]), now_ms());
    let used = cluster.invite_workers(&[]);
    let first = Machine::told(&used).start(&cluster);
    let good = cluster.invite_workers(&[]);
    let foreign: Vec<_> = good.iter().map(|word| word.replace("/0001", "/ffff")).collect();
    let under = |id: &str| [good.clone(), vec![format!("--set=machine.id={id}")]].concat();
    wait_for("the invitation to expire", || {
        (now_ms() > invited_at + 2_000).then_some(()).ok_or("not yet")
    });
    let mut second = Machine::told(&good);
    for (args, words) in [
        (used, "used up".to_owned()),
        (brief, "has expired".to_owned()),
        (foreign.clone(), "another cluster".to_owned()),
        (under(&first.id()), format!("{} is in use", first.id())),
        (under("000000000001"), "000000000001 is in use".to_owned()),
    ] {
        second.args = args;
        second.is_refused(&cluster, &words);
        list_says(&cluster, &words);
    }
    // None of these failures has spoiled the data directory or the invitation.
    second.args = good;
    let mut second = second.start(&cluster);
    second.stop();
    second.args = foreign;
    second.is_refused(&cluster, "the invitation is for cluster ffff");

    for (dir, words) in [
        (first.file("data"), "another worker is using"),
        (cluster.replicas[0].data_dir.clone(), "data directory of a replica"),
    ] {
        Machine::told(&["--data-dir", path(&dir)]).is_refused(&cluster, words);
    }
    second.args.clear();
    second.write("data/identity.json", "{");
    second.is_refused(&cluster, "identity.json: the file is damaged");
}

#[test]
fn copied_identity_cannot_displace_a_running_worker() {
    let cluster = small();
    let first = Machine::new(&cluster, "worker.lease_ttl = '1m'").start(&cluster);
    let epoch = first.wait_until(&cluster, "running")["epoch"].clone();
    let mut copy = Machine::told(&["--data-dir=."]);
    copy.write("identity.json", &first.read("data/identity.json"));
    copy.spawn(&cluster);
    copy.writes("log", "in use");
    list_says(&cluster, "in use");
    job_that_is(&cluster, "done", &json!({"action": "noop"}));
    assert_eq!(first.wait_until(&cluster, "running")["epoch"], epoch);
}

#[test]
fn workers_ca_requires_a_client_certificate() {
    let cluster = Cluster::for_machines(Options { replicas: 1, tls: true, ..Options::default() });
    let (ours, other) = (Authority::new(cluster.dir()), Authority::new(cluster.dir()));
    let file = &cluster.replicas[0].config;
    let table = format!("[tls]\nworkers_ca = '{}'\n", ours.certificate.display());
    fs::write(file, fs::read_to_string(file).unwrap().replace("[tls]\n", &table)).unwrap();
    let cluster = cluster.started();

    let mut machine = Machine::new(&cluster, "");
    machine.is_refused(&cluster, "certificate");
    machine.write("worker.toml", "[tls]\ncertificate = 'own.pem'\nkey = 'own.key'\n");
    machine.is_refused(&cluster, "own.");
    other.sign("worker", &machine.file("own"));
    machine.spawn(&cluster);
    machine.writes("log", "cannot connect");
    machine.wait_for(&cluster, "no such worker", Value::is_null);

    ours.sign("worker", &machine.file("own"));
    machine.wait_until(&cluster, "running");
    job_that_is(&cluster, "done", &json!({"action": "noop"}));
}
