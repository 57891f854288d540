//! Outage benchmark: the time from killing the leader to the next accepted job.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use stint_client::{Client, v0};
use tokio::time::Instant;

use super::times::in_a_year;
use super::{ClusterUnderTest, delete_jobs, noop};
use crate::report::{Measurement, Row};
use crate::victim::Victim;

/// Jobs submitted before the kill, to warm up the connections and the cluster.
const WARM_UP_JOBS: usize = 100;

pub(crate) async fn run(target: &ClusterUnderTest, kill: i32) -> anyhow::Result<Vec<Row>> {
    let mut ids = Vec::new();
    let outage = measure(target, kill, &mut ids).await;
    let deleted = delete_jobs(&target.connections, ids).await;
    let outage = Measurement::Elapsed(outage?);
    deleted.map(|()| vec![Row::new("outage", "kill -9 to the next accepted job", outage)])
}

async fn measure(
    target: &ClusterUnderTest,
    kill: i32,
    ids: &mut Vec<String>,
) -> anyhow::Result<Duration> {
    let client = target.client()?;
    find_leader(client, kill).await?;
    let job = v0::SubmitJobRequest { scheduled_at: Some(in_a_year()), ..noop() };
    for _ in 0..WARM_UP_JOBS {
        ids.push(client.submit_job(job.clone()).await?.id);
    }
    // The idempotency key lets the client resend a submission that was lost with the killed replica.
    let idempotency_key = format!("outage-of-{kill}-{}", unix_time_ms()?);
    let job = v0::SubmitJobRequest { idempotency_key, ..job };
    let (leader, term) = find_leader(client, kill).await?;
    ensure!(!target.is_stopped(), "interrupted, so process {kill} was not killed");
    let killed = Instant::now();
    leader.kill()?;
    ids.push(client.submit_job(job).await?.id);
    let outage = killed.elapsed();
    ensure!(current_status(client).await?.term > term, "killing process {kill} caused no election");
    Ok(outage)
}

/// Returns the process with its term, if it is the leader.
async fn find_leader(client: &Client, pid: i32) -> anyhow::Result<(Victim, u64)> {
    let status = current_status(client).await?;
    let victim = Victim::identify(pid, &status.members)?;
    ensure!(
        victim.replica == status.leader,
        "process {pid} is replica {} and not the leader {}, so it was not killed",
        victim.replica,
        status.leader
    );
    Ok((victim, status.term))
}

async fn current_status(client: &Client) -> anyhow::Result<v0::GetClusterStatusResponse> {
    // Unlike the status, this read makes the replica catch up with the leader.
    client.list_workers().await?;
    Ok(client.cluster_status().await?)
}

/// Returns Unix time in milliseconds, which keeps the key unique when process IDs are reused.
fn unix_time_ms() -> anyhow::Result<u128> {
    Ok(SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .context("the clock is before 1970")?
        .as_millis())
}
