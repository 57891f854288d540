//! Failpoints in one-shot commands. Each command pauses, fails and crashes there, and can then be run again.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::harness::{Cluster, Options};

use super::failing;
use super::places::OF_JOIN;

/// Exercises a failpoint of `stint restore`.
pub(super) fn restore(cluster: &Cluster, backup: &Path, place: &str) {
    let dir = cluster.dir().join(place.replace(':', "-"));
    fs::create_dir(&dir).expect("I/O error");
    let (config, data) = (dir.join("stint.toml"), dir.join("data"));
    let founder = &cluster.replicas[0];
    let text = fs::read_to_string(&founder.config).expect("config I/O failed");
    let text = text.replace(text_of(&founder.data_dir), text_of(&data));
    let text = text.replace("000102030405060708090a0b0c0d0e0f", &"f0".repeat(16));
    fs::write(&config, text).expect("I/O error");
    let args = ["restore", "--config", text_of(&config), text_of(backup)];
    for action in ["pause", "error", "crash"] {
        reach(place, action, &args);
        if action != "pause" {
            assert!(
                !data.join("format.toml").exists(),
                "{place}: a partial data directory looks complete"
            );
            fs::remove_dir_all(&data).expect("I/O error");
            let (code, said) = run("", &args);
            assert_eq!(code, Some(0), "{place} again after {action}: {said}");
        }
        assert!(data.join("format.toml").exists(), "{place}: no data directory was created");
        fs::remove_dir_all(&data).expect("I/O error");
    }
}

/// Exercises the failpoint of `stint cluster join`, which can be retried with the same invitation.
pub(super) fn join(cluster: &mut Cluster, options: &Options) {
    for (number, action) in (4..).zip(["pause", "error", "crash"]) {
        let new = cluster.newcomer(number, options);
        let invitation = cluster.invite(0, "5m");
        let config: PathBuf = cluster.replicas[new].config.clone();
        let args = ["cluster", "join", "--config", text_of(&config), "--invitation", &invitation];
        reach(OF_JOIN, action, &args);
        if action != "pause" {
            let (code, said) = run("", &args);
            assert_eq!(code, Some(0), "joining again after {action}: {said}");
        }
        let answer = cluster.remove(0, new);
        assert_eq!(answer.status, 204, "{answer:?}");
    }
}

/// Runs the command with this action at the failpoint, and asserts that the failpoint was hit.
fn reach(place: &str, action: &str, args: &[&str]) {
    let (code, said) = run(&format!("{place}=1*return({action})"), args);
    let is_hit = said.contains(&format!("failpoint {place}: {action}"));
    assert!(is_hit, "{place} was not reached with {action}: {said}");
    match action {
        "pause" => assert_eq!(code, Some(0), "{place}: {said}"),
        "error" => {
            assert!(code.is_some_and(|code| code != 0), "{place}: {code:?} {said}");
            assert!(
                said.matches("failpoint").count() > 1,
                "{place}: the error should name the cause: {said}"
            );
        }
        _ => assert_eq!(code, None, "{place}: {said}"),
    }
}

/// Runs the program and returns its exit code and stderr.
fn run(failpoints: &str, args: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(failing())
        .args(args)
        .env("FAILPOINTS", failpoints)
        .stdin(Stdio::null())
        .output()
        .expect("spawn failed");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

fn text_of(path: &Path) -> &str {
    path.to_str().expect("invalid path")
}
