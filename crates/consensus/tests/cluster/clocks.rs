//! Tests that log time stands still when clocks go back, until it is reset.

use std::time::Duration;

use stint_consensus::{LogRetention, Replica};
use stint_core::{
    Command, CronId, CronPolicy, JobSpec, Missed, NewCron, Retention, Span, State, Timestamp,
};
use stint_test_replicas::{FakeWorker, LONG, propose, read, submit};

use crate::harness::{Cluster, SHORT, assert_all_lines, timing, until};

const HOUR: Duration = Duration::from_hours(1);
const YEAR: Duration = Duration::from_hours(365 * 24);
const HALF_AN_HOUR: Span = Span::from_ms(1_800_000);

fn cron(anchor: Timestamp) -> NewCron {
    let spec = JobSpec {
        action: "say".into(),
        parameters: None,
        capacity_map: None,
        deadline: None,
        stop_timeout: None,
    };
    NewCron {
        id: CronId::from_bytes([9; 16]),
        name: None,
        set: None,
        paused: None,
        spec,
        retries: None,
        schedule: "@every 30m".to_owned(),
        time_zone: None,
        policy: CronPolicy::default(),
        anchor,
        next_run: anchor.plus(HALF_AN_HOUR),
        undecided: None,
    }
}

/// Regression test for simulation seeds 15 and 40, where all clocks jumped ahead and came back before the
/// cron had caught up. The tick waited for the clocks although it was due in log time.
#[tokio::test(flavor = "multi_thread")]
async fn a_tick_due_in_log_time_fires_after_clocks_go_back() {
    let cluster = Cluster::start(timing(), LogRetention::default()).await;
    let replica = cluster.replica(cluster.leader().await);
    FakeWorker::register(replica, LONG).await;
    submit(replica).await;
    let before = replica.with_state(State::now);
    cluster.set_clocks_ahead(HOUR);
    until("an hour to pass in the log", async || {
        submit(replica).await;
        replica.with_state(State::now) > before.plus(HALF_AN_HOUR)
    })
    .await;
    cluster.set_clocks_ahead(Duration::ZERO);
    let cron = cron(before);
    let due = cron.next_run;
    propose(replica, Command::PutCron(Box::new(cron))).await;
    until("the tick", async || {
        let next = replica.with_state(|state| state.cron("say").and_then(|cron| cron.next_run));
        next.is_some_and(|next| next > due)
    })
    .await;
    // The next tick does wait, and the status reports for how long.
    let is_reported = || replica.status().standstill.is_some_and(|ahead| ahead > HOUR / 2);
    until("the status to report stalled log time", async || is_reported()).await;
    cluster.set_clocks_ahead(HOUR);
    until("the warning to clear", async || replica.status().standstill.is_none()).await;
}

/// Starts a cluster with a worker.
async fn start(retention: LogRetention) -> (Cluster, FakeWorker) {
    let cluster = Cluster::start(timing(), retention).await;
    let worker = FakeWorker::register(cluster.replica(0), LONG).await;
    (cluster, worker)
}

/// Sets the clocks ahead, and waits until log time has followed them.
async fn jump(cluster: &Cluster, by: Duration) {
    let (replica, end) =
        (cluster.replica(0), cluster.replica(0).with_state(State::now).plus(by.into()));
    cluster.set_clocks_ahead(by);
    until("log time to jump", async || {
        propose(replica, Command::Tick).await;
        replica.with_state(State::now) >= end
    })
    .await;
}

async fn correct_clocks(cluster: &Cluster) {
    cluster.set_clocks_ahead(Duration::ZERO);
    let have_noticed = || cluster.replicas().all(|replica| replica.status().standstill.is_some());
    until("all replicas to notice the clocks", async || have_noticed()).await;
}

async fn reset_time(replica: &Replica) {
    let reset = replica.plan_time_reset().await.expect("a plan").expect("log time is ahead");
    propose(replica, Command::ResetTime(Box::new(reset))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn history_outlasts_a_jump_and_a_reset() {
    let (mut cluster, worker) = start(SHORT).await;
    let before = worker.run_new(cluster.replica(0), 3).await;
    jump(&cluster, YEAR).await;
    let by = Retention { to_keep: None, max_age: Some(HALF_AN_HOUR) };
    assert_eq!(cluster.replica(0).outdated(by, 10).await.expect("storage works").ids, []);
    let during = worker.run_new(cluster.replica(0), 3).await;
    correct_clocks(&cluster).await;
    let last = cluster.last_index(2);
    cluster.stop(2).await;

    let replica = cluster.replica(0);
    cluster.leader().await;
    reset_time(replica).await;
    let is_redated = async || read(replica, during.id).await.last_updated < during.last_updated;
    until("history to be corrected", is_redated).await;
    // Replica 2 learns of the reset from a snapshot.
    let leader = cluster.leader().await;
    while cluster.node(leader).log.purged().is_none_or(|(purged, _)| purged <= last + 50) {
        propose(replica, Command::Tick).await;
    }
    let after = worker.run_new(replica, 3).await;
    cluster.start_one(2).await;
    cluster.replica(2).barrier().await.expect("a leader");
    cluster.stop_all().await;
    cluster.start_all().await;

    for replica in cluster.replicas() {
        assert_eq!(replica.plan_time_reset().await.expect("a plan"), None);
        assert_eq!(read(replica, before.id).await, before);
        let job = read(replica, during.id).await;
        assert!(before.last_updated < job.last_updated && job.created_at <= after.created_at);
        assert_all_lines(replica, &job).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reset_finds_the_early_ticks_in_history() {
    let (cluster, worker) = start(LogRetention::default()).await;
    let replica = cluster.replica(0);
    let mut new = cron(replica.now());
    new.policy.missed = Missed::All;
    let first = new.next_run;
    propose(replica, Command::PutCron(Box::new(new))).await;
    // That is more ticks than the cron has records.
    jump(&cluster, 30 * HOUR).await;
    let cron = || replica.with_state(|state| state.cron("say").cloned()).expect("the cron exists");
    until("all ticks", async || cron().history.counts.fired == 60).await;
    let job = cron().job_id(first);
    worker.finish(replica, (job, worker.claim_all(replica, job).await), 0).await;
    let last = cron().last_tick;
    correct_clocks(&cluster).await;
    reset_time(replica).await;

    let early = &cron().history.fired_early;
    assert_eq!((early[0].first, early.last().map(|range| range.last)), (first, last));
    assert_eq!(cron().next_run, Some(first));
    jump(&cluster, 31 * HOUR).await;
    until("the ticks to come again", async || cron().next_run > Some(replica.now())).await;
    assert_eq!(cron().history.counts.fired, 62);
}
