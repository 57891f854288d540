//! `stint dev` with a custom actions file.

#![cfg(all_tests)]

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;

use rustix::process::Signal;

use crate::support::program::{STINT, signal, stint};
use crate::support::{TIMEOUT, http, wait_for};

#[test]
fn dev_reloads_actions_and_its_suggested_commands_work() {
    let dir = tempfile::tempdir().expect("no temp dir");
    let actions = dir.path().join("actions.toml");
    fs::write(dir.path().join("main.key"), "a-test-secret-0123\r\n").expect("I/O error");
    let hello = "\u{feff}[webhook]\r\nsecret_files = { main = \"main.key\" }\r\n\
                 [actions.hello]\r\ncommand = [\"echo\", \"hello\"]\r\n";
    fs::write(&actions, hello).expect("I/O error");
    // Stay below the ephemeral port range.
    let base = 20_010 + std::process::id() % 8_000;
    let mut dev = Command::new(STINT)
        .args(["dev", "--actions", actions.to_str().expect("invalid path")])
        .args(["--client-port", &base.to_string(), "--peer-port", &(base + 3).to_string()])
        .env("STINT_REPLICA__ALLOWED_ORIGINS", "['http://dev.example.org']")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("spawn failed");
    let out = BufReader::new(dev.stdout.take().expect("no pipe"));
    let (sender, lines) = channel();
    std::thread::spawn(move || {
        out.lines().map_while(Result::ok).for_each(|line| drop(sender.send(line)));
    });
    let next = |expected: &str| loop {
        let line =
            lines.recv_timeout(TIMEOUT).unwrap_or_else(|_| panic!("no line with {expected}"));
        if line.contains(expected) {
            return line;
        }
    };
    let replica = next("000000000001");
    let pid =
        replica.split_whitespace().nth(2).and_then(|pid| pid.parse().ok()).expect("invalid PID");

    // The suggested command works verbatim.
    let suggested = next(" job submit ");
    assert!(suggested.contains(" job submit hello --follow"), "{suggested}");
    let run = Command::new("sh").args(["-c", &suggested]).output().expect("spawn failed");
    assert_eq!(String::from_utf8_lossy(&run.stdout), "hello\n", "{suggested}: {run:?}");

    fs::write(&actions, format!("{hello}[actions.more]\r\ncommand = [\"true\"]\r\n"))
        .expect("I/O error");
    signal(dev.id(), Signal::HUP);
    let address = format!("127.0.0.1:{base}");
    wait_for("the new action", || {
        let run = stint(&["--address", &address, "action", "list"]);
        if run.out.contains("more ") { Ok(()) } else { Err(run) }
    });

    // The setting that a refusal suggests works too.
    assert_eq!(http::status_by_name(&address, "dev.example.org"), 200);
    assert_eq!(http::status_by_name(&address, "site.example"), 403);

    signal(pid, Signal::KILL);
    let restart_command = next(" serve --config ");
    let mut restarted = Command::new("sh")
        .args(["-c", &format!("exec {}", restart_command.trim())])
        .stderr(Stdio::null())
        .spawn()
        .expect("spawn failed");
    wait_for("the replica to be back", || http::get(&address, "/readyz").map(drop));
    signal(dev.id(), Signal::INT);
    let code = dev.wait().expect("wait failed").code();
    assert_eq!(code, Some(0));
    assert!(restarted.wait().expect("wait failed").success());
}
