//! The command line as people and scripts use it.

mod dev;
mod dev_apply;
mod help;
mod import;
mod logs;
mod pipelines;
mod released;
mod terminal;
mod workflows;

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::program::{STINT, stint};
use crate::support::{Cluster, Options, TIMEOUT, wait_for};

const ACTIONS: &str = r#"
[actions.say]
command = ["sh", "-c", "for i in $(seq 0 $1); do echo word $i; sleep 0.02; done", "--", "{param:N}"]
"#;

#[test]
fn job_lifecycle_from_submit_to_delete() {
    let mut cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let addresses = cluster.addresses();
    let run = |args: &[&str]| stint(&[&["--address", addresses.as_str()], args].concat());
    let submitted =
        run(&["--output", "json", "job", "submit", "say", "-p", "N=5", "--retries", "1"])
            .assert_code(0);
    let job: Value = serde_json::from_str(&submitted.out).expect("invalid JSON");
    let id = job["id"].as_str().expect("no ID").to_owned();
    assert_eq!(job["retriesTotal"], 1, "{job}");

    run(&["job", "wait", &id]).assert_code(0);
    let logs = run(&["job", "logs", &id]);
    assert_eq!(logs.out, "word 0\nword 1\nword 2\nword 3\nword 4\nword 5\n", "{logs:?}");
    let tail = run(&["job", "logs", &id, "--offset", "4", "--limit", "1"]);
    assert_eq!(tail.out, "word 4\n", "{tail:?}");

    // With one replica down, each call still finds one that responds.
    let dead = cluster.leader();
    cluster.kill(dead);
    let fetched = run(&["--output", "json", "job", "get", &id]).assert_code(0);
    let fetched: Value = serde_json::from_str(&fetched.out).expect("invalid JSON");
    assert_eq!(fetched["status"], "done", "{fetched}");
    let table = run(&["job", "list"]);
    assert!(table.out.contains(&id) && table.out.contains("done"), "{table:?}");
    let workers = run(&["worker", "list"]);
    assert!(workers.out.contains(&cluster.replicas[dead].id), "{workers:?}");
    let status = run(&["cluster", "status"]);
    assert!(status.out.contains("leader"), "{status:?}");

    let failed = run(&["job", "submit", "false", "--wait"]);
    assert_eq!(failed.code, Some(1), "the job's outcome is the exit code: {failed:?}");
    run(&["job", "get", "1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b"]).assert_code(7);
    run(&["job", "delete", &id]).assert_code(0);
    let canceled = run(&["--output", "json", "job", "submit", "sleep"]);
    let canceled: Value = serde_json::from_str(&canceled.out).expect("invalid JSON");
    let canceled = canceled["id"].as_str().expect("no ID");
    assert_eq!(run(&["job", "cancel", canceled]).code, Some(0));
    assert_eq!(run(&["job", "wait", canceled]).code, Some(3));
}

#[test]
fn followed_log_has_each_line_once_across_failover() {
    let mut cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let id = cluster.submit(0, r#"{"action":"say","parameters":{"N":"250"}}"#);
    let worker = cluster.wait_for_status(0, &id, "running")["workerID"].clone();
    let victim = cluster.replicas.iter().position(|replica| worker != replica.id.as_str());
    let victim = victim.expect("no other replica");
    // Make it the leader, so that its death forces an election.
    let (victim_id, addresses) = (&cluster.replicas[victim].id, cluster.addresses());
    stint(&["cluster", "transfer-leader", victim_id, "--address", &addresses]).assert_code(0);
    let mut order = vec![cluster.replicas[victim].address.clone()];
    order.extend(cluster.endpoints());
    let mut follower = Command::new(STINT)
        .args(["--address", &order.join(","), "job", "logs", "-f", &id])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("spawn failed");
    let out = BufReader::new(follower.stdout.take().expect("no pipe"));
    let mut lines = Vec::new();
    for line in out.lines() {
        lines.push(line.expect("no line"));
        if lines.len() == 20 {
            cluster.kill(victim);
        }
    }
    assert!(follower.wait().expect("wait failed").success());
    let expected: Vec<_> = (0..=250).map(|i| format!("word {i}")).collect();
    assert_eq!(lines, expected);
}

#[cfg(all_tests)]
#[test]
fn crons_action_configs_and_settings() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::one_replica() });
    let run = |args: &[&str]| cluster.stint_ok(args).out;
    let json = |args: &[&str]| cluster.stint_json(args);
    let cron =
        json(&["cron", "put", "say", "0 0 3 * * *", "-p", "N=2", "--time-zone", "Asia/Tokyo"]);
    assert_eq!(cron["parameters"]["N"], "2", "{cron}");
    assert!(cron["nextRun"].as_str().is_some_and(|at| at.ends_with("T18:00:00Z")), "{cron}");
    assert_eq!(json(&["cron", "get", "say"]), cron);
    assert_eq!(json(&["cron", "list"])["crons"][0], cron);
    // HTTP returns the same objects.
    assert_eq!(cluster.get_json(0, "/api/v0/crons/say"), cron);
    let table = run(&["cron", "list"]);
    assert!(table.contains("say") && table.contains("0 0 3 * * *"), "{table}");
    assert!(run(&["cron", "get", "say"]).contains("Asia/Tokyo"));
    run(&["cron", "delete", "say"]);
    assert_eq!(run(&["cron", "list"]), "");

    let config = json(&["action-config", "put", "say", "-p", "N=3"]);
    assert_eq!(config["parameters"]["N"], "3", "{config}");
    assert_eq!(json(&["action-config", "get", "say"]), config);
    assert_eq!(json(&["action-config", "list"])["actionConfigs"][0], config);
    assert!(run(&["action-config", "list"]).contains("N=3"));
    assert!(run(&["action-config", "get", "say"]).contains("N=3"));
    run(&["action-config", "delete", "say"]);

    assert_eq!(run(&["settings", "get"]).matches("no limit").count(), 2);
    let settings = json(&["settings", "set", "--job-history-to-keep", "7"]);
    assert_eq!(settings["jobHistoryToKeep"], 7, "{settings}");
    let settings = json(&["settings", "set", "--job-history-max-age", "24h"]);
    assert_eq!(
        (&settings["jobHistoryToKeep"], &settings["jobHistoryMaxAge"]),
        (&7.into(), &"24h".into())
    );
    assert_eq!(json(&["settings", "get"]), settings);

    for (args, code, expected_error) in [
        (&["cron", "get", "say"][..], 7, "\" has no schedule"),
        (&["cron", "delete", "say"], 7, "stint cron list"),
        (&["action-config", "delete", "say"], 7, "stint action-config list"),
        (&["cron", "put", "say", "0 0 25 * * *"], 2, "25 is outside the range 0 to 23"),
        (&["cron", "put", "unheard-of", "@daily"], 7, "unheard-of"),
    ] {
        let run = cluster.stint(args);
        assert_eq!(run.code, Some(code), "{args:?}: {run:?}");
        assert!(run.err.contains(expected_error), "{args:?}: {run:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn queries_change_nothing_and_accept_any_id_spelling() {
    let cluster = Cluster::start(&Options {
        capacity: "{ scan = 2 }",
        actions: ACTIONS,
        ..Options::one_replica()
    });
    let run = |args: &[&str]| cluster.stint_ok(args);
    let ids: Vec<_> = (0..3).map(|_| cluster.submit(0, r#"{"action":"noop"}"#)).collect();
    for id in &ids {
        cluster.wait_for_status(0, id, "done");
    }
    let list = run(&["job", "list", "--limit", "2"]);
    assert!(list.err.contains("2 of 3 jobs"), "{list:?}");
    let newest = list.out.lines().nth(1).and_then(|line| line.split(' ').next());
    assert!(
        newest.is_some_and(|id| ids.iter().any(|known| known == id)),
        "expected a full ID: {list:?}"
    );
    assert_eq!(run(&["job", "list"]).err, "", "no truncation notice for a complete list");

    let id = &ids[0];
    for spelling in [id.replace('-', ""), id.to_uppercase()] {
        assert!(run(&["job", "get", &spelling]).out.contains(id.as_str()), "{spelling}");
    }
    let worker = cluster.replicas[0].id.to_uppercase();
    let worker_jobs = run(&["job", "list", "--worker", &worker]).out;
    assert!(worker_jobs.contains(id.as_str()), "{worker_jobs}");

    let printed = run(&["worker", "capacity", &worker]).out;
    assert!(printed.lines().any(|line| line.starts_with("scan  2")), "{printed}");
    assert_eq!(
        run(&["worker", "capacity", &worker]).out,
        printed,
        "showing the capacity must not change it"
    );
    run(&["worker", "capacity", &worker, "--none"]);
    assert!(run(&["worker", "capacity", &worker]).out.contains("no capacity"));
}

#[test]
fn completions_and_man_pages_are_generated() {
    assert!(stint(&["completion", "bash"]).out.contains("transfer-leader"));
    assert!(stint(&["man"]).out.contains(".TH stint 1"));
    let dir = tempfile::tempdir().expect("I/O error");
    stint(&["man", dir.path().to_str().expect("invalid path")]).assert_code(0);
    let page = std::fs::read_to_string(dir.path().join("stint-job-submit.1")).expect("no man page");
    assert!(page.contains("priority"), "{page}");
}

#[cfg(all_tests)]
#[test]
fn bench_outage_measures_a_leader_kill() {
    let mut cluster = Cluster::start(&Options::default());
    let follower = cluster.pid((cluster.leader() + 1) % 3).to_string();
    let refused = cluster.stint(&["bench", "outage", "--kill", &follower]).assert_code(1);
    assert!(refused.err.contains("not the leader"), "{refused:?}");
    let leader = cluster.leader();
    let pid = cluster.pid(leader).to_string();
    let figures = cluster.stint_json(&["bench", "outage", "--kill", &pid]);
    assert!(figures["outageMs"].as_f64().is_some_and(|ms| ms > 0.0), "{figures}");
    cluster.kill(leader);
    assert_ne!(cluster.leader(), leader, "the dead replica is still the leader");
}

#[cfg(all_tests)]
#[test]
fn streams_replay_the_past_and_exit_on_a_closed_pipe() {
    let actions = "[actions.quiet]\nshell = 'echo started $STINT_JOB_ID; exec sleep 600'";
    let cluster = Cluster::start(&Options { actions, ..Options::one_replica() });
    let running = cluster.submit(0, r#"{"action":"quiet"}"#);
    let done = cluster.run_job(0, r#"{"action":"noop"}"#);
    for (args, last, id) in [
        (&["--output", "json", "watch", "--from", "0"][..], "\"job_ended\"", &done),
        (&["watch", "--from", "0"], "job_ended", &done),
        (&["job", "logs", "--follow", &running], "started", &running),
    ] {
        let mut stream = Command::new(STINT)
            .args(["--address", &cluster.addresses()])
            .args(args)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .expect("spawn failed");
        let out = BufReader::new(stream.stdout.take().expect("no pipe"));
        let line = out.lines().map_while(Result::ok).find(|line| line.contains(last));
        assert!(line.as_ref().is_some_and(|line| line.contains(id)), "{args:?}: {line:?}");
        wait_for("the command to exit", || stream.try_wait().expect("wait failed").ok_or(args));
        assert_eq!(stream.wait().expect("wait failed").code(), Some(0), "{args:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn dev_starts_a_cluster_that_exits_with_it() {
    let dir = tempfile::tempdir().expect("no temp dir");
    let data = dir.path().join("data");
    let base = 20_000 + std::process::id() % 8_000;
    let (client, peer) = (base.to_string(), (base + 3).to_string());
    let mut dev = Command::new(STINT)
        .args(["dev", "--data-dir", data.to_str().expect("invalid path")])
        .args(["--client-port", &client, "--peer-port", &peer])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("spawn failed");
    let addresses: Vec<_> = (0..3).map(|i| format!("127.0.0.1:{}", base + i)).collect();
    let id = wait_for("the cluster to accept a job", || {
        let response = crate::support::http::post(
            &addresses[2],
            "/api/v0/jobs",
            r#"{"action":"noop","retries":0}"#,
        )?;
        match response.status {
            202 => Ok(response.json()["id"].as_str().expect("no ID").to_owned()),
            _ => Err(format!("{response:?}")),
        }
    });
    stint(&["--address", &addresses.join(","), "job", "wait", &id]).assert_code(0);
    let output = BufReader::new(dev.stdout.take().expect("no pipe"));
    let (notify, is_open) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let mut lines = output.lines().map_while(Result::ok);
        if lines.any(|line| {
            line.starts_with("The cluster is open: ") && line.contains("without a token")
        }) {
            notify.send(()).ok();
        }
        // Keep reading, so that its later output does not hit a closed pipe.
        lines.for_each(drop);
    });
    is_open.recv_timeout(TIMEOUT).expect("no notice that the cluster is open");

    // Its replicas exit even if it is killed without a chance to clean up.
    dev.kill().expect("kill failed");
    dev.wait().expect("wait failed");
    wait_for("all replicas to exit", || {
        let alive: Vec<_> = addresses
            .iter()
            .filter(|address| crate::support::http::get(address, "/healthz").is_ok())
            .collect();
        if alive.is_empty() { Ok(()) } else { Err(format!("{alive:?} still answer")) }
    });
}
