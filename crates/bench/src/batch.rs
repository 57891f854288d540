//! Batch submission benchmark. It submits a fixed number of jobs, because a timed run would fill the queue.

use std::future::ready;

use futures_util::{StreamExt as _, stream};
use stint_client::{Client, Timestamp, v0};
use stint_console::args::bench::Batch;
use stint_console::print;
use tokio::time::Instant;

use super::times::{Latencies, in_a_year, rate};
use super::{ClusterUnderTest, NOOP_ACTION, delete_matching, latency_rows, noop};
use crate::report::{Measurement, Row};

pub(crate) async fn run(target: &ClusterUnderTest, args: Batch) -> anyhow::Result<Vec<Row>> {
    let at = in_a_year();
    // The scheduled millisecond distinguishes these jobs from all others during cleanup.
    let at = Timestamp { nanos: at.nanos / 1_000_000 % 999 * 1_000_000, ..at };
    let rows = measure(target, args, at).await;
    if !args.keep {
        delete_jobs(target.client()?, at).await?;
    }
    rows
}

async fn measure(
    target: &ClusterUnderTest,
    args: Batch,
    at: Timestamp,
) -> anyhow::Result<Vec<Row>> {
    let job = v0::SubmitJobRequest { scheduled_at: Some(at), ..noop() };
    let (jobs, size) = (usize::try_from(args.jobs)?, usize::from(args.size));
    let sizes = (0..jobs).step_by(size).map(|from| size.min(jobs - from));
    let batches = stream::iter(sizes.zip(target.connections.iter().cycle()));
    let batches = batches.take_while(|_| ready(!target.is_stopped()));
    let responses = batches.map(async |(size, client): (usize, &Client)| {
        let began = Instant::now();
        client.submit_all(vec![job.clone(); size]).await.map(|jobs| (jobs.len(), began.elapsed()))
    });
    let before = target.meter.read().await?;
    let began = Instant::now();
    let responses: Vec<_> = responses.buffer_unordered(args.clients.into()).collect().await;
    let window = began.elapsed();
    let after = target.meter.read().await?;
    let (mut accepted, mut times) = (0, Latencies::default());
    for response in responses {
        let (count, took) = response?;
        accepted += u64::try_from(count)?;
        times.add(took);
    }
    let mut rows = vec![
        Row::new("clients", "clients", Measurement::Count(args.clients.into())),
        Row::new("batches", "batches", Measurement::Count(times.count())),
        Row::new("accepted", "jobs in these batches", Measurement::Count(accepted)),
        Row::new("submit", "jobs accepted", Measurement::PerSecond(rate(accepted, window))),
    ];
    rows.extend(latency_rows("batch", "batch submit to accepted", &times));
    rows.extend(before.cost_rows(&after, times.count(), "batch"));
    Ok(rows)
}

/// Deletes the jobs that are scheduled for `at`.
async fn delete_jobs(client: &Client, at: Timestamp) -> anyhow::Result<()> {
    print::note("deleting the jobs; keep them with --keep");
    let filter = v0::JobFilter {
        action: NOOP_ACTION.to_owned(),
        since: Some(at),
        until: Some(Timestamp { nanos: at.nanos + 1_000_000, ..at }),
        ..Default::default()
    };
    delete_matching(client, filter).await
}
