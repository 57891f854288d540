//! Series of prefetched jobs.

use std::sync::Arc;

use stint_core::{
    ActionLimits, ClaimScope, Command, Epoch, Exit, ExitCause, Incarnation, Job, Level, Limit,
    PerKey, Profile, Registration, Rule, Status, Timestamp, UniqueUntil,
};

use super::cluster::{ACTION, Cluster, amounts, exit, job, needing, registration, worker};
use super::rules::{nonzero, put};

const UNSTARTED: Exit = Exit { cause: ExitCause::Unstarted, code: 0, signal: None };

pub(super) fn limits(max_running: u64) -> ActionLimits {
    let own = Limit { max_running: Some(nonzero(max_running)), rate: None };
    ActionLimits { own, prefetch: Some(nonzero(3)), ..ActionLimits::default() }
}

fn worker_at(level: Level) -> Registration {
    let profile = Profile { level, runs_max: 8, ..Profile::default() };
    Registration {
        profile: Some(Arc::new(profile)),
        capacity: amounts(&[("cpu", 2)]),
        ..registration(1)
    }
}

/// Returns a cluster with `prefetch = 3`, and a worker that has capacity for two of its jobs.
fn backlog(worker_level: Level, max_running: u64, jobs: u64) -> Cluster {
    let mut cluster = Cluster::default();
    cluster.ok(Command::Register(worker_at(worker_level)));
    cluster.ok(Command::Confirm { worker: worker(1), epoch: Epoch(1) });
    cluster.rule([put(Rule::Limits(ACTION.into(), limits(max_running)))]);
    for number in 1..=jobs {
        cluster.submit(needing(number, &[("cpu", 1)]));
    }
    cluster
}

#[test]
fn each_slot_prefetches_its_share_of_the_queue() {
    for (max_running, jobs, leases) in [(1, 9, 3), (2, 9, 6), (2, 4, 4), (8, 9, 2), (8, 99, 6)] {
        let mut cluster = backlog(Level::NEWEST, max_running, jobs);
        assert_eq!(cluster.claim(8).len(), leases, "{jobs} jobs for {max_running} slots");
        cluster.check();
    }
}

#[test]
fn a_worker_gets_the_series_that_it_asks_for_from_a_long_queue() {
    for (prefetch, asked, jobs, leases) in [
        (None, 5, 40, 5),
        (None, 5, 20, 1),
        (None, u32::MAX, 99, 64),
        (None, 0, 40, 1),
        (Some(3), 5, 40, 3),
        (Some(1), 5, 40, 1),
    ] {
        let mut cluster = backlog(Level::NEWEST, 8, jobs);
        cluster.rule([put(Rule::Limits(
            ACTION.into(),
            ActionLimits { prefetch: prefetch.map(nonzero), ..limits(8) },
        ))]);
        let lengths = [(ACTION.to_owned(), asked)].into();
        let (reply, _) = cluster.ok(Command::Claim {
            worker: worker(1),
            epoch: Epoch(1),
            scope: ClaimScope::Any { max: 1, lengths },
        });
        assert_eq!(
            reply,
            stint_core::Reply::Claimed { count: leases },
            "{prefetch:?}, {asked}, {jobs}"
        );
        cluster.check();
    }
}

#[test]
fn an_older_worker_gets_no_series() {
    assert_eq!(backlog(Level::FIRST, 1, 9).claim(8).len(), 1);
}

#[test]
fn a_series_holds_its_slot_until_its_last_lease_ends() {
    for order in [[0, 1, 2], [2, 1, 0], [1, 0, 2]] {
        let mut cluster = backlog(Level::NEWEST, 1, 4);
        let series = cluster.claim(8);
        for at in order {
            assert!(cluster.claim(8).is_empty());
            cluster.finish(&series[at], exit(0));
            cluster.check();
        }
        assert_eq!(cluster.claim(8).len(), 1);
    }
}

#[test]
fn a_job_that_goes_back_is_as_before_its_claim() {
    let mut cluster = backlog(Level::NEWEST, 1, 3);
    let before: Vec<_> = cluster.state.jobs().skip(1).cloned().collect();
    for (run, exit) in cluster.claim(8).iter().zip([exit(0), UNSTARTED, UNSTARTED]) {
        cluster.finish(run, exit);
    }
    assert!(cluster.state.jobs().eq(&before));
}

#[test]
fn jobs_that_must_start_at_their_claim_end_a_series() {
    let [mut expiring, mut debounced] = [0; 2].map(|_| needing(3, &[("cpu", 1)]));
    expiring.policy.expires_at = Some(Timestamp::from_ms(500));
    debounced.policy.unique_key = Some("row".to_owned());
    debounced.policy.unique_until = UniqueUntil::Started;
    for third in [expiring, debounced] {
        let mut cluster = backlog(Level::NEWEST, 1, 2);
        cluster.submit(third);
        assert_eq!(cluster.claim(8).len(), 2);
    }
}

#[test]
fn the_jobs_of_a_lost_series_are_fenced_then_run_alone() {
    let mut cluster = backlog(Level::NEWEST, 1, 3);
    cluster.claim(8);
    cluster.ok(Command::Register(Registration {
        incarnation: Incarnation(2),
        ..worker_at(Level::NEWEST)
    }));
    let summary = |job: &Arc<Job>| (job.status, job.extra().attempt_count);
    assert!(
        cluster
            .state
            .jobs()
            .map(summary)
            .eq([1, 0, 0].map(|count| (Status::WorkerResurrection, count)))
    );
    cluster.ok(Command::Confirm { worker: worker(1), epoch: Epoch(2) });
    cluster.ok(Command::Cancel { job: job(1) });
    cluster.ok(Command::claim(worker(1), Epoch(2), 8));
    assert!(cluster.state.jobs().map(summary).eq([(Status::Running, 1), (Status::Waiting, 0)]));
}

#[test]
fn a_series_counts_against_a_key_that_is_added_later() {
    let mut cluster = backlog(Level::NEWEST, 1, 6);
    let series = cluster.claim(8);
    let per_key = Some(PerKey::new(Vec::new(), nonzero(1)));
    cluster.rule([put(Rule::Limits(ACTION.into(), ActionLimits { per_key, ..limits(2) }))]);
    for run in &series {
        assert!(cluster.claim(8).is_empty());
        cluster.finish(run, exit(0));
        cluster.check();
    }
    assert_eq!(cluster.claim(8).len(), 1);
}
