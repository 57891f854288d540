//! Declarations apply atomically, jobs never run an outdated definition, and a removed action stays until its
//! jobs finish. Also tests the limits on declared actions.

use std::sync::Arc;

use stint_core::invariant::Violation;
use stint_core::{
    ActionConfig, ActionConfigId, ActionOffer, Backoff, Command, Declare, DeclaredChange,
    DeclaredOffer, Epoch, Event, Job, JobOptions, JobSpec, Level, NewJob, Offer, Refusal, Reply,
    Span, Timeout, WaitReason, limits,
};

use super::cluster::{
    Cluster, Corruption, assert_each_rejected, exit, job, new_cron, new_job, put_cron, worker,
};

const BACKUP: &str = "backup";

/// Returns a cluster that supports declarations. Its only worker offers `scan` locally.
fn cluster() -> Cluster {
    Cluster::with_worker(&[])
}

fn put(name: &str, definition: &str) -> DeclaredChange {
    put_offering(name, definition, ActionOffer::default())
}

fn put_offering(name: &str, definition: &str, offer: ActionOffer) -> DeclaredChange {
    let (name, definition) = (name.into(), definition.to_owned());
    DeclaredChange::PutAction { name, definition, offer: Box::new(offer) }
}

fn remove(name: &str) -> DeclaredChange {
    DeclaredChange::RemoveAction { name: name.into() }
}

fn cron_of(action: &str) -> DeclaredChange {
    let spec = JobSpec::of(action);
    DeclaredChange::PutCron(Box::new(stint_core::NewCron { spec, ..new_cron() }))
}

fn config_of(action: &str) -> DeclaredChange {
    DeclaredChange::PutActionConfig(ActionConfig {
        id: ActionConfigId::from_bytes([7; 16]),
        action: action.into(),
        parameters: None,
    })
}

fn declare(cluster: &Cluster, changes: Vec<DeclaredChange>) -> Command {
    let revision = cluster.state.revision();
    Command::Declare(Box::new(Declare { set: "jobs".into(), revision, changes }))
}

fn declared(cluster: &mut Cluster, changes: Vec<DeclaredChange>) -> Vec<Event> {
    let command = declare(cluster, changes);
    let (reply, events) = cluster.ok(command);
    assert_eq!(reply, Reply::Ok);
    cluster.check();
    events
}

fn of(n: u64, action: &str) -> NewJob {
    NewJob { spec: JobSpec::of(action), ..new_job(n) }
}

/// Reports that the worker has checked the declarations up to `number`, and which actions it refuses.
fn check_declared(cluster: &mut Cluster, number: u64, refused: &[&str]) {
    let known = cluster.state.worker(worker(1)).expect("it exists");
    let reason = |name: &&str| ((*name).to_owned(), "no program here".to_owned());
    let refused = Arc::new(refused.iter().map(reason).collect());
    cluster.ok(Command::Offer(Box::new(Offer {
        worker: worker(1),
        epoch: Epoch(1),
        number: known.offer_number + 1,
        capacity: known.capacity_declared.clone(),
        actions: (*known.actions).clone(),
        declared: Some(DeclaredOffer { number, refused, ..DeclaredOffer::default() }),
        profile: None,
    })));
    cluster.check();
}

fn accept_all_declared(cluster: &mut Cluster) {
    let number = cluster.state.declared_number();
    check_declared(cluster, number, &[]);
}

fn ids(jobs: &[Arc<Job>]) -> Vec<stint_core::JobId> {
    jobs.iter().map(|job| job.id).collect()
}

#[test]
fn a_job_waits_for_a_worker_with_the_current_definition() {
    let mut cluster = cluster();
    declared(&mut cluster, vec![put(BACKUP, "one")]);
    let first = cluster.submit(of(1, BACKUP));
    assert_eq!(ids(&cluster.claim(9)), [], "no worker has checked the definition");
    let why = cluster.state.why_waiting(&first);
    assert_eq!(why, Some(WaitReason::NoWorkerOffers(BACKUP.into())));
    accept_all_declared(&mut cluster);
    assert!(cluster.state.has_work_for(worker(1)));
    assert_eq!(ids(&cluster.claim(9)), [job(1)]);

    // A job submitted after a new definition must not run the previous one.
    let before = cluster.state.declared_number();
    declared(&mut cluster, vec![put(BACKUP, "two")]);
    cluster.submit(of(2, BACKUP));
    check_declared(&mut cluster, before, &[]);
    assert_eq!(ids(&cluster.claim(9)), [], "the worker has the previous definition");
    accept_all_declared(&mut cluster);
    assert_eq!(ids(&cluster.claim(9)), [job(2)]);
}

#[test]
fn changing_one_action_does_not_delay_another() {
    let mut cluster = cluster();
    declared(&mut cluster, vec![put(BACKUP, "one"), put("report", "one")]);
    accept_all_declared(&mut cluster);
    declared(&mut cluster, vec![put(BACKUP, "one"), put("report", "two")]);
    cluster.submit(of(1, BACKUP));
    cluster.submit(of(2, "report"));
    assert_eq!(ids(&cluster.claim(9)), [job(1)]);
}

#[test]
fn refused_and_local_actions_override_declared_ones() {
    let mut cluster = cluster();
    let slow = Backoff::constant(Span::from_ms(5_000));
    let traits = stint_core::ActionTraits { backoff: slow, ..Default::default() };
    declared(
        &mut cluster,
        vec![
            put(BACKUP, "one"),
            put_offering("scan", "one", traits.into()),
            put_offering("report", "one", traits.into()),
        ],
    );
    let number = cluster.state.declared_number();
    check_declared(&mut cluster, number, &[BACKUP, "scan"]);
    cluster.submit(of(1, BACKUP));
    cluster.submit(of(2, "scan"));
    cluster.submit(of(3, "report"));
    let claimed = cluster.claim(9);
    assert_eq!(ids(&claimed), [job(2), job(3)]);
    let backoffs =
        claimed.iter().map(|job| job.running_attempt().expect("the job is running").traits.backoff);
    assert_eq!(backoffs.collect::<Vec<_>>(), [Backoff::default(), slow]);
}

#[test]
fn a_declared_action_provides_job_defaults() {
    let mut cluster = cluster();
    let deadline = Timeout::parse("2h").expect("a duration");
    let defaults =
        JobOptions { deadline: deadline.clone(), retries: Some(2), ..JobOptions::default() };
    let offer = ActionOffer { defaults, ..ActionOffer::default() };
    declared(&mut cluster, vec![put_offering(BACKUP, "one", offer)]);
    let job = cluster.submit(of(1, BACKUP));
    assert_eq!((&job.spec.deadline, job.retries_total), (&deadline, 2));
}

#[test]
fn declarations_are_atomic() {
    let mut cluster = cluster();
    declared(&mut cluster, vec![put(BACKUP, "one"), put("busy", "one"), put("old", "one")]);
    declared(&mut cluster, vec![cron_of(BACKUP), config_of(BACKUP)]);
    cluster.submit(of(1, "busy"));
    cluster.submit(of(2, "old"));
    declared(&mut cluster, vec![remove("old")]);
    let before = cluster.state.parts();
    let changes = vec![
        put(BACKUP, "two"),
        put("report", "one"),
        cron_of("report"),
        config_of("report"),
        DeclaredChange::DeleteActionConfig { action: BACKUP.into() },
        DeclaredChange::DeleteCron { cron: BACKUP.into(), undecided: None },
        remove(BACKUP),
        remove("busy"),
        put("busy", "two"),
        put("old", "two"),
        cron_of("nobody's"),
    ];
    let command = declare(&cluster, changes);
    let outcome = cluster.apply(command);
    let refusal = Box::new(Refusal::NoSuchAction("nobody's".to_owned()));
    let of = "the cron of \"nobody's\"".to_owned();
    assert_eq!(outcome.reply, Err(Refusal::Change { of, refusal }));
    assert_eq!(outcome.events, []);
    let after = cluster.state.parts();
    assert_eq!(stint_core::Parts { sequence: before.sequence, ..after }, before);
    cluster.check();
}

#[test]
fn declarations_with_a_stale_revision_are_refused() {
    let mut cluster = cluster();
    let late = declare(&cluster, vec![put(BACKUP, "one")]);
    cluster.ok(put_cron(new_cron()));
    let refused = Err(Refusal::DeclarationsChanged { revision: cluster.state.revision() });
    assert_eq!(cluster.apply(late).reply, refused, "a cron was put in the meantime");
    let once = declare(&cluster, vec![put(BACKUP, "one")]);
    cluster.ok(once.clone());
    assert!(cluster.apply(once).reply.is_err(), "a duplicate proposal is refused");
    assert_eq!(declared(&mut cluster, vec![put(BACKUP, "one")]), [], "nothing to change");
}

#[test]
fn the_revision_stays_zero_below_level_3() {
    let mut cluster = Cluster::at_level(Level::FIRST, 1_000_000, &[]);
    cluster.ok(put_cron(new_cron()));
    assert_eq!(cluster.state.revision(), 0);
    cluster.ok(Command::RaiseLevel { to: Level::new(3) });
    cluster.ok(Command::DeleteCron { cron: "scan".into(), undecided: None });
    assert_eq!(cluster.state.revision(), 1);
}

#[test]
fn a_removed_action_stays_until_its_last_job_ends() {
    let mut cluster = cluster();
    declared(&mut cluster, vec![put(BACKUP, "one")]);
    accept_all_declared(&mut cluster);
    cluster.submit(NewJob { retries: Some(1), ..of(1, BACKUP) });
    declared(&mut cluster, vec![remove(BACKUP)]);
    let refused = cluster.apply(Command::Submit(of(2, BACKUP))).reply;
    assert_eq!(refused, Err(Refusal::NoSuchAction(BACKUP.to_owned())));
    let [first] = &cluster.claim(9)[..] else { panic!("the job that waited still runs") };
    cluster.finish(first, exit(1));
    assert_eq!(cluster.state.leaving_actions().len(), 1, "its retry still needs it");
    let [retry] = &cluster.claim(9)[..] else { panic!("the retry runs") };
    cluster.finish(retry, exit(0));
    assert_eq!(cluster.state.leaving_actions().len(), 0);
    cluster.check();

    cluster.ok(declare(&cluster, vec![put(BACKUP, "one")]));
    cluster.ok(declare(&cluster, vec![remove(BACKUP)]));
    assert_eq!(cluster.state.leaving_actions().len(), 0, "it had no jobs");
}

#[test]
fn a_removed_action_can_be_declared_again() {
    let mut cluster = cluster();
    declared(&mut cluster, vec![put(BACKUP, "one")]);
    cluster.submit(of(1, BACKUP));
    declared(&mut cluster, vec![remove(BACKUP)]);
    declared(&mut cluster, vec![put(BACKUP, "two")]);
    assert_eq!(cluster.state.leaving_actions().len(), 0);
    accept_all_declared(&mut cluster);
    assert_eq!(ids(&cluster.claim(9)), [job(1)]);
}

#[test]
fn a_built_in_action_cannot_be_declared() {
    let mut cluster = cluster();
    let refused = cluster.apply(declare(&cluster, vec![put("sleep", "one")])).reply.unwrap_err();
    assert!(refused.to_string().contains("built in"), "{refused}");
}

/// Applies changes that exceed a limit, and returns the value and the limit.
fn over(cluster: &mut Cluster, changes: Vec<DeclaredChange>) -> (u64, u64) {
    let command = declare(cluster, changes);
    match cluster.apply(command).reply {
        Err(Refusal::Change { refusal, .. }) => {
            let Refusal::OverLimit { got, limit, .. } = *refusal else { panic!("{refusal}") };
            (got, limit)
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_number_of_declared_actions_is_limited() {
    let mut cluster = cluster();
    let all = |count: usize| (0..count).map(|n| put(&n.to_string(), "one")).collect::<Vec<_>>();
    let most = limits::DECLARED_ACTIONS_MAX;
    let (got, limit) = over(&mut cluster, all(most + 1));
    assert_eq!((got, usize::try_from(limit)), (limit + 1, Ok(most)));
    declared(&mut cluster, all(most));
    assert_eq!(cluster.state.declared_actions().len(), most);
    assert_eq!(over(&mut cluster, vec![put("more", "one")]), (limit + 1, limit));
}

#[test]
fn definition_sizes_are_limited() {
    let mut cluster = cluster();
    let most = limits::DEFINITION_BYTES_MAX;
    let (got, limit) = over(&mut cluster, vec![put(BACKUP, &"x".repeat(most + 1))]);
    assert_eq!(got, limit + 1);
    let largest = "x".repeat(most);
    let count = limits::DECLARED_BYTES_MAX / u64::try_from(most).expect("a small number");
    let all = (0..count).map(|n| put(&n.to_string(), &largest)).collect::<Vec<_>>();
    let (got, limit) = over(&mut cluster, all);
    assert!(got > limit && limit == limits::DECLARED_BYTES_MAX);
    declared(&mut cluster, vec![put(BACKUP, &largest)]);
}

#[test]
fn a_checkpoint_with_invalid_declarations_is_rejected() {
    let mut cluster = cluster();
    declared(&mut cluster, vec![put(BACKUP, "one"), put("report", "one")]);
    cluster.submit(of(1, "report"));
    declared(&mut cluster, vec![remove("report")]);
    let corruptions: [Corruption; 5] = [
        |parts| {
            parts.declared.extend(parts.declared.clone());
            Violation::Declared
        },
        |parts| {
            parts.declared.extend(parts.leaving.clone());
            Violation::Declared
        },
        |parts| {
            parts.leaving.append(&mut parts.declared);
            Violation::Declared
        },
        |parts| {
            parts.declared_number = 0;
            Violation::Declared
        },
        |parts| {
            parts.revision = 1;
            Violation::Declared
        },
    ];
    assert_each_rejected(&cluster.state.parts(), &corruptions);
}
