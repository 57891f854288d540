//! Samples for feature level 5: remote workers, placement, results and batches.

use std::sync::Arc;

use stint_core::{
    ActionOffer, Change, Command, Declare, DeclaredChange, DeclaredOffer, Epoch, Fencing,
    JobResult, JobSpec, Labels, NewJob, Parts, Placement, Prefer, Profile, Refusal, RemoteIdentity,
    RemoteWorkerRefusal, RemoteWorkersChange, RemovedWorker, Skip, SkipReason, State, TickOutcome,
    TickRecord, Timeout, Timestamp, TokenHash, WorkerInvitation,
};

use super::{JOB, worker_id};

const HASH: TokenHash = TokenHash([8; 32]);
const TOKEN: TokenHash = TokenHash([9; 32]);
const AT: Timestamp = Timestamp::from_ms(1_700_000_600_000);

fn labels() -> Labels {
    [("zone".into(), "eu".into()), ("spot".into(), String::new())].into()
}

fn placement(prefer: Prefer) -> Arc<Placement> {
    let worker = (prefer == Prefer::Same).then(worker_id);
    Arc::new(Placement { selector: "zone != us".parse().ok(), prefer: Some(prefer), worker })
}

fn profile() -> Arc<Profile> {
    let (version, warnings) = ("0.2.0".into(), vec!["no cgroups".into()]);
    Arc::new(Profile {
        labels: labels(),
        runs_max: 4,
        version,
        warnings,
        place: 77,
        ..Profile::default()
    })
}

pub(crate) fn registration_with(fencing: Fencing) -> Command {
    let found = super::commands().into_iter().find(|it| matches!(it, Command::Register(_)));
    let Some(Command::Register(mut new)) = found else { panic!("no sample of a registration") };
    new.profile = Some(Arc::new(Profile { fencing, ..Profile::default() }));
    Command::Register(new)
}

/// Returns the admission of an ephemeral worker, and a state that has one.
pub(crate) fn ephemeral() -> (Command, Parts) {
    let change = RemoteWorkersChange::Enroll {
        invitation: Some(HASH),
        worker: worker_id(),
        token: TOKEN,
        is_ephemeral: true,
    };
    let mut parts = parts();
    let remote = Arc::make_mut(&mut parts.workers[0]).remote.as_mut().unwrap();
    Arc::make_mut(remote).is_ephemeral = true;
    (Command::RemoteWorkers(Box::new(change)), parts)
}

fn placed(prefer: Prefer) -> NewJob {
    let mut new = NewJob::new(JOB, 300, JobSpec::of("encode"));
    new.policy.placement = Some(placement(prefer));
    new
}

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let (machines, worker) = (|change| Command::RemoteWorkers(Box::new(change)), worker_id());
    let invite =
        RemoteWorkersChange::Invite { hash: HASH, labels: labels(), uses: 3, expires_at: AT };
    let offer = ActionOffer { placement: Some(placement(Prefer::Pack)), ..ActionOffer::default() };
    let (name, definition) = ("mix".into(), String::new());
    let changes = vec![DeclaredChange::PutAction { name, definition, offer: Box::new(offer) }];
    let mut all = vec![
        ("invite", machines(invite)),
        ("admit", machines(RemoteWorkersChange::Admit { invitation: HASH, worker, token: TOKEN })),
        ("revoke", machines(RemoteWorkersChange::Revoke { worker })),
        ("renew", Command::Renew(vec![(worker, Epoch(3)), (worker, Epoch(4))])),
        ("submit", Command::Submit(placed(Prefer::Spread))),
        ("submit_all", Command::SubmitAll(Prefer::ALL.map(placed).into())),
        ("declare", Command::Declare(Box::new(Declare { set: "a".into(), revision: 7, changes }))),
    ];
    for mut command in super::commands() {
        if let Command::Register(new) = &mut command {
            new.profile = Some(profile());
        } else if let Command::Offer(new) = &mut command {
            new.profile = Some(profile());
        } else if let Command::Finish { runs, .. } = &mut command {
            runs[0].result = Some(Arc::new(JobResult::Inline("42".into())));
        } else if let Command::PutCron(new) = &mut command {
            new.policy.everywhere = true;
        } else if let Command::PutSettings(change) = &mut command {
            change.forget_workers_after = Change::To(Timeout::parse("1h").unwrap());
        } else {
            continue;
        }
        all.push((super::command_name(&command), command));
    }
    all
}

pub(crate) fn parts() -> Parts {
    let mut job = super::job();
    let result = JobResult::Reference { location: "/r/1".into(), bytes: 70_000, sha256: [5; 32] };
    (job.extra_mut().result, job.policy.placement) =
        (Some(Arc::new(result)), Some(placement(Prefer::Same)));
    let mut worker = Arc::unwrap_or_clone(super::parts().workers.remove(0));
    let machine = RemoteIdentity {
        token: TOKEN,
        labels: labels(),
        joined_at: AT,
        is_revoked: true,
        readmitted_to: None,
        is_ephemeral: false,
    };
    (worker.remote, worker.profile) = (Some(Arc::new(machine)), Some(profile()));
    worker.declared = Some(DeclaredOffer::default());
    let invitation =
        WorkerInvitation { hash: HASH, labels: labels(), uses: 3, used: 2, expires_at: AT };
    let mut parts = Parts {
        jobs: vec![Arc::new(job)],
        workers: vec![Arc::new(worker)],
        crons: vec![Arc::new(cron())],
        worker_invitations: vec![invitation],
        removed_workers: vec![RemovedWorker { id: worker_id(), is_revoked: true }],
        reserved: [("mix".into(), AT)].into(),
        last_workers: [("mix".into(), worker_id())].into(),
        ..Parts::default()
    };
    parts.settings.forget_workers_after = Timeout::parse("1h").unwrap();
    parts
}

/// Returns a cron with one skipped tick for each worker-related reason.
pub(super) fn cron() -> stint_core::Cron {
    let mut state = State::default();
    for (_, mut command) in commands() {
        if let Command::PutCron(new) = &mut command {
            new.spec = JobSpec::of("noop");
            state.apply(AT, command).reply.unwrap();
        }
    }
    let mut cron = Arc::unwrap_or_clone(state.parts().crons.remove(0));
    for reason in [SkipReason::WorkerGone, SkipReason::WorkerDraining, SkipReason::NoWorker] {
        let (fate, worker) = (TickOutcome::Skipped(Skip { reason, job: None }), Some(worker_id()));
        let record = TickRecord { first: AT, last: AT, count: 1, at: AT, fate, worker };
        cron.history.records.push_back(record);
    }
    cron
}

pub(super) const fn refusal_number(refusal: &RemoteWorkerRefusal) -> usize {
    match refusal {
        RemoteWorkerRefusal::NoSuchInvitation => 0,
        RemoteWorkerRefusal::InvitationExpired(_) => 1,
        RemoteWorkerRefusal::InvitationUsedUp { .. } => 2,
        RemoteWorkerRefusal::BadInvitation => 3,
        RemoteWorkerRefusal::DuplicateInvitation => 4,
        RemoteWorkerRefusal::TooManyInvitations => 5,
        RemoteWorkerRefusal::IdInUse(_) => 6,
        RemoteWorkerRefusal::Revoked(_) => 7,
        RemoteWorkerRefusal::Forgotten(_) => 8,
        RemoteWorkerRefusal::NotRemote(_) => 9,
    }
}

pub(super) fn refusals() -> Vec<Refusal> {
    vec![
        Refusal::WorkerInUse(worker_id()),
        Refusal::BadLabels("too many".into()),
        Refusal::NoWorkerFor("mix".into()),
        Refusal::InBatch { index: 7, refusal: Box::new(Refusal::IdTaken(JOB)) },
        RemoteWorkerRefusal::NoSuchInvitation.into(),
        RemoteWorkerRefusal::InvitationExpired(AT).into(),
        RemoteWorkerRefusal::InvitationUsedUp { uses: 3 }.into(),
        RemoteWorkerRefusal::BadInvitation.into(),
        RemoteWorkerRefusal::DuplicateInvitation.into(),
        RemoteWorkerRefusal::TooManyInvitations.into(),
        RemoteWorkerRefusal::IdInUse(worker_id()).into(),
        RemoteWorkerRefusal::Revoked(worker_id()).into(),
        RemoteWorkerRefusal::Forgotten(worker_id()).into(),
        RemoteWorkerRefusal::NotRemote(worker_id()).into(),
        Refusal::WorkerAlive(worker_id()),
    ]
}
