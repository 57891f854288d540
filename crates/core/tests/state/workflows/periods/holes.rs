//! The holes that skipped, expired and canceled ticks leave.

use stint_core::{Command, CronPolicy, Overlap, Rerun, SkipReason, Status, Timeout, When, limits};

use crate::workflows::cluster::{Cluster, FLOW, put_retried, put_workflow, step, when};

const CREATED_MS: u64 = 1_000_000;

fn holes(cluster: &Cluster) -> Vec<[u64; 2]> {
    let cron = cluster.cron();
    let holes = cron.history.periods.open_holes();
    holes.map(|it| [it.after, it.until].map(|at| at.as_ms() - CREATED_MS)).collect()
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
    assert_eq!(holes(&cluster), [[0, 1_000], [1_000, 2_000]]);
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

#[test]
fn a_full_record_loses_no_hole() {
    let mut cluster = Cluster::new();
    cluster.is_checked = false;
    cluster.declare(vec![put_retried(FLOW, 0)]);
    cluster.move_schedule(0);
    let mut canceled = Vec::new();
    for _ in 0..limits::OUTCOMES_MAX {
        let jobs = cluster.pass(2_000);
        cluster.ok(Command::Cancel { job: jobs[0] });
        canceled.push(cluster.now_ms - 1_000 - CREATED_MS);
        cluster.claim();
        cluster.exit(jobs[1], 0, "");
    }
    let holes = holes(&cluster);
    assert_eq!(cluster.cron().history.periods.all.len(), limits::OUTCOMES_MAX);
    assert!(canceled.iter().all(|at| holes.iter().any(|[after, until]| after < at && at <= until)));
    assert!(holes[1..].iter().all(|[after, until]| until - after == 1_000), "{holes:?}");
}
