//! Tests of stopping and killing jobs.

use std::time::{Duration, Instant};

use stint_core::{AttemptEnd, JobSpec, Status, WorkerStatus};
use stint_test_replicas::id;

use crate::harness::{
    TestCluster, attempt_end, eventually, finished, is_running, output_lines, run_records, spec,
    stop, submit, timeout, wait_for_job, wait_for_pid, wait_until_gone, with_pid_file,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_canceled_job_is_stopped() {
    let cluster = TestCluster::new().await;
    let file = cluster.node.dir.path().join("pid");
    let worker =
        cluster.start_worker(cluster.config(&[("wait", &with_pid_file(&file, "sleep 600"))]));
    for action in ["wait", "sleep"] {
        let job = submit(&cluster.replica, spec(action), 3).await;
        wait_for_job(&cluster.replica, job, |job| job.status == Status::Running).await;
        if action == "wait" {
            wait_for_pid(&file).await;
        }
        cluster.cancel(job).await;
        let job = finished(&cluster.replica, job).await;
        assert_eq!((job.status, attempt_end(&job)), (Status::Cancel, AttemptEnd::Canceled));
    }
    wait_until_gone(wait_for_pid(&file).await).await;
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_can_handle_sigterm_at_its_deadline() {
    let script = "trap 'echo obeyed; exit 0' TERM; echo up; while :; do sleep 0.01; done";
    let (cluster, worker) = TestCluster::with(&[("wait", script)]).await;
    let spec = JobSpec { deadline: timeout("3s"), ..spec("wait") };
    let job = submit(&cluster.replica, spec, 0).await;
    let job = finished(&cluster.replica, job).await;
    assert_eq!((job.status, attempt_end(&job)), (Status::Error, AttemptEnd::DeadlineExceeded));
    assert_eq!(output_lines(&cluster.replica, &job).await, ["up", "obeyed"]);
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_ignores_sigterm_is_killed() {
    let script = "trap 'echo no' TERM; echo up; while :; do sleep 0.01; done";
    let (cluster, worker) = TestCluster::with(&[("stubborn", script)]).await;
    let spec = JobSpec { stop_timeout: timeout("3s"), ..spec("stubborn") };
    let job = submit(&cluster.replica, spec, 0).await;
    wait_for_job(&cluster.replica, job, |job| job.extra().line_count == 1).await;
    let canceled_at = Instant::now();
    cluster.cancel(job).await;
    let job = finished(&cluster.replica, job).await;
    let took = canceled_at.elapsed();
    assert!(took >= Duration::from_secs(3), "killed before its stop timeout, after {took:?}");
    assert_eq!((job.status, attempt_end(&job)), (Status::Cancel, AttemptEnd::Canceled));
    assert_eq!(output_lines(&cluster.replica, &job).await, ["up", "no"]);
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_finishes_while_its_pipe_is_held_open() {
    let cluster = TestCluster::new().await;
    let (file, go) = (cluster.node.dir.path().join("pid"), cluster.node.dir.path().join("go"));
    let script = with_pid_file(
        &file,
        &format!("while [ ! -e {} ]; do sleep 0.01; done; echo after; exit 4", go.display()),
    );
    let worker = cluster.start_worker(cluster.config(&[("talk", &script)]));
    let job = submit(&cluster.replica, spec("talk"), 0).await;
    let pid = wait_for_pid(&file).await.as_raw_nonzero();
    // This process is not part of the run, so it is not killed.
    let held = std::fs::OpenOptions::new().write(true).open(format!("/proc/{pid}/fd/1"));
    let held = held.expect("cannot open the job's standard output");
    std::fs::write(&go, "").expect("cannot write a file");
    let job = finished(&cluster.replica, job).await;
    assert_eq!(attempt_end(&job), AttemptEnd::Exited(4));
    assert_eq!(output_lines(&cluster.replica, &job).await, ["after"]);
    drop(held);
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fully_detached_process_dies_with_its_job() {
    let cluster = TestCluster::new().await;
    let file = cluster.node.dir.path().join("pid");
    let script = format!(
        "(env -i PATH=\"$PATH\" setsid sh -c '{}' &); while [ ! -e {} ]; do sleep 0.01; done",
        with_pid_file(&file, "trap '' TERM; exec sleep 600"),
        file.display(),
    );
    let worker = cluster.start_worker(cluster.config(&[("fork", &script)]));
    let job = submit(&cluster.replica, spec("fork"), 0).await;
    let escaped = wait_for_pid(&file).await;
    let job = finished(&cluster.replica, job).await;
    assert_eq!(attempt_end(&job), AttemptEnd::Exited(0));
    assert!(!is_running(escaped), "a process outlived the job");
    assert!(run_records(&cluster.node).is_empty());
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_is_killed_when_its_guardian_dies() {
    let cluster = TestCluster::new().await;
    let dir = cluster.node.dir.path();
    let (escaped, leader) = (dir.join("escaped"), dir.join("leader"));
    // The job's parent process is its guardian.
    let script = format!(
        "setsid sh -c '{}' & while [ ! -e {} ]; do sleep 0.01; done; kill -9 $PPID; {}",
        with_pid_file(&escaped, "exec sleep 600"),
        escaped.display(),
        with_pid_file(&leader, "sleep 600"),
    );
    let worker = cluster.start_worker(cluster.config(&[("kill-guardian", &script)]));
    let job = submit(&cluster.replica, spec("kill-guardian"), 0).await;
    let job = finished(&cluster.replica, job).await;
    let AttemptEnd::CouldNotStart(reason) = attempt_end(&job) else { panic!("{job:?}") };
    assert!(reason.contains("its guardian was killed"), "{reason}");
    wait_until_gone(wait_for_pid(&escaped).await).await;
    eventually("the run record to be removed", || async {
        run_records(&cluster.node).is_empty().then_some(())
    })
    .await;
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_guardian_does_not_block_cancellation() {
    let cluster = TestCluster::new().await;
    let file = cluster.node.dir.path().join("pid");
    let script = format!("kill -STOP $PPID; {}", with_pid_file(&file, "sleep 600"));
    let worker = cluster.start_worker(cluster.config(&[("stop", &script)]));
    let spec = JobSpec { stop_timeout: timeout("200ms"), ..spec("stop") };
    let job = submit(&cluster.replica, spec, 0).await;
    let pid = wait_for_pid(&file).await;
    cluster.cancel(job).await;
    let job = finished(&cluster.replica, job).await;
    assert_eq!((job.status, attempt_end(&job)), (Status::Cancel, AttemptEnd::Canceled));
    assert!(!is_running(pid));
    eventually("the run record to be removed", || async {
        run_records(&cluster.node).is_empty().then_some(())
    })
    .await;
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn forked_processes_do_not_outlive_the_job() {
    let cluster = TestCluster::new().await;
    let dir = cluster.node.dir.path();
    let (member, escaped) = (dir.join("member"), dir.join("escaped"));
    // One stays in the group and ignores SIGTERM, one leaves it by a double fork and setsid.
    let script = format!(
        "(trap '' TERM; {}) & (setsid sh -c 'trap \"\" TERM; {}' > /dev/null 2>&1 &) ; \
         while [ ! -e {} ] || [ ! -e {} ]; do sleep 0.01; done",
        with_pid_file(&member, "sleep 600"),
        with_pid_file(&escaped, "sleep 600"),
        member.display(),
        escaped.display(),
    );
    let worker = cluster.start_worker(cluster.config(&[("fork", &script)]));
    let job = submit(&cluster.replica, spec("fork"), 0).await;
    let job = finished(&cluster.replica, job).await;
    assert_eq!(attempt_end(&job), AttemptEnd::Exited(0));
    wait_until_gone(wait_for_pid(&member).await).await;
    wait_until_gone(wait_for_pid(&escaped).await).await;
    eventually("the run record to be removed", || async {
        run_records(&cluster.node).is_empty().then_some(())
    })
    .await;
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_stops_and_reports_running_jobs() {
    let cluster = TestCluster::new().await;
    let file = cluster.node.dir.path().join("pid");
    let script = "trap 'echo bye; exit 0' TERM; ".to_owned()
        + &with_pid_file(&file, "while :; do sleep 0.01; done");
    let worker = cluster.start_worker(cluster.config(&[("wait", &script)]));
    let job = submit(&cluster.replica, spec("wait"), 0).await;
    let pid = wait_for_pid(&file).await;
    stop(worker).await;
    assert!(!is_running(pid));
    assert!(run_records(&cluster.node).is_empty());
    let found = cluster
        .replica
        .job(job)
        .await
        .expect("the cluster is unavailable")
        .expect("the job is missing");
    assert_eq!(
        (found.status, attempt_end(&found)),
        (Status::WorkerShutdown, AttemptEnd::WorkerShutdown)
    );
    assert_eq!(output_lines(&cluster.replica, &found).await, ["bye"]);
    let status =
        cluster.replica.with_state(|state| state.worker(id(1)).map(|worker| worker.status));
    assert_eq!(status, Some(WorkerStatus::Shutdown));

    // The next worker reclaims the job, and the new attempt appends to its output.
    let worker = cluster.start_worker(cluster.config(&[("wait", "echo again")]));
    let found = finished(&cluster.replica, job).await;
    assert_eq!((found.status, found.extra().attempt_count), (Status::Done, 2));
    assert_eq!(output_lines(&cluster.replica, &found).await, ["bye", "again"]);
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_respects_the_drain_limit() {
    let cluster = TestCluster::new().await;
    let file = cluster.node.dir.path().join("pid");
    let script =
        "trap '' TERM; ".to_owned() + &with_pid_file(&file, "while :; do sleep 0.01; done");
    let mut config = cluster.config(&[("stubborn", &script)]);
    config.drain_limit = Duration::from_millis(300);
    let worker = cluster.start_worker(config);
    let spec = JobSpec { stop_timeout: timeout("10m"), ..spec("stubborn") };
    let job = submit(&cluster.replica, spec, 0).await;
    let pid = wait_for_pid(&file).await;
    // The job's stop timeout is far longer than the timeout of `stop`.
    stop(worker).await;
    assert!(!is_running(pid));
    let found = cluster
        .replica
        .job(job)
        .await
        .expect("the cluster is unavailable")
        .expect("the job is missing");
    assert_eq!(found.status, Status::WorkerShutdown);
}

#[tokio::test(flavor = "multi_thread")]
async fn dropping_a_worker_kills_its_processes() {
    let cluster = TestCluster::new().await;
    let file = cluster.node.dir.path().join("pid");
    let worker =
        cluster.start_worker(cluster.config(&[("wait", &with_pid_file(&file, "sleep 600"))]));
    submit(&cluster.replica, spec("wait"), 0).await;
    let pid = wait_for_pid(&file).await;
    drop(worker);
    wait_until_gone(pid).await;
}

/// Returns the contents of `/proc/PID/cgroup`.
fn cgroups(pid: &str) -> String {
    std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs only root"]
async fn a_run_and_its_guardian_have_separate_cgroups() {
    let cluster = TestCluster::new().await;
    let file = cluster.node.dir.path().join("pid");
    let script = format!("echo $PPID; {}", with_pid_file(&file, "sleep 600"));
    let worker = cluster.start_worker(cluster.config(&[("wait", &script)]));
    let job = submit(&cluster.replica, spec("wait"), 0).await;
    let pid = wait_for_pid(&file).await.as_raw_nonzero().to_string();
    let running = wait_for_job(&cluster.replica, job, |job| job.extra().line_count == 1).await;
    let guardian = output_lines(&cluster.replica, &running).await.remove(0);
    let unified = |pid: &str| {
        let text = cgroups(pid);
        text.lines().find_map(|line| line.strip_prefix("0::")).unwrap_or_default().to_owned()
    };
    let lease = running.lease().expect("the job has no lease");
    let (of_run, of_guardian) = (unified(&pid), unified(&guardian));
    let key =
        of_run.strip_suffix(&format!("/{lease}")).expect("the cgroup is not named after the lease");
    assert_eq!(of_guardian, format!("{key}/guardians"));
    cluster.cancel(job).await;
    finished(&cluster.replica, job).await;
    stop(worker).await;
    let mounts = std::fs::read_to_string("/proc/mounts").expect("cannot read the mounts");
    let mount =
        mounts.lines().find(|line| line.contains(" cgroup2 ")).expect("cgroup2 is not mounted");
    let root = mount.split(' ').nth(1).expect("no mount point");
    let left = std::path::Path::new(root).join(key.trim_start_matches('/'));
    assert!(!left.join(lease.to_string()).exists(), "{left:?} is left");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guardian_uses_little_memory() {
    let (cluster, worker) =
        TestCluster::with(&[("look", "grep -E 'VmHWM|RssAnon' /proc/$PPID/status")]).await;
    for _ in 0..3 {
        let job = submit(&cluster.replica, spec("look"), 0).await;
        let job = finished(&cluster.replica, job).await;
        let output_lines = output_lines(&cluster.replica, &job).await;
        let kilobytes = |line: &String| -> u64 {
            let words: Vec<_> = line.split_ascii_whitespace().collect();
            words[1].parse().expect("invalid number")
        };
        let sizes: Vec<_> = output_lines.iter().map(kilobytes).collect();
        let &[peak, anonymous] = sizes.as_slice() else { panic!("{output_lines:?}") };
        assert!(peak < 6 * 1024 && anonymous < 512, "{output_lines:?}");
    }
    stop(worker).await;
}
