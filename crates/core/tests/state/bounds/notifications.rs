//! Which notifications are sent, to whom and when.

use std::sync::Arc;

use stint_core::Occasion::{Failure, Recovery, Skipped, Success, WorkerLost};
use stint_core::{
    Alerts, CapacityMap, Command, CronPolicy, DeclaredChange, DeclaredOffer, Epoch, Event,
    Incarnation, Job, JobSpec, Level, NewCron, NewJob, Notification, Notifier, Notify, Offer,
    Overlap, Profile, Refusal, Registration, Report, Rule, RuleKey, SET_DEFAULT, Slow, Span,
    Subject, limits,
};

use super::cluster::{
    ACTION, Cluster, exit, job, new_cron, new_job, number, put_cron, registration, worker,
};
use super::rules::{action, by, nonzero, notifier, notify_rule, put};

const NOTHING: [&str; 0] = [];
const HOUR_MS: u64 = 3_600_000;
const HOUR: Option<Span> = Some(Span::from_ms(HOUR_MS));

/// Summarizes the notifications that these events create.
pub(super) fn summaries(events: &[Event]) -> Vec<String> {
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

/// Returns a cluster that notifies `ops` of failures and recoveries.
pub(super) fn watched(storm_max: u64) -> Cluster {
    let mut cluster = Cluster::with_notifier(storm_max);
    cluster.rule([put(Rule::Default(SET_DEFAULT.into(), by("ops", &[Failure, Recovery])))]);
    cluster
}

impl Cluster {
    pub(super) fn notifications(&mut self, command: Command) -> Vec<String> {
        let (_, events) = self.ok(command);
        self.check();
        summaries(&events)
    }

    /// Advances time and returns the notifications. Asserts that the leader would have woken up for them.
    pub(super) fn notifications_after(&mut self, ms: u64) -> Vec<String> {
        self.now_ms += ms;
        let is_due = self.state.next_deadline().is_some_and(|at| at.as_ms() <= self.now_ms);
        let all = self.notifications(Command::Tick);
        assert!(is_due || all.is_empty(), "no deadline was set for {all:?}");
        all
    }

    fn start_next(&mut self) -> Arc<Job> {
        self.claim(1).pop().expect("a job waits")
    }

    pub(super) fn next_exits(&mut self, code: i32) -> Vec<String> {
        let job = self.start_next();
        summaries(&self.finish(&job, exit(code)))
    }

    pub(super) fn job_exits(&mut self, code: i32) -> Vec<String> {
        self.submit(new_job(self.state.sequence()));
        self.next_exits(code)
    }

    fn cron_exits(&mut self, code: i32) -> Vec<String> {
        self.ok(Command::RunCron {
            cron: ACTION.into(),
            job: job(self.state.sequence()),
            id_sequence: 0,
            options: None,
        });
        self.next_exits(code)
    }
}

#[test]
fn notifies_of_final_failures_and_recoveries() {
    let mut cluster = watched(10);
    cluster.rule([notify_rule(action(), by("ops", &[Success]))]);
    cluster.submit(NewJob { retries: Some(1), ..new_job(1) });
    assert_eq!(cluster.next_exits(3), NOTHING);
    assert_eq!(cluster.next_exits(4), ["ops failure exit code 4"]);
    assert_eq!(cluster.job_exits(0), ["ops recovery 1 failed job is still unresolved"]);
    assert_eq!(cluster.job_exits(0), ["ops success"]);
}

#[test]
fn the_most_specific_notify_rule_wins() {
    let mut cluster = watched(10);
    cluster.ok(cluster.declare_command("shop", [DeclaredChange::PutCron(Box::new(new_cron()))]));
    assert_eq!(cluster.cron_exits(1), ["ops failure exit code 1"]);
    // A rule from another set does not move the schedule to that set.
    cluster.rule([notify_rule(schedule(), by("ops", &[Skipped]))]);
    for (name, rule) in [
        ("set", put(Rule::Default("shop".into(), by("set", &[Failure])))),
        ("action", notify_rule(action(), by("action", &[Failure]))),
        ("schedule", notify_rule(schedule(), by("schedule", &[Failure]))),
    ] {
        cluster.rule(notifier(name, 10));
        cluster.rule([rule]);
        assert_eq!(cluster.cron_exits(1), [format!("{name} failure exit code 1")]);
    }
    cluster.rule([notify_rule(schedule(), [(Failure, [].into())].into())]);
    assert_eq!(cluster.cron_exits(1), NOTHING);
    assert_eq!(cluster.state.health(&schedule()).unwrap().failing.unwrap().count, 5);
    assert_eq!(cluster.cron_exits(0), ["ops recovery"]);
}

#[test]
fn only_jobs_of_a_schedule_recover_it() {
    let mut cluster = watched(10);
    cluster.ok(put_cron(new_cron()));
    cluster.ok(Command::Fire(vec![cluster.next_tick()]));
    let failed = cluster.start_next();
    cluster.finish(&failed, exit(1));
    assert_eq!(cluster.job_exits(0), NOTHING);
    assert_eq!(cluster.state.troubled().count(), 1);
    cluster.submit(NewJob {
        retry_from: Some(failed.id),
        retry_chain: Some(failed.chain_for_retry()),
        ..new_job(1)
    });
    assert_eq!(cluster.next_exits(0), ["ops recovery"]);
    assert_eq!(cluster.state.troubled().count(), 0);
    cluster.ok(Command::DeleteCron { cron: ACTION.into(), undecided: None });
    assert_eq!(cluster.state.health(&schedule()), None);
}

#[test]
fn a_storm_is_folded_into_one_notification() {
    let mut cluster = watched(2);
    assert_eq!((1..=7).flat_map(|code| cluster.job_exits(code)).count(), 2);
    assert_eq!(cluster.notifications_after(59_999), NOTHING);
    assert_eq!(cluster.notifications_after(1), ["ops failure x5 exit code 7"]);
    assert_eq!(cluster.job_exits(8), NOTHING);
    assert_eq!(cluster.notifications_after(60_000), ["ops failure x1 exit code 8"]);
    assert_eq!(cluster.notifications_after(60_000), NOTHING);
    assert_eq!(cluster.state.next_deadline(), None);
    assert_eq!(cluster.job_exits(9), ["ops failure exit code 9"]);
}

#[test]
fn unsent_notifications_are_bounded_and_counted() {
    let most = limits::NOTIFICATIONS_WAITING_MAX;
    let mut cluster = watched(number(2 * most));
    assert_eq!((0..most + 3).flat_map(|_| cluster.job_exits(1)).count(), most);
    assert_eq!(cluster.notifications_after(60_000), NOTHING);
    let job = cluster.state.jobs().next().unwrap().id;
    cluster.ok(Command::Cancel { job });
    assert_eq!(cluster.notifications_after(60_000), ["ops failure x3 exit code 1"]);
}

#[test]
fn notifications_beyond_an_entrys_memory_are_counted() {
    let jobs = number(limits::ALARMS_PER_ENTRY_MAX);
    let mut cluster = watched(jobs);
    let large = Notifier {
        action: "notify ops".into(),
        parameters: (0..1_000).map(|n| (format!("p{n}"), "x".repeat(12))).collect(),
        storm_max: nonzero(jobs),
        storm_within: Span::from_ms(60_000),
    };
    let late = Alerts { late: HOUR, ..Alerts::default() };
    cluster.rule([put(Rule::Notifier("ops".into(), large)), put(Rule::Alerts(action(), late))]);
    for id in 1..=jobs {
        cluster.submit(new_job(id));
    }

    let unsent = jobs - number(cluster.notifications_after(HOUR_MS).len());

    assert_ne!(unsent, 0);
    let summary = format!("ops late x{unsent} not started within 1h");
    assert_eq!(cluster.notifications_after(60_000), [summary]);
}

#[test]
fn late_and_slow_jobs_are_reported_once() {
    let mut cluster = watched(10);
    cluster.rule([put(Rule::Alerts(
        action(),
        Alerts { late: HOUR, slow: HOUR.map(Slow::After), ..Alerts::default() },
    ))]);
    assert_eq!(cluster.job_exits(0), NOTHING);
    cluster.submit(new_job(1));
    assert_eq!(cluster.notifications_after(HOUR_MS - 1), NOTHING);
    assert_eq!(cluster.notifications_after(1), ["ops late not started within 1h"]);
    assert_eq!(cluster.notifications_after(HOUR_MS), NOTHING);
    let job = cluster.start_next();
    assert_eq!(cluster.state.overdue_count(), 0);
    assert_eq!(cluster.notifications_after(HOUR_MS), ["ops slow still running after 1h"]);
    assert_eq!(cluster.state.overdue_count(), 1);
    cluster.finish(&job, exit(0));
    assert_eq!(cluster.state.overdue_count(), 0);
}

#[test]
fn a_missing_success_alarm_outlives_its_cron() {
    let mut cluster = watched(10);
    cluster.ok(put_cron(new_cron()));
    let expected =
        put(Rule::Alerts(schedule(), Alerts { expect_every: HOUR, ..Alerts::default() }));
    cluster.rule([expected.clone()]);
    cluster.ok(Command::PauseCron { cron: ACTION.into() });
    assert_eq!(cluster.notifications_after(HOUR_MS - 1), NOTHING);
    cluster.rule([expected]);
    assert_eq!(cluster.notifications_after(1), ["ops missing no success within 1h"]);
    assert_eq!(cluster.notifications_after(HOUR_MS), NOTHING);
    assert_eq!(cluster.cron_exits(0), ["ops recovery"]);
    cluster.ok(Command::DeleteCron { cron: ACTION.into(), undecided: None });
    assert_eq!(cluster.notifications_after(HOUR_MS), ["ops missing no success within 1h"]);
    cluster.rule([DeclaredChange::RemoveRule(RuleKey::Alerts(schedule()))]);
    assert_eq!(cluster.state.health(&schedule()), None);
}

#[test]
fn checks_report_failure_recovery_and_slowness() {
    let (mut cluster, check) = (watched(10), Subject::Check("old".into()));
    let report = |report| Command::Report { check: "old".into(), report, run: None };
    let unknown = Refusal::Undeclared(RuleKey::Alerts(check.clone()));
    assert_eq!(cluster.apply(report(Report::Start)).reply, Err(unknown));
    cluster.rule([put(Rule::Alerts(
        check,
        Alerts { slow: HOUR.map(Slow::After), ..Alerts::default() },
    ))]);
    cluster.ok(report(Report::Start));
    cluster.now_ms += HOUR_MS - 1;
    cluster.ok(report(Report::Start));
    assert_eq!(cluster.notifications_after(1), ["ops slow still running after 1h"]);
    let failure = |bytes| report(Report::Failure { exit_code: Some(2), output: "x".repeat(bytes) });
    cluster.assert_over_limit("output", failure(limits::REPORT_OUTPUT_BYTES_MAX + 1));
    assert_eq!(cluster.notifications(failure(9)), ["ops failure exit code 2"]);
    assert_eq!(cluster.notifications(report(Report::Success)), ["ops recovery"]);
    assert_eq!(cluster.state.troubled().count(), 0);
}

#[test]
fn skipped_ticks_and_lost_workers_are_reported() {
    let mut cluster = watched(10);
    cluster.rule([notify_rule(action(), by("ops", &[Skipped, WorkerLost]))]);
    let policy = CronPolicy { overlap: Overlap::Skip, ..CronPolicy::default() };
    cluster.ok(put_cron(NewCron { policy, ..new_cron() }));
    assert_eq!(cluster.notifications(Command::Fire(vec![cluster.next_tick()])), NOTHING);
    cluster.now_ms += 1_000;
    let skipped = cluster.notifications(Command::Fire(vec![cluster.next_tick()]));
    assert_eq!(skipped, ["ops skipped 1 tick skipped: overlap"]);
    cluster.start_next();
    let restarted = Registration { incarnation: Incarnation(2), ..registration(1) };
    let lost = format!("ops worker_lost worker {} died while it ran the job", worker(1));
    assert_eq!(cluster.notifications(Command::Register(restarted)), [lost]);
}

#[test]
fn notifications_bypass_a_full_worker_and_never_cascade() {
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
        declared: Some(DeclaredOffer { number: u64::MAX, ..DeclaredOffer::default() }),
        profile: None,
    })));
    for occasion in [Failure, Recovery] {
        let [message] = cluster.claim(0).try_into().expect("one at a time");
        assert_eq!(cluster.state.notification_of(&message).unwrap().occasion, occasion);
        assert_eq!(summaries(&cluster.finish(&message, exit(1))), NOTHING);
    }
    assert!(cluster.state.health(&Subject::Action("notify ops".into())).unwrap().is_failing());
}

#[test]
fn health_is_not_tracked_below_level_4() {
    let mut cluster = Cluster::at_level(Level::new(3), 1_000_000, &[]);
    cluster.job_exits(1);
    assert_eq!(cluster.state.healths().len(), 0);
}

#[test]
fn failures_are_reported_only_after_a_streak() {
    let mut cluster = watched(10);
    let notify = Notify { after: Some(nonzero(3)), ..Notify::default() };
    cluster.rule([notify_rule(action(), notify)]);
    let counts = [1, 1, 0, 1, 1, 1, 1, 0].map(|code| cluster.job_exits(code).len());
    assert_eq!(counts, [0, 0, 0, 0, 0, 1, 1, 1]);
}

#[test]
fn an_older_worker_keeps_two_recovery_messages() {
    for (level, count) in [(Level::new(7), 2), (Level::NEWEST, 1)] {
        let mut cluster = watched(10);
        let profile = Some(Arc::new(Profile { level, runs_max: 1, ..Profile::default() }));
        cluster.ok(Command::Register(Registration { profile, ..registration(2) }));
        cluster.ok(put_cron(new_cron()));
        let alerts = Alerts { expect_every: HOUR, ..Alerts::default() };
        cluster.rule([put(Rule::Alerts(action(), alerts))]);
        cluster.cron_exits(1);
        cluster.notifications_after(HOUR_MS);
        assert_eq!(cluster.cron_exits(0), vec!["ops recovery"; count]);
    }
}

#[test]
fn a_schedule_recovers_with_its_action_in_one_message() {
    let mut cluster = watched(10);
    cluster.ok(put_cron(new_cron()));
    cluster.rule([put(Rule::Alerts(action(), Alerts { expect_every: HOUR, ..Alerts::default() }))]);
    cluster.cron_exits(1);
    assert_eq!(cluster.notifications_after(HOUR_MS), ["ops missing no success within 1h"]);
    assert_eq!(cluster.cron_exits(0), ["ops recovery"]);
    let mut sent = cluster.state.jobs().filter_map(|job| cluster.state.notification_of(job));
    assert!(sent.any(|it| it.includes_action && it.subject == schedule()));
}
