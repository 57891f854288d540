//! Failpoints in one-shot commands. Each command pauses, fails and crashes there, and can then be run again.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::support::cluster::path;
use crate::support::program::failpoints_program;
use crate::support::{Cluster, Options};

use super::catalog::JOIN_FAILPOINT;

/// Exercises a failpoint of `stint restore`.
pub(super) fn restore(cluster: &Cluster, backup: &Path, failpoint: &str) {
    let data = cluster.dir().join(failpoint.replace(':', "-"));
    let config = cluster.restore_config(&data);
    let args = ["restore", "--config", path(&config), path(backup)];
    for action in ["pause", "error", "crash"] {
        exercise(failpoint, action, &args);
        if action != "pause" {
            assert!(
                !data.join("format.toml").exists(),
                "{failpoint}: a partial data directory looks complete"
            );
            fs::remove_dir_all(&data).expect("I/O error");
            let (code, message) = run("", &args);
            assert_eq!(code, Some(0), "{failpoint} again after {action}: {message}");
        }
        assert!(data.join("format.toml").exists(), "{failpoint}: no data directory was created");
        fs::remove_dir_all(&data).expect("I/O error");
    }
}

/// Exercises the failpoint of `stint cluster join`, which can be retried with the same invitation.
pub(super) fn join(cluster: &mut Cluster, options: &Options) {
    for (number, action) in (4..).zip(["pause", "error", "crash"]) {
        let new = cluster.new_replica(number, options);
        let invitation = cluster.invite(0, "5m");
        let config: PathBuf = cluster.replicas[new].config.clone();
        let args = ["cluster", "join", "--config", path(&config), "--invitation", &invitation];
        exercise(JOIN_FAILPOINT, action, &args);
        if action != "pause" {
            let (code, message) = run("", &args);
            assert_eq!(code, Some(0), "joining again after {action}: {message}");
        }
        let response = cluster.remove(0, new);
        assert_eq!(response.status, 204, "{response:?}");
    }
}

/// Runs the command with this action at the failpoint, and asserts that the failpoint was hit.
fn exercise(failpoint: &str, action: &str, args: &[&str]) {
    let (code, message) = run(&format!("{failpoint}=1*return({action})"), args);
    let is_hit = message.contains(&format!("failpoint {failpoint}: {action}"));
    assert!(is_hit, "{failpoint} was not reached with {action}: {message}");
    match action {
        "pause" => assert_eq!(code, Some(0), "{failpoint}: {message}"),
        "error" => {
            assert!(code.is_some_and(|code| code != 0), "{failpoint}: {code:?} {message}");
            assert!(
                message.matches("failpoint").count() > 1,
                "{failpoint}: the error should name the cause: {message}"
            );
        }
        _ => assert_eq!(code, None, "{failpoint}: {message}"),
    }
}

/// Runs the program and returns its exit code and stderr.
fn run(failpoints: &str, args: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(failpoints_program())
        .args(args)
        .env("FAILPOINTS", failpoints)
        .stdin(Stdio::null())
        .output()
        .expect("spawn failed");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}
