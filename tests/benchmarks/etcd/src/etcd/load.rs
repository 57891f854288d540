//! Generates load on etcd. It uses as many unary clients and connections as `stint bench`, and values the
//! size of stint's records.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use hdrhistogram::Histogram;
use tokio::task::JoinSet;
use tonic::Status;

use super::Etcd;
use super::wire::{Compare, Kv, Operation, PutRequest, RequestOp, TxnRequest};
use crate::machine::{self, number};
use crate::round::{Load, Round, System, ms, quantile};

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
pub(super) fn record(key: &[u8], lease: i64) -> PutRequest {
    PutRequest { key: key.to_vec(), value: vec![b'x'; RECORD_BYTES], lease }
}

/// The measurements of one client.
struct ClientStats {
    count: u64,
    times: Histogram<u64>,
}

pub(crate) async fn run(
    etcd: &Etcd,
    load: Load,
    clients: u32,
    length: Duration,
    name: &str,
) -> anyhow::Result<Round> {
    let mut connections = Vec::new();
    for n in 0..CONNECTIONS {
        connections.push(etcd.connection(n)?);
    }
    if let (Load::Life, Some(kv)) = (load, connections.first_mut()) {
        let lease = kv.grant(LEASE_SECONDS).await.context("cannot grant a lease")?.id;
        kv.put(record(WORKER, lease)).await.context("cannot put the worker's key")?;
    }
    let pids = etcd.pids();
    let usage = machine::Usage::read();
    let before = (machine::cpu_time(&pids), machine::written(&pids), machine::own_cpu_time());
    let began = Instant::now();
    let end = began + length;
    let mut running = JoinSet::new();
    for (n, kv) in (0..clients).zip(connections.iter().cycle()) {
        let (kv, prefix) = (kv.clone(), format!("jobs/{name}/{n}/"));
        running.spawn(async move { until(end, load, kv, &prefix).await });
    }
    let mut times = histogram();
    let mut count = 0;
    while let Some(stats) = running.join_next().await {
        let stats = stats?.context("an etcd client failed")?;
        count += stats.count;
        times.add(&stats.times)?;
    }
    let took = began.elapsed();
    let each = |all: f64| all / number(count.max(1));
    let processor = machine::cpu_time(&pids).saturating_sub(before.0);
    let own = machine::own_cpu_time().saturating_sub(before.2);
    Ok(Round {
        load,
        side: System::Etcd,
        per_second: number(count) / took.as_secs_f64(),
        p50_ms: quantile(&times, 0.5),
        p99_ms: quantile(&times, 0.99),
        members_cpu_ms: each(ms(processor)),
        load_cpu_ms: each(ms(own)),
        written_bytes: each(number(machine::written(&pids).saturating_sub(before.1))),
        disturbed_percent: machine::Usage::read().disturbed_percent_since(&usage),
    })
}

fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, LONGEST_US, 3).expect("the histogram bounds are valid")
}

async fn until(end: Instant, load: Load, mut kv: Kv, prefix: &str) -> Result<ClientStats, Status> {
    let mut stats = ClientStats { count: 0, times: histogram() };
    while Instant::now() < end {
        let key = format!("{prefix}{}", stats.count).into_bytes();
        let began = Instant::now();
        match load {
            Load::Write => kv.put(record(&key, 0)).await.map(drop)?,
            Load::Life => life(&mut kv, &key).await?,
        }
        stats.count += 1;
        let us = u64::try_from(began.elapsed().as_micros()).unwrap_or(LONGEST_US);
        stats.times.saturating_record(us.max(1));
    }
    Ok(stats)
}

/// Runs a job's lifecycle with the fewest writes that give stint's guarantees: a put, a claim and a
/// completion. The last two require that the job is unchanged and the worker's lease is alive.
async fn life(kv: &mut Kv, key: &[u8]) -> Result<(), Status> {
    let put = kv.put(record(key, 0)).await?;
    let mut revision = put.header.map_or(0, |header| header.revision);
    for _ in ["claimed", "done"] {
        let step = RequestOp { request: Some(Operation::Put(record(key, 0))) };
        let txn = TxnRequest {
            compare: vec![Compare::is_unchanged_since(key, revision), Compare::exists(WORKER)],
            success: vec![step],
        };
        let answer = kv.txn(txn).await?;
        if !answer.succeeded {
            return Err(Status::internal("a job lifecycle transaction failed"));
        }
        revision = answer.header.map_or(0, |header| header.revision);
    }
    Ok(())
}
