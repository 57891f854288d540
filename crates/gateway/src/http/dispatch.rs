//! The table that connects each HTTP route to its handler.

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use futures_util::stream;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use serde::Serialize;
use stint_proto::v0;

use super::answer::{self, json, secret};
use super::decode::Input;
use super::{accept, docs, jobs, list, logs, wait, watch};
use crate::api::{ApiError, BackupReader, Call, Resource};
use crate::operation::Operation;
use crate::parse;

/// Decodes the request, calls its handler and encodes the response. `id` is the path parameter.
#[expect(clippy::too_many_lines, reason = "one line for each operation")]
pub(super) async fn dispatch(
    call: &Call,
    id: &str,
    request: Request,
) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let (operation, headers) = (call.operation(), &head.headers);
    let (kind, status) = (accept::kind(headers, operation)?, docs::success_status(operation));
    let input = Input { call, id, query: head.uri.query().unwrap_or_default(), headers };
    // A malformed id is a 404, whatever the body is.
    if matches!(operation, Operation::SetWorkerCapacity | Operation::DrainWorker) {
        parse::worker_id(id)?;
    }
    macro_rules! respond {
        ($encode:ident, $handler:ident) => {
            $encode(status, &call.$handler(input.without_body(body).await?).await?)
        };
        ($encode:ident, $handler:ident, body) => {
            $encode(status, &call.$handler(input.json(body).await?).await?)
        };
    }
    Ok(match operation {
        Operation::ListJobs => jobs::page(call.list_jobs(input.read()?).await?).await?,
        Operation::SubmitJob => {
            json(status, &call.submit_job(input.submission(body).await?).await?)
        }
        Operation::SubmitJobs => json(status, &call.submit_jobs(input.batch(body).await?).await?),
        Operation::GetJob => respond!(json, get_job),
        Operation::WaitJobs => wait::lines(call.wait_jobs(input.json(body).await?).await?),
        Operation::DeleteJob => respond!(empty, delete_job),
        Operation::CancelJob => respond!(empty, cancel_job),
        Operation::RetryJob => respond!(json, retry_job, body),
        Operation::BulkJobs => respond!(json, bulk_jobs, body),
        Operation::ListFailures => respond!(json, list_failures),
        Operation::DismissJob => respond!(empty, dismiss_job),
        Operation::GetJobLogs => logs::get(call, input.read()?, kind, headers).await?,
        Operation::ListJobAttempts => respond!(json, list_job_attempts),
        Operation::ListJobNotifications => respond!(json, list_job_notifications),
        Operation::GetRun => respond!(json, get_run),
        Operation::ListRuns => respond!(json, list_runs),
        Operation::ResumeJob => respond!(json, resume_job, body),
        Operation::ApproveJob => respond!(json, approve_job, body),
        Operation::RejectJob => respond!(json, reject_job, body),
        Operation::ListWorkers => list::workers(call.list_workers(input.read()?).await?),
        Operation::SetWorkerCapacity => respond!(empty, set_worker_capacity, body),
        Operation::ListQueues => list::of("queues", call.list_queues(input.read()?).await?),
        Operation::PauseQueue => respond!(json, pause_queue, body),
        Operation::ResumeQueue => respond!(json, resume_queue),
        Operation::ListMaintenance => respond!(json, list_maintenance),
        Operation::StartMaintenance => respond!(json, start_maintenance, body),
        Operation::EndMaintenance => respond!(empty, end_maintenance),
        Operation::DrainWorker => respond!(empty, drain_worker, body),
        Operation::ResumeWorker => respond!(empty, resume_worker),
        Operation::InviteWorker => respond!(json, invite_worker, body),
        Operation::RevokeWorker => respond!(empty, revoke_worker),
        Operation::ConfirmWorkerOff => respond!(empty, confirm_worker_off),
        Operation::ReadmitWorkers => respond!(empty, readmit_workers),
        Operation::ListCrons => list::of("crons", call.list_crons(input.read()?).await?),
        Operation::PutCron => json(status, &call.put_cron(input.cron(body).await?).await?),
        Operation::GetCron => respond!(json, get_cron),
        Operation::DeleteCron => respond!(empty, delete_cron),
        Operation::PauseCron => respond!(json, pause_cron),
        Operation::ResumeCron => respond!(json, resume_cron),
        Operation::RunCron => respond!(json, run_cron, body),
        Operation::StartBackfill => respond!(json, start_backfill, body),
        Operation::CancelBackfill => respond!(json, cancel_backfill),
        Operation::GetCronHistory => respond!(json, get_cron_history),
        Operation::PreviewSchedule => respond!(json, preview_schedule),
        Operation::ListActions => list::of("actions", call.list_actions(input.read()?).await?),
        Operation::GetAction => respond!(json, get_action),
        Operation::GetActionStats => respond!(json, get_action_stats),
        Operation::GetCronStats => respond!(json, get_cron_stats),
        Operation::ListRunSummaries => respond!(json, list_run_summaries),
        Operation::GetOverview => respond!(json, get_overview),
        Operation::GetTimeline => respond!(json, get_timeline),
        Operation::ListActionConfigs => {
            list::of("actionConfigs", call.list_action_configs(input.read()?).await?)
        }
        Operation::PutActionConfig => respond!(json, put_action_config, body),
        Operation::GetActionConfig => respond!(json, get_action_config),
        Operation::DeleteActionConfig => respond!(empty, delete_action_config),
        Operation::GetDeclarations => respond!(json, get_declarations),
        Operation::Declare => respond!(json, declare, body),
        Operation::ListRevisions => respond!(json, list_revisions),
        Operation::GetRevision => respond!(json, get_revision),
        Operation::ListTeams => respond!(json, list_teams),
        Operation::GetAttention => respond!(json, get_attention),
        Operation::ListChecks => list::of("checks", call.list_checks(input.read()?).await?),
        Operation::ReportCheck => {
            json(status, &call.report_check(input.json(body).await?, run_id(headers)).await?)
        }
        Operation::CreateCheckUrl => respond!(json, create_check_url),
        Operation::ListNotifiers => respond!(json, list_notifiers),
        Operation::TestNotifier => respond!(json, test_notifier),
        Operation::GetSettings => respond!(json, get_settings),
        Operation::ChangeSettings => json(status, &change_settings(call, &input, body).await?),
        Operation::GetClusterStatus => respond!(json, get_cluster_status),
        Operation::GetStatistics => respond!(json, get_statistics),
        Operation::GetDiagnostics => respond!(json, get_diagnostics),
        // Nothing is downloaded, so no backup is started or recorded.
        Operation::Backup if head.method == Method::HEAD => {
            call.authorize(Resource::Cluster).await?;
            answer::file(
                Body::from_stream(stream::empty::<Result<Vec<u8>, ApiError>>()),
                "stint.backup",
            )
        }
        Operation::Backup => backup(call.backup(input.read()?).await?),
        Operation::InviteReplica => respond!(secret, invite_replica, body),
        Operation::ListInvitations => respond!(json, list_invitations),
        Operation::RevokeInvitation => respond!(empty, revoke_invitation),
        Operation::GetAuthority => respond!(json, get_authority),
        Operation::RotateAuthority => respond!(json, rotate_authority),
        Operation::ResetTime => respond!(json, reset_time, body),
        Operation::RemoveReplica => respond!(empty, remove_replica),
        Operation::TransferLeader => respond!(empty, transfer_leader),
        Operation::Watch => watch::get(call, input.watch()?, kind, headers).await?,
        Operation::ListTokens => respond!(json, list_tokens),
        Operation::CreateToken => respond!(secret, create_token, body),
        Operation::RevokeToken => respond!(empty, revoke_token),
        Operation::GetCaller => respond!(json, get_caller),
        Operation::ListSecrets => respond!(json, list_secrets),
        Operation::SetSecret => respond!(json, set_secret, body),
        Operation::DeleteSecret => respond!(empty, delete_secret),
        Operation::RotateSecretKey => respond!(secret, rotate_secret_key, body),
        Operation::ListAudit => respond!(json, list_audit),
    })
}

/// Encodes a response that has no fields.
fn empty<T>(status: StatusCode, _response: &T) -> Response {
    answer::empty(status)
}

fn run_id(headers: &HeaderMap) -> &[u8] {
    headers.get("stint-run-id").map_or(&[], HeaderValue::as_bytes)
}

/// The response to a change of settings: all settings, and the unknown fields that were ignored.
#[derive(Serialize)]
struct Changed {
    #[serde(flatten)]
    settings: v0::ClusterSettings,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ignored: Vec<String>,
}

async fn change_settings(call: &Call, input: &Input<'_>, body: Body) -> Result<Changed, ApiError> {
    let (request, ignored) = input.settings(body).await?;
    Ok(Changed { settings: call.change_settings(request).await?, ignored })
}

/// Streams a backup. An error aborts the connection, so that a client cannot mistake a partial file for a
/// complete one.
fn backup(reader: BackupReader) -> Response {
    let chunks = stream::try_unfold(reader, async |mut reader: BackupReader| {
        Ok::<_, ApiError>(reader.next().await?.map(|chunk| (chunk, reader)))
    });
    answer::file(Body::from_stream(chunks), "stint.backup")
}
