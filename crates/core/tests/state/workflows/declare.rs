//! Invalid workflows, and runs whose declarations change.

use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, ActionOffer, Command, DeclaredChange, Level, Limit, NewJob, Refusal, Rule,
    Status, Step, StepKind, When, Workflow, limits,
};

use super::cluster::{
    Cluster, FLOW, WORK, calling, fan_out, max_running, put, put_workflow, reading, remove, step,
    when,
};

fn independent(count: usize) -> Vec<Step> {
    (0..count).map(|n| step(&format!("s{n}"), &[])).collect()
}

#[test]
fn an_invalid_graph_is_refused_with_the_reason() {
    let each = || fan_out("each", "[]", 0);
    for (steps, expected) in [
        (vec![], "must have 1 to 256 steps, not 0"),
        (independent(limits::STEPS_MAX + 1), "not 257"),
        (vec![step("a.b", &[])], "a step name must be"),
        (vec![step("a", &[]), step("a", &[])], "the same name"),
        (vec![step("a", &["z"])], "step \"a\": after: there is no step \"z\""),
        (vec![reading("a", "{result:z}")], "parameters: there is no step \"z\""),
        (vec![step("a", &["a"])], "wait for each other: a -> a"),
        (
            vec![
                step("z", &["a"]),
                step("a", &["b"]),
                step("b", &["c"]),
                reading("c", "{result:a}"),
            ],
            "step \"a\": after: these steps wait for each other: a -> b -> c -> a",
        ),
        (vec![when(When::Failure, "a", &[])], "needs a step in `after`"),
        (vec![reading("a", "{item}")], "only in the parameters of a `for_each` step"),
        (vec![each(), reading("a", "{result:each.0}")], "must be the whole value"),
        (vec![Step { skip_exit_codes: [0].into(), ..step("a", &[]) }], "0 is not from 1 to 255"),
        (vec![fan_out("each", "[]", limits::ITEMS_AT_ONCE_MAX + 1)], "can run at once"),
    ] {
        let problem = Workflow::new(steps).unwrap_err().to_string();
        assert!(problem.contains(expected), "{problem}");
    }
}

/// Returns workflows of which each is the only step of the next.
fn nested(depth: usize) -> Vec<DeclaredChange> {
    let inner = |n: usize| if n == 0 { WORK.to_owned() } else { format!("w{}", n - 1) };
    (0..depth).map(|n| put_workflow(&format!("w{n}"), vec![calling(&inner(n), "a", &[])])).collect()
}

#[test]
fn declarations_that_do_not_fit_together_are_refused() {
    let rule = |rule| DeclaredChange::PutRule(Box::new(rule));
    let uses = |action: &str| {
        let limits = ActionLimits { uses: ["db".to_owned()].into(), ..ActionLimits::default() };
        rule(Rule::Limits(action.into(), limits))
    };
    let pool = rule(Rule::Pool(
        "db".to_owned(),
        Limit { max_running: NonZeroU32::new(2), rate: None },
        None,
    ));
    let calls = |name, action| put_workflow(name, vec![calling(action, "a", &[])]);
    let wide = (0..16).map(|n| calling("wide", &format!("s{n}"), &[])).collect();
    let over_flow = Step { action: FLOW.into(), ..fan_out("each", "[]", 0) };
    let gathering = |action: &str| {
        let reader = Step { action: action.into(), ..reading("a", "{result:each}") };
        vec![put_workflow("x", vec![fan_out("each", "[]", 0), reader])]
    };
    for (changes, expected) in [
        (
            vec![calls("x", "typo")],
            "workflow \"x\": step \"a\": action: the action \"typo\" is not",
        ),
        (vec![remove(WORK)], "the action \"work\" is not declared"),
        (vec![calls("x", "y"), calls("y", "x")], "contain each other: x -> y -> x"),
        (nested(limits::GENERATIONS_MAX + 1), "more than 8 levels deep"),
        (
            vec![put_workflow("wide", independent(256)), put_workflow("x", wide)],
            "more than 4096 steps",
        ),
        (vec![put_workflow("x", vec![over_flow])], "do not apply to the workflow"),
        (gathering(FLOW), "cannot take them"),
        (gathering("webhook"), "\"webhook\" cannot read"),
        (vec![pool, uses(FLOW), uses(WORK)], "both use the limit \"db\""),
    ] {
        let mut cluster = Cluster::with(vec![step("a", &[])]);
        let refusal = cluster.try_declare(changes).unwrap_err();
        assert!(matches!(refusal, Refusal::BadStep { .. }), "{refusal}");
        assert!(refusal.to_string().contains(expected), "{refusal}");
        assert_eq!(cluster.state.declared_actions().len(), 2);
    }
}

#[test]
fn the_deepest_nesting_runs() {
    let mut cluster = Cluster::new();
    cluster.declare(nested(limits::GENERATIONS_MAX));
    let run = cluster.start("w7");
    let job = cluster.claim().remove(0);
    cluster.exit(job.id, 0, "");
    assert_eq!(cluster.job(run).status, Status::Done);
}

#[test]
fn an_action_with_jobs_cannot_become_a_workflow() {
    let mut cluster = Cluster::new();
    cluster.start(WORK);
    let refusal = cluster.try_declare(vec![put_workflow(WORK, vec![calling("noop", "a", &[])])]);
    assert!(refusal.unwrap_err().to_string().contains("has unfinished jobs"));
}

#[test]
fn a_run_outlives_its_declarations() {
    let mut cluster = Cluster::with(vec![step("a", &[]), fan_out("each", "{result:a}", 1)]);
    cluster.declare(vec![max_running(FLOW, 1)]);
    let runs = [cluster.start(FLOW), cluster.start(FLOW)];
    cluster.declare(vec![put_workflow(FLOW, vec![step("other", &[])])]);
    cluster.declare(vec![remove(FLOW), remove(WORK)]);
    for run in runs {
        cluster.run(run, "a", 0, "[1]");
        let item = cluster.claim().remove(0);
        cluster.exit(item.id, 0, "");
        assert_eq!(cluster.describe(run), "done: a=succeeded each=succeeded");
    }
    assert_eq!(cluster.state.leaving_actions().len(), 0);
}

#[test]
fn submissions_that_bypass_the_steps_are_refused() {
    let mut cluster = Cluster::new();
    let workflow = put_workflow(FLOW, vec![Step::new("own", StepKind::Command, "flow.own")]);
    cluster.declare(vec![workflow, put("flow.own", ActionOffer::default())]);
    let retried = NewJob { retries: Some(1), ..cluster.new_job(FLOW) };
    for new in [cluster.new_job("flow.own"), retried] {
        assert!(matches!(cluster.apply(Command::Submit(new)), Err(Refusal::BadRun { .. })));
    }
}

#[test]
fn an_entry_of_level_six_starts_a_bounded_number_of_steps() {
    let mut cluster = Cluster::at_level(Level::new(6));
    cluster.declare(vec![put_workflow(FLOW, independent(limits::STEPS_MAX))]);
    cluster.is_checked = false;
    let batch = |cluster: &mut Cluster, steps: usize| {
        Command::SubmitAll((0..=steps / limits::STEPS_MAX).map(|_| cluster.new_job(FLOW)).collect())
    };
    let too_large = batch(&mut cluster, limits::BATCH_STEPS_MAX);
    assert!(
        cluster.apply(too_large).unwrap_err().to_string().contains("number of steps in the batch")
    );
    let large = batch(&mut cluster, limits::RELEASES_PER_ENTRY_MAX);
    cluster.ok(large);
    assert_eq!(cluster.state.due_count_of(FLOW), 1);
    assert_eq!(cluster.state.next_deadline(), Some(cluster.state.now()));
    cluster.wait(0);
    assert_eq!((cluster.state.due_count_of(FLOW), cluster.state.next_deadline()), (0, None));
}
