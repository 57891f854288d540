//! Tests backfills. The test plays the leader, which supplies the ticks.

use std::sync::Arc;

use stint_core::limits::{BACKFILL_RUNNING_MAX, BACKFILL_TICKS_MAX, BACKFILL_TICKS_PER_ENTRY_MAX};
use stint_core::{
    Alerts, Backfill, BackfillChange, BackfillCounts, BackfillId, BackfillStatus, BackfillTicks,
    Command, CronPolicy, Day, Declaration, NewBackfill, NewCron, Overlap, Refusal, Rerun, Rule,
    ScheduledTime, SkipReason, Span, State, Status, Subject, Timestamp,
};

use super::cluster::{ACTION, Cluster, exit, job, new_cron, new_job, put_cron, registration};
use super::notifications::watched;
use super::rules::put;

const MINUTE_MS: u64 = 60_000;
/// The present, two years after the first tick.
const NOW_MS: u64 = 2 * 365 * 24 * 60 * MINUTE_MS;

const fn minute(number: u64) -> Timestamp {
    Timestamp::from_ms(number * MINUTE_MS)
}

fn cron() -> NewCron {
    NewCron { next_run: Timestamp::from_ms(NOW_MS), ..new_cron() }
}

fn with_cron(new: NewCron) -> Cluster {
    let mut cluster = watched(10);
    cluster.now_ms = NOW_MS;
    cluster.ok(put_cron(new));
    cluster
}

fn command(change: BackfillChange) -> Command {
    Command::Backfill(Box::new(change))
}

impl Cluster {
    /// Returns a request for the minutes from 1 to `ticks`.
    fn backfill_request(&self, ticks: u64) -> NewBackfill {
        NewBackfill {
            id: BackfillId::from_bytes(job(self.state.sequence()).to_bytes()),
            cron: ACTION.into(),
            generation: self.state.cron(ACTION).expect("the cron exists").generation,
            from: Day(0),
            to: Day::utc(minute(ticks)),
            after: Timestamp::ZERO,
            until: minute(ticks),
            total: ticks,
            rerun: Rerun::None,
            max_running: 1,
        }
    }

    fn backfill(&self) -> Arc<Backfill> {
        Arc::clone(self.state.backfill(&ACTION.into()).expect("the cron has a backfill"))
    }

    fn next_backfill_ticks(&self) -> Command {
        let Backfill { request, cursor, .. } = &*self.backfill();
        let ticks = (cursor.as_ms() / MINUTE_MS + 1..).map(minute);
        let ticks = ticks.take_while(|tick| *tick <= request.until).map(ScheduledTime::utc);
        let ticks: Vec<_> = ticks.take(BACKFILL_TICKS_PER_ENTRY_MAX).collect();
        let until = ticks.last().map_or(request.until, |tick| tick.at);
        let (id, cron) = (request.id, ACTION.into());
        command(BackfillChange::Extend(BackfillTicks {
            id,
            cron,
            after: *cursor,
            until,
            ticks,
            skipped: 0,
        }))
    }

    fn start_backfill(&mut self, ticks: u64, max_running: u32) {
        self.ok(command(BackfillChange::Start(NewBackfill {
            max_running,
            ..self.backfill_request(ticks)
        })));
        self.ok(self.next_backfill_ticks());
    }
}

#[test]
fn ticks_run_oldest_first_one_at_a_time() {
    let mut cluster = with_cron(NewCron { retries: Some(1), ..cron() });
    cluster.start_backfill(3, 1);
    let mut ran = Vec::new();
    for code in [0, 1, 1, 0] {
        cluster.state = State::from_parts(cluster.state.parts()).unwrap();
        let [job] = &cluster.claim(10)[..] else { panic!("expected one job after {ran:?}") };
        ran.push(job.scheduled_time().at);
        cluster.finish(job, exit(code));
    }
    assert_eq!(ran, [1, 2, 2, 3].map(minute));
    let counts = BackfillCounts { succeeded: 2, failed: 1, ..BackfillCounts::default() };
    assert_eq!(
        (cluster.backfill().status, cluster.backfill().counts),
        (BackfillStatus::Done, counts)
    );
}

#[test]
fn repeated_commands_create_no_second_job() {
    let mut cluster = with_cron(cron());
    let start = command(BackfillChange::Start(NewBackfill {
        max_running: 9,
        ..cluster.backfill_request(2)
    }));
    cluster.ok(start.clone());
    let extend = cluster.next_backfill_ticks();
    for repeated in [&extend, &extend, &start, &extend] {
        cluster.ok(repeated.clone());
    }
    assert_eq!(cluster.claim(10).len(), 2);
}

#[test]
fn a_year_of_minutes_takes_bounded_space() {
    let mut cluster = with_cron(cron());
    cluster.start_backfill(365 * 24 * 60, BACKFILL_RUNNING_MAX);
    for _ in 0..20 {
        for _ in 0..3 {
            cluster.ok(cluster.next_backfill_ticks());
        }
        assert!(cluster.backfill().pending.len() <= BACKFILL_TICKS_PER_ENTRY_MAX * 3 / 2);
        let jobs = cluster.claim(1_000);
        assert_eq!(u32::try_from(jobs.len()), Ok(BACKFILL_RUNNING_MAX));
        for job in &jobs {
            cluster.finish(job, exit(0));
        }
    }
    assert_eq!(cluster.backfill().counts.succeeded, 20 * u64::from(BACKFILL_RUNNING_MAX));
    cluster.check();
}

#[test]
fn later_jobs_overtake_a_backfill() {
    let mut cluster = with_cron(cron());
    cluster.start_backfill(1, 1);
    cluster.now_ms += MINUTE_MS;
    cluster.submit(new_job(1));
    assert_eq!(cluster.state.queue_of(ACTION).oldest_due, Some(Timestamp::from_ms(NOW_MS)));
    assert_eq!(cluster.claim(1)[0].id, job(1));
}

#[test]
fn a_backfill_never_makes_a_tick_skip() {
    for (overlap, at_once) in [(Overlap::Skip, 2), (Overlap::Replace, 3)] {
        let policy = CronPolicy { overlap, ..CronPolicy::default() };
        let mut cluster = with_cron(NewCron { policy, ..cron() });
        cluster.start_backfill(2, 2);
        cluster.ok(Command::Fire(vec![cluster.next_tick()]));
        assert_eq!(cluster.claim(10).len(), at_once, "{overlap:?}");
        assert_eq!(cluster.state.jobs().len(), 3, "{overlap:?}");
    }
}

#[test]
fn a_backfill_reports_failures_but_keeps_health() {
    let mut cluster = with_cron(cron());
    let subject = Subject::Schedule(ACTION.into());
    let (late, expect_every) = (Some(Span::from_ms(1)), Some(Span::from_ms(10 * MINUTE_MS)));
    cluster.rule([put(Rule::Alerts(
        subject.clone(),
        Alerts { late, expect_every, ..Alerts::default() },
    ))]);
    let before = cluster.state.health(&subject).cloned();
    cluster.start_backfill(2, 1);

    assert_eq!(cluster.notifications_after(MINUTE_MS), [""; 0]);
    assert_eq!(
        cluster.next_exits(3),
        ["ops failure exit code 3 (backfill of 1970-01-01T00:01:00Z)"]
    );
    assert_eq!(cluster.next_exits(0), [""; 0]);
    assert_eq!(cluster.state.health(&subject).cloned(), before);
}

#[test]
fn cancel_stops_the_jobs_and_the_rest() {
    let mut cluster = with_cron(cron());
    cluster.start_backfill(9, 2);
    let running = cluster.claim(1).remove(0);

    cluster.ok(command(BackfillChange::Cancel(ACTION.into())));
    assert_eq!(cluster.state.job(running.id).unwrap().status, Status::CancelRequest);
    cluster.finish(&running, exit(0));

    let counts = BackfillCounts { succeeded: 1, canceled: 1, ..BackfillCounts::default() };
    assert_eq!(
        (cluster.backfill().status, cluster.backfill().counts),
        (BackfillStatus::Canceled, counts)
    );
    assert_eq!(cluster.claim(10), []);
    cluster.check();
}

#[test]
fn a_new_schedule_stops_the_backfill() {
    let mut cluster = with_cron(cron());
    cluster.start_backfill(9, 1);
    cluster.now_ms -= 1;
    let next_run = minute(9_999_999);
    cluster.ok(put_cron(NewCron {
        schedule: "@daily".into(),
        next_run,
        undecided: Some(cluster.next_tick()),
        ..cron()
    }));
    assert_eq!(cluster.backfill().status, BackfillStatus::Stopped(SkipReason::Replaced));
}

#[test]
fn deleting_the_cron_removes_the_backfill() {
    let mut cluster = with_cron(NewCron { next_run: minute(9_999_999), ..cron() });
    cluster.start_backfill(9, 1);
    cluster.ok(Command::DeleteCron { cron: ACTION.into(), undecided: None });
    cluster.check();
    cluster.next_exits(0);
    assert_eq!((cluster.claim(10).len(), cluster.state.backfill(&ACTION.into())), (0, None));
}

#[test]
fn a_refused_job_stops_the_backfill() {
    let mut cluster = with_cron(cron());
    let mut strict = registration(1);
    strict.incarnation.0 += 1;
    for offer in strict.actions.values_mut() {
        let required = Declaration { is_required: true, ..Declaration::default() };
        offer.declarations.parameters.insert("day".to_owned(), required);
    }
    cluster.ok(Command::Register(strict));
    cluster.start_backfill(9, 1);
    assert_eq!(cluster.backfill().status, BackfillStatus::Stopped(SkipReason::BadParameters));
    cluster.check();
}

#[test]
fn bad_requests_are_refused() {
    let mut cluster = with_cron(cron());
    let valid = cluster.backfill_request(9);
    let start = |new| command(BackfillChange::Start(new));
    cluster.assert_over_limit(
        "ticks",
        start(NewBackfill { total: BACKFILL_TICKS_MAX + 1, ..valid.clone() }),
    );
    let max_running = BACKFILL_RUNNING_MAX + 1;
    cluster.assert_over_limit("jobs", start(NewBackfill { max_running, ..valid.clone() }));
    let live = start(NewBackfill { until: Timestamp::from_ms(NOW_MS), ..valid.clone() });
    assert_eq!(cluster.apply(live).reply, Err(Refusal::TicksChanged(ACTION.into())));
    cluster.start_backfill(9, 1);
    assert_eq!(cluster.apply(start(valid)).reply, Err(Refusal::BackfillRunning(ACTION.into())));
}
