//! Tests power cuts by shutting down a file system without flushing its cache.

use std::io::{self, Write as _};
use std::time::Duration;

use tempfile::TempDir;

use crate::disk::Disk;
use crate::run::{ChildProcess, Rng, rounds, wanted};
use crate::verify::Acknowledged;

/// Enough for a store and a few hundred rounds.
const DISK_BYTES: u64 = 512 << 20;

#[test]
#[ignore = "needs root and loop devices; run with --ignored"]
fn acknowledged_writes_survive_a_power_cut() {
    let dir = TempDir::new().unwrap();
    let mut disk = Disk::new(dir.path(), DISK_BYTES);
    let data = disk.mount.join("data");
    let mut acknowledged = Acknowledged::default();
    let mut rng = Rng::xorshift(3);
    for round in 1..=rounds(15) {
        let mut child = ChildProcess::start("write", &data, round);
        let mut lines = child.acknowledged_until(wanted(round), 1 + rng.below(300));
        // Stop the child first, as a real power cut would. A sync in progress during the shutdown may report
        // success although its journal was discarded.
        child.stop_after(Duration::from_micros(rng.below(10_000)));
        disk.cut_power();
        lines.extend(child.reap());
        disk.unmount();
        disk.mount();
        acknowledged.add(&lines);
        acknowledged.verify(&data, &format!("round {round}"));
        // The next round starts from the verified state, so flush that to disk.
        disk.unmount();
        disk.mount();
    }
    let Acknowledged { sweeps, shrinks, losses, .. } = &acknowledged;
    let mut out = io::stdout().lock();
    writeln!(out, "{sweeps} sweeps of output, {shrinks} state file rewrites").unwrap();
    writeln!(out, "output lost, and reported: {losses:#?}").unwrap();
    assert!(*sweeps > 0 && *shrinks > 0, "no sweep or rewrite happened");
}
