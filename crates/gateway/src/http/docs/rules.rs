//! Schema constraints that protobuf types cannot express: enums, patterns, limits and defaults.

use serde_json::{Value, json};
use stint_core::limits::{
    ATTEMPTS_MAX, BATCH_MAX, CRON_CALENDARS_MAX, CRON_NAME_BYTES_MAX, DESCRIPTION_BYTES_MAX,
    NAME_BYTES_MAX, PAUSE_REASON_BYTES_MAX, RETRIES_MAX, SCHEDULE_BYTES_MAX, SELECTOR_BYTES_MAX,
    TIMEOUT_BYTES_MAX, UNIQUE_KEY_BYTES_MAX, WAIT_NAMES_MAX,
};
use stint_core::{Missed, Overlap, Prefer, Priority, Role, SkipReason, Status};

use crate::limits;
use crate::reason;

const UUID: &str = "^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$";

/// The booleans that Go's `strconv.ParseBool` accepts.
const BOOLEANS: [&str; 12] =
    ["1", "t", "T", "true", "TRUE", "True", "0", "f", "F", "false", "FALSE", "False"];

/// Returns the schema of a timestamp in a response.
pub(super) fn time() -> Value {
    let pattern = r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,3})?Z$";
    json!({"type": "string", "format": "date-time", "pattern": pattern})
}

/// Returns whether a request body must have this field. Null counts as missing.
pub(super) fn is_required(message: &str, field: &str) -> bool {
    matches!(
        (message, field),
        ("SubmitJobRequest" | "PutCronRequest" | "PutActionConfigRequest", "action")
            | ("PutCronRequest", "schedule")
            | ("CreateTokenRequest", "user" | "role")
            | ("BulkJobsRequest", "operation")
            | ("SubmitJobsRequest", "jobs")
            | ("DeclareRequest", "text")
    )
}

/// Returns whether a string field holds a duration.
pub(super) fn is_duration(message: &str, field: &str) -> bool {
    matches!(
        (message, field),
        (
            _,
            "deadline"
                | "stop_timeout"
                | "missed_window"
                | "jitter"
                | "expires_in"
                | "job_history_max_age"
                | "forget_workers_after"
        ) | ("DrainWorkerRequest", "limit")
            | ("Backoff", "first" | "max")
    )
}

/// Returns the constraints on each element of a field, and those on the field as a whole.
pub(super) fn for_field(message: &str, field: &str) -> (Value, Value) {
    (value_rules(message, field), field_rules(message, field))
}

fn value_rules(message: &str, field: &str) -> Value {
    match (message, field) {
        _ if is_duration(message, field) => json!({"maxLength": TIMEOUT_BYTES_MAX}),
        ("Token", "id") => json!({"format": "uuid", "pattern": UUID}),
        ("Job" | "SubmittedJob" | "Cron" | "ActionConfig", "id")
        | ("BulkJobsResponse", "ids")
        | (
            _,
            "retry_from_id" | "cron_id" | "parent_id" | "retried_by_id" | "last_job_id" | "job_id"
            | "job_ids",
        ) => json!({"pattern": UUID}),
        ("Job", "worker_id") | (_, "leader") => json!({"pattern": "^([0-9a-f]{12})?$"}),
        ("Worker" | "Member", "id")
        | ("Action", "workers")
        | (_, "worker_id" | "pinned_worker_id" | "worker_ids" | "replica" | "replica_id") => {
            json!({"pattern": "^[0-9a-f]{12}$"})
        }
        ("PutCronRequest", "schedule") => json!({"minLength": 1, "maxLength": SCHEDULE_BYTES_MAX}),
        ("DeclareRequest", "text") => json!({"minLength": 1}),
        ("DeclareRequest" | "GetDeclarationsRequest", "set")
        | (_, "after_name" | "next_name" | "cron_name") => cron_name(),
        (_, "name") if message.contains("Cron") || message == "PreviewScheduleRequest" => {
            cron_name()
        }
        ("PreviewScheduleRequest", "schedule") => json!({"maxLength": SCHEDULE_BYTES_MAX}),
        ("PutCronRequest", "except" | "only")
        | ("PutCronRequest" | "PreviewScheduleRequest", "time_zone")
        | ("PreviewScheduleRequest", "action") => json!({"maxLength": NAME_BYTES_MAX}),
        ("SubmitJobRequest" | "PutCronRequest" | "PutActionConfigRequest", "action")
        | ("CreateTokenRequest", "user") => json!({"minLength": 1, "maxLength": NAME_BYTES_MAX}),
        ("CreateTokenRequest", "description") => json!({"maxLength": DESCRIPTION_BYTES_MAX}),
        ("PauseQueueRequest", "reason") => json!({"maxLength": PAUSE_REASON_BYTES_MAX}),
        ("SubmitJobRequest", "unique_key") => json!({"maxLength": UNIQUE_KEY_BYTES_MAX}),
        ("ListJobsRequest" | "JobFilter", "text") => json!({"maxLength": limits::TEXT_BYTES_MAX}),
        ("CreateTokenResponse", "secret") => json!({"pattern": "^stint_[A-Za-z0-9_-]{43}$"}),
        ("InviteReplicaResponse" | "InviteWorkerResponse", "invitation") => {
            json!({"pattern": "^stint_[A-Za-z0-9_-]{43}/[0-9a-f]{32}/[0-9a-f]{12}="})
        }
        (_, "where") => json!({"maxLength": SELECTOR_BYTES_MAX}),
        ("SubmitJobsRequest", "jobs") => json!({"additionalProperties": false}),
        ("ListAuditRequest", "after") => json!({"pattern": "^[0-9]*$"}),
        _ if enum_values(message, field).is_empty() => number(message, field),
        _ => json!({"enum": enum_values(message, field)}),
    }
}

/// Returns the constraints on an optional cron name.
fn cron_name() -> Value {
    json!({"maxLength": CRON_NAME_BYTES_MAX, "pattern": "^[A-Za-z0-9._-]*$"})
}

/// Returns the allowed values of an enum-like string field, or nothing for other fields.
fn enum_values(message: &str, field: &str) -> Vec<&'static str> {
    match (message, field) {
        // Deleted jobs never appear in lists.
        ("ListJobsRequest", "status") => {
            let listed = Status::ALL.into_iter().filter(|status| *status != Status::Deleted);
            listed.map(Status::name).collect()
        }
        ("Job" | "LastRun", "status") | (_, "job_status" | "last_job_status") => {
            Status::ALL.map(Status::name).into()
        }
        ("Worker", "kind") => vec!["replica", "machine"],
        ("Worker" | "ListWorkersRequest", "status") => vec!["running", "dead", "shutdown"],
        ("ReportCheckRequest", "event") => vec!["", "start", "success", "failure"],
        ("Job", "end_reason") => vec!["expired"],
        ("WaitDetail", "kind") => reason::WAITS.into(),
        ("Attempt", "end") => [&[""], &reason::ENDS[..]].concat(),
        ("LogLine", "source") => vec!["stdout", "stderr", "stint"],
        ("ListJobsRequest", "running") => [&["any"], &BOOLEANS[..]].concat(),
        ("ListJobsRequest", "order") => vec!["newest", "oldest"],
        ("GetJobLogsRequest", "stream") => BOOLEANS.into(),
        ("BulkJobsRequest" | "BulkJobsResponse", "operation") => vec!["cancel", "delete", "retry"],
        ("Difference", "change") => vec!["add", "change", "remove"],
        ("Difference", "kind") => vec!["calendar", "action", "action_config", "schedule"],
        ("Action", "on_worker_loss") => vec!["reclaim", "abandon"],
        ("WatchRequest", "kinds") => vec!["jobs", "workers", "crons", "queues"],
        (_, "prefer") => Prefer::ALL.map(Prefer::name).into(),
        (_, "missed") => Missed::ALL.map(Missed::name).into(),
        (_, "overlap") => Overlap::ALL.map(Overlap::name).into(),
        (_, "skip_reason") => SkipReason::ALL.map(SkipReason::name).into(),
        (_, "role") => Role::ALL.map(Role::name).into(),
        _ => Vec::new(),
    }
}

fn number(message: &str, field: &str) -> Value {
    match (message, field) {
        (_, "priority") => json!({"minimum": 0, "maximum": Priority::MAX.level()}),
        ("SubmitJobRequest" | "PutCronRequest", "retries") => json!({"maximum": RETRIES_MAX}),
        ("ReportCheckRequest", "exit_code") => json!({"maximum": u8::MAX}),
        ("ChangeSettingsRequest", "job_history_to_keep") => {
            json!({"maximum": limits::HISTORY_TO_KEEP_MAX})
        }
        ("PreviewScheduleRequest", "count") => {
            json!({"minimum": 1, "maximum": limits::PREVIEW_MAX})
        }
        ("InviteWorkerRequest", "uses") => json!({"minimum": 1, "maximum": u32::MAX}),
        // Amounts are never negative, although the type is signed.
        ("CapacityMap", "entries") => json!({"minimum": 0}),
        ("Cron", "skipped")
        | ("CronTick", "count")
        | ("GetStatisticsResponse", "interval_seconds") => json!({"minimum": 1}),
        (_, "feature_level" | "newest_feature_level") => json!({"minimum": 1, "format": null}),
        _ => Value::Null,
    }
}

fn field_rules(message: &str, field: &str) -> Value {
    match (message, field) {
        ("ListJobAttemptsResponse", "attempts") => json!({"maxItems": ATTEMPTS_MAX}),
        ("SubmitJobsRequest", "jobs") => json!({"minItems": 1, "maxItems": BATCH_MAX}),
        ("Job", "attempts") => json!({"maxItems": limits::ATTEMPTS_SHOWN}),
        ("BulkJobsResponse", "ids") => json!({"maxItems": limits::BULK_IDS_SHOWN}),
        ("WaitDetail", "job_ids" | "worker_ids") => json!({"maxItems": WAIT_NAMES_MAX}),
        ("PutCronRequest", "except" | "only") => json!({"maxItems": CRON_CALENDARS_MAX}),
        // Either a boolean or a string.
        ("JobFilter", "running") => json!({"type": null}),
        // A comma-separated list.
        ("ListJobsRequest", "status") => {
            let items = json!({"type": "string", "enum": enum_values(message, field)});
            json!({"type": "array", "items": items, "enum": null})
        }
        ("BulkJobsRequest", "filter") => json!({"additionalProperties": false}),
        ("GetJobLogsRequest", "stream") => json!({"type": "string", "default": "false"}),
        ("ListJobsRequest", "action" | "worker" | "running") => json!({"default": "any"}),
        ("ListJobsRequest", "order") => json!({"default": "newest"}),
        // Existing generated clients have plain strings for these parameters.
        (
            "ListJobsRequest",
            "since" | "until" | "started_since" | "started_until" | "ended_since" | "ended_until",
        ) => json!({"format": null}),
        ("ListJobsRequest" | "ListAuditRequest", "start") => {
            json!({"maximum": limits::START_MAX, "default": 0})
        }
        ("ListJobsRequest" | "ListAuditRequest", "limit") => {
            json!({"default": limits::PAGE_DEFAULT})
        }
        ("GetJobLogsRequest", "offset" | "limit") => json!({"default": 0}),
        _ => Value::Null,
    }
}
