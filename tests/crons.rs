//! Each tick of a cron is exactly one job, or has its reason: in the spirit of Jepsen's Chronos
//! test, but stricter. Fifty crons run on real replicas while those are killed, stopped, cut off
//! and lied to about the time. Then an independent oracle says which ticks there were, and each of
//! them has to be one job that has left its trace in a file, or one record of why it is none.

mod clocks;
mod command;
pub(crate) mod counted;
pub(crate) mod plan;
mod trouble;
mod verdict;
pub(crate) mod witness;

use std::time::{Duration, Instant};

use crate::harness::cluster::{Cluster, Options};
use crate::harness::load::{Clients, Load, longest_gap};
use crate::harness::{number, wait_for};

/// How long the troubles go on, unless the environment says otherwise: each of them comes once.
const SECONDS: u64 = 60;

#[test]
#[ignore = "takes minutes, root, libfaketime and iproute2; .ci/run has them"]
fn every_tick_is_one_job_or_is_explained_whatever_happens() {
    check(Duration::from_secs(number("STINT_CRONS_SECONDS", SECONDS)), true);
}

#[test]
fn every_tick_is_one_job_or_is_explained_when_leaders_die() {
    check(Duration::from_secs(20), false);
}

fn check(time: Duration, with_all_troubles: bool) {
    let out = tempfile::TempDir::new().expect("a temporary directory");
    let crons = plan::crons();
    let mut cluster = Cluster::start(&Options {
        actions: Box::leak(plan::actions(&crons, out.path()).into_boxed_str()),
        lease_ttl: "5s",
        has_hosts: with_all_troubles,
        ..Options::default()
    });
    let witness = witness::Witness::watch(&cluster.addresses());
    let mut put: Vec<_> = crons.iter().map(|cron| cron.put(&cluster)).collect();
    // As a client whose answer was lost: the same put again changes nothing, though the cron has ticked.
    wait_for("a tick", || {
        witness.told().iter().any(|told| told.action == put[0].action).then_some(()).ok_or(())
    });
    put[0] = crons[0].put(&cluster);
    // What a leader's death costs is measured beside the check.
    let addresses = cluster.endpoints();
    let (began, mut load) = (
        Instant::now(),
        Load::start(addresses, Clients { meet_failures: true, ..Clients::default() }),
    );
    trouble::make(&mut cluster, time, with_all_troubles);
    let longest = longest_gap(began, load.end().iter().map(|job| job.at));
    let verdict = verdict::reach(&cluster, &put, witness, out.path(), 0);
    if !with_all_troubles {
        let late = Duration::from_millis(verdict.late_ms.last().copied().unwrap_or(0));
        assert!(
            late <= longest + Duration::from_secs(1),
            "a tick was decided {late:?} late, and nothing was accepted for {longest:?} at most"
        );
    }
    if with_all_troubles {
        let has_seen = |what| (0..3).any(|i| cluster.log(i).contains(what));
        assert!(has_seen("differs from cluster time"), "no clock was ever wrong");
        assert!(has_seen("a peer cannot be reached"), "nobody was ever cut off");
    }
}
