//! A mixed load that uses the client crate, and records every error that its retries do not hide.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::json;
use stint_client::{Client, LogRange, WatchRange, v0};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use crate::support::load::longest_gap;
use crate::support::{Cluster, lock, records, wait_for};

/// Delay between the jobs of one client.
const PACE: Duration = Duration::from_millis(20);

/// The running clients.
pub(super) struct Load {
    runtime: Runtime,
    seen: Arc<Mutex<Observations>>,
    should_stop: Arc<AtomicBool>,
    clients: Vec<JoinHandle<()>>,
    client: Client,
    began: Instant,
}

/// The clients' observations.
#[derive(Debug, Default)]
pub(super) struct Observations {
    /// The IDs of accepted jobs, by action.
    noops: BTreeSet<String>,
    others: BTreeSet<String>,
    /// When each of `noops` was accepted.
    accepted: Vec<Instant>,
    /// Errors that reached a client.
    errors: Vec<String>,
    /// The largest number of lines in a completely followed log.
    lines: usize,
    watched: usize,
}

/// The measurements of a successful load.
#[derive(Debug)]
#[expect(dead_code, reason = "only printed")]
pub(super) struct Figures {
    accepted: usize,
    pub(super) longest_gap: Duration,
}

type Shared = (Client, Arc<Mutex<Observations>>, Arc<AtomicBool>);

impl Load {
    pub(super) fn start(cluster: &Cluster) -> Self {
        let runtime = Runtime::new().expect("no runtime");
        let addresses = cluster.endpoints();
        let deadline = Duration::from_secs(30);
        let client = {
            let _entered = runtime.enter();
            Client::builder()
                .endpoints(addresses)
                .deadline(deadline)
                .build()
                .expect("client failed")
        };
        let (seen, should_stop) = (Arc::default(), Arc::new(AtomicBool::new(false)));
        let shared: Shared = (client.clone(), Arc::clone(&seen), Arc::clone(&should_stop));
        runtime.block_on(put_cron(&client));
        let clients = vec![
            runtime.spawn(submit(shared.clone(), Some("a"))),
            runtime.spawn(submit(shared.clone(), None)),
            runtime.spawn(wait(shared.clone())),
            runtime.spawn(follow(shared.clone())),
            runtime.spawn(watch(shared)),
        ];
        Self { runtime, seen, should_stop, clients, client, began: Instant::now() }
    }

    /// Waits until `count` more jobs were accepted.
    pub(super) fn wait_for_more(&self, count: usize) {
        let accepted = || lock(&self.seen).accepted.len();
        let before = accepted();
        wait_for("more jobs to be accepted", || {
            let found = accepted() - before;
            if found >= count { Ok(()) } else { Err(found) }
        });
    }

    /// Stops the load, and asserts that every accepted job is done exactly once and that no client saw an
    /// error.
    pub(super) fn stop(self) -> Figures {
        let Self { runtime, seen, should_stop, clients, client, began } = self;
        should_stop.store(true, Ordering::Relaxed);
        runtime.block_on(async {
            for client in clients {
                client.await.expect("client failed");
            }
        });
        let seen = std::mem::take(&mut *lock(&seen));
        assert!(seen.errors.is_empty(), "clients saw {:#?}", seen.errors);
        assert!(seen.lines >= 6 && seen.watched > seen.noops.len(), "{} lines", seen.lines);
        runtime.block_on(assert_all_done(&client, &seen));
        Figures {
            accepted: seen.noops.len(),
            longest_gap: longest_gap(began, seen.accepted.iter().copied()),
        }
    }
}

async fn put_cron(client: &Client) {
    let cron = v0::PutCronRequest {
        action: "tick".to_owned(),
        schedule: "@every 1s".to_owned(),
        missed: "all".to_owned(),
        ..Default::default()
    };
    client.put_cron(cron).await.expect("no cron");
}

/// Asserts that each accepted job exists once and is done, and so are the cron's jobs.
async fn assert_all_done(client: &Client, seen: &Observations) {
    let (mut accepted, mut found) = (Vec::new(), Vec::new());
    for id in seen.noops.iter().chain(&seen.others) {
        accepted.push(records::accepted_call(id, id));
        found
            .push(client.wait_job(id, Some(Duration::from_mins(1))).await.expect("request failed"));
    }
    let list = v0::ListJobsRequest {
        action: "noop".to_owned(),
        limit: Some(1_000_000),
        ..Default::default()
    };
    found.extend(client.list_jobs(list).await.expect("no list"));
    let shown = |job: &v0::Job| json!({"id": job.id, "status": job.status});
    let final_jobs =
        found.iter().map(|job| records::final_job("the cluster", &shown(job))).collect();
    records::assert_jobs_kept(accepted, final_jobs, false);
    client.pause_cron("tick").await.expect("request failed");
    let ticks = client.cron_history("tick").await.expect("no history");
    let is_bad = |tick: &&v0::CronTick| !tick.skip_reason.is_empty();
    assert!(ticks.len() > 1 && !ticks.iter().any(|tick| is_bad(&tick)), "{ticks:#?}");
    for tick in ticks {
        let job =
            client.wait_job(&tick.job_id, Some(Duration::from_mins(1))).await.expect("no job");
        assert_eq!(job.status, "done", "{job:?}");
    }
}

fn record(seen: &Mutex<Observations>, record: impl FnOnce(&mut Observations)) {
    record(&mut lock(seen));
}

fn new(action: &str, key: Option<String>) -> v0::SubmitJobRequest {
    v0::SubmitJobRequest {
        action: action.to_owned(),
        idempotency_key: key.unwrap_or_default(),
        ..Default::default()
    }
}

/// Submits jobs, with idempotency keys if a prefix is given.
async fn submit((client, seen, should_stop): Shared, keys: Option<&str>) {
    for number in 0.. {
        if should_stop.load(Ordering::Relaxed) {
            return;
        }
        let key = keys.map(|prefix| format!("{prefix}-{number}"));
        match client.submit_job(new("noop", key)).await {
            Ok(job) => record(&seen, |seen| {
                seen.noops.insert(job.id);
                seen.accepted.push(Instant::now());
            }),
            Err(error) => record(&seen, |seen| seen.errors.push(format!("submit: {error}"))),
        }
        tokio::time::sleep(PACE).await;
    }
}

/// Submits slow jobs, so that some are running during a restart, and waits for each.
async fn wait((client, seen, should_stop): Shared) {
    while !should_stop.load(Ordering::Relaxed) {
        let mut job = new("sleep", None);
        let seconds = [("seconds".to_owned(), "1".to_owned())];
        job.parameters = Some(v0::StringMap { entries: seconds.into() });
        let done = async {
            let job = client.submit_job(job).await?;
            record(&seen, |seen| seen.others.extend([job.id.clone()]));
            client.wait_job(&job.id, None).await
        };
        match done.await {
            Ok(job) if job.status == "done" => {}
            Ok(job) => record(&seen, |seen| seen.errors.push(format!("wait: {job:?}"))),
            Err(error) => record(&seen, |seen| seen.errors.push(format!("wait: {error}"))),
        }
    }
}

/// Submits jobs that print, and follows each log to its end.
async fn follow((client, seen, should_stop): Shared) {
    while !should_stop.load(Ordering::Relaxed) {
        let followed = async {
            let job = client.submit_job(new("talk", None)).await?;
            record(&seen, |seen| seen.others.extend([job.id.clone()]));
            let range = LogRange { follow: true, ..LogRange::default() };
            let mut lines = client.job_logs(&job.id, range);
            let mut count = 0;
            while lines.next().await?.is_some() {
                count += 1;
            }
            Ok::<_, stint_client::Error>(count)
        };
        match followed.await {
            Ok(count) => record(&seen, |seen| seen.lines = seen.lines.max(count)),
            Err(error) => record(&seen, |seen| seen.errors.push(format!("follow: {error}"))),
        }
    }
}

/// Watches job events.
async fn watch((client, seen, should_stop): Shared) {
    let range = WatchRange { from: None, kinds: vec!["jobs".to_owned()] };
    let mut watch = client.watch(range);
    while !should_stop.load(Ordering::Relaxed) {
        match tokio::time::timeout(Duration::from_secs(1), watch.next()).await {
            Ok(Ok(event)) if event.kind == "bookmark" => {}
            Ok(Ok(_)) => record(&seen, |seen| seen.watched += 1),
            Ok(Err(error)) => {
                return record(&seen, |seen| seen.errors.push(format!("watch: {error}")));
            }
            Err(_) => {}
        }
    }
}
