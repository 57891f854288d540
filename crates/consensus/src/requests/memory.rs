//! Rejects new jobs before memory runs out. Every replica holds all unfinished jobs in memory, so a replica
//! that was killed for using too much would need just as much after a restart.

use stint_core::Command;

use crate::error::Error;
use crate::limits::{
    DEFAULTS_MEMORY_PERCENT, MEMORY_CRITICAL_PERCENT, MEMORY_FULL_PERCENT, MEMORY_WARN_PERCENT,
    RESERVED_DEFAULTS_BYTES_MIN,
};
use crate::memory::{MemoryUsage, Reservation};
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
        let full = self.find_by_memory(|usage| usage.is_at(percent));
        let Some((id, usage)) = full else { return Ok(()) };
        let jobs = self.node.applied.read().state.live_count();
        Err(Error::MemoryFull(format!(
            "replica {id:012x} uses {usage}, and every replica holds the {jobs} unfinished jobs in \
             memory. New jobs are accepted again when there are fewer, or when the replicas have more \
             memory"
        )))
    }

    /// Reserves memory for the defaults of a submission, if this replica and its reachable peers have enough. Replicas
    /// do not know each other's reservations, so each may use only its share of the free memory.
    pub(super) fn reserve_memory(
        &self,
        command: &Command,
    ) -> Result<Option<Reservation<'_>>, Error> {
        let defaults = self.node.applied.read().state.memory_for_defaults(command);
        if defaults < RESERVED_DEFAULTS_BYTES_MIN {
            return Ok(None);
        }
        let bytes = defaults / 100 * DEFAULTS_MEMORY_PERCENT;
        let reservation = self.memory.reserve(bytes);
        let total = reservation.total_bytes;
        let replicas = u64::try_from(self.node.members().0.len()).unwrap_or(u64::MAX).max(1);
        let share =
            |usage: MemoryUsage| usage.limit_bytes.saturating_sub(usage.used_bytes) / replicas;
        match self.find_by_memory(|usage| total > share(usage)) {
            None => Ok(Some(reservation)),
            Some((id, usage)) => Err(Error::MemoryFull(format!(
                "replica {id:012x} uses {usage}, and the jobs that are being submitted need {} MiB \
                 for their default parameters, but may take only {} MiB. Submit fewer jobs at once, or \
                 give the replicas more memory",
                total >> 20,
                share(usage) >> 20
            ))),
        }
    }

    fn find_by_memory(
        &self,
        is_too_high: impl Fn(MemoryUsage) -> bool,
    ) -> Option<(u64, MemoryUsage)> {
        let own = self.memory.usage();
        let own = is_too_high(own).then_some((self.node.id.get(), own));
        own.or_else(|| self.node.peer_table.find_by_memory(is_too_high))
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
