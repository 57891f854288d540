//! Failing, late, slow and missing jobs notify once and stay visible until they recover, across leader
//! changes.

mod checks;
mod stalled;
mod views;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::support::program::CommandOutput;
use crate::support::{Cluster, Options, wait_for};

/// Sends each notification as a `noop` job, whose parameters hold its content.
const NOTIFIER: &str = r#"
[defaults]
notify = { failure = "pager", recovery = "pager" }
[notifiers.pager]
action = "noop"
"#;

const JOBS: &str = r#"
[actions.backup]
shell = 'test -e "DIR/mended" || exit 3'
schedules = [
  { name = "nightly", schedule = "0 0 29 2 *" },
  { name = "paused", schedule = "0 0 29 2 *", expect_every = "2s" },
  { name = "deleted", schedule = "0 0 29 2 *", expect_every = "2s" },
]
[limits.database]
max_running = 1
[actions.long]
command = ["/bin/sleep", "3600"]
uses = ["database"]
slow = "2s"
[actions.behind]
command = ["/bin/true"]
uses = ["database"]
late = "2s"
[actions.sync]
command = ["/bin/sleep", "3600"]
parameters.customer = {}
concurrency_key = "{param:customer}"
[actions.seldom]
command = ["/bin/true"]
rate = "1/h"
"#;

fn declare(cluster: &Cluster, text: &str) {
    cluster.wait_for_newest_level();
    let body = json!({"text": format!("{NOTIFIER}{text}")}).to_string();
    wait_for("the declarations", || {
        let response = cluster.post(0, "/api/v0/declarations", &body)?;
        assert_ne!(response.status, 400, "{response:?}");
        if response.status == 200 { Ok(()) } else { Err(response.body) }
    });
}

fn run(cluster: &Cluster, args: &[&str]) -> CommandOutput {
    cluster.stint(&[&["--timeout", "2m"], args].concat())
}

/// Runs a command that must succeed, and returns its stdout.
fn run_ok(cluster: &Cluster, line: &str) -> String {
    let run = run(cluster, &line.split(' ').collect::<Vec<_>>());
    assert_eq!(run.code, Some(0), "{line}: {run:?}");
    run.out
}

/// Summarizes each value by these fields, and returns the sorted lines.
fn summarize<'a>(values: impl Iterator<Item = &'a Value>, fields: &[&str]) -> Vec<String> {
    let line = |value: &Value| {
        let parts = fields.iter().filter_map(|field| value[field].as_str());
        parts.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
    };
    let mut lines: Vec<_> = values.map(line).collect();
    lines.sort();
    lines
}

/// Waits until exactly these items need attention. Warnings are ignored, because they may be about the test
/// machine.
fn wait_for_attention(cluster: &Cluster, i: usize, expected: &[&str]) -> Vec<Value> {
    wait_for(&format!("{expected:?}"), || {
        let response = cluster.get(i, "/api/v0/attention")?.json();
        let items = response["items"].as_array().ok_or_else(|| response.to_string())?;
        let alarms = items.iter().filter(|item| item["kind"] != "warning");
        let is_expected = summarize(alarms, &["kind", "action", "name"]) == expected;
        if is_expected { Ok(items.clone()) } else { Err(response.to_string()) }
    })
}

/// Returns the parameters of all notifications, newest first.
fn notifications(cluster: &Cluster, i: usize) -> Vec<Value> {
    let jobs = wait_for("the notifications", || cluster.list(i, "action=noop"));
    jobs.iter().map(|job| job["parameters"].clone()).collect()
}

/// Brings one job to `status`, submits a second one, and returns why the second one waits.
fn second_job_wait_detail(cluster: &Cluster, first: &str, status: &str, second: &str) -> Value {
    let submit = |action: &str| {
        let job = json!({"action": action, "parameters": {"customer": "acme"}});
        cluster.submit(0, &job.to_string())
    };
    cluster.wait_for_status(0, &submit(first), status);
    cluster.job(0, &submit(second))["waitDetail"].clone()
}

#[test]
fn alarms_survive_cron_deletion_and_failover() {
    // Use a long lease, so that no worker is declared dead and each job runs only once.
    let (worker, lease_ttl) = ("declared_actions = true", "5m");
    let mut cluster = Cluster::start(&Options { worker, lease_ttl, ..Options::default() });
    let leader = cluster.leader();
    let (other, drained) = ((leader + 1) % 3, cluster.replicas[leader].id.clone());
    run_ok(&cluster, &format!("worker drain {drained}"));
    declare(&cluster, &JOBS.replace("DIR", &cluster.dir().display().to_string()));
    run_ok(&cluster, "cron pause backup --name paused");
    run_ok(&cluster, "cron delete backup --name deleted");
    run_ok(&cluster, "cron run backup --name nightly");
    let limit_detail = json!({"kind": "limit", "limit": "database", "maxRunning": 1});
    assert_eq!(second_job_wait_detail(&cluster, "long", "running", "behind"), limit_detail);
    let key_detail =
        json!({"kind": "concurrency_key", "action": "sync", "key": "acme", "maxRunning": 1});
    assert_eq!(second_job_wait_detail(&cluster, "sync", "running", "sync"), key_detail);
    let rate = second_job_wait_detail(&cluster, "seldom", "done", "seldom");
    assert!(rate["kind"] == "rate" && rate["action"] == "seldom", "{rate}");

    cluster.kill(leader);

    let alarms = ["late behind", "missing backup deleted", "missing backup paused", "slow long"];
    let items = wait_for_attention(
        &cluster,
        other,
        &[&["draining", "failing backup nightly"], &alarms[..]].concat(),
    );
    let events = summarize(notifications(&cluster, other).iter(), &["event", "action", "schedule"]);
    assert_eq!(events, [&["failure backup nightly"], &alarms[..]].concat());
    let failed = items[0]["jobID"].as_str().expect("no failed job");
    let (status, retry) = (run(&cluster, &["status"]), format!("job retry {failed} --failed"));
    assert_eq!(status.code, Some(1), "{status:?}");
    for output in ["exit code 3", &retry, "was deleted", "stint cron resume backup --name paused"] {
        assert!(status.out.contains(output), "{output}: {}", status.out);
    }
    let crons = run_ok(&cluster, "cron list");
    assert!(crons.contains("error, exit 3") && crons.contains("1x since"), "{crons}");
    let job_notifications = run_ok(&cluster, &format!("job notifications {failed}"));
    assert!(
        job_notifications.lines().count() == 2 && job_notifications.contains("failure"),
        "{job_notifications}"
    );
    let page = cluster.get(other, "/metrics").expect("request failed").body;
    let lines: BTreeSet<_> = page.lines().collect();
    for line in [
        r#"stint_consecutive_failures{kind="schedule",action="backup",schedule="nightly"} 1.0"#,
        r#"stint_success_missing{kind="schedule",action="backup",schedule="deleted"} 1.0"#,
        r#"stint_jobs_late{kind="action",action="behind"} 1.0"#,
        r#"stint_jobs_slow{kind="action",action="long"} 1.0"#,
    ] {
        assert!(lines.contains(line), "{line}: {page}");
    }

    std::fs::write(cluster.dir().join("mended"), "").expect("I/O error");
    run_ok(&cluster, &retry);
    run_ok(&cluster, "job cancel --action long");
    wait_for_attention(
        &cluster,
        other,
        &["draining", "missing backup deleted", "missing backup paused"],
    );

    cluster.kill((leader + 2) % 3);
    wait_for_attention(&cluster, other, &["critical"]);
}
