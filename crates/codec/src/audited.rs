//! The audit log: one record for each client proposal, including refused ones.
//!
//! The audit log is derived from the Raft log but is not part of the state. The origin travels in the
//! proposal, and each replica writes the record in the same transaction as history.
//!
//! A backup and a refused token change nothing, so their proposal is a `Tick` with an origin.

use std::collections::BTreeMap;

use stint_core::{
    BackfillChange, Bulk, Command, CronKey, Declare, DeclaredChange, Disconnect, JobId,
    MembersChange, NewJob, Refusal, RemoteWorkersChange, ScheduledTime, SecretId, SecretsChange,
    Start, Timestamp, TokenId, WorkerId,
};

/// The client that requested a change.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Origin {
    /// The user name; empty if the cluster has no authentication.
    pub user: String,
    /// The token that authenticated the user.
    pub token: Option<TokenId>,
    /// The address of the client.
    pub remote: String,
    /// The request ID that the client and the server logs show.
    pub request_id: String,
}

impl Origin {
    /// The user of a request whose token was refused. It cannot collide, because user names have no colon.
    pub const REFUSED_USER: &str = "token:refused";

    /// Returns the origin of a change that a replica makes by itself, because of the setting or command `cause`.
    pub fn of_replica(id: WorkerId, cause: &str) -> Self {
        Self { remote: format!("replica {id}"), request_id: cause.to_owned(), ..Self::default() }
    }

    /// Returns whether the request's token was refused.
    pub fn is_refused(&self) -> bool {
        self.user == Self::REFUSED_USER
    }
}

/// One change, or a refused attempt at one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditRecord {
    /// The log index of the entry.
    pub index: u64,
    /// The leader's timestamp for the entry.
    pub at: Timestamp,
    /// The client that requested the change.
    pub origin: Origin,
    /// The name of the command.
    pub operation: String,
    /// The ID of the affected object; empty if the change affects the whole cluster.
    pub object: String,
    /// The refusal, if the command was rejected.
    pub refusal: Option<Refusal>,
}

impl AuditRecord {
    /// Creates the record before the command is applied, when its outcome is still unknown.
    pub fn begin(index: u64, at: Timestamp, origin: Origin, command: &Command) -> Self {
        let (operation, object) = subject(command);
        Self { index, at, origin, operation: operation.to_owned(), object, refusal: None }.shown()
    }

    /// Hides tokens, and names the event that a `Tick` stands for. Earlier versions store records without either.
    pub(crate) fn shown(mut self) -> Self {
        let Origin { user, token: _, remote, request_id } = &mut self.origin;
        [user, remote, request_id, &mut self.object].into_iter().for_each(hide_tokens);
        if self.operation == "Tick" {
            self.operation =
                if self.origin.is_refused() { "Authenticate" } else { "Backup" }.into();
        }
        self
    }
}

/// Hides each token that was typed in place of a name. A shorter name with the same prefix, like `stint_backup`, stays.
pub(crate) fn hide_tokens(text: &mut String) {
    const PREFIX: &str = "stint_";
    const SECRET_BYTES_MIN: usize = 43;
    let mut start = 0;
    while let Some(found) = text.get(start..).and_then(|rest| rest.find(PREFIX)) {
        start += found + PREFIX.len();
        let is_secret = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
        let length = text.bytes().skip(start).take_while(is_secret).count();
        if length >= SECRET_BYTES_MIN {
            text.replace_range(start..start + length, "...");
        }
    }
}

/// Returns the operation name and the affected object of a command.
#[expect(clippy::too_many_lines, reason = "one arm for each command")]
pub(crate) fn subject(command: &Command) -> (&'static str, String) {
    match command {
        Command::Tick => ("Tick", String::new()),
        Command::Submit(new) => match new.retry_from {
            None => ("Submit", new.id.to_string()),
            Some(job) if matches!(new.start.as_deref(), Some(Start::Resume(_))) => {
                ("ResumeRun", job.to_string())
            }
            Some(job) => ("Retry", job.to_string()),
        },
        Command::SubmitAll(jobs) => ("SubmitBatch", batch(jobs)),
        Command::Correct { job, .. } => ("Correct", job.to_string()),
        Command::Update { job, .. } => ("Update", job.to_string()),
        Command::Cancel { job } => ("Cancel", job.to_string()),
        Command::ForceCancel { job } => ("ForceCancel", job.to_string()),
        Command::ReportFullTeams(_) => ("ReportFullTeams", String::new()),
        Command::EndWaits(_) => ("EndWaits", String::new()),
        Command::Decide { job, decision } => {
            (if decision.is_approved { "Approve" } else { "Reject" }, job.to_string())
        }
        Command::Delete { job } => ("Delete", job.to_string()),
        Command::Bulk(bulk) => match &**bulk {
            Bulk::Cancel(jobs) => ("BulkCancel", jobs_of(jobs)),
            Bulk::Delete(jobs) => ("BulkDelete", jobs_of(jobs)),
            Bulk::Dismiss(jobs) => ("Dismiss", jobs_of(jobs)),
            Bulk::Retry(jobs) => {
                let ids: Vec<_> = jobs.iter().filter_map(|new| new.retry_from).collect();
                ("BulkRetry", jobs_of(&ids))
            }
        },
        Command::PauseQueue { action, .. } => ("PauseQueue", named(action)),
        Command::ResumeQueue { action } => ("ResumeQueue", named(action)),
        Command::StartMaintenance(new) => {
            let names = new.selector.names().collect::<Vec<_>>().join(",");
            let selected = if names.is_empty() { "all" } else { &names };
            ("StartMaintenance", format!("{} {} for {}", new.id, named(selected), new.duration))
        }
        Command::EndMaintenance { id } => ("EndMaintenance", id.to_string()),
        Command::SetCapacity { worker, .. } => ("SetCapacity", worker.to_string()),
        Command::Drain { worker, .. } => ("Drain", worker.to_string()),
        Command::Resume { worker } => ("Resume", worker.to_string()),
        Command::ReportProgress { job, .. } => ("ReportProgress", job.to_string()),
        Command::ReportLateStart { job, .. } => ("ReportLateStart", job.to_string()),
        Command::GiveToken { job, .. } => ("GiveToken", job.to_string()),
        Command::NumberChildren { run, .. } => ("NumberChildren", run.job.to_string()),
        Command::ReportWaits(_) => ("ReportWaits", String::new()),
        Command::Register(new) => ("Register", new.worker.to_string()),
        Command::Offer(new) => ("Offer", new.worker.to_string()),
        Command::Confirm { worker, .. } => ("Confirm", worker.to_string()),
        Command::Heartbeat { worker, .. } => ("Heartbeat", worker.to_string()),
        Command::Renew(_) => ("Renew", String::new()),
        Command::ReportSaturation { worker, .. } => ("ReportSaturation", worker.to_string()),
        Command::Claim { worker, .. } => ("Claim", worker.to_string()),
        Command::AppendLines { job, .. } => ("AppendLines", job.to_string()),
        Command::Finish { worker, .. } => ("Finish", worker.to_string()),
        Command::Leave { worker, .. } => ("Leave", worker.to_string()),
        Command::Expire { worker, .. } => ("Expire", worker.to_string()),
        Command::Disconnect(command) => match command {
            Disconnect::Reconnect { worker, .. } => ("Reconnect", worker.to_string()),
            Disconnect::Expire(run) => ("ExpireRun", run.job.to_string()),
            Disconnect::ConfirmOff { worker } => ("ConfirmWorkerOff", worker.to_string()),
        },
        Command::PutCron(new) => ("PutCron", cron(&new.key())),
        Command::DeleteCron { cron: of, .. } => ("DeleteCron", cron(of)),
        Command::Fire(_) => ("Fire", String::new()),
        Command::PauseCron { cron: of } => ("PauseCron", cron(of)),
        Command::ResumeCron { cron: of } => ("ResumeCron", cron(of)),
        Command::RunCron { cron: of, .. } => ("RunCron", cron(of)),
        Command::Backfill(change) => backfill(change),
        Command::PutActionConfig(config) => ("PutActionConfig", named(&config.action)),
        Command::DeleteActionConfig { action } => ("DeleteActionConfig", named(action)),
        Command::Declare(new) => ("Declare", summary(new)),
        Command::Report { check, .. } => ("ReportCheck", named(check)),
        Command::ReportConditions(_) => ("ReportConditions", String::new()),
        Command::SetCheckSecret { check, .. } => ("SetCheckSecret", named(check)),
        Command::TestNotifier { notifier, .. } => ("TestNotifier", named(notifier)),
        Command::PutSettings(_) => ("PutSettings", String::new()),
        Command::Compact(step) => ("Compact", step.job.to_string()),
        Command::Close { hash } => ("Close", TokenId::of(*hash).to_string()),
        Command::ResetAdmin { hash } => ("ResetAdmin", TokenId::of(*hash).to_string()),
        Command::ResetAfterRecovery => ("Refound", String::new()),
        Command::ResetTime(reset) => {
            let [from, to] = [reset.from, reset.to].map(|at| ScheduledTime::utc(at).time());
            ("ResetTime", format!("{from} to {to}"))
        }
        Command::RedateJobs(_) => ("RedateJobs", String::new()),
        Command::RaiseLevel { to } => ("RaiseLevel", to.to_string()),
        Command::CreateToken(new) => {
            let operation = if new.sign_in.is_some() { "SignIn" } else { "CreateToken" };
            (operation, TokenId::of(new.hash).to_string())
        }
        Command::Secrets(change) => secrets(change),
        Command::RevokeToken { id } => ("RevokeToken", id.to_string()),
        Command::RemoteWorkers(change) => match &**change {
            RemoteWorkersChange::Invite { hash, .. } => {
                ("InviteWorker", TokenId::of(*hash).to_string())
            }
            RemoteWorkersChange::Admit { worker, .. }
            | RemoteWorkersChange::Enroll { worker, .. } => ("JoinWorker", worker.to_string()),
            RemoteWorkersChange::Revoke { worker } => ("RevokeWorker", worker.to_string()),
            RemoteWorkersChange::Readmit { .. } => ("ReadmitWorkers", String::new()),
        },
        Command::Members(change) => match &**change {
            MembersChange::Invite { hash, .. } => ("InviteReplica", TokenId::of(*hash).to_string()),
            MembersChange::Join { replica, .. } => ("JoinReplica", replica.to_string()),
            MembersChange::Remove { replica } => ("RemoveReplica", replica.to_string()),
            MembersChange::Lead { replica } => ("TransferLeader", replica.to_string()),
            MembersChange::RevokeInvitation { hash } => {
                ("RevokeInvitation", TokenId::of(*hash).to_string())
            }
            MembersChange::RotateAuthority => ("RotateAuthority", String::new()),
            MembersChange::Assign { replica, role } => {
                ("AssignRole", format!("{replica} {role:?}").to_lowercase())
            }
            MembersChange::Forget { replica } => ("ForgetReplica", replica.to_string()),
        },
    }
}

/// Summarizes a declaration by counting its changes, for example `jobs: +2 actions, -1 cron`. The summary of its
/// revision adds their names.
fn summary(new: &Declare) -> String {
    let mut counts = BTreeMap::new();
    for change in &new.changes {
        let kind = match change {
            DeclaredChange::PutAction { .. } => (0, "+", "action"),
            DeclaredChange::RemoveAction { .. } => (0, "-", "action"),
            DeclaredChange::PutCron(_) => (1, "+", "cron"),
            DeclaredChange::DeleteCron { .. } => (1, "-", "cron"),
            DeclaredChange::PutActionConfig(_) => (2, "+", "action config"),
            DeclaredChange::DeleteActionConfig { .. } => (2, "-", "action config"),
            DeclaredChange::PutCalendar { .. } => (3, "+", "calendar"),
            DeclaredChange::RemoveCalendar { .. } => (3, "-", "calendar"),
            DeclaredChange::PutRule(_) => (4, "+", "rule"),
            DeclaredChange::RemoveRule(_) => (4, "-", "rule"),
            DeclaredChange::Rename { .. } => (5, "", "rename"),
            DeclaredChange::AddRevision(_) => continue,
        };
        *counts.entry(kind).or_insert(0_usize) += 1;
    }
    let describe = |((_, sign, kind), count): (&(u8, &str, &str), &usize)| {
        format!("{sign}{count} {kind}{}", if *count == 1 { "" } else { "s" })
    };
    let counts: Vec<_> = counts.iter().map(describe).collect();
    let names = new.revisions().last().map(|it| format!(" ({})", it.note.summary));
    format!("{}: {}{}", named(&new.set), counts.join(", "), names.unwrap_or_default())
}

/// Lists the IDs of the first jobs of a batch, and counts the rest.
fn batch(jobs: &[NewJob]) -> String {
    let ids: Vec<_> = jobs.iter().take(stint_core::limits::BULK_MAX).map(|new| new.id).collect();
    match jobs.len() - ids.len() {
        0 => jobs_of(&ids),
        more => format!("{},and {more} more", jobs_of(&ids)),
    }
}

/// Joins job IDs with commas, up to the bulk limit.
fn jobs_of(jobs: &[JobId]) -> String {
    let jobs = jobs.iter().take(stint_core::limits::BULK_MAX);
    jobs.map(ToString::to_string).collect::<Vec<_>>().join(",")
}

fn backfill(change: &BackfillChange) -> (&'static str, String) {
    match change {
        BackfillChange::Start(new) => {
            ("StartBackfill", format!("{}: {} to {}", cron(&new.cron), new.from, new.to))
        }
        BackfillChange::Cancel(of) => ("CancelBackfill", cron(of)),
        BackfillChange::Extend(ticks) => ("ExtendBackfill", cron(&ticks.cron)),
        BackfillChange::Dismiss { cron: of, .. } => ("DismissHoles", cron(of)),
        BackfillChange::Forget(_) => ("ForgetPeriods", String::new()),
    }
}

fn secrets(change: &SecretsChange) -> (&'static str, String) {
    // An invalid name may be a value that was passed in its place.
    let valid = |id: &SecretId| id.check_name().map_or_default(|()| named(&id.to_string()));
    match change {
        SecretsChange::Put { id, .. } | SecretsChange::RefuseOversized { id } => {
            ("SetSecret", valid(id))
        }
        SecretsChange::Delete { id } => ("DeleteSecret", valid(id)),
        SecretsChange::ReplaceKey { key, .. } if key.wrapped.is_none() => {
            ("CreateSecretKey", String::new())
        }
        SecretsChange::ReplaceKey { .. } => ("RotateSecretKey", String::new()),
        SecretsChange::ReportLines(lines) => ("ReportSharedSecret", lines.replica.to_string()),
        SecretsChange::DropKey { .. } => ("DiscardSecretValues", String::new()),
    }
}

/// Formats a cron as `action` or `action/name`.
fn cron(cron: &CronKey) -> String {
    let name = cron.name.iter().map(|name| format!("/{}", named(name)));
    std::iter::once(named(&cron.action)).chain(name).collect()
}

/// Truncates a name to the maximum valid length, since a client may send a longer one.
fn named(action: &str) -> String {
    action.chars().take(stint_core::limits::NAME_BYTES_MAX).collect()
}
