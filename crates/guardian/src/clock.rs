//! The clock for leases. It keeps counting during suspend, and cannot be set.

use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::time::{
    ClockId, Itimerspec, TimerfdTimerFlags, Timespec, clock_gettime, timerfd_settime,
};

/// An instant of `CLOCK_BOOTTIME`: the time since boot, including suspend.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Boottime(Duration);

impl Boottime {
    pub fn now() -> Self {
        let now = clock_gettime(ClockId::Boottime);
        Self(now.try_into().expect("the time since boot is not negative"))
    }

    #[must_use]
    pub fn plus(self, span: Duration) -> Self {
        Self(self.0.saturating_add(span))
    }

    /// Returns the time since boot.
    pub fn since_start(self) -> Duration {
        self.0
    }

    /// Returns the nanoseconds since boot. A `u64` lasts five centuries.
    pub fn nanoseconds(self) -> u64 {
        u64::try_from(self.0.as_nanos()).unwrap_or(u64::MAX)
    }

    pub fn from_nanoseconds(nanoseconds: u64) -> Self {
        Self(Duration::from_nanos(nanoseconds))
    }

    /// Returns the time from `earlier` to `self`, or zero if `earlier` is later.
    pub fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }

    /// Sets a timerfd to fire once at this instant.
    pub fn arm(self, timer: &OwnedFd) -> rustix::io::Result<()> {
        // Zero would disarm the timer.
        let at = self.0.max(Duration::from_nanos(1));
        let it_value = at.try_into().unwrap_or(Timespec { tv_sec: i64::MAX, tv_nsec: 0 });
        let once = Itimerspec { it_interval: Timespec { tv_sec: 0, tv_nsec: 0 }, it_value };
        timerfd_settime(timer, TimerfdTimerFlags::ABSTIME, &once).map(drop)
    }
}
