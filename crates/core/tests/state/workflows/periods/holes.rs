//! The holes that skipped, expired and canceled ticks leave.

use stint_core::{Command, CronPolicy, Overlap, Rerun, SkipReason, Status, Timeout, When};

use crate::workflows::cluster::{Cluster, FLOW, put_retried, put_workflow, step, when};

const CREATED_MS: u64 = 1_000_000;

fn holes(cluster: &Cluster) -> Vec<[u64; 2]> {
    let cron = cluster.cron();
    cron.history
        .periods
        .holes
        .all
        .iter()
        .map(|it| [it.after, it.until].map(|at| at.as_ms() - CREATED_MS))
        .collect()
}

fn expiring() -> CronPolicy {
    CronPolicy { expires: Timeout::parse("500ms").expect("a duration"), ..CronPolicy::default() }
}

#[test]
fn a_backfill_fills_the_hole_of_an_overlap() {
    let mut cluster = Cluster::scheduled();
    cluster.put_schedule(0, CronPolicy { overlap: Overlap::Skip, ..CronPolicy::default() });
    cluster.pass(3_000);
    cluster.finish_everything();
    cluster.pass(1_000);
    assert_eq!(holes(&cluster), [[1_000, 3_000]]);
    cluster.backfill_since(CREATED_MS, Rerun::None, 1);
    assert_eq!(holes(&cluster), [[2_000, 3_000]]);
    cluster.finish_everything();
    assert!(holes(&cluster).is_empty());
}

#[test]
fn a_run_expires_if_no_step_has_started() {
    let mut cluster = Cluster::new();
    cluster
        .declare(vec![put_workflow(FLOW, vec![step("a", &[]), when(When::Always, "b", &["a"])])]);
    cluster.put_schedule(0, expiring());
    let run = cluster.pass(2_000)[1];
    cluster.wait(500);
    assert_eq!(cluster.job(run).status, Status::Cancel);
    assert_eq!(holes(&cluster), [[0, 2_000]]);
    let counts = cluster.cron().history.counts.clone();
    assert_eq!((counts.fired, counts.skipped), (0, [(SkipReason::Expired, 2)].into()));
}

#[test]
fn later_steps_do_not_expire() {
    let mut cluster = Cluster::scheduled();
    cluster.put_schedule(0, expiring());
    let run = cluster.pass(1_000)[0];
    cluster.run(run, "a", 0, "");
    cluster.wait(900);
    cluster.run(run, "b", 0, "");
    assert_eq!(cluster.job(run).status, Status::Done);
}

#[test]
fn a_retry_does_not_expire() {
    let mut cluster = Cluster::new();
    cluster.declare(vec![put_retried(FLOW, 1)]);
    cluster.put_schedule(0, expiring());
    let job = cluster.pass(1_000)[0];
    cluster.claim();
    cluster.exit(job, 1, "");
    cluster.wait(900);
    assert_eq!(cluster.claim().len(), 1);
}

#[test]
fn a_success_outlasts_a_repeat_that_never_started() {
    let mut cluster = Cluster::new();
    cluster.declare(vec![put_retried(FLOW, 1)]);
    cluster.move_schedule(0);
    let job = cluster.pass(1_000)[0];
    cluster.claim();
    cluster.exit(job, 0, "");
    let tick = cluster.job(job).scheduled_time();
    cluster.run_by_hand(tick);
    let job = cluster.state.jobs().next().unwrap().id;
    cluster.ok(Command::Cancel { job });
    assert!(cluster.cron().history.periods.covers(tick) && holes(&cluster).is_empty());
}
