//! Generates load on etcd. It uses as many unary clients and connections as `stint bench`, and values the
//! size of stint's records.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use hdrhistogram::Histogram;
use tokio::task::JoinSet;
use tonic::Status;

use super::cluster::Etcd;
use super::round::{Load, Round, System, ms, quantile};
use super::wire::{Compare, Kv, Operation, PutRequest, RequestOp, TxnRequest};
use crate::benchmarks::machine::{self, to_f64};

/// The same number as in `stint bench`.
const CONNECTIONS: u16 = 6;

/// The approximate size of a `noop` submission in stint's log.
const RECORD_BYTES: usize = 100;

/// The key of the worker that claims every job. It is attached to the worker's lease.
const WORKER: &[u8] = b"workers/1";

/// Longer than any measurement.
const LEASE_SECONDS: i64 = 3_600;

const LONGEST_US: u64 = 60_000_000;

/// Returns a put request with a record-sized value.
fn record(key: &[u8], lease: i64) -> PutRequest {
    PutRequest { key: key.to_vec(), value: vec![b'x'; RECORD_BYTES], lease }
}

/// The measurements of one client.
struct ClientStats {
    count: u64,
    times: Histogram<u64>,
}

pub(super) async fn run(
    etcd: &Etcd,
    load: Load,
    clients: usize,
    length: Duration,
    key_prefix: &str,
) -> anyhow::Result<Round> {
    let mut connections = Vec::new();
    for n in 0..CONNECTIONS {
        connections.push(etcd.connection(n)?);
    }
    if let (Load::Lifecycle, Some(kv)) = (load, connections.first_mut()) {
        let lease = kv.grant(LEASE_SECONDS).await.context("cannot grant a lease")?.id;
        kv.put(record(WORKER, lease)).await.context("cannot put the worker's key")?;
    }
    let pids = etcd.pids();
    let usage = machine::Usage::read();
    let before = (machine::cpu_time(&pids), machine::written(&pids), machine::own_cpu_time());
    let started = Instant::now();
    let end = started + length;
    let mut running = JoinSet::new();
    for (n, kv) in (0..clients).zip(connections.iter().cycle()) {
        let (kv, prefix) = (kv.clone(), format!("jobs/{key_prefix}/{n}/"));
        running.spawn(async move { run_client(end, load, kv, &prefix).await });
    }
    let mut times = histogram();
    let mut count = 0;
    while let Some(stats) = running.join_next().await {
        let stats = stats?.context("an etcd client failed")?;
        count += stats.count;
        times.add(&stats.times)?;
    }
    let elapsed = started.elapsed();
    let per_operation = |total: f64| total / to_f64(count.max(1));
    let members_cpu = machine::cpu_time(&pids).saturating_sub(before.0);
    let load_cpu = machine::own_cpu_time().saturating_sub(before.2);
    Ok(Round {
        load,
        system: System::Etcd,
        per_second: to_f64(count) / elapsed.as_secs_f64(),
        p50_ms: quantile(&times, 0.5),
        p99_ms: quantile(&times, 0.99),
        members_cpu_ms: per_operation(ms(members_cpu)),
        load_cpu_ms: per_operation(ms(load_cpu)),
        written_bytes: per_operation(to_f64(machine::written(&pids).saturating_sub(before.1))),
        disturbed_percent: machine::Usage::read().disturbed_percent_since(&usage),
    })
}

fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, LONGEST_US, 3).expect("the histogram bounds are valid")
}

async fn run_client(
    end: Instant,
    load: Load,
    mut kv: Kv,
    prefix: &str,
) -> Result<ClientStats, Status> {
    let mut stats = ClientStats { count: 0, times: histogram() };
    while Instant::now() < end {
        let key = format!("{prefix}{}", stats.count).into_bytes();
        let started = Instant::now();
        match load {
            Load::Write => kv.put(record(&key, 0)).await.map(drop)?,
            Load::Lifecycle => run_lifecycle(&mut kv, &key).await?,
        }
        stats.count += 1;
        let us = u64::try_from(started.elapsed().as_micros()).unwrap_or(LONGEST_US);
        stats.times.saturating_record(us.max(1));
    }
    Ok(stats)
}

/// Runs a job's lifecycle with the fewest writes that give stint's guarantees: a put, a claim and a
/// completion. The last two require that the job is unchanged and the worker's lease is alive.
async fn run_lifecycle(kv: &mut Kv, key: &[u8]) -> Result<(), Status> {
    let put = kv.put(record(key, 0)).await?;
    let mut revision = put.header.map_or(0, |header| header.revision);
    for _ in ["claimed", "done"] {
        let step = RequestOp { request: Some(Operation::Put(record(key, 0))) };
        let txn = TxnRequest {
            compare: vec![Compare::is_unchanged_since(key, revision), Compare::exists(WORKER)],
            success: vec![step],
        };
        let response = kv.txn(txn).await?;
        if !response.succeeded {
            return Err(Status::internal("a job lifecycle transaction failed"));
        }
        revision = response.header.map_or(0, |header| header.revision);
    }
    Ok(())
}
