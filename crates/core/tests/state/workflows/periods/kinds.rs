//! Schedules that need every period, and those that need only the latest.

use stint_core::{
    Command, CronKind, CronPolicy, JobId, Level, NewJob, NewJobExtra, NewMaintenance, Overlap,
    Refusal, Rerun, SkipReason,
};

use super::super::cluster::{
    Cluster, FLOW, calling, put_script, put_with_default, put_workflow, step,
};

const LATEST: Option<CronKind> = Some(CronKind::Latest);
const PERIODS: Option<CronKind> = Some(CronKind::Periods);
const DATES: Option<CronKind> = Some(CronKind::Dates);

impl Cluster {
    fn with_script(overlap: Overlap) -> Self {
        let mut cluster = Self::new();
        cluster.declare(vec![put_script(FLOW, "export")]);
        cluster.put_schedule(0, CronPolicy { overlap, ..CronPolicy::default() });
        cluster
    }

    /// Runs the jobs that can start at once, and returns their periods in seconds since the cron was created.
    fn round(&mut self, code: i32) -> Vec<(u64, u64)> {
        let jobs = self.claim();
        let period = |job: &std::sync::Arc<stint_core::Job>| {
            self.exit(job.id, code, "");
            let time = job.scheduled_time();
            let seconds = |at: stint_core::Timestamp| at.as_ms() / 1_000 - 1_000;
            (seconds(time.previous.expect("a period")), seconds(time.at))
        };
        jobs.iter().map(period).collect()
    }

    fn unresolved(&self) -> usize {
        self.state.unresolved_counts().values().sum()
    }

    fn retry_once(&mut self, id: JobId) -> Result<(), Refusal> {
        let extra = Some(Box::new(NewJobExtra { is_only_retry: true, ..NewJobExtra::default() }));
        let origin = Some(Box::new(self.job(id).origin()));
        let new = NewJob { retry_from: Some(id), origin, extra, ..self.new_job(FLOW) };
        self.apply(Command::Submit(new)).map(drop)
    }
}

#[test]
fn missed_periods_run_in_order_and_one_at_a_time() {
    let mut cluster = Cluster::with_script(Overlap::Auto);
    cluster.pass_as(PERIODS, 30_000);
    for second in 0..30 {
        assert_eq!(cluster.round(0), [(second, second + 1)]);
    }
}

#[test]
fn jobs_that_outlast_their_period_still_overlap() {
    let mut cluster = Cluster::with_script(Overlap::Auto);
    for _ in 0..3 {
        cluster.pass_as(PERIODS, 1_000);
        assert_eq!(cluster.claim().len(), 1);
    }
}

#[test]
fn a_failed_period_stays_unresolved_after_a_later_success() {
    let mut cluster = Cluster::with_script(Overlap::Auto);
    for code in [1, 1, 0] {
        cluster.pass_as(PERIODS, 1_000);
        cluster.round(code);
    }
    assert_eq!(cluster.unresolved(), 2);
}

#[test]
fn the_latest_job_covers_missed_waiting_and_failed_time() {
    let mut cluster = Cluster::with_script(Overlap::Auto);
    for ms in [30_000, 1_000, 1_000] {
        cluster.pass_as(LATEST, ms);
    }
    assert_eq!(cluster.round(1), [(0, 32)]);
    cluster.pass_as(LATEST, 1_000);
    assert_eq!((cluster.round(1), cluster.unresolved()), (vec![(0, 33)], 1));
    cluster.pass_as(LATEST, 1_000);
    assert_eq!((cluster.round(0), cluster.unresolved()), (vec![(0, 34)], 0));
    cluster.pass_as(LATEST, 1_000);
    assert_eq!(cluster.round(0), [(34, 35)]);
}

#[test]
fn a_failure_behind_a_success_stays_unresolved() {
    let mut cluster = Cluster::with_script(Overlap::Auto);
    let slow = cluster.pass_as(LATEST, 1_000)[0];
    cluster.claim();
    cluster.pass_as(LATEST, 1_000);
    let next = cluster.claim()[0].id;
    cluster.exit(slow, 1, "");
    cluster.exit(next, 0, "");
    assert_eq!(cluster.unresolved(), 1);
    cluster.pass_as(LATEST, 1_000);
    assert_eq!((cluster.round(0), cluster.unresolved()), (vec![(2, 3)], 1));
    assert_eq!(cluster.retry_once(slow), Ok(()));
    assert_eq!((cluster.round(0), cluster.unresolved()), (vec![(0, 1)], 0));
}

#[test]
fn a_waiting_job_takes_over_the_failure_before_it() {
    let mut cluster = Cluster::with_script(Overlap::Wait);
    let slow = cluster.pass_as(LATEST, 1_000)[0];
    cluster.claim();
    cluster.pass_as(LATEST, 1_000);
    cluster.exit(slow, 1, "");
    assert_eq!((cluster.round(0), cluster.unresolved()), (vec![(0, 2)], 0));
}

#[test]
fn a_tick_covers_the_time_of_the_job_that_it_replaces() {
    let mut cluster = Cluster::with_script(Overlap::Replace);
    for _ in 0..3 {
        cluster.pass_as(LATEST, 1_000);
    }
    assert_eq!(cluster.round(0), [(0, 3)]);
}

#[test]
fn an_explicit_overlap_gives_each_tick_its_job() {
    let mut cluster = Cluster::with_script(Overlap::Allow);
    for _ in 0..2 {
        cluster.pass_as(LATEST, 1_000);
    }
    assert_eq!(cluster.round(0), [(0, 1), (1, 2)]);
}

#[test]
fn a_retry_leaves_a_period_to_its_backfill() {
    let mut cluster = Cluster::with_script(Overlap::Auto);
    let failed = cluster.pass_as(PERIODS, 1_000)[0];
    cluster.round(1);
    cluster.backfill_since(1_000_000, Rerun::Failed, 1);
    assert_eq!(cluster.retry_once(failed), Err(Refusal::AlreadyHandled(failed)));
    assert_eq!((cluster.round(0), cluster.unresolved()), (vec![(0, 1)], 0));
}

#[test]
fn neither_a_retry_nor_a_run_by_hand_overlaps_a_tick() {
    let mut cluster = Cluster::with_script(Overlap::Skip);
    let failed = cluster.pass_as(PERIODS, 1_000)[0];
    cluster.round(1);
    cluster.pass_as(PERIODS, 1_000);
    assert_eq!(cluster.retry_once(failed), Ok(()));
    cluster.run_by_hand(cluster.ticks(1_001_000, 1_002_000)[0]);
    assert_eq!([0; 3].map(|code| cluster.round(code)), [[(1, 2)], [(0, 1)], [(1, 2)]]);
}

#[test]
fn a_moved_tick_does_not_repeat_its_date() {
    let mut cluster = Cluster::with_script(Overlap::Auto);
    cluster.pass_as(DATES, 1_000);
    cluster.round(0);
    cluster.move_schedule(500);
    cluster.pass_as(DATES, 500);
    cluster.backfill_since(1_001_000, Rerun::Failed, 1);
    assert_eq!(cluster.round(0), []);
    let history = &cluster.cron().history;
    assert_eq!(
        (history.counts.skipped[&SkipReason::Covered], history.periods.open_holes().count()),
        (1, 0)
    );
}

#[test]
fn the_limit_of_a_tick_counts_the_copies_of_defaults() {
    for (level, fits) in [(Level::new(8), true), (Level::NEWEST, false)] {
        let mut cluster = Cluster::at_level(level);
        cluster.is_checked = false;
        cluster.declare(vec![put_with_default("text", &"x".repeat(200_000), vec![step("a", &[])])]);
        cluster.declare(vec![super::super::renames::rename(FLOW, "inner")]);
        let steps = (0..250).map(|number| calling("inner", &format!("s{number}"), &[]));
        cluster.declare(vec![put_workflow(FLOW, steps.collect())]);
        cluster.move_schedule(0);
        cluster.pass(1_000);
        assert_eq!(cluster.cron().history.counts.fired == 1, fits, "level {level}");
    }
}

#[test]
fn a_restore_holds_its_jobs_and_the_lost_ticks_but_not_later_ones() {
    for (kind, held) in [(PERIODS, vec![(0, 1), (1, 2), (2, 3)]), (LATEST, vec![(0, 3)])] {
        let mut cluster = Cluster::with_script(Overlap::Auto);
        cluster.pass_as(kind, 1_000);
        cluster.ok(Command::StartMaintenance(Box::new(NewMaintenance::after_restore("restore"))));
        cluster.pass_as(kind, 2_000);
        cluster.pass_as(kind, 1_000);
        assert_eq!([0; 3].map(|code| cluster.round(code)).concat(), [(3, 4)]);
        cluster.ok(Command::EndMaintenance { id: NewMaintenance::RESTORE });
        assert_eq!([0; 3].map(|code| cluster.round(code)).concat(), held);
    }
}

#[test]
fn released_jobs_keep_the_overlap_of_their_schedule() {
    for overlap in [Overlap::Skip, Overlap::Wait, Overlap::Replace] {
        let mut cluster = Cluster::with_script(overlap);
        let held = cluster.pass(1_000)[0];
        cluster.ok(Command::StartMaintenance(Box::new(NewMaintenance::after_restore("restore"))));
        cluster.wait(1);
        let later = cluster.pass(1_000)[0];
        assert_eq!(cluster.claim().len(), 1);
        cluster.ok(Command::EndMaintenance { id: NewMaintenance::RESTORE });
        assert_eq!(cluster.claim(), [], "{overlap:?}");
        cluster.exit(later, 0, "");
        assert_eq!(cluster.claim().iter().map(|job| job.id).collect::<Vec<_>>(), [held]);
    }
}
