//! The order of steps, their conditions, approvals, limits and notifications.

use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, ActionOffer, ActionTraits, Alerts, Command, DeclaredChange, KeyPart, Limit,
    NewJob, Occasion, OnWorkerLoss, PerKey, Rate, Reply, Rule, Span, Status, Step, Subject,
    TimeReset, Timestamp, WaitReason, When,
};

use super::cluster::{
    Cluster, FLOW, WORK, approval, calling, max_running, put, put_retried, put_workflow, step, when,
};

#[test]
fn a_step_is_released_by_its_last_predecessor() {
    let steps = vec![step("d", &["b", "c"]), step("a", &[]), step("b", &["a"]), step("c", &["a"])];
    let mut cluster = Cluster::with(steps);
    let run = cluster.start(FLOW);
    assert_eq!(cluster.describe(run), "running: a=waiting b=blocked c=blocked d=blocked");
    cluster.run(run, "a", 0, "");
    assert_eq!(cluster.describe(run), "running: a=succeeded b=waiting c=waiting d=blocked");
    cluster.run(run, "b", 0, "");
    assert_eq!(cluster.describe(run), "running: a=succeeded b=succeeded c=running d=blocked");
    let (c, d) = (cluster.step(run, "c"), cluster.step(run, "d"));
    assert_eq!(d.status, Status::Waiting);
    assert_eq!(cluster.state.why_waiting(&d), Some(WaitReason::After(vec![c.id])));
    cluster.exit(c.id, 0, "");
    cluster.run(run, "d", 0, "");
    assert_eq!(cluster.describe(run), "done: a=succeeded b=succeeded c=succeeded d=succeeded");
}

#[test]
fn the_reply_shows_that_the_run_has_started() {
    let mut cluster = Cluster::with(vec![step("a", &[])]);
    let new = cluster.new_job(FLOW);
    let Reply::Submitted(run) = cluster.ok(Command::Submit(new)) else { panic!("no job") };
    assert_eq!(run.status, Status::Running);
}

#[test]
fn a_cleanup_does_not_hide_a_failure() {
    let mut cluster = Cluster::with(vec![
        step("a", &[]),
        step("b", &["a"]),
        when(When::Failure, "alert", &["b"]),
        when(When::Always, "clean", &["b"]),
        step("other", &[]),
    ]);
    let run = cluster.start(FLOW);
    cluster.run(run, "a", 3, "");
    for name in ["alert", "clean", "other"] {
        assert_eq!(cluster.job(run).status, Status::Running);
        cluster.run(run, name, 0, "");
    }
    assert_eq!(
        cluster.describe(run),
        "error: a=failed b=skipped(upstream_failed) alert=succeeded clean=succeeded other=succeeded"
    );
    assert_eq!(cluster.detail(run), "step \"a\" failed: exit code 3");
    assert_eq!(cluster.step(run, "b").status, Status::Cancel);
}

#[test]
fn may_fail_excuses_a_failure() {
    let lenient = Step { may_fail: true, ..step("a", &[]) };
    let mut cluster =
        Cluster::with(vec![lenient, step("b", &["a"]), when(When::Failure, "c", &["a"])]);
    let run = cluster.start(FLOW);
    for (name, code) in [("a", 1), ("b", 0), ("c", 0)] {
        cluster.run(run, name, code, "");
    }
    assert_eq!(cluster.describe(run), "done: a=failed b=succeeded c=succeeded");
}

#[test]
fn a_declared_exit_code_skips_without_a_retry() {
    let skipping = Step { skip_exit_codes: [99].into(), ..step("a", &[]) };
    let mut cluster =
        Cluster::with(vec![skipping, step("b", &["a"]), when(When::Failure, "c", &["a"])]);
    cluster.declare(vec![put_retried(WORK, 3)]);
    let run = cluster.start(FLOW);
    cluster.run(run, "a", 99, "");
    assert_eq!(
        cluster.describe(run),
        "done: a=skipped(skipped) b=skipped(upstream_skipped) c=skipped(nothing_failed)"
    );
    assert_eq!(cluster.job(run).extra().children.failed, 0);
}

#[test]
fn dependants_wait_for_the_last_retry() {
    let mut cluster = Cluster::with(vec![step("a", &[]), step("b", &["a"])]);
    cluster.declare(vec![put_retried(WORK, 1)]);
    let run = cluster.start(FLOW);
    cluster.run(run, "a", 1, "");
    assert_eq!(cluster.describe(run), "running: a=waiting b=blocked");
    cluster.run(run, "a", 0, "");
    cluster.run(run, "b", 0, "");
    assert_eq!(cluster.describe(run), "done: a=succeeded b=succeeded");
}

#[test]
fn an_abandoned_step_fails_its_run() {
    let mut cluster = Cluster::with(vec![step("a", &[]), step("b", &["a"])]);
    let traits = ActionTraits { on_worker_loss: OnWorkerLoss::Abandon, ..ActionTraits::default() };
    cluster.declare(vec![put(WORK, ActionOffer::from(traits))]);
    let run = cluster.start(FLOW);
    cluster.claim();
    cluster.restart_worker(true);
    assert_eq!(cluster.describe(run), "error: a=failed b=skipped(upstream_failed)");
    assert_eq!(cluster.detail(run), "step \"a\" failed: its worker died");
}

#[test]
fn a_run_sends_one_failure_message() {
    let mut cluster = Cluster::new();
    cluster.declare(vec![
        put_workflow("inner", vec![step("load", &[])]),
        put_workflow(FLOW, vec![calling("inner", "nested", &[]), step("b", &[])]),
    ]);
    cluster.notify_failures_of(&[FLOW, "inner", WORK]);
    let run = cluster.start(FLOW);
    let nested = cluster.step(run, "nested").id;
    cluster.run(nested, "load", 3, "");
    cluster.run(run, "b", 4, "");
    let messages = cluster.notifications();
    let [message] = messages.as_slice() else { panic!("{messages:?}") };
    assert_eq!(message.detail.to_string(), "step \"nested/load\" failed: exit code 3");
    assert_eq!((message.job, message.exit_code), (Some(run), Some(3)));
    let failure = cluster.job(run).workflow_run().unwrap().failure.clone().unwrap();
    assert_eq!(failure.job, cluster.step(nested, "load").id);
}

#[test]
fn max_running_counts_whole_runs() {
    let mut cluster = Cluster::with(vec![step("a", &[]), step("b", &["a"])]);
    cluster.declare(vec![max_running(FLOW, 1)]);
    let (first, second) = (cluster.start(FLOW), cluster.start(FLOW));
    cluster.run(first, "a", 0, "");
    assert_eq!(cluster.describe(second), "waiting: a=blocked b=blocked");
    let why = cluster.state.why_waiting(&cluster.job(second));
    assert!(matches!(why, Some(WaitReason::Limit { max_running: 1, .. })), "{why:?}");
    cluster.run(first, "b", 0, "");
    assert_eq!(cluster.describe(second), "running: a=waiting b=blocked");
}

#[test]
fn waiting_runs_need_no_entries_and_no_claims() {
    let mut cluster = Cluster::with(vec![step("a", &[]), step("b", &["a"])]);
    cluster.declare(vec![max_running(FLOW, 1)]);
    for _ in 0..20 {
        cluster.start(FLOW);
    }
    assert_eq!(cluster.claim().len(), 1);
    assert_eq!((cluster.state.due_count_of(WORK), cluster.state.next_deadline()), (0, None));
}

#[test]
fn rates_and_keys_limit_runs() {
    let mut cluster = Cluster::with(vec![step("a", &[])]);
    let rate = Rate { count: NonZeroU32::MIN, per: Span::from_ms(5_000), burst: None };
    let per_key = PerKey::new(vec![KeyPart::Parameter("x".to_owned())], NonZeroU32::MIN);
    let own = Limit { max_running: None, rate: Some(rate) };
    let limits = ActionLimits { own, per_key: Some(per_key), ..ActionLimits::default() };
    cluster.declare(vec![DeclaredChange::PutRule(Box::new(Rule::Limits(FLOW.into(), limits)))]);
    let runs = ["1", "1", "2"].map(|key| {
        let mut new = cluster.new_job(FLOW);
        new.spec.parameters = Some([("x".to_owned(), key.to_owned())].into());
        cluster.submit(new)
    });
    let running = |cluster: &Cluster| runs.map(|run| cluster.job(run).status.is_running());
    assert_eq!(running(&cluster), [true, false, false]);
    cluster.wait(5_000);
    assert_eq!(running(&cluster), [true, false, true]);
}

#[test]
fn a_paused_workflow_starts_no_run() {
    let mut cluster = Cluster::with(vec![step("a", &[])]);
    cluster.ok(Command::PauseQueue {
        action: FLOW.into(),
        by: String::new(),
        reason: String::new(),
    });
    let run = cluster.start(FLOW);
    assert_eq!(cluster.describe(run), "waiting: a=blocked");
    cluster.ok(Command::ResumeQueue { action: FLOW.into() });
    assert_eq!(cluster.describe(run), "running: a=waiting");
}

#[test]
fn alarms_count_from_the_start_or_release() {
    let mut cluster = Cluster::with(vec![step("a", &[]), step("b", &["a"])]);
    cluster.notify_failures_of(&[]);
    let alerts = |action: &str, late: Option<u64>, slow: Option<u64>| {
        let notify = [(Occasion::Failure, ["ops".to_owned()].into())].into();
        let (late, slow) = (late.map(Span::from_ms), slow.map(Span::from_ms));
        let alerts =
            Alerts { notify, late, slow: slow.map(stint_core::Slow::After), expect_every: None };
        DeclaredChange::PutRule(Box::new(Rule::Alerts(Subject::Action(action.into()), alerts)))
    };
    cluster.declare(vec![alerts(FLOW, None, Some(5_000)), alerts(WORK, Some(1_000), None)]);
    let run = cluster.start(FLOW);
    cluster.claim();
    cluster.wait(4_000);
    cluster.run(run, "a", 0, "");
    cluster.wait(999);
    assert_eq!(cluster.notifications(), []);
    cluster.wait(1);
    let mut details: Vec<_> =
        cluster.notifications().into_iter().map(|it| it.detail.to_string()).collect();
    details.sort();
    assert_eq!(details, ["not started within 1s", "still running after 5s"]);
}

#[test]
fn an_approval_waits_for_a_person() {
    let mut cluster =
        Cluster::with(vec![step("a", &[]), approval("ok", &["a"], 60_000), step("b", &["ok"])]);
    cluster.notify_failures_of(&[FLOW]);
    let run = cluster.start(FLOW);
    let id = cluster.step(run, "ok").id;
    cluster.run(run, "a", 0, "");
    let until = Some(Timestamp::from_ms(cluster.now_ms + 60_000));
    assert_eq!(cluster.state.why_waiting(&cluster.job(id)), Some(WaitReason::Approval { until }));
    let message = cluster.notifications().remove(0);
    assert_eq!((message.occasion, message.job), (Occasion::Approval, Some(id)));
    assert_eq!(message.detail.to_string(), "step \"ok\" needs approval within 1m: load it?");
    cluster.decide(id, true).unwrap();
    assert_eq!(cluster.describe(run), "running: a=succeeded ok=succeeded b=waiting");
    assert_eq!(cluster.job(id).approval().unwrap().decision.as_ref().unwrap().by, "ann");
}

#[test]
fn a_rejection_or_timeout_fails_an_approval() {
    let mut cluster = Cluster::with(vec![approval("ok", &[], 60_000), step("b", &["ok"])]);
    let (rejected, ignored) = (cluster.start(FLOW), cluster.start(FLOW));
    cluster.decide(cluster.step(rejected, "ok").id, false).unwrap();
    assert_eq!(cluster.detail(rejected), "step \"ok\" failed: rejected by ann: seen");
    assert_eq!(cluster.state.next_deadline(), Some(Timestamp::from_ms(cluster.now_ms + 60_000)));
    cluster.wait(60_000);
    assert_eq!(
        cluster.describe(ignored),
        "error: ok=failed(approval_timeout) b=skipped(upstream_failed)"
    );
}

#[test]
fn a_run_that_started_early_continues_after_a_reset() {
    let mut cluster = Cluster::with(vec![step("a", &[]), approval("ok", &[], 60_000)]);
    let to = Timestamp::from_ms(cluster.now_ms);
    let scheduled_at = Some(to.plus(Span::from_ms(3_600_000)));
    let new = NewJob { scheduled_at, ..cluster.new_job(FLOW) };
    let run = cluster.submit(new);
    cluster.wait(7_200_000);
    cluster.now_ms = to.as_ms();
    let reset = TimeReset { from: cluster.state.now(), to, crons: Vec::new() };
    cluster.ok(Command::ResetTime(Box::new(reset)));
    cluster.run(run, "a", 0, "");
    assert_eq!(cluster.state.next_deadline(), Some(to.plus(Span::from_ms(60_000))));
}

#[test]
fn none_failed_joins_branches() {
    for (code, expected) in
        [(0, "join=waiting"), (9, "join=waiting"), (1, "join=skipped(upstream_failed)")]
    {
        let branch = Step { skip_exit_codes: [9].into(), ..step("a", &[]) };
        let mut cluster =
            Cluster::with(vec![branch, step("b", &["a"]), when(When::NoneFailed, "join", &["b"])]);
        let run = cluster.start(FLOW);
        cluster.run(run, "a", code, "");
        if code == 0 {
            cluster.run(run, "b", 0, "");
        }
        assert!(cluster.describe(run).ends_with(expected), "{}", cluster.describe(run));
    }
}
