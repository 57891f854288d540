//! Converts crons, action configs, declarations and settings to messages.

use stint_core::{ActionConfig, Status, TickOutcome, TickRecord};
use stint_proto::v0;

use super::{amounts, strings, text, timestamp};
use crate::api::{CronRuns, CronView, SettingsView, missed_window};

pub(crate) fn cron(cron: CronView<'_>) -> v0::Cron {
    let spec = cron.spec;
    v0::Cron {
        id: cron.id.to_string(),
        action: spec.action.to_string(),
        schedule: cron.schedule.to_owned(),
        retries: cron.retries.unwrap_or(0),
        capacity_map: spec.capacity_map.as_ref().map(amounts),
        parameters: spec.parameters.as_ref().map(strings),
        deadline: text(spec.deadline.as_ref()),
        stop_timeout: text(spec.stop_timeout.as_ref()),
        next_run: cron.next_run.map(timestamp),
        time_zone: cron.time_zone.unwrap_or_default().to_owned(),
        missed: cron.policy.missed.name().to_owned(),
        missed_window: missed_window(cron.policy).into_owned(),
        overlap: cron.policy.overlap.name().to_owned(),
        jitter: text(cron.policy.jitter.as_ref()),
        is_paused: cron.is_paused,
        last_tick: cron.last_tick.map(timestamp),
        fired: cron.counts.map_or(0, |counts| counts.fired),
        skipped: cron
            .counts
            .into_iter()
            .flat_map(|counts| &counts.skipped)
            .map(|(reason, count)| (reason.name().to_owned(), *count))
            .collect(),
        last_job_id: cron.last_job.map_or_else(String::new, |(job, _)| job.to_string()),
        last_job_status: cron
            .last_job
            .and_then(|(_, status)| status)
            .map_or_else(String::new, |status| status.to_string()),
        no_retries: cron.retries == Some(0),
        name: cron.name.unwrap_or_default().to_owned(),
        set: cron.set.unwrap_or_default().to_owned(),
        except: cron.policy.except.iter().cloned().collect(),
        only: cron.policy.only.iter().cloned().collect(),
        health: cron.health.map(super::attention::health),
        everywhere: cron.policy.everywhere,
        backfill: cron.backfill.map(super::backfill),
    }
}

pub(crate) fn tick(record: &TickRecord, status: Option<Status>) -> v0::CronTick {
    let (job, skip) = match record.fate {
        TickOutcome::Fired(job) => (Some(job), None),
        TickOutcome::Skipped(skip) => (skip.job, Some(skip)),
    };
    v0::CronTick {
        first: Some(timestamp(record.first)),
        last: Some(timestamp(record.last)),
        count: record.count,
        decided_at: Some(timestamp(record.at)),
        job_id: job.map_or_else(String::new, |job| job.to_string()),
        skip_reason: skip.map_or_else(String::new, |skip| skip.reason.name().to_owned()),
        detail: skip.map_or_else(String::new, |skip| skip.to_string()),
        worker_id: record.worker.map_or_else(String::new, |worker| worker.to_string()),
        job_status: status.map_or_else(String::new, |status| status.to_string()),
    }
}

pub(crate) fn action_config(config: &ActionConfig) -> v0::ActionConfig {
    v0::ActionConfig {
        id: config.id.to_string(),
        action: config.action.to_string(),
        parameters: config.parameters.as_ref().map(strings),
    }
}

pub(crate) fn declarations(text: String) -> v0::GetDeclarationsResponse {
    v0::GetDeclarationsResponse { text }
}

/// Represents unlimited settings as 0 and the empty string, as v0 does.
pub(crate) fn settings(view: &SettingsView) -> v0::ClusterSettings {
    let settings = &view.settings;
    v0::ClusterSettings {
        replica_id: view.replica.to_string(),
        job_history_compaction_enabled: settings.job_history_compaction_enabled,
        job_history_to_keep: settings.job_history_to_keep.unwrap_or(0),
        job_history_max_age: text(settings.job_history_max_age.as_ref()),
        forget_workers_after: settings.forget_workers_after.as_ref().map_or_else(
            || format!("{}h", settings.absence_max().as_ms() / 3_600_000),
            |set| set.text().to_owned(),
        ),
    }
}

/// Lists a cron's latest ticks, newest first.
pub(crate) fn history(runs: &CronRuns) -> v0::GetCronHistoryResponse {
    let ticks = runs.cron.history.records.iter().rev().zip(&runs.ticks);
    let history = ticks.map(|(record, status)| tick(record, *status)).collect();
    v0::GetCronHistoryResponse { history }
}
