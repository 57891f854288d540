//! Holds the jobs under a rate until their shared process has loaded, and each has had its turn.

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
    turns: JoinSet<LeaseId>,
    is_ready: watch::Sender<bool>,
}

impl HeldRows {
    /// Holds a job, or returns it if it need not wait.
    pub(super) fn hold(&mut self, context: &Context, epoch: Epoch, row: NewRow) -> Option<NewRow> {
        let Some(since) = row.rated_since.filter(|_| !*self.is_ready.borrow()) else {
            return Some(row);
        };
        let (lease, mut is_ready) = (row.run_id.lease, self.is_ready.subscribe());
        let turn = late_start::turn(context, epoch, row.run_id, since);
        self.rows.insert(lease, row);
        self.turns.spawn(async move {
            // A process that hangs gets its jobs too, so that their deadlines end it.
            drop(timeout(CODE_LOAD_TIMEOUT, is_ready.wait_for(|it| *it)).await);
            turn.await;
            lease
        });
        None
    }

    /// Records that the process has sent a message.
    pub(super) fn set_ready(&self) {
        if !*self.is_ready.borrow() {
            self.is_ready.send_replace(true);
        }
    }

    /// Waits for the next job whose turn has come. Cancel safe.
    pub(super) async fn next(&mut self) -> NewRow {
        loop {
            if let Some(row) = self.rows.remove(&next(&mut self.turns).await) {
                return row;
            }
        }
    }
}
