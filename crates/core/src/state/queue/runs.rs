//! Selects the next run of a workflow to start.
//!
//! Runs wait in the queue of their action, so pauses, priorities and all kinds of limits apply to them. They have a
//! shape of their own that no worker takes, and the state machine starts them itself.

use crate::record::JobId;
use crate::state::limiters::Passed;
use crate::state::{Runner, Shape, State};

impl State {
    /// Returns the number of workflows that have a due run.
    pub(crate) fn waiting_workflow_count(&self) -> usize {
        self.queue.workflows.len()
    }

    /// Returns the first due run that its limits admit. Only the first run of each waiting workflow is examined.
    pub(crate) fn next_run_to_start(&self) -> Option<JobId> {
        let is_open = |action: &str| {
            !self.paused.contains_key(action)
                && self
                    .limiters
                    .closed(self.limiters.of(action), &Passed::new(), self.now)
                    .is_none()
        };
        let heads =
            self.queue.workflows.iter().filter(|action| is_open(action)).filter_map(|action| {
                let shape = Shape { runner: Runner::Cluster, ..Shape::default() };
                self.queue.shapes.get(action)?.get(&shape)?.open.first_key_value()
            });
        heads.min().map(|(_, (id, _))| *id)
    }
}
