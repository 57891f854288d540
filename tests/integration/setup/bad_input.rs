//! A setup command with bad input names the cause and the fix, and changes nothing.

#![cfg(all_tests)]

use std::fs;
use std::net::TcpListener;

use super::site::Site;
use crate::support::wait_for;

/// Runs a setup command on an empty host, and checks its error and that the host is still empty.
#[track_caller]
pub(super) fn assert_refused(site: &Site, host: usize, args: &[&str], cause: &str, fix: &str) {
    fs::create_dir_all(site.path(host, "")).expect("I/O error");
    let run = site.set_up(host, args);
    assert!(run.code == Some(2) && run.err.contains(cause) && run.err.contains(fix), "{run:?}");
    let files: Vec<_> = fs::read_dir(site.path(host, "")).expect("I/O error").collect();
    assert!(files.is_empty(), "{args:?} left {files:?}");
}

#[test]
fn create_rejects_bad_addresses_and_settings() {
    let site = Site::on_loopback();
    let refused = |flags: &[&str], cause, fix| {
        assert_refused(&site, 0, &[&["cluster", "create"], flags].concat(), cause, fix);
    };
    refused(&["--advertise", "localhost"], "loopback", "--advertise");
    refused(&["--advertise", "0.0.0.0", "--allow-loopback"], "wildcard", "--advertise");
    refused(&["--advertise", "localhost:7400"], "without a port", "--client-port");
    refused(&["--set", "tls.certificate_lifetime=1s"], "certificate_lifetime", "between 1m");
    refused(&["--set", "worker.enable=false"], "enable", "enabled");
    let _taken = TcpListener::bind((site.ip(0), 7500)).unwrap();
    refused(&[], "in use", "--peer-port");
}

#[test]
fn a_directory_that_holds_a_cluster_is_left_alone() {
    let site = Site::on_loopback();
    site.create(&[]);
    let files =
        || ["stint.toml", "admin.token", "data/authority.json"].map(|name| site.read(0, name));
    let before = files();
    let elsewhere = site.path(1, "stint.toml");
    for (flags, cause) in
        [(vec![], "already set up"), (vec!["--config", &elsewhere], "already holds")]
    {
        let run = site.set_up(0, &[&["cluster", "create"], &flags[..]].concat());
        assert!(run.code == Some(2) && run.err.contains(cause), "{run:?}");
    }
    site.set_up(0, &["cluster", "create", "--if-needed"]).succeeds();
    assert!(files() == before && !fs::exists(elsewhere).unwrap());
}

#[test]
fn a_failed_join_does_not_use_the_invitation() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(1, &[]);
    let (replica, worker) = (&*invitations.replicas[0], &*invitations.worker);
    for (kind, invitation) in [("cluster", replica), ("worker", worker)] {
        let wrong = format!("{}{}", &invitation[..invitation.len() - 64], "0".repeat(64));
        assert_refused(&site, 1, &[kind, "join", &wrong], "fingerprint", "copied completely");
    }
    let refused = |invitation, flags: &[&str], cause, fix| {
        assert_refused(&site, 1, &[&["cluster", "join", invitation], flags].concat(), cause, fix);
    };
    refused(worker, &[], "for a worker", "stint cluster invite");
    refused(replica, &["--advertise", "localhost"], "loopback", "--advertise");
    refused(replica, &["--set", &format!("replica.id={}", site.replica_id(0))], "in use", "omit");
    let other = format!("replica.advertise_peer={}:7500", site.ip(4));
    refused(replica, &["--set", &other], "peer port is blocked", "--advertise");
    let _other_host = TcpListener::bind((site.ip(4), 7500)).unwrap();
    refused(replica, &["--set", &other], "another host", "--advertise");

    site.set_up(1, &["cluster", "join", replica]).succeeds();
}

#[test]
fn used_expired_and_revoked_invitations_are_refused() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(2, &[]);
    let join = |kind, invitation: &str, cause| {
        assert_refused(
            &site,
            2,
            &[kind, "join", invitation],
            cause,
            &format!("stint {kind} invite"),
        );
    };
    join("cluster", &invitations.replicas[0], "has been used");
    assert!(site.read(0, "log").contains("refused an invitation"));
    // Knowing a member's ID and its invitation is not enough to get its certificate.
    let id = format!("replica.id={}", site.replica_id(1));
    let again = ["cluster", "join", &invitations.replicas[0], "--set", &id];
    assert_refused(&site, 2, &again, "has been used", "stint cluster invite");
    let logged = || site.read(0, "log").matches("refused an invitation").count();
    let before = logged();
    for _ in 0..2 {
        let other =
            ["cluster", "join", &invitations.replicas[0], "--set", "replica.id=00000000abcd"];
        assert_refused(&site, 2, &other, "has been used", "stint cluster invite");
    }
    assert_eq!(logged(), before + 1);

    let open = || {
        let listed = site.admin_json(&["cluster", "invitations"]).unwrap();
        listed["invitations"].as_array().unwrap().clone()
    };
    let brief = site.admin(&["cluster", "invite", "--expires-in", "1s"]).succeeds().out;
    wait_for("the invitation to expire", || Some(open()).filter(|all| all.len() == 2).ok_or("3"));
    join("cluster", brief.trim(), "expired");

    for invitation in open() {
        site.admin(&["cluster", "revoke-invitation", invitation["id"].as_str().unwrap()])
            .succeeds();
    }
    assert!(open().is_empty());
    join("cluster", &invitations.replicas[1], "revoked");
    join("worker", &invitations.worker, "revoked");
    let audit = site.admin(&["audit"]).succeeds().out;
    assert_eq!(audit.matches("RevokeInvitation").count(), 2, "{audit}");
}
