//! Tests of lost leases and of recovery.

use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use rustix::process::Pid;
use stint_consensus::{EntryEvents, Replica};
use stint_core::{AttemptEnd, Event, JobId, Status, WorkerStatus};
use stint_test_replicas::Node;
use stint_worker::Error;

use crate::harness::{
    TIMEOUT, TestCluster, eventually, finished, is_running, next, nodes, output_lines, run_records,
    spec, start, start_worker, stop, submit, wait_for_job, wait_for_pid, wait_until_gone,
    with_pid_file, worker_config, worker_dir,
};

#[tokio::test(flavor = "multi_thread")]
async fn failed_renewals_kill_jobs_until_the_worker_recovers() {
    let mut nodes = nodes([1, 2]);
    let [replica, other] = start(&mut nodes).await;
    let [node, mut other_node] = nodes;
    let file = node.dir.path().join("pid");
    // The first run waits to be killed, the second one ends.
    let script =
        format!("[ -e {0} ] && exit 0; {1}", file.display(), with_pid_file(&file, "sleep 600"));
    let mut config = worker_config(&node, &[("once", &script)]);
    config.ttl = Duration::from_secs(3);
    let worker = start_worker(&replica, config);
    let job = submit(&replica, spec("once"), 0).await;
    let pid = wait_for_pid(&file).await;

    other.shutdown().await.expect("the shutdown failed");
    drop(other);
    wait_until_gone(pid).await;
    let last_seen = replica.with_state(|state| state.job(job).map(|job| job.status));
    assert_eq!(last_seen, Some(Status::Running), "no commit without a quorum");

    let other = restart(&mut other_node).await;
    let found = finished(&replica, job).await;
    assert_eq!((found.status, found.extra().attempt_count), (Status::Done, 2), "{found:?}");
    let first = found.extra().attempts.first().and_then(|attempt| attempt.end.clone());
    let first = first.map(|(_, end)| end);
    assert_eq!(first, Some(AttemptEnd::WorkerDead), "reported after its lease expired");
    let leases: Vec<_> = found.extra().attempts.iter().map(|attempt| attempt.lease).collect();
    assert!(leases.is_sorted() && leases.first() < leases.last(), "{leases:?}");
    stop(worker).await;
    replica.shutdown().await.expect("the shutdown failed");
    other.shutdown().await.expect("the shutdown failed");
}

/// Starts a stopped replica again, once its port and its directory are released.
async fn restart(node: &mut Node) -> Replica {
    let bind = async || TcpListener::bind(&node.member.peer_address).ok();
    node.listener = Some(eventually("the old address to be free", bind).await);
    let open = async || match node.open() {
        Err(stint_storage::Error::Locked { .. }) => None,
        opened => Some(opened.expect("cannot open the store")),
    };
    let store = eventually("the store to be unlocked", open).await;
    node.start_on(store).await.replica
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_worker_starts_a_new_epoch() {
    let cluster = TestCluster::new().await;
    let file = cluster.node.dir.path().join("pid");
    let script =
        format!("[ -e {0} ] && exit 0; {1}", file.display(), with_pid_file(&file, "sleep 600"));
    let worker = cluster.start_worker(cluster.config(&[("once", &script)]));
    let job = submit(&cluster.replica, spec("once"), 0).await;
    let pid = wait_for_pid(&file).await;
    let (id, epoch, renewal) = cluster.replica.with_state(|state| {
        let worker = state.workers().next().expect("the worker is missing");
        (worker.id, worker.epoch, worker.renewal)
    });
    // Expire the lease as the leader would. Retry, because the worker may renew meanwhile.
    for renewal in renewal.. {
        let expire = stint_core::Command::Expire { worker: id, epoch, renewal };
        if cluster.replica.propose(expire).await.expect("the cluster is unavailable").is_ok() {
            break;
        }
    }
    wait_until_gone(pid).await;
    let found = finished(&cluster.replica, job).await;
    assert_eq!((found.status, found.extra().attempt_count), (Status::Done, 2));
    let worker_now = cluster.replica.with_state(|state| state.worker(id).cloned());
    let worker_now = worker_now.expect("the worker is missing");
    assert_eq!((worker_now.epoch.0, worker_now.status), (epoch.0 + 1, WorkerStatus::Running));
    stop(worker).await;
}

/// Fakes a leftover run of an earlier epoch, with its record. One process escapes the group and writes its
/// PID to `escaped`.
fn spawn_leftover(cluster: &TestCluster, lease: u64, escaped: &Path) -> Child {
    let run_records = worker_dir(&cluster.node).join("runs");
    std::fs::create_dir_all(&run_records).expect("cannot create the records directory");
    let job = JobId::from_bytes([8; 16]);
    let script = format!(
        "trap '' TERM; (setsid sh -c '{}' > /dev/null 2>&1 &); sleep 600 & wait",
        with_pid_file(escaped, "exec sleep 600")
    );
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id")
        .expect("cannot read the boot ID");
    // The worker was killed before it recorded the PID.
    let record = format!("job {job}\nboot {boot}");
    std::fs::write(run_records.join(lease.to_string()), record)
        .expect("cannot access the run record");
    std::process::Command::new("sh")
        .args(["-c", &script])
        .env("STINT_LEASE", lease.to_string())
        .env("STINT_JOB_ID", job.to_string())
        // If it survives, it must not hold the test's output open.
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
        .expect("cannot start the process")
}

#[tokio::test(flavor = "multi_thread")]
async fn leftovers_are_killed_before_registration() {
    let cluster = TestCluster::new().await;
    let file = cluster.node.dir.path().join("pid");
    let mut leftover = spawn_leftover(&cluster, 77, &file);
    let (pid, escaped) = (Pid::from_child(&leftover), wait_for_pid(&file).await);

    let mut events = cluster.replica.events(None);
    let worker = cluster.start_worker(cluster.config(&[]));
    let is_registered = |event: &Event| matches!(event, Event::WorkerChanged(_));
    let has_registration = |entry: &EntryEvents| entry.events.iter().any(is_registered);
    while !next(&mut events).await.iter().any(has_registration) {}
    assert!(!is_running(pid), "registered while a leftover process was running");
    assert!(!is_running(escaped), "registered while an escaped process was running");
    assert!(run_records(&cluster.node).is_empty());
    leftover.wait().expect("no end was observed");
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_stops_when_its_replica_does() {
    let cluster = TestCluster::new().await;
    let file = cluster.node.dir.path().join("pid");
    let worker =
        cluster.start_worker(cluster.config(&[("wait", &with_pid_file(&file, "sleep 600"))]));
    let job = submit(&cluster.replica, spec("wait"), 0).await;
    wait_for_job(&cluster.replica, job, |job| job.status == Status::Running).await;
    let pid = wait_for_pid(&file).await;
    cluster.replica.shutdown().await.expect("the shutdown failed");
    let failure =
        tokio::time::timeout(TIMEOUT, worker.failed()).await.expect("the worker did not fail");
    assert!(
        matches!(failure, Error::Stopped(stint_worker_api::Error::ReplicaStopped)),
        "{failure}"
    );
    assert!(!is_running(pid));
    assert!(run_records(&cluster.node).is_empty());
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_completes_without_a_leader() {
    // The other member never starts, so there is no leader.
    let [mut node, _] = nodes([1, 2]);
    let replica = node.start().await.replica;
    let worker = start_worker(&replica, worker_config(&node, &[]));
    stop(worker).await;
    eventually("the replica stops too", || async { replica.shutdown().await.ok() }).await;
}

/// Returns a process's readable mappings: the header line, whether it is locked, and its total and resident
/// size.
fn mappings(pid: &str) -> Vec<(String, bool, (u64, u64))> {
    let text =
        std::fs::read_to_string(format!("/proc/{pid}/smaps")).expect("cannot read the mappings");
    let mut found: Vec<(String, bool, (u64, u64))> = Vec::new();
    for line in text.lines() {
        let mut words = line.split_ascii_whitespace();
        let (first, second) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let kib = || second.parse().expect("invalid size");
        match (first, found.last_mut()) {
            ("Size:", Some(last)) => last.2.0 = kib(),
            ("Rss:", Some(last)) => last.2.1 = kib(),
            ("VmFlags:", Some(last)) => last.1 = line.contains(" lo"),
            (range, _) if range.contains('-') => found.push((line.to_owned(), false, (0, 0))),
            _ => {}
        }
    }
    let is_lockable = |line: &str| line.contains(" r") && !line.contains("[v");
    found.retain(|(line, ..)| is_lockable(line));
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guardian_is_locked_in_memory() {
    let script = "echo $PPID; grep VmLck /proc/$$/status; read wait < \"$0\"";
    let cluster = TestCluster::new().await;
    let pipe = cluster.node.dir.path().join("pipe");
    let status = std::process::Command::new("mkfifo").arg(&pipe).status().expect("mkfifo");
    assert!(status.success());
    let script = script.replace("$0", &pipe.display().to_string());
    let worker = cluster.start_worker(cluster.config(&[("wait", &script)]));
    let job = submit(&cluster.replica, spec("wait"), 0).await;
    let job = wait_for_job(&cluster.replica, job, |job| job.extra().line_count == 2).await;
    let output_lines = output_lines(&cluster.replica, &job).await;
    let [guardian, locked] = output_lines.as_slice() else { panic!("{output_lines:?}") };
    assert!(locked.ends_with(" 0 kB"), "the job's program has {locked}");
    let mappings = mappings(guardian);
    assert!(mappings.iter().any(|(line, ..)| line.contains("guardian")), "{mappings:#?}");
    // Later allocations are anonymous memory and are not locked.
    let heap =
        mappings.iter().position(|(line, ..)| line.contains("[heap]")).expect("no heap mapping");
    for (n, (line, is_locked, (size, resident))) in mappings.into_iter().enumerate() {
        if n > heap && line.contains("[heap]") {
            continue;
        }
        let why = "is not locked in memory; if RLIMIT_MEMLOCK is below 8 MiB: ulimit -l 8192";
        assert!(
            is_locked && resident == size,
            "{resident} of {size} KiB ({is_locked}) of {line} {why}"
        );
    }
    std::fs::write(&pipe, "go\n").expect("cannot use the pipe");
    assert_eq!(finished(&cluster.replica, job.id).await.status, Status::Done);
    stop(worker).await;
}
