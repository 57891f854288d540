//! Converts queues to messages.

use stint_core::QueueStatus;
use stint_proto::v0;

use super::timestamp;

pub(crate) fn queue(queue: &QueueStatus) -> v0::Queue {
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
        oldest_due: queue.oldest_due.map(timestamp),
    }
}
