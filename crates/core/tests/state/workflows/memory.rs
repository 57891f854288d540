//! Small requests that expand to large lists and parameters.

use std::num::NonZeroU32;

use stint_core::{
    ActionConfig, ActionConfigId, ActionLimits, ActionOffer, Budget, Command, DeclaredChange,
    JobId, Limit, NewJob, Parent, Rule, Status, Step, WaitReason, limits,
};

use super::cluster::{Cluster, FLOW, WORK, fan_out, put, put_workflow, reading, step};
use super::renames::rename;

/// Allows 8,000 bytes of lists, and as many of steps.
const LITTLE_MEMORY: Budget = Budget { bytes: 1_000, ..Budget::DEFAULT };

/// Submits four runs of one step, of which each takes more than half of the memory.
fn four_large_runs(step: Step) -> (Cluster, [JobId; 4]) {
    let mut cluster = Cluster::with(vec![step]);
    cluster.budget = LITTLE_MEMORY;
    let runs = [(); 4].map(|()| {
        let run = cluster.start(FLOW);
        cluster.drain();
        run
    });
    (cluster, runs)
}

fn large_steps() -> [Step; 3] {
    let (text, list) = ("x".repeat(5_000), format!("{:?}", (0..200).collect::<Vec<_>>()));
    [reading("a", &text), fan_out("a", &list, 1), fan_out("a", &format!("[{text:?}]"), 1)]
}

/// Lets all jobs that can start succeed.
fn work(cluster: &mut Cluster) {
    cluster.is_checked = false;
    loop {
        cluster.drain();
        let claimed = cluster.claim();
        if claimed.is_empty() {
            return;
        }
        for job in claimed {
            cluster.exit(job.id, 0, "");
        }
    }
}

#[test]
fn large_steps_wait_until_others_free_their_memory() {
    for step in large_steps() {
        let (mut cluster, runs) = four_large_runs(step);
        assert_eq!(cluster.state.due_count_of(WORK), 3, "two that fit, and one from the reserve");
        work(&mut cluster);
        assert_eq!(runs.map(|run| cluster.job(run).status), [Status::Done; 4]);
    }
}

#[test]
fn steps_that_hold_all_memory_can_wait_for_child_runs() {
    for step in large_steps() {
        let (mut cluster, runs) = four_large_runs(step);
        for job in cluster.claim() {
            let parent = job.lease().map(|lease| Parent { job: job.id, lease });
            let child = NewJob { parent, ..cluster.new_job(FLOW) };
            cluster.submit(child);
            cluster.exit(job.id, 0, "");
        }
        work(&mut cluster);
        assert_eq!(runs.map(|run| cluster.job(run).status), [Status::Done; 4]);
    }
}

#[test]
fn steps_that_hold_all_memory_can_wait_for_a_limit() {
    for large in large_steps() {
        let (mut cluster, runs) = four_large_runs(large.clone());
        let limit = Limit { max_running: NonZeroU32::new(1), rate: None };
        let limits = ActionLimits { uses: ["db".to_owned()].into(), ..ActionLimits::default() };
        let rule = |rule| DeclaredChange::PutRule(Box::new(rule));
        cluster.declare(vec![
            put("other", ActionOffer::default()),
            put_workflow("holder", vec![Step { action: "other".into(), ..large }]),
            rule(Rule::Pool("db".to_owned(), limit, None)),
            rule(Rule::Limits("holder".into(), limits.clone())),
            rule(Rule::Limits(WORK.into(), limits)),
        ]);
        cluster.start("holder");
        work(&mut cluster);
        assert_eq!(runs.map(|run| cluster.job(run).status), [Status::Done; 4]);
    }
}

#[test]
fn only_so_many_workflows_use_the_reserve() {
    let [step, ..] = large_steps();
    let (mut cluster, _) = four_large_runs(step.clone());
    for name in (0..limits::RESERVE_WORKFLOWS_MAX + 3).map(|number| format!("w{number}")) {
        cluster.declare(vec![put_workflow(&name, vec![step.clone()])]);
        cluster.start(&name);
        cluster.drain();
    }
    assert_eq!(cluster.claim().len(), 2 + limits::RESERVE_WORKFLOWS_MAX);
}

#[test]
fn the_parameters_of_nested_runs_count_as_memory() {
    let [large, ..] = large_steps();
    let mut cluster = Cluster::with(vec![step("a", &[])]);
    cluster.budget = LITTLE_MEMORY;
    cluster.declare(vec![put_workflow("outer", vec![Step { action: FLOW.into(), ..large }])]);
    let runs = [(); 4].map(|()| cluster.start("outer"));
    cluster.drain();
    assert_eq!(cluster.state.due_count_of(WORK), 3);
    work(&mut cluster);
    assert_eq!(runs.map(|run| cluster.job(run).status), [Status::Done; 4]);
}

#[test]
fn a_step_that_waits_for_memory_says_so() {
    let [step, ..] = large_steps();
    let (cluster, runs) = four_large_runs(step);
    assert_eq!(cluster.state.why_waiting(&cluster.step(runs[3], "a")), Some(WaitReason::Memory));
}

#[test]
fn a_run_that_waits_for_memory_can_be_canceled() {
    for step in large_steps() {
        let (mut cluster, [.., last]) = four_large_runs(step);
        cluster.ok(Command::Cancel { job: last });
        cluster.drain();
        assert_eq!(cluster.job(last).status, Status::Cancel);
    }
}

#[test]
fn runs_that_wait_for_memory_continue_after_a_rename() {
    for step in large_steps() {
        let (mut cluster, _) = four_large_runs(step);
        let runs = [(); 4].map(|()| cluster.start(FLOW));
        cluster.drain();
        cluster.declare(vec![rename(FLOW, "load")]);
        cluster.drain();
        assert_eq!(cluster.state.due_count_of(WORK), 3, "the new name gets no second reserve");
        work(&mut cluster);
        assert_eq!(runs.map(|run| cluster.job(run).status), [Status::Done; 4]);
    }
}

#[test]
fn an_ordinary_run_does_not_wait_behind_large_ones() {
    let mut cluster = Cluster::new();
    cluster.is_checked = false;
    let list = format!("{:?}", (0..limits::ITEMS_MAX).collect::<Vec<_>>());
    cluster.declare(vec![put_workflow(FLOW, vec![fan_out("a", &list, 1)])]);
    let runs: Vec<_> = (0..250).map(|_| cluster.start(FLOW)).collect();
    assert!(cluster.step(runs[249], "a").is_blocked());
    cluster.declare(vec![put_workflow("small", vec![fan_out("a", "[1, 2]", 0)])]);
    let small = cluster.start("small");
    assert_eq!(cluster.step(small, "a").extra().children.left, 2);
}

#[test]
fn a_batch_is_refused_if_its_defaults_are_too_large() {
    let steps = (0..limits::STEPS_MAX).map(|number| step(&format!("s{number}"), &[]));
    let mut cluster = Cluster::with(steps.collect());
    let parameters = Some([("text".to_owned(), "x".repeat(100_000))].into());
    let id = ActionConfigId::from_bytes([1; 16]);
    cluster.ok(Command::PutActionConfig(ActionConfig { id, action: WORK.into(), parameters }));
    let batch = Command::SubmitAll((0..100).map(|_| cluster.new_job(FLOW)).collect());
    assert_eq!(cluster.state.memory_for_defaults(&batch), 100 * 256 * 100_072);
    let refusal = cluster.apply(batch).unwrap_err().to_string();
    assert!(refusal.starts_with("jobs[10]: the queue is full"), "{refusal}");
}

#[test]
fn the_memory_for_defaults_includes_their_copies() {
    let mut cluster = Cluster::with(vec![step("a", &[])]);
    cluster
        .declare(vec![put_workflow("outer", vec![Step { action: FLOW.into(), ..step("a", &[]) }])]);
    let parameters = Some([("n".repeat(100), "x".repeat(10))].into());
    let id = ActionConfigId::from_bytes([1; 16]);
    cluster.ok(Command::PutActionConfig(ActionConfig { id, action: FLOW.into(), parameters }));
    for action in [FLOW, "outer"] {
        let submit = Command::Submit(cluster.new_job(action));
        assert_eq!(cluster.state.memory_for_defaults(&submit), 2 * (2 * 100 + 10 + 64), "{action}");
    }
}

#[test]
fn a_batch_is_refused_if_it_has_too_many_defaults() {
    let steps = (0..limits::STEPS_MAX).map(|number| step(&format!("s{number}"), &[]));
    let mut cluster = Cluster::with(steps.collect());
    let parameters = Some((0..1_000).map(|number| (format!("p{number}"), String::new())).collect());
    let id = ActionConfigId::from_bytes([1; 16]);
    cluster.ok(Command::PutActionConfig(ActionConfig { id, action: WORK.into(), parameters }));
    let batch = (0..20).map(|_| cluster.new_job(FLOW)).collect();
    let refusal = cluster.apply(Command::SubmitAll(batch)).unwrap_err().to_string();
    assert!(refusal.starts_with("jobs[19]: number of default parameters"), "{refusal}");
}
