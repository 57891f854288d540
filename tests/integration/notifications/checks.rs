//! Alarms that another worker or run must not hide, and compatibility with healthchecks.io clients.

#![cfg(all_tests)]

use std::fs;
use std::process::Command;

use super::servers::Receiver;
use super::{apply, cluster};
use crate::support::cluster::path;
use crate::support::program::under_test;
use crate::support::{Cluster, http, text, wait_for};

fn status(cluster: &Cluster) -> String {
    let all = cluster.get_json(0, "/api/v0/checks");
    text(&all["checks"][0]["status"]).to_owned()
}

#[test]
fn everywhere_schedule_alerts_about_a_stopped_worker() {
    let workers =
        [1, 2, 3].map(|n| format!("declared_actions = true\nlabels = {{ host = 'web{n}' }}"));
    let mut cluster = cluster(&workers.each_ref().map(String::as_str));
    let ops = Receiver::start(0);
    let file = format!(
        "notifiers.ops.webhook.url = '{}'\ndefaults.notify = {{ failure = 'ops', recovery = 'ops' }}\n\
         [actions.pinned]\nshell = 'exit 3'\nwhere = 'host == web1'\n\
         [actions.rotate]\nshell = 'true'\n\
         schedules = [{{ schedule = '@every 1s', everywhere = true, expect_every = '5s' }}]",
        ops.url
    );
    apply(&cluster, &file);
    cluster.stop(2);
    assert_eq!(
        ops.wait_for_title(&["rotate has not succeeded in time on", "web3"])["event"],
        "missing"
    );
    super::submit(&cluster, "pinned");
    assert_eq!(ops.wait_for_title(&["pinned failed with exit code 3 on web1"])["host"], "web1");
    assert!(!ops.titles().concat().contains("has recovered"), "{:?}", ops.titles());
    cluster.spawn(2);
    ops.wait_for_title(&["rotate has recovered"]);
}

#[test]
fn a_short_run_does_not_hide_a_hanging_one() {
    let cluster = cluster(&["declared_actions = true"]);
    let ops = Receiver::start(0);
    let checks = "defaults.notify.failure = 'ops'\nchecks.feed.slow = '3s'";
    apply(&cluster, &format!("notifiers.ops.webhook.url = '{}'\n{checks}", ops.url));
    let end = cluster.dir().join("end");
    let script =
        format!("for i in $(seq 1200); do test -e {} && break; sleep 0.1; done", path(&end));
    let mut hanging = Command::new(under_test())
        .args(["--address", &cluster.addresses(), "check", "feed", "--", "/bin/sh", "-c", &script])
        .spawn()
        .expect("process error");
    wait_for("the check to start", || {
        Some(status(&cluster)).filter(|state| state != "new").ok_or("new")
    });
    assert_eq!(cluster.stint(&["check", "feed", "--", "/bin/true"]).code, Some(0));
    ops.wait_for_title(&["feed is slow"]);
    fs::write(end, "").expect("I/O error");
    assert!(hanging.wait().expect("wait failed").success());
    assert_eq!(status(&cluster), "ok");
}

#[test]
fn a_check_accepts_head_log_and_run_ids() {
    let cluster = cluster(&[""]);
    apply(&cluster, "checks.feed.slow = '1h'");
    let address = &cluster.replicas[0].address;
    let url = cluster
        .stint(&["check", "feed", "--url"])
        .out
        .trim()
        .replace(&format!("http://{address}"), "");
    let post = |end: &str| {
        http::post(address, &format!("{url}{end}"), "half way").expect("request failed").status
    };
    assert_eq!((post("/log"), &*status(&cluster)), (200, "new"));
    assert_eq!(
        http::request(address, "HEAD", &url, None, None).expect("request failed").status,
        200
    );
    assert_eq!(status(&cluster), "ok");
    for (end, expected) in [
        ("/start?rid=a", "running"),
        ("/start?rid=a", "running"),
        ("?rid=b", "running"),
        ("?rid=a", "ok"),
    ] {
        assert_eq!((post(end), &*status(&cluster)), (200, expected), "{end}");
    }
    assert_eq!(post(&format!("/start?rid={}", "a".repeat(65))), 400);
}
