//! Converts crons, action configs, declarations and settings to messages.

use stint_core::limits::WINDOW_DEFAULT;
use stint_core::{ActionConfig, CronKind, Missed, Overlap, Status, TickOutcome, TickRecord};
use stint_proto::v0;

use super::{amounts, strings, text, timestamp};
use crate::api::{CronRuns, SettingsView, health_message, versions};
use crate::parse::or_empty;

pub(crate) fn cron(runs: &CronRuns) -> v0::Cron {
    let cron = &*runs.cron;
    let (spec, counts) = (&cron.spec, &cron.history.counts);
    let skipped = counts.skipped.iter().map(|(reason, count)| (reason.name().to_owned(), *count));
    let is_overlap_auto = cron.policy.overlap == Overlap::Auto;
    v0::Cron {
        id: cron.id.to_string(),
        version: versions::of_cron(cron),
        action: spec.action.to_string(),
        schedule: cron.schedule.clone(),
        retries: cron.retries.unwrap_or(0),
        capacity_map: spec.capacity_map.as_ref().map(amounts),
        parameters: spec.parameters.as_ref().map(strings),
        encodings: spec.parameters.as_ref().and_then(super::encodings),
        deadline: text(spec.deadline.as_ref()),
        stop_timeout: text(spec.stop_timeout.as_ref()),
        next_run: runs.next_run.map(timestamp),
        time_zone: cron.time_zone.clone().unwrap_or_default(),
        missed: cron.policy.missed_for(None).name().to_owned(),
        is_missed_auto: cron.policy.missed == Missed::Auto,
        is_overlap_auto,
        needs_every_period: matches!(runs.kind, Some(CronKind::Periods | CronKind::Dates)),
        missed_window: cron.policy.window.as_ref().map_or_else(
            || format!("{}s", WINDOW_DEFAULT.as_ms() / 1_000),
            |set| set.text().to_owned(),
        ),
        overlap: if is_overlap_auto { Overlap::Allow } else { cron.policy.overlap }
            .name()
            .to_owned(),
        jitter: text(cron.policy.jitter.as_ref()),
        is_paused: cron.is_paused(),
        maintenance: runs.maintenance.as_deref().map(crate::api::hold),
        last_tick: cron.last_tick.map(timestamp),
        fired: counts.fired,
        skipped: skipped.collect(),
        last_job_id: or_empty(runs.last_job()),
        last_job_status: or_empty(runs.last),
        no_retries: cron.retries == Some(0),
        name: cron.name.as_deref().unwrap_or_default().to_owned(),
        set: cron.set.as_deref().unwrap_or_default().to_owned(),
        tags: runs.tags.clone(),
        in_words: stint_schedule::in_words(&cron.schedule, &cron.policy).unwrap_or_default(),
        except: cron.policy.except.iter().cloned().collect(),
        only: cron.policy.only.iter().cloned().collect(),
        health: runs.health.as_deref().map(health_message),
        everywhere: cron.policy.everywhere,
        shift: or_empty(cron.policy.shift),
        starts: or_empty(cron.policy.starts.as_ref()),
        ends: or_empty(cron.policy.ends.as_ref()),
        every: or_empty(cron.policy.every.as_ref()),
        expires: text(cron.policy.expires.as_ref()),
        holes: runs.holes.clone(),
        backfill: runs.backfill.as_deref().map(super::backfill),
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
        job_id: or_empty(job),
        skip_reason: skip.map_or_else(String::new, |skip| skip.reason.name().to_owned()),
        detail: or_empty(skip),
        worker_id: or_empty(record.worker),
        job_status: or_empty(status),
    }
}

pub(crate) fn action_config(config: &ActionConfig) -> v0::ActionConfig {
    v0::ActionConfig {
        id: config.id.to_string(),
        action: config.action.to_string(),
        parameters: config.parameters.as_ref().map(strings),
    }
}

/// Represents unlimited settings as 0 and the empty string, as v0 does.
pub(crate) fn settings(view: &SettingsView) -> v0::ClusterSettings {
    let settings = &view.settings;
    v0::ClusterSettings {
        replica_id: view.replica.to_string(),
        version: String::new(),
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
