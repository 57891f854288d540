//! Idempotency keys on replicas that alternate between a released program and this one.

#![cfg(all_tests)]

use std::path::Path;

use stint_core::Level;

use crate::support::program::{STINT, stint};
use crate::support::wait_for;

use super::{last_release, mixed_cluster, restart_as};

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn keys_hold_across_a_rollback_and_an_upgrade() {
    let released = last_release();
    let new = Path::new(STINT);
    let mut cluster = mixed_cluster(&released, 3);
    cluster.spawn_all();
    let mut jobs = Vec::new();
    // Each stop writes the finished jobs to history. The last two restarts follow the rise of the level.
    for (i, program) in [(0, new), (0, &released), (0, new), (1, new), (2, new), (0, new), (1, new)]
    {
        restart_as(&mut cluster, i, program);
        if i == 2 {
            wait_for("the newest level", || {
                let status = cluster.get_with_retry(0, "/api/v0/meta/cluster_status");
                if status["featureLevel"] == Level::NEWEST.get() {
                    Ok(())
                } else {
                    Err(status.to_string())
                }
            });
        }
        let submit = |at: usize, key: usize| {
            let key = format!("--idempotency-key={key}");
            let run =
                stint(&["job", "submit", "noop", &key, "--address", &cluster.replicas[at].address]);
            let job = cluster.wait_for_status(at, run.assert_code(0).out.trim(), "done");
            [job["id"].clone(), job["lastUpdated"].clone()]
        };
        jobs.push(submit(i, jobs.len()));
        for (key, job) in jobs.iter().enumerate() {
            (0..3).for_each(|at| assert_eq!(&submit(at, key), job));
        }
    }
}
