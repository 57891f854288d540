//! Jobs that start in the place of a job that waits for them. `progress.rs` of the random commands generates more cases.

use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, Command, DeclaredChange, JobId, Level, Limit, Parent, Rule, Status, limits,
};

use super::cluster::{Cluster, FLOW, WORK, put_workflow, step};
use super::reservations::with_four_cores;

/// Creates a cluster in which these actions share one slot, which the returned job holds.
fn with_holder(users: &[&str]) -> (Cluster, JobId) {
    let mut cluster = with_four_cores(Level::NEWEST);
    let pool =
        Rule::Pool("db".to_owned(), Limit { max_running: NonZeroU32::new(1), rate: None }, None);
    let limits = ActionLimits { uses: ["db".to_owned()].into(), ..ActionLimits::default() };
    let rules = users.iter().map(|it| Rule::Limits((*it).into(), limits.clone())).chain([pool]);
    let mut changes: Vec<_> = rules.map(|it| DeclaredChange::PutRule(Box::new(it))).collect();
    changes.push(put_workflow(FLOW, vec![step("a", &[]), step("b", &["a"])]));
    cluster.declare(changes);
    let holder = cluster.start("small");
    cluster.claim();
    (cluster, holder)
}

impl Cluster {
    pub(super) fn wait_for(&mut self, job: JobId, awaited: &[JobId]) {
        let run = Parent { job, lease: self.job(job).lease().expect("a running job") };
        let wait = self.state.wait_to_report(run, awaited.iter().copied(), self.state.now(), true);
        self.ok(Command::ReportWaits(wait.into_iter().collect()));
    }
}

#[test]
fn a_slot_is_lent_to_one_awaited_job_at_a_time() {
    let (mut cluster, holder) = with_holder(&["small"]);
    let [_unrelated, first, second] = [(); 3].map(|()| cluster.start("small"));
    cluster.wait_for(holder, &[first, second]);
    assert_eq!(cluster.claimed_ids(), [first]);
    assert_eq!(cluster.claimed_ids(), []);
    cluster.exit(first, 0, "");
    assert_eq!(cluster.claimed_ids(), [second]);
}

#[test]
fn a_loan_ends_without_further_reports() {
    let (mut cluster, holder) = with_holder(&["small"]);
    let awaited = cluster.start("small");
    cluster.wait_for(holder, &[awaited]);
    cluster.wait(limits::LOAN_TIME.as_ms());
    assert_eq!(cluster.claimed_ids(), []);
}

#[test]
fn a_loan_ends_with_the_run_of_its_lender() {
    let (mut cluster, holder) = with_holder(&["small"]);
    let awaited = cluster.start("small");
    cluster.wait_for(holder, &[awaited]);
    cluster.restart_worker(true);
    assert_eq!(cluster.claimed_ids(), [holder]);
    assert_eq!(cluster.claimed_ids(), []);
}

#[test]
fn a_waiting_step_lends_the_slot_of_its_idle_run() {
    let (mut cluster, first) = with_holder(&["small", FLOW]);
    cluster.exit(first, 0, "");
    cluster.declare(vec![put_workflow(FLOW, vec![step("a", &[]), step("b", &[])])]);
    let run = cluster.start(FLOW);
    cluster.claim();
    let (waiter, awaited) = (cluster.step(run, "a").id, cluster.start("small"));
    cluster.wait_for(waiter, &[awaited]);
    assert_eq!(cluster.claimed_ids(), [], "another step still uses the slot");
    cluster.run(run, "b", 0, "");
    assert_eq!(cluster.claimed_ids(), [awaited]);
}

#[test]
fn the_steps_of_an_awaited_workflow_get_the_slot() {
    let (mut cluster, holder) = with_holder(&["small", WORK]);
    let run = cluster.start(FLOW);
    for name in ["a", "b"] {
        cluster.wait_for(holder, &[run]);
        cluster.run(run, name, 0, "");
    }
    assert_eq!(cluster.job(run).status, Status::Done);
}

#[test]
fn an_awaited_workflow_run_gets_the_slot() {
    let (mut cluster, holder) = with_holder(&["small", FLOW]);
    let runs = [(); 2].map(|()| cluster.start(FLOW));
    cluster.wait_for(holder, &runs[1..]);
    assert_eq!(runs.map(|run| cluster.job(run).status), [Status::Waiting, Status::Running]);
}

#[test]
fn several_small_jobs_share_the_capacity_of_a_large_one() {
    let mut cluster = with_four_cores(Level::NEWEST);
    let large = cluster.needing("large", "cores", 4);
    cluster.claim();
    let small = [(); 5].map(|()| cluster.needing("small", "cores", 1));
    cluster.wait_for(large, &small);
    assert_eq!(cluster.claimed_ids(), small[..4]);
}
