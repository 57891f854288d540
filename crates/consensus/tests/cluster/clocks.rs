//! Tests that log time stays monotonic when clocks go back.

use std::time::Duration;

use stint_consensus::LogRetention;
use stint_core::{Command, CronId, CronPolicy, JobSpec, NewCron, Span, State, Timestamp};

use crate::fake_worker::{FakeWorker, LONG, propose, submit};
use crate::harness::{Cluster, timing, until};

const HOUR: Duration = Duration::from_hours(1);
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
