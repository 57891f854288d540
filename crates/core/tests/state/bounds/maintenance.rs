//! Maintenance holds jobs and ticks, silences alarms, and ends.

use stint_core::{
    ActionSelector, Alerts, Command, CronPolicy, Firing, MaintenanceId, Missed, NewCron,
    NewMaintenance, Rule, SkipReason, Span, Timestamp, limits,
};

use super::cluster::{ACTION, Cluster, new_cron, new_job, put_cron};
use super::notifications::watched;
use super::rules::{action, put};

const MINUTE_MS: u64 = 60_000;
const NOTHING: [&str; 0] = [];

/// Holds all actions.
fn start(number: u8, duration_ms: u64) -> Command {
    Command::StartMaintenance(Box::new(NewMaintenance {
        id: MaintenanceId::from_bytes([number; 16]),
        selector: ActionSelector::default(),
        teams: [].into(),
        by: "ann".to_owned(),
        reason: "an upgrade".to_owned(),
        duration: Span::from_ms(duration_ms),
    }))
}

fn end(number: u8) -> Command {
    Command::EndMaintenance { id: MaintenanceId::from_bytes([number; 16]) }
}

fn with_alarms(threshold_ms: u64) -> Cluster {
    let mut cluster = watched(10);
    let late = Some(Span::from_ms(threshold_ms));
    cluster.rule([put(Rule::Alerts(
        action(),
        Alerts { late, expect_every: late, ..Alerts::default() },
    ))]);
    cluster.submit(new_job(1));
    cluster
}

#[test]
fn a_job_is_held_until_the_last_maintenance_ends() {
    let mut cluster = watched(10);
    let job = cluster.submit(new_job(1));
    cluster.ok(start(1, MINUTE_MS));
    cluster.ok(start(2, 2 * MINUTE_MS));
    let reason = cluster.state.why_waiting(&job).unwrap().to_string();
    assert_eq!(reason, "it is held for maintenance by ann until 1970-01-01T00:02:01Z (an upgrade)");
    assert_eq!(cluster.state.maintenance_of("notify ops"), None);
    cluster.ok(end(2));
    cluster.check();
    assert_eq!(cluster.claim(1), []);
    cluster.now_ms += MINUTE_MS;
    assert_eq!(cluster.state.next_deadline(), Some(Timestamp::from_ms(cluster.now_ms)));
    assert_eq!(cluster.claim(1).len(), 1);
}

#[test]
fn the_end_of_maintenance_leaves_pauses_in_force() {
    let mut cluster = watched(10);
    cluster.ok(put_cron(new_cron()));
    cluster.submit(new_job(1));
    cluster.ok(Command::PauseCron { cron: ACTION.into() });
    cluster.ok(start(1, MINUTE_MS));
    cluster.ok(Command::PauseQueue {
        action: ACTION.into(),
        by: String::new(),
        reason: String::new(),
    });
    cluster.ok(end(1));
    assert_eq!(cluster.claim(1), []);
    assert_eq!(cluster.state.next_cron_due(), None);
}

#[test]
fn held_ticks_follow_the_missed_policy() {
    for (missed, fired) in [(Missed::Skip, 0), (Missed::One, 1), (Missed::All, 3)] {
        let mut cluster = watched(10);
        cluster.ok(start(1, 2_500));
        let policy = CronPolicy { missed, ..CronPolicy::default() };
        cluster.ok(put_cron(NewCron { policy, ..new_cron() }));
        cluster.ok(Command::Fire(vec![cluster.next_tick()]));
        assert_eq!((cluster.state.live_count(), cluster.state.next_cron_due()), (0, None));
        cluster.notifications_after(2_500);
        let ticks = [1_001, 2_001, 3_001].map(Timestamp::from_ms).into();
        let next_run = Some(Timestamp::from_ms(4_001));
        cluster.ok(Command::Fire(vec![Firing { ticks, next_run, ..cluster.next_tick() }]));
        let counts = &cluster.state.cron(ACTION).unwrap().history.counts;
        let skipped = counts.skipped.get(&SkipReason::Maintenance).copied().unwrap_or(0);
        assert_eq!((counts.fired, skipped), (fired, 3 - fired), "{missed:?}");
    }
}

#[test]
fn alarms_count_from_an_early_end_of_maintenance() {
    let mut cluster = with_alarms(5 * MINUTE_MS);
    cluster.ok(start(1, 600 * MINUTE_MS));
    assert_eq!(cluster.notifications_after(60 * MINUTE_MS), NOTHING);
    cluster.now_ms += MINUTE_MS;
    cluster.ok(end(1));
    assert_eq!(cluster.notifications_after(5 * MINUTE_MS - 1), NOTHING);
    let expected = ["ops missing no success within 5m", "ops late not started within 1h6m"];
    assert_eq!(cluster.notifications_after(1), expected);
}

#[test]
fn short_maintenance_delays_a_long_alarm_only_briefly() {
    let mut cluster = with_alarms(600 * MINUTE_MS);
    cluster.now_ms += 599 * MINUTE_MS;
    cluster.ok(start(1, 2 * MINUTE_MS));
    assert_eq!(cluster.notifications_after(MINUTE_MS), NOTHING);
    assert_eq!(cluster.notifications_after(3 * MINUTE_MS).len(), 2);
    assert_eq!(cluster.state.parts().maintenances, []);
}

#[test]
fn the_number_of_maintenance_records_is_limited() {
    let mut cluster = watched(10);
    for number in (0..=u8::MAX).take(limits::MAINTENANCES_MAX) {
        cluster.ok(start(number, MINUTE_MS));
    }
    cluster.assert_over_limit("number of maintenance periods in progress", start(99, MINUTE_MS));
    cluster.now_ms += MINUTE_MS;
    cluster.ok(start(99, MINUTE_MS));
    assert_eq!(cluster.state.parts().maintenances.len(), limits::MAINTENANCES_MAX);
}
