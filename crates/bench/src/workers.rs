//! Remote worker benchmark: idle cost, dispatch latency, throughput and replica failover.

mod fleet;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use stint_client::v0;
use stint_console::args::bench::Workers;
use stint_console::print;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::cost::Reading;
use super::times::Latencies;
use super::{ClusterUnderTest, NOOP_ACTION, delete_jobs, latency_rows, life};
use crate::report::{Measurement, Row};
use crate::victim::Victim;
use fleet::Fleet;

/// Maximum number of jobs in the latency phase, which also ends after `--seconds`.
const TIMED_JOBS: usize = 200;

/// Timeout for steps that normally complete immediately.
const STEP_TIMEOUT: Duration = Duration::from_mins(2);

/// How often to check where the workers are connected. This is the resolution of the failover time.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) async fn run(target: &ClusterUnderTest, args: Workers) -> anyhow::Result<Vec<Row>> {
    if let Some(pid) = args.kill {
        Victim::identify(pid, &target.client()?.cluster_status().await?.members)?;
    }
    let baseline = target.meter.read().await?;
    let (mut fleet, mut jobs) = (Fleet::new(args.lease_ttl)?, Vec::new());
    let rows = Box::pin(measure(target, args, &baseline, &mut fleet, &mut jobs)).await;
    let removed =
        if args.load.keep { Ok(()) } else { delete_jobs(&target.connections, jobs).await };
    let left = fleet.leave(target.client()?).await;
    let rows = rows?;
    removed.and(left).map(|()| rows)
}

async fn measure(
    target: &ClusterUnderTest,
    args: Workers,
    baseline: &Reading,
    fleet: &mut Fleet,
    jobs: &mut Vec<String>,
) -> anyhow::Result<Vec<Row>> {
    fleet.join(target, args.count).await?;
    let mut rows = vec![Row::new("workers", "workers", Measurement::Count(args.count.into()))];
    // Wait one lease for the renewals to reach their steady state.
    target.pause(args.lease_ttl.min(Duration::from_secs(args.load.seconds))).await;
    rows.extend(idle(target, args.load.seconds, baseline).await?);
    rows.extend(latency(target, args.load.seconds, fleet, jobs).await?);
    if !target.is_stopped() {
        rows.extend(life::run(target, args.load, &fleet.job(NOOP_ACTION)).await?);
    }
    match args.kill.filter(|_| !target.is_stopped()) {
        Some(pid) => {
            let endless_jobs = vec![fleet.job(fleet::ENDLESS_ACTION); args.count.into()];
            jobs.extend(
                target.client()?.submit_all(endless_jobs).await?.into_iter().map(|job| job.id),
            );
            rows.extend(failover(target, args, fleet, pid).await?);
        }
        None => print::note("skipping failover; use --kill PID to measure it"),
    }
    Ok(rows)
}

async fn idle(
    target: &ClusterUnderTest,
    seconds: u64,
    baseline: &Reading,
) -> anyhow::Result<Vec<Row>> {
    print::note(&format!("measuring idle workers for {seconds} s"));
    let before = target.meter.read().await?;
    target.pause(Duration::from_secs(seconds)).await;
    let after = target.meter.read().await?;
    let mut rows = before.cost_rows(&after, before.elapsed_until(&after).as_secs(), "idle second");
    for row in &mut rows {
        row.name = format!("{}Idle", row.name).into();
    }
    if let Some((without, with)) = baseline.memory_bytes().zip(after.memory_bytes()) {
        rows.push(Row::new("memory", "total memory of the replicas", Measurement::Bytes(with)));
        let more = Measurement::Bytes(with.saturating_sub(without));
        rows.push(Row::new("memoryForWorkers", "memory added by the workers", more));
    }
    Ok(rows)
}

/// Measures dispatch latency. The client and the workers share a process, and therefore a clock.
async fn latency(
    target: &ClusterUnderTest,
    seconds: u64,
    fleet: &mut Fleet,
    jobs: &mut Vec<String>,
) -> anyhow::Result<Vec<Row>> {
    let (client, mut times) = (target.client()?, Latencies::default());
    let end = Instant::now() + Duration::from_secs(seconds);
    for _ in (0..TIMED_JOBS).take_while(|_| !target.is_stopped() && Instant::now() < end) {
        let began = Instant::now();
        let v0::Job { id, .. } = client.submit_job(fleet.job(fleet::INSTANT_ACTION)).await?;
        jobs.push(id.clone());
        times.add(fleet.next_start().await?.saturating_duration_since(began));
        client.wait_job(&id, Some(STEP_TIMEOUT)).await?;
        fleet.discard_starts();
    }
    Ok(latency_rows("running", "submit to running on a worker", &times).into())
}

/// Kills a replica while each worker runs a job.
async fn failover(
    target: &ClusterUnderTest,
    args: Workers,
    fleet: &mut Fleet,
    kill: i32,
) -> anyhow::Result<Vec<Row>> {
    for _ in 0..args.count {
        fleet.next_start().await?;
    }
    let victim = Victim::identify(kill, &target.client()?.cluster_status().await?.members)?;
    let before = fleet.replicas();
    let killed = Instant::now();
    victim.kill()?;
    let mut dead = BTreeSet::new();
    while dead.is_empty() || fleet.replicas().iter().any(|address| dead.contains(address)) {
        let keeps_waiting = killed.elapsed() < STEP_TIMEOUT && !target.is_stopped();
        ensure!(keeps_waiting, "the workers of process {kill} did not reconnect");
        sleep(POLL_INTERVAL).await;
        if dead.is_empty() {
            dead = closed(before.iter().chain(&target.route.addresses).collect()).await;
        }
    }
    let took = killed.elapsed();
    print::note("all workers reconnected; waiting for one lease duration");
    target.pause(args.lease_ttl).await;
    let moved = u64::try_from(before.iter().filter(|address| dead.contains(address)).count())?;
    Ok(vec![
        Row::new("moved", "workers of the killed replica", Measurement::Count(moved)),
        Row::new("move", "kill -9 to last reconnect", Measurement::Elapsed(took)),
        Row::new(
            "runsEnded",
            "running jobs interrupted",
            Measurement::Count(fleet.interrupted_runs()),
        ),
    ])
}

/// Returns the addresses that refuse connections.
async fn closed(addresses: BTreeSet<&String>) -> BTreeSet<&String> {
    let mut closed = BTreeSet::new();
    for address in addresses {
        if matches!(timeout(POLL_INTERVAL, TcpStream::connect(address)).await, Ok(Err(_))) {
            closed.insert(address);
        }
    }
    closed
}
