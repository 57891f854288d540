//! Runs `stint bench` on a real cluster: every workload does real work, reports complete figures and can be
//! compared with a saved run.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::program::{CommandOutput, stint};
use crate::support::{Cluster, Options, wait_for};

/// A `lines` job runs for longer than the measurement.
const ACTIONS: &str = "[actions.process]\ncommand = [\"true\"]\n\
    [actions.lines]\nshell = \"sleep 1; seq 200\"\n";

fn cluster() -> Cluster {
    Cluster::start(&Options { actions: ACTIONS, ..Options::default() })
}

fn bench(cluster: &Cluster, args: &[&str]) -> CommandOutput {
    cluster.stint(&[&["bench"], args].concat())
}

/// Runs a benchmark with `--json -` and returns its figures.
fn figures(cluster: &Cluster, args: &[&str]) -> Value {
    let args: Vec<_> = args.iter().chain(&["--json", "-"]).copied().collect();
    let run = bench(cluster, &args);
    assert_eq!(run.code, Some(0), "{args:?}: {run:?}");
    let saved: Value = serde_json::from_str(&run.out).unwrap_or_else(|e| panic!("{e}: {run:?}"));
    assert_eq!(saved["load"], args[0], "{saved}");
    saved["figures"].clone()
}

fn number(figures: &Value, name: &str) -> f64 {
    figures[name].as_f64().unwrap_or_else(|| panic!("no {name} in {figures}"))
}

#[cfg(all_tests)]
#[test]
fn every_workload_reports_throughput_and_cost() {
    let cluster = cluster();
    let small = ["--clients", "4", "--connections", "3", "--seconds", "1"];
    for (load, extra_args, counts) in [
        ("submit", &[][..], ["submitPerSecond", "submitP99Ms"]),
        ("life", &[], ["doneInAllPerSecond", "lifeP99Ms"]),
        ("life", &["--action", "process"], ["doneInAllPerSecond", "lifeP99Ms"]),
        ("read", &["--jobs", "20"], ["readPerSecond", "readP99Ms"]),
        ("list", &["--limit", "20"], ["listPerSecond", "listP99Ms"]),
        ("lines", &["--action", "lines"], ["linesPerSecond", "outputP99Ms"]),
    ] {
        let args: Vec<_> = [load].iter().chain(&small).chain(extra_args).copied().collect();
        let figures = figures(&cluster, &args);
        for name in counts.into_iter().chain(["cpuOfLoadMs", "cpuOfReplicasMs", "writtenBytes"]) {
            let positive = number(&figures, name) > 0.0 || name == "writtenBytes";
            assert!(positive, "{args:?}: {name} in {figures}");
        }
        assert!(number(&figures, "failed") < 0.5, "{args:?}: {figures}");
        if load == "life" {
            assert!((number(&figures, "done") - number(&figures, "accepted")).abs() < 5.0);
            assert!(number(&figures, "otherwise") < 0.5, "{figures}");
        }
        if load == "lines" {
            let (lines, accepted) = (number(&figures, "lines"), number(&figures, "accepted"));
            assert!(lines >= 200.0 * accepted && number(&figures, "gaps") < 0.5, "{figures}");
        }
        let sum_per_replica: f64 =
            (1..=3).map(|n| number(&figures, &format!("cpuOf{n:012x}Ms"))).sum();
        assert!((sum_per_replica - number(&figures, "cpuOfReplicasMs")).abs() < 0.001, "{figures}");
    }
    assert_eq!(jobs_left(&cluster), 0, "each workload removes its jobs");
}

#[cfg(all_tests)]
#[test]
fn printing_jobs_have_keys_unless_disabled() {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    for (flags, uuid_version) in [(&[][..], '8'), (&["--no-keys"], '7')] {
        let life = ["life", "--print", "--keep", "--clients=1", "--seconds=1"];
        figures(&cluster, &[&life, flags].concat());
        let newest = cluster.get_json(0, "/api/v0/jobs?limit=1");
        let id = newest["jobs"][0]["id"].as_str().expect("no job");
        assert_eq!(id.chars().nth(14), Some(uuid_version), "{id}");
        assert!(cluster.stint(&["job", "logs", id]).out.contains("one line of output"));
    }
}

/// Counts the jobs, excluding those that the cluster creates itself.
fn jobs_left(cluster: &Cluster) -> usize {
    let all = cluster.get_json(0, "/api/v0/jobs?limit=0");
    let all = all["jobs"].as_array().expect("no list").clone();
    all.iter()
        .filter(|job| ["noop", "process", "lines"].map(Value::from).contains(&job["action"]))
        .count()
}

#[cfg(all_tests)]
#[test]
fn cron_workload_cleans_up_and_replaces_no_cron() {
    let cluster = cluster();
    let crons = ["crons", "--actions", "noop,process", "--seconds", "3"];
    let measured = figures(&cluster, &crons);
    assert!(number(&measured, "ticks") >= 2.0, "{measured}");
    assert!(number(&measured, "latenessP50Ms") >= 0.0, "{measured}");
    let addresses = cluster.addresses();
    let list = stint(&["--address", &addresses, "--output", "json", "cron", "list"]);
    assert!(!list.out.contains("process"), "{list:?}");
    stint(&["--address", &addresses, "cron", "put", "process", "@daily"]).assert_code(0);
    let rejected = bench(&cluster, &crons).assert_code(2);
    assert!(rejected.err.contains("process has a schedule"), "{rejected:?}");
    let list = stint(&["--address", &addresses, "--output", "json", "cron", "list"]);
    assert!(list.out.contains("@daily"), "{list:?}");
}

#[test]
fn idle_replicas_and_single_jobs_are_measured() {
    let cluster = cluster();
    let idle = figures(&cluster, &["idle", "--seconds", "1"]);
    assert!(number(&idle, "cpuOfReplicasMs") < 1_000.0, "{idle}");
    let latency = figures(&cluster, &["latency", "--count", "5"]);
    let [accepted, running, done] =
        ["submitP50Ms", "runningP50Ms", "doneP50Ms"].map(|name| number(&latency, name));
    assert!(accepted <= running && running <= done, "{latency}");
}

#[cfg(all_tests)]
#[test]
fn batch_and_worker_workloads_clean_up() {
    let cluster = cluster();
    cluster.invite_workers(&[]);
    cluster.submit(0, r#"{"action":"noop","scheduledAt":"2100-01-01T00:00:00Z"}"#);
    let batch = figures(&cluster, &["batch", "--jobs", "250", "--size", "100"]);
    assert_eq!((&batch["batches"], &batch["accepted"]), (&3.0.into(), &250.0.into()), "{batch}");

    let kill = cluster.pid(2).to_string();
    // Each worker picks its replica by its random ID. The chance that none of 36 picks this one is one in two
    // million.
    let small = ["workers", "--count", "36", "--clients", "2", "--seconds", "1", "--kill", &kill];
    let workers = figures(&cluster, &small);
    for name in ["memoryBytes", "runningP50Ms", "doneInAllPerSecond", "moved", "moveMs"] {
        assert!(number(&workers, name) > 0.0, "{name} in {workers}");
    }
    assert!(number(&workers, "cpuOfReplicasIdleMs") >= 0.0, "{workers}");
    assert_eq!(workers["runsEnded"], 0.0, "{workers}");
    assert_eq!(jobs_left(&cluster), 1, "only the unrelated job remains");
    wait_for("the benchmark's workers to be removed", || {
        let listed = cluster.get(0, "/api/v0/workers")?.body;
        if listed.contains("bench-") { Err(listed) } else { Ok(()) }
    });
}

#[cfg(all_tests)]
#[test]
fn benchmarks_kill_only_a_replica_of_their_cluster() {
    let cluster = Cluster::start(&Options::one_replica());
    let other = Cluster::start(&Options::one_replica());
    let mut cat = Command::new("cat").stdin(Stdio::piped()).spawn().expect("spawn failed");
    for pid in [cat.id(), other.pid(0)] {
        for load in ["outage", "workers"] {
            let run = cluster.stint(&["bench", load, "--kill", &pid.to_string()]).assert_code(1);
            assert!(run.err.contains("is not a replica of this cluster"), "{run:?}");
        }
    }
    assert!(cat.wait().expect("wait failed").success());
    other.stint_ok(&["job", "list"]);
}

#[cfg(all_tests)]
#[test]
fn workflow_workload_reports_its_figures_and_cleans_up() {
    let cluster = cluster();
    let small = ["workflows", "--steps", "5", "--items", "20", "--blocked", "10", "--seconds", "1"];
    let measured = figures(&cluster, &small);
    for name in
        ["chainStepMs", "plainPerSecond", "fanOutPerSecond", "jobUnblockedMs", "jobBlockedMs"]
    {
        assert!(number(&measured, name) > 0.0, "{name} in {measured}");
    }
    assert!(number(&measured, "idleCpuBlockedMs") >= 0.0, "{measured}");
    assert_eq!(cluster.list(0, "order=newest"), Ok(Vec::new()));
    assert!(!cluster.stint_ok(&["export"]).out.contains("stint-bench"));
}

#[cfg(all_tests)]
#[test]
fn comparison_fails_on_a_regression() {
    let cluster = cluster();
    let dir = tempfile::tempdir().expect("I/O error");
    let path = |name: &str| dir.path().join(name).to_str().expect("not a string").to_owned();
    let saved = path("saved.json");
    let submit = ["submit", "--clients", "2", "--seconds", "1"];
    let bench_with = |extra: &[&str]| {
        let args: Vec<_> = submit.iter().chain(extra).copied().collect();
        bench(&cluster, &args)
    };
    let run = bench_with(&["--json", &saved]).assert_code(0);
    assert!(run.out.contains("submit to accepted, p99"), "{run:?}");
    let run = bench_with(&["--compare", &saved, "--fail-above", "1000000"]).assert_code(0);
    assert!(run.out.contains("BEFORE") && run.out.contains("RATIO"), "{run:?}");

    let better = path("better.json");
    multiply(Path::new(&saved), Path::new(&better), "submitPerSecond", 1e9);
    let run = bench_with(&["--compare", &better, "--fail-above", "1000000"]).assert_code(1);
    assert!(run.err.contains("submitPerSecond"), "{run:?}");
    let run = bench_with(&["--compare", &better]);
    assert_eq!(run.code, Some(0), "without a limit nothing fails: {run:?}");

    let nowhere = path("nowhere.json");
    for extra in [&["--compare", nowhere.as_str()][..], &["--fail-above", "2"]] {
        bench_with(extra).assert_code(2);
    }
}

/// Copies a saved run, multiplying one figure.
fn multiply(from: &Path, to: &Path, name: &str, factor: f64) {
    let text = fs::read_to_string(from).expect("I/O error");
    let mut saved: Value = serde_json::from_str(&text).expect("invalid JSON");
    let figure = &mut saved["figures"][name];
    *figure = (figure.as_f64().expect("invalid number") * factor).into();
    fs::write(to, saved.to_string()).expect("I/O error");
}
