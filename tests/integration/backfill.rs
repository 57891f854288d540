//! Scheduled times and backfills, through the command line.

use std::collections::BTreeSet;
use std::fs;

use serde_json::{Value, json};

use crate::support::{Cluster, Options, text, wait_for};

/// The keys that every schedule here has.
const BERLIN: &str = "time_zone = 'Europe/Berlin'\nparameters = { day = '{scheduled:date}' }";

/// Starts a cluster with the action `export` and a paused schedule. Its job appends its scheduled time to a file, and
/// runs `then`.
fn declare(schedule: &str, keys: &str, then: &str) -> Cluster {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    let dir = cluster.dir().display();
    cluster.apply(&format!(
        "[calendars.holidays]\ndates = ['2020-01-02']\n\
         [actions.export]\nworking_dir = '{dir}'\n\
         shell = 'echo $STINT_PARAM_DAY $STINT_SCHEDULED_DATE $STINT_SCHEDULED_AT $STINT_PREVIOUS_SCHEDULED_AT >> runs; {then}'\n\
         parameters.day = {{ pattern = '[0-9-]{{10}}' }}\n\
         [[actions.export.schedules]]\nschedule = '{schedule}'\npaused = true\n{BERLIN}\n{keys}"
    ));
    cluster
}

/// Returns the lines that the jobs wrote since the last call.
fn take_runs(cluster: &Cluster) -> Vec<String> {
    let file = cluster.dir().join("runs");
    let runs = fs::read_to_string(&file).unwrap_or_default();
    fs::write(&file, "").expect("I/O error");
    runs.lines().map(str::to_owned).collect()
}

fn take_days(cluster: &Cluster) -> Vec<String> {
    take_runs(cluster).iter().map(|line| line[8..10].to_owned()).collect()
}

fn backfill<'a>(from: &'a str, to: &'a str, more: &[&'a str]) -> Vec<&'a str> {
    [&["--timeout", "1m", "cron", "backfill", "export", "--from", from, "--to", to], more].concat()
}

fn progress(cluster: &Cluster, i: usize) -> Value {
    cluster.get_with_retry(i, "/api/v0/crons/export")["backfill"].clone()
}

#[test]
fn backfill_follows_the_zone_across_a_clock_change() {
    let cluster = declare("30 0,2 * * *", "", "true");

    let run = cluster.stint_ok(&backfill("2020-03-29", "2020-03-30", &["--wait"]));

    assert_eq!(run.out.trim(), "2020-03-29 to 2020-03-30: done, 4 of 4 ticks, 4 succeeded");
    let expected = [
        "2020-03-29 2020-03-29 2020-03-28T23:30:00Z 2020-03-28T01:30:00Z",
        "2020-03-29 2020-03-29 2020-03-29T01:00:00Z 2020-03-28T23:30:00Z",
        "2020-03-30 2020-03-30 2020-03-29T22:30:00Z 2020-03-29T01:00:00Z",
        "2020-03-30 2020-03-30 2020-03-30T00:30:00Z 2020-03-29T22:30:00Z",
    ];
    assert_eq!(take_runs(&cluster), expected);
}

#[cfg(all_tests)]
#[test]
fn rerun_selects_among_ticks_with_a_job() {
    let cluster = declare(
        "@daily",
        "except = ['holidays']",
        "[ -e fixed ] || [ $STINT_PARAM_DAY != 2020-01-03 ]",
    );
    let week = |more| backfill("2020-01-01", "2020-01-05", more);
    cluster.stint_ok(&["cron", "run", "export", "--at", "2020-01-04", "--follow"]);
    assert_eq!(take_days(&cluster), ["04"]);

    let dry_run = cluster.stint_ok(&week(&["--dry-run"]));
    let ticks = ["Wed 2020-01-01", "Fri 2020-01-03", "Sun 2020-01-05"];
    assert_eq!(dry_run.out, ticks.map(|day| format!("{day} 00:00:00 +01:00\n")).concat());
    assert!(dry_run.err.starts_with("would run 3 ticks and skip 1;"), "{dry_run:?}");
    cluster.stint(&week(&["--wait"])).assert_code(1);
    assert_eq!(take_days(&cluster), ["01", "03", "05"]);
    fs::write(cluster.dir().join("fixed"), "").unwrap();
    for (options, days) in [
        (&["--wait"][..], &[][..]),
        (&["--wait", "--rerun", "failed"], &["03"]),
        (&["--wait", "--rerun", "failed"], &[]),
        (&["--wait", "--rerun", "all"], &["01", "03", "04", "05"]),
    ] {
        cluster.stint_ok(&week(options));
        assert_eq!(take_days(&cluster), days, "{options:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn a_deleted_job_does_not_count() {
    let cluster = declare("@daily", "", "true");
    let run = || {
        cluster.stint_ok(&backfill("2020-01-01", "2020-01-03", &["--wait"]));
        take_days(&cluster)
    };
    run();
    let second = cluster.list(0, "action=export").unwrap().remove(1);

    cluster.stint_ok(&["job", "delete", text(&second["id"])]);
    assert_eq!(run(), ["02"]);
    cluster.stint_ok(&["job", "delete", "--action", "export", "--all"]);
    assert_eq!(run(), ["01", "02", "03"]);
}

#[cfg(all_tests)]
#[test]
fn a_manual_retry_keeps_its_tick() {
    let cluster = declare("@daily", "retries = 1", "[ -e fixed ]");
    let day = |more| backfill("2020-01-01", "2020-01-01", more);
    cluster.stint(&day(&["--wait"])).assert_code(1);
    let failed = cluster.list(0, "action=export&failed=true").unwrap().remove(0);
    fs::write(cluster.dir().join("fixed"), "").unwrap();

    let path = format!("/api/v0/jobs/{}/retry", text(&failed["id"]));
    let retry = cluster.assert_post(0, &path, "", 202).json();
    cluster.wait_for_status(0, text(&retry["id"]), "done");

    assert_eq!(
        (&retry["cronID"], &retry["cronTick"]),
        (&failed["cronID"], &json!("2019-12-31T23:00:00Z"))
    );
    assert_eq!(
        take_runs(&cluster),
        ["2020-01-01 2020-01-01 2019-12-31T23:00:00Z 2019-12-30T23:00:00Z"; 3]
    );
    assert_eq!(cluster.stint_json(&day(&["--dry-run", "--rerun", "failed"]))["skipped"], 1);
}

#[cfg(all_tests)]
#[test]
fn backfill_skips_a_live_tick_with_jitter() {
    let cluster = Cluster::start(&Options::one_replica());
    cluster.wait_for_newest_level();
    let put = [
        "cron",
        "set",
        "noop",
        "* * * * * *",
        "--tz",
        "Pacific/Kiritimati",
        "-p",
        "at={scheduled:time}",
    ];
    // A schedule with `everywhere` records no periods, so the backfill has to find the tick in history.
    cluster.stint_ok(&[&put[..], &["--jitter", "900ms", "--everywhere"]].concat());
    let job = wait_for("a tick", || {
        cluster.list(0, "action=noop&status=done")?.pop().ok_or("no job".to_owned())
    });
    assert_eq!(job["parameters"]["at"], job["cronTick"]);
    let tick: jiff::Timestamp = text(&job["cronTick"]).parse().unwrap();
    let day = (tick + jiff::SignedDuration::from_hours(14)).strftime("%F").to_string();
    assert_eq!(job["scheduledDate"], day);

    // Only this tick remains in the schedule, so that the dry run reaches it.
    let only = tick.strftime("%-S %-M %-H * * *").to_string();
    cluster.stint_ok(&["cron", "set", "noop", &only, "--jitter", "900ms"]);
    let day = tick.strftime("%F").to_string();
    let plan = cluster.stint_json(&[
        "cron",
        "backfill",
        "noop",
        "--from",
        &day,
        "--to",
        &day,
        "--dry-run",
    ]);

    assert_eq!((&plan["total"], &plan["skipped"]), (&json!(1), &json!(1)), "{plan}");
}

#[cfg(all_tests)]
#[test]
fn backfill_survives_the_loss_of_the_leader() {
    let mut cluster = Cluster::start(&Options { lease_ttl: "2s", ..Options::default() });
    cluster.wait_for_newest_level();
    cluster.stint_with_retry(&["cron", "set", "noop", "@daily", "--paused"]);
    let range = ["--from", "2020-01-01", "--to", "2021-12-31"];
    let counted = |cluster: &Cluster, i| {
        cluster.get_with_retry(i, "/api/v0/crons/noop")["backfill"]["succeeded"].as_u64()
    };
    cluster.stint_ok(&["queue", "pause", "noop"]);
    cluster.stint_ok(&[&["cron", "backfill", "noop", "--max-running", "4"], &range[..]].concat());
    let leader = cluster.leader();
    let other = (leader + 1) % 3;
    cluster.assert_post(leader, "/api/v0/queues/noop/resume", "", 200);
    wait_for("the first job", || {
        counted(&cluster, other).filter(|count| *count > 0).ok_or("none yet")
    });

    cluster.kill(leader);
    let end = cluster.stint_json(&["cron", "backfill", "noop", "--wait"]);

    assert_eq!((&end["status"], &end["succeeded"]), (&json!("done"), &json!(731)), "{end}");
    let jobs = cluster.list(other, "action=noop").unwrap();
    let days: BTreeSet<_> = jobs.iter().map(|job| text(&job["scheduledDate"])).collect();
    assert_eq!((jobs.len(), days.len()), (731, 731));
}

#[cfg(all_tests)]
#[test]
fn only_unrecorded_ticks_depend_on_retention() {
    let cluster = declare("@daily", "", "true");
    let days = |more| backfill("2020-01-01", "2020-01-03", more);
    cluster.stint_ok(&days(&["--wait"]));
    assert_eq!(cluster.stint_json(&days(&["--dry-run"]))["warnings"], json!([]));

    let settings = r#"{"jobHistoryCompactionEnabled":true,"jobHistoryToKeep":1}"#;
    cluster.assert_post(0, "/api/v0/meta/settings", settings, 202);
    cluster.stint_ok(&["cron", "run", "onlinegc_joblogs", "--follow"]);

    let recorded = cluster.stint_json(&days(&["--dry-run"]));
    assert_eq!((&recorded["skipped"], &recorded["warnings"]), (&json!(3), &json!([])));
    let run = cluster.stint_ok(&backfill("2020-01-01", "2020-01-05", &["--dry-run"]));
    assert!(
        run.err.starts_with("warning: retention has removed the jobs that finished before"),
        "{run:?}"
    );
    assert!(run.err.contains("would run 2 ticks and skip 3;"), "{run:?}");
}

#[cfg(all_tests)]
#[test]
fn a_year_of_minutes_can_be_started_and_canceled() {
    let cluster = declare("@every 1m", "", "sleep 600");
    let too_long = cluster.stint(&backfill("2020-01-01", "2021-12-31", &[])).assert_code(2);
    assert!(too_long.err.contains("more than 1000000 ticks"), "{too_long:?}");

    let started =
        cluster.stint_json(&backfill("2021-01-01", "2021-12-31", &["--max-running", "2"]));
    assert_eq!(started["total"], 365 * 24 * 60);
    wait_for("two jobs", || {
        let progress = progress(&cluster, 0);
        if progress["jobIDs"].as_array().is_some_and(|ids| ids.len() == 2) {
            Ok(())
        } else {
            Err(progress)
        }
    });
    let second = cluster.stint(&backfill("2020-01-01", "2020-01-01", &[])).assert_code(1);
    assert!(second.err.contains("still running"), "{second:?}");
    let run = cluster.stint(&["cron", "backfill", "export", "--cancel", "--wait"]).assert_code(3);

    assert_eq!(run.out.trim(), "2021-01-01 to 2021-12-31: canceled, 2 of 525600 ticks, 2 canceled");
    assert_eq!(cluster.list(0, "action=export").unwrap().len(), 2);
}

#[cfg(all_tests)]
#[test]
fn bad_requests_say_what_is_wrong() {
    let cluster = declare("@daily", "except = ['holidays']", "true");
    for (args, expected) in [
        (backfill("2020-02-30", "2020-03-01", &[]), "a date such as"),
        (backfill("2020-03-02", "2020-03-01", &[]), "from 2020-03-02 on"),
        (backfill("2020-01-02", "2020-01-02", &[]), "no past ticks"),
        (backfill("2999-01-01", "2999-01-02", &[]), "no past ticks"),
        (backfill("2020-01-01", "2020-01-02", &["--max-running", "65"]), "1 to 64"),
        (vec!["cron", "run", "export", "--at", "yesterday"], "a date such as"),
        (vec!["cron", "run", "export", "-p", "day=monday"], "parameters.day"),
    ] {
        let run = cluster.stint(&args).assert_code(2);
        assert!(run.err.contains(expected), "{args:?}: {run:?}");
    }
    let run = cluster.try_apply("[actions.other]\nshell = 'echo {scheduled:date}'", &["--yes"]);
    assert!(run.err.contains("$STINT_SCHEDULED_DATE"), "{run:?}");
}

#[cfg(all_tests)]
#[test]
fn a_repeated_backfill_runs_the_day_that_was_canceled() {
    // The job takes a second to stop, so it is still unfinished when the second backfill starts.
    let cluster = declare(
        "@daily",
        "",
        "[ -e started ] || { trap \"sleep 1; exit 1\" TERM; touch started; sleep 60; }",
    );
    cluster.stint_ok(&backfill("2020-01-01", "2020-01-02", &[]));
    wait_for("the first job", || fs::metadata(cluster.dir().join("started")));
    cluster.stint_ok(&["cron", "backfill", "export", "--cancel"]);
    cluster.stint_ok(&backfill("2020-01-01", "2020-01-02", &["--wait"]));
    assert_eq!(take_days(&cluster), ["01", "01", "02"]);
}

#[cfg(all_tests)]
#[test]
fn a_backfill_skips_a_day_that_was_run_meanwhile() {
    let cluster = declare(
        "@daily",
        "",
        "[ -e started ] || { touch started; until [ -e go ]; do sleep 0.1; done; }",
    );
    cluster.stint_ok(&backfill("2020-01-01", "2020-01-03", &[]));
    wait_for("the first job", || fs::metadata(cluster.dir().join("started")));
    cluster.stint_ok(&["cron", "run", "export", "--at", "2020-01-03", "--follow"]);
    fs::write(cluster.dir().join("go"), "").unwrap();
    cluster.stint_ok(&["cron", "backfill", "export", "--wait"]);
    assert_eq!(take_days(&cluster), ["01", "03", "02"]);
}

/// Starts a cluster with the workflow `export`, which fails for 2020-01-02.
fn declare_workflow(schedules: &str) -> Cluster {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    reschedule_workflow(&cluster, schedules);
    cluster
}

fn reschedule_workflow(cluster: &Cluster, schedules: &str) {
    cluster.apply(&format!(
        "[actions.export]\nschedules = [{schedules}]\nsteps.load.shell = '[ $STINT_SCHEDULED_DATE != 2020-01-02 ]'"
    ));
}

fn periods(cluster: &Cluster, limit: u32) -> Vec<Value> {
    let list = cluster
        .get_with_retry(0, &format!("/api/v0/runs?action=export&byPeriod=true&limit={limit}"));
    list["periods"].as_array().cloned().unwrap_or_default()
}

/// Describes each period by its day, hour and outcome. A star marks one that has a run.
fn describe_periods(cluster: &Cluster, limit: u32) -> Vec<String> {
    let describe = |it: &Value| {
        let star = if it["run"].is_null() { "" } else { "*" };
        format!("{} {}{star}", &text(&it["scheduledFor"])[8..13], text(&it["outcome"]))
    };
    periods(cluster, limit).iter().map(describe).collect()
}

fn run_workflow_at(cluster: &Cluster, at: &str) {
    cluster.stint_ok(&["cron", "run", "export", "--at", at]);
    wait_for("the run", || {
        let all = describe_periods(cluster, 20);
        if all.iter().any(|it| it.contains("unfinished")) { Err(all) } else { Ok(()) }
    });
}

#[cfg(all_tests)]
#[test]
fn listed_periods_outlive_their_runs() {
    let cluster = declare_workflow("{ schedule = '0 5 * * *', paused = true }");
    for at in ["2020-01-02", "2020-01-03", "2020-01-04", "2020-01-03T12:00:00Z"] {
        run_workflow_at(&cluster, at);
    }
    let expected = ["04T05 succeeded*", "03T12 succeeded*", "03T05 succeeded*", "02T05 failed*"];
    assert_eq!(describe_periods(&cluster, 20), expected);

    // Moving today's tick across the present would make it due, and add a skipped period.
    let hour =
        if jiff::tz::Offset::UTC.to_datetime(jiff::Timestamp::now()).hour() < 5 { 7 } else { 2 };
    reschedule_workflow(&cluster, &format!("{{ schedule = '0 {hour} * * *', paused = true }}"));
    assert_eq!(describe_periods(&cluster, 20), expected);

    reschedule_workflow(&cluster, "{ schedule = '0 5 * * *', paused = true }");
    cluster.stint_ok(&["job", "submit", "noop", "--follow"]);
    let settings = r#"{"jobHistoryCompactionEnabled":true,"jobHistoryToKeep":1}"#;
    cluster.assert_post(0, "/api/v0/meta/settings", settings, 202);
    cluster.stint_ok(&["cron", "run", "onlinegc_joblogs", "--follow"]);
    // No later run has covered the failed period, so retention keeps its unresolved run.
    assert_eq!(
        describe_periods(&cluster, 20),
        ["04T05 succeeded", "03T05 succeeded", "02T05 failed*"]
    );
}

#[cfg(all_tests)]
#[test]
fn a_run_between_ticks_settles_no_failed_period() {
    let cluster = declare("@daily", "", "[ $STINT_SCHEDULED_DATE != 2020-01-02 ]");
    cluster.stint(&["cron", "run", "export", "--at", "2020-01-02", "--follow"]).assert_code(1);

    cluster.stint_ok(&["cron", "run", "export", "--at", "2020-01-03T12:00:00Z", "--follow"]);

    let metrics = cluster.get(0, "/metrics").unwrap().body;
    assert!(metrics.contains("stint_jobs_unresolved{action=\"export\"} 1"), "{metrics}");
}

#[cfg(all_tests)]
#[test]
fn retries_of_an_old_period_do_not_hide_a_newer_run() {
    let cluster = declare_workflow("{ schedule = '@daily', paused = true }");
    run_workflow_at(&cluster, "2020-01-03");
    run_workflow_at(&cluster, "2020-01-04");
    let old = periods(&cluster, 2).remove(1);
    for _ in 0..3 {
        cluster.stint_ok(&["job", "retry", "--again", text(&old["run"]["job"]["id"])]);
    }

    assert_eq!(describe_periods(&cluster, 1), ["04T00 succeeded*"]);
    assert_ne!(periods(&cluster, 2)[1]["run"]["job"]["id"], old["run"]["job"]["id"]);
}

#[cfg(all_tests)]
#[test]
fn a_long_gap_is_listed_as_one_period() {
    let cluster = declare_workflow("");
    cluster.apply(
        "[actions.export]\nschedules = [{ name = 'often', schedule = '@every 1s', overlap = 'skip' }]\n\
         steps.load.approval = { timeout = '1h' }",
    );

    let all = wait_for("eight skipped ticks", || {
        let all = periods(&cluster, 20);
        if all.iter().any(|it| it["since"].is_string()) { Ok(all) } else { Err(all) }
    });

    let found: Vec<_> =
        all.iter().map(|it| [&it["cronName"], &it["outcome"], &it["skipReason"]]).collect();
    assert_eq!(
        json!(found),
        json!([["often", "skipped", "overlap"], ["often", "unfinished", null]])
    );
}
