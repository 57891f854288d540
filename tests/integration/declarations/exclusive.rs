//! Name conflicts between declaration sets: `--take-over`, and `exclusive = false`.

#![cfg(all_tests)]

use serde_json::json;

use crate::support::program::CommandOutput;
use crate::support::{Cluster, Options};

fn cluster() -> Cluster {
    let cluster = Cluster::start(&Options::one_replica());
    cluster.wait_for_newest_level();
    cluster
}

/// A set with the action `backup`, whose command names the set.
fn backup(set: &str, keys: &str) -> String {
    format!("set = '{set}'\n{keys}\n[actions.backup]\nshell = 'backup {set}'\n")
}

fn assert_applies(cluster: &Cluster, text: &str, options: &[&str]) -> CommandOutput {
    let run = cluster.try_apply(text, options);
    assert_eq!(run.code, Some(0), "{text}{run:?}");
    run
}

fn export(cluster: &Cluster, set: &str) -> String {
    cluster.stint(&["export", "--set", set]).out
}

#[test]
fn name_conflict_with_an_exclusive_set_needs_take_over() {
    let mut cluster = cluster();
    assert_applies(&cluster, &backup("web", ""), &[]);
    for options in [&[][..], &["--dry-run"]] {
        let run = cluster.try_apply(&backup("db", "exclusive = false"), options);
        let expected_text = "jobs.toml:3:10: action backup belongs to the set \"web\": rename it";
        assert!(run.code == Some(1) && run.err.contains(expected_text), "{run:?}");
    }
    let taken = assert_applies(&cluster, &backup("db", "exclusive = true"), &["--take-over"]);
    assert!(taken.out.starts_with("~ set db\n    + exclusive = true\n"), "{taken:?}");

    // The set stays exclusive even if a later file omits the `exclusive` key.
    assert_eq!(cluster.stop(0), Some(0));
    cluster.spawn(0);
    cluster.wait_until_healthy();
    assert_eq!(assert_applies(&cluster, &backup("db", ""), &[]).out, "");
    assert_eq!(assert_applies(&cluster, &export(&cluster, "db"), &["--prune"]).out, "");
    let post = |take_over: bool| {
        let body = json!({"text": backup("web", ""), "takeOver": take_over});
        cluster.post(0, "/api/v0/declarations", &body.to_string()).expect("request failed").status
    };
    assert_eq!(post(false), 400);
    assert!(export(&cluster, "db").contains("backup db"));
    assert_eq!(post(true), 200);
    assert!(export(&cluster, "web").contains("backup web"));

    let run = assert_applies(&cluster, "set = 'db'\nexclusive = false", &[]);
    assert_eq!(run.out, "~ set db\n    - exclusive = true\n    + exclusive = false\n");
    assert_eq!(export(&cluster, "db"), "set = \"db\"\nexclusive = false\n");
    assert_applies(&cluster, "set = 'db'", &["--prune"]);
    assert_eq!(export(&cluster, "db"), "set = \"db\"\n");
}

#[test]
fn a_set_takes_over_only_if_neither_is_exclusive() {
    let cluster = cluster();
    let shared = "exclusive = false";
    assert!(!assert_applies(&cluster, &backup("web", shared), &[]).err.contains("WARNING"));
    cluster.try_apply(&backup("db", ""), &[]).assert_code(1);
    let run = assert_applies(&cluster, &backup("db", shared), &[]);
    let expected_text = "WARNING: the set \"db\" takes over from the set \"web\"";
    assert!(run.err.contains(expected_text) && run.err.contains("action backup"), "{run:?}");
    assert!(export(&cluster, "db").contains("backup db"));
}

#[test]
fn exclusive_sets_share_only_identical_declarations() {
    let cluster = cluster();
    let shared = "limits.lock.max_running = 1\ncalendars.off.dates = ['2030-01-01']\n\
                  notifiers.chat.webhook.url = 'https://chat.invalid/a'\n";
    let unshared = "checks.tape = {}\nactions.noop.max_running = 2\n\
               [[actions.noop.schedules]]\nschedule = '@yearly'";
    assert_applies(&cluster, &format!("set = 'web'\n{shared}{unshared}"), &[]);
    let before = export(&cluster, "web");
    assert_applies(&cluster, &backup("db", shared).replace("shell", "uses = 'lock'\nshell"), &[]);
    assert_eq!(export(&cluster, "web"), before);

    let other = shared.replace("= 1", "= 2").replace("01-01", "01-02").replace("/a", "/b");
    let run = cluster.try_apply(&format!("set = 'db'\n{other}{unshared}"), &[]);
    for subject in [
        "limit lock",
        "calendar off",
        "notifier chat",
        "check tape",
        "action noop",
        "schedule of noop",
    ] {
        assert!(run.err.contains(&format!("{subject} belongs to")), "{subject}: {run:?}");
    }
}
