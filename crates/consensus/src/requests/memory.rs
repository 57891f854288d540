//! Rejects new jobs before memory runs out. Every replica holds all unfinished jobs in memory, so a replica
//! that was killed for using too much would need just as much after a restart.

use crate::error::Error;
use crate::limits::{MEMORY_CRITICAL_PERCENT, MEMORY_FULL_PERCENT, MEMORY_WARN_PERCENT};
use crate::requests::handle::Requests;

/// The source of new work that will stay in memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WorkSource {
    /// Clients, which can retry later.
    Clients,
    /// Schedules, which would miss their ticks. They may use part of the headroom kept for existing jobs.
    Schedules,
}

impl Requests {
    /// Checks that this replica and its reachable peers have memory for new work from `source`.
    pub(crate) fn check_memory_for(&self, source: WorkSource) -> Result<(), Error> {
        let percent = match source {
            WorkSource::Clients => MEMORY_FULL_PERCENT,
            WorkSource::Schedules => MEMORY_CRITICAL_PERCENT,
        };
        let own = self.memory.usage();
        let own = own.is_at(percent).then_some((self.node.id.get(), own));
        let full = own.or_else(|| self.node.peer_table.find_memory_above(percent));
        let Some((id, usage)) = full else { return Ok(()) };
        let jobs = self.node.applied.read().state.live_count();
        Err(Error::MemoryFull(format!(
            "replica {id:012x} uses {usage}, and every replica holds the {jobs} unfinished jobs in \
             memory. New jobs are accepted again when there are fewer, or when the replicas have more \
             memory"
        )))
    }

    /// Returns a warning if local memory is low or exhausted.
    pub(crate) fn memory_warning(&self) -> Option<String> {
        let usage = self.memory.usage();
        let jobs = self.node.applied.read().state.live_count();
        let what = if usage.is_at(MEMORY_FULL_PERCENT) {
            "new jobs are refused".to_owned()
        } else {
            format!("new jobs are refused above {} MiB", usage.threshold(MEMORY_FULL_PERCENT) >> 20)
        };
        usage.is_at(MEMORY_WARN_PERCENT).then(|| {
            format!(
                "this replica uses {usage}: {what}. {jobs} jobs are unfinished; find out why they are \
                 waiting, or give the replicas more memory"
            )
        })
    }
}
