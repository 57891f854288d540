//! The limits of priorities, unique keys, expiries and paused queues.

use stint_core::{Bulk, Command, Event, NewJob, Policy, Refusal, Reply, Status, Timestamp, limits};

use super::cluster::{Cluster, job, new_job, number, with_actions};

fn with_policy(n: u64, policy: Policy) -> NewJob {
    NewJob { policy, ..new_job(n) }
}

fn expiring(n: u64, at_ms: u64) -> NewJob {
    let expires_at = Some(Timestamp::from_ms(at_ms));
    with_policy(n, Policy { expires_at, ..Policy::default() })
}

/// Counts the jobs that expired.
fn expired(events: &[Event]) -> usize {
    let is_one = |event: &&Event| matches!(event, Event::Ended(job) if job.extra().is_expired && job.status == Status::Cancel);
    events.iter().filter(is_one).count()
}

#[test]
fn unique_keys_have_a_length_limit() {
    let keyed = |n, bytes| {
        let unique_key = Some("k".repeat(bytes));
        with_policy(n, Policy { unique_key, ..Policy::default() })
    };
    let mut cluster = Cluster::with_worker(&[]);
    let most = limits::UNIQUE_KEY_BYTES_MAX;
    cluster.assert_over_limit("unique key", Command::Submit(keyed(1, most + 1)));
    let first = cluster.submit(keyed(1, most));
    assert_eq!(cluster.submit(keyed(2, most)).id, first.id, "one at a time");
    assert_ne!(cluster.submit(keyed(3, most - 1)).id, first.id, "a shorter key is different");
    cluster.check();
}

#[test]
fn an_expiry_must_be_after_the_due_time() {
    let mut cluster = Cluster::with_worker(&[]);
    let now_ms = cluster.now_ms;
    let later = |n, expires_ms| NewJob {
        scheduled_at: Some(Timestamp::from_ms(now_ms + 500)),
        ..expiring(n, expires_ms)
    };
    let past = |n, expires_ms| NewJob {
        scheduled_at: Some(Timestamp::from_ms(now_ms - 500)),
        ..expiring(n, expires_ms)
    };
    for (due_ms, new) in [
        (now_ms, expiring(1, 0)),
        (now_ms, expiring(1, now_ms)),
        (now_ms, past(1, now_ms)),
        (now_ms + 500, later(1, now_ms + 500)),
    ] {
        let expires_at = new.policy.expires_at.expect("it expires");
        let due_at = Timestamp::from_ms(due_ms);
        let refusal = Refusal::ExpiresTooEarly { job: job(1), expires_at, due_at };
        assert_eq!(cluster.apply(Command::Submit(new)).reply, Err(refusal));
    }
    cluster.submit(expiring(1, now_ms + 1));
    cluster.submit(past(2, now_ms + 1));
    cluster.submit(later(3, now_ms + 501));
    cluster.submit(expiring(4, u64::MAX));
    cluster.check();
}

#[test]
fn expired_jobs_never_run_while_awaiting_cleanup() {
    let mut cluster = Cluster::with_worker(&[]);
    let (most, rest) = (limits::EXPIRIES_PER_ENTRY_MAX, 300);
    let at_ms = cluster.now_ms + 10;
    for n in 0..number(most + rest) {
        cluster.submit(expiring(n, at_ms));
    }
    cluster.now_ms = at_ms - 1;
    assert_eq!(expired(&cluster.ok(Command::Tick).1), 0, "nothing has expired yet");
    cluster.now_ms = at_ms;
    assert_eq!(expired(&cluster.ok(Command::Tick).1), most);
    assert_eq!(cluster.state.next_deadline(), Some(Timestamp::from_ms(at_ms)), "more are due");
    cluster.check();
    assert!(cluster.claim(1).is_empty(), "a claim gets none of them");
    assert!(cluster.state.jobs().len() == 0 && cluster.state.next_deadline().is_none());
    cluster.check();
}

#[test]
fn a_paused_queue_can_be_paused_again_at_the_limit() {
    let limit = limits::PAUSED_QUEUES_MAX;
    let mut cluster = with_actions(limit + 1);
    let pause = |n: usize| pause_queue(&n.to_string(), "ann", "");
    for n in 0..limit {
        cluster.ok(pause(n));
    }
    let refusal = Err(Refusal::TooManyPausedQueues { limit });
    assert_eq!(cluster.apply(pause(limit)).reply, refusal);
    cluster.ok(pause(7));
    cluster.check();
    cluster.ok(Command::ResumeQueue { action: "7".into() });
    cluster.ok(pause(limit));
    assert_eq!(cluster.apply(pause(7)).reply, refusal);
    cluster.check();
    // An unknown action name is never stored.
    cluster.ok(Command::ResumeQueue { action: "8".into() });
    let action = "x".repeat(100_000);
    let refused = cluster.apply(pause_queue(&action, "", "")).reply;
    assert!(matches!(refused, Err(Refusal::NoSuchAction(shown)) if shown.len() < 1_000));
    assert_eq!(cluster.ok(Command::ResumeQueue { action: action.into() }).0, Reply::Ok);
    cluster.check();
}

#[test]
fn the_pause_user_and_reason_have_length_limits() {
    let mut cluster = with_actions(1);
    let (name, reason) = ("x".repeat(limits::NAME_BYTES_MAX), "é".repeat(128));
    assert_eq!(reason.len(), limits::PAUSE_REASON_BYTES_MAX);
    cluster.ok(pause_queue("0", &name, &reason));
    let pause = cluster.state.queue_of("0").pause.expect("it is paused");
    assert_eq!((&pause.by, &pause.reason), (&name, &reason));
    for (by, reason) in [("", format!("{reason}x")), (&*format!("{name}x"), String::new())] {
        let refused = cluster.apply(pause_queue("0", by, &reason)).reply;
        assert!(matches!(refused, Err(Refusal::OverLimit { .. })), "{refused:?}");
    }
    // Pausing again updates the user and the reason but keeps the time.
    cluster.now_ms += 1_000;
    cluster.ok(pause_queue("0", "ann", "again"));
    let again = cluster.state.queue_of("0").pause.expect("it is paused");
    assert_eq!((again.at, &*again.by, &*again.reason), (pause.at, "ann", "again"));
    cluster.check();
}

fn pause_queue(action: &str, by: &str, reason: &str) -> Command {
    let (action, by, reason) = (action.into(), by.to_owned(), reason.to_owned());
    Command::PauseQueue { action, by, reason }
}

#[test]
fn bulk_commands_have_a_size_limit() {
    let mut cluster = Cluster::with_worker(&[]);
    let most = number(limits::BULK_MAX);
    for n in 0..=most {
        cluster.submit(new_job(n));
    }
    let jobs = |count| (0..count).map(job).collect::<Vec<_>>();
    let retries = |count| {
        let retry = |n| NewJob { retry_from: Some(job(n)), ..new_job(1_000 + n) };
        (0..count).map(retry).collect::<Vec<_>>()
    };
    let bulk = |bulk| Command::Bulk(Box::new(bulk));
    for too_many in
        [Bulk::Cancel(jobs(most + 1)), Bulk::Delete(jobs(most + 1)), Bulk::Retry(retries(most + 1))]
    {
        cluster.assert_over_limit("jobs at once", bulk(too_many));
    }
    assert_eq!(number(cluster.state.jobs().len()), most + 1, "a refused command has no effect");
    cluster.ok(bulk(Bulk::Cancel(jobs(most))));
    assert_eq!(cluster.state.jobs().len(), 1);
    cluster.ok(bulk(Bulk::Retry(retries(most))));
    assert_eq!(number(cluster.state.jobs().len()), most + 1);
    cluster.check();
}
