//! The table that connects each gRPC method to its handler.

use stint_proto::{Answer, v0};
use tonic::{Request, Response};

use super::adapters::{self, Messages};
use crate::api::{ApiError, Call};

/// Implements all services. It needs no state, because each request carries its [`Call`].
#[derive(Clone)]
pub(super) struct Service;

/// Implements service traits. A method calls the handler of the same name or, with `= adapters`, the function of the
/// same name in that module. [`stint_proto::service`] explains the nested function.
macro_rules! services {
    ($($module:ident::$service:ident $(, $stream:ident = $item:ident)* {
        $($method:ident($request:ident $(in $many:ident)?) -> $reply:ty $(= $adapters:ident)?;)*
    })*) => {$(
        impl v0::$module::$service for Service {
            $(type $stream = Messages<v0::$item>;)*
            $(fn $method<'a, 'b>(&'a self, request: Request<input!($request $(, $many)?)>) -> Answer<'b, $reply>
            where
                'a: 'b,
                Self: 'b,
            {
                fn answer(mut request: Request<input!($request $(, $many)?)>) -> Answer<'static, $reply> {
                    Box::pin(async move {
                        let mut call = take_call(&mut request)?;
                        call.answer_by = request.extensions().get().and_then(super::deadline::Deadline::answer_by);
                        Ok(Response::new(handle!(call, request, $method $(, $adapters)?).await?))
                    })
                }
                answer(request)
            })*
        }
    )*};
}

macro_rules! input {
    ($request:ident) => { v0::$request };
    ($request:ident, $many:ident) => { tonic::$many<v0::$request> };
}

macro_rules! handle {
    ($call:ident, $request:ident, $method:ident) => {
        $call.$method($request.into_inner())
    };
    ($call:ident, $request:ident, $method:ident, $adapters:ident) => {
        $adapters::$method(&$call, $request)
    };
}

services! {
    jobs_server::Jobs, GetJobLogsStream = GetJobLogsResponse {
        list_jobs(ListJobsRequest) -> v0::ListJobsResponse = adapters;
        submit_job(SubmitJobRequest) -> v0::Job = adapters;
        submit_jobs(SubmitJobsRequest) -> v0::SubmitJobsResponse = adapters;
        get_job(GetJobRequest) -> v0::Job;
        delete_job(DeleteJobRequest) -> v0::DeleteJobResponse;
        cancel_job(CancelJobRequest) -> v0::CancelJobResponse;
        retry_job(RetryJobRequest) -> v0::Job = adapters;
        bulk_jobs(BulkJobsRequest) -> v0::BulkJobsResponse = adapters;
        get_job_logs(GetJobLogsRequest) -> Messages<v0::GetJobLogsResponse> = adapters;
        list_job_attempts(ListJobAttemptsRequest) -> v0::ListJobAttemptsResponse;
        list_job_notifications(ListJobNotificationsRequest) -> v0::ListJobNotificationsResponse;
    }
    failures_server::Failures {
        list_failures(ListFailuresRequest) -> v0::ListFailuresResponse;
        dismiss_job(DismissJobRequest) -> v0::DismissJobResponse;
    }
    waits_server::Waits, WaitJobsStream = WaitJobsResponse, StreamWaitsStream = StreamWaitsResponse {
        wait_jobs(WaitJobsRequest) -> Messages<v0::WaitJobsResponse> = adapters;
        stream_waits(StreamWaitsRequest in Streaming) -> Messages<v0::StreamWaitsResponse> = adapters;
    }
    workflows_server::Workflows {
        get_run(GetRunRequest) -> v0::Run;
        list_runs(ListRunsRequest) -> v0::ListRunsResponse;
        resume_job(ResumeJobRequest) -> v0::Job = adapters;
        approve_job(DecideJobRequest) -> v0::Job;
        reject_job(DecideJobRequest) -> v0::Job;
    }
    queues_server::Queues {
        list_queues(ListQueuesRequest) -> v0::ListQueuesResponse = adapters;
        pause_queue(PauseQueueRequest) -> v0::Queue;
        resume_queue(ResumeQueueRequest) -> v0::Queue;
        list_maintenance(ListMaintenanceRequest) -> v0::ListMaintenanceResponse;
        start_maintenance(StartMaintenanceRequest) -> v0::Maintenance;
        end_maintenance(EndMaintenanceRequest) -> v0::EndMaintenanceResponse;
    }
    workers_server::Workers {
        list_workers(ListWorkersRequest) -> v0::ListWorkersResponse = adapters;
        set_worker_capacity(SetWorkerCapacityRequest) -> v0::SetWorkerCapacityResponse;
        drain_worker(DrainWorkerRequest) -> v0::DrainWorkerResponse;
        resume_worker(ResumeWorkerRequest) -> v0::ResumeWorkerResponse;
        invite_worker(InviteWorkerRequest) -> v0::InviteWorkerResponse;
        revoke_worker(RevokeWorkerRequest) -> v0::RevokeWorkerResponse;
        confirm_worker_off(ConfirmWorkerOffRequest) -> v0::ConfirmWorkerOffResponse;
        readmit_workers(ReadmitWorkersRequest) -> v0::ReadmitWorkersResponse;
    }
    crons_server::Crons {
        list_crons(ListCronsRequest) -> v0::ListCronsResponse = adapters;
        put_cron(PutCronRequest) -> v0::Cron;
        get_cron(GetCronRequest) -> v0::Cron;
        delete_cron(DeleteCronRequest) -> v0::DeleteCronResponse;
        pause_cron(PauseCronRequest) -> v0::Cron;
        resume_cron(ResumeCronRequest) -> v0::Cron;
        run_cron(RunCronRequest) -> v0::Job = adapters;
        start_backfill(StartBackfillRequest) -> v0::StartBackfillResponse;
        cancel_backfill(CancelBackfillRequest) -> v0::Backfill;
        get_cron_history(GetCronHistoryRequest) -> v0::GetCronHistoryResponse;
        preview_schedule(PreviewScheduleRequest) -> v0::PreviewScheduleResponse;
    }
    actions_server::Actions {
        list_actions(ListActionsRequest) -> v0::ListActionsResponse = adapters;
        get_action(GetActionRequest) -> v0::Action;
    }
    stats_server::Stats {
        get_action_stats(GetActionStatsRequest) -> v0::RunStats;
        get_cron_stats(GetCronStatsRequest) -> v0::RunStats;
        list_run_summaries(ListRunSummariesRequest) -> v0::ListRunSummariesResponse;
        get_overview(GetOverviewRequest) -> v0::Overview;
        get_timeline(GetTimelineRequest) -> v0::GetTimelineResponse;
    }
    action_configs_server::ActionConfigs {
        list_action_configs(ListActionConfigsRequest) -> v0::ListActionConfigsResponse = adapters;
        put_action_config(PutActionConfigRequest) -> v0::ActionConfig;
        get_action_config(GetActionConfigRequest) -> v0::ActionConfig;
        delete_action_config(DeleteActionConfigRequest) -> v0::DeleteActionConfigResponse;
    }
    declarations_server::Declarations {
        get_declarations(GetDeclarationsRequest) -> v0::GetDeclarationsResponse;
        declare(DeclareRequest) -> v0::DeclareResponse;
        list_revisions(ListRevisionsRequest) -> v0::ListRevisionsResponse;
        get_revision(GetRevisionRequest) -> v0::GetRevisionResponse;
        list_teams(ListTeamsRequest) -> v0::ListTeamsResponse;
    }
    attention_server::Attention {
        get_attention(GetAttentionRequest) -> v0::GetAttentionResponse;
    }
    checks_server::Checks {
        list_checks(ListChecksRequest) -> v0::ListChecksResponse = adapters;
        report_check(ReportCheckRequest) -> v0::Check = adapters;
        create_check_url(CreateCheckUrlRequest) -> v0::CreateCheckUrlResponse;
    }
    notifiers_server::Notifiers {
        list_notifiers(ListNotifiersRequest) -> v0::ListNotifiersResponse;
        test_notifier(TestNotifierRequest) -> v0::Job;
    }
    settings_server::Settings {
        get_settings(GetSettingsRequest) -> v0::ClusterSettings;
        change_settings(ChangeSettingsRequest) -> v0::ClusterSettings;
    }
    cluster_server::Cluster, BackupStream = BackupResponse {
        get_cluster_status(GetClusterStatusRequest) -> v0::GetClusterStatusResponse;
        backup(BackupRequest) -> Messages<v0::BackupResponse> = adapters;
        get_statistics(GetStatisticsRequest) -> v0::GetStatisticsResponse;
        get_diagnostics(GetDiagnosticsRequest) -> v0::DiagnosticsResponse;
        invite_replica(InviteReplicaRequest) -> v0::InviteReplicaResponse;
        list_invitations(ListInvitationsRequest) -> v0::ListInvitationsResponse;
        revoke_invitation(RevokeInvitationRequest) -> v0::RevokeInvitationResponse;
        get_authority(GetAuthorityRequest) -> v0::Authority;
        rotate_authority(RotateAuthorityRequest) -> v0::Authority;
        reset_time(ResetTimeRequest) -> v0::ResetTimeResponse;
        remove_replica(RemoveReplicaRequest) -> v0::RemoveReplicaResponse;
        transfer_leader(TransferLeaderRequest) -> v0::TransferLeaderResponse;
    }
    events_server::Events, WatchStream = WatchResponse {
        watch(WatchRequest) -> Messages<v0::WatchResponse> = adapters;
    }
    tokens_server::Tokens {
        list_tokens(ListTokensRequest) -> v0::ListTokensResponse = adapters;
        create_token(CreateTokenRequest) -> v0::CreateTokenResponse;
        revoke_token(RevokeTokenRequest) -> v0::RevokeTokenResponse;
        get_caller(GetCallerRequest) -> v0::Caller;
    }
    secrets_server::Secrets {
        list_secrets(ListSecretsRequest) -> v0::ListSecretsResponse;
        set_secret(SetSecretRequest) -> v0::SetSecretResponse;
        delete_secret(DeleteSecretRequest) -> v0::DeleteSecretResponse;
        rotate_secret_key(RotateSecretKeyRequest) -> v0::RotateSecretKeyResponse;
    }
    audit_server::Audit {
        list_audit(ListAuditRequest) -> v0::ListAuditResponse;
    }
}

/// Returns the call that `forward` has attached. Fails closed if it has not.
fn take_call<T>(request: &mut Request<T>) -> Result<Call, ApiError> {
    request.extensions_mut().remove().ok_or(ApiError::NotAuthenticated("a token is needed"))
}
