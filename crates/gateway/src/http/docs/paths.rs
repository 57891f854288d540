//! Generates the document's `paths`. Only responses and tags are listed here. The rest comes from the table
//! of operations and from the messages.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::schema::{Definitions, Usage, describe, describe_field};
use crate::http::decode::{Location, is_body_optional};
use crate::limits::IDEMPOTENCY_KEY_BYTES_MAX;
use crate::operation::Operation;

/// Returns an operation's success status, its description, and any error statuses beyond the common ones.
#[rustfmt::skip]
#[expect(clippy::too_many_lines, reason = "one line for each operation")]
pub(super) const fn response_spec(operation: Operation) -> (u16, &'static str, &'static [u16]) {
    match operation {
        Operation::ListJobs => (200, "A page of jobs.", &[]),
        Operation::SubmitJob => (202, "The job, accepted and durable.", &[404, 409]),
        Operation::SubmitJobs => (202, "The ids of all jobs, accepted and durable.", &[404, 409]),
        Operation::GetJob => (200, "The job.", &[]),
        Operation::WaitJobs => (200, "A stream of the jobs that have finished, one JSON object per line.", &[]),
        Operation::DeleteJob => (204, "The job is deleted, or will be once it has stopped.", &[]),
        Operation::CancelJob => (204, "The job is canceled, or its worker was asked to cancel it.", &[408, 409, 413]),
        Operation::RetryJob => (202, "The new job, accepted and durable.", &[409]),
        Operation::BulkJobs => (200, "The progress of this call.", &[]),
        Operation::ListFailures => (200, "The unresolved work by cause.", &[]),
        Operation::DismissJob => (204, "The work is dismissed.", &[409]),
        Operation::GetJobLogs => (200, "The output lines. With stream=true, one JSON object per line as it is committed.", &[]),
        Operation::ListJobAttempts => (200, "The runs.", &[]),
        Operation::GetRun => (200, "The run.", &[]),
        Operation::ListRuns => (200, "A page of runs.", &[]),
        Operation::ResumeJob => (202, "The new run, accepted and durable.", &[409]),
        Operation::ApproveJob | Operation::RejectJob => (200, "The job of the approval step.", &[409]),
        Operation::ListWorkers => (200, "The workers.", &[]),
        Operation::SetWorkerCapacity => (202, "The capacity was changed.", &[409]),
        Operation::DrainWorker => (202, "The worker takes no new jobs.", &[]),
        Operation::ResumeWorker => (202, "The worker takes jobs again.", &[]),
        Operation::InviteWorker => (201, "The invitation for `stint worker run`. It is returned only once.", &[]),
        Operation::RevokeWorker => (202, "The worker was revoked.", &[409]),
        Operation::ConfirmWorkerOff => (202, "The worker's disconnected runs were released.", &[409]),
        Operation::ReadmitWorkers => (202, "The workers may connect again.", &[]),
        Operation::ListQueues => (200, "The queues, sorted by action.", &[]),
        Operation::PauseQueue | Operation::ResumeQueue => (200, "The updated queue.", &[]),
        Operation::ListMaintenance => (200, "The maintenance in progress.", &[]),
        Operation::StartMaintenance => (201, "The maintenance, which is in force.", &[404]),
        Operation::EndMaintenance => (204, "The maintenance has ended.", &[]),
        Operation::ListCrons => (200, "The crons.", &[]),
        Operation::PutCron => (202, "The cron.", &[404, 409]),
        Operation::GetCron => (200, "The cron.", &[]),
        Operation::PauseCron | Operation::ResumeCron => (202, "The cron.", &[]),
        Operation::DeleteCron | Operation::DeleteActionConfig => (204, "Deleted.", &[]),
        Operation::RunCron => (202, "The job, accepted and durable.", &[409]),
        Operation::TestNotifier => (202, "The job, accepted and durable.", &[]),
        Operation::StartBackfill => (200, "The new backfill, or what a dry run found.", &[409]),
        Operation::CancelBackfill => (200, "The backfill.", &[409]),
        Operation::GetCronHistory => (200, "The ticks.", &[]),
        Operation::PreviewSchedule => (200, "The next ticks, earliest first.", &[404]),
        Operation::ListActions => (200, "The actions.", &[]),
        Operation::GetAction => (200, "The action.", &[]),
        Operation::GetActionStats | Operation::GetCronStats => (200, "The statistics of the finished jobs.", &[]),
        Operation::ListRunSummaries => (200, "The last runs.", &[]),
        Operation::GetOverview => (200, "The overview.", &[]),
        Operation::GetTimeline => (200, "A page of attempts.", &[]),
        Operation::ListActionConfigs => (200, "The action configs.", &[]),
        Operation::PutActionConfig => (202, "The config.", &[404]),
        Operation::GetActionConfig => (200, "The config.", &[]),
        Operation::ListRevisions => (200, "The revisions.", &[]),
        Operation::GetRevision => (200, "The revision with its texts.", &[]),
        Operation::ListTeams => (200, "The teams with their quotas.", &[]),
        Operation::GetDeclarations => (200, "The declarations in TOML.", &[]),
        Operation::Declare => (200, "The differences that were applied, or would be in a dry run.", &[409]),
        Operation::GetAttention => (200, "The problems that need attention.", &[]),
        Operation::ListChecks => (200, "The checks.", &[]),
        Operation::ReportCheck => (200, "The updated check.", &[]),
        Operation::CreateCheckUrl => (201, "The new URL. It is returned only once.", &[]),
        Operation::ListNotifiers => (200, "The notifiers.", &[]),
        Operation::ListJobNotifications => (200, "The notification jobs.", &[]),
        Operation::GetSettings => (200, "The settings.", &[]),
        Operation::ChangeSettings => (202, "The settings.", &[409]),
        Operation::GetClusterStatus => (200, "The cluster status.", &[]),
        Operation::GetStatistics => (200, "The statistics.", &[]),
        Operation::GetDiagnostics => (200, "The diagnostics.", &[]),
        Operation::Backup => (200, "The backup file.", &[]),
        Operation::InviteReplica => (201, "A single-use invitation for `stint cluster join`. It is returned only once.", &[]),
        Operation::ListInvitations => (200, "The invitations that can still be used.", &[]),
        Operation::RevokeInvitation => (204, "The invitation was revoked.", &[409]),
        Operation::GetAuthority => (200, "The authority's certificates.", &[]),
        Operation::RotateAuthority => (202, "The rotation has started.", &[409]),
        Operation::ResetTime => (200, "The change of log time, if it was ahead of the clocks.", &[409]),
        Operation::RemoveReplica => (204, "The replica was removed.", &[409]),
        Operation::TransferLeader => (204, "The replica is now the leader.", &[409]),
        Operation::Watch => (200, "A stream of events.", &[410]),
        Operation::ListTokens => (200, "The tokens.", &[]),
        Operation::CreateToken => (201, "The new token. Its secret is returned only once.", &[404, 409]),
        Operation::RevokeToken => (204, "The token was revoked.", &[409]),
        Operation::GetCaller => (200, "The caller's identity.", &[]),
        Operation::ListSecrets => (200, "The secrets, without their values.", &[404]),
        Operation::SetSecret => (200, "The secret is stored.", &[404, 409]),
        Operation::DeleteSecret => (204, "The secret was deleted.", &[]),
        Operation::RotateSecretKey => (200, "The new recovery key. It is returned only once.", &[409]),
        Operation::ListAudit => (200, "The records.", &[]),
    }
}

/// The error statuses of all requests, of requests with an id, of those with a body, and of writes.
const ALWAYS: [u16; 7] = [400, 401, 403, 406, 429, 500, 503];
const ABOUT: [u16; 1] = [404];
const WITH_BODY: [u16; 3] = [408, 413, 415];
const CHANGE: [u16; 1] = [507];

/// Returns the name of the shared response for an error status.
fn refusal(status: u16) -> &'static str {
    match status {
        400 => "Invalid",
        401 => "NotAuthenticated",
        403 => "NotAuthorized",
        404 => "NotFound",
        406 => "NotAcceptable",
        408 => "TooSlow",
        409 => "Conflict",
        410 => "Compacted",
        413 => "TooLarge",
        415 => "UnsupportedMediaType",
        429 => "TooManyRequests",
        503 => "NoLeader",
        507 => "InsufficientStorage",
        _ => "InternalError",
    }
}

/// Returns an operation's tag and the description of its `{id}` parameter.
fn topic(operation: Operation) -> (&'static str, &'static str) {
    match operation.grpc().0.rsplit('.').next().unwrap_or_default() {
        "Jobs" | "Waits" | "Failures" => ("jobs", "The job."),
        "Workflows" => ("workflows", "The job."),
        "Workers" => ("workers", "The worker."),
        "Queues" if operation == Operation::EndMaintenance => ("queues", "The maintenance."),
        "Queues" => ("queues", "The action."),
        "Crons" => ("crons", "The action."),
        "Actions" => ("actions", "The name of the action."),
        "Stats" => ("stats", "The action."),
        "ActionConfigs" => ("action_configs", "The action."),
        "Declarations" => ("declarations", "The name of the set."),
        "Attention" => ("attention", ""),
        "Checks" => ("checks", "The name of the check."),
        "Notifiers" => ("notifiers", "The name of the notifier."),
        "Secrets" => ("secrets", "The name of the secret."),
        "Tokens" => ("tokens", "The token."),
        "Events" => ("watch", ""),
        "Audit" => ("audit", ""),
        _ if operation == Operation::RevokeInvitation => ("meta", "The invitation."),
        _ => ("meta", "The replica."),
    }
}

/// Returns the media types of an operation's response body.
const fn kinds(operation: Operation) -> &'static [&'static str] {
    if matches!(operation, Operation::Backup) {
        &["application/octet-stream"]
    } else if matches!(operation, Operation::GetJobLogs) {
        &["application/json", "application/x-ndjson", "text/event-stream"]
    } else if matches!(operation, Operation::WaitJobs) {
        // The list also covers errors, which are plain JSON.
        &["application/x-ndjson", "application/json"]
    } else if matches!(operation, Operation::Watch) {
        &["application/x-ndjson", "text/event-stream"]
    } else {
        &["application/json"]
    }
}

/// Builds the Swagger operation object.
pub(super) fn describe_operation(operation: Operation, definitions: &mut Definitions<'_>) -> Value {
    let (http_method, path) = operation.http();
    let method = definitions.package.method(operation.grpc().1);
    let (tag, _) = topic(operation);
    let parameters = parameters(operation, definitions);
    let has_body = parameters.iter().any(|parameter| parameter["in"] == "body");
    let (status, description, more) = response_spec(operation);
    let mut refusals: BTreeSet<_> = ALWAYS.iter().chain(more).copied().collect();
    refusals.extend(ABOUT.iter().filter(|_| path.contains("{id}")));
    refusals.extend(WITH_BODY.iter().filter(|_| has_body));
    let is_change = http_method != http::Method::GET && operation != Operation::WaitJobs;
    refusals.extend(CHANGE.iter().filter(|_| is_change));
    let error_response = |status: u16| {
        (status.to_string(), json!({"$ref": format!("#/responses/{}", refusal(status))}))
    };
    let mut responses: Map<_, _> = refusals.into_iter().map(error_response).collect();
    let mut described = json!({
        "operationId": operation.grpc().1,
        "tags": [tag],
        "summary": method.comment,
        "x-stint-role": operation.role().name(),
    });
    let mut success = json!({"description": description});
    if let Some(schema) =
        definitions.response_schema(operation, strip_package(method.descriptor.output_type()))
    {
        success["schema"] = schema;
        described["produces"] = json!(kinds(operation));
    }
    responses.insert(status.to_string(), success);
    described["responses"] = responses.into();
    if !parameters.is_empty() {
        described["parameters"] = parameters.into();
    }
    described
}

/// Assigns each request field to the path, a header, the query or the body.
fn parameters(operation: Operation, definitions: &mut Definitions<'_>) -> Vec<Value> {
    let package = definitions.package;
    let name = strip_package(package.method(operation.grpc().1).descriptor.input_type());
    let message = package.message(name);
    let (mut all, mut elsewhere) = (Vec::new(), Vec::new());
    for (index, (field, comment)) in package.fields(message).enumerate() {
        let location = Location::of(operation, index, field.name());
        if location == Location::Path {
            elsewhere.push(field.name());
            all.push(json!({
                "name": "id",
                "in": "path",
                "required": true,
                "description": topic(operation).1,
                "type": "string",
                "maxLength": 200,
            }));
        } else if location == Location::Header {
            elsewhere.push(field.name());
            all.push(json!({
                "name": "Idempotency-Key",
                "in": "header",
                "description": comment,
                "type": "string",
                "minLength": 1,
                "maxLength": IDEMPOTENCY_KEY_BYTES_MAX,
                "pattern": "^[!-~]+$",
            }));
        } else if location == Location::Query {
            elsewhere.push(field.name());
            let mut query = definitions.field(message, field, Usage::Query);
            query["name"] = field.json_name().into();
            query["in"] = "query".into();
            query["allowEmptyValue"] = true.into();
            if query["type"] == "array" {
                // The name of an action may contain commas.
                let format = if field.json_name() == "actions" { "multi" } else { "csv" };
                query["collectionFormat"] = format.into();
            }
            describe(&mut query, &describe_field(message, field, comment, Usage::Query));
            all.push(query);
        }
    }
    if message.descriptor.field.len() > elsewhere.len() {
        let is_optional = is_body_optional(operation);
        let schema = definitions.reference(name, Usage::Body, &elsewhere);
        if !operation.ignores_unknown_fields() {
            definitions.close(&schema);
        }
        all.push(json!({"name": "body", "in": "body", "required": !is_optional, "schema": schema}));
    }
    all
}

/// Strips the package from a qualified message name.
fn strip_package(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or_default()
}
