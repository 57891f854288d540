//! Measures the memory usage of this process against its limit.

use std::sync::Arc;

use derive_more::Display;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::MEMORY_SAMPLE_INTERVAL;

/// The memory limit of this process, and a function that measures its usage.
#[derive(Clone, derive_more::Debug)]
#[debug("Memory({} of {limit_bytes} bytes)", used_bytes())]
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

/// A replica's memory usage and limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
#[display("{} of {} MiB of memory", used_bytes >> 20, limit_bytes >> 20)]
pub struct MemoryUsage {
    /// The memory in use.
    pub used_bytes: u64,
    /// The memory limit.
    pub limit_bytes: u64,
}

impl MemoryUsage {
    /// Returns whether usage has reached `percent` of the limit.
    pub(crate) const fn is_at(self, percent: u64) -> bool {
        self.used_bytes >= self.threshold(percent)
    }

    pub(crate) const fn threshold(self, percent: u64) -> u64 {
        self.limit_bytes / 100 * percent
    }
}

/// Caches the memory usage, so that it is not measured for every request.
#[derive(Debug)]
pub(crate) struct Gauge {
    memory: Memory,
    sample: Mutex<Option<(Instant, u64)>>,
    reserved_bytes: Mutex<u64>,
}

/// Memory that a proposal will use once it is applied. It keeps concurrent proposals from counting on the same memory.
pub(crate) struct Reservation<'a> {
    gauge: &'a Gauge,
    bytes: u64,
    /// The size of this reservation and of those that were held when it was made.
    pub(crate) total_bytes: u64,
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        // The cached usage does not include the proposal.
        *self.gauge.sample.lock() = None;
        *self.gauge.reserved_bytes.lock() -= self.bytes;
    }
}

impl Gauge {
    pub(crate) const fn new(memory: Memory) -> Self {
        Self { memory, sample: Mutex::new(None), reserved_bytes: Mutex::new(0) }
    }

    pub(crate) fn reserve(&self, bytes: u64) -> Reservation<'_> {
        let mut total = self.reserved_bytes.lock();
        *total += bytes;
        Reservation { gauge: self, bytes, total_bytes: *total }
    }

    pub(crate) fn usage(&self) -> MemoryUsage {
        let mut sample = self.sample.lock();
        let used_bytes = match *sample {
            Some((at, used_bytes)) if at.elapsed() < MEMORY_SAMPLE_INTERVAL => used_bytes,
            Some(_) | None => {
                let used_bytes = (self.memory.used_bytes)();
                *sample = Some((Instant::now(), used_bytes));
                used_bytes
            }
        };
        MemoryUsage { used_bytes, limit_bytes: self.memory.limit_bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::MEMORY_WARN_PERCENT;

    #[test]
    fn usage_is_compared_as_a_percentage_of_the_limit() {
        let usage = MemoryUsage { used_bytes: 384 << 20, limit_bytes: 512 << 20 };
        assert!(usage.is_at(75) && !usage.is_at(76));
        assert_eq!(usage.to_string(), "384 of 512 MiB of memory");
        let unlimited = Gauge::new(Memory::default()).usage();
        assert!(!unlimited.is_at(MEMORY_WARN_PERCENT));
    }
}
