//! Setup on separate hosts, each with its own network namespace and clock.

#![cfg(all_tests)]

use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::time::Instant;

use super::bad_input::assert_refused;
use super::site::{Site, finish};
use crate::support::{print, wait_for};

#[test]
#[ignore = "needs root"]
fn five_empty_hosts_run_a_job() {
    let mut site = Site::in_namespaces();
    site.namespaces.as_ref().unwrap().use_real_clocks();
    let began = Instant::now();

    let invitations = site.start_cluster(3, &[]);
    for host in [3, 4] {
        site.join_worker(host, &invitations.worker);
    }
    site.run_job();

    wait_for("five running workers", || {
        let listed = site.admin_json(&["worker", "list", "--status", "running"]).unwrap();
        if listed["workers"].as_array().unwrap().len() == 5 { Ok(()) } else { Err(listed) }
    });
    print(&format!("from five empty hosts to a finished job in {:.1?}", began.elapsed()));
}

#[test]
#[ignore = "needs root"]
fn a_host_with_a_skewed_clock_cannot_join() {
    let mut site = Site::in_namespaces();
    let invitations = site.start_cluster(1, &[]);
    // The certificates are valid for the first clock, expired for the second, and not yet valid for the third.
    for seconds in [300, 100 * 86_400, -400 * 86_400] {
        site.namespaces.as_ref().unwrap().set_clock(1, seconds);
        for (kind, invitation) in
            [("cluster", &invitations.replicas[0]), ("worker", &invitations.worker)]
        {
            assert_refused(&site, 1, &[kind, "join", invitation], "clock", "ynchronize");
        }
    }
}

#[test]
#[ignore = "needs root"]
fn a_cluster_starts_after_its_certificates_expired() {
    let mut site = Site::in_namespaces();
    let invitations = site.start_cluster(2, &["--set", "tls.certificate_lifetime=1d"]);
    site.join_worker(2, &invitations.worker);
    for host in 0..3 {
        site.kill(host);
    }
    for host in 0..3 {
        site.namespaces.as_ref().unwrap().set_clock(host, 400 * 86_400);
        site.serve(host);
    }
    site.wait_for_voters(2);
    site.apply("[actions.later]\nshell = 'true'\n");
    site.admin(&["job", "submit", "later", "--wait"]).succeeds();
}

#[test]
#[ignore = "needs root"]
fn a_rotation_survives_one_wrong_clock() {
    let mut site = Site::in_namespaces();
    site.start_cluster(3, &["--set", "tls.certificate_lifetime=1d"]);
    let (address, ca) = (format!("{}:7400", site.ip(2)), site.path(0, "first-ca.pem"));
    for days in [3, -3, 500] {
        site.namespaces.as_ref().unwrap().set_clock(2, days * 86_400);
        site.wait_until_ready(2);
        let mut rotate = site.command(0);
        rotate.args(["--address", &address, "--ca", &ca, "--timeout", "1m"]);
        rotate.args(["--token-file", &site.path(0, "admin.token")]);
        rotate.args(["cluster", "rotate-authority", "--wait"]);

        finish(rotate).succeeds();

        site.wait_for_rotation(&[0, 1, 2]);
        for host in 0..3 {
            site.restart(host);
        }
        (0..3).for_each(|host| site.wait_until_ready(host));
    }
}

#[test]
#[ignore = "needs root"]
fn root_leaves_the_data_to_the_directorys_owner() {
    const USER: u32 = 65_534;
    let mut site = Site::in_namespaces();
    let invitations = site.start_cluster(1, &[]);
    let commands = [
        ["cluster", "join", &invitations.replicas[0]],
        ["worker", "join", &invitations.worker],
        ["cluster", "create", "--replicas=1"],
    ];
    for (host, args) in (1..).zip(commands) {
        let data = site.path(host, "data");
        fs::create_dir_all(&data).unwrap();
        chown(&data, Some(USER), Some(USER)).unwrap();
        site.set_up(host, &args).succeeds();
        let owner = |entry: std::io::Result<fs::DirEntry>| entry.unwrap().metadata().unwrap().uid();
        let owners: Vec<_> = fs::read_dir(&data).unwrap().map(owner).collect();
        assert!(
            !owners.is_empty() && owners.iter().all(|uid| *uid == USER),
            "{args:?}: {owners:?}"
        );
    }
}
