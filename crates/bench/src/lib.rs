//! `stint bench`: benchmarks a cluster through the public client library.
//!
//! This crate does not start or configure the cluster. Start at [`run`]; each load has its own module.
#![deny(missing_docs)]

use std::pin::pin;
use std::time::Duration;

use anyhow::{Context as _, bail};
use futures_util::{StreamExt as _, stream};
use stint_client::{Client, Code, Error, v0};
use stint_console::args::bench::{Bench, Command, JobOptions};
use stint_console::args::job_options::parameters;
use stint_console::args::{Global, Output};
use stint_console::connect::client_builder;
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::shutdown::Signals;
use stint_dispatch::{Route, Tls};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::report::{Measurement, Row};

mod batch;
mod cost;
mod crons;
mod idle;
mod latency;
mod life;
mod lines;
mod list;
mod load;
mod outage;
mod read;
mod report;
mod saved;
mod submit;
mod times;
mod victim;
mod workers;
mod workflows;

use cost::Meter;
use saved::SavedRun;

/// Timeout for probing whether a replica is up.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum concurrent requests during setup and cleanup.
const CONCURRENCY_MAX: usize = 64;

/// The built-in action that the benchmarks run by default. It does nothing.
const NOOP_ACTION: &str = "noop";

/// Becomes true when a signal ends the benchmark early.
type Stopped = watch::Receiver<bool>;

/// The cluster under test.
struct ClusterUnderTest {
    connections: Vec<Client>,
    /// The route for simulated remote workers.
    route: Route,
    meter: Meter,
    stopped: Stopped,
}

impl ClusterUnderTest {
    /// Returns one of the connections.
    fn client(&self) -> anyhow::Result<&Client> {
        self.connections.first().context("no connections")
    }

    fn is_stopped(&self) -> bool {
        *self.stopped.borrow()
    }

    /// Sleeps until `length` has passed or a signal stops the benchmark.
    async fn pause(&self, length: Duration) {
        timeout(length, self.stopped.clone().wait_for(|is_stopped| *is_stopped)).await.ok();
    }
}

/// Runs `stint bench`.
pub fn run(global: &Global, bench: Bench) -> anyhow::Result<Exit> {
    let Bench { load, no_keys, result_options } = bench;
    let before = result_options.compare.as_deref().map(SavedRun::read).transpose()?;
    let has_keys = !no_keys && before.as_ref().is_none_or(|before| before.has_keys);
    let name = load.name();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .context("cannot start the async runtime")?;
    let rows = runtime.block_on(until_stopped(global, load, has_keys))?;
    let saved = SavedRun::of(name, has_keys, &rows);
    let is_printed = result_options.json.as_deref().is_some_and(|path| path.as_os_str() == "-");
    match &result_options.json {
        Some(_) if is_printed => print::json(&saved)?,
        Some(path) => saved.write(path)?,
        None => {}
    }
    let compared = before.as_ref().map(|before| before.compare(name, &rows)).transpose()?;
    if !is_printed {
        match global.output {
            Output::Table => print::line(&report::table(&rows, compared.as_deref()))?,
            Output::Json => print::json(&report::json(&rows, compared.as_deref()))?,
        }
    }
    let (Some(compared), Some(limit)) = (compared, result_options.fail_above) else {
        return Ok(Exit::Done);
    };
    let worse: Vec<_> = compared.iter().filter(|one| one.is_worse_than(limit)).collect();
    for one in &worse {
        print::note(&format!("{}: {:.2} times worse than before", one.name, one.worse));
    }
    Ok(if worse.is_empty() { Exit::Done } else { Exit::Failed })
}

/// Runs the benchmark. The first signal stops the load and cleans up; the second exits immediately.
async fn until_stopped(
    global: &Global,
    command: Command,
    has_keys: bool,
) -> anyhow::Result<Vec<Row>> {
    let mut signals = Signals::listen()?;
    let (stop, stopped) = watch::channel(false);
    let mut measured = pin!(measure(global, command, has_keys, stopped));
    loop {
        tokio::select! {
            rows = &mut measured => return rows,
            signal = signals.next() => {
                if stop.send_replace(true) {
                    bail!("{signal}: exiting immediately; the benchmark's jobs were not deleted");
                }
                print::note(&format!("{signal}: stopping the load; send it again to skip cleanup"));
            }
        }
    }
}

async fn measure(
    global: &Global,
    command: Command,
    has_keys: bool,
    stopped: Stopped,
) -> anyhow::Result<Vec<Row>> {
    let count = match &command {
        Command::Submit(load)
        | Command::Life { load, .. }
        | Command::Read { load, .. }
        | Command::List { load, .. }
        | Command::Lines { load, .. } => load.connections,
        Command::Workers(args) => args.load.connections,
        Command::Batch(args) => args.clients.into(),
        Command::Crons { .. }
        | Command::Latency { .. }
        | Command::Outage { .. }
        | Command::Workflows(_)
        | Command::Idle { .. } => 1,
    };
    let target = target(global, count, has_keys, stopped).await?;
    match command {
        Command::Submit(load) => submit::run(&target, load).await,
        Command::Batch(args) => batch::run(&target, args).await,
        Command::Workers(args) => workers::run(&target, args).await,
        Command::Workflows(args) => workflows::run(&target, args).await,
        Command::Life { load, print: true, .. } => life::run_printing(&target, load).await,
        Command::Life { load, job_options, print: false } => {
            life::run(&target, load, &job_from(job_options)?).await
        }
        Command::Read { load, jobs } => read::run(&target, load, jobs).await,
        Command::List { load, limit } => list::run(&target, load, limit).await,
        Command::Lines { load, job_options } => lines::run(&target, load, job_options).await,
        Command::Crons { actions, seconds } => crons::run(&target, &actions, seconds).await,
        Command::Latency { count, keep } => latency::run(&target, count, keep).await,
        Command::Outage { kill } => outage::run(&target, kill).await,
        Command::Idle { seconds } => idle::run(&target, seconds).await,
    }
}

/// Opens `count` connections round-robin to the reachable replicas, plus one to each for resource metering.
async fn target(
    global: &Global,
    count: u32,
    has_keys: bool,
    stopped: Stopped,
) -> anyhow::Result<ClusterUnderTest> {
    let token = global.token()?;
    let client = |addresses: &[String], timeout| {
        let builder = client_builder(addresses, global.ca.as_deref(), token.as_deref(), timeout);
        builder.generate_keys(has_keys).build()
    };
    let (mut live, mut per_replica) = (Vec::new(), Vec::new());
    for address in &global.address {
        let one = client(std::slice::from_ref(address), Some(PROBE_TIMEOUT))?;
        if one.cluster_status().await.is_ok() {
            live.push(address.clone());
            per_replica.push(one);
        }
    }
    if live.is_empty() {
        // Repeat the call with all addresses to get an error that covers each of them.
        client(&global.address, Some(PROBE_TIMEOUT))?.cluster_status().await?;
        bail!("no replica is reachable");
    }
    print::note(&format!("using replicas {}", live.join(", ")));
    let mut connections = Vec::new();
    for _ in 0..count {
        connections.push(client(&live, global.timeout)?);
        live.rotate_left(1);
    }
    Ok(ClusterUnderTest {
        connections,
        route: route(global, &live),
        meter: Meter::new(per_replica),
        stopped,
    })
}

/// Returns a worker route with the same addresses and TLS settings as the clients.
fn route(global: &Global, live: &[String]) -> Route {
    let is_plain = live.iter().any(|address| address.starts_with("http://"));
    let ca = global.ca.clone().filter(|_| !is_plain);
    let bare = live.iter().filter_map(|address| address.trim_end_matches('/').rsplit('/').next());
    Route {
        addresses: bare.map(str::to_owned).collect(),
        tls: ca.map(|ca| Tls { ca: Some(ca), certificate: None }),
        ..Route::default()
    }
}

/// Replaces the contents of a declaration set.
async fn apply(client: &Client, set: &str, tables: &str) -> anyhow::Result<()> {
    let text = format!("set = '{set}'\n{tables}");
    client.declare(v0::DeclareRequest { text, prune: true, ..Default::default() }).await?;
    Ok(())
}

/// Runs `count` no-op jobs to completion and returns their IDs.
async fn create_finished_jobs(
    target: &ClusterUnderTest,
    count: u32,
) -> anyhow::Result<Vec<String>> {
    print::note(&format!("creating {count} jobs first"));
    let clients = (0..count).zip(target.connections.iter().cycle());
    let jobs = stream::iter(clients).map(async |(_, client): (u32, &Client)| {
        let job = client.submit_job(noop()).await?;
        client.wait_job(&job.id, None).await
    });
    let mut ids = Vec::new();
    let mut jobs = pin!(jobs.buffer_unordered(CONCURRENCY_MAX));
    while let Some(job) = jobs.next().await {
        ids.push(job?.id);
    }
    Ok(ids)
}

/// Deletes the benchmark's jobs, ignoring those that are already gone.
async fn delete_jobs(connections: &[Client], ids: Vec<String>) -> anyhow::Result<()> {
    print::note(&format!("deleting {} jobs; keep them with --keep", ids.len()));
    let clients = connections.iter().cycle();
    let deletions = stream::iter(ids.into_iter().zip(clients))
        .map(async |(id, client): (String, &Client)| client.delete_job(&id).await);
    let mut failed: Option<Error> = None;
    let mut count = 0_u64;
    let mut deletions = pin!(deletions.buffer_unordered(CONCURRENCY_MAX));
    while let Some(outcome) = deletions.next().await {
        if let Err(error) = outcome
            && error.code() != Some(&Code::NoSuchJob)
        {
            count += 1;
            failed = Some(error);
        }
    }
    match failed {
        Some(error) => bail!("failed to delete {count} jobs: {error}"),
        None => Ok(()),
    }
}

/// Deletes all jobs that match a filter. That is a hundred times faster than deleting them one by one.
async fn delete_matching(client: &Client, filter: v0::JobFilter) -> anyhow::Result<()> {
    let mut bulk = v0::BulkJobsRequest {
        operation: "delete".to_owned(),
        filter: Some(filter),
        ..Default::default()
    };
    loop {
        bulk.next = client.bulk_jobs(bulk.clone()).await?.next;
        if bulk.next.is_empty() {
            return Ok(());
        }
    }
}

/// Returns the percentile and maximum rows of a latency histogram. Their JSON names start with `prefix`.
fn latency_rows(prefix: &str, subject: &str, times: &times::Latencies) -> [Row; 4] {
    let figures = [
        ("P50", "p50", times.quantile(0.5)),
        ("P90", "p90", times.quantile(0.9)),
        ("P99", "p99", times.quantile(0.99)),
        ("Longest", "longest", times.longest()),
    ];
    figures.map(|(suffix, label, time)| {
        Row::new(
            format!("{prefix}{suffix}"),
            format!("{subject}, {label}"),
            Measurement::Elapsed(time),
        )
    })
}

/// Returns a job that does nothing.
fn noop() -> v0::SubmitJobRequest {
    v0::SubmitJobRequest { action: NOOP_ACTION.to_owned(), ..Default::default() }
}

/// Returns the job that the command line describes.
fn job_from(options: JobOptions) -> anyhow::Result<v0::SubmitJobRequest> {
    let parameters = Some(v0::StringMap { entries: parameters(options.params)? });
    Ok(v0::SubmitJobRequest { action: options.action, parameters, ..Default::default() })
}
