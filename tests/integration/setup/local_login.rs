//! The command line of a user who has not logged in.

#![cfg(all_tests)]

use std::time::Instant;

use super::contexts::{LAPTOP, assert_fails, run};
use super::site::{Site, finish};

#[test]
fn plain_text_to_a_tls_port_names_the_login() {
    let mut site = Site::on_loopback();
    site.start_cluster(1, &[]);
    // Like the default addresses, these have one replica and a closed port.
    let addresses = format!("{0}:7400,{0}:7401", site.ip(0));
    let began = Instant::now();
    let failed = run(&site, LAPTOP, &[], &["--address", &addresses, "status"]);
    assert!(began.elapsed().as_secs() < 14, "it waited for the whole timeout: {failed:?}");
    assert_fails(&failed, "log in first");
    assert!(!failed.err.contains("Builder"), "{failed:?}");
}

#[test]
#[ignore = "needs root"]
fn a_joined_host_prints_a_working_login_command() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(1, &[]);
    let joined = site.set_up(1, &["cluster", "join", &invitations.replicas[0]]).succeeds();
    site.serve(1);
    site.wait_for_voters(2);

    // The namespace keeps the default addresses away from any cluster on this machine.
    let mut status = std::process::Command::new("unshare");
    status.arg("-n").arg(crate::support::program::under_test()).args(["status", "--timeout=100ms"]);
    status.env_clear().env("STINT_CONFIG", site.path(1, "stint.toml"));
    let failed = finish(status).assert_code(6);
    let login = failed.err.lines().last().unwrap();
    assert!(joined.err.contains(login), "{joined:?} {failed:?}");
    let args: Vec<_> = login.split_whitespace().skip(1).collect();
    run(&site, 1, &[("STINT_TOKEN", site.read(0, "admin.token").trim())], &args).succeeds();
    run(&site, 1, &[], &["token", "list"]).succeeds();
}
