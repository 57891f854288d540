//! Drives the Rust client for the conformance suite. `suite.py` describes the protocol.

#![expect(clippy::print_stdout, reason = "the suite reads standard output")]

use std::process::ExitCode;
use std::time::Duration;
use std::{env, io};

use stint_client::{Builder, Client, Error, LogRange, RetryControl, v0};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<ExitCode> {
    if env::args().nth(1).as_deref() == Some("job") {
        return work().await;
    }
    let seconds = env::args().nth(1).unwrap_or_default().parse()?;
    let client = Builder::from_env()?.deadline(Duration::from_secs(seconds)).build()?;
    for line in io::stdin().lines() {
        match run(&client, &line?.split(' ').collect::<Vec<_>>()).await {
            Ok(()) => println!("ok"),
            Err(Error::Refused { code, message, .. }) => println!("error {code} {message}"),
            Err(error @ Error::Unreachable { .. }) => println!("error unreachable {error}"),
            Err(error @ Error::OutcomeUnknown { .. }) => println!("error unknown {error}"),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn work() -> anyhow::Result<ExitCode> {
    let control = match env::var("STINT_PARAM_THE_MODE")?.as_str() {
        "no-retry" => RetryControl::NoRetry,
        "retry-after" => RetryControl::RetryAfter(Duration::from_hours(1)),
        "snooze" => RetryControl::Snooze(Duration::from_hours(1)),
        _ => {
            let action = env::var("STINT_PARAM_ACTION")?;
            Builder::from_env()?.build()?.submit_job(submission(&action)).await?;
            return Ok(ExitCode::SUCCESS);
        }
    };
    Ok(control.report("out of paper")?)
}

async fn run(client: &Client, words: &[&str]) -> Result<(), Error> {
    match *words {
        ["submit", action, key, ref parameters @ ..] => {
            let pairs = parameters.iter().filter_map(|pair| pair.split_once('='));
            let entries = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            let request = v0::SubmitJobRequest {
                parameters: Some(v0::StringMap { entries }),
                idempotency_key: if key == "-" { String::new() } else { key.to_owned() },
                ..submission(action)
            };
            println!("- {}", client.submit_job(request).await?.id);
        }
        ["debounce", action, key, delay] => {
            let request = v0::SubmitJobRequest {
                unique_key: key.to_owned(),
                unique_until: "started".to_owned(),
                delay: delay.to_owned(),
                ..submission(action)
            };
            println!("- {}", client.submit_job(request).await?.id);
        }
        ["batch", action, count] => {
            let jobs = vec![submission(action); count.parse().unwrap_or_default()];
            for job in client.submit_all(jobs).await? {
                println!("- {}", job.id);
            }
        }
        ["get", id] => println!("- {}", client.get_job(id).await?.status),
        ["list", action] => {
            let (action, limit) = (action.to_owned(), Some(u32::MAX));
            for job in client
                .list_jobs(v0::ListJobsRequest { action, limit, ..Default::default() })
                .await?
            {
                println!("- {}", job.id);
            }
        }
        ["wait", id] => print_outcome(client.wait_job(id, None).await?),
        ["call", action, text] => {
            let entries = [("text".to_owned(), text.to_owned())].into();
            let mut request = submission(action);
            request.parameters = Some(v0::StringMap { entries });
            print_outcome(client.submit_and_wait(request, None).await?);
        }
        ["call-unique", action, key] => {
            let request = v0::SubmitJobRequest { unique_key: key.to_owned(), ..submission(action) };
            println!("- {}", client.submit_and_wait(request, None).await?.existing);
        }
        ["wait-all", ref ids @ ..] => {
            let mut finished = client.wait_jobs(ids.iter().copied());
            while let Some(waited) = finished.next().await? {
                println!("- {} {}", waited.id, waited.job.unwrap_or_default().status);
            }
        }
        ["logs", id] => {
            let mut logs = client.job_logs(id, LogRange { follow: true, ..Default::default() });
            while let Some(line) = logs.next().await? {
                println!("- {}", line.data);
            }
        }
        ["watch", action] => watch(client, action).await?,
        ["cancel", id] => client.cancel_job(id).await?,
        ["raw", _, method, ref key @ ..] => Box::pin(raw(client, method, key.concat())).await?,
        ["run-cron", action] => println!("- {}", client.run_cron(action).await?.id),
        _ => panic!("unknown command {words:?}"),
    }
    Ok(())
}

/// Calls a method with an empty request. Only the calls that generate no key get `idempotency_key`.
async fn raw(client: &Client, method: &str, idempotency_key: String) -> Result<(), Error> {
    match method {
        "SubmitJob" => client.submit_job(default()).await.map(drop),
        "SubmitJobs" => client
            .submit_jobs(v0::SubmitJobsRequest { jobs: vec![default()], ..default() })
            .await
            .map(drop),
        "RetryJob" => client.retry(default()).await.map(drop),
        "ResumeJob" => client.resume_job_with(default()).await.map(drop),
        "BulkJobs" => {
            client.bulk_jobs(v0::BulkJobsRequest { idempotency_key, ..default() }).await.map(drop)
        }
        "CancelJob" => client.cancel_job("").await.map(drop),
        "DeleteJob" => client.delete_job("").await.map(drop),
        "DismissJob" => client.dismiss_job("").await.map(drop),
        "ApproveJob" => client.approve_job("", "", "").await.map(drop),
        "RejectJob" => client.reject_job("", "", "").await.map(drop),
        "PutCron" => client.put_cron(default()).await.map(drop),
        "DeleteCron" => client.delete_cron("").await.map(drop),
        "PauseCron" => client.pause_cron("").await.map(drop),
        "ResumeCron" => client.resume_cron("").await.map(drop),
        "RunCron" => client
            .cron("", "")
            .run_with(v0::RunCronRequest { idempotency_key, ..default() })
            .await
            .map(drop),
        "StartBackfill" => client.cron("", "").start_backfill(default()).await.map(drop),
        "CancelBackfill" => client.cron("", "").cancel_backfill().await.map(drop),
        "PutActionConfig" => client.put_action_config("", default()).await.map(drop),
        "DeleteActionConfig" => client.delete_action_config("").await.map(drop),
        "PauseQueue" => client.pause_queue("", "").await.map(drop),
        "ResumeQueue" => client.resume_queue("").await.map(drop),
        "StartMaintenance" => client.start_maintenance(default()).await.map(drop),
        "EndMaintenance" => client.end_maintenance("").await.map(drop),
        "Declare" => client.declare(default()).await.map(drop),
        "ChangeSettings" => client.change_settings(default()).await.map(drop),
        "ReportCheck" => client.report_check(default()).await.map(drop),
        "CreateCheckUrl" => client.create_check_url("").await.map(drop),
        "TestNotifier" => client.test_notifier("").await.map(drop),
        "SetSecret" => client.set_secret(default()).await.map(drop),
        "DeleteSecret" => client.delete_secret("", "").await.map(drop),
        "RotateSecretKey" => client.rotate_secret_key(default()).await.map(drop),
        "CreateToken" => client.create_token(default()).await.map(drop),
        "RevokeToken" => client.revoke_token("").await.map(drop),
        "InviteReplica" => client.invite_replica("").await.map(drop),
        "RevokeInvitation" => client.revoke_invitation("").await.map(drop),
        "RemoveReplica" => client.remove_replica("").await.map(drop),
        "TransferLeader" => client.transfer_leader("").await.map(drop),
        "RotateAuthority" => client.rotate_authority().await.map(drop),
        "ResetTime" => client.reset_time(false).await.map(drop),
        "InviteWorker" => client.invite_worker(default()).await.map(drop),
        "RevokeWorker" => client.revoke_worker("").await.map(drop),
        "ConfirmWorkerOff" => client.confirm_worker_off("").await.map(drop),
        "ReadmitWorkers" => client.readmit_workers().await.map(drop),
        "SetWorkerCapacity" => client.set_worker_capacity("", default()).await.map(drop),
        "DrainWorker" => client.drain_worker("", "").await.map(drop),
        "ResumeWorker" => client.resume_worker("").await.map(drop),
        _ => Box::pin(read(client, method)).await,
    }
}

/// Calls a read with an empty request.
async fn read(client: &Client, method: &str) -> Result<(), Error> {
    match method {
        "GetAction" => client.get_action("").await.map(drop),
        "GetActionConfig" => client.get_action_config("").await.map(drop),
        "GetActionStats" => client.action_stats("").await.map(drop),
        "GetAttention" => client.attention().await.map(drop),
        "GetAuthority" => client.authority().await.map(drop),
        "GetCaller" => client.caller().await.map(drop),
        "GetClusterStatus" => client.cluster_status().await.map(drop),
        "GetCron" => client.get_cron("").await.map(drop),
        "GetCronHistory" => client.cron_history("").await.map(drop),
        "GetCronStats" => client.cron_stats("", "").await.map(drop),
        "GetDeclarations" => client.declarations("").await.map(drop),
        "GetDiagnostics" => client.diagnostics().await.map(drop),
        "GetJob" => client.get_job("").await.map(drop),
        "GetOverview" => client.overview().await.map(drop),
        "GetRevision" => client.revision("", 0).await.map(drop),
        "GetRun" => client.get_run("").await.map(drop),
        "GetSettings" => client.settings().await.map(drop),
        "GetStatistics" => client.statistics(None).await.map(drop),
        "GetTimeline" => client.page_timeline(default()).await.map(drop),
        "ListActionConfigs" => client.list_action_configs().await.map(drop),
        "ListActions" => client.list_actions().await.map(drop),
        "ListAudit" => client.list_audit(default()).await.map(drop),
        "ListChecks" => client.list_checks().await.map(drop),
        "ListCrons" => client.list_crons().await.map(drop),
        "ListFailures" => client.list_failures(default()).await.map(drop),
        "ListInvitations" => client.list_invitations().await.map(drop),
        "ListJobAttempts" => client.list_job_attempts("").await.map(drop),
        "ListJobNotifications" => client.list_job_notifications("").await.map(drop),
        "ListJobs" => client.page_jobs(default()).await.map(drop),
        "ListMaintenance" => client.list_maintenance().await.map(drop),
        "ListNotifiers" => client.list_notifiers().await.map(drop),
        "ListQueues" => client.list_queues().await.map(drop),
        "ListRevisions" => client.list_revisions(default()).await.map(drop),
        "ListRunSummaries" => client.list_run_summaries(default()).await.map(drop),
        "ListRuns" => client.page_runs(default()).await.map(drop),
        "ListSecrets" => client.list_secrets("").await.map(drop),
        "ListTeams" => client.list_teams().await.map(drop),
        "ListTokens" => client.list_tokens().await.map(drop),
        "ListWorkers" => client.list_workers().await.map(drop),
        "PreviewSchedule" => client.foretell(default()).await.map(drop),
        _ => panic!("the driver lacks the method {method}"),
    }
}

fn default<T: Default>() -> T {
    T::default()
}

fn submission(action: &str) -> v0::SubmitJobRequest {
    v0::SubmitJobRequest { action: action.to_owned(), ..Default::default() }
}

fn print_outcome(job: v0::Job) {
    println!("- {} {}", job.status, job.result.unwrap_or_default());
}

async fn watch(client: &Client, action: &str) -> Result<(), Error> {
    let mut events =
        client.watch(stint_client::WatchRange::default()).of_actions(vec![action.to_owned()]);
    println!("- {}", events.next().await?.kind);
    loop {
        let event = events.next().await?;
        match event.kind.as_str() {
            "job_submitted" => println!("- {}", event.name),
            "job_ended" => return Ok(()),
            _ => {}
        }
    }
}
