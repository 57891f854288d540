//! Approvals that stand for events: they have a result, and may be decided before they wait.

use std::assert_matches;

use stint_core::{Command, Decision, JobId, Level, Refusal, limits};

use super::cluster::{Cluster, FLOW, approval, parameter, put_workflow, reading, step};

fn approve(job: JobId, result: &str) -> Command {
    let (by, comment, result) = (String::new(), String::new(), Some(result.to_owned()));
    Command::Decide { job, decision: Box::new(Decision { is_approved: true, by, comment, result }) }
}

fn started() -> (Cluster, JobId, JobId) {
    let steps = vec![step("a", &[]), approval("ok", &["a"], 60_000), reading("b", "{result:ok.n}")];
    let mut cluster = Cluster::with(steps);
    cluster.notify_failures_of(&[FLOW]);
    let run = cluster.start(FLOW);
    let id = cluster.step(run, "ok").id;
    (cluster, run, id)
}

#[test]
fn an_early_approval_takes_effect_in_its_turn() {
    let (mut cluster, run, id) = started();
    cluster.ok(approve(id, r#"{"n":1}"#));
    assert_eq!(cluster.apply(approve(id, r#"{"n":2}"#)), Err(Refusal::NotAwaitingApproval(id)));
    assert_eq!(cluster.describe(run), "running: a=waiting ok=blocked b=blocked");
    cluster.run(run, "a", 0, "");
    assert_eq!(parameter(&cluster.step(run, "b"), "x"), "1");
    assert_eq!(cluster.notifications(), []);
}

#[test]
fn an_early_approval_does_not_pass_a_failure() {
    let (mut cluster, run, id) = started();
    cluster.ok(approve(id, "{}"));
    cluster.run(run, "a", 1, "");
    let expected = "error: a=failed ok=skipped(upstream_failed) b=skipped(upstream_failed)";
    assert_eq!(cluster.describe(run), expected);
}

#[test]
fn an_early_rejection_fails_the_step() {
    let (mut cluster, run, id) = started();
    cluster.decide(id, false).unwrap();
    cluster.run(run, "a", 0, "");
    assert_eq!(cluster.detail(run), "step \"ok\" failed: rejected by ann: seen");
}

#[test]
fn a_resumed_run_keeps_the_result() {
    let (mut cluster, run, id) = started();
    cluster.run(run, "a", 0, "");
    let too_large = approve(id, &"1".repeat(limits::RESULT_BYTES_MAX + 1));
    assert_matches!(cluster.apply(too_large), Err(Refusal::OverLimit { .. }));
    cluster.ok(approve(id, r#"{"n":1}"#));
    cluster.run(run, "b", 1, "");
    let resumed = cluster.resume(run, None);
    assert_eq!(parameter(&cluster.step(resumed, "b"), "x"), "1");
}

#[test]
fn level_9_decides_only_a_waiting_step() {
    let mut cluster = Cluster::at_level(Level::new(9));
    cluster.declare(vec![put_workflow(FLOW, vec![step("a", &[]), approval("ok", &["a"], 1)])]);
    let run = cluster.start(FLOW);
    let id = cluster.step(run, "ok").id;
    assert_eq!(cluster.decide(id, true), Err(Refusal::NotAwaitingApproval(id)));
    assert!(approve(id, "1").newer_feature().is_some());
}
