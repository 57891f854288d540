//! Tests that a backup keeps sending while it finds nothing to send, because clients give up on a silent stream.

use std::time::Duration;

use stint_storage::BackupReader;
use stint_test_replicas::{FakeWorker, LONG, read};

use crate::harness::{Cluster, SHORT, timing, until, with_timeout};

const OUTPUT_BLOCK: u8 = 3;

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_not_silent_while_it_looks_for_output() {
    let cluster = Cluster::with_relays(timing(), SHORT).await;
    let here = cluster.follower().await;
    let replica = cluster.replica(here);
    let fake = FakeWorker::register(replica, LONG).await;
    let job_count = 3;
    for _ in 0..job_count {
        let job = fake.run_new(replica, 5).await;
        for number in 0..3 {
            read(cluster.replica(number), job.id).await;
            until("the output", async || cluster.local_lines(number, &job) == 5).await;
            let output = &cluster.node(number).output;
            output.delete(job.output_day(), &job.id.to_bytes()).expect("a deletion");
        }
    }

    // The backup does not get to the output until its first blocks are read. Then each job takes over a second.
    let mut backup = replica.backup().await.expect("a backup");
    cluster.slow_down(here, Duration::from_millis(550));
    let mut file = Vec::new();
    while let Some(piece) = with_timeout("the backup", backup.next()).await {
        file.extend(piece.expect("a piece"));
    }

    let mut reader = BackupReader::new(file.as_slice()).expect("a backup file");
    let blocks = std::iter::from_fn(|| reader.next_block().expect("a block"));
    let output_blocks = blocks.filter(|(kind, _)| *kind == OUTPUT_BLOCK).count();
    assert!(output_blocks >= job_count, "{output_blocks} blocks for {job_count} slow jobs");
}
