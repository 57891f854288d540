//! The clock for leases. It keeps counting during suspend, and cannot be set.

use std::time::Duration;

use rustix::time::{ClockId, Timespec, clock_gettime};
use tokio::time::Instant;

/// The source of time for a worker's lease.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Clock {
    /// The boot-time clock of the machine.
    Machine,
    /// The runtime's clock since this instant, which a simulation advances.
    Simulated(Instant),
}

impl Clock {
    pub(crate) fn now(self) -> Boottime {
        match self {
            Self::Machine => Boottime::now(),
            Self::Simulated(since) => Boottime(since.elapsed()),
        }
    }
}

/// An instant of `CLOCK_BOOTTIME`: the time since boot, including suspend.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Boottime(Duration);

impl Boottime {
    pub(crate) fn now() -> Self {
        let now = clock_gettime(ClockId::Boottime);
        Self(now.try_into().expect("the time since boot is not negative"))
    }

    pub(crate) fn plus(self, span: Duration) -> Self {
        Self(self.0.saturating_add(span))
    }

    /// Returns the time since boot.
    pub(crate) fn since_start(self) -> Duration {
        self.0
    }

    /// Returns the nanoseconds since boot. A `u64` lasts five centuries.
    pub(crate) fn nanoseconds(self) -> u64 {
        u64::try_from(self.0.as_nanos()).unwrap_or(u64::MAX)
    }

    pub(crate) fn from_nanoseconds(nanoseconds: u64) -> Self {
        Self(Duration::from_nanos(nanoseconds))
    }

    /// Returns the time from `earlier` to `self`, or zero if `earlier` is later.
    pub(crate) fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }

    /// Converts to a kernel timer value. Never zero, which would disarm the timer.
    pub(crate) fn to_timespec(self) -> Timespec {
        let whole = self.0.max(Duration::from_nanos(1));
        let longest = Timespec { tv_sec: i64::MAX, tv_nsec: 0 };
        whole.try_into().unwrap_or(longest)
    }
}
