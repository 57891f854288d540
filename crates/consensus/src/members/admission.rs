//! Admits a replica with an empty log, unless a peer knows it under another disk ID (see `disks.rs`).

use std::sync::Arc;

use futures_util::future::join_all;
use stint_core::WorkerId;

use crate::config::InitialMembers;
use crate::error::Error;
use crate::limits::{ADMISSION_ATTEMPTS_PER_LOG, ADMISSION_RETRY_DELAY, SNAPSHOT_BYTES_PER_SECOND};
use crate::members::group::Group;
use crate::members::poll;
use crate::peers::Peers;

/// Checks the disk ID of a replica with an empty log with a majority of the initial members. Returns whether it
/// passed and the cluster is new, which means that none of them knows a committed entry.
pub(crate) async fn check(group: &Arc<Group>, initial_members: &InitialMembers) -> bool {
    let node = group.node();
    let others: Vec<_> = initial_members.iter().filter(|(id, _)| **id != node.id).collect();
    let mut tries: u32 = 0;
    loop {
        let polls = others
            .iter()
            .map(|(id, member)| poll::poll_peer(group, id.get(), &member.peer_address));
        let answers: Vec<_> = join_all(polls).await.into_iter().flatten().collect();
        let other_disk = answers
            .iter()
            .find(|answer| answer.your_disk.is_some_and(|disk| disk != group.disks.own));
        if let Some(answer) = other_disk {
            node.failure.record(Error::Failed(wiped_disk_error(node.id, answer.peer)));
            return false;
        }
        // This replica counts towards the majority.
        if 2 * (answers.len() + 1) > initial_members.len() {
            return answers.iter().all(|answer| answer.record_of_us.committed.is_none());
        }
        if tries.is_multiple_of(ADMISSION_ATTEMPTS_PER_LOG) {
            let (answers, initial_members) = (answers.len() + 1, initial_members.len());
            tracing::info!(
                answers,
                initial_members,
                "waiting for a majority of the initial members"
            );
        }
        tries += 1;
        tokio::time::sleep(ADMISSION_RETRY_DELAY).await;
    }
}

/// Checks that a data directory may be created for `id`. Fails if a running initial member has a disk ID for
/// it or knows that it was removed. Unreachable members are ignored.
pub async fn check_can_bootstrap(
    id: WorkerId,
    cluster: [u8; 16],
    initial_members: &InitialMembers,
    peer_tls: Option<stint_tls::Peers>,
) -> Result<(), Error> {
    let peers = Peers::new(peer_tls, None, SNAPSHOT_BYTES_PER_SECOND);
    let others = initial_members.iter().filter(|(other, _)| **other != id);
    let polls = others.map(async |(other, member)| {
        let (target, address) = (other.get(), &member.peer_address);
        let answer = poll::poll_while_stopped(&peers, cluster, id.get(), target, address).await?;
        if answer.is_removed {
            return Some(Error::Removed(id));
        }
        (!answer.your_disk.is_empty())
            .then(|| Error::MembershipRefused(wiped_disk_error(id, target)))
    });
    join_all(polls).await.into_iter().flatten().next().map_or(Ok(()), Err)
}

fn wiped_disk_error(us: WorkerId, by: u64) -> String {
    format!(
        "replica {by:012x} knows replica {us} with another disk. This data directory is new and lacks \
         the votes and entries of replica {us}, so it must not use that id. Restore the old disk, or, \
         if it is lost, remove the replica with `stint cluster remove {us}` and join with a new id \
         and a new data directory"
    )
}
