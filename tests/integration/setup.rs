//! Clusters that are set up with `cluster create`, `cluster join` and `worker join`, and manage their own
//! certificates.

mod bad_input;
mod contexts;
mod endurance;
mod hosts;
mod restore;
mod site;

use std::fs;
use std::process::Stdio;

use serde_json::Value;

use crate::support::wait_for;
use site::Site;

#[test]
fn work_continues_through_a_rotation() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(2, &[]);
    site.join_worker(2, &invitations.worker);
    let old_ca = site.read(0, "data/ca.pem");
    site.admin(&["cluster", "rotate-authority", "--wait"]).succeeds();

    let new_ca = site.admin(&["cluster", "authority"]).succeeds().out;
    assert!(!new_ca.contains(&old_ca), "the old authority is still trusted");
    wait_for("the other replica to finish", || same(site.read(1, "data/ca.pem"), &new_ca));
    // The administrator, this worker and the next one all have only the old authority.
    site.restart(2);
    site.join_worker(3, &invitations.worker);
    site.run_job();
    for worker in [2, 3] {
        wait_for("the worker to follow", || {
            same(site.read(worker, "data/cluster-ca.pem"), &new_ca)
        });
    }
    let audit = site.admin(&["audit"]).succeeds().out;
    assert!(audit.contains("RotateAuthority"), "{audit}");
}

#[test]
fn the_authoritys_keys_stay_in_their_file() {
    let mut site = Site::on_loopback();
    site.start_cluster(2, &["--set", "log.level=debug"]);
    site.admin(&["cluster", "rotate-authority", "--wait"]).succeeds();
    let backup = site.path(0, "backup");
    site.admin(&["backup", &backup]).succeeds();

    let keyring: Value = serde_json::from_str(&site.read(0, "data/authority.json")).unwrap();
    let answer = site.admin(&["cluster", "authority", "--output", "json"]).succeeds().out;
    let backup = String::from_utf8_lossy(&fs::read(backup).unwrap()).into_owned();
    for side in ["peers", "clients"] {
        let key = keyring["generations"][0][side]["key"].as_str().unwrap().lines().nth(2).unwrap();
        for text in [&backup, &answer, &site.read(0, "log"), &site.read(1, "log")] {
            assert!(!text.contains(key) && !text.contains("PRIVATE KEY"));
        }
    }
}

#[test]
fn a_removed_replica_cannot_sign_its_way_back() {
    let mut site = Site::on_loopback();
    site.start_cluster(3, &[]);
    let peer_authorities = |site: &Site, host| {
        let keyring: Value = serde_json::from_str(&site.read(host, "data/authority.json")).unwrap();
        let generations = keyring["generations"].as_array().unwrap();
        generations.iter().map(|one| one["peers"].clone()).collect::<Vec<_>>()
    };
    let (before, ca) = (peer_authorities(&site, 2), site.read(0, "data/ca.pem"));
    site.admin(&["cluster", "remove", &site.replica_id(2)]).succeeds();

    for host in [0, 1] {
        let is_replaced = || !peer_authorities(&site, host).contains(&before[0]);
        wait_for("the old authority to be dropped", || is_replaced().then_some(()).ok_or(host));
    }
    assert!(peer_authorities(&site, 2) == before, "the removed replica received the new keys");
    assert_eq!(site.read(0, "data/ca.pem"), ca, "clients are not affected");
    site.run_job();
}

#[test]
fn interrupted_commands_can_be_repeated() {
    let mut site = Site::on_loopback();
    let interrupt = |site: &Site, host, args: &[&str], after: &str| {
        let mut command = site.setup_command(host, args);
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let began = std::time::Instant::now();
        // Pauses between polls would miss the moment.
        while !fs::exists(site.path(host, after)).unwrap() {
            assert!(began.elapsed() < crate::support::TIMEOUT, "{after} never appeared");
            std::thread::sleep(std::time::Duration::from_micros(200));
        }
        child.kill().unwrap();
        child.wait().unwrap();
    };
    let interrupt_at_each_stage = |site: &Site, host, args: &[&str]| {
        // This blocks the last step, so that no attempt finishes before it is killed.
        let obstacle = site.path(host, "stint.new");
        fs::create_dir_all(&obstacle).unwrap();
        for after in ["stint.toml.setup", "data/LOCK", "data/authority.json"] {
            interrupt(site, host, args, after);
        }
        let failed = site.set_up(host, args);
        assert!(failed.err.contains("stint.toml: cannot be written"), "{failed:?}");
        fs::remove_dir(obstacle).unwrap();
    };
    interrupt_at_each_stage(&site, 0, &["cluster", "create"]);
    let printed_ca = site.read(0, "data/ca.pem");
    let invitations = site.create(&[]);
    assert_eq!(site.read(0, "data/ca.pem"), printed_ca, "printed invitations must stay valid");
    site.serve(0);
    let join = ["cluster", "join", &invitations.replicas[0]];
    interrupt_at_each_stage(&site, 1, &join);
    site.set_up(1, &join).succeeds();
    site.serve(1);
    site.wait_for_voters(2);
    site.set_up(1, &[&join[..], &["--if-needed"]].concat()).succeeds();
}

#[test]
fn a_restored_cluster_keeps_its_clients() {
    let mut site = Site::on_loopback();
    site.start_cluster(1, &[]);
    let job = site.run_job();
    let (backup, authority) = (site.path(0, "backup"), site.path(0, "data/authority.json"));
    site.admin(&["backup", &backup]).succeeds();
    site.kill(0);

    site.set_up(1, &["cluster", "create", "--from-backup", &backup, "--authority", &authority])
        .succeeds();
    site.serve(1);
    // This uses the first cluster's token and authority.
    site.admin(&["job", "get", &job]).succeeds();
}

fn same(found: String, expected: &str) -> Result<(), String> {
    if found == expected { Ok(()) } else { Err(found) }
}
