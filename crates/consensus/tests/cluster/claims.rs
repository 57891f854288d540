//! Tests the claim that accompanies a worker's results.

use prost::Message as _;
use stint_core::{ClaimScope, Command, Level, Reply, State, Status};
use stint_proto::log::v1 as pb;
use stint_test_replicas::{FakeWorker, LONG, exited, propose, read, submit};

use crate::harness::{Cluster, until};

#[tokio::test(flavor = "multi_thread")]
async fn results_and_a_claim_are_one_entry_above_the_floor() {
    let cluster = Cluster::held_at_floor().await;
    let number = cluster.follower().await;
    let replica = cluster.replica(number);
    let fake = FakeWorker::register(replica, LONG).await;
    let mut job = submit(replica).await;
    let mut lease = fake.claim(replica, job).await;
    for (level, entries) in [(Level::FLOOR, 2), (Level::NEWEST, 1)] {
        cluster.replica(0).hold_level(level == Level::FLOOR);
        until("the level", async || replica.with_state(State::level) == level).await;
        let (next, runs) = (submit(replica).await, vec![exited(job, lease, 0)]);
        let (before, claim) = (cluster.last_index(number), Some(ClaimScope::up_to(1)));

        let command = Command::Finish { worker: fake.id, epoch: fake.epoch, runs, claim };
        let reply = propose(replica, command).await;

        assert_eq!(reply, Reply::Finished { runs: vec![Ok(())], claimed: 1 });
        let added = cluster.node(number).log.read(before + 1, u64::MAX, usize::MAX).expect("a log");
        assert_eq!(added.iter().filter(|(_, entry)| is_of_worker(entry)).count(), entries);
        assert_eq!(read(replica, job).await.status, Status::Done);
        (job, lease) = (next, read(replica, next).await.lease().expect("the next job runs"));
    }
}

fn is_of_worker(entry: &[u8]) -> bool {
    let payload = pb::Entry::decode(entry).expect("an entry").payload;
    let Some(pb::entry::Payload::Proposal(proposal)) = payload else { return false };
    let (_, command, _) = stint_codec::decode_audited(&proposal).expect("a proposal");
    matches!(command, Command::Finish { .. } | Command::Claim { .. })
}
