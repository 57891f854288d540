//! Holds the jobs under a rate until their shared process has loaded, and the cluster has said whether each may begin.

use std::collections::BTreeMap;

use stint_core::{Epoch, LeaseId};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::row::NewRow;
use crate::host::wait::next;
use crate::limits::CODE_LOAD_TIMEOUT;
use crate::run::{Context, late_start};

/// The jobs that a process has not seen yet.
#[derive(Default)]
pub(super) struct HeldRows {
    pub(super) rows: BTreeMap<LeaseId, NewRow>,
    answers: JoinSet<(LeaseId, bool)>,
    is_ready: watch::Sender<bool>,
}

impl HeldRows {
    /// Holds a job, or returns it if it need not wait.
    pub(super) fn hold(&mut self, context: &Context, epoch: Epoch, row: NewRow) -> Option<NewRow> {
        let Some(since) = row.rated_since.filter(|_| !*self.is_ready.borrow()) else {
            return Some(row);
        };
        let (lease, mut is_ready) = (row.run_id.lease, self.is_ready.subscribe());
        let may_begin = late_start::may_begin(context, epoch, row.run_id, since);
        self.rows.insert(lease, row);
        self.answers.spawn(async move {
            // A process that hangs gets its jobs too, so that their deadlines end it.
            drop(timeout(CODE_LOAD_TIMEOUT, is_ready.wait_for(|it| *it)).await);
            (lease, may_begin.await)
        });
        None
    }

    /// Records that the process has sent a message.
    pub(super) fn set_ready(&self) {
        if !*self.is_ready.borrow() {
            self.is_ready.send_replace(true);
        }
    }

    /// Waits for the next answer, and returns its job with whether that may begin. Cancel safe.
    pub(super) async fn next(&mut self) -> (NewRow, bool) {
        loop {
            let (lease, may_begin) = next(&mut self.answers).await;
            if let Some(row) = self.rows.remove(&lease) {
                return (row, may_begin);
            }
        }
    }
}
