//! One sample of each refusal.

use stint_core::{CronKey, Epoch, LeaseId, Quota, Refusal, RuleKey, Timestamp, TokenId};

use super::{JOB, machines, members, worker_id};

/// Returns the index of a refusal's sample.
pub(crate) fn refusal_number(refusal: &Refusal) -> usize {
    match refusal {
        Refusal::NoSuchJob(_) => 0,
        Refusal::NoSuchWorker(_) => 1,
        Refusal::NoSuchAction(_) => 2,
        Refusal::IdTaken(_) => 3,
        Refusal::SubmitTooLate(_) => 4,
        Refusal::QueueFull { .. } => 5,
        Refusal::TooManyShapes { .. } => 6,
        Refusal::OverLimit { .. } => 7,
        Refusal::LeaseTooShort { .. } => 8,
        Refusal::StaleLease { .. } => 9,
        Refusal::StaleEpoch { .. } => 10,
        Refusal::Renewed { .. } => 11,
        Refusal::NotConfirmed(_) => 12,
        Refusal::TooManyWorkers { .. } => 13,
        Refusal::LineGap { .. } => 14,
        Refusal::TooManyLines { .. } => 15,
        Refusal::NoSuchCron(_) => 16,
        Refusal::NoSuchActionConfig(_) => 17,
        Refusal::TooManyCrons { .. } => 18,
        Refusal::TooManyActionConfigs { .. } => 19,
        Refusal::NextRunTooEarly { .. } => 20,
        Refusal::NoSuchToken(_) => 21,
        Refusal::TokenTaken(_) => 22,
        Refusal::TooManyTokens { .. } => 23,
        Refusal::LastAdmin(_) => 24,
        Refusal::TokenExpiresTooEarly { .. } => 25,
        Refusal::BadUser(_) => 26,
        Refusal::ClusterIsOpen => 27,
        Refusal::NoMoreChildren(_) => 28,
        Refusal::TooManyChildren { .. } => 29,
        Refusal::BadParameter { .. } => 30,
        Refusal::RetentionChanged => 31,
        Refusal::QueueTooLarge { .. } => 32,
        Refusal::ExpiresTooEarly { .. } => 33,
        Refusal::NotFinished(_) => 34,
        Refusal::TooManyPausedQueues { .. } => 35,
        Refusal::TicksChanged(_) => 36,
        Refusal::DeclarationsChanged { .. } => 37,
        Refusal::Change { .. } => 38,
        Refusal::BuiltInAction(_) => 39,
        Refusal::BadCronName(_) => 40,
        Refusal::NoSuchCalendar { .. } => 41,
        Refusal::CalendarInUse { .. } => 42,
        Refusal::Undeclared(_) => 43,
        Refusal::Members(refused) => 44 + members::refusal_number(refused),
        Refusal::WorkerInUse(_) => 53,
        Refusal::BadLabels(_) => 54,
        Refusal::NoWorkerFor(_) => 55,
        Refusal::InBatch { .. } => 56,
        Refusal::RemoteWorkers(refused) => 57 + machines::refusal_number(refused),
        Refusal::WorkerAlive(_) => 67,
        Refusal::BadStep { .. } => 68,
        Refusal::BadRun { .. } => 69,
        Refusal::BadPredecessor { .. } => 70,
        Refusal::PredecessorEnded(_) => 71,
        Refusal::NotAwaitingApproval(_) => 72,
        Refusal::BeingResumed(_) => 74,
        Refusal::AlreadyHandled(_) => 86,
        Refusal::CredentialRetired => 87,
        Refusal::BackfillRunning(_) => 73,
        Refusal::NoSuchTeam(_) => 75,
        Refusal::TeamQueueFull { .. } => 76,
        Refusal::OverQuota { .. } => 85,
        Refusal::OutsideTeam { .. } => 77,
        Refusal::NoRole(_) => 78,
        Refusal::LogTimeChanged => 84,
        Refusal::Secrets(refused) => 79 + super::secrets::refusal_number(refused),
    }
}

pub(crate) const REFUSALS: usize = 89;

pub(crate) fn refusals() -> Vec<Refusal> {
    let (job, worker) = (JOB, worker_id());
    let (one, two) = (Timestamp::from_ms(1), Timestamp::from_ms(2));
    let mut all = vec![
        Refusal::NoSuchJob(job),
        Refusal::NoSuchWorker(worker),
        Refusal::NoSuchAction("encode".to_owned()),
        Refusal::IdTaken(job),
        Refusal::SubmitTooLate(job),
        Refusal::QueueFull { limit: 500 },
        Refusal::TooManyShapes { action: "encode".into(), limit: 10 },
        Refusal::OverLimit { what: "a name".into(), got: 2, limit: 1 },
        Refusal::LeaseTooShort { got: 1, limit: 500 },
        Refusal::StaleLease { job, lease: LeaseId(7) },
        Refusal::StaleEpoch { worker, epoch: Epoch(3) },
        Refusal::Renewed { worker, renewal: 12 },
        Refusal::NotConfirmed(worker),
        Refusal::TooManyWorkers { limit: 1_024 },
        Refusal::LineGap { job, expected: 5, got: 9 },
        Refusal::TooManyLines { job },
        Refusal::NoSuchCron("encode".into()),
        Refusal::NoSuchActionConfig("encode".to_owned()),
        Refusal::TooManyCrons { limit: 3 },
        Refusal::TooManyActionConfigs { limit: 4 },
        Refusal::NextRunTooEarly { next_run: Timestamp::from_ms(1), anchor: Timestamp::from_ms(2) },
        Refusal::NoSuchToken(TokenId::from_bytes([6; 16])),
        Refusal::TokenTaken(TokenId::from_bytes([6; 16])),
        Refusal::TooManyTokens { limit: 5 },
        Refusal::LastAdmin(TokenId::from_bytes([6; 16])),
        Refusal::TokenExpiresTooEarly { expires_at: one, now: two },
        Refusal::BadUser("a:b".to_owned()),
        Refusal::ClusterIsOpen,
        Refusal::NoMoreChildren(job),
        Refusal::TooManyChildren { root: job, limit: 6 },
        Refusal::BadParameter {
            action: "encode".into(),
            parameter: "in".to_owned(),
            problem: "is missing".to_owned(),
        },
        Refusal::RetentionChanged,
        Refusal::QueueTooLarge { limit: 268_435_456 },
        Refusal::ExpiresTooEarly { job, expires_at: one, due_at: two },
        Refusal::NotFinished(job),
        Refusal::TooManyPausedQueues { limit: 6 },
        Refusal::TicksChanged(CronKey { action: "encode".into(), name: Some("weekly".into()) }),
        Refusal::DeclarationsChanged { revision: 8 },
        Refusal::Change {
            of: "the action \"encode\"".to_owned(),
            refusal: Box::new(Refusal::OverLimit { what: "a name".into(), got: 2, limit: 1 }),
        },
        Refusal::BuiltInAction("sleep".to_owned()),
        Refusal::BadCronName("a b".to_owned()),
        Refusal::NoSuchCalendar { calendar: "feasts".to_owned(), cron: "encode".into() },
        Refusal::CalendarInUse {
            calendar: "feasts".to_owned(),
            cron: CronKey { action: "encode".into(), name: Some("weekly".into()) },
        },
        Refusal::Undeclared(RuleKey::Pool("database".to_owned())),
    ];
    all.extend(members::refusals().into_iter().chain(machines::refusals()));
    all.extend(super::workflows::refusals());
    all.push(Refusal::BackfillRunning("encode".into()));
    all.push(Refusal::BeingResumed(job));
    all.extend(of_teams());
    all.push(Refusal::NoRole("ann".to_owned()));
    all.extend(super::secrets::refusals());
    all.push(Refusal::LogTimeChanged);
    all.push(Refusal::OverQuota { team: "data".into(), quota: Quota::Jobs, needed: 3, limit: 2 });
    all.extend([Refusal::AlreadyHandled(job), Refusal::CredentialRetired]);
    all.push(Refusal::Members(stint_core::MembersRefusal::Standby(worker)));
    all
}

fn of_teams() -> [Refusal; 3] {
    let team = || "data".to_owned();
    [
        Refusal::NoSuchTeam(team()),
        Refusal::TeamQueueFull { team: team(), limit: 5 },
        Refusal::OutsideTeam { team: team(), what: "an action".to_owned() },
    ]
}
