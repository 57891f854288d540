//! Ticks that wait for the previous job.

use stint_core::{Command, CronPolicy, Exit, ExitCause, NewCron, Overlap};

use super::cluster::{ACTION, Cluster, exit, new_cron, put_cron};

/// Processes the next tick, and returns the number of live jobs.
fn tick(cluster: &mut Cluster) -> usize {
    let firing = cluster.next_tick();
    cluster.now_ms = cluster.now_ms.max(firing.cursor.as_ms());
    cluster.ok(Command::Fire(vec![firing]));
    cluster.check();
    cluster.state.live_count()
}

fn with_waiting_cron() -> Cluster {
    let mut cluster = Cluster::with_worker(&[]);
    let policy = CronPolicy { overlap: Overlap::Wait, ..CronPolicy::default() };
    let put = put_cron(NewCron { policy, retries: Some(1), ..new_cron() });
    cluster.ok(put);
    cluster
}

#[test]
fn one_tick_waits_for_the_job_and_its_retries() {
    let mut cluster = with_waiting_cron();
    assert_eq!([tick(&mut cluster), tick(&mut cluster)], [1, 1], "a queued job is a waiting tick");
    let first = cluster.claim(9).remove(0);
    let waiting = cluster.state.cron(ACTION).unwrap().next_run;
    assert_eq!([tick(&mut cluster), tick(&mut cluster)], [2, 2]);
    assert_eq!(cluster.claim(9), []);

    cluster.finish(&first, exit(1));
    let [retry] = &cluster.claim(9)[..] else { panic!("only the retry may start") };
    assert_eq!(retry.retry_from, first.id);
    cluster.finish(retry, exit(1));

    assert_eq!(cluster.claim(9)[0].extra().cron.unwrap().tick, waiting);
}

#[test]
fn a_waiting_tick_starts_after_a_cancellation() {
    let mut cluster = with_waiting_cron();
    tick(&mut cluster);
    let first = cluster.claim(9).remove(0);
    tick(&mut cluster);
    cluster.ok(Command::Cancel { job: first.id });
    assert_eq!(cluster.claim(9), [], "the job is still stopping");
    cluster.finish(&first, Exit { cause: ExitCause::Canceled, ..exit(143) });
    assert_eq!(cluster.claim(9).len(), 1);
}
