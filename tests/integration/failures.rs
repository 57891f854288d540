//! An outage: its failed work stays visible, is grouped by cause, and runs once however it is retried.

use std::collections::BTreeSet;
use std::time::Duration;
use std::{fs, thread};

use serde_json::{Value, json};

use crate::support::http::post_with_key;
use crate::support::program::CommandOutput;
use crate::support::{Cluster, Options, text, wait_for};

/// `SEND` appends its order to a ledger, unless the database is down.
const JOBS: &str = r#"
set = "shop"
notifiers.ops.action = "noop"
limits.database.max_running = 4
[actions.receipt]
shell = 'SEND'
retries = 1
backoff = "0s"
uses = ["database"]
notify = { recovery = "ops" }
[actions.invoice]
shell = 'SEND'
tags = ["billing"]
[actions.patient]
shell = 'SEND'
retries = 1
backoff = "1h"
[actions.books.steps]
extract.shell = 'echo extract >> DIR/ledger'
load = { after = ["extract"], shell = 'SEND' }
[actions.poll]
shell = 'echo "::stint-snooze 1h" > $STINT_RESULT; exit 1'
"#;

const SEND: &str = "test -e DIR/up || { echo order $$: connection refused >&2; echo bye; exit 7; }; \
                    echo $STINT_PARAM_ORDER >> DIR/ledger";

struct Shop(Cluster);

impl Shop {
    fn open(options: Options) -> Self {
        let cluster = Cluster::start(&Options {
            worker: "declared_actions = true",
            lease_ttl: "5m",
            ..options
        });
        cluster.wait_for_newest_level();
        cluster.apply(
            &JOBS.replace("SEND", SEND).replace("DIR", &cluster.dir().display().to_string()),
        );
        Self(cluster)
    }

    /// Submits one order for each action, and waits until all have failed for good.
    fn fail(&self, actions: &[&str]) -> Vec<String> {
        let submit = |(order, action): (usize, &&str)| {
            self.0.submit(
                0,
                &json!({"action": action, "parameters": {"order": order.to_string()}}).to_string(),
            )
        };
        let ids = actions.iter().enumerate().map(submit).collect();
        self.wait_until_idle();
        assert_eq!(self.json("job failures")["total"], actions.len());
        ids
    }

    fn end_outage(&self) {
        fs::write(self.0.dir().join("up"), "").expect("I/O error");
    }

    fn run(&self, line: &str) -> CommandOutput {
        self.0.stint(&line.split(' ').collect::<Vec<_>>())
    }

    fn json(&self, line: &str) -> Value {
        self.0.stint_json(&line.split(' ').collect::<Vec<_>>())
    }

    fn count(&self, filter: &str) -> usize {
        self.json(&format!("job list --limit 0 {filter}"))["jobs"]
            .as_array()
            .expect("no jobs")
            .len()
    }

    fn wait_until_idle(&self) {
        wait_for("all jobs to finish", || match self.0.list(0, "status=waiting,running")?.len() {
            0 => Ok(()),
            left => Err(format!("{left} are unfinished")),
        });
    }

    /// Waits for all jobs, and returns their sorted effects.
    fn ledger(&self) -> String {
        self.wait_until_idle();
        let text = fs::read_to_string(self.0.dir().join("ledger")).unwrap_or_default();
        let mut lines: Vec<_> = text.lines().collect();
        lines.sort_unstable();
        lines.join(" ")
    }
}

#[test]
fn simultaneous_retries_run_each_piece_once() {
    let shop = &Shop::open(Options::default());
    let ids = shop.fail(&["receipt"; 8]);
    shop.end_outage();
    let bulk = &json!({"operation": "retry", "filter": {"status": "error"}}).to_string();
    thread::scope(|scope| {
        for (replica, id) in ids.iter().enumerate().take(3) {
            scope.spawn(move || shop.0.post_until(replica, "/api/v0/jobs/bulk", bulk, 200));
            scope.spawn(move || {
                shop.0.post(replica, &format!("/api/v0/jobs/{id}/retry?failed=true"), "")
            });
        }
        shop.json("job retry --failed");
    });
    assert_eq!(shop.ledger(), "0 1 2 3 4 5 6 7");
    let again = shop.run("job retry --status error").assert_code(0);
    assert!(again.err.contains("skipped 16 jobs: already retried"), "{again:?}");
}

#[cfg(all_tests)]
#[test]
fn copies_of_a_retry_all_get_its_job() {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.apply(
        "[actions.fail]\nshell = 'exit 1'\nretries = 0\nschedules = [{ schedule = '@yearly' }]",
    );
    let address = &cluster.replicas[0].address;
    let mut id =
        text(&cluster.assert_post(0, "/api/v0/crons/fail/run", "", 202).json()["id"]).to_owned();
    for round in 0..30 {
        cluster.wait_for_finish(0, &id);
        let (path, key) = (format!("/api/v0/jobs/{id}/retry?failed=true"), format!("key-{round}"));
        let send = || {
            let response = post_with_key(address, &path, &key, "").unwrap();
            assert_eq!(response.status, 202, "round {round}: {}", response.body);
            text(&response.json()["id"]).to_owned()
        };
        let ids: BTreeSet<_> = thread::scope(|scope| {
            let copies: Vec<_> = (0..24).map(|_| scope.spawn(send)).collect();
            copies.into_iter().map(|copy| copy.join().unwrap()).collect()
        });
        assert_eq!(ids.len(), 1, "{ids:?}");
        id = ids.into_iter().next().unwrap();
    }
}

#[cfg(all_tests)]
#[test]
fn a_retry_by_id_repeats_work_only_with_again() {
    let shop = Shop::open(Options::one_replica());
    let retry = format!("job retry {}", shop.fail(&["receipt"])[0]);
    shop.end_outage();
    shop.run(&format!("{retry} --failed")).assert_code(0);
    let second = shop.run(&format!("{retry} --failed"));
    assert!(second.code != Some(0) && second.err.contains("already retried"), "{second:?}");
    assert_eq!(shop.ledger(), "0");
    shop.run(&retry).assert_code(1);
    shop.run(&format!("{retry} --again")).assert_code(0);
    assert_eq!(shop.ledger(), "0 0");
}

#[cfg(all_tests)]
#[test]
fn failed_work_stays_visible_after_a_recovery() {
    let mut shop = Shop::open(Options::one_replica());
    shop.fail(&["receipt"; 3]);
    shop.end_outage();
    shop.0.run_job(0, r#"{"action":"receipt"}"#);
    shop.wait_until_idle();
    shop.0.stop(0);
    shop.0.spawn(0);
    shop.0.wait_until_healthy();
    let status = shop.run("status --strict").assert_code(1);
    assert!(
        status.out.contains("3 unresolved jobs") && status.out.contains("receipt"),
        "{status:?}"
    );
    let attention = shop.0.get_json(0, "/api/v0/attention");
    assert!(!attention["items"].to_string().contains("receipt"), "{attention}");
    let recovery = &shop.json("job list --action noop")["jobs"][0];
    assert_eq!(recovery["parameters"]["detail"], "3 failed jobs are still unresolved");
    let metrics = shop.0.get(0, "/metrics").expect("request failed").body;
    assert!(metrics.contains(r#"stint_jobs_unresolved{action="receipt"} 3"#), "{metrics}");
}

#[cfg(all_tests)]
#[test]
fn one_cause_is_retried_across_actions_and_workflows() {
    let shop = Shop::open(Options::one_replica());
    shop.fail(&["receipt", "invoice", "books", "false"]);
    let group = &shop.json("job failures")["groups"][0];
    assert_eq!(group["actions"], json!({"receipt": 1, "invoice": 1, "books": 1}), "{group}");
    let status = shop.run("status").assert_code(1);
    assert!(
        status.out.contains("connection refused") && !status.out.contains("exit code 7"),
        "{status:?}"
    );
    shop.end_outage();
    assert_eq!(shop.json(&format!("job retry --cause {}", text(&group["cause"])))["changed"], 3);
    assert_eq!(shop.ledger(), "0 1 2 extract");
    assert_eq!(shop.json("job failures")["total"], 1);
}

#[cfg(all_tests)]
#[test]
fn a_single_failure_is_one_entry_of_the_status() {
    let shop = Shop::open(Options::one_replica());
    shop.fail(&["invoice"]);
    let status = shop.run("status").out;
    assert!(status.contains("connection refused") && !status.contains("undone"), "{status}");
}

#[cfg(all_tests)]
#[test]
fn the_status_suggests_no_second_retry() {
    let shop = Shop::open(Options::one_replica());
    shop.fail(&["invoice"]);
    shop.json("maintenance start --all --for 1h");
    shop.json("job retry --unresolved");
    let status = shop.run("status").out;
    assert!(status.contains("a retry is under way") && !status.contains("job retry"), "{status}");
}

#[cfg(all_tests)]
#[test]
fn all_commands_share_the_filters() {
    let shop = Shop::open(Options::one_replica());
    shop.fail(&["receipt", "invoice", "invoice", "false"]);
    for (filter, jobs) in [
        ("--tag billing", 2),
        ("--set shop", 3),
        ("--uses database", 1),
        ("--exit-code 7", 3),
        ("--cause refused", 3),
    ] {
        assert_eq!(shop.count(&format!("--unresolved {filter}")), jobs, "{filter}");
        for verb in ["retry", "dismiss"] {
            assert_eq!(
                shop.json(&format!("job {verb} --dry-run {filter}"))["matched"],
                jobs,
                "{verb} {filter}"
            );
        }
    }
    shop.0.wait_for_finish(0, &shop.0.submit(0, r#"{"action":"patient"}"#));
    assert_eq!(shop.json("job cancel --cause refused --exit-code 7")["changed"], 1);
    assert_eq!(shop.count("--unresolved --action patient"), 1);
}

#[cfg(all_tests)]
#[test]
fn dismissed_work_is_neither_shown_nor_retried() {
    let shop = Shop::open(Options::one_replica());
    let ids = shop.fail(&["receipt", "invoice"]);
    shop.run(&format!("job dismiss {0} {0}", ids[0])).assert_code(0);
    assert_eq!(shop.json("job dismiss --unresolved")["changed"], 1);
    assert_eq!(
        shop.json("job retry --status error")["skipped"],
        json!({"already retried": 1, "dismissed": 2})
    );
    assert_eq!(shop.count("--failed"), 0);
    let status = shop.run("status").out;
    assert!(!status.contains("receipt") && !status.contains("invoice"), "{status}");
}

#[cfg(all_tests)]
#[test]
fn a_snoozing_job_that_expires_is_failed_work() {
    let shop = Shop::open(Options::one_replica());
    // A job that a busy machine does not start in time is skipped instead, so the next one gets longer.
    let mut time = Duration::from_secs(1);
    wait_for("a job to snooze before it expires", || {
        time *= 2;
        let submitted = shop.run(&format!("job submit poll --expires {}s", time.as_secs()));
        if submitted.code != Some(0) {
            return Err(submitted.err.into());
        }
        let job = shop.0.wait_for_finish(0, submitted.out.trim());
        if job["attempt"] == 1 { Ok(()) } else { Err(job) }
    });
    assert_eq!([shop.count("--failed"), shop.count("--unresolved")], [1, 1]);
}

#[cfg(all_tests)]
#[test]
fn a_queue_shows_its_backlog_and_its_limit() {
    let shop = Shop::open(Options::one_replica());
    shop.0.apply("[actions.slow]\nshell = 'false'\nrate = '1/h'");
    shop.0.submit_many(5, &json!({"action": "slow"}));
    let queue = wait_for("one job to fail", || {
        let list = shop.json("queue list");
        let queue =
            list["queues"].as_array().into_iter().flatten().find(|it| it["action"] == "slow");
        queue
            .filter(|it| it["completionsPerMinute"].as_f64() > Some(0.0) && it["running"] == 0)
            .cloned()
            .ok_or_else(|| list.to_string())
    });
    assert_eq!([&queue["due"], &queue["unresolved"]], [4, 1]);
    assert!(
        queue["arrivalsPerMinute"].as_f64() > queue["completionsPerMinute"].as_f64(),
        "{queue}"
    );
    assert!(shop.run("queue list").out.contains("has used up its rate"));
}
