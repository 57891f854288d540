//! `stint login` and `stint context`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use super::site::{Site, finish};
use crate::support::program::CommandOutput;

/// The host of a user who has only the `stint` program.
pub(super) const LAPTOP: usize = 4;

pub(super) fn run(
    site: &Site,
    host: usize,
    variables: &[(&str, &str)],
    args: &[&str],
) -> CommandOutput {
    let mut command = site.command(host);
    for name in ["STINT_ADDRESS", "STINT_CA", "STINT_CONTEXT"] {
        command.env_remove(name);
    }
    command.envs(variables.iter().copied()).args(args);
    finish(command)
}

#[track_caller]
pub(super) fn assert_fails(run: &CommandOutput, text: &str) {
    assert!(run.code != Some(0) && run.err.contains(text), "{run:?}");
}

#[cfg(all_tests)]
#[test]
fn a_context_replaces_the_cluster_options() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(2, &[]);
    let knows_second = || site.read(0, "user/stint/contexts.toml").contains(&site.ip(1));
    assert!(!knows_second());
    run(&site, 0, &[], &["cluster", "status"]).succeeds();
    assert!(knows_second());
    run(&site, 0, &[], &["token", "list"]).succeeds();

    let stint = |args: &[&str]| run(&site, LAPTOP, &[], args);
    let (address, token) = (format!("{}:7400", site.ip(0)), site.path(0, "admin.token"));
    let fingerprint = invitations.worker.rsplit('/').next().unwrap();
    let wrong = format!("sha256:{}", "0".repeat(64));
    let login = ["login", &address, "--name", "shop", "--fingerprint"];
    assert_fails(&stint(&[&login[..], &[&wrong, "--token-file", &token]].concat()), "fingerprint");
    assert_fails(&stint(&[&login[..], &[fingerprint]].concat()), "needs a token");
    let bad_token = stint(&[&login[..], &[fingerprint, "--token", "wrong"]].concat());
    assert_fails(&bad_token, "this token is not valid");
    assert_fails(&stint(&["login", &address]), "pass --fingerprint");
    assert_fails(&stint(&["login", &format!("http://{address}")]), "this cluster uses TLS");
    assert_fails(&stint(&["login", "replica.invalid:7400"]), "no token was sent");
    let file = site.path(LAPTOP, "user/stint/contexts.toml");
    assert!(!fs::exists(&file).unwrap(), "a failed login saved something");

    stint(&[&login[..], &[fingerprint, "--token-file", &token]].concat()).succeeds();
    stint(&["token", "list"]).succeeds();
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o077, 0);
    let secret = site.read(0, "admin.token");
    let listed = stint(&["context", "list"]).succeeds().out;
    assert!(listed.contains(&site.ip(1)) && !listed.contains(secret.trim()), "{listed}");

    // A given address does not get the context's token, and a given token wins.
    let ca = site.path(0, "first-ca.pem");
    assert_fails(&stint(&["--address", &address, "--ca", &ca, "token", "list"]), "token");
    let elsewhere = [("STINT_TOKEN", "wrong"), ("STINT_ADDRESS", "127.0.0.1:1")];
    assert_fails(&run(&site, LAPTOP, &elsewhere[..1], &["token", "list"]), "token");
    run(&site, LAPTOP, &elsewhere, &["token", "list", "--context", "shop"]).succeeds();

    // A job uses no context. Its id is empty while an application is loaded.
    for id in ["00000000-0000-4000-8000-000000000000", ""] {
        let job = |args: &[&str]| run(&site, LAPTOP, &[("STINT_JOB_ID", id)], args);
        assert_fails(&job(&["token", "list"]), "submits =");
        assert_fails(&job(&["token", "list", "--context", "shop"]), "submits =");
        assert_fails(&job(&["top", "--once"]), "submits =");
        job(&["token", "list", "--address", &address, "--ca", &ca, "--token-file", &token])
            .succeeds();
    }

    stint(&["context", "unset"]).succeeds();
    assert!(!stint(&["context", "list"]).succeeds().out.contains('*'));
    run(&site, LAPTOP, &[("STINT_CONTEXT", "shop")], &["token", "list"]).succeeds();
    stint(&["context", "use", "shop"]).succeeds();
    stint(&["token", "list"]).succeeds();
    stint(&["context", "delete", "shop"]).succeeds();
    assert_fails(&stint(&["--context", "shop", "status"]), "there is no context");
    assert_eq!(fs::read_dir(site.path(LAPTOP, "user/stint")).unwrap().count(), 1);

    fs::write(&file, format!("[contexts.a]\naddresses = \"{}\"\n", secret.trim())).unwrap();
    let damaged = stint(&["status"]);
    assert_fails(&damaged, "contexts.toml: line 2");
    assert!(!damaged.err.contains(secret.trim()), "{damaged:?}");
}
