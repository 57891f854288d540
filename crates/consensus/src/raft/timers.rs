//! Drives Raft's timers with few wakeups.
//!
//! By default openraft ticks five times per heartbeat interval on every replica, which was most of an idle
//! cluster's work. Instead, this task triggers the leader's heartbeats directly. It disables a follower's
//! ticks, which start elections, while the leader is in contact, and enables them again well before an
//! election is due.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;

use crate::raft::node::Node;

/// Runs until Raft stops.
pub(crate) async fn run(node: Arc<Node>) {
    let mut server = node.raft.server_metrics();
    loop {
        let state = server.borrow_and_update().state;
        let pause = match state {
            ServerState::Leader => {
                node.raft.runtime_config().tick(false);
                if node.raft.trigger().heartbeat().await.is_err() {
                    return;
                }
                node.timing.heartbeat
            }
            ServerState::Follower | ServerState::Learner => {
                let idle_time = idle_time(&node);
                node.raft.runtime_config().tick(idle_time.is_none());
                idle_time.unwrap_or(node.timing.election_min)
            }
            ServerState::Candidate => {
                node.raft.runtime_config().tick(true);
                node.timing.election_min
            }
            ServerState::Shutdown => return,
        };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            changed = server.changed() => if changed.is_err() { return },
        }
    }
}

/// Returns how long a follower's ticks can stay disabled: the rest of the minimum election timeout since the
/// last leader contact.
fn idle_time(node: &Node) -> Option<Duration> {
    let left = node.timing.election_min.checked_sub(node.leader_contact.elapsed()?)?;
    (!left.is_zero()).then_some(left)
}
