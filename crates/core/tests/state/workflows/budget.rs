//! Consequences that do not fit into the budget of one entry, and the commands that come in between.

use std::sync::Arc;

use stint_core::{
    Budget, Command, JobId, Level, NewJob, Parent, Placement, RemoteWorkersChange, Span, Status,
    Timestamp, TokenHash, When, WorkerId, limits,
};

use super::after::new_after;
use super::cluster::{
    Cluster, FLOW, WORK, calling, fan_out, put_retried, put_workflow, reading, step, when,
};

const ONE_JOB: Budget = Budget { jobs: 1, ..Budget::DEFAULT };

impl Cluster {
    /// Applies entries until no consequence is left, and returns the most events that one of them had.
    pub(crate) fn drain(&mut self) -> usize {
        let mut most = 0;
        for _ in 0..10_000 {
            if self.state.next_deadline().is_none_or(|at| at > self.state.now()) {
                return most;
            }
            let before = self.events.len();
            self.wait(0);
            most = most.max(self.events.len() - before);
        }
        panic!("the consequences never end");
    }

    fn new_child(&mut self, parent: JobId) -> NewJob {
        let lease = self.job(parent).lease().expect("the parent is running");
        NewJob { parent: Some(Parent { job: parent, lease }), ..self.new_job(WORK) }
    }

    /// Returns a running job and its queued children.
    fn family(&mut self, children: usize) -> (JobId, Vec<JobId>) {
        let parent = self.start(WORK);
        self.claim();
        let submit = |_| {
            let new = self.new_child(parent);
            self.submit(new)
        };
        (parent, (0..children).map(submit).collect())
    }
}

#[test]
fn a_claim_survives_the_expiry_of_a_selected_parent() {
    for level in [Level::new(6), Level::NEWEST] {
        let mut cluster = Cluster::at_level(level);
        let in_ms = |cluster: &Cluster, ms| Some(Timestamp::from_ms(cluster.now_ms + ms));
        let mut new = cluster.new_job(WORK);
        new.policy.expires_at = in_ms(&cluster, 20);
        let parent = cluster.submit(new);
        cluster.claim();
        let new = cluster.new_child(parent);
        let child = cluster.submit(new);
        cluster.restart_worker(true);
        cluster.ok(Command::PauseQueue {
            action: "noop".into(),
            by: String::new(),
            reason: String::new(),
        });
        let mut backlog: Vec<_> =
            (0..limits::EXPIRIES_PER_ENTRY_MAX).map(|_| cluster.new_job("noop")).collect();
        for new in &mut backlog {
            new.policy.expires_at = in_ms(&cluster, 10);
        }
        cluster.ok(Command::SubmitAll(backlog));
        cluster.now_ms += 30;
        assert_eq!(cluster.claim(), []);
        assert_eq!([parent, child].map(|id| cluster.job(id).status), [Status::Cancel; 2]);
    }
}

#[test]
fn a_child_that_is_yet_to_be_canceled_is_not_claimed() {
    let mut cluster = Cluster::new();
    let (parent, children) = cluster.family(8);
    cluster.budget = ONE_JOB;
    cluster.ok(Command::Cancel { job: parent });
    assert!(cluster.state.has_pending_work());
    assert_eq!(cluster.claim(), []);
    cluster.drain();
    assert!(children.iter().all(|id| cluster.job(*id).status == Status::Cancel));
}

#[test]
fn a_retry_does_not_escape_a_pending_cancellation() {
    let mut cluster = Cluster::new();
    cluster.declare(vec![put_retried(WORK, 1)]);
    let (parent, children) = cluster.family(4);
    cluster.claim();
    cluster.budget = ONE_JOB;
    cluster.ok(Command::Cancel { job: parent });
    cluster.exit(children[3], 1, "");
    cluster.drain();
    let retry =
        cluster.job(children[3]).extra().retried_by.expect("it failed before it was canceled");
    assert_eq!(cluster.job(retry).status, Status::Cancel);
}

#[test]
fn a_run_ends_the_same_way_under_any_budget() {
    let outcome = |budget, command: fn(JobId) -> Command| {
        let mut cluster = Cluster::new();
        let inner = put_workflow("inner", vec![step("x", &[]), step("y", &["x"])]);
        let steps = vec![
            fan_out("each", "[1, 2, 3]", 0),
            calling("inner", "nested", &["each"]),
            when(When::Always, "clean", &["nested"]),
        ];
        cluster.declare(vec![inner, put_workflow(FLOW, steps)]);
        cluster.budget = budget;
        let run = cluster.start(FLOW);
        cluster.drain();
        cluster.ok(command(run));
        for _ in 0..8 {
            cluster.drain();
            for job in cluster.claim() {
                cluster.exit(job.id, 0, "");
            }
        }
        assert_eq!(cluster.state.live_count(), 0);
        cluster.describe(run)
    };
    let commands: [fn(JobId) -> Command; 4] = [
        |_| Command::Tick,
        |job| Command::Cancel { job },
        |job| Command::ForceCancel { job },
        |job| Command::Delete { job },
    ];
    for command in commands {
        for budget in [ONE_JOB, Budget { jobs: 3, ..ONE_JOB }, Budget { jobs: 0, bytes: 0 }] {
            assert_eq!(outcome(budget, command), outcome(Budget::DEFAULT, command), "{budget:?}");
        }
    }
}

#[test]
fn items_that_fail_at_once_count_against_the_budget() {
    let list = format!("{:?}", (0..500).collect::<Vec<_>>());
    let each = stint_core::Step {
        parameters: reading("", "{item.a}").parameters,
        ..fan_out("each", &list, 1)
    };
    let mut cluster = Cluster::with(vec![each]);
    cluster.budget.jobs = 50;
    let run = cluster.start(FLOW);
    let most = cluster.events.len().max(cluster.drain());
    assert!(most <= 3 * 50, "{most} events in one entry");
    assert_eq!(cluster.step(run, "each").fan_out().unwrap().counts.failed, 500);
}

#[test]
fn a_blocked_job_of_a_forgotten_worker_is_canceled() {
    let mut cluster = Cluster::new();
    let (hash, worker) = (TokenHash([1; 32]), WorkerId::new(2).unwrap());
    let expires_at = cluster.state.now().plus(Span::from_ms(1_000));
    for change in [
        RemoteWorkersChange::Invite {
            hash,
            labels: stint_core::Labels::default(),
            uses: 1,
            expires_at,
        },
        RemoteWorkersChange::Admit { invitation: hash, worker, token: TokenHash([2; 32]) },
    ] {
        cluster.ok(Command::RemoteWorkers(Box::new(change)));
    }
    let first = cluster.start(WORK);
    let mut new = new_after(&mut cluster, WORK, When::Success, &[first]);
    new.policy.placement =
        Some(Arc::new(Placement { worker: Some(worker), ..Placement::default() }));
    let pinned = cluster.submit(new);
    cluster.ok(Command::RemoteWorkers(Box::new(RemoteWorkersChange::Revoke { worker })));
    cluster.claim();
    cluster.exit(first, 0, "");
    assert_eq!(cluster.job(pinned).status, Status::Cancel);
}
