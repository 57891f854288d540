//! Injects faults into one replica at a time. The exception is clock skew, which may overlap with the death
//! of another replica.

use std::time::{Duration, Instant};

use crate::support::cluster::Cluster;

/// Time between two leader kills.
const ROUND: Duration = Duration::from_secs(15);

/// Injects faults for the given time, then waits until the cluster is healthy.
pub(crate) fn inject(cluster: &mut Cluster, duration: Duration, with_all_faults: bool) {
    let deadline = Instant::now() + duration;
    let count = cluster.replicas.len();
    let mut round = 0;
    while Instant::now() < deadline {
        let next = Instant::now() + ROUND;
        let leader = cluster.leader();
        cluster.kill(leader);
        sleep_seconds(2);
        cluster.spawn(leader);
        sleep_seconds(3);
        if with_all_faults {
            cluster.hosts().set_clock(round % count, 0);
            let victim = (leader + round) % count;
            match round % 4 {
                0 => {
                    cluster.hosts().disconnect(victim);
                    sleep_seconds(4);
                    cluster.hosts().reconnect(victim);
                }
                1 => {
                    cluster.stop(victim);
                    sleep_seconds(1);
                    cluster.spawn(victim);
                }
                2 => {
                    cluster.pause(victim);
                    sleep_seconds(4);
                    cluster.resume(victim);
                }
                _ => cluster.kill(victim),
            }
            if round % 4 == 3 {
                sleep_seconds(1);
                cluster.spawn(victim);
            }
            // The skew lasts into the next round, which starts by killing the leader, possibly this replica.
            round += 1;
            let hours = if round.is_multiple_of(2) { -2 } else { 24 };
            cluster.hosts().set_clock(round % count, hours * 3_600);
        }
        std::thread::sleep(next.saturating_duration_since(Instant::now()));
    }
    if with_all_faults {
        for i in 0..count {
            cluster.hosts().set_clock(i, 0);
        }
    }
    cluster.wait_until_healthy();
}

pub(crate) fn sleep_seconds(seconds: u64) {
    std::thread::sleep(Duration::from_secs(seconds));
}
