//! The table of API operations, each with one HTTP route and one gRPC method.

use http::Method;
use stint_core::Role;

/// Defines `Operation` from rows of the form `Name: Service, METHOD "/path", MinimumRole;`. `Name` is also
/// the gRPC method, which `/proto` documents.
macro_rules! operations {
    ($($name:ident: $service:ident, $method:ident $path:literal, $role:ident;)*) => {
        /// One operation of the API.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Operation {
            $(#[doc = concat!("`", stringify!($method), " ", $path, "`")] $name,)*
        }

        impl Operation {
            /// All operations.
            pub const ALL: [Self; [$(stringify!($name)),*].len()] = [$(Self::$name),*];

            /// Returns the HTTP method and the path below [`Self::BASE_PATH`]. `{id}` marks the path
            /// parameter.
            pub const fn http(self) -> (Method, &'static str) {
                match self { $(Self::$name => (Method::$method, $path),)* }
            }

            /// Returns the gRPC service and method.
            pub const fn grpc(self) -> (&'static str, &'static str) {
                match self {
                    $(Self::$name => (concat!("stint.v0.", stringify!($service)), stringify!($name)),)*
                }
            }

            /// Returns the minimum role that the operation requires.
            pub const fn role(self) -> Role {
                match self { $(Self::$name => Role::$role,)* }
            }
        }
    };
}

operations! {
    ListJobs: Jobs, GET "/jobs", Viewer;
    SubmitJob: Jobs, POST "/jobs", Operator;
    SubmitJobs: Jobs, POST "/jobs/batch", Operator;
    GetJob: Jobs, GET "/jobs/{id}", Viewer;
    WaitJobs: Waits, POST "/jobs/wait", Viewer;
    DeleteJob: Jobs, DELETE "/jobs/{id}", Operator;
    CancelJob: Jobs, POST "/jobs/{id}/cancel", Operator;
    RetryJob: Jobs, POST "/jobs/{id}/retry", Operator;
    BulkJobs: Jobs, POST "/jobs/bulk", Operator;
    ListFailures: Failures, GET "/failures", Viewer;
    DismissJob: Failures, POST "/jobs/{id}/dismiss", Operator;
    GetJobLogs: Jobs, GET "/jobs/{id}/logs", Viewer;
    ListJobAttempts: Jobs, GET "/jobs/{id}/attempts", Viewer;
    ListJobNotifications: Jobs, GET "/jobs/{id}/notifications", Viewer;
    GetRun: Workflows, GET "/jobs/{id}/steps", Viewer;
    ListRuns: Workflows, GET "/runs", Viewer;
    ResumeJob: Workflows, POST "/jobs/{id}/resume", Operator;
    ApproveJob: Workflows, POST "/jobs/{id}/approve", Operator;
    RejectJob: Workflows, POST "/jobs/{id}/reject", Operator;
    ListWorkers: Workers, GET "/workers", Viewer;
    SetWorkerCapacity: Workers, POST "/workers/{id}/capacity", Operator;
    ListQueues: Queues, GET "/queues", Viewer;
    PauseQueue: Queues, POST "/queues/{id}/pause", Operator;
    ResumeQueue: Queues, POST "/queues/{id}/resume", Operator;
    ListMaintenance: Queues, GET "/maintenance", Viewer;
    StartMaintenance: Queues, POST "/maintenance", Operator;
    EndMaintenance: Queues, DELETE "/maintenance/{id}", Operator;
    DrainWorker: Workers, POST "/workers/{id}/drain", Operator;
    ResumeWorker: Workers, POST "/workers/{id}/resume", Operator;
    InviteWorker: Workers, POST "/workers/invitations", Admin;
    RevokeWorker: Workers, POST "/workers/{id}/revoke", Admin;
    ConfirmWorkerOff: Workers, POST "/workers/{id}/confirm-off", Admin;
    ReadmitWorkers: Workers, POST "/workers/readmit", Admin;
    ListCrons: Crons, GET "/crons", Viewer;
    PutCron: Crons, POST "/crons", Operator;
    GetCron: Crons, GET "/crons/{id}", Viewer;
    DeleteCron: Crons, DELETE "/crons/{id}", Operator;
    PauseCron: Crons, POST "/crons/{id}/pause", Operator;
    ResumeCron: Crons, POST "/crons/{id}/resume", Operator;
    RunCron: Crons, POST "/crons/{id}/run", Operator;
    StartBackfill: Crons, POST "/crons/{id}/backfill", Operator;
    CancelBackfill: Crons, POST "/crons/{id}/backfill/cancel", Operator;
    GetCronHistory: Crons, GET "/crons/{id}/history", Viewer;
    PreviewSchedule: Crons, GET "/schedules/next", Viewer;
    ListActions: Actions, GET "/actions", Viewer;
    GetAction: Actions, GET "/actions/{id}", Viewer;
    GetActionStats: Stats, GET "/actions/{id}/stats", Viewer;
    GetCronStats: Stats, GET "/crons/{id}/stats", Viewer;
    ListRunSummaries: Stats, GET "/stats", Viewer;
    GetOverview: Stats, GET "/overview", Viewer;
    GetTimeline: Stats, GET "/timeline", Viewer;
    ListActionConfigs: ActionConfigs, GET "/action_configs", Viewer;
    PutActionConfig: ActionConfigs, POST "/action_configs", Operator;
    GetActionConfig: ActionConfigs, GET "/action_configs/{id}", Viewer;
    DeleteActionConfig: ActionConfigs, DELETE "/action_configs/{id}", Operator;
    GetDeclarations: Declarations, GET "/declarations", Admin;
    Declare: Declarations, POST "/declarations", Admin;
    ListRevisions: Declarations, GET "/revisions", Viewer;
    GetRevision: Declarations, GET "/revisions/{id}", Admin;
    ListTeams: Declarations, GET "/teams", Viewer;
    GetAttention: Attention, GET "/attention", Viewer;
    ListChecks: Checks, GET "/checks", Viewer;
    ReportCheck: Checks, POST "/checks/{id}/report", Operator;
    CreateCheckUrl: Checks, POST "/checks/{id}/url", Admin;
    ListNotifiers: Notifiers, GET "/notifiers", Viewer;
    TestNotifier: Notifiers, POST "/notifiers/{id}/test", Operator;
    GetSettings: Settings, GET "/meta/settings", Viewer;
    ChangeSettings: Settings, POST "/meta/settings", Admin;
    GetClusterStatus: Cluster, GET "/meta/cluster_status", Viewer;
    GetStatistics: Cluster, GET "/statistics", Viewer;
    GetDiagnostics: Cluster, GET "/meta/diagnostics", Admin;
    Backup: Cluster, GET "/meta/backup", Admin;
    InviteReplica: Cluster, POST "/meta/invitations", Admin;
    ListInvitations: Cluster, GET "/meta/invitations", Admin;
    RevokeInvitation: Cluster, DELETE "/meta/invitations/{id}", Admin;
    GetAuthority: Cluster, GET "/meta/authority", Viewer;
    RotateAuthority: Cluster, POST "/meta/authority/rotate", Admin;
    ResetTime: Cluster, POST "/meta/time/reset", Admin;
    RemoveReplica: Cluster, DELETE "/meta/members/{id}", Admin;
    TransferLeader: Cluster, POST "/meta/members/{id}/lead", Admin;
    Watch: Events, GET "/watch", Viewer;
    ListTokens: Tokens, GET "/tokens", Admin;
    CreateToken: Tokens, POST "/tokens", Admin;
    RevokeToken: Tokens, DELETE "/tokens/{id}", Admin;
    GetCaller: Tokens, GET "/caller", Viewer;
    ListSecrets: Secrets, GET "/secrets", Viewer;
    SetSecret: Secrets, POST "/secrets", Admin;
    DeleteSecret: Secrets, DELETE "/secrets/{id}", Admin;
    RotateSecretKey: Secrets, POST "/meta/secret-key/rotate", Admin;
    ListAudit: Audit, GET "/audit", Admin;
}

impl Operation {
    /// The prefix of all HTTP routes.
    pub const BASE_PATH: &str = "/api/v0";

    /// The second gRPC method of [`Self::WaitJobs`]. It is the only one with a stream of requests, and has no route.
    pub const STREAM_WAITS_PATH: &str = "/stint.v0.Waits/StreamWaits";

    /// Checks whether the original v0 API has the route, whose clients may send fields that mean nothing here.
    pub(crate) const fn ignores_unknown_fields(self) -> bool {
        matches!(
            self,
            Self::ListJobs
                | Self::SubmitJob
                | Self::GetJob
                | Self::DeleteJob
                | Self::CancelJob
                | Self::GetJobLogs
                | Self::ListWorkers
                | Self::SetWorkerCapacity
                | Self::ListCrons
                | Self::PutCron
                | Self::GetCron
                | Self::DeleteCron
                | Self::ListActionConfigs
                | Self::PutActionConfig
                | Self::GetActionConfig
                | Self::DeleteActionConfig
                | Self::GetSettings
                | Self::ChangeSettings
                | Self::GetClusterStatus
        )
    }

    /// Looks up an operation by its gRPC path, such as `/stint.v0.Jobs/ListJobs`.
    pub(crate) fn of_grpc(path: &str) -> Option<Self> {
        if path == Self::STREAM_WAITS_PATH {
            return Some(Self::WaitJobs);
        }
        let (service, method) = path.strip_prefix('/')?.split_once('/')?;
        Self::ALL.into_iter().find(|operation| operation.grpc() == (service, method))
    }
}
