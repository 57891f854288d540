//! Every way to create or change a job records the version of its values, and allows the sizes that its code reads.

use stint_core::{
    ActionOffer, Command, CronKey, JobId, JobSpec, NewCron, Parameters, Refusal, RunOptions,
    ScheduledTime, Step, ValueRules, limits,
};

use super::cluster::{Cluster, FLOW, WORK, parameter, put, reading, step};

const MIB: usize = 1024 * 1024;

fn deploy(cluster: &mut Cluster, reads_from: u32, version: u32) {
    let values =
        ValueRules { is_large: true, version: Some(version), reads_from: Some(reads_from) };
    cluster.declare(vec![put(WORK, ActionOffer { values, ..ActionOffer::default() })]);
}

fn payload(value: &str) -> Parameters {
    [("payload".to_owned(), value.to_owned())].into()
}

fn submit(cluster: &mut Cluster, value: &str) -> JobId {
    let mut new = cluster.new_job(WORK);
    new.spec.parameters = Some(payload(value));
    cluster.submit(new)
}

fn only_version() -> Parameters {
    [(Parameters::VERSION.to_owned(), "1".to_owned())].into()
}

fn put_cron(parameters: Option<Parameters>) -> Command {
    let spec = JobSpec { parameters, ..JobSpec::of(WORK) };
    Command::PutCron(Box::new(NewCron { spec, ..crate::bounds::cluster::new_cron() }))
}

fn run_cron(cluster: &mut Cluster) -> JobId {
    let (cron, tick) = (CronKey::from(WORK), cluster.new_job(WORK));
    let id_sequence = tick.id_sequence;
    cluster.ok(Command::RunCron { cron, job: tick.id, id_sequence, options: None });
    tick.id
}

fn version(cluster: &Cluster, id: JobId) -> Option<u32> {
    cluster.job(id).spec.parameters.as_ref()?.version()
}

fn claimed(cluster: &mut Cluster) -> Vec<JobId> {
    cluster.claim().iter().map(|job| job.id).collect()
}

#[test]
fn a_job_waits_for_code_that_reads_its_version() {
    let mut cluster = Cluster::new();
    deploy(&mut cluster, 1, 1);
    let old: Vec<_> =
        (0..=limits::SKIPPED_PER_CLAIM_MAX).map(|_| submit(&mut cluster, "5")).collect();
    deploy(&mut cluster, 2, 2);
    let new = submit(&mut cluster, "500");
    assert_eq!(claimed(&mut cluster), [new]);
    assert_eq!(cluster.state.stuck(9)[0].count, old.len());
    cluster.exit(new, 0, "");
    cluster.ok(Command::Correct { job: old[9], parameters: payload("500") });
    assert_eq!(claimed(&mut cluster), [old[9]]);
    cluster.exit(old[9], 0, "");
    deploy(&mut cluster, 1, 2);
    assert_eq!(claimed(&mut cluster)[0], old[0]);
}

#[test]
fn a_schedule_keeps_the_version_of_an_unchanged_value() {
    let mut cluster = Cluster::new();
    let run = |cluster: &mut Cluster, value: &str| {
        let spec = JobSpec { parameters: Some(payload(value)), ..JobSpec::of(WORK) };
        let new = NewCron { spec, ..crate::bounds::cluster::new_cron() };
        let cron: CronKey = new.key();
        cluster.ok(Command::PutCron(Box::new(new)));
        let job = cluster.new_job(WORK);
        let parameters = [("extra".to_owned(), String::new())].into();
        let time = ScheduledTime::utc(cluster.state.now());
        let options = Some(Box::new(RunOptions { time, parameters, submitter: None }));
        cluster.ok(Command::RunCron { cron, job: job.id, id_sequence: job.id_sequence, options });
        version(cluster, job.id)
    };
    deploy(&mut cluster, 1, 1);
    assert_eq!(run(&mut cluster, "5 on {scheduled:date}"), Some(1));
    deploy(&mut cluster, 1, 2);
    assert_eq!(run(&mut cluster, "5 on {scheduled:date}"), Some(1));
    assert_eq!(run(&mut cluster, "500"), Some(2));
}

#[test]
fn a_step_gets_a_large_result_with_the_version_of_its_run() {
    let mut cluster = Cluster::with(vec![step("a", &[]), reading("b", "{result:a}")]);
    deploy(&mut cluster, 1, 1);
    let run = cluster.start(FLOW);
    deploy(&mut cluster, 1, 2);
    cluster.run(run, "a", 0, &"x".repeat(MIB));
    let reader = cluster.step(run, "b");
    assert_eq!((parameter(&reader, "x").len(), version(&cluster, reader.id)), (MIB, Some(1)));
}

#[test]
fn a_job_without_parameters_waits_for_code_of_its_version() {
    let mut cluster = Cluster::with(vec![step("a", &[])]);
    deploy(&mut cluster, 1, 1);
    let new = cluster.new_job(WORK);
    let submitted = cluster.submit(new.clone());
    let emptied = submit(&mut cluster, "5");
    cluster.ok(Command::Correct { job: emptied, parameters: Parameters::new() });
    let run = cluster.start(FLOW);
    cluster.ok(put_cron(None));

    deploy(&mut cluster, 2, 2);
    let tick = run_cron(&mut cluster);
    assert!(cluster.job(submitted).matches_submission(&new));
    for id in [submitted, emptied, cluster.step(run, "a").id, tick] {
        assert_eq!(version(&cluster, id), Some(1));
    }
    assert_eq!(claimed(&mut cluster), []);
}

#[test]
fn a_schedule_that_is_put_without_its_version_gets_the_deployed_one() {
    let mut cluster = Cluster::new();
    deploy(&mut cluster, 1, 1);
    cluster.ok(put_cron(None));
    deploy(&mut cluster, 2, 2);
    for (parameters, expected) in [(Some(only_version()), 1), (None, 2)] {
        cluster.ok(put_cron(parameters));
        let tick = run_cron(&mut cluster);
        assert_eq!(version(&cluster, tick), Some(expected));
    }
}

#[test]
fn a_repetition_matches_with_and_without_the_version() {
    let mut cluster = Cluster::new();
    deploy(&mut cluster, 1, 1);
    for first in [None, Some(only_version())] {
        let mut new = cluster.new_job(WORK);
        new.spec.parameters = first;
        let id = cluster.submit(new.clone());
        for (again, is_same) in
            [(None, true), (Some(only_version()), true), (Some(payload("5")), false)]
        {
            new.spec.parameters = again;
            assert_eq!(cluster.job(id).matches_submission(&new), is_same);
        }
    }
}

#[test]
fn no_action_has_to_declare_the_version() {
    let mut cluster = Cluster::new();
    let mut offer = ActionOffer::default();
    (offer.declarations.is_closed, offer.values.version) = (true, Some(2));
    cluster.declare(vec![put(WORK, offer)]);
    let new = cluster.new_job(WORK);
    let id = cluster.submit(new);
    assert_eq!(version(&cluster, id), Some(2));
}

#[test]
fn a_step_gives_its_constants_their_encodings() {
    let encodings = [("x".to_owned(), r#"{"type":"date"}"#.to_owned())].into();
    let mut cluster = Cluster::with(vec![Step { encodings, ..reading("a", "2027-01-04") }]);
    deploy(&mut cluster, 1, 1);
    let run = cluster.start(FLOW);
    let parameters = cluster.step(run, "a").spec.parameters.clone().unwrap();
    assert_eq!(parameters.encoding("x"), Some(r#"{"type":"date","version":1}"#));
}

#[test]
fn only_an_action_with_large_values_takes_them() {
    let mut cluster = Cluster::new();
    let mut new = cluster.new_job(WORK);
    new.spec.parameters = Some(payload(&"x".repeat(MIB)));
    let refused = cluster.apply(Command::Submit(new.clone()));
    assert!(matches!(refused, Err(Refusal::OverLimit { .. })));
    deploy(&mut cluster, 1, 1);
    cluster.submit(new);
}
