//! Tests the scheduled time of jobs and its placeholders.

use std::sync::Arc;

use stint_core::{
    ActionConfig, ActionConfigId, Command, Day, Firing, Job, JobSpec, Level, NewCron, NewJob,
    Parameters, Parent, RunOptions, ScheduledTime, Timestamp,
};

use super::cluster::{ACTION, Cluster, exit, job, new_cron, new_job, put_cron, spec};

/// The cron's first tick, in a time zone in which it is still 1969.
const TIME: ScheduledTime = ScheduledTime {
    at: Timestamp::from_ms(1_001),
    day: Day(-1),
    previous: Some(Timestamp::from_ms(1)),
    is_backfill: false,
    is_period: false,
    is_trial: false,
};

fn parameters(all: &[(&str, &str)]) -> Parameters {
    all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn with_parameters(all: &[(&str, &str)]) -> JobSpec {
    JobSpec { parameters: Some(parameters(all)), ..spec(None) }
}

fn with_cron(level: Level) -> Cluster {
    let mut cluster = Cluster::at_level(level, 1_000_000, &[]);
    let spec = with_parameters(&[("day", "{scheduled:date}"), ("at", "{scheduled:time}")]);
    cluster.ok(put_cron(NewCron { spec, retries: Some(1), ..new_cron() }));
    cluster
}

fn fire(cluster: &mut Cluster, times: Vec<ScheduledTime>) -> Arc<Job> {
    cluster.ok(Command::Fire(vec![Firing { times, ..cluster.next_tick() }]));
    cluster.claim(1).remove(0)
}

#[test]
fn a_tick_fills_in_the_placeholders() {
    let mut cluster = with_cron(Level::NEWEST);
    let job = fire(&mut cluster, vec![TIME]);
    assert_eq!(job.id, cluster.state.cron(ACTION).unwrap().job_id(TIME.at));
    assert_eq!(
        job.spec,
        with_parameters(&[("day", "1969-12-31"), ("at", "1970-01-01T00:00:01.001Z")])
    );
}

#[test]
fn placeholders_stay_text_below_level_six() {
    let mut cluster = with_cron(Level::new(5));
    let job = fire(&mut cluster, Vec::new());
    assert_eq!(job.spec, cluster.state.cron(ACTION).unwrap().spec);
    cluster.finish(&job, exit(1));
    assert_eq!(cluster.claim(1)[0].extra().scheduled, None);
}

#[test]
fn retries_and_children_keep_the_scheduled_time() {
    let mut cluster = with_cron(Level::NEWEST);
    let first = fire(&mut cluster, vec![TIME]);
    cluster.finish(&first, exit(1));
    cluster.now_ms += 3 * 86_400_000;
    let retry = cluster.claim(1).remove(0);
    let parent = Some(Parent { job: retry.id, lease: retry.lease().unwrap() });
    let child = cluster.submit(NewJob { parent, ..new_job(1) });
    let origin = Some(Box::new(first.origin()));
    let manual = cluster.submit(NewJob { retry_from: Some(first.id), origin, ..new_job(2) });

    assert_eq!(
        [&retry, &child, &manual].map(|job| job.scheduled_time()),
        [ScheduledTime { is_period: true, ..TIME }; 3]
    );
    assert_eq!((child.extra().cron, manual.extra().cron), (None, first.extra().cron));
    cluster.check();
}

#[test]
fn a_manual_run_overrides_time_and_parameters() {
    let mut cluster = with_cron(Level::NEWEST);
    let parameters = parameters(&[("at", "noon"), ("file", "{scheduled:date}.csv")]);
    let options = Some(Box::new(RunOptions { time: TIME, parameters, submitter: None }));
    cluster.ok(Command::RunCron { cron: ACTION.into(), job: job(1), id_sequence: 0, options });

    let expected =
        with_parameters(&[("day", "1969-12-31"), ("at", "noon"), ("file", "1969-12-31.csv")]);
    assert_eq!(cluster.state.job(job(1)).unwrap().spec, expected);
    assert_eq!(cluster.state.queue_of(ACTION).oldest_due, Some(cluster.state.now()));
}

#[test]
fn only_defaults_of_a_submission_are_templates() {
    let mut cluster = with_cron(Level::NEWEST);
    cluster.ok(Command::PutActionConfig(ActionConfig {
        id: ActionConfigId::from_bytes([1; 16]),
        action: ACTION.into(),
        parameters: Some(parameters(&[("day", "{scheduled:date}")])),
    }));
    let new = NewJob { spec: with_parameters(&[("text", "{scheduled:date}")]), ..new_job(1) };

    let job = cluster.submit(new.clone());

    assert_eq!(job.spec, with_parameters(&[("day", "1970-01-01"), ("text", "{scheduled:date}")]));
    assert_eq!(cluster.submit(new), job);
}

#[test]
fn ticks_with_large_parameters_are_spread_over_entries() {
    // Each tick takes 128 KiB with its overhead, so 128 fit one entry.
    let spec = with_parameters(&[("x", &"x".repeat(128 * 1024 - 65))]);
    let ticks: Vec<_> = (1..=200).map(|second| Timestamp::from_ms(1_000 * second + 1)).collect();
    for (level, fired) in [(Level::new(7), 200), (Level::NEWEST, 128)] {
        let mut cluster = Cluster::at_level(level, 1_000_000, &[]);
        cluster.ok(put_cron(NewCron { spec: spec.clone(), ..new_cron() }));
        let next_run = Some(Timestamp::from_ms(201_001));
        let firing = Firing { ticks: ticks.clone(), next_run, ..cluster.next_tick() };
        cluster.ok(Command::Fire(vec![firing]));
        let next_run = cluster.state.cron(ACTION).unwrap().next_run;
        assert_eq!(next_run, Some(Timestamp::from_ms(1_000 * fired + 1_001)), "level {level}");
    }
}
