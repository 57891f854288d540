//! A sample of every type that is stored or sent. The matches are exhaustive, so a new variant fails to
//! compile until it is added here.

pub(crate) mod backfills;
mod configuration;
pub(crate) mod declared;
pub(crate) mod disconnect;
pub(crate) mod events;
pub(crate) mod failures;
pub(crate) mod holes;
pub(crate) mod machines;
pub(crate) mod maintenance;
mod members;
pub(crate) mod periods;
mod refusals;
pub(crate) mod renames;
mod replies;
pub(crate) mod retries;
pub(crate) mod rules;
pub(crate) mod secrets;
pub(crate) mod series;
pub(crate) mod time;
pub(crate) mod waiting;
pub(crate) mod work;
pub(crate) mod workflows;

use std::sync::Arc;

use stint_core::{
    ActionName, ActionOffer, ActionTraits, Attempt, AttemptEnd, Backoff, Bulk, CapacityMap, Change,
    Children, Command, Compaction, CronId, CronLink, Declaration, Declarations, DefaultedField,
    Draining, Ending, Epoch, Exit, ExitCause, Finished, Incarnation, Job, JobExtra, JobId,
    JobOptions, JobSpec, LeaseId, Level, Line, ListKey, MembersChange, NewJob, NewToken, Offer,
    OnWorkerLoss, Parent, Parts, Policy, Priority, Registration, Retention, Role, SettingsChange,
    Span, Status, Stream, Timeout, Timestamp, TokenHash, TokenId, Worker, WorkerId, WorkerStatus,
};

pub(crate) use configuration::cron_policy;
use configuration::settings;
pub(crate) use declared::{
    calendar, declarations, declared_action, declared_offer, offer_with_declared,
};
pub(crate) use refusals::{REFUSALS, refusal_number, refusals};
pub(crate) use replies::{REPLIES, replies, reply_number};

pub(super) const JOB: JobId = JobId::from_bytes(*b"0123456789abcdef");

fn worker_id() -> WorkerId {
    WorkerId::new(0x0012_3456_789a).expect("48 bits")
}

fn capacity() -> CapacityMap {
    [("gpu".to_owned(), 2), ("slots".to_owned(), 40)].into_iter().collect()
}

fn spec() -> JobSpec {
    JobSpec {
        action: "encode".into(),
        parameters: Some([("in".to_owned(), "a.wav".to_owned())].into()),
        capacity_map: Some(capacity()),
        deadline: Timeout::parse("1h").expect("a duration"),
        stop_timeout: None,
    }
}

fn exit(cause: ExitCause) -> Finished {
    Finished {
        result_encoding: None,
        job: JOB,
        lease: LeaseId(7),
        exit: Exit { cause, code: -1, signal: Some(9) },
        result: None,
        usage: None,
        output: None,
        error_line: None,
    }
}

fn traits() -> ActionTraits {
    ActionTraits {
        on_worker_loss: OnWorkerLoss::Abandon,
        backoff: Backoff::constant(Span::from_ms(1_500)),
        has_children: true,
        disconnect_timeout: None,
        concurrency: 0,
        process_key: 0,
    }
}

/// Returns an action offer with every first-level field set.
fn full_offer() -> ActionOffer {
    let declared = Declaration {
        description: "a file".to_owned(),
        is_required: true,
        default: Some(String::new()),
        bytes_max: Some(200),
        minimum: Some(-5),
        maximum: Some(i64::MAX),
        values: vec!["a".to_owned(), String::new()],
        pattern: Some("[a-z]+".to_owned()),
    };
    let backoff = Backoff {
        factor_percent: 200,
        max: Some(Span::from_ms(60_000)),
        jitter_percent: 50,
        ..traits().backoff
    };
    ActionOffer {
        traits: ActionTraits { backoff, ..traits() },
        description: "encodes".to_owned(),
        tags: [].into(),
        values: stint_core::ValueRules::default(),
        defaults: JobOptions {
            deadline: Timeout::parse("1h").expect("a duration"),
            stop_timeout: Timeout::parse("5s").expect("a duration"),
            retries: Some(3),
            capacity_map: Some(capacity()),
        },
        declarations: Declarations {
            parameters: [("in".to_owned(), declared)].into(),
            is_closed: true,
        },
        placement: None,
        workflow: None,
        trigger: None,
    }
}

fn actions() -> std::collections::BTreeMap<ActionName, ActionOffer> {
    [("encode".into(), traits().into()), ("mix".into(), full_offer())].into()
}

/// Returns the name of a command. When you add a command here, add a sample below.
pub(crate) fn command_name(command: &Command) -> &'static str {
    match command {
        Command::Tick => "tick",
        Command::Submit(_) => "submit",
        Command::Cancel { .. } => "cancel",
        Command::Correct { .. } => "correct",
        Command::Update { .. } => "update",
        Command::ForceCancel { .. } => "force_cancel",
        Command::Decide { .. } => "decide",
        Command::ReportFullTeams(_) => "report_full_teams",
        Command::EndWaits(_) => "end_waits",
        Command::Backfill(_) => "backfill",
        Command::Secrets(_) => "secrets",
        Command::Delete { .. } => "delete",
        Command::Bulk(bulk) => match **bulk {
            Bulk::Cancel(_) => "bulk_cancel",
            Bulk::Delete(_) => "bulk_delete",
            Bulk::Retry(_) => "bulk_retry",
            Bulk::Dismiss(_) => "dismiss",
        },
        Command::PauseQueue { .. } => "pause_queue",
        Command::ResumeQueue { .. } => "resume_queue",
        Command::StartMaintenance(_) => "start_maintenance",
        Command::EndMaintenance { .. } => "end_maintenance",
        Command::SetCapacity { .. } => "set_capacity",
        Command::Drain { .. } => "drain",
        Command::Resume { .. } => "resume",
        Command::ReportProgress { .. } => "report_progress",
        Command::ReportLateStart { .. } => "report_late_start",
        Command::GiveToken { .. } => "give_token",
        Command::NumberChildren { .. } => "number_children",
        Command::ReportWaits(_) => "report_waits",
        Command::Register(_) => "register",
        Command::Offer(_) => "offer",
        Command::Confirm { .. } => "confirm",
        Command::Heartbeat { .. } => "heartbeat",
        Command::Claim { .. } => "claim",
        Command::AppendLines { .. } => "append_lines",
        Command::Finish { .. } => "finish",
        Command::Leave { .. } => "leave",
        Command::Expire { .. } => "expire",
        Command::Disconnect(_) => "disconnect",
        Command::PutCron(_) => "put_cron",
        Command::DeleteCron { .. } => "delete_cron",
        Command::Fire(_) => "fire",
        Command::PauseCron { .. } => "pause_cron",
        Command::ResumeCron { .. } => "resume_cron",
        Command::RunCron { .. } => "run_cron",
        Command::PutActionConfig(_) => "put_action_config",
        Command::DeleteActionConfig { .. } => "delete_action_config",
        Command::SubmitAll(_) => "submit_all",
        Command::Renew(_) => "renew",
        Command::ReportSaturation { .. } => "report_saturation",
        Command::RemoteWorkers(_) => "machines",
        Command::Declare(_) => "declare",
        Command::Report { .. } => "report",
        Command::ReportConditions(_) => "report_conditions",
        Command::SetCheckSecret { .. } => "set_check_secret",
        Command::TestNotifier { .. } => "test_notifier",
        Command::PutSettings(_) => "put_settings",
        Command::Close { .. } => "close",
        Command::ResetAdmin { .. } => "reset_admin",
        Command::ResetAfterRecovery => "refound",
        Command::ResetTime(_) => "reset_time",
        Command::RedateJobs(_) => "redate_jobs",
        Command::RaiseLevel { .. } => "raise_level",
        Command::CreateToken(_) => "create_token",
        Command::RevokeToken { .. } => "revoke_token",
        Command::Compact(_) => "compact",
        Command::Members(change) => members_change_name(change),
    }
}

fn members_change_name(change: &MembersChange) -> &'static str {
    match change {
        MembersChange::Invite { .. } => "members_invite",
        MembersChange::Join { .. } => "members_join",
        MembersChange::Remove { .. } => "members_remove",
        MembersChange::Lead { .. } => "members_lead",
        MembersChange::RevokeInvitation { .. } => "members_revoke_invitation",
        MembersChange::RotateAuthority => "members_rotate_authority",
        MembersChange::Assign { .. } => "members_assign",
        MembersChange::Forget { .. } => "members_forget",
    }
}

pub(crate) const COMMANDS: usize = 42;

pub(crate) fn commands() -> Vec<Command> {
    [job_commands(), queue_commands(), cluster_commands(), worker_commands(), members::changes()]
        .concat()
}

/// Returns the commands for draining workers and for child job tokens.
fn worker_commands() -> Vec<Command> {
    let worker = worker_id();
    vec![
        Command::Drain { worker, limit: Some(Span::from_ms(60_000)) },
        Command::Resume { worker },
        Command::GiveToken {
            worker,
            epoch: Epoch(3),
            job: JOB,
            lease: LeaseId(7),
            hash: TokenHash([8; 32]),
            submits: [].into(),
        },
    ]
}

fn cluster_commands() -> Vec<Command> {
    vec![
        Command::PutSettings(SettingsChange {
            job_history_compaction_enabled: Change::To(true),
            job_history_to_keep: Change::To(None),
            job_history_max_age: Change::Keep,
            compaction_cron: None,
            forget_workers_after: Change::Keep,
        }),
        Command::Close { hash: TokenHash([4; 32]) },
        Command::ResetAdmin { hash: TokenHash([7; 32]) },
        Command::ResetAfterRecovery,
        Command::RaiseLevel { to: Level::FIRST },
        Command::CreateToken(Box::new(NewToken {
            user: "ann".to_owned(),
            role: Some(Role::Operator),
            grants: stint_core::Grants::default(),
            sign_in: None,
            hash: TokenHash([5; 32]),
            expires_at: Some(Timestamp::from_ms(1_700_000_002_000)),
            description: "deploys".to_owned(),
        })),
        Command::RevokeToken { id: TokenId::from_bytes([6; 16]) },
        Command::Compact(Box::new(Compaction {
            worker: worker_id(),
            epoch: Epoch(3),
            job: JOB,
            lease: LeaseId(7),
            by: Retention { to_keep: Some(10_000), max_age: Some(Span::from_ms(3_600_000)) },
            jobs: vec![JobId::from_bytes([1; 16]), JOB],
        })),
    ]
}

/// Returns the bulk and queue commands.
fn queue_commands() -> Vec<Command> {
    let retry = NewJob {
        id: JobId::from_bytes([8; 16]),
        id_sequence: 301,
        spec: spec(),
        scheduled_at: None,
        retries: Some(2),
        policy: policy(),
        retry_from: Some(JOB),
        retry_chain: None,
        parent: None,
        start: None,
        extra: None,
        origin: None,
    };
    vec![
        Command::Bulk(Box::new(Bulk::Cancel(vec![JOB, JobId::from_bytes([1; 16])]))),
        Command::Bulk(Box::new(Bulk::Delete(vec![JOB]))),
        Command::Bulk(Box::new(Bulk::Retry(vec![retry]))),
        Command::PauseQueue {
            action: "encode".into(),
            by: "ann".to_owned(),
            reason: "the disk is full".to_owned(),
        },
        Command::ResumeQueue { action: "encode".into() },
    ]
}

fn policy() -> Policy {
    Policy {
        priority: Priority::new(70).expect("a level"),
        unique_key: Some("nightly".to_owned()),
        expires_at: Some(Timestamp::from_ms(1_700_000_005_000)),
        ..Policy::default()
    }
}

fn job_commands() -> Vec<Command> {
    let (worker, epoch, job) = (worker_id(), Epoch(3), JOB);
    let line = |stream, text: &str| Line { stream, text: text.to_owned() };
    vec![
        Command::Tick,
        Command::Submit(NewJob {
            scheduled_at: Some(Timestamp::from_ms(0)),
            retries: Some(2),
            parent: Some(Parent { job: JobId::from_bytes([9; 16]), lease: LeaseId(7) }),
            ..NewJob::new(job, 300, spec())
        }),
        Command::Cancel { job },
        Command::Delete { job },
        Command::SetCapacity { worker, capacity: capacity() },
        Command::Register(Registration {
            previous: stint_core::Previous::default(),
            worker,
            incarnation: Incarnation(u64::MAX),
            capacity: capacity(),
            actions: [("encode".into(), traits().into())].into(),
            ttl: Span::from_ms(10_000),
            profile: None,
        }),
        Command::Offer(Box::new(Offer {
            worker,
            epoch,
            number: 3,
            capacity: capacity(),
            actions: actions(),
            declared: None,
            profile: None,
        })),
        Command::Confirm { worker, epoch },
        Command::Heartbeat { worker, epoch },
        Command::claim(worker, epoch, 16),
        Command::AppendLines {
            worker,
            epoch,
            job,
            lease: LeaseId(7),
            first: 5,
            lines: vec![
                line(Stream::Out, "out"),
                line(Stream::Err, ""),
                line(Stream::Note, "\u{fffd}"),
            ]
            .into(),
        },
        Command::Finish {
            worker,
            epoch,
            runs: vec![
                exit(ExitCause::Own),
                exit(ExitCause::Canceled),
                exit(ExitCause::Deadline),
                exit(ExitCause::Shutdown),
                exit(ExitCause::CouldNotStart("no such file".to_owned())),
                exit(ExitCause::AskedToWait(Span::from_ms(2_500))),
            ],
            claim: None,
        },
        Command::Leave { worker, epoch },
        Command::Expire { worker, epoch, renewal: 12 },
    ]
    .into_iter()
    .chain(settings())
    .collect()
}

pub(crate) fn job() -> Job {
    let ends = [
        AttemptEnd::Exited(-3),
        AttemptEnd::Signaled(9),
        AttemptEnd::DeadlineExceeded,
        AttemptEnd::Canceled,
        AttemptEnd::CouldNotStart("why".to_owned()),
        AttemptEnd::WorkerDead,
        AttemptEnd::WorkerShutdown,
    ];
    let attempt = |(end, number): (Option<AttemptEnd>, u32)| Attempt {
        number,
        worker: worker_id(),
        host: String::new(),
        epoch: Epoch(3),
        lease: LeaseId(u64::from(number) + 100),
        traits: traits(),
        started_at: Timestamp::from_ms(1_700_000_000_100),
        end: end.map(|end| (Timestamp::from_ms(1_700_000_000_200), end)),
        usage: None,
    };
    Job {
        is_delayed: false,
        id: JOB,
        retry_from: JobId::from_bytes([1; 16]),
        spec: spec(),
        status: Status::Running,
        sequence: 44,
        created_at: Timestamp::from_ms(1_700_000_000_000),
        scheduled_at: Timestamp::from_ms(1_700_000_000_050),
        last_updated: Timestamp::from_ms(1_700_000_000_100),
        retries_left: 1,
        retries_total: 3,
        from_config: ["in".to_owned()].into_iter().collect(),
        submitter: None,
        defaulted: [DefaultedField::Deadline, DefaultedField::Retries].into_iter().collect(),
        policy: policy(),
        extra: JobExtra {
            flow: None,
            worker: Some(worker_id()),
            cron: Some(CronLink {
                id: CronId::from_bytes([2; 16]),
                tick: Some(Timestamp::from_ms(1_700_000_000_000)),
            }),
            delete_requested: true,
            cancel_requested: true,
            reclaims: 2,
            attempt_count: 8,
            attempts: ends.into_iter().map(Some).chain([None]).zip(1..).map(attempt).collect(),
            line_count: 1_000_000,
            parent: Some(JobId::from_bytes([9; 16])),
            children: Children { total: 5, left: 2, failed: 1 },
            ending: Some(Ending::Final(Status::Cancel)),
            token: Some(TokenHash([8; 32])),
            is_expired: true,
            retried_by: Some(JobId::from_bytes([8; 16])),
            ..JobExtra::default()
        }
        .into(),
    }
}

/// Returns the parts of a checkpoint header. Jobs are stored in chunks and are left out.
pub(crate) fn parts() -> Parts {
    let worker = |status| Worker {
        inherited_up_to: LeaseId(0),
        claims: stint_core::Claims::default(),
        id: worker_id(),
        epoch: Epoch(3),
        incarnation: Incarnation(5),
        status,
        is_confirmed: true,
        actions: actions().into(),
        declared: None,
        offer_number: 3,
        saturated: None,
        capacity_declared: capacity(),
        capacity_set: Some(CapacityMap::default()),
        capacity_in_use: capacity(),
        runs: [(JOB, LeaseId(7))].into(),
        ttl: Span::from_ms(10_000),
        renewal: 12,
        heartbeat_expiration: Timestamp::from_ms(1_700_000_010_000),
        draining: Some(Draining {
            since: Timestamp::from_ms(1_700_000_000_000),
            stops_at: Some(Timestamp::from_ms(1_700_000_060_000)),
        }),
        remote: None,
        profile: None,
    };
    let statuses = [WorkerStatus::Running, WorkerStatus::Dead, WorkerStatus::Shutdown];
    Parts {
        now: Timestamp::from_ms(1_700_000_000_000),
        sequence: 1_000,
        last_lease: LeaseId(9),
        last_job: 77,
        due_cursor: ListKey { scheduled_at: Timestamp::from_ms(1_700_000_000_000), id: JOB },
        workers: statuses.into_iter().map(worker).map(Arc::new).collect(),
        recently_ended_floor: 4,
        invitations: members::invitations(),
        removed: vec![worker_id()],
        ..Parts::default()
    }
}
