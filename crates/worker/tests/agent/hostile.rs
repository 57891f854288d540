//! Tests that no process of a hostile job outlives it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};
use stint_core::{AttemptEnd, JobSpec, Status};
use stint_worker::{Action, Confinement};

use crate::harness::{
    TestCluster, attempt_end, eventually, finished, output_lines, shell, spec, stalls, stop,
    submit, timeout, wait_for_job,
};

/// How a hostile job ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// It exits with this code.
    Exits(i32),
    /// It runs until it is canceled.
    Canceled,
    /// The worker cannot observe its exit.
    Unknown,
}

/// Each script prints "ready" after its setup. All of its processes have `$TEST_MARK` in their environment or
/// command line.
const HOSTILE_JOBS: &[(&str, Outcome, &str)] = &[
    (
        "it double-forks an orphan",
        Outcome::Exits(0),
        r#"perl -e 'exit if fork; exit if fork; sleep 600' "$TEST_MARK"; echo ready"#,
    ),
    (
        "it starts two nested sessions",
        Outcome::Exits(0),
        r#"perl -MPOSIX -e 'for (1, 2) { exit if fork; POSIX::setsid() } sleep 600' "$TEST_MARK"
           echo ready"#,
    ),
    (
        "it leaves its group, its session and its environment",
        Outcome::Exits(7),
        r#"(env -i PATH="$PATH" setsid sh -c 'trap "" TERM; while :; do sleep 1; done' "$TEST_MARK" &)
           echo ready; exit 7"#,
    ),
    (
        "it ignores SIGTERM",
        Outcome::Canceled,
        r#"trap "" TERM; echo ready; while :; do sleep 1; done"#,
    ),
    (
        "it is stopped",
        Outcome::Canceled,
        r#"trap "" TERM; echo ready; kill -STOP $$; while :; do sleep 1; done"#,
    ),
    (
        "it holds its output open after its exit",
        Outcome::Exits(3),
        "sleep 600 & echo ready; exit 3",
    ),
    (
        "it closes its pipes",
        Outcome::Canceled,
        r#"echo ready; exec >&- 2>&-; trap "" TERM; while :; do sleep 1; done"#,
    ),
    (
        "it changes its process group",
        Outcome::Exits(0),
        r#"perl -e 'if (fork) { sleep 1; exit } setpgrp(0, 0); $SIG{TERM} = "IGNORE"; sleep 600 while 1' "$TEST_MARK"
           echo ready"#,
    ),
    (
        "it exits while its grandchildren run",
        Outcome::Exits(0),
        r#"for i in 1 2 3 4 5; do sh -c 'sleep 600 & sleep 600 & wait' "$TEST_MARK" & done; echo ready"#,
    ),
    (
        "it keeps changing its PID by forking",
        Outcome::Canceled,
        r#"perl -MPOSIX -e 'while (1) { exit if fork; POSIX::setsid(); select undef, undef, undef, 0.01 }' "$TEST_MARK" &
           echo ready; sleep 600"#,
    ),
    (
        "it kills its guardian",
        Outcome::Unknown,
        "setsid sleep 600 & echo ready; kill -KILL $PPID; sleep 600",
    ),
    (
        "it stops its guardian",
        Outcome::Canceled,
        r#"trap "" TERM; echo ready; kill -STOP $PPID; while :; do sleep 1; done"#,
    ),
];

const STOP_TIMEOUT: &str = "500ms";

/// No orphan survives the stop timeout by more than this.
const GRACE: Duration = Duration::from_secs(2);

fn find_marked(mark: &str) -> BTreeSet<String> {
    let carries = |pid: &str, file: &str| {
        fs::read(Path::new("/proc").join(pid).join(file)).is_ok_and(|bytes| {
            bytes.split(|byte| *byte == 0).any(|part| part.ends_with(mark.as_bytes()))
        })
    };
    let entries = fs::read_dir("/proc").expect("/proc").flatten();
    entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| name.bytes().all(|byte| byte.is_ascii_digit()))
        .filter(|pid| carries(pid, "environ") || carries(pid, "cmdline"))
        .collect()
}

/// Returns an action whose processes have `mark` in their environment.
fn marked_action(script: &str, mark: &str) -> Action {
    let mut action = shell(script);
    action.environment.insert("TEST_MARK".to_owned(), mark.to_owned());
    action.defaults.stop_timeout = timeout(STOP_TIMEOUT);
    action
}

#[tokio::test(flavor = "multi_thread")]
async fn no_process_outlives_a_hostile_job() {
    run_hostile_jobs(Some(false)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs only root"]
async fn hostile_jobs_are_killed_in_a_pid_namespace() {
    run_hostile_jobs(Some(true)).await;
}

async fn run_hostile_jobs(private_pids: Option<bool>) {
    let cluster = TestCluster::new().await;
    let mark = |name: &str| format!("{}/{name}.", cluster.node.dir.path().display());
    let mut config = cluster.config(&[]);
    for (name, _, script) in HOSTILE_JOBS {
        let mut marked_action = marked_action(script, &mark(name));
        marked_action.confinement.private_pids = private_pids;
        config.actions.insert((*name).to_owned(), marked_action);
    }
    let worker = cluster.start_worker(config);
    let stop_timeout = timeout(STOP_TIMEOUT).expect("invalid duration").span();
    let stop_timeout = Duration::from_millis(stop_timeout.as_ms());
    let check = async |(name, outcome, _): &(&str, Outcome, &str)| {
        // A guardian cannot be killed from inside its namespace.
        let is_guardian_protected = *outcome == Outcome::Unknown && private_pids == Some(true);
        let outcome = if is_guardian_protected { &Outcome::Canceled } else { outcome };
        let job = submit(&cluster.replica, spec(name), 0).await;
        wait_for_job(&cluster.replica, job, |job| {
            job.extra().line_count > 0 || job.status == Status::Error
        })
        .await;
        let (started, stalls_before) = (Instant::now(), stalls());
        if *outcome == Outcome::Canceled {
            cluster.cancel(job).await;
        }
        let job = finished(&cluster.replica, job).await;
        let left = find_marked(&mark(name));
        assert!(
            left.is_empty(),
            "{name}: finished, but {left:?} still run after {:?}",
            started.elapsed()
        );
        let took = started.elapsed().saturating_sub(stalls().saturating_sub(stalls_before));
        assert!(took <= stop_timeout + GRACE, "{name}: took {took:?} to end");
        match outcome {
            Outcome::Exits(code) => {
                assert_eq!(attempt_end(&job), AttemptEnd::Exited(*code), "{name}");
            }
            Outcome::Canceled => assert_eq!(attempt_end(&job), AttemptEnd::Canceled, "{name}"),
            Outcome::Unknown => {
                let AttemptEnd::CouldNotStart(why) = attempt_end(&job) else {
                    panic!("{name}: {job:?}")
                };
                assert!(why.contains("its guardian was killed"), "{name}: {why}");
            }
        }
        let output_lines = output_lines(&cluster.replica, &job).await;
        let (output, notes) = output_lines.split_at(1);
        assert_eq!(output, ["ready"], "{name}");
        // Each job that exits on its own leaves processes, and its output must say so.
        let are_expected =
            notes.iter().all(|line| line.starts_with("killed processes that the job left"));
        let expects_note = matches!(outcome, Outcome::Exits(_));
        assert!(
            are_expected && (notes.len() == 1 || !expects_note && notes.is_empty()),
            "{name}: {notes:?}"
        );
    };
    // Most of these jobs wait for a timeout, so two run at a time.
    stream::iter(HOSTILE_JOBS).for_each_concurrent(2, &check).await;
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fork_bomb_stays_within_its_limit() {
    const LIMIT: usize = 40;
    let cluster = TestCluster::new().await;
    let mark = format!("{}/bomb.", cluster.node.dir.path().display());
    let mut config = cluster.config(&[]);
    let mut bomb =
        marked_action("exec perl -e '$SIG{TERM} = \"IGNORE\"; while (1) { fork }'", &mark);
    bomb.confinement.pids = u64::try_from(LIMIT).ok();
    // Where there is no pids cgroup, only a user that is not root can be limited.
    bomb.confinement.user = rustix::process::geteuid().is_root().then(|| "nobody".to_owned());
    config.actions.insert("bomb".to_owned(), bomb);
    let worker = cluster.start_worker(config);
    let job = submit(&cluster.replica, spec("bomb"), 0).await;
    eventually("the fork bomb to grow", || async {
        (find_marked(&mark).len() > LIMIT / 2).then_some(())
    })
    .await;
    cluster.cancel(job).await;
    let mut peak = 0;
    let job = loop {
        peak = peak.max(find_marked(&mark).len());
        let job = cluster
            .replica
            .job(job)
            .await
            .expect("the cluster is unavailable")
            .expect("the job is missing");
        if job.status == Status::Cancel {
            break job;
        }
    };
    // Without root and a cgroup, the limit also allows for the threads of these tests.
    let allowance = if rustix::process::geteuid().is_root() { 0 } else { 512 };
    assert!(peak <= LIMIT + allowance, "{peak} processes");
    assert_eq!((attempt_end(&job), find_marked(&mark).len()), (AttemptEnd::Canceled, 0));
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gigabyte_line_is_truncated() {
    let cluster = TestCluster::new().await;
    let mark = format!("{}/flood.", cluster.node.dir.path().display());
    let mut flood = marked_action("head -c 1000000000 /dev/zero", &mark);
    flood.output.bytes_max = 100_000;
    let mut config = cluster.config(&[]);
    config.actions.insert("flood".to_owned(), flood);
    let worker = cluster.start_worker(config);
    let job = submit(&cluster.replica, spec("flood"), 0).await;
    let job = finished(&cluster.replica, job).await;
    assert_eq!((attempt_end(&job), find_marked(&mark).len()), (AttemptEnd::Exited(0), 0));
    let output_lines = output_lines(&cluster.replica, &job).await;
    assert!(output_lines.iter().map(String::len).sum::<usize>() < 200_000);
    let last = output_lines.last().map(String::as_str);
    assert_eq!(last, Some("the output has reached its limit of 100000 bytes; the rest is dropped"));
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_gets_its_actions_limits() {
    let script = "id -un; id -gn; id -Gn; umask; nice; ulimit -n; ulimit -t; \
                  sh -c 'ulimit -Ht'; grep ^SigBlk /proc/self/status; \
                  cat /proc/self/oom_score_adj; readlink /proc/self/fd/0";
    let cluster = TestCluster::new().await;
    let is_root = rustix::process::geteuid().is_root();
    let mut confined = shell(script);
    confined.confinement = Confinement {
        user: is_root.then(|| "nobody".to_owned()),
        umask: Some(0o27),
        nice: Some(7),
        cpu_time: Some(Duration::from_millis(2_500)),
        open_files: Some(33),
        ..Confinement::default()
    };
    let mut config = cluster.config(&[("plain", script)]);
    config.actions.insert("confined".to_owned(), confined);
    let worker = cluster.start_worker(config);
    let job = submit(&cluster.replica, spec("plain"), 0).await;
    let plain = output_lines(&cluster.replica, &*finished(&cluster.replica, job).await).await;
    let job = submit(&cluster.replica, spec("confined"), 0).await;
    let job = finished(&cluster.replica, job).await;
    let mut expected = plain.clone();
    if is_root {
        let nobody = std::process::Command::new("id").args(["-gn", "nobody"]).output();
        let group = String::from_utf8(nobody.expect("id").stdout).expect("invalid name");
        let group = group.trim().to_owned();
        expected[..3].clone_from_slice(&["nobody".to_owned(), group.clone(), group]);
    }
    expected[3..8].clone_from_slice(&["0027", "7", "33", "3", "4"].map(str::to_owned));
    let output_lines = output_lines(&cluster.replica, &job).await;
    assert_eq!(output_lines, expected, "{job:?}");
    assert!(plain.iter().any(|line| line == "1000"), "wrong oom_score_adj: {plain:?}");
    // The job does not inherit the guardian's blocked signals.
    let blocked = plain.iter().find(|line| line.starts_with("SigBlk")).map(String::as_str);
    assert_eq!(blocked, Some("SigBlk:\t0000000000000000"));
    assert_eq!(plain.last().map(String::as_str), Some("/dev/null"));
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unenforceable_limit_reports_its_reason() {
    let cluster = TestCluster::new().await;
    let mut config = cluster.config(&[]);
    let is_root = rustix::process::geteuid().is_root();
    let mut add = |name: &str, confinement: Confinement, dir: Option<&str>| {
        let mut action = shell("exit 0");
        action.confinement = confinement;
        action.working_dir = dir.map(Into::into);
        config.actions.insert(name.to_owned(), action);
    };
    let user = |name: &str| Confinement { user: Some(name.to_owned()), ..Confinement::default() };
    add("files", Confinement { open_files: Some(u64::MAX / 2), ..Confinement::default() }, None);
    add("place", Confinement::default(), Some("/nonexistent"));
    add("nobody", user("nobody"), is_root.then_some("/proc/1/fd"));
    let worker = cluster.start_worker(config);
    // A worker that cannot switch users does not claim this job.
    let nobody = ("nobody", "cannot start in /proc/1/fd: Permission denied (os error 13)");
    for (name, expected) in [
        ("files", "cannot set the limit Nofile to 9223372036854775807: Operation not permitted"),
        ("place", "cannot start in /nonexistent: there is no such directory"),
    ]
    .into_iter()
    .chain(is_root.then_some(nobody))
    {
        let job = submit(&cluster.replica, spec(name), 0).await;
        let job = finished(&cluster.replica, job).await;
        let AttemptEnd::CouldNotStart(why) = attempt_end(&job) else { panic!("{job:?}") };
        assert!(why.starts_with(expected), "{name}: {why}");
    }
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_over_its_memory_limit_is_killed() {
    let cluster = TestCluster::new().await;
    let mut config = cluster.config(&[]);
    let mut hungry = shell("exec perl -e '$x = \"x\" x 300_000_000; print length $x'");
    hungry.confinement.memory_bytes = Some(64 * 1024 * 1024);
    config.actions.insert("hungry".to_owned(), hungry);
    let worker = cluster.start_worker(config);
    let spec = JobSpec { deadline: timeout("20s"), ..spec("hungry") };
    let job = submit(&cluster.replica, spec, 0).await;
    let job = finished(&cluster.replica, job).await;
    // The kernel kills the job. Without a memory cgroup, its allocation fails, and Perl exits with 1 or ENOMEM.
    let end = attempt_end(&job);
    assert!(matches!(end, AttemptEnd::Signaled(9) | AttemptEnd::Exited(1 | 12)), "{end:?}");
    let output_lines = output_lines(&cluster.replica, &job).await;
    let is_noted: Vec<_> = output_lines.iter().map(|line| line.contains("out of memory")).collect();
    let expected: &[bool] = if matches!(end, AttemptEnd::Signaled(9)) { &[true] } else { &[] };
    assert_eq!(is_noted, expected, "{output_lines:?}");
    stop(worker).await;
}
