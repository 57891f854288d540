//! Notifiers, limits and alarms in declaration files: across sets, in exports and during a confirmation
//! prompt.

#![cfg(all_tests)]

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};

use pty_process::blocking::Command;
use serde_json::json;

use crate::support::cluster::path;
use crate::support::program::STINT;
use crate::support::{Cluster, Options, wait_for};

const BASE: &str = r#"set = "base"
[notifiers.chat]
webhook = { url = "{secret:chat}", form = "slack" }
[notifiers.one]
action = "page"
[notifiers.two]
action = "page"
[limits.database]
max_running = 5
[actions.page]
command = ["true", "{param:event}"]
"#;

const SHOP: &str = r#"set = "shop"
[defaults]
notify.success = "one"
[checks.old]
expect_every = "25h"
[actions.sync]
shell = "true"
uses = "database"
[[actions.sync.schedules]]
schedule = "@every 1000h"
late = "10m"
"#;

fn cluster() -> Cluster {
    let worker = "declared_actions = true";
    let cluster = Cluster::start(&Options { worker, ..Options::one_replica() });
    cluster.wait_for_newest_level();
    apply_diff(&cluster, BASE, &[]);
    apply_diff(&cluster, SHOP, &[]);
    cluster
}

/// Applies a text and returns the printed diff.
fn apply_diff(cluster: &Cluster, text: &str, options: &[&str]) -> String {
    let run = cluster.try_apply(text, options);
    assert_eq!(run.code, Some(0), "{text}{run:?}");
    run.out
}

#[test]
fn changes_to_rules_never_leave_dangling_references() {
    let cluster = cluster();
    for set in ["base", "shop"] {
        let exported = cluster.stint_ok(&["export", "--set", set]).out;
        assert_eq!(apply_diff(&cluster, &exported, &["--prune"]), "");
    }
    for (text, expected_text) in [
        ("set = 'base'", "limit \"database\" would be removed, but is still needed by the action"),
        ("set = 'base'\nnotifiers.one.action = 'page'", "jobs.toml:2:15: notifiers.one.action: "),
        (&BASE.replace("param:event", "param:team"), "the parameter \"team\" is missing"),
        (&format!("{BASE}only_declared = true"), "could never run \"page\""),
        (&format!("{BASE}parameters.event.values = ['a']"), "\"event\" accepts none of failure"),
        (&SHOP.replace("uses = \"database", "concurrency_key = \"{param:a}"), "cannot be filled"),
    ] {
        let run = cluster.try_apply(text, &["--prune"]);
        assert!(run.code == Some(1) && run.err.contains(expected_text), "{expected_text}: {run:?}");
    }
    let dir = cluster.dir().join("jobs");
    fs::create_dir(&dir).expect("I/O error");
    fs::write(dir.join("a.toml"), SHOP.replace("database", "db")).expect("I/O error");
    let extra = "[[actions.sync.schedules]]\nname = 'b'\nschedule = '@daily'\nnotify.late = 'who'";
    fs::write(dir.join("b.toml"), extra).expect("I/O error");
    let output = cluster.stint(&["apply", path(&dir)]).err;
    for expected_text in ["a.toml:8:1: actions.sync.uses: there is no [limits.db]", "b.toml:4:8: "]
    {
        assert!(output.contains(expected_text), "{output}");
    }

    // Removing a key deletes it, but keeps what another set declared for the same action.
    apply_diff(&cluster, "set = 'night'\nactions.sync.slow = '1h'", &[]);
    let fewer = apply_diff(&cluster, &SHOP.replace("uses", "# uses"), &[]);
    assert_eq!(fewer, "~ action sync\n    - uses = [\"database\"]\n");
    apply_diff(&cluster, "set = 'night'", &["--prune"]);

    cluster.stint_ok(&["cron", "delete", "sync"]);
    assert!(cluster.stint_ok(&["export"]).out.contains("#   late = \"10m\""));
    let prune_one_action =
        json!({"text": "set = 'shop'", "prune": true, "action": "sync"}).to_string();
    cluster.assert_post(0, "/api/v0/declarations", &prune_one_action, 200);
    let remaining = cluster.stint_ok(&["export", "--set", "shop"]).out;
    assert!(
        !remaining.contains("sync")
            && remaining.contains("[defaults]")
            && remaining.contains("[checks.old]")
    );

    assert!(
        apply_diff(&cluster, BASE, &["--set", "shop", "--take-over", "--keep"])
            .starts_with("~ notifier chat\n    - set")
    );
    assert_eq!(apply_diff(&cluster, "set = 'base'", &["--prune"]), "");
    apply_diff(&cluster, "set = 'shop'", &["--prune"]);
    assert_eq!(cluster.stint_ok(&["export"]).out, "set = \"default\"\n");
    assert!(!cluster.stint_ok(&["queue", "list"]).out.contains("chat"));
}

#[test]
fn export_of_several_sets_keeps_their_notifiers() {
    let cluster = cluster();
    let night = "set = 'night'\ndefaults.notify.success = 'two'\n\
                 [[actions.sync.schedules]]\nname = 'night'\nschedule = '@every 1000h'";
    apply_diff(&cluster, night, &[]);
    apply_diff(&cluster, "defaults.notify.success = 'chat'", &[]);
    for round in 1..=2 {
        cluster.stint_ok(&["cron", "run", "sync"]);
        cluster.stint_ok(&["cron", "run", "sync", "--name", "night"]);
        wait_for("a notification of each schedule", || {
            let jobs = cluster.list(0, "action=page")?;
            let counts = [("", "one"), ("night", "two")].map(|(schedule, notifier)| {
                let all = jobs.iter().map(|job| &job["parameters"]);
                all.filter(|item| item["schedule"] == schedule && item["notifier"] == notifier)
                    .count()
            });
            if counts == [round; 2] { Ok(()) } else { Err(format!("{jobs:?}")) }
        });
        let diff = apply_diff(&cluster, &cluster.stint_ok(&["export"]).out, &["--prune"]);
        assert_eq!(diff, "");
    }
}

#[test]
fn prompt_repeats_if_the_plan_grew_meanwhile() {
    let cluster = cluster();
    let file = cluster.dir().join("nothing.toml");
    fs::write(&file, "set = 'shop'").expect("I/O error");
    let (pty, pts) = pty_process::blocking::open().expect("no pty");
    let args = ["apply", path(&file), "--prune", "--address", &cluster.addresses()];
    let mut child = Command::new(STINT).args(args).spawn(pts).expect("spawn failed");
    let mut lines = BufReader::new(&pty).lines().map_while(Result::ok);
    let mut read_prompt =
        || lines.by_ref().take_while(|line| !line.contains("Type yes")).collect::<String>();
    assert!(read_prompt().contains("- check old"));

    apply_diff(&cluster, "set = 'shop'\n[checks.new]", &["--keep"]);
    (&pty).write_all(b"yes\n").expect("I/O error");
    assert!(read_prompt().contains("- check new"));
    assert!(
        cluster.stint_ok(&["export", "--set=shop"]).out.contains("[checks.old]"),
        "nothing should be applied yet"
    );

    // An unrelated change does not cause another prompt.
    apply_diff(&cluster, "set = 'other'\n[checks.other]", &[]);
    (&pty).write_all(b"yes\n").expect("I/O error");
    assert!(read_prompt().contains("done: 0 new, 0 changed, 5 removed"));
    assert!(child.wait().expect("wait failed").success());
}
