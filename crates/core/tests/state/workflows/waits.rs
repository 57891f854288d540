//! Tests `wait_for` steps.

use stint_core::{Command, Span, Step, StepKind, WaitBy};

use super::cluster::{Cluster, FLOW, WORK, put_workflow, remove, step};

fn wait(action: &str, after: &[&str]) -> Step {
    let kind = StepKind::Wait {
        action: action.into(),
        by: WaitBy::Date,
        days_before: 0,
        timeout: Some(Span::from_ms(500)),
    };
    Step { kind, action: "flow.wait".into(), ..step("wait", after) }
}

#[test]
fn a_wait_times_out_from_its_release() {
    let mut cluster = Cluster::with(vec![step("a", &[]), wait(WORK, &["a"])]);
    let run = cluster.start(FLOW);
    cluster.wait(900);
    cluster.ok(Command::EndWaits(vec![cluster.step(run, "wait").id]));
    cluster.run(run, "a", 0, "");
    cluster.wait(499);
    assert_eq!(cluster.describe(run), "running: a=succeeded wait=waiting");
    cluster.wait(1);
    assert_eq!(cluster.describe(run), "error: a=succeeded wait=failed(wait_timeout)");
}

#[test]
fn a_wait_that_could_never_end_is_refused() {
    let mut cluster = Cluster::with(vec![wait(WORK, &[])]);
    for (change, expected) in [
        (put_workflow(FLOW, vec![wait(FLOW, &[])]), "its own run"),
        (remove(WORK), "is not declared"),
    ] {
        let refusal = cluster.try_declare(vec![change]).unwrap_err().to_string();
        assert!(refusal.contains(expected), "{refusal}");
    }
}
