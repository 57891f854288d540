//! A job that was seen as finished keeps all its output, although the output was not synced when the power failed.

use crate::support::disk::{Disk, cut_power};
use crate::support::records::output_lines;
use crate::support::{Cluster, Options};

/// The cluster has one replica, so that no peer can supply lost lines.
#[test]
#[ignore = "needs root and loop devices"]
fn finished_jobs_keep_their_output() {
    let disks = [Disk::new()];
    let mut cluster = Cluster::start(&Options {
        actions: "[actions.count]\nshell = 'seq $STINT_PARAM_LINES'",
        data_dirs: vec![disks[0].mount.join("data")],
        lease_ttl: "2s",
        ..Options::one_replica()
    });
    cluster.wait_for_newest_level();
    let mut finished = Vec::new();
    // The output is plain lines with the result, a chunk with the result, and many chunks before it.
    for count in [3, 100, 20_000] {
        let id = cluster
            .submit(0, &format!(r#"{{"action":"count","parameters":{{"LINES":"{count}"}}}}"#));
        cluster.wait_for_status(0, &id, "done");
        finished.push((id, count));

        cut_power(&disks);
        cluster.kill(0);
        disks[0].unmount();
        disks[0].recover();
        cluster.spawn(0);
        cluster.wait_until_healthy();

        for (id, count) in &finished {
            let expected: Vec<_> = (1..=*count).map(|number| number.to_string()).collect();
            assert!(output_lines(&cluster, 0, id) == expected, "the job with {count} lines");
        }
    }
}
