//! Selects the job that explains what limits the queue of an action.

use std::sync::Arc;

use crate::record::Job;
use crate::state::State;

impl State {
    /// Returns the first due job of an action's most common shape.
    pub(super) fn typical_due_job(&self, action: &str) -> Option<&Arc<Job>> {
        if self.queue.len_of(action) == 0 {
            return None;
        }
        let shape = self.queue.shapes_of(action).max_by_key(|(.., count)| *count);
        let first = shape.and_then(|(_, shape, _)| self.queue.jobs_of(action, shape).next());
        // Jobs that wait for their concurrency key are not in the line of their shape.
        let oldest = || {
            let keys = self.index.keys(Some(action), None).iter();
            keys.filter_map(|key| self.jobs.get(&key.id)).find(|job| job.is_claimable())
        };
        first.and_then(|id| self.jobs.get(&id)).or_else(oldest)
    }
}
