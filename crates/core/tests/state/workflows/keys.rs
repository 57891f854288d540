//! Concurrency keys together with other mechanisms. `key_model.rs` generates the ordinary cases.

use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, Command, DeclaredChange, ExitCause, Feature, Incarnation, JobId, JobSpec,
    KeyPart, KeyWait, Level, Limit, NewJob, Parent, PerKey, Previous, Rate, Refusal, Registration,
    Reply, Rule, Span, Status, TimeReset, Timestamp, WaitReason,
};

use super::cluster::{Cluster, FLOW, WORK, parameter, put_workflow, step, worker};
use super::renames::rename;
use super::reservations::with_four_cores;

pub(super) fn rule(rule: Rule) -> DeclaredChange {
    DeclaredChange::PutRule(Box::new(rule))
}

fn by_tenant(slots: u32) -> PerKey {
    PerKey::new(vec![KeyPart::Parameter("tenant".to_owned())], slots.try_into().expect("a slot"))
}

fn ordered() -> PerKey {
    PerKey { is_ordered: true, ..by_tenant(1) }
}

fn hourly() -> PerKey {
    let rate = Rate { count: NonZeroU32::MIN, per: Span::from_ms(3_600_000), burst: None };
    PerKey { rate: Some(rate), ..by_tenant(9) }
}

fn own(action: &str, per_key: PerKey) -> DeclaredChange {
    rule(Rule::Limits(
        action.into(),
        ActionLimits { per_key: Some(per_key), ..ActionLimits::default() },
    ))
}

/// Declares the limit `tenants` for these actions. Zero means no `max_running`.
fn shared(actions: &[&str], max_running: u32, per_key: PerKey) -> Vec<DeclaredChange> {
    let limits = ActionLimits { uses: ["tenants".to_owned()].into(), ..ActionLimits::default() };
    let limit = Limit { max_running: NonZeroU32::new(max_running), rate: None };
    let users = actions.iter().map(|it| Rule::Limits((*it).into(), limits.clone()));
    users.chain([Rule::Pool("tenants".to_owned(), limit, Some(per_key))]).map(rule).collect()
}

impl Cluster {
    fn job_of(&mut self, action: &str, tenant: &str) -> NewJob {
        let spec = JobSpec {
            parameters: Some([("tenant".to_owned(), tenant.to_owned())].into()),
            ..JobSpec::of(action)
        };
        NewJob { spec, retries: (action == WORK).then_some(1), ..self.new_job(action) }
    }

    fn start_for(&mut self, action: &str, tenant: &str) -> JobId {
        let new = self.job_of(action, tenant);
        self.submit(new)
    }

    fn key_wait(&self, job: JobId) -> Option<KeyWait> {
        let Some(WaitReason::Key { wait, .. }) = self.state.why_waiting(&self.job(job)) else {
            return None;
        };
        Some(wait)
    }
}

#[test]
fn a_claim_costs_the_same_with_100_and_100_000_keys() {
    let [few, many] = [100, 100_000].map(|count| {
        let mut cluster = Cluster::new();
        cluster.is_checked = false;
        cluster.declare(shared(&[WORK], 0, hourly()));
        for tenant in 0..count {
            cluster.start_for(WORK, &tenant.to_string());
            cluster.events.clear();
        }
        let claims = (0..9).map(|_| {
            let claim = Command::claim(worker(), cluster.epoch, 8);
            let cost = allocation_counter::measure(|| _ = cluster.ok(claim)).count_total;
            assert_eq!(std::mem::take(&mut cluster.events).len(), 8);
            cost
        });
        claims.min().expect("a claim")
    });
    assert!(many <= few + few / 10, "{few} and {many} allocations");
}

#[test]
fn waiting_jobs_take_turns_after_an_upgrade() {
    let mut cluster = Cluster::at_level(Level::new(9));
    cluster.declare(vec![own(WORK, by_tenant(9))]);
    let [first, second, third, fourth, small] =
        ["a", "a", "a", "a", "b"].map(|it| cluster.start_for(WORK, it));
    assert_eq!(cluster.state.would_get(worker(), 9), [first, second, third, fourth, small]);
    cluster.ok(Command::claim(worker(), cluster.epoch, 1));
    cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    assert_eq!(cluster.claimed_ids(), [second, small, third, fourth]);
}

#[test]
fn the_new_kinds_of_keys_need_their_level() {
    let field = PerKey::new(vec![KeyPart::Field("a.b".to_owned())], NonZeroU32::MIN);
    let needs = |changes| {
        let declare = stint_core::Declare { set: "shop".into(), revision: 0, changes };
        Command::Declare(Box::new(declare)).newer_feature()
    };
    assert_eq!(needs(vec![own(WORK, by_tenant(2))]), None);
    let all = [field, ordered(), hourly()].map(|it| vec![own(WORK, it)]);
    for changes in all.into_iter().chain([shared(&[], 0, by_tenant(1))]) {
        assert_eq!(needs(changes), Some(Feature::KeyTurns));
    }
}

#[test]
fn a_key_is_a_parameter_or_a_field_of_one() {
    let per_key = PerKey::new(vec![KeyPart::Field("p.user.0".to_owned())], NonZeroU32::MIN);
    for (name, value, key) in [
        ("p", r#"{"user": ["caf\u00e9"]}"#, "café"),
        ("p", r#"{"user": [12345678901234567890123]}"#, "12345678901234567890123"),
        ("p", r#"{"user": []}"#, ""),
        ("p", "no JSON", ""),
        ("p.user.0", "plain", "plain"),
    ] {
        let parameters = [(name.to_owned(), value.to_owned())].into();
        assert_eq!(per_key.pieces(Some(&parameters)).collect::<String>(), key);
    }
}

#[test]
fn keys_that_do_not_go_together_are_refused() {
    let mut cluster = Cluster::new();
    cluster.declare(shared(&[WORK], 0, ordered()));
    let other = rule(Rule::Pool("other".to_owned(), Limit::default(), Some(by_tenant(1))));
    for (uses, per_key) in [(vec!["tenants", "other"], None), (vec!["tenants"], Some(by_tenant(1)))]
    {
        let uses = uses.into_iter().map(str::to_owned).collect();
        let limits = rule(Rule::Limits(
            WORK.into(),
            ActionLimits { per_key, uses, ..ActionLimits::default() },
        ));
        std::assert_matches!(
            cluster.try_declare(vec![other.clone(), limits]),
            Err(Refusal::BadRun { .. })
        );
    }
}

#[test]
fn a_bucket_outlasts_a_rename_and_a_reset_of_time() {
    for changes in [vec![own(WORK, hourly())], shared(&[WORK], 0, hourly())] {
        let mut cluster = Cluster::new();
        cluster.declare(changes);
        let first = cluster.start_for(WORK, "a");
        cluster.claim();
        cluster.exit(first, 0, "");
        let second = cluster.start_for(WORK, "a");
        cluster.declare(vec![rename(WORK, "renamed")]);
        let (from, to) = (cluster.state.now(), Timestamp::from_ms(5_000));
        cluster.ok(Command::ResetTime(Box::new(TimeReset { from, to, crons: Vec::new() })));
        cluster.now_ms = 5_000;
        assert_eq!(cluster.key_wait(second), Some(KeyWait::Rate(Timestamp::from_ms(3_605_000))));
        cluster.wait(3_600_000);
        assert_eq!(cluster.claimed_ids(), [second]);
    }
}

/// Tells the cluster that the process of a job is ready, and gives the job back if it may not begin.
fn begins(cluster: &mut Cluster, job: JobId) -> bool {
    let run = cluster.job(job).running_attempt().expect("it runs").clone();
    let (worker, epoch, lease) = (run.worker, run.epoch, run.lease);
    let may_begin = cluster.ok(Command::ReportLateStart { worker, epoch, job, lease }) == Reply::Ok;
    if !may_begin {
        cluster.end(job, ExitCause::Unstarted, 0, "");
    }
    may_begin
}

fn every(ms: u64) -> Rate {
    Rate { count: NonZeroU32::MIN, per: Span::from_ms(ms), burst: Some(NonZeroU32::MIN) }
}

#[test]
fn two_rates_hold_where_jobs_begin_after_any_load() {
    for (load_ms, is_reversed) in (100..1_500).step_by(100).flat_map(|it| [(it, true), (it, false)])
    {
        let mut cluster = Cluster::new();
        let limits = ActionLimits {
            own: Limit { max_running: None, rate: Some(every(200)) },
            per_key: Some(PerKey { rate: Some(every(500)), ..hourly() }),
            ..Default::default()
        };
        cluster.declare(vec![rule(Rule::Limits(WORK.into(), limits))]);
        let tenants = ["a", "b"].into_iter().cycle().take(8);
        let jobs: Vec<_> = tenants.map(|it| (cluster.start_for(WORK, it), it)).collect();
        let (mut loading, mut begun) = (Vec::new(), Vec::new());
        for now in (0..6_000).step_by(100) {
            if now == load_ms {
                if is_reversed {
                    loading.reverse();
                }
                let ready = std::mem::take(&mut loading).into_iter();
                begun.extend(ready.filter(|it| begins(&mut cluster, *it)).map(|it| (now, it)));
            }
            for job in cluster.claimed_ids() {
                if now < load_ms { loading.push(job) } else { begun.push((now, job)) }
            }
            cluster.wait(100);
        }
        assert_eq!(begun.len(), jobs.len(), "after {load_ms} ms");
        for (tenant, gap_min) in [(None, 200), (Some("a"), 500), (Some("b"), 500)] {
            let own =
                begun.iter().filter(|(_, job)| tenant.is_none_or(|it| jobs.contains(&(*job, it))));
            let times: Vec<u64> = own.map(|(at, _)| *at).collect();
            assert!(times.is_sorted_by(|a, b| b - a >= gap_min), "{load_ms} {tenant:?}: {times:?}");
        }
    }
}

#[test]
fn a_late_job_obeys_a_pause_or_hold_and_keeps_its_place() {
    for is_pause in [true, false] {
        let mut cluster = Cluster::new();
        cluster.declare(vec![own(WORK, PerKey { rate: Some(every(200)), ..hourly() })]);
        let [first, late, next] = [(); 3].map(|()| {
            cluster.wait(200);
            cluster.start_for(WORK, "a")
        });
        for job in [first, late] {
            cluster.wait(200);
            assert_eq!(cluster.claimed_ids(), [job]);
        }
        let (action, by, reason) = (WORK.into(), String::new(), String::new());
        if is_pause {
            cluster.ok(Command::PauseQueue { action, by, reason });
        } else {
            cluster.end(first, ExitCause::HoldKey(Span::from_ms(1_000)), 1, "");
        }
        assert!(!begins(&mut cluster, late));
        cluster.ok(Command::ResumeQueue { action: WORK.into() });
        cluster.wait(1_000);
        assert_eq!(cluster.claimed_ids(), [late], "before {next}");
    }
}

#[test]
fn a_job_that_is_always_late_begins_in_the_end() {
    let mut cluster = Cluster::new();
    cluster.declare(vec![own(WORK, PerKey { rate: Some(every(200)), ..hourly() })]);
    let job = cluster.start_for(WORK, "a");
    let answers = [(); 4].map(|()| {
        cluster.wait(200);
        assert_eq!(cluster.claimed_ids(), [job]);
        cluster.wait(200);
        cluster.start_for(WORK, "a");
        assert_eq!(cluster.claimed_ids().len(), 1);
        begins(&mut cluster, job)
    });
    assert_eq!(answers, [false, false, false, true]);
}

#[test]
fn a_hold_lasts_until_the_key_itself_is_edited() {
    let mut cluster = Cluster::new();
    cluster.declare(vec![own(WORK, by_tenant(1))]);
    let [first, second] = ["a"; 2].map(|it| cluster.start_for(WORK, it));
    cluster.claim();
    cluster.end(first, ExitCause::HoldKey(Span::from_ms(60_000)), 1, "");
    cluster.declare(vec![own(WORK, hourly())]);
    assert_eq!(cluster.claimed_ids(), []);
    cluster.declare(vec![own(WORK, PerKey { key: Vec::new(), ..hourly() })]);
    assert_eq!(cluster.claimed_ids(), [second]);
}

#[test]
fn bringing_a_delayed_job_forward_ends_no_hold() {
    let mut cluster = Cluster::new();
    cluster.declare(vec![own(WORK, by_tenant(1))]);
    let [first, second] = ["a"; 2].map(|it| cluster.start_for(WORK, it));
    cluster.claim();
    cluster.end(first, ExitCause::HoldKey(Span::from_ms(60_000)), 1, "");
    for (delay_ms, claimed) in [(1_000, None), (0, None), (0, Some(second))] {
        let (parameters, at, replaces, key, defaulted) = Default::default();
        let delay = Some(Span::from_ms(delay_ms));
        cluster.ok(Command::Update {
            job: second,
            parameters,
            at,
            delay,
            replaces,
            key,
            defaulted,
        });
        assert_eq!(cluster.claimed_ids(), Vec::from_iter(claimed));
    }
}

#[test]
fn a_step_without_a_key_holds_that_of_its_run() {
    let mut cluster = Cluster::with(vec![step("only", &[])]);
    cluster.declare(vec![own(FLOW, by_tenant(1))]);
    let [first, second] = ["a"; 2].map(|it| cluster.start_for(FLOW, it));
    let step = cluster.claimed_ids()[0];
    cluster.end(step, ExitCause::HoldKey(Span::from_ms(60_000)), 1, "");
    assert_eq!(cluster.job(first).status, Status::Error);
    assert_eq!(
        cluster.key_wait(second),
        Some(KeyWait::Held(Timestamp::from_ms(cluster.now_ms + 60_000)))
    );
}

#[test]
fn startable_jobs_are_counted_through_both_keys() {
    let mut cluster = Cluster::new();
    let limits = ActionLimits {
        per_key: Some(by_tenant(3)),
        uses: ["tenants".to_owned()].into(),
        ..ActionLimits::default()
    };
    cluster.declare(
        [shared(&[], 0, by_tenant(5)), vec![rule(Rule::Limits(WORK.into(), limits))]].concat(),
    );
    for tenant in ["a", "a", "a", "a", "b"] {
        cluster.start_for(WORK, tenant);
    }
    assert_eq!(cluster.state.startable_count(WORK), 4);
}

#[test]
fn the_order_holds_while_a_failure_cancels_children() {
    let mut cluster = with_four_cores(Level::NEWEST);
    cluster.declare(vec![own(WORK, ordered())]);
    let [first, second] = ["a"; 2].map(|it| cluster.start_for(WORK, it));
    let lease = cluster.claim()[0].lease().expect("a lease");
    let child = NewJob { parent: Some(Parent { job: first, lease }), ..cluster.new_job("other") };
    let child = cluster.submit(child);
    cluster.claim();
    cluster.exit(first, 1, "");
    assert_eq!(cluster.key_wait(second), Some(KeyWait::Order(vec![first])));
    cluster.end(child, ExitCause::Canceled, -1, "");
    let retry = cluster.job(first).extra().retried_by.expect("a retry");
    assert_eq!(cluster.key_wait(second), Some(KeyWait::Order(vec![retry])));
}

#[test]
fn the_order_holds_until_a_returning_worker_confirms() {
    let mut cluster = Cluster::new();
    cluster.declare(vec![own(WORK, ordered())]);
    let [first, second] = ["a"; 2].map(|it| cluster.start_for(WORK, it));
    cluster.claim();
    let profile = cluster.state.worker(worker()).expect("the worker").profile.clone();
    cluster.ok(Command::Register(Registration {
        worker: worker(),
        incarnation: Incarnation(7),
        capacity: [].into_iter().collect(),
        actions: [].into(),
        ttl: Span::from_ms(10_000),
        previous: Previous::default(),
        profile,
    }));
    assert_eq!(cluster.job(first).status, Status::WorkerResurrection);
    let backlog = cluster.state.key_backlogs(WORK);
    assert_eq!((backlog[0].due, cluster.state.startable_count(WORK)), (1, 0), "{second}");
}

#[test]
fn an_awaited_job_borrows_the_slot_but_no_token() {
    for (per_key, is_lent) in [(ordered(), true), (hourly(), false)] {
        let mut cluster = with_four_cores(Level::NEWEST);
        cluster.declare(shared(&[WORK, "other"], 0, per_key));
        let holder = cluster.start_for(WORK, "a");
        cluster.claim();
        let [_earlier, awaited] = ["a"; 2].map(|it| cluster.start_for("other", it));
        cluster.wait_for(holder, &[awaited]);
        assert_eq!(cluster.claimed_ids(), Vec::from_iter(is_lent.then_some(awaited)));
    }
}

#[test]
fn a_large_job_keeps_its_turn_against_older_ones() {
    let mut cluster = with_four_cores(Level::NEWEST);
    cluster.declare(shared(&["small", "large"], 0, by_tenant(9)));
    let mut submit = |action, tenant, cores| {
        let mut new = cluster.job_of(action, tenant);
        new.spec.capacity_map = Some([("cores".to_owned(), cores)].into_iter().collect());
        cluster.submit(new)
    };
    let [first, ..] = [(); 5].map(|()| submit("small", "a", 1));
    let large = submit("large", "b", 4);
    assert_eq!(cluster.claimed_ids(), [first]);
    assert_eq!(cluster.claimed_ids(), []);
    cluster.exit(first, 0, "");
    assert_eq!(cluster.claimed_ids(), [large]);
}

#[test]
fn the_runs_of_workflows_take_turns() {
    let mut cluster = Cluster::with(vec![step("only", &[])]);
    cluster.declare(vec![put_workflow("second", vec![step("only", &[])])]);
    cluster.declare(shared(&[FLOW, "second"], 1, by_tenant(9)));
    let runs = [(FLOW, "a"), (FLOW, "a"), (FLOW, "a"), (FLOW, "a"), ("second", "b")];
    let runs = runs.map(|(action, tenant)| cluster.start_for(action, tenant));
    let order = runs.map(|_| {
        let run =
            runs.into_iter().find(|it| cluster.job(*it).status == Status::Running).expect("a run");
        cluster.run(run, "only", 0, "");
        parameter(&cluster.job(run), "tenant").to_owned()
    });
    assert_eq!(order.concat(), "aabaa");
}

#[test]
fn the_largest_backlogs_are_listed_first() {
    let mut cluster = with_four_cores(Level::NEWEST);
    cluster.declare(shared(&[WORK, "other"], 0, by_tenant(1)));
    cluster.start_for("other", "12");
    cluster.claim();
    cluster.is_checked = false;
    for tenant in 1..=12 {
        (0..tenant).for_each(|_| _ = cluster.start_for(WORK, &tenant.to_string()));
    }
    let all = cluster.state.key_backlogs(WORK);
    assert!(all.iter().map(|it| it.due).eq((3..=12).rev()), "{all:?}");
    let reason = all[0].reason.as_ref().expect("a reason").to_string();
    assert_eq!(reason, r#"the key "12" of the limit "tenants" is at its max_running_per_key of 1"#);
    assert_eq!((all[0].running, cluster.state.startable_count(WORK)), (1, 11));
}
