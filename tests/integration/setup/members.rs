//! Replacing, removing and rolling back the replicas of a cluster with managed certificates.

#![cfg(all_tests)]

use std::fs;
use std::net::TcpListener;
use std::process::Command;

use serde_json::{Value, json};

use super::restore::restore_in_place;
use super::site::{Site, finish};
use crate::support::wait_for;

#[test]
fn the_first_replica_can_be_replaced() {
    let mut site = Site::on_loopback();
    site.start_cluster(3, &[]);
    site.kill(0);
    site.remove(0);

    // The new replica receives the log in parts, and the first part lists only the removed replica.
    site.add(3);

    site.wait_until_ready(3);
    site.wait_for_voters(3);
}

#[test]
fn a_removal_waits_for_a_copy_of_the_output() {
    let mut site = Site::on_loopback();
    site.start_cluster(1, &[]);
    site.print_in_many_jobs();
    // A restored cluster has no log to replay, so a new replica gets a snapshot, which has no output.
    site.admin(&["backup", &site.path(0, "backup")]).succeeds();
    restore_in_place(&mut site, &[]);
    site.wait_for_voters(1);
    site.add(1);
    site.wait_for_voters(2);

    site.remove(0);

    site.wait_for_exit(0);
    let summary = site.admin_json(&["backup", &site.path(1, "after.backup")]).expect("no backup");
    assert_eq!(summary["linesMissing"], 0, "{summary}");
}

#[test]
fn a_replica_returns_after_all_its_peers_were_replaced() {
    let mut site = Site::on_loopback();
    site.start_cluster(3, &[]);
    site.kill(2);
    site.add(3);
    site.wait_for_voters(4);
    site.remove(0);
    // The removal's rotation waits for the stopped replica, which does not have the new authority.
    site.add(4);
    site.wait_for_voters(4);
    site.remove(1);
    for host in [0, 1] {
        site.wait_for_exit(host);
    }
    site.admin(&["cluster", "transfer-leader", &site.replica_id(4)]).succeeds();

    site.serve(2);

    site.wait_until_ready(2);
    site.wait_for_rotation(&[2, 3, 4]);
}

#[test]
fn removed_replicas_exit_without_an_alert() {
    let mut site = Site::on_loopback();
    site.start_cluster(3, &[]);
    site.declare_alerts();

    for host in [2, 0] {
        let start = site.read(host, "log").len();

        site.remove(host);

        site.wait_for_exit(host);
        let log = site.read(host, "log").split_off(start);
        assert!(log.contains("was removed from the cluster"), "{log}");
        assert!(!log.contains("cluster alert"), "{log}");
    }
    site.run_job();
}

#[test]
fn a_replica_that_missed_its_removal_exits() {
    let mut site = Site::on_loopback();
    site.start_cluster(3, &[]);
    site.kill(2);
    site.remove(2);
    site.admin(&["cluster", "rotate-authority", "--wait"]).succeeds();
    site.wait_for_rotation(&[0, 1]);

    site.serve(2);

    site.wait_for_exit(2);
    let log = site.read(2, "log");
    assert!(log.contains("was removed from the cluster"), "{log}");
}

#[test]
fn outdated_keys_are_reported_with_the_fix() {
    let mut site = Site::on_loopback();
    site.start_cluster(3, &[]);
    site.declare_alerts();
    site.wait_until_ready(2);
    site.copy_disk(2);
    site.admin(&["cluster", "rotate-authority", "--wait"]).succeeds();
    site.wait_for_rotation(&[0, 1, 2]);

    let start = site.read(2, "log").len();
    site.roll_back(2);

    let [current, outdated] = [0, 2].map(|host| site.path(host, "data/authority.json"));
    let (pull, push) = (
        format!(":DATA_DIR/authority.json {outdated}`"),
        format!("data/authority.json {}:DATA_DIR/authority.json`", site.ip(2)),
    );
    let id = site.replica_id(2);
    wait_for("both sides to name the fix, until an alert would be due", || {
        let status = site.admin(&["cluster", "status"]).out;
        let outage = status.split_once(&format!("{id}: no contact with a leader for "));
        let seconds = outage.and_then(|(_, rest)| rest.split(' ').next()?.parse::<u64>().ok());
        let is_done = seconds >= Some(7) && status.contains(&pull) && status.contains(&push);
        if is_done { Ok(()) } else { Err(status) }
    });
    let log = site.read(2, "log").split_off(start);
    // The rollback repeats the audit record that declares the alerts.
    let is_alert = |line: &str| line.contains("cluster alert") && !line.contains("audit record");
    assert!(log.contains(&pull) && !log.lines().any(is_alert), "{log}");

    fs::copy(current, outdated).unwrap();
    site.restart(2);
    site.wait_until_ready(2);
    wait_for("the authority for clients to follow", || {
        super::same(site.read(2, "data/ca.pem"), &site.read(0, "data/ca.pem"))
    });
}

#[test]
fn a_replica_rolled_back_to_being_alone_exits() {
    roll_back_to_being_alone(|_| {});
}

#[test]
fn a_sole_voter_from_before_a_rotation_exits() {
    roll_back_to_being_alone(|site| {
        site.admin(&["cluster", "rotate-authority", "--wait"]).succeeds();
        site.wait_for_rotation(&[0, 1, 2]);
    });
}

fn roll_back_to_being_alone(meanwhile: fn(&Site)) {
    let mut site = Site::on_loopback();
    site.start_cluster(1, &[]);
    site.copy_disk(0);
    site.add(1);
    site.add(2);
    site.wait_for_voters(3);
    site.wait_until_ready(1);
    site.wait_until_ready(2);
    meanwhile(&site);

    site.roll_back(0);

    site.wait_for_exit(0);
    let log = site.read(0, "log");
    let (_, log) = log.rsplit_once(" starting ").expect("the replica has started");
    assert!(!log.contains("the worker is registered"), "it has committed an entry: {log}");
    assert!(log.contains(&format!("`stint cluster remove {}`", site.replica_id(0))), "{log}");
    site.remove(0);
    site.run_job();
}

#[test]
fn a_join_resumes_after_the_signing_authority_changed() {
    let mut site = Site::on_loopback();
    let invitation = site.start_cluster(1, &[]).replicas.remove(0);
    site.interrupt_join(1, &invitation);
    // A member can take this step of a rotation between a new replica's request and its commit.
    site.force_rotation(&[0, 1]);

    site.set_up(1, &["cluster", "join", &invitation]).succeeds();

    site.serve(1);
    site.wait_for_voters(2);
    site.wait_for_rotation(&[0, 1]);
}

#[test]
fn a_join_that_missed_a_rotation_names_the_remedy() {
    let mut site = Site::on_loopback();
    let invitation = site.start_cluster(1, &[]).replicas.remove(0);
    let id = site.interrupt_join(1, &invitation);
    site.admin(&["cluster", "remove", &id]).succeeds();
    site.wait_for_rotation(&[0]);

    let failed = site.set_up(1, &["cluster", "join", &invitation]);

    let (data, progress) = (site.path(1, "data"), site.path(1, "stint.toml.setup"));
    let remedy = format!("; empty {data}, delete {progress}, and join with a new invitation");
    assert!(failed.code == Some(1) && failed.err.contains(&remedy), "{failed:?}");
    fs::remove_dir_all(data).unwrap();
    fs::remove_file(progress).unwrap();
    site.add(1);
    site.wait_for_voters(2);
}

#[test]
fn a_member_that_cannot_resume_its_join_is_replaced() {
    let mut site = Site::on_loopback();
    let invitation = site.start_cluster(1, &[]).replicas.remove(0);
    let id = site.interrupt_join(1, &invitation);
    site.force_rotation(&[1]);

    let failed = site.set_up(1, &["cluster", "join", &invitation]);

    let remedy = format!("rotated its authority; run `stint cluster remove {id}`, empty ");
    assert!(failed.code == Some(1) && failed.err.contains(&remedy), "{failed:?}");
    site.admin(&["cluster", "remove", &id]).succeeds();
    site.wait_for_rotation(&[0]);
    fs::remove_dir_all(site.path(1, "data")).unwrap();
    fs::remove_file(site.path(1, "stint.toml.setup")).unwrap();
    site.add(1);
    site.wait_for_voters(2);
}

impl Site {
    /// Makes host 0 sign with a new authority, without waiting for the other members. It then trusts only the
    /// authorities in `trusted`, where 0 is the old one and 1 the new one.
    fn force_rotation(&mut self, trusted: &[usize]) {
        self.admin(&["cluster", "rotate-authority"]).succeeds();
        self.kill(0);
        let mut keyring = self.read_json(0, "data/authority.json");
        let generations = keyring["generations"].take();
        let certificate = &generations[1]["peers"]["certificate"];
        keyring["signing"] = json!({ "number": 2, "certificate": certificate });
        keyring["generations"] = trusted.iter().map(|index| generations[index].clone()).collect();
        fs::write(self.path(0, "data/authority.json"), keyring.to_string()).expect("I/O error");
        self.serve(0);
        self.wait_until_ready(0);
    }

    fn read_json(&self, host: usize, name: &str) -> Value {
        serde_json::from_str(&self.read(host, name)).expect("stint writes this file as JSON")
    }

    /// Makes a join fail at its last step, after it has used the invitation. Returns the new replica's id.
    fn interrupt_join(&self, host: usize, invitation: &str) -> String {
        let obstacle = self.path(host, "stint.new");
        fs::create_dir_all(&obstacle).expect("I/O error");
        let failed = self.set_up(host, &["cluster", "join", invitation]);
        assert!(failed.err.contains("stint.toml: cannot be written"), "{failed:?}");
        fs::remove_dir(obstacle).expect("I/O error");
        let progress = self.read_json(host, "stint.toml.setup");
        progress["replica"].as_str().expect("a join saves its id first").to_owned()
    }

    fn add(&mut self, host: usize) {
        let invitation = self.admin(&["cluster", "invite"]).succeeds().out;
        self.set_up(host, &["cluster", "join", invitation.trim()]).succeeds();
        self.serve(host);
    }

    /// Removes a replica. A leader refuses that until enough of the others have answered it.
    fn remove(&self, host: usize) {
        wait_for("the removal to be accepted", || {
            let run = self.admin(&["cluster", "remove", &self.replica_id(host)]);
            if run.code == Some(0) { Ok(()) } else { Err(run) }
        });
    }

    /// Declares cluster alerts with the shortest grace period, for a mail server that hangs up.
    fn declare_alerts(&self) {
        let server = TcpListener::bind((self.ip(0), 0)).expect("no free port");
        let address = server.local_addr().expect("no address");
        std::thread::spawn(move || server.incoming().for_each(drop));
        self.apply(&format!(
            "[notifiers.mail]\n\
             mail = {{ to = 'a@example.org', from = 'b@example.org', server = '{address}', tls = 'none' }}\n\
             [cluster]\nnotify = 'mail'\ngrace = '1s'\n"
        ));
    }

    /// Copies a replica's data directory while the replica is stopped.
    fn copy_disk(&mut self, host: usize) {
        self.kill(host);
        let mut copy = Command::new("cp");
        copy.args(["-a", &self.path(host, "data"), &self.path(host, "copy")]);
        finish(copy).succeeds();
        self.serve(host);
    }

    fn roll_back(&mut self, host: usize) {
        self.kill(host);
        fs::remove_dir_all(self.path(host, "data")).expect("I/O error");
        fs::rename(self.path(host, "copy"), self.path(host, "data")).expect("I/O error");
        self.serve(host);
    }
}
