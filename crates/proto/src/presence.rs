//! Defines which fields a JSON response always contains. The build script derives the serialization from
//! this, and the gateway derives `docs.json`.

use prost_types::{DescriptorProto, FieldDescriptorProto};

/// The fields that JSON omits when they are empty. The `.proto` files cannot express this.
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

/// The wrapper messages that JSON represents as plain objects.
pub const MAPS: [&str; 2] = ["CapacityMap", "StringMap"];

/// When a field is present in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// Always present and never null.
    Always,
    /// Always present. An unset map is null.
    OrNull,
    /// Omitted if empty or unset.
    IfAny,
}

impl Presence {
    /// Returns the presence of a response field.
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

/// Returns a field's message type without its package, or an empty string for a scalar.
pub fn type_of(field: &FieldDescriptorProto) -> &str {
    field.type_name().rsplit('.').next().unwrap_or_default()
}
