//! Converts statistics, the timeline and progress reports to their messages.

use std::time::Duration;

use stint_core::{
    Attempt, AttemptEnd, FinishedRun, Job, Percentiles, Period, ReportedProgress, Span, Stats,
    Status, Timestamp, Usage,
};
use stint_proto::v0;

use crate::api::{Summary, Timeline, latest};
use crate::parse::{or_empty, timestamp};

pub(crate) fn run_stats(stats: &Stats, now: Timestamp) -> v0::RunStats {
    v0::RunStats {
        runs: stats.runs.iter().rev().map(recent_run).collect(),
        hours: stats.hours.iter().map(period).collect(),
        days: stats.days.iter().map(period).collect(),
        hours_total: Period::sum(&stats.hours).as_ref().map(period),
        days_total: Period::sum(&stats.days).as_ref().map(period),
        usual_duration_ms: stats.usual_duration_ms().map(percentiles),
        at: Some(timestamp(now)),
    }
}

pub(crate) fn run_summary(summary: &Summary) -> v0::RunSummary {
    v0::RunSummary {
        action: summary.action.clone(),
        cron_id: or_empty(summary.cron),
        runs: summary.stats.runs.iter().rev().take(Stats::SUMMARY_RUNS).map(recent_run).collect(),
        usual_duration_ms: summary.stats.usual_duration_ms().map(percentiles),
    }
}

pub(crate) fn timeline(page: &Timeline) -> v0::GetTimelineResponse {
    let is_shown =
        |attempt: &&Attempt| attempt.end.as_ref().is_none_or(|(at, _)| *at >= page.since);
    let mut attempts = Vec::new();
    for job in &page.jobs {
        let shown = latest(job).iter().rev().filter(is_shown);
        attempts.extend(shown.map(|attempt| timeline_attempt(page, job, attempt)));
    }
    v0::GetTimelineResponse {
        attempts,
        next: page.cursor(),
        complete_since: Some(timestamp(page.next.map_or(page.since, |(at, _)| at))),
        at: Some(timestamp(page.now)),
    }
}

pub(super) fn progress(reported: &ReportedProgress) -> v0::Progress {
    v0::Progress {
        percent: reported.progress.percent,
        message: reported.progress.message.clone(),
        at: Some(timestamp(reported.at)),
    }
}

pub(super) fn cpu_seconds(usage: Usage) -> f64 {
    seconds(usage.cpu_us)
}

pub(super) fn peak_memory_bytes(usage: Usage) -> Option<u64> {
    Some(usage.peak_memory_bytes).filter(|bytes| *bytes > 0)
}

fn timeline_attempt(page: &Timeline, job: &Job, attempt: &Attempt) -> v0::TimelineAttempt {
    let status = match attempt.end.as_ref().map(|(_, end)| end) {
        None => Status::Running,
        Some(AttemptEnd::Exited(0)) => Status::Done,
        Some(AttemptEnd::Snoozed(_)) => Status::Waiting,
        Some(AttemptEnd::Canceled) => Status::Cancel,
        Some(AttemptEnd::WorkerDead) => Status::WorkerDead,
        Some(AttemptEnd::WorkerShutdown | AttemptEnd::Interrupted) => Status::WorkerShutdown,
        Some(
            AttemptEnd::Exited(_)
            | AttemptEnd::Signaled(_)
            | AttemptEnd::DeadlineExceeded
            | AttemptEnd::BadResult(_)
            | AttemptEnd::CouldNotStart(_),
        ) => Status::Error,
    };
    let current_host = page.hosts.get(&attempt.worker).filter(|_| attempt.host.is_empty());
    v0::TimelineAttempt {
        job_id: job.id.to_string(),
        action: job.spec.action.to_string(),
        worker_id: attempt.worker.to_string(),
        worker_host: current_host.unwrap_or(&attempt.host).clone(),
        status: status.name().to_owned(),
        started_at: Some(timestamp(attempt.started_at)),
        ended_at: attempt.end.as_ref().map(|(at, _)| timestamp(*at)),
    }
}

fn recent_run(run: &FinishedRun) -> v0::RecentRun {
    v0::RecentRun {
        job_id: run.job.to_string(),
        status: run.status.name().to_owned(),
        finished_at: Some(timestamp(run.finished_at)),
        duration_ms: run.duration.map(Span::as_ms),
        wait_ms: run.wait.map(Span::as_ms),
        cpu_seconds: run.usage.map(cpu_seconds),
        peak_memory_bytes: run.usage.and_then(peak_memory_bytes),
    }
}

fn period(period: &Period) -> v0::StatsPeriod {
    v0::StatsPeriod {
        start: Some(timestamp(period.start)),
        runs: period.runs,
        failures: period.failures,
        canceled: period.canceled,
        duration_ms: period.duration_ms.percentiles().map(percentiles),
        wait_ms: period.wait_ms.percentiles().map(percentiles),
        peak_memory_bytes: period.peak_memory_bytes.percentiles().map(percentiles),
        cpu_seconds: seconds(period.cpu_us),
        read_bytes: period.read_bytes,
        written_bytes: period.written_bytes,
    }
}

fn percentiles(Percentiles { median, p95, max }: Percentiles) -> v0::Percentiles {
    v0::Percentiles { median, p95, max }
}

/// Converts microseconds, rounding so that JSON has at most six decimals.
fn seconds(micros: u64) -> f64 {
    (Duration::from_micros(micros).as_secs_f64() * 1e6).round() / 1e6
}
