//! The tasks that refresh the status of the peers, and this replica's own condition.

use std::sync::Arc;

use futures_util::future::join_all;
use stint_core::MemberRole;

use crate::blocking::blocking;
use crate::limits::{
    HEALTH_CHECK_INTERVAL, LINK_POLL_INTERVAL, PEER_POLL_INTERVAL, PEER_POLL_INTERVAL_STARTUP,
    WARNINGS_MAX,
};
use crate::members::changes;
use crate::members::group::Group;
use crate::members::links::LinkWatch;
use crate::members::poll::{other_voters, poll_peer};
use crate::members::rollback;
use crate::members::status::own_warnings;
use crate::peers::condition::Condition;

/// Polls the other voters until shutdown.
pub(crate) async fn poll_peers(group: Arc<Group>) {
    let (node, mut links) = (group.node(), LinkWatch::default());
    loop {
        let others = other_voters(&group);
        let members: Option<Vec<_>> =
            others.as_ref().map(|others| others.iter().map(|(id, _)| *id).collect());
        node.peer_table.retain(&node.members().0);
        let polls =
            join_all(others.iter().flatten().map(|(id, address)| poll_peer(&group, *id, address)));
        let answers: Vec<_> = polls.await.into_iter().flatten().collect();
        for answer in &answers {
            changes::handle_status(&group, answer);
            rollback::handle_status(&group, answer, false).await;
        }
        group.rollback.confirmed.save(&node.metrics().clone());
        // A process that the leader can reach is listening at the registered address, so it is not a
        // duplicate.
        if node.leader_contact.elapsed().is_none_or(|ago| ago > node.timing.election_max) {
            rollback::check_for_duplicate(&group).await;
        }
        let offsets: Vec<_> = answers.iter().map(|answer| (answer.peer, answer.offset)).collect();
        if let Some(members) = members {
            let floor = node.applied.read().state.now();
            node.clock.update(&members, &offsets, floor);
        }
        let are_all_linked = links.update(node, &others.unwrap_or_default(), &answers).await;
        let pause = match node.clock.now() {
            None => PEER_POLL_INTERVAL_STARTUP,
            Some(_) if are_all_linked => PEER_POLL_INTERVAL,
            Some(_) => LINK_POLL_INTERVAL,
        };
        tokio::time::sleep(pause).await;
    }
}

/// Polls the standbys until shutdown. They have their own rounds, so that a distant one never delays the voters'.
pub(crate) async fn poll_standbys(group: Arc<Group>) {
    let node = group.node();
    loop {
        let mut standbys = node.learners_as(MemberRole::Standby);
        standbys.remove(&node.id.get());
        let polls = standbys.iter().map(|(id, address)| poll_peer(&group, *id, address));
        for mut answer in join_all(polls).await.into_iter().flatten() {
            // A standby that is low on memory warns, but must not make the voters reject work.
            if let Some(condition) = &mut answer.condition {
                condition.memory = None;
            }
            changes::handle_status(&group, &answer);
        }
        tokio::time::sleep(PEER_POLL_INTERVAL).await;
    }
}

/// Refreshes the cached local condition until shutdown, so that status responses never wait for a hung disk.
pub(crate) async fn refresh_condition(group: Arc<Group>) {
    loop {
        let shared = Arc::clone(&group);
        let check = blocking(move || {
            let disk = shared.node().applied.store().usage().ok();
            let mut warnings = own_warnings(&shared, disk);
            warnings.truncate(WARNINGS_MAX);
            let own = Condition::new(0, disk, shared.requests.memory.usage(), warnings);
            *shared.condition.lock() = own;
        });
        drop(check.await);
        tokio::time::sleep(HEALTH_CHECK_INTERVAL).await;
    }
}
