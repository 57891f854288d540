//! With `everywhere`, each tick gives every matching worker a job or a skip reason.

use stint_core::{
    Command, CronPolicy, Event, Level, Missed, NewCron, Overlap, Refusal, Reply, Span, Subject,
    TickOutcome, limits,
};

use super::cluster::{ACTION, Cluster, job, new_cron, put_cron, worker};
use super::fleet::revoke;

pub(super) fn put_everywhere(overlap: Overlap, retries: u32) -> Command {
    let policy =
        CronPolicy { everywhere: true, overlap, missed: Missed::All, ..Default::default() };
    put_cron(NewCron { policy, retries: Some(retries), ..new_cron() })
}

/// Fires the next tick and returns the outcome for each worker.
pub(super) fn tick(cluster: &mut Cluster) -> Vec<(u64, &'static str)> {
    let firing = cluster.next_tick();
    cluster.now_ms = cluster.now_ms.max(firing.cursor.as_ms());
    let (_, events) = cluster.ok(Command::Fire(vec![firing.clone(), firing]));
    cluster.check();
    let describe = |event: &Event| {
        let Event::CronTicked(ticked) = event else { return None };
        let fate = if let TickOutcome::Skipped(skip) = ticked.record.fate {
            skip.reason.name()
        } else {
            "job"
        };
        Some((ticked.record.worker.map_or(0, stint_core::WorkerId::get), fate))
    };
    events.iter().filter_map(describe).collect()
}

fn runs(cluster: &mut Cluster, by: u64, code: i32) {
    let [job] = cluster.claim_for(by, 3)[..] else {
        panic!("worker {by} should get exactly one job")
    };
    cluster.ok(cluster.ending(job, code));
}

#[test]
fn each_matching_worker_gets_its_own_job_or_a_reason() {
    let mut cluster = Cluster::fleet(&["db", "db", "db", "db", "web"]);
    cluster.place_action("db", None);
    cluster.ok(put_everywhere(Overlap::Skip, 0));
    cluster.ok(cluster.expiry(3));
    cluster.ok(Command::Drain { worker: worker(4), limit: None });
    assert_eq!(
        tick(&mut cluster),
        [(1, "job"), (2, "job"), (3, "worker_gone"), (4, "worker_draining")]
    );
    runs(&mut cluster, 2, 0);
    assert_eq!(tick(&mut cluster)[..2], [(2, "job"), (1, "overlap")]);
    let run =
        |n| Command::RunCron { cron: ACTION.into(), job: job(n), id_sequence: 0, options: None };
    for _ in 0..2 {
        assert!(matches!(cluster.ok(run(1)).0, Reply::Submitted(first) if first.id == job(1)));
        assert_eq!(cluster.state.live_count(), 4);
    }
    cluster.place_action("tape", None);
    assert_eq!(tick(&mut cluster), [(0, "no_worker")]);
    assert_eq!(cluster.apply(run(2)).reply, Err(Refusal::NoWorkerFor(ACTION.into())));
}

#[test]
fn a_retry_waits_for_the_same_worker_and_ends_with_it() {
    let mut cluster = Cluster::fleet(&["host=web1", ""]);
    cluster.ok(put_everywhere(Overlap::Allow, 1));
    tick(&mut cluster);
    runs(&mut cluster, 1, 1);
    cluster.now_ms += 3_600_000;
    cluster.ok(cluster.expiry(1));
    runs(&mut cluster, 2, 0);
    let retry = cluster.state.jobs().next().unwrap().id;
    assert!(cluster.why(retry).contains("pinned to worker web1 (000000000001)"));
    cluster.ok(revoke(1));
    assert_eq!(cluster.state.live_count(), 0);
    cluster.check();
}

#[test]
fn a_success_on_one_worker_does_not_hide_a_failure_on_another() {
    let mut cluster = Cluster::fleet(&["", "", ""]);
    cluster.ok(put_everywhere(Overlap::Allow, 0));
    for (code, expected) in [(1, [false, true, true]), (1, [true; 3]), (0, [true, true, false])] {
        tick(&mut cluster);
        let failing = [(1, 0), (2, code), (3, 0)].map(|(by, code)| {
            runs(&mut cluster, by, code);
            cluster.state.health(&Subject::Schedule(ACTION.into())).unwrap().is_failing()
        });
        assert_eq!(failing, expected);
    }
}

#[test]
fn a_large_fan_out_spans_several_entries() {
    let workers = limits::EVERYWHERE_PER_ENTRY_MAX / 2;
    let mut cluster = Cluster::fleet(&vec![""; workers]);
    cluster.ok(put_everywhere(Overlap::Allow, 0));
    cluster.ok(cluster.expiry(1));
    let mut firing = cluster.next_tick();
    let ticks = [0, 1, 2].map(|ms| firing.cursor.plus(Span::from_ms(ms)));
    (firing.ticks, cluster.now_ms) = (ticks.into(), 1_500);
    cluster.ok(Command::Fire(vec![firing]));
    let cron = cluster.state.cron(ACTION).unwrap();
    assert_eq!((cron.next_run, cluster.state.live_count()), (Some(ticks[2]), 2 * (workers - 1)));
    assert_eq!(cron.history.records.len(), limits::TICK_WORKERS_KEPT);
    assert_eq!(cron.history.records.back().unwrap().worker, Some(worker(1)));
    assert_eq!(cluster.claim_for(700, 3).len(), 2);
}

#[test]
fn an_attempt_records_its_host_from_level_six() {
    for (level, host) in [(Level::new(5), ""), (Level::NEWEST, "web1")] {
        let mut cluster = Cluster::fleet_at(level, &["host=web1"]);
        cluster.ok(put_everywhere(Overlap::Allow, 0));
        tick(&mut cluster);
        cluster.claim_for(1, 1);
        assert_eq!(cluster.state.jobs().next().unwrap().extra().attempts[0].host, host);
    }
}
