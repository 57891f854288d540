//! Checks that every cron tick creates exactly one job or has a recorded reason for being skipped, like
//! Jepsen's Chronos test but stricter. Fifty crons run on real replicas that are killed, paused, partitioned
//! and given wrong clocks. An independent library then computes the due ticks, and each must match either one
//! job that left a trace file or one skip record.
//!
//! The faults last a minute, or `STINT_CRONS_SECONDS` in the test `under_all_faults`.

mod checks;
mod clocks;
mod command;
pub(crate) mod counters;
mod faults;
pub(crate) mod plan;
pub(crate) mod recorder;

use std::time::{Duration, Instant};

use crate::support::cluster::{Cluster, Options};
use crate::support::load::{Clients, Load, longest_gap};
use crate::support::{number, wait_for};

/// Default duration of the fault phase, long enough for each fault to occur once.
const SECONDS: u64 = 60;

#[cfg(all_tests)]
#[test]
#[ignore = "takes minutes; needs root, libfaketime and iproute2; run by .ci/run"]
fn each_tick_is_accounted_for_under_all_faults() {
    check(Duration::from_secs(number("STINT_CRONS_SECONDS", SECONDS)), true);
}

#[cfg(all_tests)]
#[test]
fn each_tick_is_accounted_for_when_leaders_are_killed() {
    check(Duration::from_secs(20), false);
}

fn check(duration: Duration, with_all_faults: bool) {
    let out = tempfile::TempDir::new().expect("no temp dir");
    let crons = plan::crons();
    let mut cluster = Cluster::start(&Options {
        actions: Box::leak(plan::actions(&crons, out.path()).into_boxed_str()),
        lease_ttl: "5s",
        simulate_hosts: with_all_faults,
        ..Options::default()
    });
    let recorder = recorder::TickRecorder::watch(&cluster.addresses());
    let mut created: Vec<_> = crons.iter().map(|cron| cron.put(&cluster)).collect();
    // Repeat a put, as a client does after a lost response. It changes nothing, although the cron has already
    // ticked.
    wait_for("a tick", || {
        recorder
            .events()
            .iter()
            .any(|event| event.action == created[0].action)
            .then_some(())
            .ok_or(())
    });
    created[0] = crons[0].put(&cluster);
    // Measure the downtime caused by leader kills at the same time.
    let addresses = cluster.endpoints();
    let (started, mut load) = (
        Instant::now(),
        Load::start(addresses, Clients { tolerate_errors: true, ..Clients::default() }),
    );
    faults::inject(&mut cluster, duration, with_all_faults);
    let longest = longest_gap(started, load.stop().iter().map(|job| job.at));
    let summary = checks::verify(&cluster, &created, recorder, out.path(), 0);
    if !with_all_faults {
        let late = Duration::from_millis(summary.late_ms.last().copied().unwrap_or(0));
        assert!(
            late <= longest + Duration::from_secs(1),
            "a tick was decided {late:?} late, but the longest downtime was {longest:?}"
        );
    }
    if with_all_faults {
        let was_logged = |message| (0..3).any(|i| cluster.log(i).contains(message));
        assert!(was_logged("differs from cluster time"), "no clock skew was detected");
        assert!(was_logged("a peer cannot be reached"), "no partition was detected");
    }
}
