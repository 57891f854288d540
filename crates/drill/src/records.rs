//! Fetches the cluster's own account of the canaries, after the load.

use std::collections::{BTreeMap, BTreeSet};

use stint_client::{Client, Code, Error, LogRange, Timestamp, v0};

use crate::canary::Canaries;
use crate::evidence::cluster_time;

#[derive(Debug, Default)]
pub(crate) struct Records {
    pub(crate) jobs: BTreeMap<String, v0::Job>,
    /// The expected jobs of which the cluster said that they do not exist.
    pub(crate) missing: BTreeSet<String>,
    /// The leases under which a canary printed its first line, for each job with several attempts and readable output.
    pub(crate) started: BTreeMap<String, BTreeSet<u64>>,
    /// The cluster time of the first tick that the schedule has not handled.
    pub(crate) next_tick: i64,
    pub(crate) skipped_ticks: u64,
    /// Whether retention may have removed finished canaries.
    pub(crate) is_compacted: bool,
}

impl Records {
    pub(crate) async fn fetch(
        client: &Client,
        canaries: &Canaries,
        expected: Vec<String>,
    ) -> Result<Self, Error> {
        let mut records = Self::default();
        // The schedule comes first, so that the list has the job of every handled tick.
        match client.get_cron(&canaries.action).await {
            Ok(cron) => {
                records.next_tick = cron.next_run.map_or(0, cluster_time);
                records.skipped_ticks = cron.skipped.values().sum();
            }
            Err(error) if matches!(error.code(), Some(Code::NoSuchCron | Code::NoSuchAction)) => {
                records.next_tick = i64::MAX;
            }
            Err(error) => return Err(error),
        }
        records.jobs = list(client, &canaries.action, None).await?;
        for id in expected {
            if records.jobs.contains_key(&id) {
                continue;
            }
            if let Some(job) = find_job(client, &id).await? {
                records.jobs.insert(id, job);
            } else {
                records.missing.insert(id);
            }
        }
        for job in records.jobs.values().filter(|job| job.attempts.len() > 1) {
            if let Ok(leases) = Box::pin(started_leases(client, &job.id)).await {
                records.started.insert(job.id.clone(), leases);
            }
        }
        let yesterday = Timestamp { seconds: canaries.created - 86_400, nanos: 0 };
        let compactions = list(client, "onlinegc_joblogs", Some(yesterday)).await?;
        let mut attempts = compactions.values().flat_map(|job| &job.attempts);
        records.is_compacted =
            attempts.any(|run| run.ended_at.is_none_or(|end| end.seconds >= canaries.created));
        Ok(records)
    }
}

pub(crate) async fn find_job(client: &Client, id: &str) -> Result<Option<v0::Job>, Error> {
    match client.get_job(id).await {
        Err(error) if error.code() == Some(&Code::NoSuchJob) => Ok(None),
        found => found.map(Some),
    }
}

async fn list(
    client: &Client,
    action: &str,
    since: Option<Timestamp>,
) -> Result<BTreeMap<String, v0::Job>, Error> {
    let action = action.to_owned();
    let mut request = v0::ListJobsRequest { action, since, limit: Some(0), ..Default::default() };
    let mut jobs = BTreeMap::new();
    loop {
        let page = client.page_jobs(request.clone()).await?;
        jobs.extend(page.jobs.into_iter().map(|job| (job.id.clone(), job)));
        if page.next.is_empty() {
            return Ok(jobs);
        }
        request.after = page.next;
    }
}

async fn started_leases(client: &Client, id: &str) -> Result<BTreeSet<u64>, Error> {
    let mut lines = client.job_logs(id, LogRange::default());
    let mut leases = BTreeSet::new();
    while let Some(line) = lines.next().await? {
        leases.extend(line.data.strip_prefix("started ").and_then(|it| it.parse::<u64>().ok()));
    }
    Ok(leases)
}
