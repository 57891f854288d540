//! The final audit. After all faults are healed, it deletes the crons, waits for the cluster to become idle,
//! reads every job from every member, and checks that all members are voters and can decrypt the secrets.

use std::collections::BTreeSet;
use std::time::Duration;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use stint_checkers::{FinalJob, KEY};
use stint_core::JobId;

use crate::client::admin::{BACKFILL_ACTION, ROTATE_KEY};
use crate::client::{parse_time, send};
use crate::replica::{CRONS, HostResult};
use crate::trace::{Trace, now};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long the last replica to join may take to catch up.
const VOTER_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn audit(trace: Trace) -> HostResult {
    while trace.observations().healed_at_index.is_none() || trace.observations().is_changing {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    while !trace.observations().is_admin_done {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let hosts =
        |trace: &Trace| -> Vec<String> { trace.observations().members.iter().cloned().collect() };
    // A delayed request may still create a cron, so repeat until a pass finds none.
    loop {
        let mut found_cron = false;
        for action in CRONS.map(|(action, _)| action).into_iter().chain([BACKFILL_ACTION]) {
            found_cron |= delete_cron(&trace, &hosts(&trace), action).await;
        }
        {
            let mut observations = trace.observations();
            observations.healed_at_index =
                observations.entries.last_key_value().map(|(index, _)| *index);
        }
        while !trace.observations().is_idle() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        if !found_cron {
            break;
        }
    }
    trace.log(now(), "auditor", "the cluster is idle");
    let mut checked = BTreeSet::new();
    loop {
        let jobs: BTreeSet<JobId> = trace.observations().statuses().into_keys().collect();
        let Some(job) = jobs.difference(&checked).next().copied() else { break };
        // A submission whose client gave up long ago may have arrived late.
        while !trace.observations().is_idle() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        for host in hosts(&trace) {
            let final_job = read_final_job(&host, job).await;
            trace.log(now(), "auditor", &format!("{job} is {:?} on {host}", final_job.status));
            trace.observations().final_jobs.push(final_job);
        }
        checked.insert(job);
    }
    for host in hosts(&trace) {
        check_all_voters(&trace, &host).await;
        check_secret_key(&trace, &host).await;
    }
    trace.observations().audited_at = Some(now());
    Ok(())
}

/// Checks that no membership change was left incomplete.
async fn check_all_voters(trace: &Trace, host: &str) {
    let deadline = now() + VOTER_TIMEOUT;
    loop {
        let (_, status) = request_with_retry(host, Method::GET, "/meta/cluster_status").await;
        let members = status.get("members").and_then(Value::as_array);
        let is_voter = |member: &Value| member.get("isVoter") == Some(&Value::Bool(true));
        if members.is_some_and(|members| members.iter().all(is_voter)) {
            return;
        }
        if now() > deadline {
            return trace.violation(format!("{host} reports non-voting members: {members:?}"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Checks that a member can get the key of the stored secrets. A rotation decrypts every value with it.
async fn check_secret_key(trace: &Trace, host: &str) {
    let (status, body) = request_with_retry(host, Method::POST, ROTATE_KEY).await;
    if status != StatusCode::OK {
        trace.violation(format!("secrets: {host} cannot rotate the key: {status} {body}"));
    }
}

/// Waits for a cron to catch up and to finish its backfill, and then deletes it. Returns whether it existed.
async fn delete_cron(trace: &Trace, hosts: &[String], action: &str) -> bool {
    let path = format!("/crons/{action}");
    let Some(host) = hosts.first() else { return false };
    loop {
        let (status, cron) = request_with_retry(host, Method::GET, &path).await;
        if status == StatusCode::NOT_FOUND {
            return false;
        }
        if cron.get("isPaused").and_then(Value::as_bool) == Some(true) {
            request_with_retry(host, Method::POST, &format!("{path}/resume")).await;
            continue;
        }
        let next = cron.get("nextRun").and_then(Value::as_str);
        let next = next.filter(|at| !at.starts_with("9999")).and_then(parse_time);
        let time = trace.observations().entries.last_key_value().map(|(_, entry)| entry.time);
        let is_backfilling = cron.pointer("/backfill/status").is_some_and(|it| it == "running");
        if !is_backfilling && next.zip(time).is_some_and(|(next, time)| next > time) {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    request_with_retry(host, Method::DELETE, &path).await;
    trace.log(now(), "auditor", &format!("deleted the cron of {action}"));
    true
}

async fn read_final_job(host: &str, job: JobId) -> FinalJob {
    let (code, body) = request_with_retry(host, Method::GET, &format!("/jobs/{job}")).await;
    let status = body.get("status").and_then(Value::as_str).map(str::to_owned);
    let status = status.filter(|_| code != StatusCode::NOT_FOUND);
    let mut lines = None;
    if status.as_deref().is_some_and(|status| status != "deleted") {
        let (_, body) = request_with_retry(host, Method::GET, &format!("/jobs/{job}/logs")).await;
        let numbered = body.as_array().into_iter().flatten().map(|line| {
            let number = line.get("lineNum").and_then(Value::as_u64).unwrap_or(u64::MAX);
            let data = line.get("data").and_then(Value::as_str).unwrap_or_default();
            (number, data.to_owned())
        });
        lines = Some(numbered.collect());
    }
    let key = body.pointer(&format!("/parameters/{KEY}")).and_then(Value::as_str);
    let key = key.map(str::to_owned);
    FinalJob { host: host.to_owned(), job, status, key, record: Some(body.to_string()), lines }
}

/// Retries a request until it gets a definite response. Use only after all faults are healed.
async fn request_with_retry(host: &str, method: Method, path: &str) -> (StatusCode, Value) {
    let body = (path == ROTATE_KEY).then(|| json!({}));
    loop {
        match send(host, method.clone(), path, body.clone(), None).await {
            Ok((status, body))
                if !status.is_server_error() && status != StatusCode::TOO_MANY_REQUESTS =>
            {
                return (status, body);
            }
            Ok(_) | Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}
