//! Rejects new jobs before memory runs out. Every replica holds all unfinished jobs in memory, so a replica
//! that was killed for using too much would need just as much after a restart.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::Error;
use crate::inner::Inner;
use crate::limits::{MEMORY_FULL, MEMORY_LOOK, MEMORY_SHORT, MEMORY_SPENT};

/// The memory limit of this process, and a function that measures its usage.
#[derive(Clone)]
pub struct Memory {
    limit_bytes: u64,
    used_bytes: Arc<dyn Fn() -> u64 + Send + Sync>,
}

impl Memory {
    /// Creates a limit of `limit_bytes`. `used_bytes` returns the current usage.
    pub fn new(limit_bytes: u64, used_bytes: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        Self { limit_bytes, used_bytes: Arc::new(used_bytes) }
    }
}

impl Default for Memory {
    /// Returns an unlimited budget.
    fn default() -> Self {
        Self::new(u64::MAX, || 0)
    }
}

impl fmt::Debug for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Memory({} of {} bytes)", (self.used_bytes)(), self.limit_bytes)
    }
}

/// A replica's memory usage and limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Filling {
    /// The memory in use.
    pub used_bytes: u64,
    /// The memory limit.
    pub limit_bytes: u64,
}

impl Filling {
    /// Returns whether usage has reached `percent` of the limit.
    pub(crate) const fn is_at(self, percent: u64) -> bool {
        self.used_bytes >= self.mark(percent)
    }

    const fn mark(self, percent: u64) -> u64 {
        self.limit_bytes / 100 * percent
    }
}

impl fmt::Display for Filling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} MiB of memory", self.used_bytes >> 20, self.limit_bytes >> 20)
    }
}

/// Caches the memory usage, so that it is not measured for every request.
#[derive(Debug)]
pub(crate) struct Gauge {
    memory: Memory,
    seen: Mutex<Option<(Instant, u64)>>,
}

impl Gauge {
    pub(crate) const fn new(memory: Memory) -> Self {
        Self { memory, seen: Mutex::new(None) }
    }

    pub(crate) fn look(&self) -> Filling {
        let mut seen = self.seen.lock();
        let used_bytes = match *seen {
            Some((at, used_bytes)) if at.elapsed() < MEMORY_LOOK => used_bytes,
            Some(_) | None => {
                let used_bytes = (self.memory.used_bytes)();
                *seen = Some((Instant::now(), used_bytes));
                used_bytes
            }
        };
        Filling { used_bytes, limit_bytes: self.memory.limit_bytes }
    }
}

/// The source of new work that will stay in memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    /// Clients, which can retry later.
    Clients,
    /// Schedules, which would miss their ticks. They may use part of the headroom kept for existing jobs.
    Schedules,
}

impl Inner {
    /// Checks that this replica and its reachable peers have memory for new work from `source`.
    pub(crate) fn memory_for(&self, source: Source) -> Result<(), Error> {
        let percent = match source {
            Source::Clients => MEMORY_FULL,
            Source::Schedules => MEMORY_SPENT,
        };
        let own = self.health.memory.look();
        let own = own.is_at(percent).then_some((self.id.get(), own));
        let full = own.or_else(|| self.others.with_memory_at(percent));
        let Some((id, filling)) = full else { return Ok(()) };
        let jobs = self.applied.read().state.live_count();
        Err(Error::MemoryFull(format!(
            "replica {id:012x} uses {filling}, and every replica holds the {jobs} unfinished jobs in \
             memory. New jobs are accepted again when there are fewer, or when the replicas have more \
             memory"
        )))
    }

    /// Returns a warning if local memory is low or exhausted.
    pub(crate) fn memory_warning(&self) -> Option<String> {
        let filling = self.health.memory.look();
        let jobs = self.applied.read().state.live_count();
        let what = if filling.is_at(MEMORY_FULL) {
            "new jobs are refused".to_owned()
        } else {
            format!("new jobs are refused above {} MiB", filling.mark(MEMORY_FULL) >> 20)
        };
        filling.is_at(MEMORY_SHORT).then(|| {
            format!(
                "this replica uses {filling}: {what}. {jobs} jobs are unfinished; find out why they are \
                 waiting, or give the replicas more memory"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_is_compared_as_a_percentage_of_the_limit() {
        let filling = Filling { used_bytes: 384 << 20, limit_bytes: 512 << 20 };
        assert!(filling.is_at(75) && !filling.is_at(76));
        assert_eq!(filling.to_string(), "384 of 512 MiB of memory");
        let boundless = Gauge::new(Memory::default()).look();
        assert!(!boundless.is_at(MEMORY_SHORT));
    }
}
