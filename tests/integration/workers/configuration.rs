//! A remote worker's configuration file and its systemd notifications.

#![cfg(all_tests)]

use std::os::unix::net::UnixDatagram;

use rustix::process::Signal;
use serde_json::json;

use super::{small_cluster, submit_and_wait, wait_for_list_text};
use crate::support::TIMEOUT;
use crate::support::cluster::path;
use crate::support::program::stint;
use crate::support::remote::RemoteWorker;

#[test]
fn configuration_errors_have_line_numbers() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("worker.toml");
    let config = |verb: &str, text: &str| {
        std::fs::write(&file, text).unwrap();
        stint(&["config", verb, "--config", path(&file), "--set=machine.data_dir=data"])
    };
    let example = include_str!("../../../deploy/worker.example.toml");
    let run = config("check", example);
    assert!(run.out.contains("a worker can start") && run.err.contains("not joined"), "{run:?}");
    let run = config("show", &example.replace("\n#     ", "\n"));
    assert!(run.out.contains("keep_images") && !run.out.contains("[raft]"), "{run:?}");
    for (text, expected_text) in [
        ("[machine]\naddress = 'a:1'", "addresses"),
        ("[machine]\naddresses = ['a']", "a host and a port"),
        ("[machine]\nid = 'web-1'", "12 lower-case hexadecimal digits"),
        ("\n[tls]\nkey = 'own.key'", "certificate and key"),
        ("[worker]\nenabled = false", "nothing to do"),
        ("[worker]\nlabels = { 'a b' = 'c' }", "worker.labels"),
        ("[worker]\ncontainers = { volumes = ['../up'] }", "worker.containers.volumes"),
        ("[actions.a]\ncommand = ['/not/there']", "/not/there"),
    ] {
        let run = config("check", text);
        assert_eq!(run.code, Some(2), "{text}: {run:?}");
        assert!(
            run.err.contains("worker.toml:2:") && run.err.contains(expected_text),
            "{text}: {run:?}"
        );
    }
    for (invitation, expected_text) in
        [("", "stint worker invite"), ("stint_abc", "copied completely")]
    {
        let run =
            stint(&["worker", "run", "--data-dir", path(dir.path()), "--invitation", invitation]);
        assert!(run.code == Some(2) && run.err.contains(expected_text), "{run:?}");
    }
}

#[test]
fn reload_fixes_a_missing_program_in_the_same_epoch() {
    let cluster = small_cluster();
    let file = |program: &str, zone: &str| {
        format!(
            "[worker]\nlease_ttl = '1m'\nlabels.zone = '{zone}'\n[actions.own]\ncommand = ['{program}']\n"
        )
    };
    let remote = RemoteWorker::new(&cluster, &file("/not/there", "eu")).start(&cluster);
    let epoch = remote.wait_for_status(&cluster, "running")["epoch"].clone();
    remote.wait_for_text("log", "/not/there");
    wait_for_list_text(&cluster, "/not/there");

    remote.write("worker.toml", "[worker");
    remote.signal(Signal::HUP);
    remote.wait_for_text("log", "keeping the current one");
    remote.write("worker.toml", &file("true", "us"));
    remote.signal(Signal::HUP);
    submit_and_wait(&cluster, "done", &json!({"action": "own", "where": "zone == us"}));
    let worker = remote.wait_for(&cluster, "no warning", |worker| worker["warnings"][0].is_null());
    assert_eq!(worker["epoch"], epoch);
}

#[test]
fn systemd_gets_ready_watchdog_and_stopping() {
    let cluster = small_cluster();
    let mut remote = RemoteWorker::with_args(&["--set=log.format=json"]);
    let socket = UnixDatagram::bind(remote.file("notify")).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    remote.env_vars = vec![
        ("STINT_INVITATION", cluster.invite_workers(&[]).remove(1)),
        ("NOTIFY_SOCKET", path(&remote.file("notify")).to_owned()),
        ("WATCHDOG_USEC", "3000000".to_owned()),
    ];
    let wait_for_message = |word: &str| {
        let mut bytes = [0; 64];
        let is_match =
            |_| socket.recv(&mut bytes).map(|_| bytes.starts_with(word.as_bytes())).unwrap();
        assert!((0..TIMEOUT.as_secs()).any(is_match), "{word}");
    };
    remote.spawn(&cluster);
    wait_for_message("READY=1");
    wait_for_message("WATCHDOG=1");
    remote.signal(Signal::TERM);
    wait_for_message("STOPPING=1");
    drop(socket);
    assert_eq!(remote.wait_for_exit(), Some(0));
    assert!(remote.read("log").lines().all(|line| line.starts_with('{')));
}
