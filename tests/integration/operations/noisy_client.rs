//! Measures how one client that floods the cluster affects the latency of another.
//!
//! `.ci/proof noisy-client` runs this in a `dist` build, and needs an idle machine.

#![cfg(all_tests)]

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use stint_client::{Client, Code, Error, WatchRange, v0};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::support::{Cluster, Options, percentile, runtime};

/// Number of rounds of the quiet client. A round submits a job, fetches it and lists jobs.
const ROUNDS: usize = 200;

/// Minimum number of rounds if they are slow. The p99 is then the slowest round.
const ROUNDS_MIN: usize = 50;

/// Number of concurrent requests of the flooding client.
const FLOOD_TASKS: usize = 500;

/// Number of jobs that exist before the measurement.
const JOBS: usize = 1_000;

/// Maximum factor by which any flood may increase the p99 latency. The flood and the measurement share the
/// CPUs with the three replicas.
const FACTOR_MAX: u32 = 20;

/// A p99 below this always passes, because a ratio of tiny latencies is meaningless.
const FAST: Duration = Duration::from_millis(100);

/// How many entries back the flood's watches start.
const LOOK_BACK: u64 = 1_000;

/// Timeout for a flood to start, and the measurement time if rounds are slow.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flood {
    Submissions,
    Lists,
    /// Watches that are restarted continuously.
    Streams,
    /// Long-lived watches that receive every event.
    Listeners,
    LargeBodies,
}

const FLOODS: [Flood; 5] =
    [Flood::Submissions, Flood::Lists, Flood::Streams, Flood::Listeners, Flood::LargeBodies];

/// The sorted latencies of the rounds and of each of their three steps.
struct Latencies {
    round: Vec<Duration>,
    steps: [Vec<Duration>; 3],
}

impl Latencies {
    fn p99(&self) -> Duration {
        percentile(&self.round, 99)
    }
}

impl fmt::Display for Latencies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |times: &[Duration], percent| percentile(times, percent).as_secs_f64() * 1e3;
        write!(f, "p50 {:7.1} ms  p99 {:7.1} ms", ms(&self.round, 50), ms(&self.round, 99))?;
        for (name, step) in ["submit", "get", "list"].iter().zip(&self.steps) {
            write!(f, "  {name} {:.1}/{:.1}", ms(step, 50), ms(step, 99))?;
        }
        Ok(())
    }
}

/// A replica's address and a user's token.
#[derive(Clone)]
struct UserEndpoint {
    address: String,
    token: String,
}

impl UserEndpoint {
    fn client(&self) -> Client {
        let builder = Client::builder().endpoints([self.address.clone()]).token(&self.token);
        builder.deadline(Duration::from_secs(30)).build().expect("client failed")
    }
}

fn noop() -> v0::SubmitJobRequest {
    v0::SubmitJobRequest { action: "noop".to_owned(), ..Default::default() }
}

/// Measures the quiet client's rounds. It runs on its own thread, like a remote client would, so that it does
/// not queue behind the flood's tasks.
async fn rounds(target: &UserEndpoint) -> Latencies {
    let target = target.clone();
    let measure = move || runtime().block_on(measure_rounds(&target));
    tokio::task::spawn_blocking(measure).await.expect("thread panicked")
}

async fn measure_rounds(target: &UserEndpoint) -> Latencies {
    let client = target.client();
    let (mut round, mut steps) = (Vec::new(), [Vec::new(), Vec::new(), Vec::new()]);
    let deadline = Instant::now() + TIMEOUT;
    while round.len() < ROUNDS && (round.len() < ROUNDS_MIN || Instant::now() < deadline) {
        let mut timestamps = vec![Instant::now()];
        let job = client.submit_job(noop()).await.expect("no job");
        timestamps.push(Instant::now());
        client.get_job(&job.id).await.expect("no job");
        timestamps.push(Instant::now());
        let list = v0::ListJobsRequest { limit: Some(10), ..Default::default() };
        client.list_jobs(list).await.expect("no list");
        timestamps.push(Instant::now());
        round.push(timestamps[3] - timestamps[0]);
        for (step, times) in steps.iter_mut().zip(timestamps.windows(2)) {
            step.push(times[1] - times[0]);
        }
    }
    round.sort_unstable();
    for step in &mut steps {
        step.sort_unstable();
    }
    Latencies { round, steps }
}

/// Returns the index of the next log entry.
async fn next_index(client: &Client) -> Result<u64, Error> {
    let mut watch = client.watch(WatchRange { from: None, kinds: Vec::new() });
    watch.next().await.map(|message| message.next)
}

/// Runs one task of the flood until it is stopped, and counts the successful requests.
async fn run_flood(
    flood: Flood,
    target: UserEndpoint,
    should_stop: Arc<AtomicBool>,
    served: Arc<AtomicU64>,
) {
    let client = target.client();
    let mut from = 0;
    let mut listener = client.watch(WatchRange { from: None, kinds: Vec::new() });
    while !should_stop.load(Ordering::Relaxed) {
        let outcome = match flood {
            Flood::Submissions => client.submit_job(noop()).await.map(drop),
            Flood::Lists => {
                let list = v0::ListJobsRequest { limit: Some(0), ..Default::default() };
                client.list_jobs(list).await.map(drop)
            }
            Flood::Streams => {
                let range = WatchRange { from: Some(from), kinds: Vec::new() };
                client.watch(range).next().await.map(drop)
            }
            // Each watch starts with a bookmark, and gets another when the cluster is idle.
            Flood::Listeners => listener.next().await.map(drop),
            Flood::LargeBodies => {
                large_body(&target).await;
                Ok(())
            }
        };
        match outcome {
            Ok(()) => served.fetch_add(1, Ordering::Relaxed),
            // The starting index has been compacted meanwhile.
            Err(Error::Refused { code: Code::Compacted, .. }) => {
                from =
                    next_index(&client).await.map_or(from, |next| next.saturating_sub(LOOK_BACK));
                0
            }
            // The flooding client is expected to be rejected.
            Err(Error::Refused { code: Code::TooManyRequests, .. } | Error::Unreachable { .. }) => {
                0
            }
            Err(error) => panic!("{flood:?}: {error}"),
        };
    }
}

/// Sends a submission with nearly a megabyte of ignored data, and discards the outcome.
async fn large_body(target: &UserEndpoint) {
    static BODY: LazyLock<String> =
        LazyLock::new(|| format!("{{\"action\":\"noop\",\"x\":[{}0]}}", "0,".repeat(450_000)));
    let head = format!(
        "POST /api/v0/jobs HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {}\r\nConnection: close\r\n\
         Content-Length: {}\r\n\r\n",
        target.token,
        BODY.len()
    );
    let Ok(mut stream) = TcpStream::connect(&target.address).await else { return };
    if stream.write_all(head.as_bytes()).await.is_ok() {
        let _refused_early = stream.write_all(BODY.as_bytes()).await.is_err();
        let mut response = Vec::new();
        let _interrupted = stream.read_to_end(&mut response).await.is_err();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a measurement; run it on an idle machine with --release and --nocapture"]
#[expect(clippy::print_stdout, reason = "prints the measurements")]
async fn flooding_client_does_not_starve_others() {
    let cluster = Cluster::start(&Options { requires_token: true, ..Options::default() });
    let (ann, bob) = (
        cluster.create_token("ann", "operator", "").1,
        cluster.create_token("bob", "operator", "").1,
    );
    let target = |i: usize, token: &String| UserEndpoint {
        address: cluster.replicas[i].address.clone(),
        token: token.clone(),
    };
    let client = target(0, &bob).client();
    for _ in 0..JOBS {
        client.submit_job(noop()).await.expect("no job");
    }
    // Use the leader, which has the most work.
    let leader = cluster.leader();
    let (flooder, quiet) = (target(leader, &ann), target(leader, &bob));
    let baseline = rounds(&quiet).await;
    println!("{:37}{baseline}", "alone");
    let mut slow = Vec::new();
    for flood in FLOODS {
        let (should_stop, served) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let mut tasks = JoinSet::new();
        for _ in 0..FLOOD_TASKS {
            tasks.spawn(run_flood(
                flood,
                flooder.clone(),
                Arc::clone(&should_stop),
                Arc::clone(&served),
            ));
        }
        let has_started = async {
            while served.load(Ordering::Relaxed) < 20 {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, has_started).await.expect("the flood did not start");
        let (start, before) = (Instant::now(), served.load(Ordering::Relaxed));
        let under_load = rounds(&quiet).await;
        let served = served.load(Ordering::Relaxed) - before;
        let rate = u64::from(u32::MAX).min(served * 1_000)
            / u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX).max(1);
        should_stop.store(true, Ordering::Relaxed);
        while let Some(outcome) = tasks.join_next().await {
            outcome.expect("thread panicked");
        }
        let factor = under_load.p99().as_secs_f64() / baseline.p99().as_secs_f64();
        println!("{:11} {factor:5.1} times  {rate:6}/s served  {under_load}", format!("{flood:?}"));
        if under_load.p99() > FAST.max(baseline.p99() * FACTOR_MAX) {
            slow.push(format!("{flood:?}: {under_load}, alone {baseline}"));
        }
    }
    assert!(slow.is_empty(), "{slow:#?}");
}
