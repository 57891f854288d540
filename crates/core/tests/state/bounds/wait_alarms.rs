//! Alarms for jobs that wait after a snooze, after the loss of their worker, or for the previous tick.

use stint_core::{
    Alerts, Command, CronPolicy, Exit, ExitCause, Level, NewCron, Occasion, Overlap, Rule, Span,
    Timestamp,
};

use super::cluster::{Cluster, exit, new_cron, new_job, put_cron};
use super::notifications::summaries;
use super::rules::{action, by, notifier, put};

const NOTHING: [&str; 0] = [];
const SNOOZE: ExitCause = ExitCause::Snooze(Span::from_ms(1_000));

/// Returns a cluster that reports failures, and jobs that are 4 s late.
fn watched(level: Level) -> Cluster {
    let mut cluster = Cluster::at_level(level, 1_001, &[]);
    cluster.rule(notifier("ops", 10));
    let late = Some(Span::from_ms(4_000));
    let notify = by("ops", &[Occasion::Failure]);
    cluster.rule([put(Rule::Alerts(action(), Alerts { late, notify, ..Alerts::default() }))]);
    cluster
}

/// Runs one attempt for `ms`, and returns the notifications until a second after its end.
fn attempt(cluster: &mut Cluster, ms: u64, cause: ExitCause) -> Vec<String> {
    let run = cluster.claim(1).remove(0);
    cluster.now_ms += ms;
    let sent = summaries(&cluster.finish(&run, Exit { cause, ..exit(1) }));
    [sent, cluster.notifications_after(1_000)].concat()
}

#[test]
fn a_job_that_keeps_snoozing_is_late_once() {
    // The deadline passes during a snooze, or during an attempt.
    for ms in [0, 5_000] {
        let mut cluster = watched(Level::NEWEST);
        cluster.submit(new_job(1));
        let sent: Vec<_> = (0..9).flat_map(|_| attempt(&mut cluster, ms, SNOOZE)).collect();
        assert_eq!(sent, ["ops late snoozed, and still waiting 4s after it was due"]);
        assert_eq!(cluster.state.overdue_count(), 1);
    }
}

#[test]
fn late_counts_again_from_the_loss_of_a_worker() {
    let mut cluster = watched(Level::NEWEST);
    cluster.submit(new_job(1));
    assert_eq!(attempt(&mut cluster, 9_000, ExitCause::Shutdown), NOTHING);
    assert_eq!(cluster.notifications_after(2_999), NOTHING);
    assert_eq!(
        cluster.notifications_after(1),
        ["ops late not started again within 4s of losing its worker"]
    );
}

#[test]
fn an_expiry_after_an_attempt_is_a_failure() {
    let lost = "ops failure the job lost its worker, and expired before it started again";
    for (level, cause, expected) in [
        (Level::NEWEST, SNOOZE, "ops failure the job expired after it snoozed in attempt 1"),
        (Level::NEWEST, ExitCause::Shutdown, lost),
        (Level::new(7), SNOOZE, ""),
    ] {
        let mut cluster = watched(level);
        let mut new = new_job(1);
        new.policy.expires_at = Some(Timestamp::from_ms(1_500));
        cluster.submit(new);
        assert_eq!(attempt(&mut cluster, 0, cause).concat(), expected);
    }
}

#[test]
fn a_waiting_tick_is_late_before_its_release() {
    for (level, expected) in [(Level::NEWEST, [1, 0]), (Level::new(7), [0, 1])] {
        let mut cluster = watched(level);
        let policy = CronPolicy { overlap: Overlap::Wait, ..CronPolicy::default() };
        cluster.ok(put_cron(NewCron { policy, ..new_cron() }));
        cluster.ok(Command::Fire(vec![cluster.next_tick()]));
        let first = cluster.claim(1).remove(0);
        cluster.now_ms += 1_000;
        cluster.ok(Command::Fire(vec![cluster.next_tick()]));

        let before = cluster.notifications_after(4_000).len();
        cluster.finish(&first, exit(0));
        assert_eq!([before, cluster.notifications_after(1).len()], expected);
    }
}
