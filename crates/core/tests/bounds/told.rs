//! Who is told what, and when.

use std::sync::Arc;

use stint_core::Occasion::{Failure, Recovery, Skipped, Success, WorkerLost};
use stint_core::{
    Alerts, CapacityMap, Command, CronPolicy, DeclaredChange, DeclaredOffer, Epoch, Event,
    Incarnation, Job, JobSpec, Level, NewCron, NewJob, Notification, Offer, Overlap, Refusal,
    Registration, Report, Rule, RuleKey, SET_DEFAULT, Span, Subject, limits,
};

use super::cluster::{
    ACTION, Cluster, exit, job, new_cron, new_job, number, put_cron, registration, worker,
};
use super::rules::{action, by, notifier, put, telling};

const NOTHING: [&str; 0] = [];
const HOUR_MS: u64 = 3_600_000;
const HOUR: Option<Span> = Some(Span::from_ms(HOUR_MS));

/// The notifications that these events create, each in a few words.
fn told(events: &[Event]) -> Vec<String> {
    let new = events.iter().filter(|event| matches!(event, Event::Submitted(_)));
    let new = new
        .filter_map(|event| Notification::from_parameters(event.job()?.spec.parameters.as_ref()?));
    let words = new.map(|Notification { notifier, occasion, detail, folded, .. }| {
        let times = if folded > 0 { format!(" x{folded}") } else { String::new() };
        format!("{notifier} {}{times} {detail}", occasion.name()).trim().to_owned()
    });
    words.collect()
}

fn schedule() -> Subject {
    Subject::Schedule(ACTION.into())
}

/// One in which `ops` is told of failures and recoveries.
pub(super) fn watched(storm_max: u64) -> Cluster {
    let mut cluster = Cluster::with_notifier(storm_max);
    cluster.rule([put(Rule::Default(SET_DEFAULT.into(), by("ops", &[Failure, Recovery])))]);
    cluster
}

impl Cluster {
    pub(super) fn tells(&mut self, command: Command) -> Vec<String> {
        let (_, events) = self.ok(command);
        self.check();
        told(&events)
    }

    /// So long passes, and the leader would have looked by then if something is told.
    pub(super) fn tells_after(&mut self, ms: u64) -> Vec<String> {
        self.now_ms += ms;
        let is_due = self.state.next_deadline().is_some_and(|at| at.as_ms() <= self.now_ms);
        let all = self.tells(Command::Tick);
        assert!(is_due || all.is_empty(), "nobody would have proposed {all:?}");
        all
    }

    fn start_next(&mut self) -> Arc<Job> {
        self.claim(1).pop().expect("a job waits")
    }

    fn next_exits(&mut self, code: i32) -> Vec<String> {
        let job = self.start_next();
        told(&self.finish(&job, exit(code)))
    }

    pub(super) fn job_exits(&mut self, code: i32) -> Vec<String> {
        self.submit(new_job(self.state.sequence()));
        self.next_exits(code)
    }

    fn cron_exits(&mut self, code: i32) -> Vec<String> {
        self.ok(Command::RunCron {
            cron: ACTION.into(),
            job: job(self.state.sequence()),
            drawn: 0,
        });
        self.next_exits(code)
    }
}

#[test]
fn a_failure_is_told_after_its_last_retry_and_the_first_success_after_it_is_a_recovery() {
    let mut cluster = watched(10);
    cluster.rule([telling(action(), by("ops", &[Success]))]);
    cluster.submit(NewJob { retries: Some(1), ..new_job(1) });
    assert_eq!(cluster.next_exits(3), NOTHING);
    assert_eq!(cluster.next_exits(4), ["ops failure exit code 4"]);
    assert_eq!(cluster.job_exits(0), ["ops recovery"]);
    assert_eq!(cluster.job_exits(0), ["ops success"]);
}

#[test]
fn a_schedule_goes_before_its_action_that_before_its_set_and_that_before_the_cluster() {
    let mut cluster = watched(10);
    cluster.ok(cluster.ruling("shop", [DeclaredChange::PutCron(Box::new(new_cron()))]));
    assert_eq!(cluster.cron_exits(1), ["ops failure exit code 1"]);
    // What another set says of it leaves it in its own.
    cluster.rule([telling(schedule(), by("ops", &[Skipped]))]);
    for (name, rule) in [
        ("set", put(Rule::Default("shop".into(), by("set", &[Failure])))),
        ("action", telling(action(), by("action", &[Failure]))),
        ("schedule", telling(schedule(), by("schedule", &[Failure]))),
    ] {
        cluster.rule(notifier(name, 10));
        cluster.rule([rule]);
        assert_eq!(cluster.cron_exits(1), [format!("{name} failure exit code 1")]);
    }
    cluster.rule([telling(schedule(), [(Failure, [].into())].into())]);
    assert_eq!(cluster.cron_exits(1), NOTHING);
    assert_eq!(cluster.state.health(&schedule()).unwrap().failing.unwrap().count, 5);
    assert_eq!(cluster.cron_exits(0), ["ops recovery"]);
}

#[test]
fn a_schedule_recovers_by_a_retry_of_its_job_and_not_by_another_job_of_its_action() {
    let mut cluster = watched(10);
    cluster.ok(put_cron(new_cron()));
    cluster.ok(Command::Fire(vec![cluster.next_tick()]));
    let failed = cluster.start_next();
    cluster.finish(&failed, exit(1));
    assert_eq!(cluster.job_exits(0), NOTHING);
    assert_eq!(cluster.state.troubled().count(), 1);
    cluster.submit(NewJob {
        retry_from: Some(failed.id),
        former: Some(failed.tried()),
        ..new_job(1)
    });
    assert_eq!(cluster.next_exits(0), ["ops recovery"]);
    assert_eq!(cluster.state.troubled().count(), 0);
    cluster.ok(Command::DeleteCron { cron: ACTION.into(), undecided: None });
    assert_eq!(cluster.state.health(&schedule()), None);
}

#[test]
fn a_storm_is_one_message_with_a_count_for_as_long_as_it_lasts() {
    let mut cluster = watched(2);
    assert_eq!((1..=7).flat_map(|code| cluster.job_exits(code)).count(), 2);
    assert_eq!(cluster.tells_after(59_999), NOTHING);
    assert_eq!(cluster.tells_after(1), ["ops failure x5 exit code 7"]);
    assert_eq!(cluster.job_exits(8), NOTHING);
    assert_eq!(cluster.tells_after(60_000), ["ops failure x1 exit code 8"]);
    assert_eq!(cluster.tells_after(60_000), NOTHING);
    assert_eq!(cluster.state.next_deadline(), None);
    assert_eq!(cluster.job_exits(9), ["ops failure exit code 9"]);
}

#[test]
fn notifications_that_nobody_sends_are_bounded_and_the_others_counted() {
    let most = limits::NOTIFICATIONS_WAITING_MAX;
    let mut cluster = watched(number(2 * most));
    assert_eq!((0..most + 3).flat_map(|_| cluster.job_exits(1)).count(), most);
    assert_eq!(cluster.tells_after(60_000), NOTHING);
    let job = cluster.state.jobs().next().unwrap().id;
    cluster.ok(Command::Cancel { job });
    assert_eq!(cluster.tells_after(60_000), ["ops failure x3 exit code 1"]);
}

#[test]
fn a_late_job_and_a_slow_one_are_told_once_and_go_on() {
    let mut cluster = watched(10);
    cluster.rule([put(Rule::Alerts(
        action(),
        Alerts { late: HOUR, slow: HOUR, ..Alerts::default() },
    ))]);
    assert_eq!(cluster.job_exits(0), NOTHING);
    cluster.submit(new_job(1));
    assert_eq!(cluster.tells_after(HOUR_MS - 1), NOTHING);
    assert_eq!(cluster.tells_after(1), ["ops late not started within 1h"]);
    assert_eq!(cluster.tells_after(HOUR_MS), NOTHING);
    let job = cluster.start_next();
    assert_eq!(cluster.state.overdue().len(), 0);
    assert_eq!(cluster.tells_after(HOUR_MS), ["ops slow still running after 1h"]);
    assert_eq!(cluster.state.overdue().len(), 1);
    cluster.finish(&job, exit(0));
    assert_eq!(cluster.state.overdue().len(), 0);
}

#[test]
fn a_success_is_missed_even_if_its_cron_is_gone_until_its_rule_is() {
    let mut cluster = watched(10);
    cluster.ok(put_cron(new_cron()));
    let expected =
        put(Rule::Alerts(schedule(), Alerts { expect_every: HOUR, ..Alerts::default() }));
    cluster.rule([expected.clone()]);
    cluster.ok(Command::PauseCron { cron: ACTION.into() });
    assert_eq!(cluster.tells_after(HOUR_MS - 1), NOTHING);
    cluster.rule([expected]);
    assert_eq!(cluster.tells_after(1), ["ops missing no success within 1h"]);
    assert_eq!(cluster.tells_after(HOUR_MS), NOTHING);
    assert_eq!(cluster.cron_exits(0), ["ops recovery"]);
    cluster.ok(Command::DeleteCron { cron: ACTION.into(), undecided: None });
    assert_eq!(cluster.tells_after(HOUR_MS), ["ops missing no success within 1h"]);
    cluster.rule([DeclaredChange::RemoveRule(RuleKey::Alerts(schedule()))]);
    assert_eq!(cluster.state.health(&schedule()), None);
}

#[test]
fn a_check_fails_recovers_and_is_slow_however_often_it_starts() {
    let (mut cluster, check) = (watched(10), Subject::Check("old".into()));
    let report = |report| Command::Report { check: "old".into(), report, run: None };
    let unknown = Refusal::Undeclared(RuleKey::Alerts(check.clone()));
    assert_eq!(cluster.apply(report(Report::Start)).reply, Err(unknown));
    cluster.rule([put(Rule::Alerts(check, Alerts { slow: HOUR, ..Alerts::default() }))]);
    cluster.ok(report(Report::Start));
    cluster.now_ms += HOUR_MS - 1;
    cluster.ok(report(Report::Start));
    assert_eq!(cluster.tells_after(1), ["ops slow still running after 1h"]);
    let failure = |bytes| report(Report::Failure { exit_code: Some(2), output: "x".repeat(bytes) });
    cluster.refused_over("output", failure(limits::REPORT_OUTPUT_BYTES_MAX + 1));
    assert_eq!(cluster.tells(failure(9)), ["ops failure exit code 2"]);
    assert_eq!(cluster.tells(report(Report::Success)), ["ops recovery"]);
    assert_eq!(cluster.state.troubled().count(), 0);
}

#[test]
fn a_skipped_tick_and_a_lost_worker_are_told() {
    let mut cluster = watched(10);
    cluster.rule([telling(action(), by("ops", &[Skipped, WorkerLost]))]);
    let policy = CronPolicy { overlap: Overlap::Skip, ..CronPolicy::default() };
    cluster.ok(put_cron(NewCron { policy, ..new_cron() }));
    assert_eq!(cluster.tells(Command::Fire(vec![cluster.next_tick()])), NOTHING);
    cluster.now_ms += 1_000;
    let skipped = cluster.tells(Command::Fire(vec![cluster.next_tick()]));
    assert_eq!(skipped, ["ops skipped 1 tick skipped: overlap"]);
    cluster.start_next();
    let anew = Registration { incarnation: Incarnation(2), ..registration(1) };
    let lost = format!("ops worker_lost worker {} died while it ran the job", worker(1));
    assert_eq!(cluster.tells(Command::Register(anew)), [lost]);
}

#[test]
fn a_full_worker_still_sends_in_order_and_a_message_that_fails_causes_no_other() {
    let mut cluster = watched(10);
    cluster.job_exits(1);
    cluster.job_exits(0);
    cluster.submit(new_job(1));
    let forged = NewJob { spec: JobSpec::of("notify ops"), ..new_job(2) };
    assert_eq!(
        cluster.apply(Command::Submit(forged)).reply,
        Err(Refusal::NoSuchAction("notify ops".into()))
    );
    cluster.ok(Command::Offer(Box::new(Offer {
        worker: worker(1),
        epoch: Epoch(1),
        number: 1,
        capacity: CapacityMap::default(),
        actions: registration(1).actions,
        declared: Some(DeclaredOffer { number: u64::MAX, refused: Arc::default() }),
        profile: None,
    })));
    for occasion in [Failure, Recovery] {
        let [message] = cluster.claim(0).try_into().expect("one at a time");
        assert_eq!(cluster.state.notification_of(&message).unwrap().occasion, occasion);
        assert_eq!(told(&cluster.finish(&message, exit(1))), NOTHING);
    }
    assert!(cluster.state.health(&Subject::Action("notify ops".into())).unwrap().is_failing());
}

#[test]
fn nothing_is_kept_of_results_as_long_as_an_older_replica_would_not() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.ok(Command::RaiseLevel { to: Level::THIRD });
    cluster.job_exits(1);
    assert_eq!(cluster.state.healths().len(), 0);
}
