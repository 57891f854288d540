//! Indexes the history that an older version has written. Until that is complete, lists scan the records.

use std::sync::Arc;

use tokio::time::{Instant, sleep};

use crate::limits::history::INDEX_RETRY_DELAY;
use crate::raft::node::Node;

/// Runs until the index is complete. It then stays complete, because a received snapshot is indexed as it arrives.
pub(crate) async fn run(node: Arc<Node>) {
    let mut has_started = false;
    loop {
        let (state, start) = (node.applied.store().state.clone(), Instant::now());
        match node.blocking(move || state.index_more()).await {
            Ok(false) => break,
            Ok(true) => {
                if !std::mem::replace(&mut has_started, true) {
                    tracing::info!("indexing history; filtered lists are slower meanwhile");
                }
                // Sleep as long as the step took, to leave the state file to the applier.
                sleep(start.elapsed()).await;
            }
            Err(error) => {
                tracing::warn!(%error, "cannot index history");
                sleep(INDEX_RETRY_DELAY).await;
            }
        }
    }
    if has_started {
        tracing::info!("history is indexed");
    }
}
