//! Test harness: a replica with a worker, and helpers for jobs and processes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, test_kill_process};
use stint_consensus::{EntryEvents, Events, Replica, Timing};
use stint_core::{
    AttemptEnd, CapacityMap, Command, Job, JobId, JobSpec, Line, NewJob, State, Status, Stream,
    Timeout,
};
use stint_dispatch::Dispatcher;
use stint_test_replicas::{Node, poll_within, propose, start_cluster, within};
use stint_worker::{Action, CommandLine, Config, Worker};

/// Long enough for the slowest machine. A passing test waits only a fraction of it.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// Prepares the replicas of one cluster, with these IDs.
pub(crate) fn nodes<const N: usize>(ids: [u64; N]) -> [Node; N] {
    let timing = Timing { request: Duration::from_secs(2), ..Timing::default() };
    Node::group(ids.map(|id| Node { timing, ..Node::new(id) }))
}

/// Starts a cluster, and waits for the newest feature level.
pub(crate) async fn start<const N: usize>(nodes: &mut [Node; N]) -> [Replica; N] {
    start_cluster(nodes, TIMEOUT).await.map(|node| node.replica)
}

pub(crate) fn worker_dir(node: &Node) -> PathBuf {
    node.dir.path().join("worker")
}

/// Returns a configuration with these shell scripts as actions. Its lease outlasts the stalls of a slow
/// machine, so tests of expiry set a shorter one.
pub(crate) fn worker_config(node: &Node, scripts: &[(&str, &str)]) -> Config {
    let mut config = Config::new(worker_dir(node));
    config.program = Some(env!("CARGO_BIN_EXE_stint-guardian-under-test").into());
    config.drain_limit = TIMEOUT;
    for (name, script) in scripts {
        config.actions.insert((*name).to_owned(), shell(script));
    }
    config
}

pub(crate) fn start_worker(replica: &Replica, config: Config) -> Worker {
    Worker::start(Dispatcher::start(replica.clone()).link(), config)
        .expect("cannot start the worker")
}

/// A cluster of one replica with a worker.
pub(crate) struct TestCluster {
    pub(crate) node: Node,
    pub(crate) replica: Replica,
}

impl TestCluster {
    pub(crate) async fn new() -> Self {
        let mut nodes = nodes([1]);
        let [replica] = start(&mut nodes).await;
        let [node] = nodes;
        Self { node, replica }
    }

    /// Starts a replica, and a worker with these scripts as actions.
    pub(crate) async fn with(scripts: &[(&str, &str)]) -> (Self, Worker) {
        let cluster = Self::new().await;
        let worker = cluster.start_worker(cluster.config(scripts));
        (cluster, worker)
    }

    pub(crate) fn config(&self, scripts: &[(&str, &str)]) -> Config {
        worker_config(&self.node, scripts)
    }

    pub(crate) fn start_worker(&self, config: Config) -> Worker {
        start_worker(&self.replica, config)
    }

    pub(crate) async fn cancel(&self, job: JobId) {
        propose(&self.replica, Command::Cancel { job }).await;
    }
}

/// Returns a shell action without a PID namespace, so that tests can find it by the PID that it prints.
pub(crate) fn shell(script: &str) -> Action {
    let elements = ["sh", "-c", &script.replace('{', "{{").replace('}', "}}")];
    let command = CommandLine::parse(&elements.map(str::to_owned)).expect("invalid command");
    let mut action = Action::new(command);
    action.confinement.private_pids = Some(false);
    action
}

pub(crate) fn action(elements: &[&str]) -> Action {
    let elements: Vec<_> = elements.iter().map(|&text| text.to_owned()).collect();
    Action::new(CommandLine::parse(&elements).expect("invalid command"))
}

/// Shuts the worker down, with a timeout.
pub(crate) async fn stop(worker: Worker) {
    tokio::time::timeout(2 * TIMEOUT, worker.shutdown())
        .await
        .expect("the worker did not stop in time");
}

/// Returns a script that writes its PID to `file` and then runs `rest`.
pub(crate) fn with_pid_file(file: &Path, rest: &str) -> String {
    format!("echo $$ > {0}.new; mv {0}.new {0}; {rest}", file.display())
}

/// Waits for a replica's next events, grouped by log entry.
pub(crate) async fn next(events: &mut Events) -> Vec<EntryEvents> {
    let next =
        tokio::time::timeout(TIMEOUT, events.next()).await.expect("timed out waiting for an event");
    next.expect("events were missed")
}

/// Returns a job specification with default settings.
pub(crate) fn spec(action: &str) -> JobSpec {
    JobSpec::of(action)
}

/// Returns a job specification with parameters.
pub(crate) fn spec_with(action: &str, pairs: &[(&str, &str)]) -> JobSpec {
    let parameters = pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
    JobSpec { parameters: Some(parameters.collect()), ..spec(action) }
}

pub(crate) fn capacity(pairs: &[(&str, u64)]) -> CapacityMap {
    pairs.iter().map(|&(name, amount)| (name.to_owned(), amount)).collect()
}

pub(crate) fn timeout(text: &str) -> Option<Timeout> {
    Timeout::parse(text).expect("invalid duration")
}

/// Submits a job once a worker offers its action.
pub(crate) async fn submit(replica: &Replica, spec: JobSpec, retries: u32) -> JobId {
    static LAST: AtomicU64 = AtomicU64::new(1);
    let number = LAST.fetch_add(1, Ordering::Relaxed);
    let id = JobId::from_bytes(u128::from(number).to_be_bytes());
    // Tests spawn this future, and the compiler cannot prove that one with `eventually` is `Send`.
    let offered = async {
        while !replica.with_state(|state| state.offers(&spec.action)) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    within(TIMEOUT, "the action to be offered", offered).await;
    let id_sequence = replica.with_state(State::sequence);
    let job = NewJob { retries: Some(retries), ..NewJob::new(id, id_sequence, spec) };
    propose(replica, Command::Submit(job)).await;
    id
}

/// Waits until the job has finished.
pub(crate) async fn finished(replica: &Replica, id: JobId) -> Arc<Job> {
    wait_for_job(replica, id, |job| {
        matches!(job.status, Status::Done | Status::Error | Status::Cancel)
    })
    .await
}

pub(crate) async fn wait_for_job(
    replica: &Replica,
    id: JobId,
    predicate: impl Fn(&Job) -> bool,
) -> Arc<Job> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        // The read fails during an election.
        let job = replica.job(id).await.map(|job| job.expect("the job is missing"));
        if let Ok(job) = &job
            && predicate(job)
        {
            return Arc::clone(job);
        }
        assert!(Instant::now() < deadline, "the job is stuck: {job:?}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Returns how the job's last attempt ended.
pub(crate) fn attempt_end(job: &Job) -> AttemptEnd {
    let attempt = job.extra().attempts.last().expect("the job has no attempt");
    attempt.end.clone().expect("the attempt has not ended").1
}

/// Returns all lines of a job, checking that their numbers have no gap.
pub(crate) async fn lines(replica: &Replica, job: &Job) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    let count = usize::try_from(job.extra().line_count).expect("too many lines");
    while lines.len() < count {
        let first = u64::try_from(lines.len()).expect("too many lines");
        let page = replica.lines(job, first, 1_000).await.expect("cannot read the output");
        assert!(!page.is_empty(), "line {first} of {count} is missing");
        for (number, line) in page {
            assert_eq!(number, u64::try_from(lines.len()).expect("too many lines"));
            lines.push(line);
        }
    }
    lines
}

/// Returns the job's stdout and notes. Stderr is left out, because shells report killed children there.
pub(crate) async fn output_lines(replica: &Replica, job: &Job) -> Vec<String> {
    let lines = lines(replica, job).await.into_iter();
    lines.filter(|line| line.stream != Stream::Err).map(|line| line.text).collect()
}

/// Waits until the file contains a PID, and returns it.
pub(crate) async fn wait_for_pid(file: &Path) -> Pid {
    let read = || async {
        let text = std::fs::read_to_string(file).ok()?;
        Pid::from_raw(text.strip_suffix('\n')?.parse().ok()?)
    };
    eventually(&format!("a number in {}", file.display()), read).await
}

/// Returns whether the process exists and is not a zombie.
pub(crate) fn is_running(pid: Pid) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero()));
    let is_zombie = stat
        .is_ok_and(|text| text.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with('Z')));
    !is_zombie && test_kill_process(pid).is_ok()
}

pub(crate) async fn wait_until_gone(pid: Pid) {
    let what = format!("process {} is gone", pid.as_raw_nonzero());
    eventually(&what, || async { (!is_running(pid)).then_some(()) }).await;
}

/// Returns the host's total CPU and I/O stall time since boot, or zero without PSI. Subtracting its growth
/// from a measured time discounts the load of other processes.
pub(crate) fn stalls() -> Duration {
    let waited = |resource: &str| -> Option<u64> {
        let text = std::fs::read_to_string(format!("/proc/pressure/{resource}")).ok()?;
        text.lines().next()?.rsplit_once("total=")?.1.parse().ok()
    };
    Duration::from_micros(["cpu", "io"].into_iter().filter_map(waited).sum())
}

/// Lists the worker's run records.
pub(crate) fn run_records(node: &Node) -> BTreeSet<String> {
    let dir = std::fs::read_dir(worker_dir(node).join("runs"));
    let entries = dir.into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// Polls until `check` returns a value.
pub(crate) async fn eventually<T>(what: &str, check: impl AsyncFnMut() -> Option<T>) -> T {
    poll_within(TIMEOUT, what, check).await
}
