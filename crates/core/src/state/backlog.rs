//! Explains what limits the queue of an action.

use crate::state::{State, WaitReason};

impl State {
    /// Returns the reason why the due jobs of an action wait, judged by the first job of its most common shape.
    pub fn queue_limit(&self, action: &str) -> Option<WaitReason> {
        if self.queue.len_of(action) == 0 {
            return None;
        }
        let shape = self.queue.shapes_of(action).max_by_key(|(.., count)| *count);
        let first = shape.and_then(|(_, shape, _)| self.queue.jobs_of(action, shape).next());
        // Jobs that wait for their concurrency key are not in the line of their shape.
        let oldest = || {
            let keys = self.index.keys(Some(action), None).into_iter().flatten();
            keys.filter_map(|key| self.jobs.get(&key.id)).find(|job| job.is_claimable())
        };
        self.why_waiting(first.and_then(|id| self.jobs.get(&id)).or_else(oldest)?)
    }
}
