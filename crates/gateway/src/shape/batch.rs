//! Converts batch submissions and their results to messages.

use stint_core::Accepted;
use stint_proto::v0;

use super::{amounts, placement, strings, text, timestamp};
use crate::api::{IdempotencyKey, Submission};

pub(crate) fn submitted(jobs: &[Accepted]) -> v0::SubmitJobsResponse {
    let one = |job: &Accepted| v0::SubmittedJob { id: job.id.to_string(), existing: !job.is_new };
    v0::SubmitJobsResponse { jobs: jobs.iter().map(one).collect() }
}

/// Converts a parsed submission back to a gRPC request.
pub(crate) fn submission(submission: Submission) -> v0::SubmitJobRequest {
    let Submission { spec, retries, scheduled_at, policy, key } = submission;
    let (r#where, prefer) = placement(policy.placement.as_deref());
    v0::SubmitJobRequest {
        action: spec.action,
        parameters: spec.parameters.as_ref().map(strings),
        retries,
        capacity_map: spec.capacity_map.as_ref().map(amounts),
        deadline: text(spec.deadline.as_ref()),
        stop_timeout: text(spec.stop_timeout.as_ref()),
        scheduled_at: scheduled_at.map(timestamp),
        idempotency_key: key.as_ref().map(IdempotencyKey::text).unwrap_or_default(),
        priority: Some(policy.priority.level().into()),
        unique_key: policy.unique_key.unwrap_or_default(),
        expires_at: policy.expires_at.map(timestamp),
        r#where,
        prefer,
    }
}
