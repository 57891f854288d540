//! Snoozes, and unique keys that a job releases when it starts.

use stint_core::{
    Command, Event, Exit, ExitCause, NewJob, Policy, Span, Status, UniqueUntil, limits,
};

use super::cluster::{ACTION, Cluster, exit, job, new_job};

fn cluster_with(new: NewJob) -> Cluster {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new);
    cluster
}

fn snooze(ms: u64) -> Exit {
    Exit { cause: ExitCause::Snooze(Span::from_ms(ms)), ..exit(1) }
}

fn has_ended(events: &[Event], status: Status) -> bool {
    events.iter().any(|event| matches!(event, Event::Ended(job) if job.status == status))
}

#[test]
fn a_snoozed_job_queues_behind_earlier_jobs() {
    let mut cluster = cluster_with(new_job(1));
    let run = cluster.claim(1).remove(0);
    cluster.finish(&run, snooze(500));
    cluster.check();
    assert!(cluster.claim(1).is_empty());
    cluster.submit(new_job(2));
    cluster.now_ms += 500;
    assert!(cluster.claim(2).iter().map(|run| run.id).eq([job(2), job(1)]));
}

#[test]
fn a_snoozed_job_does_not_hide_the_age_of_its_queue() {
    let mut cluster = cluster_with(new_job(1));
    let run = cluster.claim(1).remove(0);
    cluster.finish(&run, snooze(3_600_000));
    cluster.now_ms += 500;
    let waiting = cluster.submit(new_job(2));
    assert_eq!(cluster.state.queue_of(ACTION).oldest_due, Some(waiting.scheduled_at));
}

#[test]
fn a_snooze_does_not_undo_a_cancellation() {
    let mut cluster = cluster_with(new_job(1));
    let run = cluster.claim(1).remove(0);
    cluster.ok(Command::Cancel { job: run.id });
    assert!(has_ended(&cluster.finish(&run, snooze(500)), Status::Cancel));
}

#[test]
fn snoozing_ends_at_the_limit_of_attempts() {
    let mut cluster = cluster_with(new_job(1));
    for attempt in 1..=limits::ATTEMPTS_MAX {
        let run = cluster.claim(1).remove(0);
        let events = cluster.finish(&run, snooze(0));
        assert_eq!(has_ended(&events, Status::Error), attempt == limits::ATTEMPTS_MAX);
    }
}

#[test]
fn a_released_key_stays_with_its_next_holder() {
    let policy = Policy {
        unique_key: Some("row".to_owned()),
        unique_until: UniqueUntil::Started,
        ..Policy::default()
    };
    let keyed = |number| NewJob { policy: policy.clone(), retries: Some(1), ..new_job(number) };
    for end in [exit(0), exit(1), snooze(0), Exit { cause: ExitCause::Shutdown, ..exit(1) }] {
        let mut cluster = cluster_with(keyed(1));
        let run = cluster.claim(1).remove(0);
        assert_eq!(cluster.submit(keyed(2)).id, job(2));
        cluster.finish(&run, end);
        cluster.check();
        assert_eq!(cluster.submit(keyed(3)).id, job(2));
    }
}
