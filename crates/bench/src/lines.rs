//! Output benchmark: lines from job processes to the clients that follow them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use stint_client::{Client, Error, LogRange, v0};
use stint_console::args::bench::{JobOptions, Load};
use tokio::time::Instant;

use super::load::{self, Labels};
use super::times::rate;
use super::{ClusterUnderTest, delete_jobs, job_from};
use crate::report::{Measurement, Row};

const LABELS: Labels = Labels {
    rate: "outputs",
    times: "output",
    accepted: "jobs followed to the end",
    failed: "jobs failed",
    per_second: "jobs followed",
    took: "submit to end of output",
};

/// Totals across all clients.
#[derive(Default)]
struct Totals {
    lines: AtomicU64,
    bytes: AtomicU64,
    /// Lines that arrived with an unexpected line number.
    gaps: AtomicU64,
}

pub(crate) async fn run(
    target: &ClusterUnderTest,
    args: Load,
    job_options: JobOptions,
) -> anyhow::Result<Vec<Row>> {
    let job = job_from(job_options)?;
    let totals = Arc::new(Totals::default());
    let before = target.meter.read().await?;
    let began = Instant::now();
    let all = Arc::clone(&totals);
    let load = load::run(target, args, move |client| {
        let (job, totals) = (job.clone(), Arc::clone(&all));
        async move { follow(&client, job, &totals).await }
    });
    let load = load.await?;
    let took = began.elapsed();
    let after = target.meter.read().await?;
    let lines = totals.lines.load(Ordering::Relaxed);
    let mut rows = load.rows(args, &LABELS);
    rows.extend([
        Row::new("lines", "lines received", Measurement::Count(lines)),
        Row::new(
            "gaps",
            "lines out of sequence",
            Measurement::Count(totals.gaps.load(Ordering::Relaxed)),
        ),
        Row::new("lines", "lines received overall", Measurement::PerSecond(rate(lines, took))),
        Row::new(
            "lineBytes",
            "bytes received overall",
            Measurement::PerSecond(rate(totals.bytes.load(Ordering::Relaxed), took)),
        ),
    ]);
    rows.extend(before.cost_rows(&after, lines, "line"));
    if !args.keep {
        delete_jobs(&target.connections, load.all()).await?;
    }
    Ok(rows)
}

/// Submits one job and follows its output to the end.
async fn follow(
    client: &Client,
    job: v0::SubmitJobRequest,
    totals: &Totals,
) -> Result<String, Error> {
    let id = client.submit_job(job).await?.id;
    let range = LogRange { follow: true, ..Default::default() };
    let mut logs = client.job_logs(&id, range);
    let mut next = 0;
    while let Some(line) = logs.next().await? {
        if line.line_num != next {
            totals.gaps.fetch_add(1, Ordering::Relaxed);
        }
        next = line.line_num + 1;
        totals.lines.fetch_add(1, Ordering::Relaxed);
        let bytes = u64::try_from(line.data.len()).unwrap_or(u64::MAX);
        totals.bytes.fetch_add(bytes, Ordering::Relaxed);
    }
    Ok(id)
}
