//! The example script that starts a local cluster from configuration files.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::support::program::{STINT, stint};
use crate::support::wait_for;

/// No other test uses these ports, because harness clusters have their own addresses.
const PORT: u16 = 28_310;

fn start(dir: &Path) -> Child {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/local/three-replicas.sh");
    Command::new(script)
        .arg(dir)
        .env("STINT", STINT)
        .env("PORT", PORT.to_string())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .expect("spawn failed")
}

/// Waits until the script reports that the cluster is running.
fn wait_until_it_runs(script: &mut Child) {
    let out = script.stdout.take().expect("no pipe");
    let mut lines = BufReader::new(out).lines().map(|line| line.expect("no line"));
    assert!(
        lines.any(|line| line.starts_with("The cluster is running.")),
        "the cluster did not start"
    );
}

fn stop(mut script: Child) {
    let pid = Pid::from_child(&script);
    kill_process(pid, Signal::TERM).expect("kill failed");
    assert!(script.wait().expect("no end").success(), "the script should exit cleanly on SIGTERM");
}

#[test]
fn local_cluster_script_keeps_its_data_across_runs() {
    let dir = TempDir::new().expect("I/O error");
    let addresses: Vec<_> = (0..3).map(|i| format!("127.0.0.1:{}", PORT + i)).collect();
    let addresses = addresses.join(",");
    let token = dir.path().join("admin.token");
    let call = |args: &[&str]| {
        let token = token.to_str().expect("invalid path");
        stint(&[&["--address", &addresses, "--token-file", token], args].concat())
    };
    let mut script = start(dir.path());
    wait_until_it_runs(&mut script);
    let run = call(&["job", "submit", "hello", "-p", "name=world"]).assert_code(0);
    let id = run.out.trim().to_owned();
    assert_eq!(call(&["job", "wait", &id]).code, Some(0));
    stop(script);
    let run = call(&["--timeout", "1s", "job", "list"]);
    assert_eq!(run.code, Some(6), "a replica still runs: {run:?}");

    let mut script = start(dir.path());
    wait_until_it_runs(&mut script);
    let logs = wait_for("the job's output", || {
        let run = call(&["job", "logs", &id]);
        if run.code == Some(0) { Ok(run.out) } else { Err(run) }
    });
    assert!(logs.contains("hello, world"), "{logs}");
    stop(script);
    assert!(
        fs::read_to_string(dir.path().join("00000000000a.log"))
            .expect("I/O error")
            .contains("stopped")
    );
}
