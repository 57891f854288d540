//! The overview of a day, tags, and the counts above the job list.

#![cfg(all_tests)]

use serde_json::{Value, json};

use crate::support::{Cluster, Options, text, wait_for};

const TAGGED: &str = "set = 'shop'
[actions.dump]
shell = 'true'
tags = ['nightly', 'db']
schedules = [{ schedule = '0 0 29 2 *' }]
[actions.load]
tags = ['nightly']
steps.copy.shell = 'true'
[actions.plain]
shell = 'true'
schedules = [{ schedule = '0 0 29 2 *' }]
";

fn cluster(file: &str) -> Cluster {
    let actions = "[actions.own]\ncommand = ['true']\ntags = ['db']";
    let options = Options { worker: "declared_actions = true", actions, ..Options::one_replica() };
    let cluster = Cluster::start(&options);
    cluster.wait_for_newest_level();
    cluster.try_apply(file, &["--yes"]).assert_code(0);
    cluster
}

fn run(cluster: &Cluster, job: &Value) -> String {
    let id = cluster.submit(0, &job.to_string());
    cluster.wait_for_finish(0, &id);
    id
}

/// Returns one field of each item, joined with spaces.
fn column(items: &Value, field: &str) -> String {
    let all = items.as_array().expect("not a list").iter();
    all.map(|item| item[field].to_string().replace('"', "")).collect::<Vec<_>>().join(" ")
}

#[test]
fn lists_filter_by_tag_or_set() {
    let cluster = cluster(TAGGED);
    for action in ["dump", "load", "plain", "own"] {
        run(&cluster, &json!({"action": action}));
    }
    for (list, query, field, expected) in [
        ("actions", "tag=db", "name", "dump own"),
        ("actions", "tag=db&set=shop", "tags", "[db,nightly]"),
        ("crons", "tag=nightly", "tags", "[db,nightly]"),
        ("crons", "set=other", "action", ""),
        ("jobs", "tag=db", "action", "own dump"),
        ("jobs", "tag=nightly&action=load.copy", "status", "done"),
        ("jobs", "set=shop&limit=1", "action", "plain"),
        ("jobs", "tag=unknown", "action", ""),
    ] {
        let page = cluster.get_json(0, &format!("/api/v0/{list}?{query}"));
        assert_eq!(column(&page[list], field), expected, "{list}?{query}");
    }
    let bulk = r#"{"operation":"delete","filter":{"tag":"db","status":"done"}}"#;
    cluster.assert_post(0, "/api/v0/jobs/bulk", bulk, 200);
    let left = cluster.get_json(0, "/api/v0/jobs?status=done");
    let left = column(&left["jobs"], "action");
    assert!(left.contains("plain") && !left.contains("dump") && !left.contains("own"), "{left}");
    for command in ["action", "cron"] {
        let listed = cluster.stint_ok(&[command, "list", "--tag", "db", "--set", "shop"]).out;
        assert!(listed.contains("dump") && listed.lines().count() == 2, "{listed}");
    }
    cluster.try_apply(&TAGGED.replace("['nightly']", "['weekly']"), &["--yes"]).assert_code(0);
    assert_eq!(cluster.get_json(0, "/api/v0/actions/load")["tags"], json!(["weekly"]));
    let refused = cluster.try_apply(&TAGGED.replace("'db'", "'a b'"), &["--yes"]);
    assert!(refused.err.contains("actions.dump.tags: \"a b\": a name must be"), "{refused:?}");
}

#[test]
fn a_failure_stays_listed_after_many_successes() {
    let cluster = cluster(TAGGED);
    let sleep = |seconds: &str| json!({"action": "sleep", "parameters": {"seconds": seconds}});
    let failing = run(&cluster, &json!({"action": "false"}));
    let early = run(
        &cluster,
        &json!({"action": "sleep", "parameters": {"seconds": "600"}, "deadline": "1s"}),
    );
    run(&cluster, &json!({"action": "load"}));
    let batch = json!({"jobs": vec![sleep("0"); 110]});
    cluster.assert_post(0, "/api/v0/jobs/batch", &batch.to_string(), 202);
    let day = wait_for("all jobs to be counted", || {
        let day = cluster.get_json(0, "/api/v0/overview");
        if day["runs"] == 113 { Ok(day) } else { Err(day.to_string()) }
    });
    assert_eq!(column(&day["failed"], "jobID"), format!("{failing} {early}"));
    assert_eq!(column(&day["failed"], "recovered"), "false true");
    assert_eq!(column(&day["failed"], "unresolved"), "1 1");
    assert_eq!([&day["failures"], &day["failedActions"]], [2, 2]);
    let slowest = day["slowest"].as_array().unwrap().iter().map(|run| run["durationMs"].as_u64());
    assert!(slowest.clone().rev().is_sorted() && slowest.max() >= Some(Some(1_000)), "{day}");
}

#[test]
fn upcoming_ticks_respect_pauses_and_calendars() {
    let cluster = cluster(
        "calendars.past.dates = ['2020-01-01']
        [actions.tick]
        shell = 'true'
        schedules = [
          { name = 'often', schedule = '*/10 * * * *', time_zone = 'Asia/Tokyo', except = ['past'] },
          { name = 'rare', schedule = '@every 11h' },
          { name = 'later', schedule = '@every 25h' },
          { name = 'paused', schedule = '@hourly', paused = true },
          { name = 'excluded', schedule = '@hourly', only = ['past'] },
        ]",
    );
    let day = cluster.get_json(0, "/api/v0/overview");
    assert_eq!(column(&day["upcoming"], "name"), "often rare");
    assert_eq!(column(&day["upcoming"], "ticks"), "144 2");
    assert_eq!(text(&day["upcoming"][0]["inWords"]), "every 10 minutes");
    assert_eq!([&day["upcomingCrons"], &day["upcomingTicks"]], [2, 146]);
}

#[test]
fn notifications_are_counted_separately() {
    let cluster = cluster(
        "set = 'a'
        notifiers.down = { webhook.url = 'http://127.0.0.1:9/', retries = 1, backoff = '1h' }
        actions.broken = { shell = 'false', notify.failure = 'down' }",
    );
    run(&cluster, &json!({"action": "broken"}));
    let counts = || cluster.get_json(0, "/api/v0/statistics");
    let jobs = wait_for("the message to wait for its retry", || {
        let mut all = counts();
        let is_waiting = all["notificationJobs"] == json!({"error": 1, "waiting": 1});
        if is_waiting { Ok(all["jobs"].take()) } else { Err(all.to_string()) }
    });
    assert_eq!([&jobs["error"], &jobs["waiting"]], [1, 0]);
    assert_eq!(cluster.get_json(0, "/api/v0/overview")["failures"], 1);
    // The timeline writes the finished jobs to disk, where they outlive their notifier.
    cluster.get_json(0, "/api/v0/timeline");
    cluster
        .try_apply("set = 'a'\nactions.broken.shell = 'false'", &["--yes", "--prune"])
        .assert_code(0);
    assert_eq!(counts()["jobs"], jobs);
}
