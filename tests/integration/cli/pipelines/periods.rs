//! Waits that follow the record of periods, holes, and ticks that expire or shift.

#![cfg(all_tests)]

use std::fs;

use jiff::{SignedDuration, Timestamp};

use super::{DAILY, id_of, run_until, start, touch};
use crate::support::{Cluster, Options, text, wait_for};

fn stint(cluster: &Cluster, command: &str) -> String {
    cluster.stint_ok(&command.split(' ').collect::<Vec<_>>()).out
}

#[test]
fn tests_and_canceled_jobs_decide_no_wait() {
    let cluster = start(Options::one_replica(), &DAILY.replace("TICKS", "0 1 * * *"));
    touch(&cluster, "2020-01-02");
    run_until(&cluster, "cron run orders --at 2020-01-02", "error");
    run_until(&cluster, "cron run orders --at 2020-01-03", "done");
    fs::remove_file(cluster.dir().join("2020-01-02")).unwrap();
    run_until(&cluster, "cron run orders --at 2020-01-02 --trial", "done");
    run_until(&cluster, "cron run orders --at 2020-01-02T09:00:00+13:00 -p shop=test", "done");
    stint(&cluster, "queue pause orders");
    for at in ["2020-01-03", "2020-01-03T09:00:00+13:00"] {
        let extra = id_of(&cluster, &format!("cron run orders --at {at}"));
        stint(&cluster, &format!("job cancel {extra}"));
    }

    let failed_day = id_of(&cluster, "cron run load --at 2020-01-02");

    // The leader checks the dates in order.
    run_until(&cluster, "cron run load --at 2020-01-03", "done");
    assert_eq!(cluster.job(0, &failed_day)["status"], "running");
}

#[test]
fn a_wait_by_period_needs_only_the_same_hour() {
    let file = "[actions.noop]\nschedules = [{ schedule = '0,30 * * * *', paused = true }]\n\
        [actions.model]\nschedules = [{ schedule = '10 * * * *', paused = true }]\n\
        steps.wait.wait_for = { action = 'noop', by = 'period' }";
    let cluster = start(Options::one_replica(), file);
    let run =
        |action, time| id_of(&cluster, &format!("cron run {action} --at 2020-01-02T{time}:00Z"));
    let [first, second] = ["09:10", "10:10"].map(|time| run("model", time));

    for time in ["09:00", "09:30", "10:00"] {
        run("noop", time);
    }

    cluster.wait_for_status(0, &second, "done");
    assert!(stint(&cluster, &format!("job steps {first}")).contains("for 2020-01-02T09:10:00Z"));
    run("noop", "08:30");
    cluster.wait_for_status(0, &first, "done");
}

#[test]
fn status_names_the_command_that_fills_expired_ticks() {
    let action = "[actions.sync]\nshell = 'echo $STINT_SCHEDULED_AT >> DIR/runs'";
    let cluster = start(Options::one_replica(), action);
    stint(&cluster, "queue pause sync");
    cluster.stint_ok(&[
        "cron",
        "set",
        "sync",
        "* * * * * *",
        "--expires",
        "1s",
        "--missed-window",
        "1h",
    ]);
    let cron = || cluster.get_with_retry(0, "/api/v0/crons/sync");
    wait_for("an expiry", || cron()["skipped"]["expired"].as_u64().ok_or("none"));
    stint(&cluster, "cron pause sync");
    wait_for("the last expiry", || if cron()["fired"] == 0 { Ok(()) } else { Err("a job waits") });
    stint(&cluster, "queue resume sync");

    let status = cluster.stint(&["status"]).out;
    let command = status.lines().find_map(|line| line.trim().strip_prefix("stint cron backfill"));
    stint(&cluster, &format!("--timeout 1m cron backfill{}", command.expect(&status)));

    let runs = fs::read_to_string(cluster.dir().join("runs")).unwrap();
    assert_eq!(cron()["skipped"]["expired"], runs.lines().count());
    assert!(!cluster.stint(&["status"]).out.contains("hole"));
}

#[test]
fn a_hole_is_listed_only_while_it_matters() {
    let cluster = start(
        Options::one_replica(),
        "actions.noop.schedules = [{ schedule = '0 2 * * *', paused = true }]",
    );
    stint(&cluster, "queue pause noop");
    for day in ["2020-01-02", "2020-01-03"] {
        let job = id_of(&cluster, &format!("cron run noop --at {day}"));
        stint(&cluster, &format!("job cancel {job}"));
    }
    let status = || cluster.stint(&["status"]).out;
    assert!(!status().contains("hole"));

    cluster.apply("set = 'other'\nactions.load.steps.wait.wait_for.action = 'noop'");

    assert!(status().contains("--from 2020-01-02 --to 2020-01-03"));
    stint(&cluster, "cron backfill noop --from 2020-01-02 --to 2020-01-02 --dismiss");
    assert!(status().contains("--from 2020-01-03 --to 2020-01-03"));
}

#[test]
fn a_renamed_workflow_still_lists_its_holes() {
    let keys = "schedules = [{ schedule = '0 2 * * *', paused = true }]\n\
        steps.a = { shell = 'true', parameters.day = '{scheduled:date}' }";
    let cluster = start(Options::one_replica(), &format!("[actions.old]\n{keys}"));
    stint(&cluster, "queue pause old");
    let job = id_of(&cluster, "cron run old --at 2020-01-02");
    stint(&cluster, &format!("job cancel {job}"));

    cluster.apply(&format!("[actions.new]\nrenamed_from = 'old'\n{keys}"));

    assert!(cluster.stint(&["status"]).out.contains("backfill new --from 2020-01-02"));
}

#[test]
fn a_schedule_runs_only_between_its_dates() {
    let file = |dates: &str| {
        format!(
            "calendars.off.dates = [2020-01-01, 2020-12-25]\n[actions.pay]\nshell = 'true'\n\
             schedules = [{{ schedule = '* * * * * *', except = ['off'], {dates} }}]"
        )
    };
    let cluster = start(Options::one_replica(), &file("ends = 2020-12-01"));
    let cron = || cluster.get_with_retry(0, "/api/v0/crons/pay");
    assert_eq!(cron()["nextRun"], "9999-01-01T00:00:00Z", "an ended schedule is accepted");
    cluster.stint_ok(&["status"]);

    cluster.apply(&file("starts = 2090-01-01"));
    assert_eq!(cron()["nextRun"], "2090-01-01T00:00:00Z");
    let status = cluster.stint(&["status"]).out;
    assert!(status.contains("the calendar \"off\" is 2020-12-25"), "{status}");

    cluster.apply(&file("starts = 2020-01-01"));
    wait_for("a tick", || cron()["lastJobID"].as_str().map(drop).ok_or("none"));
    stint(&cluster, "cron set noop @weekly --starts 2020-01-05 --ends 2020-02-29 --every 2w");
    let plan = stint(&cluster, "cron backfill noop --from 2019-12-01 --to 2020-03-31 --dry-run");
    let days: Vec<_> = plan.lines().filter_map(|line| line.split(' ').nth(1)).collect();
    assert_eq!(days, ["2020-01-05", "2020-01-19", "2020-02-02", "2020-02-16"]);
}

#[test]
fn a_new_holiday_moves_the_next_tick_to_today() {
    let holiday = |at: Timestamp| format!("calendars.off.dates = ['{}']", at.strftime("%F"));
    let cluster = start(Options::one_replica(), &holiday(Timestamp::UNIX_EPOCH));
    let now = Timestamp::now();
    // In one of these zones, the date does not change during the test.
    let (zone, hours) =
        if now.strftime("%H").to_string() == "23" { ("Etc/GMT-2", 2) } else { ("UTC", 0) };
    let today = now + SignedDuration::from_hours(hours);
    let tomorrow = today + SignedDuration::from_hours(24);
    let schedule = tomorrow.strftime("* * * %d %m *").to_string();
    cluster.stint_ok(&[
        "cron", "set", "noop", &schedule, "--tz", zone, "--except", "off", "--shift", "previous",
    ]);

    cluster.apply(&holiday(tomorrow));

    let job = wait_for("a tick", || {
        let cron = cluster.get_with_retry(0, "/api/v0/crons/noop");
        cron["lastJobID"].as_str().map(str::to_owned).ok_or("none")
    });
    assert_eq!(text(&cluster.job(0, &job)["scheduledDate"]), today.strftime("%F").to_string());
}
