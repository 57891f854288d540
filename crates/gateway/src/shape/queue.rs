//! Converts queues to messages.

use stint_core::{KeyWait, QueueStatus, WaitReason};
use stint_proto::v0;

use super::timestamp;
use crate::api::Backlog;

pub(crate) fn queue(queue: &QueueStatus, backlog: &Backlog) -> v0::Queue {
    let count = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
    v0::Queue {
        action: queue.action.to_string(),
        paused: queue.pause.is_some(),
        maintenance: queue.maintenance.as_deref().map(crate::api::hold),
        continuing_steps: Vec::new(),
        paused_at: queue.pause.as_ref().map(|pause| timestamp(pause.at)),
        paused_by: queue.pause.as_ref().map_or_else(String::new, |pause| pause.by.clone()),
        pause_reason: queue.pause.as_ref().map_or_else(String::new, |pause| pause.reason.clone()),
        due: count(queue.due),
        scheduled: count(queue.scheduled),
        running: count(queue.running),
        unresolved: count(backlog.unresolved),
        arrivals_per_minute: backlog.throughput.arrivals_per_minute,
        completions_per_minute: backlog.throughput.completions_per_minute,
        empty_in_seconds: backlog.throughput.empty_in_seconds,
        limited_by: limited_by(backlog.limit.as_ref()),
        oldest_due: queue.oldest_due.map(timestamp),
        keys: Vec::from_iter(backlog.keys.iter().map(|it| v0::KeyBacklog {
            key: it.key.clone(),
            due: count(it.due),
            running: count(it.running),
            limited_by: limited_by(it.reason.as_ref()),
        })),
    }
}

fn limited_by(reason: Option<&WaitReason>) -> String {
    match reason {
        None => String::new(),
        Some(WaitReason::Soon) => "the workers take jobs as fast as they can".to_owned(),
        Some(reason) => reason.to_string(),
    }
}

pub(super) fn key_wait(wait: &KeyWait, detail: v0::WaitDetail) -> v0::WaitDetail {
    match wait {
        KeyWait::Slots(max) => v0::WaitDetail { max_running: Some(*max), ..detail },
        KeyWait::Rate(at) | KeyWait::Held(at) => {
            v0::WaitDetail { until: Some(timestamp(*at)), ..detail }
        }
        KeyWait::Order(jobs) => {
            v0::WaitDetail { job_ids: jobs.iter().map(ToString::to_string).collect(), ..detail }
        }
    }
}
