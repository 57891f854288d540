//! Progress reports, resource use, and `slow = "auto"`.

use stint_core::{
    Alerts, Command, Epoch, Event, Finished, Job, Progress, Refusal, Rule, Slow, Span, Subject,
    Usage,
};

use super::cluster::{
    ACTION, Cluster, exit, job, new_cron, new_job, put_cron, registration, worker,
};
use super::notifications::watched;
use super::rules::{action, put};

const MINUTE_MS: u64 = 60_000;
const NOTHING: [&str; 0] = [];

fn report(job: &Job, percent: u32, bytes: usize) -> Command {
    let progress =
        Progress { percent: Some(percent), message: "x".repeat(bytes), awaits_background: false };
    let lease = job.lease().expect("the job is running");
    Command::ReportProgress { worker: worker(1), epoch: Epoch(1), job: job.id, lease, progress }
}

fn with_auto_slow() -> Cluster {
    let mut cluster = watched(10);
    let alerts = Alerts { slow: Some(Slow::Auto), ..Alerts::default() };
    cluster.rule([put(Rule::Alerts(action(), alerts))]);
    cluster
}

/// Runs the waiting job for `minutes`, and returns the notifications of that time.
fn run_for(cluster: &mut Cluster, minutes: u64, code: i32) -> Vec<String> {
    let run = cluster.claim(1).pop().expect("a job waits");
    let notifications = cluster.notifications_after(minutes * MINUTE_MS);
    cluster.finish(&run, exit(code));
    notifications
}

fn submit_and_run_for(cluster: &mut Cluster, minutes: u64, code: i32) -> Vec<String> {
    cluster.submit(new_job(cluster.state.sequence()));
    run_for(cluster, minutes, code)
}

#[test]
fn auto_slow_is_silent_until_five_successes() {
    let mut cluster = with_auto_slow();
    for code in [0, 0, 1, 0, 0, 0] {
        assert_eq!(cluster.state.slow_after(&action()), None);
        assert_eq!(submit_and_run_for(&mut cluster, 10, code), NOTHING);
    }
    assert_eq!(submit_and_run_for(&mut cluster, 19, 1), NOTHING);
    assert_eq!(submit_and_run_for(&mut cluster, 20, 0), ["ops slow still running after 20m"]);
}

#[test]
fn auto_slow_forgets_old_runs() {
    let mut cluster = with_auto_slow();
    for minutes in [[60; 20], [5; 20]].concat() {
        submit_and_run_for(&mut cluster, minutes, 0);
    }
    assert_eq!(cluster.state.slow_after(&action()), Some(Span::from_ms(10 * MINUTE_MS)));
}

/// Runs one job each `period_ms` for these minutes, and returns the positions of those that were reported as slow.
fn slow_runs(period_ms: u64, minutes: impl Iterator<Item = u64>) -> Vec<u64> {
    let mut cluster = with_auto_slow();
    let start_ms = cluster.now_ms;
    let slow = (0..).zip(minutes).filter(|(number, minutes)| {
        cluster.now_ms = start_ms + number * period_ms;
        !submit_and_run_for(&mut cluster, *minutes, 0).is_empty()
    });
    slow.map(|(number, _)| number).collect()
}

#[test]
fn auto_slow_learns_a_long_run_that_recurs() {
    let (hour, day) = (60 * MINUTE_MS, 24 * 60 * MINUTE_MS);
    for (period_ms, every) in [(day, 7), (hour, 24), (hour, 168), (day, 30)] {
        let minutes = (1..=5 * every).map(|number| if number % every == 0 { 40 } else { 1 });
        assert_eq!(slow_runs(period_ms, minutes), [every - 1, 2 * every - 1]);
    }
}

#[test]
fn auto_slow_reports_a_new_or_growing_long_run() {
    let minutes = (0..170).map(|hour| match hour {
        24 | 48 | 72 | 84 | 96 | 144 => 20,
        120 => 50,
        _ => 1,
    });
    assert_eq!(slow_runs(60 * MINUTE_MS, minutes), [24, 48, 84, 120]);
}

#[test]
fn each_schedule_has_its_own_auto_slow() {
    let mut cluster = with_auto_slow();
    cluster.ok(put_cron(new_cron()));
    for _ in 0..5 {
        submit_and_run_for(&mut cluster, 1, 0);
        let job = job(cluster.state.sequence());
        cluster.ok(Command::RunCron { cron: ACTION.into(), job, id_sequence: 0, options: None });
        assert_eq!(run_for(&mut cluster, 30, 0), NOTHING);
    }
    let minutes = |subject| cluster.state.slow_after(&subject).map(|it| it.as_ms() / MINUTE_MS);
    assert_eq!([action(), Subject::Schedule(ACTION.into())].map(minutes), [Some(2), Some(60)]);
}

#[test]
fn progress_is_limited_to_valid_values() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new_job(1));
    let run = cluster.claim(1).remove(0);
    cluster.assert_over_limit("percentage", report(&run, 101, 0));
    cluster.assert_over_limit("message", report(&run, 0, Progress::MESSAGE_BYTES_MAX + 1));
    let (_, events) = cluster.ok(report(&run, 100, Progress::MESSAGE_BYTES_MAX));
    let [Event::Progressed(job)] = events.as_slice() else { panic!("{events:?}") };
    assert_eq!(job.extra().progress.as_ref().unwrap().progress.percent, Some(100));
    cluster.check();
}

#[test]
fn a_new_attempt_starts_without_progress() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new_job(1));
    let first = cluster.claim(1).remove(0);
    cluster.ok(report(&first, 40, 1));
    cluster.ok(Command::Leave { worker: worker(1), epoch: Epoch(1) });
    cluster.ok(Command::Register(registration(2)));
    cluster.ok(Command::Confirm { worker: worker(2), epoch: Epoch(1) });
    cluster.ok(Command::claim(worker(2), Epoch(1), 1));
    let late = cluster.apply(report(&first, 50, 1)).reply;
    assert!(
        matches!(late, Err(Refusal::StaleEpoch { .. } | Refusal::StaleLease { .. })),
        "{late:?}"
    );
    let second = cluster.state.job(first.id).unwrap();
    assert_eq!((second.extra().attempt_count, &second.extra().progress), (2, &None));
}

#[test]
fn an_attempt_keeps_its_resource_use() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new_job(1));
    let run = cluster.claim(1).remove(0);
    let (lease, usage) = (run.lease().unwrap(), Some(Usage { cpu_us: 7, ..Usage::default() }));
    let runs = vec![Finished {
        result_encoding: None,
        job: run.id,
        lease,
        exit: exit(1),
        result: None,
        usage,
        output: None,
        error_line: None,
    }];
    let (_, events) =
        cluster.ok(Command::Finish { worker: worker(1), epoch: Epoch(1), runs, claim: None });
    assert_eq!(events[0].job().unwrap().extra().attempts[0].usage, usage);
}
