//! Runs that end early: cancellation, deletion, deadlines and expiry.

use stint_core::{Command, JobId, Status, Timeout, Timestamp, When};

use super::cluster::{Cluster, FLOW, calling, fan_out, max_running, put_workflow, step, when};

fn with_cleanup() -> Cluster {
    Cluster::with(vec![
        step("a", &[]),
        step("b", &["a"]),
        when(When::Failure, "alert", &["b"]),
        when(When::Always, "clean", &["b"]),
    ])
}

/// Returns a run whose first step is running.
fn running() -> (Cluster, JobId) {
    let mut cluster = with_cleanup();
    let run = cluster.start(FLOW);
    cluster.claim();
    (cluster, run)
}

#[test]
fn a_canceled_run_cleans_up_after_its_steps_stop() {
    let (mut cluster, run) = running();
    cluster.ok(Command::Cancel { job: run });
    assert_eq!(
        cluster.describe(run),
        "cancel_request: a=running b=blocked alert=blocked clean=blocked"
    );
    cluster.stop(run, "a");
    cluster.claim();
    cluster.ok(Command::Cancel { job: run });
    assert_eq!(
        cluster.step(run, "clean").status,
        Status::Running,
        "a second request changes nothing"
    );
    cluster.run(run, "clean", 0, "");
    assert_eq!(
        cluster.describe(run),
        "cancel: a=canceled b=skipped(run_canceled) alert=skipped(run_canceled) clean=succeeded"
    );
}

#[test]
fn a_forced_cancel_or_deletion_runs_no_cleanup() {
    for status in [Status::Cancel, Status::Deleted] {
        let (mut cluster, job) = running();
        let is_forced = status == Status::Cancel;
        cluster.ok(if is_forced { Command::ForceCancel { job } } else { Command::Delete { job } });
        cluster.stop(job, "a");
        let skipped =
            "b=skipped(run_canceled) alert=skipped(run_canceled) clean=skipped(run_canceled)";
        assert_eq!(cluster.describe(job), format!("{status}: a=canceled {skipped}"));
    }
}

#[test]
fn a_forced_cancel_stops_a_nested_cleanup() {
    let mut cluster = Cluster::new();
    cluster.declare(vec![
        put_workflow("inner", vec![step("a", &[]), when(When::Always, "clean", &["a"])]),
        put_workflow(FLOW, vec![calling("inner", "nested", &[])]),
    ]);
    let run = cluster.start(FLOW);
    let nested = cluster.step(run, "nested").id;
    cluster.ok(Command::Cancel { job: run });
    assert_eq!(cluster.describe(nested), "cancel_request: a=canceled clean=waiting");
    cluster.ok(Command::ForceCancel { job: run });
    assert_eq!(cluster.describe(run), "cancel: nested=canceled");
}

#[test]
fn a_canceled_blocked_step_keeps_the_order() {
    let (mut cluster, run) = running();
    cluster.ok(Command::Cancel { job: cluster.step(run, "b").id });
    assert_eq!(cluster.describe(run), "running: a=running b=canceled alert=blocked clean=blocked");
    for name in ["a", "alert", "clean"] {
        cluster.run(run, name, 0, "");
    }
    assert_eq!(cluster.detail(run), "step \"b\" failed: it was canceled");
}

#[test]
fn a_run_that_never_started_needs_no_cleanup() {
    let (mut cluster, _) = running();
    cluster.declare(vec![max_running(FLOW, 1)]);
    let canceled = cluster.start(FLOW);
    let mut new = cluster.new_job(FLOW);
    new.policy.expires_at = Some(Timestamp::from_ms(cluster.now_ms + 10));
    let expired = cluster.submit(new);
    cluster.ok(Command::Cancel { job: canceled });
    cluster.wait(10);
    for run in [canceled, expired] {
        assert_eq!(cluster.job(run).status, Status::Cancel);
        assert_eq!(cluster.detail(cluster.step(run, "clean").id), "its run did not start");
    }
}

#[test]
fn a_deadline_fails_the_run_after_its_cleanup() {
    let mut cluster = with_cleanup();
    let mut new = cluster.new_job(FLOW);
    new.spec.deadline = Timeout::parse("1m").unwrap();
    let run = cluster.submit(new);
    cluster.claim();
    cluster.wait(59_999);
    assert_eq!(cluster.step(run, "a").status, Status::Running);
    cluster.wait(1);
    cluster.stop(run, "a");
    let failures = cluster.step(run, "alert").worded().step().unwrap().context.failed_steps.clone();
    assert!(failures.unwrap().contains("its run reached its deadline"));
    cluster.run(run, "alert", 0, "");
    cluster.run(run, "clean", 0, "");
    assert_eq!(cluster.job(run).status, Status::Error);
    assert_eq!(cluster.detail(run), "stopped at its deadline");
}

#[test]
fn a_canceled_fan_out_creates_no_more_items() {
    let mut cluster = Cluster::with(vec![fan_out("each", "[1, 2, 3, 4]", 2)]);
    let run = cluster.start(FLOW);
    cluster.ok(Command::Cancel { job: run });
    assert_eq!(cluster.describe(run), "cancel: each=canceled");
    assert_eq!(cluster.step(run, "each").extra().children.total, 2);
}
