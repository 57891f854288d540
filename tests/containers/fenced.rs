//! A container is gone before its job runs elsewhere, by the same faults and checks as a process.

use super::Engine;
use crate::fencing::beats::Beats;
use crate::fencing::faults::{Fault, suffer};
use crate::harness::Options;

#[test]
#[ignore = "needs root and a container engine"]
fn a_container_ends_with_its_lease_whatever_befalls_worker_and_guardian() {
    let (engine, dir) = (Engine::shared("stint-test-fenced"), tempfile::tempdir().unwrap());
    let beats = Beats::new(dir.path());
    let action = beats.action() + "container = { image = '$IMAGE', volumes = ['$DIR:$DIR'] }";
    let options = Options { actions: action.leak(), lease_ttl: "5s", ..Options::default() };
    let mut cluster = engine.cluster(dir.path(), &options);
    for fault in
        [Fault::Killed, Fault::Restarted, Fault::Stopped, Fault::KilledWhole, Fault::StoppedWhole]
    {
        suffer(&mut cluster, &beats, fault);
        engine.wait_until_empty();
    }
}
