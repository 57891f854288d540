//! The class of each operation with respect to teams, and requests that aim it at one team.

use serde_json::{Value, json};

/// What one team has. Every name contains the team's name.
#[derive(Debug)]
pub(super) struct Belongings {
    pub(super) team: &'static str,
    pub(super) worker: String,
    pub(super) cron: String,
    /// A job that has failed, with output and a notification.
    pub(super) finished: String,
    /// A job that is scheduled for later.
    pub(super) waiting: String,
    /// A workflow run that waits for an approval.
    pub(super) run: String,
    pub(super) maintenance: String,
}

impl Belongings {
    /// Returns the words that only this team may see.
    pub(super) fn markers(&self) -> [&str; 7] {
        [
            self.team,
            &self.worker,
            &self.cron,
            &self.finished,
            &self.waiting,
            &self.run,
            &self.maintenance,
        ]
    }

    fn name(&self, what: &str) -> String {
        format!("{}-{what}", self.team)
    }
}

/// Returns a jobs file with one declaration of each kind.
pub(super) fn jobs_file(team: &str) -> String {
    "set = 'T-set'
team = 'T'
[calendars.T-days]
dates = ['2090-01-01']
[limits.T-limit]
max_running = 9
[checks.T-check]
expect_every = '24h'
[notifiers.T-pager]
action = 'T-page'
[action_configs.T-task]
parameters = { place = 'T-place' }
[actions.T-page]
shell = 'true'
[actions.T-task]
shell = 'echo T-output; exit 1'
uses = 'T-limit'
notify = { failure = 'T-pager', success = 'T-pager' }
[[actions.T-task.schedules]]
schedule = '0 0 29 2 *'
except = ['T-days']
[actions.T-flow.steps.T-review]
approval = { timeout = '1h' }
"
    .replace('T', team)
}

/// The way in which an operation keeps teams apart.
pub(super) enum Class {
    /// It needs a role in the whole cluster.
    Cluster,
    /// It applies to the resource that a request names, and is refused for one of another team.
    Named(Vec<Value>),
    /// It returns the caller's part of the cluster, even if a request asks for more.
    Filtered(Vec<Value>),
    /// It returns nothing that belongs to a team.
    Neutral(Value),
}

/// Classifies an operation, with requests about `of`. A new operation has no class until it is added here.
pub(super) fn classify(operation: &str, of: &Belongings) -> Option<Class> {
    let (task, flow) = (of.name("task"), of.name("flow"));
    let named = |request: Value| Class::Named(vec![request]);
    let filtered = |request: Value| Class::Filtered(vec![json!({}), request]);
    Some(match operation {
        "GetJob" | "GetJobLogs" | "ListJobAttempts" | "ListJobNotifications" => {
            let prefix = &of.finished[..30];
            Class::Named(vec![json!({"id": of.finished}), json!({"id": prefix})])
        }
        "DeleteJob" | "CancelJob" | "RetryJob" | "DismissJob" => {
            Class::Named(vec![json!({"id": of.finished}), json!({"id": of.waiting})])
        }
        "GetRun" | "ResumeJob" | "ApproveJob" | "RejectJob" => named(json!({"id": of.run})),
        "SubmitJob" | "GetAction" | "GetActionStats" | "PauseQueue" | "ResumeQueue"
        | "GetActionConfig" | "PutActionConfig" | "DeleteActionConfig" | "GetCron"
        | "GetCronHistory" | "GetCronStats" | "DeleteCron" | "PauseCron" | "ResumeCron"
        | "RunCron" | "CancelBackfill" | "PreviewSchedule" => named(json!({"action": task})),
        "SubmitJobs" => named(json!({"jobs": [{"action": task}]})),
        "StartMaintenance" => Class::Named(vec![
            json!({"actions": [task], "duration": "1h"}),
            json!({"sets": [of.name("set")], "duration": "1h"}),
        ]),
        "EndMaintenance" => named(json!({"id": of.maintenance})),
        "ListMaintenance" => Class::Filtered(vec![json!({})]),
        "PutCron" => named(json!({"action": task, "schedule": "0 0 29 2 *"})),
        "StartBackfill" => named(json!({"action": task, "from": "2024-02-01", "to": "2024-03-01"})),
        "ReportCheck" | "CreateCheckUrl" => named(json!({"name": of.name("check")})),
        "TestNotifier" => named(json!({"name": of.name("pager")})),
        "SetSecret" => named(json!({"name": of.name("key"), "team": of.team, "value": "new"})),
        "DeleteSecret" => named(json!({"name": of.name("key"), "team": of.team})),
        "Declare" => named(json!({"text": format!("set = '{}'", of.name("set")), "prune": true})),
        "GetRevision" => named(json!({"set": of.name("set")})),
        "ListJobs" | "ListFailures" | "GetDeclarations" | "ListRevisions" => {
            filtered(json!({"action": task}))
        }
        "ListRuns" => Class::Filtered(vec![
            json!({}),
            json!({"action": flow}),
            json!({"action": flow, "byPeriod": true}),
        ]),
        "ListCrons" => filtered(json!({"action": task, "all": true})),
        "ListActions" => filtered(json!({"text": task})),
        "ListWorkers" => filtered(json!({"id": of.worker})),

        "ListQueues" | "ListActionConfigs" | "ListChecks" | "ListNotifiers" | "ListSecrets"
        | "ListTeams" | "GetAttention" | "GetOverview" | "GetTimeline" | "GetCaller" => {
            Class::Filtered(vec![json!({})])
        }
        "ListRunSummaries" => Class::Filtered(vec![json!({"actions": task, "crons": of.cron})]),
        "WaitJobs" => Class::Filtered(vec![json!({"ids": [of.finished]})]),
        "Watch" => Class::Filtered(vec![json!({"all": true})]),
        "BulkJobs" => Class::Filtered(vec![
            json!({"operation": "cancel", "all": true, "dryRun": true}),
            json!({"operation": "retry", "filter": {"action": task}}),
            json!({"operation": "dismiss", "filter": {"action": task, "unresolved": true}}),
            json!({"operation": "delete", "all": true}),
        ]),
        "GetSettings" | "GetClusterStatus" | "GetStatistics" | "GetAuthority" => {
            Class::Neutral(json!({}))
        }
        "SetWorkerCapacity" | "DrainWorker" | "ResumeWorker" | "InviteWorker" | "RevokeWorker"
        | "ConfirmWorkerOff" | "ReadmitWorkers" | "ChangeSettings" | "GetDiagnostics"
        | "Backup" | "InviteReplica" | "ListInvitations" | "RevokeInvitation"
        | "RotateAuthority" | "RemoveReplica" | "TransferLeader" | "ListTokens" | "CreateToken"
        | "RevokeToken" | "ListAudit" | "RotateSecretKey" | "ResetTime" => Class::Cluster,
        _ => return None,
    })
}
