//! A state restored from a checkpoint behaves exactly like the original, even in the middle of a flood of due
//! jobs. Invalid checkpoints are rejected.

use std::sync::Arc;

use stint_core::invariant::Violation;
use stint_core::{
    Command, Epoch, Event, Job, JobId, NewJob, Outcome, Parts, State, Status, Timestamp, limits,
};

use super::cluster::{
    Cluster, Corruption, amounts, assert_each_rejected, exit, job, needing, new_job, spec, worker,
};

/// More jobs than two entries can make due.
const FLOOD: u64 = 10_000;

/// Returns a cluster with `FLOOD` jobs that become due within one second, not in id order.
fn before_the_flood() -> Cluster {
    let mut cluster = Cluster::with_worker(&[("scan", 3)]);
    for n in 0..FLOOD {
        let place = n * 7_919 % FLOOD;
        let at = Timestamp::from_ms(cluster.now_ms + 1_000 + place / 10);
        cluster.submit(NewJob { scheduled_at: Some(at), ..needing(n, &[("scan", n % 3)]) });
    }
    cluster.now_ms += 10_000;
    cluster
}

fn became_due(outcome: &Outcome) -> Vec<(Timestamp, JobId)> {
    let due = outcome.events.iter().filter_map(|event| {
        if let Event::Due(job) = event { Some((job.scheduled_at, job.id)) } else { None }
    });
    due.collect()
}

#[test]
fn a_flood_of_due_jobs_is_promoted_in_order() {
    let mut cluster = before_the_flood();
    let mut due = Vec::new();
    while cluster.state.next_deadline().is_some_and(|at| at.as_ms() <= cluster.now_ms) {
        let promoted = became_due(&cluster.apply(Command::Tick));
        assert!(!promoted.is_empty(), "due jobs were not promoted");
        assert!(promoted.len() <= limits::PROMOTIONS_PER_ENTRY_MAX);
        due.extend(promoted);
        cluster.check();
    }
    assert_eq!(u64::try_from(due.len()), Ok(FLOOD));
    assert!(due.is_sorted(), "jobs became due out of order");
    assert_eq!(cluster.state.due_count(), due.len());
    assert_eq!(cluster.state.next_deadline(), None);
}

#[test]
fn a_job_submitted_during_a_flood_waits_its_turn() {
    let mut cluster = before_the_flood();
    cluster.ok(Command::Tick);
    let early = Timestamp::from_ms(cluster.now_ms - 9_000);
    let first =
        cluster.apply(Command::Submit(NewJob { scheduled_at: Some(early), ..new_job(FLOOD + 1) }));
    assert_eq!(became_due(&first).last(), Some(&(early, job(FLOOD + 1))));
    let last = Command::Submit(new_job(FLOOD + 2));
    let mut seen = became_due(&cluster.apply(last));
    while seen.last().is_none_or(|(_, id)| *id != job(FLOOD + 2)) {
        assert!(cluster.state.next_deadline().is_some(), "the last job is never due");
        seen.extend(became_due(&cluster.apply(Command::Tick)));
    }
    assert_eq!(cluster.state.next_deadline(), None);
    cluster.check();
}

/// Returns the command for step `number` of a mixed workload.
fn next(number: u64, state: &State) -> Command {
    let (worker, epoch) = (worker(1), Epoch(1));
    let running = state.jobs().find(|job| job.status.is_running()).cloned();
    match (number % 6, running) {
        (0, _) => Command::Submit(new_job(FLOOD + number)),
        (1, _) => Command::claim(worker, epoch, 2),
        (2, Some(run)) => {
            let lease = run.lease().expect("the job is running");
            let runs = vec![stint_core::Finished {
                result_encoding: None,
                job: run.id,
                lease,
                exit: exit(1),
                result: None,
                usage: None,
                output: None,
                error_line: None,
            }];
            Command::Finish { worker, epoch, runs, claim: None }
        }
        (3, _) => Command::Cancel { job: job(number * 31 % FLOOD) },
        (4, _) => Command::Delete { job: job(number * 17 % FLOOD) },
        _ => Command::Tick,
    }
}

#[test]
fn a_checkpoint_during_a_flood_behaves_like_the_original() {
    // Take the checkpoint before the first entry that makes jobs due, and after each such entry.
    for entries in 0..4 {
        let mut cluster = before_the_flood();
        (0..entries).for_each(|number| drop(cluster.apply(next(number, &cluster.state))));
        let restored = State::from_parts(cluster.state.parts()).expect("a valid checkpoint");
        assert!(restored == cluster.state, "after {entries} entries");
        let mut twin = Cluster { state: restored, now_ms: cluster.now_ms };
        for number in entries..60 {
            let command = next(number, &cluster.state);
            let (of_first, of_twin) = (cluster.apply(command.clone()), twin.apply(command));
            assert_eq!(of_first, of_twin, "entry {number}, checkpoint after {entries}");
        }
        assert!(twin.state == cluster.state, "checkpoint after {entries} entries");
        cluster.check();
    }
}

#[test]
fn a_checkpoint_is_isolated_from_later_changes() {
    let mut cluster = Cluster::with_worker(&[("scan", 1)]);
    cluster.submit(needing(1, &[("scan", 1)]));
    let (copy, parts) = (cluster.state.clone(), cluster.state.parts());
    let run = cluster.claim(1).remove(0);
    cluster.finish(&run, exit(0));
    assert_eq!(copy.parts(), parts);
    assert_eq!(copy.job(job(1)).map(|job| job.status), Some(Status::Waiting));
}

/// Returns a checkpoint with one worker and three jobs: running, waiting and scheduled for later.
fn ordinary() -> Parts {
    let mut cluster = Cluster::with_worker(&[("scan", 1)]);
    cluster.submit(needing(1, &[("scan", 1)]));
    cluster.submit(needing(2, &[("scan", 1)]));
    cluster.claim(5);
    let later = Some(Timestamp::from_ms(cluster.now_ms + 1));
    cluster.submit(NewJob { scheduled_at: later, spec: spec(None), ..new_job(3) });
    cluster.check();
    cluster.state.parts()
}

/// Returns job `number` so that a test can corrupt it.
fn record(parts: &mut Parts, number: u64) -> &mut Job {
    let found = parts.jobs.iter_mut().find(|record| record.id == job(number));
    Arc::make_mut(found.expect("the job is in the checkpoint"))
}

#[test]
fn an_invalid_checkpoint_names_its_violation() {
    let corruptions: [Corruption; 11] = [
        |parts| {
            record(parts, 2).status = Status::Done;
            Violation::FinishedButLive(job(2), Status::Done)
        },
        |parts| {
            record(parts, 1).status = Status::Waiting;
            Violation::Attempt(job(1), Status::Waiting)
        },
        |parts| {
            record(parts, 2).status = Status::Running;
            Violation::Attempt(job(2), Status::Running)
        },
        |parts| {
            parts.workers.clear();
            Violation::RunWithoutWorker(job(1))
        },
        |parts| {
            Arc::make_mut(&mut parts.workers[0]).epoch = Epoch(2);
            Violation::RunWithoutWorker(job(1))
        },
        |parts| {
            parts.jobs.retain(|record| record.id != job(1));
            let lease = parts.last_lease;
            Violation::WorkerWithoutRun(worker(1), job(1), lease)
        },
        |parts| {
            let lease = std::mem::take(&mut parts.last_lease);
            Violation::Lease(lease)
        },
        |parts| {
            Arc::make_mut(&mut parts.workers[0]).capacity_in_use = amounts(&[]);
            Violation::Capacity(worker(1))
        },
        |parts| {
            record(parts, 1).spec.capacity_map = None;
            Violation::Capacity(worker(1))
        },
        |parts| {
            record(parts, 2).retries_left = 1;
            Violation::Numbers(job(2))
        },
        |parts| {
            parts.last_job = 1;
            Violation::Numbers(job(2))
        },
    ];
    assert_each_rejected(&ordinary(), &corruptions);
    assert!(State::from_parts(ordinary()).is_ok());
}
