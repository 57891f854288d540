//! Outage benchmark: the time from killing a replica to the next accepted job.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::Context as _;
use rustix::process::{Pid, Signal, kill_process};
use stint_client::v0;
use tokio::time::Instant;

use super::times::in_a_year;
use super::{ClusterUnderTest, delete_jobs, noop};
use crate::report::{Measurement, Row};

/// Jobs submitted before the kill, to warm up the connections and the cluster.
const WARM_UP_JOBS: usize = 100;

pub(crate) async fn run(target: &ClusterUnderTest, kill: i32) -> anyhow::Result<Vec<Row>> {
    let client = target.client()?;
    let job = v0::SubmitJobRequest { scheduled_at: Some(in_a_year()), ..noop() };
    let mut ids = Vec::new();
    for _ in 0..WARM_UP_JOBS {
        ids.push(client.submit_job(job.clone()).await?.id);
    }
    let pid = Pid::from_raw(kill).with_context(|| format!("invalid process ID {kill}"))?;
    // The idempotency key lets the client resend a submission that was lost with the killed replica.
    let idempotency_key = format!("outage-of-{kill}-{}", unix_time_ms()?);
    let job = v0::SubmitJobRequest { idempotency_key, ..job };
    let killed = Instant::now();
    kill_process(pid, Signal::KILL).with_context(|| format!("cannot kill process {kill}"))?;
    ids.push(client.submit_job(job).await?.id);
    let outage = killed.elapsed();
    delete_jobs(&target.connections, ids).await?;
    Ok(vec![Row::new("outage", "kill -9 to the next accepted job", Measurement::Elapsed(outage))])
}

/// Returns Unix time in milliseconds, which keeps the key unique when process IDs are reused.
fn unix_time_ms() -> anyhow::Result<u128> {
    Ok(SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .context("the clock is before 1970")?
        .as_millis())
}
