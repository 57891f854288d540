//! Which fields the JSON of an answer always has. The build script derives the JSON from this, and the
//! gateway the document that describes it.

use prost_types::{DescriptorProto, FieldDescriptorProto};

/// Fields that JSON leaves out when they are empty, which messages cannot say of them.
const LEFT_OUT: &[&str] = &[
    "Job.wait_reason",
    "Job.cron_id",
    "Job.parent_id",
    "Job.unique_key",
    "Job.end_reason",
    "Job.retried_by_id",
    "Job.existing",
    "Job.where",
    "Job.prefer",
    "Job.pinned_worker_id",
    "Action.where",
    "Action.prefer",
    "Action.disconnect_timeout",
    "Attempt.disconnect_timeout",
    "Worker.revoked",
    "Worker.declared_actions",
    "Worker.has_more_declared_actions",
    "WaitDetail.label",
    "WaitDetail.where",
    "WaitDetail.action",
    "WaitDetail.capacity_map",
    "WaitDetail.job_ids",
    "WaitDetail.worker_ids",
    "WaitDetail.limit",
    "WaitDetail.key",
    "LastRun.job_id",
    "Notifier.problem",
    "ListChecksResponse.next",
    "AttentionItem.action",
    "AttentionItem.name",
    "AttentionItem.cron_id",
    "AttentionItem.job_id",
    "AttentionItem.worker_id",
    "AttentionItem.cron_paused",
    "AttentionItem.queue_paused",
    "Parameter.values",
    "Cron.time_zone",
    "Difference.name",
    "Cron.name",
    "Cron.set",
    "Cron.except",
    "Cron.only",
    "Cron.everywhere",
    "Cron.last_job_id",
    "Cron.last_job_status",
    "CronTick.job_id",
    "CronTick.skip_reason",
    "CronTick.detail",
    "CronTick.job_status",
    "CronTick.worker_id",
    "PreviewScheduleResponse.time_zone",
    "Queue.paused_by",
    "Queue.pause_reason",
    "BulkJobsResponse.next",
    "ListJobsResponse.next",
    "ListWorkersResponse.next",
    "ListWorkersResponse.refused",
    "ListQueuesResponse.next",
    "ListCronsResponse.next",
    "ListCronsResponse.next_name",
    "ListActionsResponse.next",
    "ListActionConfigsResponse.next",
    "ListAuditResponse.next",
    "GetStatisticsResponse.jobs",
    "WatchResponse.name",
    "WatchResponse.cron_name",
];

/// Messages that are a map, which JSON shows as such.
pub const MAPS: [&str; 2] = ["CapacityMap", "StringMap"];

/// How a field is there in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// Always, with a value.
    Always,
    /// Always; a map that nobody set is null.
    OrNull,
    /// Only if there is something to say.
    IfAny,
}

impl Presence {
    /// That of a field of an answer.
    pub fn of(message: &DescriptorProto, field: &FieldDescriptorProto) -> Self {
        if LEFT_OUT.contains(&format!("{}.{}", message.name(), field.name()).as_str()) {
            Self::IfAny
        } else if !field.proto3_optional() {
            Self::Always
        } else if MAPS.contains(&type_of(field)) {
            Self::OrNull
        } else {
            Self::IfAny
        }
    }
}

/// The message that a field is, without its package; empty if it is none.
pub fn type_of(field: &FieldDescriptorProto) -> &str {
    field.type_name().rsplit('.').next().unwrap_or_default()
}
