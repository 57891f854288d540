//! Workflows through the command line: applying and exporting them, and following, approving and resuming runs.

use std::fs;

use crate::support::program::stint_with_stdin;
use crate::support::{Cluster, Options, wait_for};

/// `load` fails until the file `fixed` exists in `DIR`.
const ETL: &str = r#"set = "etl"

[actions.etl.steps.extract]
shell = 'echo extracted; echo [1,2] > "$STINT_RESULT"'

[actions.etl.steps.clean]
for_each = "{result:extract}"
parameters = { n = "{item}" }
command = ["echo", "cleaned", "{param:n}"]

[actions.etl.steps.nested]
action = "inner"
after = ["clean"]

[actions.etl.steps.load]
after = ["nested"]
shell = "echo loading; test -e DIR/fixed"
retries = 1
backoff = "10ms"

[actions.inner.steps.index]
shell = "echo indexed"
"#;

const GATED: &str = "[actions.gated.steps]\nreview.approval.message = 'Publish?'\n\
    publish = { action = 'noop', after = 'review' }\n\
    cleanup = { action = 'noop', after = 'publish', when = 'always' }";

fn start() -> Cluster {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster
}

/// Returns the line of a step in the output of `stint job get`.
fn step_line(cluster: &Cluster, run: &str, step: &str) -> String {
    let shown = cluster.stint_ok(&["job", "get", run]).out;
    let line = shown.lines().find(|line| line.contains(&format!("─ {step} ")));
    line.unwrap_or_else(|| panic!("no step {step}: {shown}")).to_owned()
}

#[track_caller]
fn assert_step(cluster: &Cluster, run: &str, step: &str, expected: &[&str]) {
    let line = step_line(cluster, run, step);
    assert!(expected.iter().all(|text| line.contains(text)), "{expected:?}: {line}");
}

fn submit(cluster: &Cluster, args: &[&str]) -> String {
    cluster.stint_ok(&[&["job", "submit"], args].concat()).out.trim().to_owned()
}

#[test]
fn failed_run_is_followed_and_resumed() {
    let cluster = start();
    cluster.apply(&ETL.replace("DIR", &cluster.dir().display().to_string()));
    let followed =
        cluster.stint(&["--timeout", "1m", "job", "submit", "etl", "--follow"]).assert_code(1);
    let mut lines: Vec<_> = followed.out.lines().collect();
    lines[1..3].sort_unstable();
    let expected = [
        "extract | extracted",
        "clean[0] | cleaned 1",
        "clean[1] | cleaned 2",
        "nested/index | indexed",
        "load | loading",
        "load | loading",
    ];
    assert_eq!(lines, expected, "{followed:?}");
    let (_, run) = followed.err.trim().rsplit_once("stint job resume ").expect("a hint");
    assert_eq!(cluster.stint_ok(&["job", "logs", run]).out.lines().count(), expected.len());
    assert_step(&cluster, run, "clean", &["succeeded", "2 of 2 items"]);
    assert_step(&cluster, run, "index", &["│  └─", "succeeded"]);
    assert_step(&cluster, run, "load", &["failed"]);
    let status = cluster.stint(&["status"]).assert_code(1).out;
    assert!(status.contains(&format!("stint job resume {run}")), "{status}");

    fs::write(cluster.dir().join("fixed"), "").expect("I/O error");
    assert_eq!(cluster.stint_ok(&["job", "resume", run, "--follow"]).out, "load | loading\n");
    let again = cluster.stint_ok(&["job", "resume", run, "--from", "nested", "--wait"]).out;
    assert_eq!(again.matches("from the earlier run").count(), 2, "{again}");
}

#[test]
fn approval_decides_which_steps_run() {
    let cluster = start();
    cluster.apply(GATED);
    for (command, code, publish, cleanup) in [
        (&["approve", "--comment", "fine"][..], 0, "succeeded", "succeeded"),
        (&["reject"], 1, "skipped", "succeeded"),
        (&["cancel", "--force"], 3, "run was canceled", "run was canceled"),
    ] {
        let run = submit(&cluster, &["gated"]);
        let dependant = submit(&cluster, &["noop", "--after", &run, "--when", "always"]);
        wait_for("the approval", || {
            let line = step_line(&cluster, &run, "review");
            if line.contains("waiting") { Ok(()) } else { Err(line) }
        });
        assert_eq!(cluster.stint_json(&["job", "get", &dependant])["status"], "waiting");
        cluster.stint_ok(&[&["job"], command, &[&run]].concat());
        cluster.stint(&["job", "wait", &run]).assert_code(code);
        assert_step(&cluster, &run, "publish", &[publish]);
        assert_step(&cluster, &run, "cleanup", &[cleanup]);
        cluster.stint_ok(&["job", "wait", &dependant]);
    }
}

#[cfg(all_tests)]
#[test]
fn steps_are_exported_and_removed_with_their_table() {
    let cluster = start();
    cluster.apply(ETL);
    assert_eq!(cluster.stint_ok(&["export"]).out, ETL);
    cluster.try_apply(ETL, &["--dry-run"]).assert_code(0);
    let shown = cluster.stint_ok(&["action", "show", "etl"]).out;
    assert!(shown.contains("{result:extract}") && !shown.contains("backoff"), "{shown}");

    let renamed = ETL.replace("steps.load", "steps.store");
    cluster.apply(&renamed);
    assert_eq!(cluster.stint_ok(&["export"]).out, renamed);
    cluster.try_apply("set = 'etl'", &["--prune", "--yes"]).assert_code(0);
    assert_eq!(cluster.stint_ok(&["export", "--set", "etl"]).out, "set = \"etl\"\n");
}

#[cfg(all_tests)]
#[test]
fn cluster_reports_a_bad_step_with_its_line() {
    let cluster = start();
    cluster.apply(ETL);
    for (text, line, expected) in [
        ("[actions.w.steps.a]\naction = 'typo'", 2, "there is no such action"),
        ("\n[actions.w.steps.a]\naction = 'w'", 2, "contain each other"),
        ("[actions.w.steps.a]\naction = 'etl.load'", 2, "is a step of the workflow"),
        ("set = 'etl'\n[actions.'etl.load']\nshell = 'true'", 2, "is a step of the workflow"),
        (
            "[actions.w.steps.a]\nshell = 'true'\nuses = 'db'",
            3,
            "steps.a.uses: there is no [limits.db]",
        ),
        (
            "limits.db.max_running = 1\n[actions.w]\nuses = 'db'\nsteps.a = { shell = 'true', uses = 'db' }",
            4,
            "both use the limit",
        ),
    ] {
        let error = cluster.try_apply(text, &["--yes", "--keep"]).assert_code(1).err;
        assert!(
            error.contains(&format!("jobs.toml:{line}:")) && error.contains(expected),
            "{error}"
        );
    }
}

#[cfg(all_tests)]
#[test]
fn a_step_or_item_cannot_pass_on_a_secret() {
    let cluster = start();
    stint_with_stdin(
        &["--address", &cluster.addresses(), "secret", "set", "bucket"],
        "some-bucket",
    )
    .assert_code(0);
    cluster.apply(
        "[actions.w]\ndefaults.environment.B = '{secret:bucket}'\n\
         steps.unread.shell = 'echo s3://$B > $STINT_RESULT'\nsteps.stars.shell = 'echo \"***\" > $STINT_RESULT'\n\
         steps.read.shell = 'echo s3://$B > $STINT_RESULT'\n\
         steps.list.shell = 'echo [1] > $STINT_RESULT'\n\
         steps.each = { for_each = '{result:list}', shell = 'echo s3://$B > $STINT_RESULT' }\n\
         steps.last = { action = 'noop', parameters.x = '{result:read}{result:stars}' }",
    );
    let run = submit(&cluster, &["w"]);
    assert_eq!(cluster.wait_for_finish(0, &run)["status"], "error");
    assert_step(&cluster, &run, "read", &["failed", "contains a secret"]);
    assert_step(&cluster, &run, "unread", &["failed", "contains a secret"]);
    assert_step(&cluster, &run, "each", &["failed"]);
    assert_step(&cluster, &run, "stars", &["succeeded"]);
}

#[cfg(all_tests)]
#[test]
fn status_asks_for_a_result_that_a_step_reads() {
    let cluster = start();
    cluster.wait_for_newest_level();
    cluster.apply(
        "[actions.order.steps]\npaid.approval = {}\nchecked.approval = {}\n\
         ship = { after = ['paid', 'checked'], parameters.sum = '{result:paid}', shell = 'true' }",
    );
    submit(&cluster, &["order"]);
    let status = cluster.stint(&["status"]).out;
    assert_eq!(status.matches("--result JSON").count(), 1, "{status}");
    for advice in status.lines().filter_map(|line| line.split_once("stint job approve ")) {
        let advice = format!("job approve {}", advice.1.replace("JSON", "12"));
        cluster.stint_ok(&advice.split_whitespace().collect::<Vec<_>>());
    }
}

#[cfg(all_tests)]
#[test]
fn status_lists_approvals_but_fails_only_for_a_deadlock() {
    let cluster = start();
    let workflow = |name, held, needed| {
        format!(
            "[actions.{name}]\nuses = ['{held}']\nsteps.ask.approval = {{}}\n\
             steps.work = {{ after = 'ask', uses = ['{needed}'], shell = 'true' }}\n[limits.{held}]\nmax_running = 1\n"
        )
    };
    cluster.apply(&(workflow("a", "db", "api") + &workflow("b", "api", "db")));
    let runs = ["a", "b"].map(|name| submit(&cluster, &[name]));
    let waiting = cluster.stint(&["status"]);
    let mut kinds = waiting.out.lines().filter(|line| !line.starts_with(' '));
    // The host of the test can cause warnings of its own.
    let code = i32::from(kinds.any(|line| !line.starts_with("approval")));
    assert_eq!(waiting.assert_code(code).out.matches("stint job approve").count(), 2);
    for run in &runs {
        cluster.stint_ok(&["job", "approve", run]);
    }
    let status = cluster.stint(&["status"]).assert_code(1).out;
    assert!(
        status.contains("deadlock") && status.contains(&format!("job cancel {}", runs[0])),
        "{status}"
    );
}

#[cfg(all_tests)]
#[test]
fn the_items_of_an_older_fan_out_are_on_the_first_page() {
    let cluster = start();
    let later = vec!["1"; 600].join(",");
    cluster.apply(&format!(
        "[actions.w.steps]\nfirst = {{ for_each = '[1, 2, 3]', action = 'noop' }}\n\
         pause = {{ after = 'first', shell = 'sleep 0.01' }}\n\
         later = {{ after = 'pause', for_each = '[{later}]', action = 'noop' }}"
    ));
    let run = submit(&cluster, &["w"]);
    cluster.wait_for_status(0, &run, "done");
    let steps = cluster.stint_json(&["job", "steps", &run]);
    // A dry run of a backfill writes the finished jobs to history.
    cluster.stint_ok(&["cron", "set", "w", "@daily", "--paused"]);
    cluster.stint_ok(&[
        "cron",
        "backfill",
        "w",
        "--from",
        "2020-01-01",
        "--to",
        "2020-01-01",
        "--dry-run",
    ]);
    let page = cluster.get_json(
        0,
        &format!("/api/v0/jobs?parent={}", steps["steps"][0]["jobID"].as_str().unwrap()),
    );
    assert_eq!(page["jobs"].as_array().map(Vec::len), Some(3), "{page}");
}

#[cfg(all_tests)]
#[test]
fn a_file_is_checked_without_a_cluster() {
    for (text, code, expected) in [
        (GATED, 0, "the file is valid"),
        ("actions.w.steps.a = { for_each = 'a,b', shell = 'true' }", 1, "steps.a"),
        ("actions.w.steps.a = { after = 'z', shell = 'true' }", 1, "there is no step"),
    ] {
        let run = stint_with_stdin(&["apply", "--offline", "-"], text).assert_code(code);
        assert!(run.err.contains(expected), "{run:?}");
    }
}
