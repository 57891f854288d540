//! The limits on descendants, and canceling all of them in one entry.

use stint_core::{Command, Event, Job, NewJob, Parent, Refusal, Status, limits};

use super::cluster::{Cluster, exit, job, new_job, number};

fn child(n: u64, parent: &Job) -> NewJob {
    let parent = Parent { job: parent.id, lease: parent.lease().expect("the job is running") };
    NewJob { parent: Some(parent), ..new_job(n) }
}

#[test]
fn the_depth_of_child_jobs_is_limited() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new_job(0));
    let mut last = cluster.claim(1).remove(0);
    for n in 1..=limits::GENERATIONS_MAX {
        cluster.submit(child(number(n), &last));
        last = cluster.claim(1).remove(0);
    }
    let one_more = child(number(limits::GENERATIONS_MAX + 1), &last);
    cluster.assert_over_limit("ancestors", Command::Submit(one_more));
    assert_eq!(cluster.state.ancestors(last.id).count(), limits::GENERATIONS_MAX);
    cluster.check();
}

#[test]
fn descendants_are_limited_and_canceled_together() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new_job(0));
    let root = cluster.claim(1).remove(0);
    cluster.submit(child(1, &root));
    let middle = cluster.claim(1).remove(0);
    // Mix children and grandchildren, because the limit applies to all descendants.
    for n in 2..=limits::DESCENDANTS_MAX {
        let parent = if n % 2 == 0 { &root } else { &middle };
        cluster.submit(child(number(n), parent));
    }
    let one_more = || child(number(limits::DESCENDANTS_MAX + 1), &middle);
    let refusal = Refusal::TooManyChildren { root: root.id, limit: limits::DESCENDANTS_MAX };
    assert_eq!(cluster.apply(Command::Submit(one_more())).reply, Err(refusal));
    cluster.ok(Command::Cancel { job: job(2) });
    cluster.submit(one_more());
    cluster.finish(&middle, exit(0));
    let (_, events) = cluster.ok(Command::Cancel { job: root.id });
    let canceled =
        |event: &&Event| matches!(event, Event::Ended(job) if job.status == Status::Cancel);
    assert_eq!(events.iter().filter(canceled).count(), limits::DESCENDANTS_MAX);
    assert_eq!(cluster.state.jobs().len(), 1, "the root's process is still running");
    cluster.check();
}

#[test]
fn a_child_that_succeeds_while_deleted_has_not_failed() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new_job(0));
    let parent = cluster.claim(1).remove(0);
    cluster.submit(child(1, &parent));
    let child = cluster.claim(1).remove(0);
    cluster.ok(Command::Delete { job: child.id });
    cluster.finish(&child, exit(0));
    assert_eq!(cluster.state.job(parent.id).unwrap().extra().children.failed, 0);
}
