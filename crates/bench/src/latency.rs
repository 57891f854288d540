//! Latency benchmark: one job at a time on an idle cluster, timed at the client.

use stint_client::{Watch, WatchRange, is_over, v0};
use tokio::time::Instant;

use super::times::Latencies;
use super::{ClusterUnderTest, delete_jobs, latency_rows, noop};
use crate::report::{Measurement, Row};

pub(crate) async fn run(
    target: &ClusterUnderTest,
    count: u32,
    keep: bool,
) -> anyhow::Result<Vec<Row>> {
    let client = target.client()?;
    // Watch instead of polling, which would delay the job: each read costs a round of heartbeats.
    let mut watch = client.watch(WatchRange::default());
    watch.next().await?;
    let mut ids = Vec::new();
    let (mut accepted, mut claimed, mut finished) =
        (Latencies::default(), Latencies::default(), Latencies::default());
    for _ in 0..count {
        if target.is_stopped() {
            break;
        }
        let began = Instant::now();
        let mut job = client.submit_job(noop()).await?;
        accepted.add(began.elapsed());
        ids.push(job.id.clone());
        while job.attempt == 0 && !is_over(&job) {
            job = next_job_state(&mut watch, &job.id).await?;
        }
        claimed.add(began.elapsed());
        while !is_over(&job) {
            job = next_job_state(&mut watch, &job.id).await?;
        }
        finished.add(began.elapsed());
    }
    let mut rows =
        vec![Row::new("jobs", "jobs, one at a time", Measurement::Count(finished.count()))];
    rows.extend(latency_rows("submit", "submit to accepted", &accepted));
    rows.extend(latency_rows("running", "submit to running", &claimed));
    rows.extend(latency_rows("done", "submit to done", &finished));
    if !keep {
        delete_jobs(&target.connections, ids).await?;
    }
    Ok(rows)
}

/// Waits for the job's next event and returns its new state.
async fn next_job_state(watch: &mut Watch, id: &str) -> anyhow::Result<v0::Job> {
    loop {
        if let Some(job) = watch.next().await?.job.filter(|job| job.id == id) {
            return Ok(job);
        }
    }
}
