//! Workspaces, waits for other actions, and runs of one step.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, text, wait_for};

mod periods;
mod workspaces;

/// `sum` fails until the file `fixed` exists.
const SHARED: &str = r#"
[actions.part]
shell = 'echo 1 > "$STINT_WORKSPACE/$STINT_JOB_ID"'
[actions.inner.steps]
part.action = "part"
[actions.load]
workspace = true
[actions.load.steps]
path.shell = 'printf %s "$STINT_WORKSPACE" > DIR/path'
nested.action = "inner"
parts = { action = "part", for_each = "[1,2,3,4,5,6,7,8]" }
sum = { after = ["path", "nested", "parts"], shell = 'test -e DIR/fixed && ls "$STINT_WORKSPACE" | wc -l' }
"#;

/// A job of `orders` fails if a file has the name of its date.
const DAILY: &str = r#"
[actions.orders]
shell = "test ! -e DIR/$STINT_SCHEDULED_DATE"
schedules = [{ schedule = "TICKS", time_zone = "Pacific/Auckland", paused = true }]
[actions.load]
schedules = [{ schedule = "0 2 * * *", paused = true }]
steps.orders.wait_for = { action = "orders" }
"#;

fn start(options: Options, file: &str) -> Cluster {
    let cluster = Cluster::start(&Options { worker: "declared_actions = true", ..options });
    cluster.wait_for_newest_level();
    cluster.apply(&file.replace("DIR", &cluster.dir().display().to_string()));
    cluster
}

fn touch(cluster: &Cluster, name: &str) {
    fs::write(cluster.dir().join(name), "").expect("I/O error");
}

fn id_of(cluster: &Cluster, command: &str) -> String {
    text(&cluster.stint_json(&command.split(' ').collect::<Vec<_>>())["id"]).to_owned()
}

fn run_until(cluster: &Cluster, command: &str, status: &str) -> Value {
    cluster.wait_for_status(0, &id_of(cluster, command), status)
}

/// Returns a failed run of [`SHARED`] whose cause is fixed, and its directory.
fn failed_run(cluster: &Cluster) -> (String, String) {
    let run = run_until(cluster, "job submit load", "error");
    touch(cluster, "fixed");
    (
        text(&run["id"]).to_owned(),
        fs::read_to_string(cluster.dir().join("path")).expect("I/O error"),
    )
}

#[test]
fn workspace_lasts_from_the_first_step_to_the_deletion() {
    let mut cluster = start(Options::default(), SHARED);
    let (run, dir) = failed_run(&cluster);
    (0..3).for_each(|i| cluster.kill(i));
    (0..3).for_each(|i| cluster.spawn(i));
    cluster.wait_until_healthy();

    let resumed = id_of(&cluster, &format!("job resume {run}"));

    assert_eq!(
        cluster
            .stint_ok(&["--timeout", "1m", "job", "logs", "--follow", &resumed])
            .out
            .lines()
            .last(),
        Some("sum | 9")
    );
    for id in [run, resumed] {
        assert!(Path::new(&dir).exists());
        cluster.stint_ok(&["job", "delete", &id]);
    }
    wait_for("the removal", || if Path::new(&dir).exists() { Err(&dir) } else { Ok(()) });
}

#[cfg(all_tests)]
#[test]
fn remote_worker_keeps_and_removes_a_workspace() {
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    cluster.wait_for_newest_level();
    let _workers =
        [(); 2].map(|()| RemoteWorker::with_args(&cluster.invite_workers(&[])).start(&cluster));
    cluster.apply(&SHARED.replace("DIR", &cluster.dir().display().to_string()));
    let (run, dir) = failed_run(&cluster);

    let resumed = run_until(&cluster, &format!("job resume {run}"), "done");

    assert!(!Path::new(&dir).starts_with(cluster.dir()), "{dir} is on the replica");
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 9);
    for id in [&run, text(&resumed["id"])] {
        cluster.stint_ok(&["job", "delete", id]);
    }
    wait_for("the removal", || if Path::new(&dir).exists() { Err(&dir) } else { Ok(()) });
}

#[cfg(all_tests)]
#[test]
fn lost_workspace_fails_the_next_step() {
    let cluster = start(Options::one_replica(), SHARED);
    let (run, dir) = failed_run(&cluster);
    fs::remove_dir_all(dir).expect("I/O error");

    let resumed = run_until(&cluster, &format!("job resume {run}"), "error");

    assert!(resumed.to_string().contains("--again"), "{resumed}");
    run_until(&cluster, &format!("job retry --again {run}"), "done");
}

#[cfg(all_tests)]
#[test]
fn step_waits_for_all_ticks_of_its_date() {
    let cluster = start(Options::one_replica(), &DAILY.replace("TICKS", "0 1,23 * * MON-FRI"));
    let [thursday, sunday] =
        ["02", "05"].map(|day| id_of(&cluster, &format!("cron run load --at 2020-01-{day}")));
    run_until(&cluster, "cron run orders --at 2020-01-02", "done");
    let backfill = |day| {
        cluster.stint_ok(&["cron", "backfill", "orders", "--from", day, "--to", day, "--wait"])
    };

    backfill("2020-01-03");

    // The leader checks the dates in order.
    cluster.wait_for_status(0, &sunday, "done");
    let shown = cluster.stint_ok(&["job", "steps", &thursday]).out;
    assert!(shown.contains("it waits until \"orders\" has succeeded for 2020-01-02"), "{shown}");
    backfill("2020-01-02");
    cluster.wait_for_status(0, &thursday, "done");
}

#[cfg(all_tests)]
#[test]
fn wait_outlasts_a_failure_and_a_restart() {
    let mut cluster = start(Options::one_replica(), &DAILY.replace("TICKS", "0 1 * * *"));
    touch(&cluster, "2020-01-02");
    run_until(&cluster, "cron run orders --at 2020-01-02", "error");
    run_until(&cluster, "cron run orders --at 2020-01-03", "done");
    let run = id_of(&cluster, "cron run load --at 2020-01-02");
    run_until(&cluster, "cron run load --at 2020-01-03", "done");
    cluster.kill(0);
    cluster.spawn(0);
    cluster.wait_until_healthy();
    assert_eq!(cluster.job(0, &run)["status"], "running");

    fs::remove_file(cluster.dir().join("2020-01-02")).expect("I/O error");
    run_until(&cluster, "cron run orders --at 2020-01-02T09:00:00+13:00", "done");

    cluster.wait_for_status(0, &run, "done");
}

#[cfg(all_tests)]
#[test]
fn days_that_wait_for_yesterday_run_in_order() {
    let file = "[actions.load]\nschedules = [{ schedule = '@daily', paused = true }]\n\
        steps.before.wait_for = { action = 'load', offset = '-1d' }\n\
        steps.work = { after = 'before', shell = 'sleep 0.$((9 - ${STINT_SCHEDULED_DATE##*-0} * 3)); echo $STINT_SCHEDULED_DATE >> DIR/days' }";
    let cluster = start(Options::one_replica(), file);

    let command =
        "--timeout 1m cron backfill load --from 2020-01-01 --to 2020-01-03 --max-running 3 --wait";
    cluster.stint_ok(&command.split(' ').collect::<Vec<_>>());

    let days = fs::read_to_string(cluster.dir().join("days")).expect("I/O error");
    assert_eq!(days, "2020-01-01\n2020-01-02\n2020-01-03\n");
}

#[cfg(all_tests)]
#[test]
fn repaired_day_leaves_the_list_of_failures() {
    let cluster = start(Options::one_replica(), &DAILY.replace("TICKS", "0 1 * * *"));
    let [_, other] = ["2020-01-02", "2020-01-03"].map(|day| {
        touch(&cluster, day);
        run_until(&cluster, &format!("cron run orders --at {day}"), "error")
    });
    fs::remove_file(cluster.dir().join("2020-01-02")).expect("I/O error");

    run_until(&cluster, "cron run orders --at 2020-01-02", "done");

    let failed = &cluster.get_with_retry(0, "/api/v0/jobs?failed=true")["jobs"];
    assert_eq!((&failed[0]["id"], &failed[1]), (&other["id"], &Value::Null));
}

#[cfg(all_tests)]
#[test]
fn one_step_runs_alone() {
    let file = "[actions.load.steps]\nfirst.shell = 'false'\n\
        second = { parameters.file = '{result:first}', shell = 'echo $STINT_PARAM_FILE' }\n\
        third = { after = 'second', shell = 'false' }";
    let cluster = start(Options::one_replica(), file);
    run_until(&cluster, "job submit load", "error");
    for (step, hint) in [("second", "-p file=VALUE"), ("2nd", "first, second, third")] {
        let refused = cluster.stint(&["job", "submit", "load", "--only", step]);
        assert!(refused.err.contains(hint), "{refused:?}");
    }

    let run = run_until(&cluster, "job submit load --only second -p file=a.csv", "done");

    assert_eq!(cluster.stint_ok(&["job", "logs", text(&run["id"])]).out, "second | a.csv\n");
    run_until(&cluster, &format!("job retry --again {}", text(&run["id"])), "done");
    assert!(cluster.stint(&["status"]).assert_code(1).out.contains("stint job resume"));
}
