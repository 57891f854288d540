//! Runs that have a PID namespace of their own.

use std::sync::Arc;

use stint_core::{AttemptEnd, Job, OnWorkerLoss, Status};

use crate::harness::{
    TestCluster, attempt_end, eventually, finished, output_lines, run_records, shell, spec, stop,
    submit, wait_for_job, worker_dir,
};

/// Reads the guardian's PID from the only run record.
fn guardian(cluster: &TestCluster) -> Option<String> {
    let lease = run_records(&cluster.node).pop_first()?;
    let record =
        std::fs::read_to_string(worker_dir(&cluster.node).join("runs").join(lease)).ok()?;
    let guardian = record.lines().find_map(|line| line.strip_prefix("guardian "))?;
    Some(guardian.split(' ').next()?.to_owned())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs only root"]
async fn a_job_sees_only_its_own_processes() {
    let cluster = TestCluster::new().await;
    let mut config = cluster.config(&[]);
    let script = format!(
        "set -- /proc/[0-9]*; echo $#; echo $PPID; ps -o comm= -p 1; kill -0 {} || echo unseen; \
         [ $$ -gt 2 ] && kill -0 $$ && [ -d /proc/$$ ] && echo seen; kill -9 $$",
        std::process::id()
    );
    let mut action = shell(&script);
    action.confinement.private_pids = Some(true);
    config.actions.insert("look".to_owned(), action);
    let worker = cluster.start_worker(config);
    let job = submit(&cluster.replica, spec("look"), 0).await;
    let job = finished(&cluster.replica, job).await;
    // The two visible processes are the guardian and the shell.
    let expected = ["2", "1", "run-guardian", "unseen", "seen"];
    assert_eq!(output_lines(&cluster.replica, &job).await, expected);
    assert_eq!(attempt_end(&job), AttemptEnd::Signaled(9));
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs only root"]
async fn killing_the_guardian_kills_its_namespace() {
    let cluster = TestCluster::new().await;
    let mut config = cluster.config(&[]);
    let pipe = cluster.node.dir.path().join("pipe");
    // The reader sees the end of the pipe only when all processes of the run are dead.
    let script = format!(
        "mkfifo {0}; exec 9>{0}; (env -i setsid sleep 600 &); echo ready; sleep 600",
        pipe.display()
    );
    let mut action = shell(&script);
    action.confinement.private_pids = Some(true);
    config.actions.insert("wait".to_owned(), action);
    let worker = cluster.start_worker(config);
    let job = submit(&cluster.replica, spec("wait"), 0).await;
    eventually("the pipe to be created", || async { pipe.exists().then_some(()) }).await;
    let reader = std::fs::File::open(&pipe).expect("cannot use the pipe");
    wait_for_job(&cluster.replica, job, |job| job.extra().line_count == 1).await;
    let guardian = guardian(&cluster).expect("cannot access the run record");
    let killed = std::process::Command::new("kill").args(["-9", &guardian]).status();
    assert!(killed.expect("kill").success());
    let read = tokio::task::spawn_blocking(move || std::io::read_to_string(reader));
    let read =
        tokio::time::timeout(crate::harness::TIMEOUT, read).await.expect("the run did not end");
    assert_eq!(read.expect("the task panicked").expect("cannot use the pipe"), "");
    let job = finished(&cluster.replica, job).await;
    let AttemptEnd::CouldNotStart(reason) = attempt_end(&job) else { panic!("{job:?}") };
    assert!(reason.contains("its guardian was killed"), "{reason}");
    assert_eq!(job.status, Status::Error);
    stop(worker).await;
}

/// The kill timer kills a guardian that stalls while it prepares a run, although the worker keeps its lease.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs only root"]
async fn a_job_survives_a_guardian_that_dies_before_it_starts() {
    for on_worker_loss in [OnWorkerLoss::Reclaim, OnWorkerLoss::Abandon] {
        let (job, runs) = lose_guardian_before_start(on_worker_loss).await;
        assert_eq!(attempt_end(&job), AttemptEnd::Exited(0), "{on_worker_loss:?}");
        assert_eq!((job.extra().attempt_count, runs), (2, 1), "{on_worker_loss:?}");
    }
}

/// Kills a job's guardian before it starts the program. Returns the finished job, and how often its program ran.
async fn lose_guardian_before_start(on_worker_loss: OnWorkerLoss) -> (Arc<Job>, usize) {
    let cluster = TestCluster::new().await;
    let (gate, runs) = (cluster.node.dir.path().join("gate"), cluster.node.dir.path().join("runs"));
    let wait = format!("echo started; until rm {}; do sleep 0.01; done 2>&-", gate.display());
    let count = format!("echo $STINT_JOB_ID >> {}", runs.display());
    let mut config = cluster.config(&[("wait", &wait), ("count", &count)]);
    for action in config.actions.values_mut() {
        action.confinement.private_pids = Some(true);
        action.traits.on_worker_loss = on_worker_loss;
    }
    let worker = cluster.start_worker(config);
    let signal = |name: &str, pid: &str| {
        std::process::Command::new("kill").args([name, pid.trim()]).output().expect("kill");
    };

    // A guardian is idle for only a second, so a slow host may start another one.
    let job = eventually("a job for the stopped guardian", || async {
        let first = submit(&cluster.replica, spec("wait"), 0).await;
        wait_for_job(&cluster.replica, first, |job| job.extra().line_count == 1).await;
        let outer = guardian(&cluster).expect("cannot access the run record");
        let inner = std::fs::read_to_string(format!("/proc/{outer}/task/{outer}/children"));
        std::fs::write(&gate, "").expect("cannot open the gate");
        finished(&cluster.replica, first).await;
        signal("-STOP", &inner.expect("cannot find the inner guardian"));
        let id = submit(&cluster.replica, spec("count"), 0).await;
        let is_stalled = eventually("the job to get a guardian", || async {
            let job = wait_for_job(&cluster.replica, id, |_| true).await;
            let is_stalled = guardian(&cluster).as_ref() == Some(&outer);
            (is_stalled || job.status == Status::Done).then_some(is_stalled)
        })
        .await;
        signal("-KILL", &outer);
        is_stalled.then_some(id)
    })
    .await;

    let job = finished(&cluster.replica, job).await;
    stop(worker).await;
    let runs =
        std::fs::read_to_string(runs).unwrap_or_default().matches(&job.id.to_string()).count();
    (job, runs)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs only root"]
async fn a_reused_guardian_leaks_no_mounts_or_output() {
    let cluster = TestCluster::new().await;
    let mut config = cluster.config(&[]);
    // Mount below `/proc`, which is private to the run even if the host's mounts are shared.
    let mut action = shell(
        "echo $STINT_JOB_ID $(grep -c ^of-a-run /proc/mounts); mount -t tmpfs of-a-run /proc/fs && \
         echo $(readlink /proc/self/ns/pid) $(cut -d ' ' -f 22 /proc/1/stat)",
    );
    action.confinement.private_pids = Some(true);
    action.confinement.user = Some("root".to_owned());
    config.runs_max = 1;
    config.actions.insert("mount".to_owned(), action);
    let worker = cluster.start_worker(config);
    let run = || async {
        let id = submit(&cluster.replica, spec("mount"), 0).await;
        let job = finished(&cluster.replica, id).await;
        let mut output_lines = output_lines(&cluster.replica, &job).await;
        let guardian = output_lines.pop();
        assert_eq!(output_lines, [format!("{id} 0")]);
        guardian
    };
    eventually("one guardian for two runs", || async {
        let (one, other) = tokio::join!(run(), run());
        (one == other).then_some(())
    })
    .await;
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs only root"]
async fn a_burst_has_records_only_while_it_runs() {
    let cluster = TestCluster::new().await;
    let list = format!("ls {}", worker_dir(&cluster.node).join("runs").display());
    let mut config = cluster.config(&[("list", &list), ("other", &list)]);
    for action in config.actions.values_mut() {
        // Only such a job can see the worker's files.
        action.confinement.user = Some("root".to_owned());
    }
    config.runs_max = 1;
    let worker = cluster.start_worker(config);
    let mut jobs = Vec::new();
    for action in [["list"; 10], ["other"; 10]].as_flattened() {
        jobs.push(submit(&cluster.replica, spec(action), 0).await);
    }
    for id in jobs {
        let job = finished(&cluster.replica, id).await;
        let lines = output_lines(&cluster.replica, &job).await;
        assert!(lines.iter().any(|name| name.parse::<u64>().is_ok()), "{lines:?}");
    }
    eventually("the records to be removed", || async {
        run_records(&cluster.node).is_empty().then_some(())
    })
    .await;
    stop(worker).await;
}

fn has_no_children() -> bool {
    use rustix::process::{WaitId, WaitIdOptions as Options, waitid};
    waitid(WaitId::All, Options::EXITED | Options::NOHANG | Options::NOWAIT).is_err()
}

/// Returns the CPU time of this process's reaped descendants, in clock ticks.
fn ticks_of_children() -> u64 {
    let stat = std::fs::read_to_string("/proc/self/stat").expect("/proc");
    let (_, fields) = stat.rsplit_once(')').expect("invalid name");
    let number = |field: &str| field.parse::<u64>().expect("invalid number");
    fields.split_ascii_whitespace().skip(13).take(2).map(number).sum()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "benchmark: compares the CPU time of a run with and without a PID namespace"]
async fn a_namespace_costs_less_than_half_a_run() {
    const ROUNDS: u64 = 20;
    const RUNS: u64 = 20;
    const TICK_MS: u64 = 10;
    let cluster = TestCluster::new().await;
    let mut config = cluster.config(&[("open", "exit 0")]);
    let mut private = shell("exit 0");
    private.confinement.private_pids = Some(true);
    config.actions.insert("private".to_owned(), private);
    let worker = cluster.start_worker(config);
    let mut ticks = [0, 0];
    for _ in 0..ROUNDS {
        for (ticks, action) in ticks.iter_mut().zip(["open", "private"]) {
            let before = ticks_of_children();
            for _ in 0..RUNS {
                let job = submit(&cluster.replica, spec(action), 0).await;
                finished(&cluster.replica, job).await;
            }
            // An idle guardian's CPU time counts only after it has exited.
            eventually("all guardians to exit", || async { has_no_children().then_some(()) }).await;
            *ticks += ticks_of_children() - before;
        }
    }
    let [open, private] = ticks.map(|ticks| ticks * TICK_MS * 1_000 / (ROUNDS * RUNS));
    #[expect(clippy::print_stdout, reason = "the test reports measurements")]
    {
        println!("a run: {open} us of CPU time, with a namespace {private} us");
    }
    assert!(private < open * 3 / 2, "{private} us instead of {open} us");
    stop(worker).await;
}
