//! Converts queues to messages.

use stint_core::{QueueStatus, WaitReason};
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
        limited_by: match &backlog.limit {
            None => String::new(),
            Some(WaitReason::Soon) => "the workers take jobs as fast as they can".to_owned(),
            Some(reason) => reason.to_string(),
        },
        oldest_due: queue.oldest_due.map(timestamp),
    }
}
