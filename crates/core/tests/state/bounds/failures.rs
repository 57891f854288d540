//! Unresolved work: what enters the set, what leaves it, and its limits.

use std::sync::Arc;

use stint_core::{
    Bulk, CauseId, Command, Epoch, Event, FailedJob, Finished, Job, Level, NewJob, NewJobExtra,
    Parent, Refusal, State, Timestamp, limits,
};

use super::cluster::{ACTION, Cluster, exit, job, new_cron, new_job, number, put_cron, worker};

fn unresolved(cluster: &Cluster) -> usize {
    cluster.check();
    cluster.state.unresolved_counts().values().sum()
}

/// Runs the next job, and returns it as it was claimed.
fn run(cluster: &mut Cluster, code: i32) -> Arc<Job> {
    let claimed = cluster.claim(1).remove(0);
    cluster.finish(&claimed, exit(code));
    claimed
}

/// Returns a cluster in which job 1 has failed, and that job.
fn with_failure() -> (Cluster, Arc<Job>) {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new_job(1));
    let failed = run(&mut cluster, 1);
    (cluster, failed)
}

fn retry(of: &Job, id: u64, is_only_retry: bool) -> Command {
    let extra = Some(Box::new(NewJobExtra { is_only_retry, ..NewJobExtra::default() }));
    Command::Submit(NewJob {
        retry_from: Some(of.id),
        retry_chain: Some(of.chain_for_retry()),
        extra,
        ..new_job(id)
    })
}

#[test]
fn only_the_first_retry_or_dismissal_takes_effect() {
    let dismissal = Command::Bulk(Box::new(Bulk::Dismiss(vec![job(1)])));
    let (_, failed) = with_failure();
    for first in [retry(&failed, 2, true), retry(&failed, 2, false), dismissal] {
        let (mut cluster, _) = with_failure();
        cluster.ok(first);
        assert_eq!(
            cluster.apply(retry(&failed, 3, true)).reply,
            Err(Refusal::AlreadyHandled(job(1)))
        );
        assert_eq!(unresolved(&cluster), 0);
    }
}

#[test]
fn a_canceled_retry_leaves_the_work_unresolved() {
    let (mut cluster, failed) = with_failure();
    let cause = cluster.state.unresolved_cause(job(1));
    cluster.ok(retry(&failed, 2, true));
    cluster.ok(Command::Cancel { job: job(2) });
    assert_eq!((unresolved(&cluster), cluster.state.unresolved_cause(job(2))), (1, cause));
}

#[test]
fn a_job_that_is_retried_twice_stays_one_piece() {
    for (code, left) in [(0, 0), (1, 1)] {
        let (mut cluster, failed) = with_failure();
        cluster.ok(retry(&failed, 2, false));
        cluster.ok(retry(&failed, 3, false));
        run(&mut cluster, 1);
        let last = cluster.claim(1).remove(0);
        let events = cluster.finish(&last, exit(code));
        assert!(events.contains(&Event::Superseded { job: job(2), by: job(3) }));
        assert_eq!(unresolved(&cluster), left);
    }
}

#[test]
fn a_schedule_settles_only_its_own_failures() {
    let (mut cluster, _) = with_failure();
    cluster.ok(put_cron(new_cron()));
    for (id, code, left) in [(2, 1, 2), (3, 2, 3), (4, 0, 1)] {
        cluster.now_ms += 1;
        cluster.ok(Command::RunCron {
            cron: ACTION.into(),
            job: job(id),
            id_sequence: 0,
            options: None,
        });
        run(&mut cluster, code);
        assert_eq!(unresolved(&cluster), left);
    }
}

#[test]
fn either_a_parent_or_its_child_is_unresolved() {
    for (parent_code, left) in [(0, job(2)), (1, job(1))] {
        let mut cluster = Cluster::with_worker(&[]);
        cluster.submit(new_job(1));
        let running = cluster.claim(1).remove(0);
        let parent = running.lease().map(|lease| Parent { job: running.id, lease });
        cluster.submit(NewJob { parent, ..new_job(2) });
        run(&mut cluster, 1);
        cluster.finish(&running, exit(parent_code));
        assert_eq!(unresolved(&cluster), 1);
        assert!(cluster.state.unresolved_cause(left).is_some());
    }
}

#[test]
fn failures_from_before_the_upgrade_do_not_count() {
    let mut cluster = Cluster::at_level(Level::new(7), 1_000, &[]);
    cluster.submit(new_job(1));
    run(&mut cluster, 1);
    cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    assert_eq!(unresolved(&cluster), 0);
}

#[test]
fn causes_beyond_the_limit_share_one_group() {
    let mut cluster = Cluster::with_worker(&[]);
    let max = limits::FAILURE_GROUPS_PER_ACTION_MAX;
    for length in 1..=2 * max {
        let id = cluster.submit(new_job(number(length))).id;
        let lease = cluster.claim(1)[0].lease().expect("a lease");
        let error_line = Some("x".repeat(length));
        let runs = vec![Finished {
            result_encoding: None,
            job: id,
            lease,
            exit: exit(1),
            result: None,
            usage: None,
            output: None,
            error_line,
        }];
        cluster.ok(Command::Finish { worker: worker(1), epoch: Epoch(1), runs, claim: None });
    }
    let groups: Vec<_> = cluster.state.failure_groups(&ACTION.into()).collect();
    assert_eq!(
        (groups.len(), groups[0].key.cause, groups[0].jobs.len()),
        (max + 1, CauseId::OTHER, max)
    );
}

#[test]
fn a_full_set_takes_space_from_the_largest_action() {
    let (mut cluster, _) = with_failure();
    let mut parts = cluster.state.parts();
    let failed =
        |id| FailedJob { at: Timestamp::ZERO, job: id, first: id, parent: None, after: None };
    parts.failures[0].key.action = "flood".into();
    parts.failures[0].jobs = (10..).map(job).map(failed).take(limits::UNRESOLVED_MAX).collect();
    cluster.state = State::from_parts(parts).expect("a valid checkpoint");
    cluster.submit(new_job(2));
    run(&mut cluster, 1);
    assert!(cluster.state.unresolved_counts().values().eq(&[limits::UNRESOLVED_MAX - 1, 1]));
    assert!(
        cluster
            .state
            .removed_work()
            .map(|(action, jobs)| (action.as_str(), jobs))
            .eq([("flood", 1)])
    );
}
