//! Pruned rules stay in effect until their jobs finish, and no longer.

use stint_core::DeclaredChange::{DeleteCron, PutCron, RemoveAction, RemoveRule};
use stint_core::Occasion::{Failure, Recovery};
use stint_core::{
    ActionLimits, CapacityMap, Command, CronId, DeclaredChange, DeclaredOffer, Epoch, Event, Job,
    JobSpec, KeyPart, Level, Limit, NewCron, NewJob, Notification, Notifier, Offer, Parameters,
    PerKey, Rate, Rule, RuleKey, SET_DEFAULT, Span, Subject,
};
use stint_test_rng::Rng;

use super::{by, nonzero, notifier, notify_rule, put};
use crate::bounds::cluster::{ACTION, Cluster, exit, job, new_cron, new_job, registration, worker};

/// Returns a cluster whose worker runs all declared actions.
fn cluster(level: Level) -> Cluster {
    let mut cluster = Cluster::at_level(level, 1_001, &[]);
    cluster.ok(Command::Offer(Box::new(Offer {
        worker: worker(1),
        epoch: Epoch(1),
        number: 1,
        capacity: CapacityMap::default(),
        actions: registration(1).actions,
        declared: Some(DeclaredOffer { number: u64::MAX, ..DeclaredOffer::default() }),
        profile: None,
    })));
    cluster
}

fn declare(name: &str) -> DeclaredChange {
    DeclaredChange::PutAction {
        name: name.into(),
        definition: String::new(),
        offer: Box::default(),
    }
}

fn remove(name: &str) -> DeclaredChange {
    RemoveAction { name: name.into() }
}

fn running(most: u64) -> Limit {
    Limit { max_running: Some(nonzero(most)), rate: None }
}

fn limited(action: &str, limits: ActionLimits) -> DeclaredChange {
    put(Rule::Limits(action.into(), limits))
}

fn using_db() -> ActionLimits {
    ActionLimits { uses: ["db".to_owned()].into(), ..ActionLimits::default() }
}

fn remove_notifier(name: &str) -> [DeclaredChange; 2] {
    [remove(&format!("notify {name}")), RemoveRule(RuleKey::Notifier(name.into()))]
}

impl Cluster {
    fn submit_to(&mut self, action: &str, count: u64, retries: u32) {
        for _ in 0..count {
            let (spec, retries) = (JobSpec::of(action), Some(retries));
            self.submit(NewJob { spec, retries, ..new_job(self.state.sequence()) });
        }
    }

    /// Runs all jobs with exit code `code`, except that notifier jobs succeed. Returns the peak concurrency
    /// and the notifications.
    fn drain(&mut self, code: i32) -> (usize, Vec<Notification>) {
        let (mut most, mut sent) = (0, Vec::new());
        for _ in 0..1_000 {
            if self.state.jobs().next().is_none() && self.state.next_deadline().is_none() {
                let state = &self.state;
                assert_eq!((state.retained_rules().len(), state.leaving_actions().len()), (0, 0));
                return (most, sent);
            }
            if self.claim(100).is_empty() {
                self.now_ms += 10_000;
            }
            let runs: Vec<_> =
                self.state.jobs().filter(|job| job.running_attempt().is_some()).cloned().collect();
            let notification = |job: &Job| self.state.notification_of(job);
            let runs: Vec<_> = runs.into_iter().map(|job| (notification(&job), job)).collect();
            most = most.max(runs.iter().filter(|(notification, _)| notification.is_none()).count());
            for (notification, job) in runs {
                self.check();
                self.finish(&job, exit(if notification.is_some() { 0 } else { code }));
                sent.extend(notification);
            }
            self.check();
        }
        panic!("jobs are left");
    }
}

#[test]
fn each_kind_of_limit_holds_until_the_last_retry() {
    let rate = Rate { count: nonzero(1), per: Span::from_ms(5_000), burst: None };
    let per_key = Some(PerKey::new(vec![KeyPart::Text("k".into())], nonzero(1)));
    for limits in [
        ActionLimits { own: running(1), ..ActionLimits::default() },
        ActionLimits {
            own: Limit { max_running: None, rate: Some(rate) },
            ..ActionLimits::default()
        },
        ActionLimits { per_key, ..ActionLimits::default() },
        using_db(),
    ] {
        // Logs of lower levels must replay as they were written.
        for (level, expected) in [(Level::NEWEST, 1), (Level::new(5), 3)] {
            let mut cluster = cluster(level);
            let pool = put(Rule::Pool("db".into(), running(1), None));
            cluster.rule([declare("old"), pool, limited("old", limits.clone())]);
            cluster.submit_to("old", 3, 1);
            let rules = [RuleKey::Pool("db".into()), RuleKey::Limits("old".into())].map(RemoveRule);
            cluster.rule([[remove("old")].as_slice(), &rules].concat());
            assert_eq!(cluster.drain(1).0, expected, "{limits:?}");
        }
    }
}

#[test]
fn the_last_job_of_a_removed_action_frees_a_shared_limit() {
    let mut cluster = cluster(Level::NEWEST);
    cluster.rule([
        declare("old"),
        put(Rule::Pool("db".into(), running(1), None)),
        limited("old", using_db()),
    ]);
    cluster.submit_to("old", 1, 0);
    let [old] = cluster.claim(9).try_into().expect("one job");
    let unlimited = RemoveRule(RuleKey::Limits("old".into()));
    cluster.rule([declare("new"), limited("new", using_db()), remove("old"), unlimited]);
    cluster.submit_to("new", 1, 0);
    assert!(cluster.claim(9).is_empty());
    assert!(cluster.finish(&old, exit(0)).contains(&Event::LimitFreed));
    assert_eq!(cluster.state.retained_rules().len(), 0);
    assert_eq!(cluster.claim(9).len(), 1);
}

#[test]
fn a_redeclared_action_uses_its_new_limits() {
    for is_removed_first in [false, true] {
        let mut cluster = cluster(Level::NEWEST);
        let own = ActionLimits { own: running(1), ..ActionLimits::default() };
        cluster.rule([declare("old"), limited("old", own)]);
        cluster.submit_to("old", 3, 0);
        let change = if is_removed_first { remove("old") } else { declare("old") };
        cluster.rule([change, RemoveRule(RuleKey::Limits("old".into()))]);
        cluster.rule([declare("old")]);
        assert_eq!(cluster.drain(0).0, 3);
    }
}

#[test]
fn removed_defaults_report_only_jobs_of_removed_actions() {
    let mut cluster = cluster(Level::NEWEST);
    cluster.rule(notifier("ops", 2));
    cluster.rule([declare("old"), put(Rule::Default(SET_DEFAULT.into(), by("ops", &[Failure])))]);
    cluster.submit_to("old", 6, 1);
    cluster.submit_to(ACTION, 1, 0);
    let defaults = RemoveRule(RuleKey::Default(SET_DEFAULT.into()));
    cluster.rule([[remove("old"), defaults], remove_notifier("ops")].concat());
    let (_, sent) = cluster.drain(1);
    assert!(sent.iter().all(|one| one.subject == Subject::Action("old".into())), "{sent:?}");
    // The storm limit holds back four notifications until long after the last job.
    assert_eq!(sent.iter().map(|one| one.folded).collect::<Vec<_>>(), [0, 0, 4]);
    assert!(cluster.state.health(&Subject::Action("old".into())).is_none());
}

#[test]
fn a_removed_schedule_reports_its_recovery() {
    let (mut cluster, schedule) = (cluster(Level::NEWEST), Subject::Schedule(ACTION.into()));
    cluster.rule(notifier("ops", 10));
    let alerts = notify_rule(schedule.clone(), by("ops", &[Recovery]));
    cluster.rule([PutCron(Box::new(new_cron())), alerts]);
    for number in [1, 2] {
        cluster.ok(Command::RunCron {
            cron: ACTION.into(),
            job: job(number),
            id_sequence: 0,
            options: None,
        });
    }
    let [first] = cluster.claim(1).try_into().expect("one job");
    cluster.finish(&first, exit(1));
    let cron = DeleteCron { cron: ACTION.into(), undecided: None };
    let alerts = RemoveRule(RuleKey::Alerts(schedule.clone()));
    cluster.rule([[cron, alerts], remove_notifier("ops")].concat());
    let [sent] = cluster.drain(0).1.try_into().expect("one notification");
    assert_eq!((sent.occasion, sent.subject), (Recovery, schedule));
}

/// Returns changes that add or remove an action, a rule or a schedule. They may be refused.
fn random_changes(rng: &mut Rng, step: u64) -> Vec<DeclaredChange> {
    let name = rng.weighted(&[(1, "a"), (1, "b"), (1, "page")]);
    let by_whom = by(rng.weighted(&[(1, "ops"), (1, "script")]), &[Failure, Recovery]);
    let (action, schedule) = (Subject::Action(name.into()), Subject::Schedule(name.into()));
    let id = CronId::from_bytes(job(step).to_bytes());
    let script = Notifier {
        action: "page".into(),
        parameters: Parameters::new(),
        storm_max: nonzero(1),
        storm_within: Span::from_ms(60_000),
    };
    let rate = Some(Rate { count: nonzero(1), per: Span::from_ms(1_000), burst: None });
    let own = Limit { rate, ..running(2) };
    match rng.below(9) {
        0 | 1 => vec![
            declare(name),
            put(Rule::Pool("db".into(), own, None)),
            limited(name, ActionLimits { own, ..using_db() }),
        ],
        2 => [notifier("ops", 1), [declare("page"), put(Rule::Notifier("script".into(), script))]]
            .concat(),
        3 => vec![notify_rule(action, by_whom)],
        4 => vec![put(Rule::Default(SET_DEFAULT.into(), by_whom))],
        5 => {
            let cron = NewCron { id, spec: JobSpec::of(name), ..new_cron() };
            vec![PutCron(Box::new(cron)), notify_rule(schedule, by_whom)]
        }
        6 => vec![
            DeleteCron { cron: name.into(), undecided: None },
            RemoveRule(RuleKey::Alerts(schedule)),
        ],
        7 => vec![remove(name), RemoveRule(RuleKey::Limits(name.into()))],
        _ => vec![RemoveRule(RuleKey::Alerts(action))],
    }
}

/// Returns the changes that remove all declarations.
fn prune_all(cluster: &Cluster) -> Vec<DeclaredChange> {
    let state = &cluster.state;
    let crons = state.crons().map(|cron| DeleteCron { cron: cron.key(), undecided: None });
    let actions = state.declared_actions().map(|action| remove(&action.name));
    actions.chain(crons).chain(state.rules().map(|one| RemoveRule(one.rule.key()))).collect()
}

#[test]
fn random_prunes_keep_the_invariants_and_leave_nothing() {
    let mut most_retained = 0;
    for seed in 0..stint_test_rng::seeds(40) {
        let (mut rng, mut cluster) = (Rng::new(seed), cluster(Level::NEWEST));
        for step in 0..200 {
            let name = rng.weighted(&[(1, "a"), (1, "b"), (1, "page")]);
            let running = cluster.state.jobs().find(|job| job.running_attempt().is_some()).cloned();
            let command = match rng.below(40) {
                0 => cluster.declare_command(SET_DEFAULT, prune_all(&cluster)),
                1..16 => cluster.declare_command(SET_DEFAULT, random_changes(&mut rng, step)),
                16..20 => Command::Submit(NewJob { spec: JobSpec::of(name), ..new_job(step) }),
                20..24 => Command::RunCron {
                    cron: name.into(),
                    job: job(step),
                    id_sequence: 0,
                    options: None,
                },
                24..30 => Command::claim(worker(1), Epoch(1), 2),
                _ => {
                    running.map(|job| cluster.finish(&job, exit(rng.one_in(2).into())));
                    cluster.check();
                    cluster.now_ms += rng.below(5_000);
                    Command::Tick
                }
            };
            cluster.apply(command);
            cluster.check();
            most_retained = most_retained.max(cluster.state.retained_rules().len());
        }
        cluster.rule(prune_all(&cluster));
        cluster.drain(1);
    }
    assert!(most_retained >= 8, "{most_retained}");
}
