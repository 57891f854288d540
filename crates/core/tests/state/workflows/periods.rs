//! The periods that the runs of a schedule cover. The test plays the leader, with a tick every second.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{
    BackfillChange, BackfillId, BackfillTicks, Command, Cron, CronId, CronKind, CronPolicy, Day,
    Event, Firing, Job, JobId, JobSpec, NewBackfill, NewCron, Occasion, Rerun, RunOptions,
    ScheduledTime, Status, Step, Subject, Timestamp, limits,
};
use stint_test_rng::Rng;

use super::cluster::{Cluster, FLOW, WORK, parameter, put_script, put_workflow, step, template};

mod holes;
mod kinds;

const INTERVAL_MS: u64 = 1_000;
/// The start of the oldest backfill, a few ticks before the cron is created.
const START_MS: u64 = 994_000;

const fn at(ms: u64) -> Timestamp {
    Timestamp::from_ms(ms)
}

impl Cluster {
    fn scheduled() -> Self {
        let mut cluster = Self::new();
        cluster.rename_parameter("x");
        cluster.move_schedule(0);
        cluster
    }

    /// Declares steps with one parameter, whose name is also their script.
    fn rename_parameter(&mut self, name: &str) {
        let with = |step| Step { parameters: [(name.to_owned(), template("set"))].into(), ..step };
        let steps = [step("a", &[]), step("b", &["a"])].map(with);
        self.declare(vec![put_script(WORK, name), put_workflow(FLOW, steps.into())]);
    }

    fn cron(&self) -> Arc<Cron> {
        Arc::clone(self.state.cron(FLOW).expect("the cron exists"))
    }

    fn move_schedule(&mut self, offset_ms: u64) {
        self.put_schedule(offset_ms, CronPolicy::default());
    }

    fn put_schedule(&mut self, offset_ms: u64, policy: CronPolicy) {
        let next_run = (self.now_ms - offset_ms + 1).next_multiple_of(INTERVAL_MS) + offset_ms;
        self.ok(Command::PutCron(Box::new(NewCron {
            id: CronId::from_bytes([1; 16]),
            name: None,
            set: None,
            paused: None,
            spec: JobSpec::of(FLOW),
            retries: None,
            schedule: offset_ms.to_string(),
            time_zone: None,
            policy,
            anchor: at(self.now_ms),
            next_run: at(next_run),
            undecided: None,
        })));
    }

    /// Returns the ticks of the current schedule in a range.
    fn ticks(&self, after: u64, until: u64) -> Vec<ScheduledTime> {
        let offset: u64 = self.cron().schedule.parse().expect("a number");
        let ticks =
            (after / INTERVAL_MS..=until / INTERVAL_MS).map(|number| number * INTERVAL_MS + offset);
        let time = |ms| ScheduledTime {
            previous: Some(at(ms - INTERVAL_MS)),
            ..ScheduledTime::utc(at(ms))
        };
        ticks.filter(|ms| after < *ms && *ms <= until).map(time).collect()
    }

    /// Lets time pass, and returns the runs of the ticks in it.
    fn pass(&mut self, ms: u64) -> Vec<JobId> {
        self.pass_as(None, ms)
    }

    fn pass_as(&mut self, kind: Option<CronKind>, ms: u64) -> Vec<JobId> {
        let (cron, times) = (self.cron(), self.ticks(self.now_ms, self.now_ms + ms));
        let ticks: Vec<_> = times.iter().map(|time| time.at).collect();
        self.now_ms += ms;
        self.ok(Command::Fire(vec![Firing {
            kind,
            cron: cron.key(),
            generation: cron.generation,
            cursor: cron.next_run.expect("the schedule goes on"),
            passed: None,
            ticks: ticks.clone(),
            has_more: false,
            next_run: ticks.last().map(|last| at(last.as_ms() + INTERVAL_MS)),
            day: None,
            times,
        }]));
        ticks.into_iter().map(|tick| cron.job_id(tick)).collect()
    }

    /// Replaces the backfill by one from `after` until now.
    fn backfill_since(&mut self, after: u64, rerun: Rerun, max_running: u32) {
        let (cron, ticks) = (self.cron(), self.ticks(after, self.now_ms));
        let id = BackfillId::from_bytes(self.new_job(FLOW).id.to_bytes());
        let (after, until, total) =
            (at(after), at(self.now_ms), ticks.len().try_into().expect("a small number"));
        let (generation, from, to) = (cron.generation, Day(0), Day(0));
        for change in [
            BackfillChange::Cancel(cron.key()),
            BackfillChange::Start(NewBackfill {
                id,
                cron: cron.key(),
                generation,
                from,
                to,
                after,
                until,
                total,
                rerun,
                max_running,
            }),
            BackfillChange::Extend(BackfillTicks {
                id,
                cron: cron.key(),
                after,
                until,
                ticks,
                skipped: 0,
            }),
        ] {
            self.ok(Command::Backfill(Box::new(change)));
        }
    }

    fn run_by_hand(&mut self, tick: ScheduledTime) {
        let options = RunOptions {
            time: ScheduledTime { is_period: true, ..tick },
            parameters: [].into(),
            submitter: None,
        };
        let (job, id_sequence) = (self.new_job(FLOW).id, self.state.sequence());
        self.ok(Command::RunCron {
            cron: FLOW.into(),
            job,
            id_sequence,
            options: Some(Box::new(options)),
        });
    }

    /// Runs the steps that are due, and checks that each has the parameter that its script reads.
    fn work(&mut self, mut code: impl FnMut() -> i32) {
        for job in self.claim() {
            let script = &self.state.declared_action(WORK).expect("it is declared").definition;
            assert_eq!(parameter(&job, script), "set");
            self.exit(job.id, code(), "");
        }
    }

    fn finish_everything(&mut self) {
        for _ in 0..1_000 {
            if self.state.jobs().all(|job| job.workflow_run().is_none()) {
                return;
            }
            self.work(|| 0);
        }
        panic!("jobs are left");
    }

    fn all_runs(&self) -> impl Iterator<Item = &Arc<Job>> {
        self.history.values().chain(self.state.jobs()).filter(|job| job.workflow_run().is_some())
    }

    fn is_failing(&self) -> bool {
        self.state.health(&Subject::Schedule(FLOW.into())).is_some_and(|health| health.is_failing())
    }
}

fn covers(time: ScheduledTime, ms: u64) -> bool {
    time.previous < Some(at(ms)) && at(ms) <= time.at
}

/// The expected alarm of the schedule, from the starts and ends of its runs.
#[derive(Default)]
struct AlarmModel {
    /// Whether each moment has failed or succeeded, in steps of 100 ms.
    has_failed: BTreeMap<u64, bool>,
    is_failing: bool,
    recoveries: usize,
}

impl AlarmModel {
    /// Consumes the cluster's events, and compares its health and notifications with the model.
    fn check(&mut self, cluster: &mut Cluster, seed: u64) {
        for event in cluster.events.drain(..) {
            if let Event::Submitted(run) | Event::Ended(run) = event
                && run.spec.action == FLOW
            {
                self.observe(&run);
            }
        }
        let found = (cluster.is_failing(), cluster.notifications().len());
        assert_eq!(found, (self.is_failing, self.recoveries), "seed {seed}: {:?}", self.has_failed);
    }

    fn observe(&mut self, run: &Job) {
        let time = run.scheduled_time();
        let (first, last) = (time.previous.expect("a period").as_ms() + 100, time.at.as_ms());
        let is_repair = self.has_failed.range(first..=last).any(|(_, has_failed)| *has_failed);
        let was_open = self.ends_in_failure();
        let moments = (first..=last).step_by(100);
        if run.status == Status::Done {
            self.has_failed.extend(moments.map(|ms| (ms, false)));
            if self.is_failing
                && !self.ends_in_failure()
                && (!time.is_backfill || was_open || is_repair)
            {
                self.is_failing = false;
                self.recoveries += 1;
            }
        } else if run.status == Status::Error || is_repair {
            self.has_failed.extend(moments.map(|ms| (ms, true)));
            self.is_failing |= run.status == Status::Error && !time.is_backfill;
        } else {
            self.has_failed.retain(|ms, _| !covers(time, *ms));
        }
    }

    fn ends_in_failure(&self) -> bool {
        self.has_failed.values().next_back() == Some(&true)
    }
}

/// Makes one random change. Adds the periods that it asks to run again to `reruns`.
fn interfere(cluster: &mut Cluster, rng: &mut Rng, reruns: &mut Vec<ScheduledTime>) {
    let (unfinished, finished): (Vec<_>, Vec<_>) = cluster
        .all_runs()
        .filter(|run| run.status != Status::Done)
        .cloned()
        .partition(|run| !run.is_finished());
    match rng.below(16) {
        0 => cluster.rename_parameter(rng.one_of::<&str>(&["x", "y"])),
        1 => cluster.move_schedule(rng.below(10) * 100),
        2..5 => drop(cluster.pass(rng.below(15) * 100)),
        5 | 6 => {
            let (after, rerun) =
                (rng.between(START_MS, cluster.now_ms), *rng.one_of(&[Rerun::None, Rerun::Failed]));
            cluster.backfill_since(after, rerun, *rng.one_of(&[1, 3]));
        }
        7 if !unfinished.is_empty() => {
            cluster.ok(Command::Cancel { job: rng.one_of(&unfinished).id });
        }
        8 | 9 if !finished.is_empty() => {
            let new = cluster.resumption(rng.one_of(&finished).id, None).expect("a run");
            // The cluster has to refuse those that would repeat work.
            drop(cluster.apply(Command::Submit(new)));
        }
        10 => {
            let tick = *rng.one_of(&cluster.ticks(START_MS, cluster.now_ms));
            let others =
                cluster.all_runs().filter(|run| run.status == Status::Done || !run.is_finished());
            let is_rerun = others
                .map(|run| run.scheduled_time())
                .any(|it| it.previous < Some(tick.at) && tick.previous < Some(it.at));
            if !is_rerun || rng.one_in(4) {
                reruns.extend(is_rerun.then_some(tick));
                cluster.run_by_hand(tick);
            }
        }
        _ => cluster.work(|| i32::from(rng.one_in(4))),
    }
}

#[test]
fn successful_runs_cover_every_moment_exactly_once() {
    for seed in 0..stint_test_rng::seeds(300) {
        let (mut cluster, mut rng, mut reruns) = (Cluster::scheduled(), Rng::new(seed), Vec::new());
        cluster.is_checked = seed < stint_test_rng::seeds(20);
        cluster.notify_of(Occasion::Recovery, &[FLOW]);
        let mut alarm = AlarmModel::default();
        for _ in 0..100 {
            interfere(&mut cluster, &mut rng, &mut reruns);
            alarm.check(&mut cluster, seed);
        }
        let end = cluster.now_ms;
        cluster.pass(INTERVAL_MS);
        cluster.finish_everything();
        cluster.backfill_since(START_MS, Rerun::Failed, 2);
        cluster.finish_everything();

        alarm.check(&mut cluster, seed);
        assert!(!cluster.is_failing(), "seed {seed}: every period has succeeded");
        let done: Vec<_> = cluster.all_runs().filter(|run| run.status == Status::Done).collect();
        for ms in (START_MS + 50..end).step_by(100) {
            let count = done.iter().filter(|run| covers(run.scheduled_time(), ms)).count();
            let is_rerun = reruns.iter().any(|time| covers(*time, ms));
            assert!(count == 1 || count > 1 && is_rerun, "seed {seed}: {count} runs cover {ms}");
        }
        let backfill = cluster.state.backfill(&FLOW.into()).unwrap();
        assert_eq!(
            backfill.counts.succeeded + backfill.counts.skipped,
            backfill.request.total,
            "seed {seed}"
        );
    }
}

#[test]
fn a_moved_schedule_continues_at_its_last_tick() {
    for offset_ms in [300, 700] {
        let mut cluster = Cluster::scheduled();
        let before = cluster.pass(1_500)[0];
        cluster.move_schedule(offset_ms);
        let after = cluster.pass(INTERVAL_MS)[0];
        assert_eq!(
            cluster.job(after).scheduled_time().previous,
            Some(cluster.job(before).scheduled_time().at)
        );
    }
}

#[test]
fn only_the_latest_failed_tick_recovers_a_schedule() {
    let mut cluster = Cluster::scheduled();
    let runs = cluster.pass(2 * INTERVAL_MS);
    cluster.work(|| 1);
    cluster.resume(runs[0], None);
    cluster.finish_everything();
    assert!(cluster.is_failing());
    cluster.backfill_since(START_MS, Rerun::Failed, 1);
    cluster.finish_everything();
    assert!(!cluster.is_failing());
}

#[test]
fn a_canceled_repair_leaves_the_schedule_failing() {
    let mut cluster = Cluster::scheduled();
    let runs = cluster.pass(2 * INTERVAL_MS);
    cluster.work(|| 1);
    let job = cluster.resume(runs[1], None);
    cluster.ok(Command::Cancel { job });
    cluster.resume(runs[0], None);
    cluster.finish_everything();
    assert!(cluster.is_failing());
}

#[test]
fn a_full_record_keeps_the_latest_failure() {
    let mut cluster = Cluster::scheduled();
    cluster.is_checked = false;
    for _ in 0..limits::PERIODS_MAX {
        let job = cluster.pass(2 * INTERVAL_MS)[0];
        cluster.ok(Command::Cancel { job });
        cluster.finish_everything();
    }
    cluster.pass(INTERVAL_MS);
    cluster.work(|| 1);
    cluster.run_by_hand(cluster.ticks(START_MS, cluster.now_ms)[0]);
    cluster.finish_everything();
    assert!(cluster.is_failing());
}
