//! `stint apply` with one file for the whole cluster: applying, running, changing and pruning.

use std::fs;
use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::support::cluster::path;
use crate::support::program::stint;
use crate::support::records::output_lines;
use crate::support::{Cluster, Options, wait_for};

mod calendars;
mod changes;
mod exclusive;
mod limits;
mod rules;

const GREET: &str = r#"
set = "shop"
[actions.greet]
shell = 'echo "hello $STINT_PARAM_NAME"'
parameters.NAME = { default = "you" }
[[actions.greet.schedules]]
schedule = "@every 1s"
"#;

const ANN: &str = r#"
[[actions.greet.schedules]]
name = "ann"
schedule = "@every 1s"
parameters = { NAME = "ann" }
"#;

/// Starts three replicas. The last one does not run declared actions.
fn cluster() -> Cluster {
    let worker = "declared_actions = true";
    let mut cluster = Cluster::prepare(&Options { worker, ..Options::default() });
    cluster.edit_config(2, worker, "declared_actions = false");
    cluster.spawn_all();
    cluster.wait_for_newest_level();
    cluster
}

/// Waits for a `greet` job with this output, and returns it.
fn wait_for_greeting(cluster: &Cluster, expected_text: &str) -> Value {
    wait_for(&format!("a job that prints {expected_text}"), || {
        let jobs = cluster.list(0, "action=greet&status=done")?;
        let found = jobs.iter().find(|job| {
            let id = job["id"].as_str().expect("no ID");
            output_lines(cluster, 0, id) == [expected_text]
        });
        found.cloned().ok_or_else(|| format!("{jobs:?}"))
    })
}

#[test]
fn a_file_is_applied_runs_is_changed_and_pruned() {
    let cluster = cluster();
    let both = [GREET, ANN].concat();
    let planned = cluster.try_apply(&both, &["--dry-run"]).assert_code(2);
    for line in ["+ action greet", "+ schedule of greet", "+ schedule ann of greet"] {
        assert!(planned.out.lines().any(|output| output == line), "{line}: {planned:?}");
    }
    let exported = || cluster.stint(&["export"]).out;
    assert!(!exported().contains('['), "a dry run must change nothing");

    let applied = cluster.try_apply(&both, &[]);
    assert_eq!((applied.code, applied.out), (Some(0), planned.out), "{}", applied.err);
    for options in [&[][..], &["--dry-run", "--prune"]] {
        let again = cluster.try_apply(&both, options);
        assert_eq!((again.code, again.out.as_str()), (Some(0), ""), "{}", again.err);
    }
    let file = exported();
    let reapplied = cluster.try_apply(&file, &["--dry-run", "--prune"]);
    assert_eq!(reapplied.code, Some(0), "{file}{reapplied:?}");

    wait_for_greeting(&cluster, "hello you");
    wait_for_greeting(&cluster, "hello ann");
    let changed = cluster.try_apply(&both.replace("hello", "good day"), &["--yes"]).assert_code(0);
    assert!(changed.out.starts_with("~ action greet\n    - shell = "), "{changed:?}");
    // Jobs submitted from now on use the new definition on every worker.
    for i in 0..8 {
        let job = cluster.submit(i % 3, r#"{"action":"greet"}"#);
        cluster.wait_for_status(0, &job, "done");
        assert_eq!(output_lines(&cluster, 0, &job), ["good day you"]);
    }
    wait_for_greeting(&cluster, "good day ann");

    let pruned = cluster.try_apply(GREET, &[]);
    assert!(pruned.out.contains("- schedule ann of greet\n"), "{pruned:?}");
    cluster.try_apply("set = 'shop'", &["--prune"]).assert_code(0);
    assert!(!exported().contains('['));
    let rejected =
        cluster.post(1, "/api/v0/jobs", r#"{"action":"greet"}"#).expect("request failed");
    assert_eq!(rejected.error_code(), "NO_SUCH_ACTION");

    // The last replica does not allow declared actions.
    let other = json!(cluster.replicas[2].id);
    let jobs = cluster.list(0, "action=greet").expect("no list");
    assert!(jobs.iter().all(|job| job["workerID"] != other), "{jobs:#?}");
}

#[cfg(all_tests)]
#[test]
fn errors_name_their_file_and_change_nothing() {
    let cluster = Cluster::start(&Options::one_replica());
    cluster.wait_for_newest_level();
    let dir = cluster.dir().join("jobs");
    fs::create_dir(&dir).expect("I/O error");
    fs::write(dir.join("a.toml"), "[actions.a]\nshall = 'a'\n").expect("I/O error");
    fs::write(dir.join("b.toml"), "[actions.b]\nshell = 'b'\nretries = -1\n").expect("I/O error");
    let apply = |location: &Path| cluster.stint(&["apply", path(location)]);
    let errors = apply(&dir);
    assert_eq!((errors.code, errors.out.as_str()), (Some(1), ""), "{errors:?}");
    for location in [dir.join("a.toml:2:1: actions.a: "), dir.join("b.toml:3:11: actions.b")] {
        assert!(errors.err.lines().any(|line| line.starts_with(path(&location))), "{errors:?}");
    }
    fs::write(dir.join("a.toml"), "[[actions.b.schedules]]\nschedule = '@daily'\n")
        .expect("I/O error");
    fs::write(dir.join("b.toml"), "[actions.b]\nshell = 'b'\n").expect("I/O error");
    apply(&dir).assert_code(0);
    let status = cluster.status(0);
    let warnings = status["clusterWarnings"].to_string();
    assert!(warnings.contains("Enable declared_actions on a worker"), "{warnings}");
}

/// Two every-second schedules: one skips the days of a calendar, and the other runs only on them.
const CLOSED: &str = r#"
[calendars.closed]
file = "closed.ics"
[[actions.noop.schedules]]
name = "open"
schedule = "@every 1s"
except = ["closed"]
[[actions.noop.schedules]]
name = "closed"
schedule = "@every 1s"
only = ["closed"]
"#;

#[test]
fn calendar_days_skip_ticks_with_a_reason() {
    let cluster = Cluster::start(&Options::one_replica());
    cluster.wait_for_newest_level();
    let day =
        |days: i64| (Timestamp::now() + SignedDuration::from_hours(days * 24)).strftime("%Y%m%d");
    // Span several days, so that the test works at any time of day.
    let save = |first: i64, end: i64| {
        let event = format!(
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nSUMMARY:Closed\r\n\
             DTSTART;VALUE=DATE:{}\r\nDTEND;VALUE=DATE:{}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
            day(first),
            day(end),
        );
        fs::write(cluster.dir().join("closed.ics"), event).expect("I/O error");
    };
    save(-1, 2);
    let applied = cluster.try_apply(CLOSED, &[]).assert_code(0);
    assert!(applied.out.starts_with("+ calendar closed\n"), "{applied:?}");
    let addresses = cluster.addresses();
    let get = |path: &str| cluster.get(0, path).map(|response| response.json());
    let cron = |name: &str| get(&format!("/api/v0/crons/noop?name={name}"));
    let wait = |name: &str, predicate: &dyn Fn(&Value) -> bool| {
        wait_for(&format!("ticks of the cron {name}"), || {
            let cron = cron(name)?;
            if predicate(&cron) { Ok(cron) } else { Err(cron.to_string()) }
        })
    };
    let open = wait("open", &|cron| cron["skipped"]["calendar"].as_u64() >= Some(2));
    assert_eq!((&open["fired"], &open["except"]), (&json!(0), &json!(["closed"])));
    let next: Timestamp =
        open["nextRun"].as_str().expect("invalid time").parse().expect("invalid time");
    assert!(
        next > Timestamp::now() + SignedDuration::from_hours(23),
        "{next} is on an excluded day"
    );
    let closed = wait("closed", &|cron| cron["fired"].as_u64() >= Some(2));
    assert_eq!(closed["skipped"], json!({}));

    let history = stint(&["cron", "history", "noop", "--name", "open", "--address", &addresses]);
    assert!(history.out.contains("nothing: its calendars exclude that day"), "{history:?}");
    let preview = get("/api/v0/schedules/next?action=noop&name=open&n=1").expect("request failed");
    assert_eq!(preview["ticks"], json!([open["nextRun"]]));

    // The export is complete, and changing a calendar affects its crons.
    let exported = stint(&["export", "--address", &addresses]).out;
    let again = cluster.try_apply(&exported, &["--dry-run", "--prune"]);
    assert_eq!((again.code, again.out.as_str()), (Some(0), ""), "{exported}{again:?}");
    save(-9, -8);
    let changed = cluster.try_apply(CLOSED, &[]);
    assert!(changed.out.starts_with("~ calendar closed\n"), "{changed:?}");
    wait("open", &|cron| cron["fired"].as_u64() >= Some(1));
    let closed = wait("closed", &|cron| cron["skipped"]["calendar"].as_u64() >= Some(1));
    assert_eq!(closed["nextRun"], "9999-01-01T00:00:00Z", "the calendar has no future day");

    let rejected = cluster
        .try_apply(
            "set = 'other'\n[[actions.noop.schedules]]\nschedule = '@daily'\nexcept = ['open']",
            &[],
        )
        .assert_code(1);
    assert!(rejected.err.contains("there is no [calendars.open]"), "{rejected:?}");
}

#[cfg(all_tests)]
#[test]
fn large_file_applies_and_reports_errors_normally() {
    let cluster = cluster();
    let padding = format!("# {}\n", "x".repeat(1 << 20));
    let errors = format!("{GREET}retries = -1\n");
    let [small, large] =
        ["", &padding].map(|suffix| cluster.try_apply(&format!("{errors}{suffix}"), &[]));
    assert!(small.err.contains("jobs.toml:8"), "{small:?}");
    assert_eq!((large.code, large.err), (Some(1), small.err));
    cluster.try_apply(&format!("{GREET}{padding}"), &[]).assert_code(0);
    wait_for_greeting(&cluster, "hello you");
}
