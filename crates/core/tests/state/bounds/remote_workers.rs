//! Admitting, revoking and forgetting remote workers.

use stint_core::RemoteWorkerRefusal::{
    BadInvitation, DuplicateInvitation, Forgotten, IdInUse, InvitationExpired, InvitationUsedUp,
    NoSuchInvitation, NotRemote, Revoked,
};
use stint_core::{
    ActionOffer, Change, Command, Epoch, Event, Level, MembersChange, Refusal, RemoteWorkersChange,
    Reply, SettingsChange, Timeout, Timestamp, TokenHash, limits,
};

use super::cluster::{ACTION, Cluster, job, new_job, number, registration, worker};
use super::fleet::{OPEN, admit, invite, labels, revoke};

#[test]
fn invitations_enforce_their_uses_and_expiry() {
    let mut cluster = Cluster::fleet(&[""]);
    let [once, brief, other] = [2, 3, 4].map(|byte| TokenHash([byte; 32]));
    cluster.ok(Command::Register(registration(9)));
    cluster.ok(invite(once, "zone=eu", 1, 9_000));
    cluster.ok(invite(brief, "", 1, 2_000));
    cluster.now_ms = 2_000;
    for command in [admit(once, 2, 7), admit(once, 2, 7), invite(once, "zone=eu", 1, 9_000)] {
        cluster.ok(command);
    }
    let join = MembersChange::Join {
        hash: once,
        replica: worker(1),
        disk: [0; 16],
        newest_level: Level::NEWEST,
    };
    for (command, refusal) in [
        (admit(once, 3, 7), InvitationUsedUp { uses: 1 }),
        (admit(brief, 3, 7), InvitationExpired(Timestamp::from_ms(2_000))),
        (admit(other, 2, 8), NoSuchInvitation),
        (admit(OPEN, 2, 8), IdInUse(worker(2))),
        (admit(OPEN, 9, 8), IdInUse(worker(9))),
        (Command::Members(Box::new(join)), IdInUse(worker(1))),
        (invite(once, "", 1, 9_000), DuplicateInvitation),
        (invite(other, "", 0, 9_000), BadInvitation),
        (invite(other, "", 1, 2_000), BadInvitation),
        (invite(other, "", 1, u64::MAX), BadInvitation),
        (revoke(9), NotRemote(worker(9))),
    ] {
        assert_eq!(cluster.apply(command).reply, Err(refusal.into()));
    }
    let reply = cluster.apply(invite(other, "a&b", 1, 9_000)).reply;
    assert!(matches!(reply, Err(Refusal::BadLabels(_))), "{reply:?}");
    cluster.boot(2, "zone=us gpu");
    let remote = cluster.state.worker(worker(2)).unwrap();
    assert_eq!((remote.labels(), remote.label("zone")), (labels("zone=eu gpu"), Some("eu")));
    cluster.check();
}

#[test]
fn a_revoked_worker_keeps_jobs_until_its_lease_expires() {
    let mut cluster = Cluster::fleet(&["", ""]);
    cluster.submit(new_job(1));
    cluster.claim_for(1, 1);
    cluster.ok(revoke(1));
    let no = Refusal::from(Revoked(worker(1)));
    let renew = Command::Renew(vec![(worker(1), Epoch(1)), (worker(2), Epoch(1))]);
    assert_eq!(cluster.ok(renew).0, Reply::Renewed(vec![Err(no.clone()), Ok(())]));
    let all = [
        cluster.ending(job(1), 0),
        Command::claim(worker(1), Epoch(1), 1),
        Command::Register(cluster.registration_of(1, "", 1)),
        admit(OPEN, 1, 0),
    ];
    for command in all.clone() {
        assert_eq!(cluster.apply(command).reply, Err(no.clone()));
    }
    assert_eq!(cluster.claim_for(2, 1), []);
    cluster.ok(cluster.expiry(1));
    assert_eq!(cluster.claim_for(2, 1), [job(1)]);
    for command in all {
        assert_eq!(cluster.apply(command).reply, Err(no.clone()));
    }
    cluster.ok(revoke(1));
    assert_eq!(cluster.state.workers().len(), 1);
}

#[test]
fn expiry_frees_the_jobs_of_a_revoked_unconfirmed_worker() {
    let mut cluster = Cluster::fleet(&["", ""]);
    cluster.submit(new_job(1));
    cluster.claim_for(1, 1);
    cluster.ok(cluster.expiry(1));
    cluster.ok(Command::Register(cluster.registration_of(1, "", 1)));
    cluster.ok(revoke(1));
    let confirm = Command::Confirm { worker: worker(1), epoch: Epoch(2) };
    assert_eq!(cluster.apply(confirm).reply, Err(Revoked(worker(1)).into()));
    assert_eq!(cluster.claim_for(2, 1), []);

    cluster.ok(cluster.expiry(1));

    assert_eq!(cluster.claim_for(2, 1), [job(1)]);
    cluster.check();
}

#[test]
fn a_copied_identity_waits_for_the_original_lease() {
    let mut cluster = Cluster::fleet(&[""]);
    cluster.boot(1, "");
    let mut copy = cluster.registration_of(1, "", 2);
    copy.previous.epoch = cluster.epoch(1);
    let copy = Command::Register(copy);
    assert_eq!(cluster.apply(copy.clone()).reply, Err(Refusal::WorkerInUse(worker(1))));
    cluster.ok(cluster.expiry(1));
    cluster.ok(copy);
    let stranger = Command::Register(cluster.registration_of(2, "", 2));
    assert_eq!(cluster.apply(stranger).reply, Err(Refusal::NoSuchWorker(worker(2))));
}

#[test]
fn a_remote_worker_cannot_override_a_replica_action() {
    let mut cluster = Cluster::fleet(&[""]);
    cluster.rule([stint_core::DeclaredChange::RemoveAction { name: ACTION.into() }]);
    cluster.ok(Command::Register(registration(9)));
    let mut new = cluster.registration_of(1, "", 1);
    let own = ActionOffer { description: "mine".into(), ..ActionOffer::default() };
    new.actions = [(ACTION.into(), own)].into();
    new.previous.epoch = cluster.epoch(1);
    cluster.ok(Command::Register(new));
    assert_eq!(cluster.state.offer(ACTION), Some(&ActionOffer::default()));
}

#[test]
fn a_forgotten_worker_can_join_again() {
    let mut cluster = Cluster::fleet(&["", ""]);
    cluster.ok(Command::Register(registration(9)));
    let forget_workers_after = Change::To(Timeout::parse("1h").unwrap());
    cluster.ok(Command::PutSettings(SettingsChange { forget_workers_after, ..Default::default() }));
    cluster.now_ms = 100_000_000;
    cluster.ok(cluster.expiry(1));
    cluster.ok(cluster.expiry(9));
    assert!(
        matches!(&cluster.at_deadline()[..], [Event::WorkerRemoved(gone)] if gone.id == worker(1))
    );
    assert_eq!((cluster.now_ms, cluster.state.next_deadline()), (103_600_000, None));
    let back = Command::Register(cluster.registration_of(1, "", 1));
    assert_eq!(cluster.apply(back.clone()).reply, Err(Forgotten(worker(1)).into()));
    cluster.ok(admit(OPEN, 1, 0));
    cluster.ok(back);
    cluster.check();
}

#[test]
fn remote_workers_survive_a_restore_from_an_old_backup() {
    let mut cluster = Cluster::fleet(&["", "", ""]);
    cluster.ok(revoke(3));
    cluster.ok(Command::ResetAfterRecovery);
    cluster.now_ms += 2 * limits::FORGET_WORKERS_DEFAULT.as_ms();
    cluster.boot(1, "");
    assert_eq!(cluster.state.workers().len(), 2);
    assert_eq!(cluster.apply(admit(OPEN, 4, 0)).reply, Err(NoSuchInvitation.into()));
    cluster.at_deadline();
    assert_eq!(cluster.state.workers().len(), 1);
}

#[test]
fn remote_workers_leave_slots_for_replicas() {
    let limit = limits::WORKERS_MAX - limits::WORKERS_RESERVED;
    let mut cluster = Cluster::fleet(&[]);
    for remote in 1..=number(limit) {
        cluster.ok(admit(OPEN, remote, 0));
    }
    assert_eq!(cluster.apply(admit(OPEN, 9_999, 0)).reply, Err(Refusal::TooManyWorkers { limit }));
    cluster.ok(Command::Register(registration(9_999)));
    let renewals = vec![(worker(1), Epoch(1)); limits::WORKERS_MAX + 1];
    cluster.assert_over_limit("renewals", Command::Renew(renewals));
    assert_eq!(cluster.at_deadline().len(), limits::FORGOTTEN_PER_ENTRY_MAX);
}

fn enroll_ephemeral(number: u64) -> Command {
    Command::RemoteWorkers(Box::new(RemoteWorkersChange::Enroll {
        invitation: None,
        worker: worker(number),
        token: TokenHash([0; 32]),
        is_ephemeral: true,
    }))
}

#[test]
fn ephemeral_workers_are_forgotten_early() {
    let mut cluster = Cluster::fleet(&[""]);
    for remote in 2..=4 {
        cluster.ok(enroll_ephemeral(remote));
    }
    cluster.boot(2, "");
    cluster.boot(3, "");
    for remote in [1, 2] {
        cluster.ok(Command::Leave { worker: worker(remote), epoch: cluster.epoch(remote) });
    }
    cluster.ok(cluster.expiry(3));
    for (at_ms, remaining) in [(2_000, vec![1, 3, 4]), (181_000, vec![1])] {
        cluster.at_deadline();
        cluster.check();
        let listed: Vec<_> = cluster.state.workers().map(|one| one.id.get()).collect();
        assert_eq!((cluster.now_ms, listed), (at_ms, remaining));
    }
}

#[test]
fn turnover_does_not_undo_a_revocation() {
    let mut cluster = Cluster::fleet(&[]);
    cluster.ok(enroll_ephemeral(1));
    cluster.ok(revoke(1));
    for remote in 2..number(limits::REMOVED_WORKERS_MAX) + 4 {
        cluster.now_ms += limits::EPHEMERAL_ABSENCE_MAX.as_ms();
        cluster.ok(enroll_ephemeral(remote));
    }
    assert_eq!(cluster.state.workers().len(), 1);
    assert_eq!(cluster.apply(enroll_ephemeral(1)).reply, Err(Revoked(worker(1)).into()));
}

#[test]
fn the_latest_host_names_outlive_their_workers() {
    let mut cluster = Cluster::fleet(&[]);
    for remote in 1..=number(limits::FORMER_HOSTS_MAX) + 1 {
        cluster.ok(admit(OPEN, remote, 0));
        cluster.boot(remote, &format!("host=h{remote}"));
        cluster.ok(Command::Leave { worker: worker(remote), epoch: cluster.epoch(remote) });
        cluster.ok(revoke(remote));
    }
    cluster.ok(Command::ResetAfterRecovery);
    cluster.check();
    assert_eq!(cluster.state.workers().len(), 0);
    assert_eq!([1, 2].map(|id| cluster.state.host_of_worker(worker(id))), [None, Some("h2")]);
}
