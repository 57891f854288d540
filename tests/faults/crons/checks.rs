//! Compares the due ticks with the cluster's tick events, its jobs and the files that those jobs wrote.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::Value;
use stint_checkers::{ObservedCron, TickJob};
use stint_core::{JobId, TickOutcome, TickRecord, Timestamp};

use super::plan::CreatedCron;
use super::recorder::{TickEvent, TickRecorder};
use crate::support::cluster::Cluster;
use crate::support::records::{job_id_of, now_ms, parse_id, parse_time};
use crate::support::{percentile, print, wait_for};

/// The statuses of unfinished jobs.
const LIVE: &str = "waiting,running,cancel_request,worker_dead,worker_shutdown,worker_resurrection";

/// A summary of the checked ticks.
pub(crate) struct TickSummary {
    /// The number of skipped ticks by reason.
    pub(crate) skipped: BTreeMap<String, u64>,
    /// The decision delay of each tick that created a job, in milliseconds.
    pub(crate) late_ms: Vec<u64>,
}

/// Waits until all ticks so far are decided and their jobs have finished, then checks them. `ahead_ms` is how
/// far the majority's clocks were ever ahead of the test's clock.
pub(crate) fn verify(
    cluster: &Cluster,
    crons: &[CreatedCron],
    recorder: TickRecorder,
    out: &Path,
    ahead_ms: u64,
) -> TickSummary {
    let end_ms = now_ms();
    for created in crons {
        let Some(last) = created.due(end_ms).last().copied() else { continue };
        wait_for(&format!("{}: its ticks to be decided", created.action), || {
            let latest =
                records_of(&recorder.events(), created).map(|record| record.last.as_ms()).max();
            if latest >= Some(last) { Ok(()) } else { Err((latest, last)) }
        });
    }
    wait_for("the jobs of these ticks to finish", || {
        let jobs = cluster.list(0, &format!("status={LIVE}"))?;
        let until = Some(Timestamp::from_ms(end_ms));
        let unfinished = jobs.iter().filter(|job| parse_time(&job["cronTick"]) <= until).count();
        if unfinished == 0 { Ok(()) } else { Err(format!("{unfinished} are unfinished")) }
    });
    let ticks = recorder.events();
    recorder.stop();
    let mut violations = Vec::new();
    let report = &mut |violation| violations.push(violation);
    let (mut decided, mut started) = (Vec::new(), Vec::new());
    let (mut due, mut skipped) = (0, BTreeMap::<String, u64>::new());
    for created in crons {
        due += created.due(end_ms).len();
        // The crons keep firing. Read the runs before the jobs, so that every run has its job.
        let runs = runs_of(out, &created.action);
        let mut observed = ObservedCron {
            sequence: created.sequence(),
            window_ms: created.window_ms,
            records: records_of(&ticks, created).collect(),
            jobs: jobs_of(cluster, created, &runs),
            runs,
        };
        for record in &observed.records {
            let due_ms = record.first.as_ms() + created.delay_ms;
            match record.fate {
                TickOutcome::Fired(job) => {
                    decided.push(record.at.as_ms().saturating_sub(due_ms));
                    let first = observed.runs.get(&job).and_then(|runs| runs.iter().min());
                    started.extend(first.map(|first| first.as_ms().saturating_sub(due_ms)));
                }
                TickOutcome::Skipped(skip) => {
                    *skipped.entry(skip.reason.name().to_owned()).or_default() += record.count;
                }
            }
        }
        observed.check(Timestamp::from_ms(end_ms), ahead_ms, report);
        for i in 0..cluster.replicas.len() {
            let cron = cluster.get_with_retry(i, &format!("/api/v0/crons/{}", created.action));
            created.sequence().check_next(
                parse_time(&cron["lastTick"]),
                parse_time(&cron["nextRun"]),
                report,
            );
        }
    }
    let (fired, late) = (decided.len(), quantiles(&mut decided));
    print(&format!(
        "{due} ticks were due, {fired} became jobs, {skipped:?} were skipped; {} are wrong\n\
             decided late by: {late}\nstarted late by: {}",
        violations.len(),
        quantiles(&mut started)
    ));
    let first_violations: Vec<_> = violations.iter().take(40).map(String::as_str).collect();
    assert!(
        violations.is_empty(),
        "{} ticks are wrong:\n{}",
        violations.len(),
        first_violations.join("\n")
    );
    assert!(fired > 0 && due > 0, "nothing was tested");
    TickSummary { skipped, late_ms: decided }
}

fn records_of(ticks: &[TickEvent], created: &CreatedCron) -> impl Iterator<Item = TickRecord> {
    ticks.iter().filter(|event| event.action == created.action).map(|event| event.record)
}

/// Returns the jobs of a cron's action, once the replica knows the job of every run.
fn jobs_of(
    cluster: &Cluster,
    created: &CreatedCron,
    runs: &BTreeMap<JobId, Vec<Timestamp>>,
) -> BTreeMap<JobId, TickJob> {
    let jobs = wait_for("the jobs of all runs", || {
        let jobs = cluster.list(0, &format!("action={}", created.action))?;
        match runs.keys().find(|run| jobs.iter().all(|job| job_id_of(job) != **run)) {
            Some(run) => Err(format!("job {run} ran but does not exist")),
            None => Ok(jobs),
        }
    });
    let to_tick_job = |job: &Value| TickJob {
        is_from_cron: job["retryFromID"] == job["id"] && job["cronID"] == created.id.as_str(),
        tick: parse_time(&job["cronTick"]),
        ended: parse_time(&job["lastUpdated"])
            .filter(|_| !LIVE.split(',').any(|live| job["status"] == live)),
        is_done: job["status"] == "done",
        attempts: usize::try_from(job["attempt"].as_u64().unwrap_or(0)).unwrap_or(0),
    };
    jobs.iter().map(|job| (job_id_of(job), to_tick_job(job))).collect()
}

/// Reads the start time of every run of this action from the trace files.
fn runs_of(out: &Path, action: &str) -> BTreeMap<JobId, Vec<Timestamp>> {
    let files = fs::read_dir(out).expect("I/O error");
    let runs = files.filter_map(|file| {
        let file = file.expect("I/O error");
        let name = file.file_name().to_string_lossy().into_owned();
        let job = name.strip_prefix(action)?.strip_prefix('.')?;
        let text = fs::read_to_string(file.path()).expect("I/O error");
        let times = text.lines().map(|line| line.parse().expect("invalid number"));
        Some((parse_id(job), times.map(Timestamp::from_ms).collect()))
    });
    runs.collect()
}

fn quantiles(values: &mut [u64]) -> String {
    values.sort_unstable();
    let at = |percent| percentile(values, percent);
    format!("p50 {} ms, p99 {} ms, at most {} ms", at(50), at(99), at(100))
}
