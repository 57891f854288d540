//! Steps whose command or parameters change during a run, and steps on workers of level 6.

use stint_core::{DeclaredChange, Level, Status, Step, StepKind};

use super::cluster::{
    Cluster, FLOW, WORK, calling, fan_out, parameter, put_script, put_with_default, put_workflow,
    reading, step, template,
};

/// Declares a second step with this script and one parameter.
fn version(script: &str, name: &str, value: &str) -> Vec<DeclaredChange> {
    let second = Step {
        parameters: [(name.to_owned(), template(value))].into(),
        ..calling("tidy", "b", &["a"])
    };
    vec![put_script("tidy", script), put_workflow(FLOW, vec![step("a", &[]), second])]
}

#[test]
fn a_blocked_step_gets_the_parameters_of_its_command() {
    for (level, script, name) in [
        (Level::NEWEST, "new", "folder"),
        (Level::NEWEST, "old", "dir"),
        (Level::new(6), "new", "dir"),
    ] {
        let mut cluster = Cluster::at_level(level);
        cluster.declare(version("old", "dir", "{result:a}"));
        let run = cluster.start(FLOW);
        cluster.declare(version(script, "folder", "{result:a}"));
        cluster.run(run, "a", 0, "/data");
        assert_eq!(parameter(&cluster.claim()[0], name), "/data", "{level} {script}");
    }
}

#[test]
fn a_step_fails_if_its_run_lacks_the_new_input() {
    let mut cluster = Cluster::new();
    cluster.declare(version("old", "dir", "/data"));
    let run = cluster.start(FLOW);
    cluster.declare(version("new", "dir", "{result:a}"));
    cluster.run(run, "a", 0, "/other");
    assert_eq!(cluster.describe(run), "error: a=succeeded b=failed(bad_input)");
    cluster.resume(run, None);
    assert_eq!(parameter(&cluster.claim()[0], "dir"), "/other");
}

#[test]
fn a_released_step_never_runs_with_outdated_parameters() {
    for (name, expected) in [("dir", "b=running"), ("folder", "b=failed(bad_input)")] {
        let mut cluster = Cluster::new();
        cluster.declare(version("old", "dir", "/data"));
        let run = cluster.start(FLOW);
        cluster.run(run, "a", 0, "");
        cluster.declare(version("new", name, "/data"));
        cluster.claim();
        assert!(cluster.describe(run).ends_with(expected), "{}", cluster.describe(run));
    }
}

#[test]
fn later_items_get_the_parameters_of_the_new_command() {
    let mut cluster = Cluster::with(vec![fan_out("each", "[1, 2]", 1)]);
    cluster.start(FLOW);
    let first = cluster.claim().remove(0);
    let renamed = Step {
        parameters: [("y".to_owned(), template("{item}"))].into(),
        ..fan_out("each", "[1, 2]", 1)
    };
    cluster.declare(vec![put_script(WORK, "new"), put_workflow(FLOW, vec![renamed])]);
    cluster.exit(first.id, 0, "");
    assert_eq!(parameter(&cluster.claim()[0], "y"), "2");
}

#[test]
fn a_renamed_parameter_of_the_run_needs_a_new_run() {
    let own = || vec![Step::new("own", StepKind::Command, "flow.own")];
    let file = |name| vec![put_script("flow.own", name), put_with_default(name, "/data", own())];
    let mut cluster = Cluster::new();
    cluster.declare(file("dir"));
    let run = cluster.start(FLOW);
    cluster.declare(file("folder"));
    assert_eq!(cluster.claim(), []);
    assert!(cluster.state.retry_spec(&cluster.job(run)).parameters.unwrap().contains_key("folder"));
    cluster.resume(run, None);
    assert_eq!(parameter(&cluster.claim()[0], "folder"), "/data");
}

#[test]
fn an_older_worker_gets_no_step_with_a_newer_variable() {
    let mut cluster = Cluster::with(vec![step("a", &[])]);
    cluster.declare(vec![put_script(WORK, "cd $STINT_FIRST_RUN_ID")]);
    cluster.start(FLOW);
    assert_eq!(cluster.claim(), []);
}

#[test]
fn an_older_worker_cannot_pass_on_a_masked_result() {
    for (script, status) in [("{secret:bucket}", Status::Error), ("no secret", Status::Running)] {
        let mut cluster = Cluster::with(vec![step("a", &[]), reading("b", "{result:a}")]);
        cluster.declare(vec![put_script(WORK, script)]);
        let run = cluster.start(FLOW);
        cluster.run(run, "a", 0, "s3://***/a.csv");
        assert_eq!(cluster.job(run).status, status);
    }
}
