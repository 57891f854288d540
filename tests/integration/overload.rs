//! Bursts of ordinary jobs, with default settings.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::support::program::under_test;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, wait_for};

/// `spin` computes for one second of CPU time. `fill` takes 100 MB and keeps it. `grow` takes 500 MB in
/// small processes.
const ACTIONS: &str = r#"
[actions.spin]
command = ["sh", "-c", "trap 'exit 0' XCPU; while :; do :; done"]
cpu_time = "1s"
[actions.doze]
command = ["sleep", "600"]
[actions.fill]
command = ["sh", "-c", "dd if=/dev/zero bs=100M count=1 | sleep 600"]
[actions.grow]
shell = "for i in $(seq 100); do dd if=/dev/zero bs=5M count=1 | sleep 600 & sleep 0.1; done; wait"
[actions.hog]
shell = "while :; do :; done"
nice = 19
[actions.three]
shell = "for i in 1 2 3; do dd if=/dev/zero bs=50M count=1 | (head -c 1; sleep 5) & done; wait"
[actions.scan]
shell = """
cd "$STINT_PARAM_DIR"
dd if=/dev/zero bs=150M count=1 | perl -e 'getc; -e sprintf("%0200d", $_) for 1..800_000; sleep 1'
"""
[actions.niceness]
command = ["nice"]
[actions.quick]
command = ["true"]
"#;

/// The default of `runs_max`.
const RUNS_MAX: usize = 256;

const WITHOUT_CGROUPS: &str =
    r#"exec unshare --mount sh -c 'umount -R /sys/fs/cgroup && exec "$@"' -"#;

fn one_replica() -> Options {
    Options { actions: ACTIONS, worker: "finish_limit = '0s'", ..Options::one_replica() }
}

fn jobs(cluster: &Cluster, action: &str, status: &str) -> Vec<Value> {
    let path = format!("/api/v0/jobs?action={action}&status={status}&limit=1000");
    wait_for("a list of jobs", || {
        let response = cluster.get(0, &path)?;
        response.json()["jobs"].as_array().cloned().ok_or(response.body)
    })
}

/// Waits until a job of the action waits because workers are saturated, and returns that job.
fn held_back(cluster: &Cluster, action: &str) -> Value {
    wait_for("a job to be held back", || {
        let job = jobs(cluster, action, "waiting").into_iter().next().unwrap_or_default();
        if job["waitDetail"]["kind"] == "saturated" { Ok(job) } else { Err(job) }
    })
}

/// Checks that the only worker runs few of a burst of `spin`, completes them, and keeps its lease.
fn assert_survives_burst(cluster: &Cluster) -> Value {
    cluster.submit_many(1_500, &json!({"action": "spin"}));
    let waiting = held_back(cluster, "spin");
    wait_for("jobs to be done", || {
        let running = jobs(cluster, "spin", "running").len();
        let cores = std::thread::available_parallelism().expect("cores").get();
        assert!(running <= 4 * cores + 20, "{running} jobs run on {cores} cores");
        let done = jobs(cluster, "spin", "done").len();
        if done >= 2 { Ok(()) } else { Err(done) }
    });
    let workers = cluster.get_json(0, "/api/v0/workers");
    assert_eq!(workers["workers"][0]["epoch"], 1, "{workers}");
    assert_eq!(waiting["waitDetail"]["workerIDs"], json!([workers["workers"][0]["id"]]));
    waiting
}

#[cfg(all_tests)]
#[test]
fn a_burst_of_cpu_bound_jobs_is_held_back() {
    let cluster = Cluster::start(&one_replica());
    assert_survives_burst(&cluster);
    wait_for("the status to list the worker", || {
        let run = cluster.stint(&["status"]);
        if run.out.lines().any(|line| line.starts_with("saturated ")) { Ok(()) } else { Err(run) }
    });
}

#[cfg(all_tests)]
#[test]
fn a_remote_worker_holds_a_burst_back() {
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    let _remote = RemoteWorker::new(&cluster, ACTIONS).start(&cluster);
    assert_survives_burst(&cluster);
}

/// Checks that jobs of other actions pass a backlog that keeps the only worker busy for good.
fn assert_others_pass_a_backlog(cluster: &Cluster) {
    cluster.wait_for_newest_level();
    cluster.submit_many(RUNS_MAX * 2, &json!({"action": "hog"}));
    held_back(cluster, "hog");
    cluster.submit_many(2, &json!({"action": "doze"}));
    cluster.submit_many(20, &json!({"action": "quick"}));
    wait_for("the short jobs to be done", || {
        let done = jobs(cluster, "quick", "done").len();
        if done == 20 { Ok(()) } else { Err(done) }
    });
    assert_eq!(jobs(cluster, "doze", "running").len(), 1, "only its first run is exempt");
}

#[test]
fn other_actions_pass_a_backlog() {
    assert_others_pass_a_backlog(&Cluster::start(&one_replica()));
}

#[cfg(all_tests)]
#[test]
fn other_actions_pass_a_remote_workers_backlog() {
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    let _remote = RemoteWorker::new(&cluster, ACTIONS).start(&cluster);
    assert_others_pass_a_backlog(&cluster);
}

#[cfg(all_tests)]
#[test]
fn sleeping_jobs_run_up_to_runs_max() {
    let cluster = Cluster::start(&one_replica());
    cluster.submit_many(RUNS_MAX + 1, &json!({"action": "doze"}));
    wait_for("all but one to run", || {
        let running = jobs(&cluster, "doze", "running").len();
        if running == RUNS_MAX { Ok(()) } else { Err(running) }
    });
}

/// Starts one replica through a shell script, whose last command gets the program and its arguments.
fn wrapped(script: &str) -> Cluster {
    use std::os::unix::fs::PermissionsExt as _;
    let mut cluster = Cluster::prepare(&one_replica());
    let wrapper = cluster.dir().join("wrapper");
    let script = format!("#!/bin/sh\n{script} '{}' \"$@\"\n", under_test().display());
    fs::write(&wrapper, script).expect("I/O error");
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).expect("I/O error");
    cluster.replicas[0].program = wrapper;
    cluster.spawn(0);
    cluster.wait_until_healthy();
    cluster
}

#[cfg(all_tests)]
#[test]
#[ignore = "needs root to hide the cgroups"]
fn without_cgroups_runs_beyond_32_are_niced() {
    let mut cluster = wrapped(WITHOUT_CGROUPS);
    let niceness =
        || cluster.stint_with_retry(&["job", "submit", "niceness", "--follow"]).trim().to_owned();
    assert_ne!(niceness(), "19");
    cluster.submit_many(40, &json!({"action": "doze"}));
    wait_for("all to run", || {
        let running = jobs(&cluster, "doze", "running").len();
        if running == 40 { Ok(()) } else { Err(running) }
    });
    assert_eq!(niceness(), "19");
    assert_eq!(cluster.stop(0), Some(0));
}

#[cfg(all_tests)]
#[test]
#[ignore = "needs root to hide the cgroups"]
fn peak_memory_covers_all_processes() {
    for wrapper in ["exec", WITHOUT_CGROUPS] {
        let cluster = wrapped(wrapper);
        cluster.wait_for_newest_level();
        let job = cluster.job(0, &cluster.run_job(0, r#"{"action":"three"}"#));
        let peak = job["attempts"][0]["peakMemoryBytes"].as_u64().unwrap();
        assert!((150..250).contains(&(peak >> 20)), "{wrapper}: {job}");
    }
}

/// A cgroup that limits memory. It is removed, with the cgroups below it, when this is dropped.
struct MemoryLimit(PathBuf);

impl MemoryLimit {
    fn new(limit: &str) -> Self {
        let (root, file) = if Path::new("/sys/fs/cgroup/memory").is_dir() {
            ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
        } else {
            ("/sys/fs/cgroup", "memory.max")
        };
        let dir = Path::new(root).join(format!("overload-{}-{limit}", std::process::id()));
        fs::create_dir(&dir).expect("needs root");
        fs::write(dir.join(file), limit).expect("cannot limit memory");
        // These exist only if the kernel accounts for swap.
        fs::write(dir.join("memory.memsw.limit_in_bytes"), limit).ok();
        fs::write(dir.join("memory.swap.max"), "0").ok();
        Self(dir)
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        fn remove(dir: &Path) {
            fs::read_dir(dir)
                .into_iter()
                .flatten()
                .flatten()
                .for_each(|child| remove(&child.path()));
            fs::remove_dir(dir).ok();
        }
        remove(&self.0);
    }
}

#[cfg(all_tests)]
#[test]
#[ignore = "needs root and a cgroup that limits memory"]
fn large_jobs_wait_for_memory_while_small_ones_run() {
    let limit = MemoryLimit::new("1G");
    let mut cluster = wrapped(&format!("echo $$ > '{}/cgroup.procs'; exec", limit.0.display()));

    cluster.submit_many(100, &json!({"action": "fill"}));
    wait_for("memory to be the bottleneck", || {
        let job = held_back(&cluster, "fill");
        if job["waitReason"].to_string().contains("low memory") { Ok(()) } else { Err(job) }
    });
    cluster.run_job(0, r#"{"action":"quick"}"#);
    let running = jobs(&cluster, "fill", "running").len();
    assert!((2..10).contains(&running), "{running} jobs of 100 MB run in 1 GB");
    assert_eq!(jobs(&cluster, "fill", "waiting").len(), 100 - running, "no job should fail");
    assert_eq!(cluster.stop(0), Some(0));
}

#[cfg(all_tests)]
#[test]
#[ignore = "needs root and a cgroup that limits memory"]
fn the_largest_job_is_killed_when_memory_runs_out() {
    let limit = MemoryLimit::new("300M");
    let mut cluster = wrapped(&format!("echo $$ > '{}/cgroup.procs'; exec", limit.0.display()));
    let small = cluster.submit(0, r#"{"action":"doze"}"#);
    cluster.wait_for_status(0, &small, "running");

    let large = cluster.submit(0, r#"{"action":"grow"}"#);
    cluster.wait_for_status(0, &large, "error");

    let large = &jobs(&cluster, "grow", "error")[0];
    assert_eq!(large["attempt"], 1, "{large}");
    assert!(large.to_string().contains("the worker killed its largest job"), "{large}");
    assert_eq!(jobs(&cluster, "doze", "running")[0]["attempt"], 1);
    assert_eq!(cluster.stop(0), Some(0));
}

#[cfg(all_tests)]
#[test]
#[ignore = "needs root and a cgroup that limits memory"]
fn a_job_that_fills_the_name_cache_is_not_killed() {
    let limit = MemoryLimit::new("350M");
    let mut cluster = wrapped(&format!("echo $$ > '{}/cgroup.procs'; exec", limit.0.display()));
    let job = json!({"action": "scan", "parameters": {"dir": cluster.dir()}});
    cluster.run_job(0, &job.to_string());
    assert_eq!(cluster.stop(0), Some(0));
}
